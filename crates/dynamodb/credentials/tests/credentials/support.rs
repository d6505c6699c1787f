//! A folder of keys, and the calls of STS.

use std::{
    fs,
    time::{SystemTime, UNIX_EPOCH},
};

use dynamo_admission::Caller;
use dynamo_credentials::{
    Directory, Folder,
    sts::{Request, Sts, StsError},
};
use tempfile::TempDir;

pub const ACCOUNT: &str = "111122223333";
pub const ALLOW_ALL: &str = r#"{"Statement": {"Effect": "Allow", "Action": "*", "Resource": "*"}}"#;
pub const SEALING: &str = "sealing_key = the-first-sealing-key\n";

pub struct Keys {
    pub dir: TempDir,
    pub folder: Folder,
}

/// What STS has given out.
pub struct Credentials {
    pub id: String,
    pub secret: String,
    pub token: String,
}

pub fn now_s() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs()
}

impl Keys {
    pub fn with(files: &[(&str, &str)]) -> Keys {
        let dir = tempfile::tempdir().unwrap();
        let mut keys = Keys { folder: Folder::new(dir.path().to_owned(), ACCOUNT), dir };
        assert_eq!(keys.write(files), [""; 0]);
        keys
    }

    /// Returns the folder's problems.
    pub fn write(&mut self, files: &[(&str, &str)]) -> Vec<String> {
        for (name, text) in files {
            fs::write(self.dir.path().join(name), text).unwrap();
        }
        self.folder.reread().problems
    }

    pub fn directory(&self) -> &Directory {
        self.folder.directory()
    }

    pub fn key(&self, name: &str) -> Caller {
        self.directory().key_named(name).unwrap().clone()
    }

    /// `AssumeRole` if there is a signer, and otherwise `AssumeRoleWithWebIdentity`.
    pub fn assume(&self, signer: Option<Caller>, role: &str, more: &[(&str, &str)]) -> Result<Credentials, StsError> {
        let action = if signer.is_some() { "AssumeRole" } else { "AssumeRoleWithWebIdentity" };
        let arn = format!("arn:aws:iam::{ACCOUNT}:role/{role}");
        let pairs = [("Action", action), ("RoleArn", &arn), ("RoleSessionName", "test")];
        let form = form_urlencoded::Serializer::new(String::new()).extend_pairs(pairs).extend_pairs(more).finish();
        let sts = Sts { directory: Some(self.directory()), account: ACCOUNT, now_s: now_s() };
        let xml = sts.answer(&Request::parse(form.as_bytes())?, signer).result?.to_xml("id");
        let text = |name: &str| xml.split(&format!("<{name}>")).nth(1).unwrap().split('<').next().unwrap().to_owned();
        Ok(Credentials { id: text("AccessKeyId"), secret: text("SecretAccessKey"), token: text("SessionToken") })
    }

    /// The caller that signs with these credentials so many seconds from now, or the error.
    pub fn sign_in(&self, credentials: &Credentials, after_s: u64) -> Result<Caller, String> {
        let claim = self.directory().claim(&credentials.id, Some(&credentials.token), now_s() + after_s);
        let caller = claim.map_err(|error| error.to_string())?.prove(|secret| {
            assert_eq!(secret.expose(), credentials.secret);
            Ok(())
        });
        Ok(caller.unwrap())
    }
}

#[track_caller]
pub fn refused<T>(result: Result<T, StsError>, code: &str, cause: &str) {
    let error = result.err().expect(cause);
    assert!(error.code == code && error.message.contains(cause), "{error:?}");
}
