//! The lookup of credentials for all commands, in the order of AWS's tools. It renews keys while a command runs.
//!
//! An address is asked for keys only if a variable says so. EC2's instance metadata is never asked.
//!
//! - `files`: keys in a file or folder that a flag names
//! - `program`: a `credential_process`, and the AWS CLI for roles and SSO
//! - `web_identity`: a token that STS exchanges for keys
//! - `container`: the agents of ECS and EKS Pod Identity

mod container;
mod files;
mod program;
mod web_identity;

use std::{
    fmt,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use async_trait::async_trait;
use futures_util::FutureExt;
use jiff::Timestamp;
use object_store::{CredentialProvider, aws::AwsCredential};
use serde_json::Value;
use tokio::sync::Mutex;

pub use self::files::{check_is_path, read_text};
use self::{container::Container, program::Program, web_identity::WebIdentity};
use super::{
    Error,
    profile::{AwsProfile, ChosenBy},
    variable,
};

const KEY: &str = "AWS_ACCESS_KEY_ID";
const SECRET: &str = "AWS_SECRET_ACCESS_KEY";
const TOKEN: &str = "AWS_SESSION_TOKEN";
/// The key and the secret for a server that may have no access keys.
const LOCAL: &str = "local";
/// How long keys are used at least before their source is asked again.
const KEPT: Duration = Duration::from_secs(2);
/// How long before their expiry keys are renewed. Keys that name no expiry are renewed after this time.
const MARGIN: Duration = Duration::from_secs(300);
/// The AWS CLI gets the keys of a profile with one of these settings.
const DELEGATED: [&str; 4] = ["ROLE_ARN", "SSO_SESSION", "SSO_START_URL", "LOGIN_SESSION"];

/// An access key with its secret, and perhaps a session token.
pub type Keys = Arc<AwsCredential>;

/// The server that gets the signed requests.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Audience {
    /// Any S3 server.
    S3,
    /// A DynamoDB API that needs keys, such as AWS's.
    ServerWithKeys,
    /// A DynamoDB API that may need no keys.
    AnyServer,
    /// A cluster of ours. It may need no keys, and knows none that STS has made.
    Cluster,
}

/// What a command knows before it looks for credentials.
pub struct Lookup<'a> {
    /// The server that gets the signed requests.
    pub audience: Audience,
    /// A file or folder of keys that a flag names.
    pub path: Option<&'a Path>,
    /// Without it, the profile is read only if its turn comes.
    pub profile: Option<&'a AwsProfile>,
    /// The region of STS.
    pub region: &'a str,
    /// Further authorities to trust for STS and for a container's agent.
    pub authorities: Option<&'a Path>,
}

/// A source of keys, with the last keys that it gave.
pub struct Credentials {
    origin: String,
    source: Source,
    /// How long keys are used at least.
    kept: Duration,
    /// Is held during a renewal, so that concurrent calls share one.
    lease: Mutex<Option<Lease>>,
}

enum Source {
    Fixed(Keys),
    Path(PathBuf),
    Profile(String),
    Program(Program),
    WebIdentity(WebIdentity),
    Container(Container),
}

struct Lease {
    keys: Keys,
    renew_at: Timestamp,
}

