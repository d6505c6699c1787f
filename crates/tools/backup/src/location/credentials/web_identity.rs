//! A web identity: a token in a file, which STS exchanges for the keys of a role. `object_store` makes that call, and
//! repeats it before the keys expire.

use std::{path::Path, time::Duration};

use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey, AwsCredentialProvider};

use super::{Error, Keys, read_text, variable};
use crate::location::{
    s3::checked_endpoint,
    transport::{Connector, no_retries},
    trust,
};

pub(super) const TOKEN_FILE: &str = "AWS_WEB_IDENTITY_TOKEN_FILE";
const SILENCE: Duration = Duration::from_secs(20);
const ADVICE: &str = "Check AWS_ROLE_ARN and the role's trust policy, and outside of AWS also AWS_ENDPOINT_URL_STS and \
                      AWS_CA_BUNDLE";

pub(super) struct WebIdentity(AwsCredentialProvider);

impl WebIdentity {
    /// `None` unless the environment names both a token and a role.
    pub(super) fn find(region: &str, authorities: Option<&Path>) -> Result<Option<Self>, Error> {
        // Without both, the builder would ask a metadata address.
        let Some(token_file) = variable(TOKEN_FILE) else { return Ok(None) };
        let Some(role) = variable("AWS_ROLE_ARN") else { return Ok(None) };
        read_text(Path::new(&token_file))?;
        let session = variable("AWS_ROLE_SESSION_NAME").unwrap_or_else(|| "dynamo-backup".to_owned());
        let own_client = authorities.map(|path| trust::client(path, false)).transpose()?;
        let mut builder = AmazonS3Builder::new()
            .with_bucket_name("none")
            .with_region(region)
            .with_http_connector(Connector { own_client, ..Connector::new(SILENCE, None) })
            .with_retry(no_retries())
            .with_config(AmazonS3ConfigKey::WebIdentityTokenFile, token_file)
            .with_config(AmazonS3ConfigKey::RoleArn, role)
            .with_config(AmazonS3ConfigKey::RoleSessionName, session);
        if let Some(url) = variable("AWS_ENDPOINT_URL_STS").or_else(|| variable("AWS_ENDPOINT_URL")) {
            let url = checked_endpoint(&url, "the STS endpoint")?;
            if !url.starts_with("https://") {
                return Err(Error::refused(
                    "a web identity is never sent in plaintext. Use https:// in AWS_ENDPOINT_URL_STS",
                ));
            }
            builder = builder.with_config(AmazonS3ConfigKey::StsEndpoint, url);
        }
        let store = builder.build().map_err(|error| Error::of_store(&error, None))?;
        Ok(Some(Self(store.credentials().clone())))
    }

    pub(super) async fn fetch(&self) -> Result<Keys, Error> {
        self.0.get_credential().await.map_err(|error| Error::of_store(&error, Some(TOKEN_FILE)).with_advice(ADVICE))
    }
}
