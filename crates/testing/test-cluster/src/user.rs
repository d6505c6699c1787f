//! Runs `dynamo` as a user would, but with an empty home folder and none of this machine's AWS settings, certificates
//! or proxies.

use std::{
    collections::BTreeMap,
    env, fs,
    path::PathBuf,
    process::{Child, Command, Stdio},
    sync::Arc,
};

use dynamo_test_support::processes::{end_of, with_default_signals};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use tempfile::{NamedTempFile, TempDir};

use crate::{
    backups::until,
    cluster::{Cluster, dynamo},
};

/// The keys of the S3 server in tests.
pub const KEY: &str = "dummy-key";
pub const SECRET: &str = "dummy-secret/+1";

/// A home folder, which is also the working directory, and an environment. Clones share the folder.
#[derive(Clone)]
pub struct User {
    home: Arc<TempDir>,
    variables: BTreeMap<&'static str, String>,
}

impl User {
    #[allow(clippy::new_without_default, reason = "it creates a folder")]
    pub fn new() -> Self {
        let variables = [
            ("PATH", env::var("PATH").unwrap()),
            ("AWS_EC2_METADATA_DISABLED", "true".to_owned()),
            ("SSL_CERT_FILE", "/dev/null".to_owned()),
        ];
        Self { home: Arc::new(TempDir::new().unwrap()), variables: variables.into() }
    }

    /// A clone with one more environment variable.
    pub fn with(&self, variable: &'static str, value: &str) -> Self {
        let mut user = self.clone();
        user.variables.insert(variable, value.to_owned());
        user
    }

    /// A clone whose commands go to this cluster.
    pub fn at(&self, cluster: &Cluster) -> Self {
        self.with("DYNAMO_ENDPOINT", &cluster.endpoints().join(","))
    }

    pub fn with_s3(&self, endpoint: &str) -> Self {
        self.with("AWS_ENDPOINT_URL", endpoint).with_keys(KEY, SECRET)
    }

    pub fn with_keys(&self, key: &str, secret: &str) -> Self {
        self.with("AWS_ACCESS_KEY_ID", key).with("AWS_SECRET_ACCESS_KEY", secret)
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.home.path().join(name)
    }

    pub fn write(&self, name: &str, content: impl AsRef<[u8]>) {
        fs::create_dir_all(self.path(name).parent().unwrap()).unwrap();
        fs::write(self.path(name), content).unwrap();
    }

    pub fn read_json(&self, name: &str) -> Value {
        serde_json::from_slice(&fs::read(self.path(name)).unwrap()).unwrap()
    }

    pub fn program(&self, program: impl AsRef<std::ffi::OsStr>) -> Command {
        let mut command = with_default_signals(program);
        command.env_clear().envs(&self.variables).env("HOME", self.home.path());
        command.current_dir(self.home.path()).stdin(Stdio::null());
        command
    }

    /// Starts `dynamo` with the words of this line.
    pub fn start(&self, line: &str) -> Running {
        self.start_as(dynamo(), line)
    }

    /// As [`User::start`], with another program.
    pub fn start_as(&self, program: impl AsRef<std::ffi::OsStr>, line: &str) -> Running {
        Running::start(self.program(program).args(line.split_whitespace()))
    }

    #[track_caller]
    pub fn ok(&self, line: &str) -> String {
        self.start(line).ends(0, "")
    }

    #[track_caller]
    pub fn json(&self, line: &str) -> Value {
        self.start(&format!("{line} -o json")).json()
    }

    /// Checks that a command is refused with these words.
    #[track_caller]
    pub fn refused(&self, line: &str, says: &str) {
        self.start(line).ends(2, says);
    }

    /// The backups of a location, as "ID STATE".
    pub fn backups(&self, url: &str) -> Vec<String> {
        let listed = self.json(&format!("backup list {url}"));
        let line = |backup: &Value| format!("{} {}", backup["backup"], backup["state"]).replace('"', "");
        listed["backups"].as_array().unwrap().iter().map(line).collect()
    }
}

/// A process that is killed when its test ends.
pub struct Running {
    child: Child,
    out: NamedTempFile,
    err: NamedTempFile,
}

impl Running {
    pub fn start(command: &mut Command) -> Self {
        let out = NamedTempFile::new().unwrap();
        let err = NamedTempFile::new().unwrap();
        let child = command.stdout(out.reopen().unwrap()).stderr(err.reopen().unwrap()).spawn().unwrap();
        Self { child, out, err }
    }

    pub fn signal(&self, signal: Signal) {
        kill_process(Pid::from_child(&self.child), signal).unwrap();
    }

    /// Waits until something is true. The process must not end before.
    #[track_caller]
    pub fn until(&mut self, what: &str, mut holds: impl FnMut() -> bool) {
        until(what, || {
            let ended = self.child.try_wait().unwrap();
            assert!(ended.is_none(), "{what}: the process has ended: {}{}", text(&self.out), text(&self.err));
            holds()
        });
    }

    #[track_caller]
    pub fn wait_for_output(&mut self, words: &str) {
        let err = self.err.path().to_owned();
        self.until(words, || fs::read_to_string(&err).unwrap().contains(words));
    }

    /// Waits until the process prints a further JSON document for which `holds` is true, and returns it.
    #[track_caller]
    pub fn until_it_prints(&mut self, what: &str, holds: impl Fn(&Value) -> bool) -> Value {
        let out = self.out.path().to_owned();
        let documents = || {
            let printed = fs::read(&out).unwrap();
            Vec::from_iter(serde_json::Deserializer::from_slice(&printed).into_iter::<Value>().map_while(Result::ok))
        };
        let earlier = documents().len();
        let find = || documents().into_iter().skip(earlier).find(&holds);
        self.until(what, || find().is_some());
        find().unwrap()
    }

    /// Checks the exit code, and words in the messages. Returns the output.
    #[track_caller]
    pub fn ends(mut self, code: i32, says: &str) -> String {
        let status = end_of(&mut self.child);
        let out = text(&self.out);
        let err = text(&self.err);
        assert!(status.code() == Some(code) && err.contains(says), "not {code} and {says:?}, but {status}: {out}{err}");
        assert!(!err.contains(SECRET) && !err.contains("</"), "a secret or XML is shown: {err}");
        out
    }

    #[track_caller]
    pub fn json(self) -> Value {
        serde_json::from_str(&self.ends(0, "")).unwrap()
    }
}

fn text(file: &NamedTempFile) -> String {
    fs::read_to_string(file).unwrap()
}

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