impl Lookup<'_> {
    /// Takes the first source that is there: what a flag names, keys in the environment, a web identity, the profile,
    /// a container's agent. It runs no program and makes no connection yet.
    pub fn find(&self) -> Result<Credentials, Error> {
        if let Some(path) = self.path {
            let again = (path.is_file() || path.is_dir()).then(|| Source::Path(path.to_owned()));
            return Ok(self.of_file(path.display().to_string(), files::read(path)?, again));
        }
        let authorities = self.authorities.map(Path::to_owned).or_else(|| variable("AWS_CA_BUNDLE").map(PathBuf::from));
        let is_cluster = self.audience == Audience::Cluster;
        if self.profile.is_none_or(|profile| profile.chosen_by != ChosenBy::Flag) {
            if variable(KEY).or_else(|| variable(SECRET)).is_some() {
                // A cluster without access keys takes any secret, so one of the two variables is enough.
                let default = |name: &str| (is_cluster && name != TOKEN).then(|| LOCAL.to_owned());
                let keys = assemble("the environment", |name| Ok(variable(name).or_else(|| default(name))))?;
                return Ok(Credentials::new("the environment", Source::Fixed(keys)));
            }
            if !is_cluster && let Some(identity) = WebIdentity::find(self.region, authorities.as_deref())? {
                return Ok(Credentials::new(web_identity::TOKEN_FILE, Source::WebIdentity(identity)));
            }
        }
        let profile = match self.profile {
            Some(profile) => profile,
            None => &AwsProfile::read(None)?,
        };
        if let Some(credentials) = self.of_profile(profile)? {
            return Ok(credentials);
        }
        // A misspelt profile must not lead to another identity.
        let is_named = profile.chosen_by != ChosenBy::Default;
        let is_unknown = is_named && profile.settings.is_empty();
        if !is_unknown && let Some(container) = Container::find(authorities.as_deref())? {
            return Ok(Credentials::new(container::ORIGIN, Source::Container(container)));
        }
        match self.audience {
            Audience::Cluster if !is_unknown => Ok(Credentials::local()),
            Audience::AnyServer if !is_named => Ok(Credentials::local()),
            Audience::S3 if !is_named => Err(Error::refused(format!(
                "there are no keys for S3. Set {KEY} and {SECRET}, or AWS_PROFILE, or name a file or folder with \
                 --s3-credentials"
            ))),
            _ => Err(Error::refused(format!(
                "the profile {} has no credentials in AWS's files. Add them, or set {KEY} and {SECRET}",
                profile.name
            ))),
        }
    }

    fn of_profile(&self, profile: &AwsProfile) -> Result<Option<Credentials>, Error> {
        let origin = format!("the profile {}", profile.name);
        let has = |name: &str| profile.settings.contains_key(name);
        let is_cluster = self.audience == Audience::Cluster;
        if !is_cluster && DELEGATED.into_iter().any(has) {
            return Ok(Some(Credentials::new(
                origin,
                Source::Program(Program::AwsCli { profile: profile.name.clone() }),
            )));
        }
        if has(KEY) || has(SECRET) {
            let again = (!profile.is_from_pipe).then(|| Source::Profile(profile.name.clone()));
            return Ok(Some(self.of_file(origin, keys_of(profile)?, again)));
        }
        // The default profile's program is meant for AWS, and may open a browser or ask for a password.
        if is_cluster && profile.chosen_by == ChosenBy::Default {
            return Ok(None);
        }
        let program = profile.settings.get("CREDENTIAL_PROCESS").cloned().map(Program::Shell);
        Ok(program.map(|program| Credentials::new(origin, Source::Program(program))))
    }

    /// `again` is `None` for a pipe, which can be read only once.
    fn of_file(&self, origin: String, keys: Keys, again: Option<Source>) -> Credentials {
        let Some(source) = again else { return Credentials::new(origin, Source::Fixed(keys)) };
        // A backup ends at a denial unless its keys have changed, so it has to see a new file at once.
        let kept = if self.audience == Audience::S3 { Duration::ZERO } else { KEPT };
        Credentials { origin, source, kept, lease: Mutex::new(Some(Lease::brief(keys))) }
    }
}

impl Credentials {
    fn new(origin: impl Into<String>, source: Source) -> Self {
        Self { origin: origin.into(), source, kept: KEPT, lease: Mutex::default() }
    }

    /// The key `local`, for a server without access keys.
    pub fn local() -> Self {
        let keys = AwsCredential { key_id: LOCAL.to_owned(), secret_key: LOCAL.to_owned(), token: None };
        Self::new("the defaults", Source::Fixed(Arc::new(keys)))
    }

    /// Where the keys come from, for messages.
    pub fn origin(&self) -> &str {
        &self.origin
    }

