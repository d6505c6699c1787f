//! Signs the calls of the DynamoDB API for all commands.

use std::{
    path::{Path, PathBuf},
    sync::{Arc, OnceLock},
    time::UNIX_EPOCH,
};

use bytes::Bytes;
use dynamo_backup::location::{Audience, Credentials, Error, Keys, Lookup};
use dynamo_dynamodb_server::{
    regions::NO_RELAY_HEADER,
    signature::{LOCAL_REGION, SESSION_KEY_PREFIX, Secret, Sender},
};
use dynamo_terminal::failure::Failure;
use parking_lot::Mutex;
use reqwest::{Client, RequestBuilder, Url};

/// A caller's credentials, and the region that it signs for.
pub struct Signer {
    credentials: Credentials,
    audience: Audience,
    region: String,
    /// Replaces credentials that have never worked, if the server may need none.
    fallback: OnceLock<Credentials>,
    /// The secret caches its signing key, which takes four HMACs to derive.
    secret: Mutex<Option<Arc<Secret>>>,
}

impl Signer {
    /// For a command that calls a cluster of ours. It ignores the user's region, because triggers store the ARNs of
    /// streams, and these contain the region of the call. A key beside the caller's `certificate` comes first.
    pub fn for_cluster(certificate: Option<&Path>) -> Self {
        let audience = Audience::Cluster;
        let key = certificate.map(key_beside).filter(|key| key.exists());
        let lookup = Lookup { audience, path: key.as_deref(), profile: None, region: LOCAL_REGION, authorities: None };
        Self::new(lookup.find().unwrap_or_else(|error| fall_back_to_local(&error)), &lookup)
    }

    /// For an end of a copy.
    pub fn find(lookup: &Lookup<'_>) -> Result<Self, Failure> {
        Ok(Self::new(lookup.find()?, lookup))
    }

    fn new(credentials: Credentials, lookup: &Lookup<'_>) -> Self {
        let region = lookup.region.to_owned();
        Self { credentials, audience: lookup.audience, region, fallback: OnceLock::new(), secret: Mutex::default() }
    }

    /// Whether it can get other keys while the process runs.
    pub fn can_renew(&self) -> bool {
        self.credentials().can_renew()
    }

    /// A signed call, which is not sent yet. `target` is its `X-Amz-Target`.
    pub async fn request(
        &self,
        client: &Client,
        url: &Url,
        target: &str,
        body: &Bytes,
    ) -> Result<RequestBuilder, Failure> {
        let keys = self.keys().await?;
        // A cluster has no use for a session token of AWS, so it does not get to see one.
        let is_foreign = self.audience == Audience::Cluster && !keys.key_id.starts_with(SESSION_KEY_PREFIX);
        let token = if is_foreign { None } else { keys.token.as_deref() };
        let sender = Sender { key_id: &keys.key_id, region: &self.region, token };
        let now = UNIX_EPOCH.elapsed().unwrap_or_default();
        let headers = self.secret(&keys).sign_as(sender, url.authority(), url.path(), target, body, now);

        // The user has named this server, and the region may only be a default of the profile.
        let mut request = client.post(url.clone()).header(NO_RELAY_HEADER, "true").body(body.clone());
        for (name, value) in headers {
            request = request.header(name, value);
        }
        Ok(request)
    }

    fn credentials(&self) -> &Credentials {
        self.fallback.get().unwrap_or(&self.credentials)
    }

    async fn keys(&self) -> Result<Keys, Error> {
        match self.credentials().keys().await {
            Err(error) if matches!(self.audience, Audience::Cluster | Audience::AnyServer) => {
                self.fallback.get_or_init(|| fall_back_to_local(&error)).keys().await
            }
            keys => keys,
        }
    }

    /// The secret of these keys. It is made anew only when they have changed.
    fn secret(&self, keys: &Keys) -> Arc<Secret> {
        let mut secret = self.secret.lock();
        secret.take_if(|secret| secret.expose() != keys.secret_key);
        secret.get_or_insert_with(|| Arc::new(Secret::new(keys.secret_key.clone()))).clone()
    }
}

/// The credentials file that belongs to a client's certificate: `owner.credentials` for `owner.pem`.
fn key_beside(certificate: &Path) -> PathBuf {
    certificate.with_extension("credentials")
}

fn fall_back_to_local(error: &Error) -> Credentials {
    dynamo_output::errln!("note: signing with the key `local`, for a server without access keys: {error}");
    Credentials::local()
}
