//! Finds credentials as AWS's tools do, and signs calls of the DynamoDB API with them. Files are read again every few
//! seconds, and a program runs again before its keys expire. No metadata address is ever asked.

use std::{
    collections::BTreeMap,
    path::PathBuf,
    process::{Command, Stdio},
    sync::Arc,
    time::Duration,
};

use bytes::Bytes;
use http::{HeaderMap, Request};
use jiff::Timestamp;
use object_store::aws::{AwsAuthorizer, AwsCredential, AwsCredentialProvider};
use serde_json::Value;
use tokio::sync::Mutex;

use super::{
    Error,
    credentials::{KEY, SECRET, TOKEN, assemble, profiles, read_text},
    s3::web_keys,
    variable,
};

/// How long keys are used at least before their source is asked again.
const KEPT: Duration = Duration::from_secs(2);
/// The same for a program that names no expiry, and the time before an expiry at which it runs again.
const MARGIN: Duration = Duration::from_secs(300);
/// The AWS CLI gets the keys of a profile with one of these settings.
const DELEGATED: [&str; 4] = ["ROLE_ARN", "SSO_SESSION", "SSO_START_URL", "LOGIN_SESSION"];

type Settings = BTreeMap<String, String>;

/// A caller's credentials and region.
pub struct AwsProfile {
    region: String,
    source: Source,
    /// The last keys, and until when they are used.
    keys: Mutex<Option<(Arc<AwsCredential>, Timestamp)>>,
}

enum Source {
    Fixed(Arc<AwsCredential>),
    Web(AwsCredentialProvider),
    Files { profile: String },
    Program(Vec<String>),
}

impl AwsProfile {
    /// Takes the first that is there: the `given` profile, keys in the environment, a web identity, and the profile
    /// `AWS_PROFILE` or `default`. Without any, a server that is not AWS gets the key `local`.
    pub fn find(given: Option<&str>, region: Option<&str>, is_aws: bool) -> Result<Self, Error> {
        let named = given.map(str::to_owned).or_else(|| variable("AWS_PROFILE"));
        let profile = named.clone().unwrap_or_else(|| "default".to_owned());
        let settings = settings_of(&profile)?;
        let region = region.map(str::to_owned).or_else(|| variable("AWS_REGION").or(variable("AWS_DEFAULT_REGION")));
        let region = region.or(settings.get("REGION").cloned()).unwrap_or_else(|| "us-east-1".to_owned());
        if region.is_empty() || !region.chars().all(|sign| sign.is_ascii_alphanumeric() || "-_".contains(sign)) {
            return Err(Error::refused(format!("{region:?} is no region. Give a name like eu-west-1")));
        }
        let words = |words: &[&str]| Source::Program(words.iter().map(|&word| word.to_owned()).collect());
        let web = variable("AWS_WEB_IDENTITY_TOKEN_FILE").zip(variable("AWS_ROLE_ARN")).filter(|_| given.is_none());
        let source = if given.is_none() && variable(KEY).or_else(|| variable(SECRET)).is_some() {
            Source::Fixed(assemble("the environment", |name| Ok(variable(name)))?)
        } else if let Some((token_file, role)) = web {
            Source::Web(web_keys(token_file, role, &region)?)
        } else if DELEGATED.iter().any(|name| settings.contains_key(*name)) {
            words(&["aws", "configure", "export-credentials", "--format=process", &format!("--profile={profile}")])
        } else if settings.contains_key(KEY) || settings.contains_key(SECRET) {
            Source::Files { profile }
        } else if let Some(line) = settings.get("CREDENTIAL_PROCESS") {
            words(&["sh", "-c", line])
        } else if named.is_some() || is_aws {
            return Err(Error::refused(format!(
                "the profile {profile} has no credentials in AWS's files. Add them, or set {KEY} and {SECRET}"
            )));
        } else {
            Source::Fixed(assemble("", |name| Ok((name != TOKEN).then(|| "local".to_owned())))?)
        };
        Ok(Self { region, source, keys: Mutex::default() })
    }

    /// The region that it signs for.
    pub fn region(&self) -> &str {
        &self.region
    }