    /// Whether the source can give other keys while the process runs.
    pub fn can_renew(&self) -> bool {
        !matches!(self.source, Source::Fixed(_))
    }

    /// While the source fails, these are the last keys that it gave. The server says when they have expired.
    pub async fn keys(&self) -> Result<Keys, Error> {
        let mut lease = self.lease.lock().await;
        if let Some(lease) = lease.as_ref().filter(|lease| Timestamp::now() < lease.renew_at) {
            return Ok(lease.keys.clone());
        }
        let mut next = self.source.fetch().boxed().await.or_else(|error| lease.take().ok_or(error))?;
        next.renew_at = next.renew_at.max(Timestamp::now() + self.kept);
        Ok(lease.insert(next).keys.clone())
    }
}

impl Source {
    async fn fetch(&self) -> Result<Lease, Error> {
        match self {
            Self::Fixed(keys) => Ok(Lease { keys: keys.clone(), renew_at: Timestamp::MAX }),
            Self::Path(path) => files::read(path).map(Lease::brief),
            Self::Profile(name) => keys_of(&AwsProfile::read(Some(name))?).map(Lease::brief),
            Self::Program(program) => program.fetch().await,
            Self::WebIdentity(identity) => identity.fetch().await.map(Lease::brief),
            Self::Container(container) => container.fetch().await,
        }
    }
}

impl Lease {
    /// For a source that is cheap to ask.
    fn brief(keys: Keys) -> Self {
        Self { keys, renew_at: Timestamp::MIN }
    }

    /// Reads the JSON of a program or an agent. They differ in the name of the session token.
    fn parse(origin: &str, json: &[u8], token_member: &str) -> Result<Self, Error> {
        let json = serde_json::from_slice::<Value>(json).unwrap_or_default();
        if !json["AccessKeyId"].is_string() || !json["SecretAccessKey"].is_string() {
            return Err(Error::refused(format!(
                "{origin} gives no credentials: expected JSON with AccessKeyId and SecretAccessKey"
            )));
        }
        let member = |name: &str| match name {
            KEY => "AccessKeyId",
            SECRET => "SecretAccessKey",
            _ => token_member,
        };
        let keys = assemble(origin, |name| Ok(json[member(name)].as_str().map(str::to_owned)))?;
        let expiry = json["Expiration"].as_str().and_then(|time| time.parse::<Timestamp>().ok());
        let renew_at = expiry.and_then(|time| time.checked_sub(MARGIN).ok()).unwrap_or(Timestamp::now() + MARGIN);
        Ok(Self { keys, renew_at })
    }
}

#[async_trait]
impl CredentialProvider for Credentials {
    type Credential = AwsCredential;

    async fn get_credential(&self) -> object_store::Result<Keys> {
        self.keys().await.map_err(Error::into_store)
    }
}

impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the keys from {}", self.origin)
    }
}

fn keys_of(profile: &AwsProfile) -> Result<Keys, Error> {
    assemble(&format!("the profile {}", profile.name), |name| Ok(profile.settings.get(name).cloned()))
}

fn assemble(origin: &str, get: impl Fn(&str) -> Result<Option<String>, Error>) -> Result<Keys, Error> {
    let optional = |name| match get(name)?.as_deref().map(str::trim) {
        None | Some("") => Ok(None),
        // The key and the token become HTTP headers.
        Some(value) if value.contains(char::is_control) || (name != SECRET && !value.is_ascii()) => Err(
            Error::refused(format!("{name} of {origin} has several lines or a special character. Give only the value")),
        ),
        Some(value) => Ok(Some(value.to_owned())),
    };
    let required = |name| {
        optional(name)?.ok_or_else(|| Error::refused(format!("{origin} lacks {name}. Give both {KEY} and {SECRET}")))
    };
    Ok(Arc::new(AwsCredential { key_id: required(KEY)?, secret_key: required(SECRET)?, token: optional(TOKEN)? }))
}
