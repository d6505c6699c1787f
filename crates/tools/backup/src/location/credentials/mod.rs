//! AWS credentials for all commands: where they come from, and their renewal while a command runs.
//!
//! A command asks an address for keys only if a variable or a profile says so.
//!
//! - `chain`: chooses the source, in the order of the AWS CLI
//! - `source`: gets keys from that source, with `aws-config` and the client for STS
//! - `http_client`: sends the requests of those libraries
//! - `files`: keys in a file or folder that a flag names

mod chain;
mod files;
mod http_client;
mod source;

use std::{
    fmt,
    path::Path,
    sync::Arc,
    time::{Duration, SystemTime},
};

use async_trait::async_trait;
use object_store::{CredentialProvider, aws::AwsCredential};
use tokio::sync::Mutex;

pub use self::files::{check_is_path, read_text, read_text_if_exists};
use self::source::Source;
use super::{Error, profile::AwsProfile};

const KEY: &str = "AWS_ACCESS_KEY_ID";
const SECRET: &str = "AWS_SECRET_ACCESS_KEY";
const TOKEN: &str = "AWS_SESSION_TOKEN";
/// The key and the secret for a server that may have no access keys.
const LOCAL: &str = "local";
/// The least time between two calls to a source.
const RENEWAL_INTERVAL_MIN: Duration = Duration::from_secs(2);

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
    /// A cluster of ours. It may need no keys, and knows none that AWS has made.
    Cluster,
}

/// What a command knows before it looks for credentials.
pub struct Lookup<'a> {
    /// The server that gets the signed requests.
    pub audience: Audience,
    /// A file or folder of keys that a flag names.
    pub path: Option<&'a Path>,
    /// Without it, the lookup reads the profile itself, unless a flag or the environment has keys.
    pub profile: Option<&'a AwsProfile>,
    /// The region of STS.
    pub region: &'a str,
    /// Further authorities to trust for the servers that issue keys.
    pub authorities: Option<&'a Path>,
}

/// A source of keys, with the last keys that it gave.
pub struct Credentials {
    origin: String,
    source: Source,
    renewal_interval_min: Duration,
    /// Is locked during a renewal, so that concurrent calls share one.
    lease: Mutex<Option<Lease>>,
}

/// Keys, and the time from which their source is asked for new ones.
struct Lease {
    keys: Keys,
    renew_at: SystemTime,
}

impl Lease {
    /// For a source that is cheap to ask again.
    fn due(keys: Keys) -> Self {
        Self { keys, renew_at: SystemTime::UNIX_EPOCH }
    }
}

impl Credentials {
    fn new(origin: impl Into<String>, source: Source, audience: Audience) -> Self {
        // A backup ends at a denial unless its keys have changed, so it has to see a new file at once.
        let renews_at_once = audience == Audience::S3 && matches!(source, Source::File { .. });
        Self {
            origin: origin.into(),
            renewal_interval_min: if renews_at_once { Duration::ZERO } else { RENEWAL_INTERVAL_MIN },
            lease: Mutex::new(source.initial_keys().map(Lease::due)),
            source,
        }
    }

    /// The key `local`, for a server without access keys.
    pub fn local() -> Self {
        let keys = AwsCredential { key_id: LOCAL.to_owned(), secret_key: LOCAL.to_owned(), token: None };
        Self::new("the defaults", Source::Fixed(Arc::new(keys)), Audience::AnyServer)
    }

    /// Where the keys come from, for messages.
    pub fn origin(&self) -> &str {
        &self.origin
    }

    /// Whether the source can give other keys while the process runs.
    pub fn can_renew(&self) -> bool {
        !matches!(self.source, Source::Fixed(_))
    }

    /// The current keys. Fails only if the source has never given any.
    pub async fn keys(&self) -> Result<Keys, Error> {
        let mut lease = self.lease.lock().await;
        if let Some(lease) = lease.as_ref()
            && SystemTime::now() < lease.renew_at
        {
            return Ok(lease.keys.clone());
        }

        let mut next = match self.source.fetch().await {
            Ok(next) => next,
            // The last keys may still be valid. The server says when they have expired.
            Err(error) => lease.take().ok_or(error)?,
        };
        next.renew_at = next.renew_at.max(SystemTime::now() + self.renewal_interval_min);
        Ok(lease.insert(next).keys.clone())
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

/// Builds keys from the values of [`KEY`], [`SECRET`] and [`TOKEN`], and checks them. `origin` is for messages.
fn checked_keys(origin: &str, value_of: impl Fn(&str) -> Result<Option<String>, Error>) -> Result<Keys, Error> {
    let optional = |name| match value_of(name)?.as_deref().map(str::trim) {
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