    /// Whether it can get other keys while the process runs.
    pub fn can_renew(&self) -> bool {
        !matches!(self.source, Source::Fixed(_))
    }

    /// The headers of a call. `target` is its `X-Amz-Target`.
    pub async fn sign(&self, url: &str, target: &str, body: Bytes) -> Result<HeaderMap, Error> {
        let request = Request::post(url).header("content-type", "application/x-amz-json-1.0");
        let request = request.header("x-amz-target", target).body(body.into());
        let mut request = request.map_err(|error| Error::refused(format!("can't call {url}: {error}")))?;
        let keys = self.keys().await?;
        let signed = AwsAuthorizer::new(&keys, "dynamodb", &self.region).try_authorize(&mut request, None);
        signed.map_err(|error| Error::of_store(&error, None))?;
        Ok(request.into_parts().0.headers)
    }

    /// While their source fails, these are the last keys that it gave. The server says when they have expired.
    async fn keys(&self) -> Result<Arc<AwsCredential>, Error> {
        let (mut last, now) = (self.keys.lock().await, Timestamp::now());
        if let Some((keys, _)) = last.as_ref().filter(|(_, until)| now < *until) {
            return Ok(keys.clone());
        }
        let found = match &self.source {
            Source::Fixed(keys) => Ok((keys.clone(), Timestamp::MAX)),
            Source::Web(sts) => {
                let keys = sts.get_credential().await.map_err(|error| Error::of_store(&error, None));
                keys.map(|keys| (keys, now))
            }
            Source::Files { profile } => settings_of(profile).and_then(|settings| {
                Ok((assemble(&format!("the profile {profile}"), |name| Ok(settings.get(name).cloned()))?, now))
            }),
            Source::Program(words) => {
                let words = words.clone();
                crate::tasks::compute(move || keys_from(&words)).await
            }
        };
        let (keys, until) = found.or_else(|error| last.take().ok_or(error))?;
        Ok(last.insert((keys, until.max(Timestamp::now() + KEPT))).0.clone())
    }
}

/// A profile's settings in both of AWS's files.
fn settings_of(profile: &str) -> Result<Settings, Error> {
    let mut settings = Settings::new();
    for (name, usual) in [("AWS_CONFIG_FILE", ".aws/config"), ("AWS_SHARED_CREDENTIALS_FILE", ".aws/credentials")] {
        let path = variable(name).map(PathBuf::from).or_else(|| Some(std::env::home_dir()?.join(usual)));
        let text = path.filter(|path| path.exists()).map(|path| read_text(&path)).transpose()?.unwrap_or_default();
        let found = profiles(&text).remove(profile).unwrap_or_default();
        settings.extend(found.into_iter().map(|(name, value)| (name, value.to_owned())));
    }
    Ok(settings)
}

/// Runs a program that prints keys as a `credential_process` does. It may talk to the user.
fn keys_from(words: &[String]) -> Result<(Arc<AwsCredential>, Timestamp), Error> {
    let program = if words[0] == "aws" { "`aws configure export-credentials`" } else { "the credential_process" };
    let failed = |why: String| Error::refused(format!("{program} gives no credentials: {why}"));
    let ran = Command::new(&words[0]).args(&words[1..]).stdin(Stdio::inherit()).stderr(Stdio::inherit()).output();
    let output = ran.map_err(|error| failed(format!("{error}. Roles and SSO need version 2 of the AWS CLI")))?;
    if !output.status.success() {
        return Err(failed(format!("it has ended with {}", output.status)));
    }
    let printed: Value = serde_json::from_slice(&output.stdout).map_err(|_| failed("it prints no JSON".to_owned()))?;
    let members = [(KEY, "AccessKeyId"), (SECRET, "SecretAccessKey"), (TOKEN, "SessionToken")];
    let member = |name: &str| printed[members.iter().find(|its| its.0 == name)?.1].as_str().map(str::to_owned);
    let expiry = printed["Expiration"].as_str().and_then(|time| time.parse::<Timestamp>().ok());
    let until = expiry.and_then(|time| time.checked_sub(MARGIN).ok()).unwrap_or(Timestamp::now() + MARGIN);
    Ok((assemble(program, |name| Ok(member(name)))?, until))
}
