//! A location in an S3 bucket: builds its client from the options and AWS's environment variables.

use std::{path::PathBuf, sync::Arc};

use http::Uri;
use object_store::{ClientOptions, aws::AmazonS3Builder, path::Path, prefix::PrefixStore, signer::Url};

use super::{
    Credentials, Error, Location, Options,
    credentials::{Audience, Lookup},
    transport::{Connector, Signer, client_options, no_retries},
    trust, variable,
};

pub fn open(bucket: &str, prefix: Path, options: &Options) -> Result<Location, Error> {
    Access::of(options)?.open(bucket, prefix, options)
}

/// The server, and how to sign and send requests to it.
pub struct Access {
    /// `None` for AWS.
    pub endpoint: Option<String>,
    pub region: String,
    pub credentials: Arc<Credentials>,
    /// It has no signer.
    pub connector: Connector,
    /// Whether the endpoint has no TLS.
    is_plain: bool,
}

impl Access {
    /// Completes the options from the environment, and finds the credentials. It makes no connection.
    pub fn of(options: &Options) -> Result<Self, Error> {
        let endpoint = setting(options.endpoint.as_deref(), &["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL"]);
        let endpoint = endpoint.map(|url| checked_endpoint(&url, "the S3 endpoint")).transpose()?;
        let region = region(options)?;

        let lookup = Lookup {
            audience: Audience::S3,
            path: options.credentials.as_deref(),
            profile: None,
            region: &region,
            authorities: options.authorities.as_deref(),
        };
        let credentials = Arc::new(lookup.find()?);

        let is_plain = endpoint.as_ref().is_some_and(|url| url.starts_with("http://"));
        let authorities = options.authorities.clone().or_else(|| variable("AWS_CA_BUNDLE").map(PathBuf::from));
        let own_client = authorities.map(|path| trust::client(&path, is_plain)).transpose()?;
        let connector = Connector { own_client, ..Connector::new(options.timeout, None) };
        Ok(Self { endpoint, region, credentials, connector, is_plain })
    }

    pub fn client_options(&self) -> ClientOptions {
        client_options(self.is_plain)
    }

    /// A location with this prefix in a bucket.
    pub fn open(&self, bucket: &str, prefix: Path, options: &Options) -> Result<Location, Error> {
        let name = format!("s3://{bucket}/{prefix}");
        let name = name.trim_end_matches('/');
        let signer = Some(Signer { credentials: self.credentials.clone(), region: self.region.clone() });
        let mut builder = AmazonS3Builder::new()
            // Without credentials, the builder would ask a metadata address.
            .with_credentials(self.credentials.clone())
            .with_bucket_name(bucket)
            .with_region(&self.region)
            .with_virtual_hosted_style_request(options.virtual_hosted)
            .with_client_options(self.client_options())
            .with_http_connector(Connector { signer, ..self.connector.clone() })
            .with_retry(no_retries())
            .with_disable_bulk_delete(true);
        if let Some(endpoint) = self.endpoint.clone() {
            builder =
                builder.with_endpoint(if options.virtual_hosted { with_bucket(&endpoint, bucket)? } else { endpoint });
        }
        if let Some(key) = kms_key(options)? {
            builder = builder.with_sse_kms_encryption(key);
        }
        let store = builder.build().map_err(|error| Error::of_store(&error, None).during("open", name))?;
        let location = Location::of_store(Arc::new(PrefixStore::new(store, prefix)), name);
        let versioned = self.connector.versioned.clone();
        Ok(Location { credentials: Some(self.credentials.clone()), versioned, ..location })
    }
}

/// Puts the bucket's name before the endpoint's host name.
pub fn with_bucket(endpoint: &str, bucket: &str) -> Result<String, Error> {
    if Url::parse(endpoint).is_ok_and(|url| url.domain().is_none()) {
        return Err(Error::refused(
            "a virtual-hosted address needs a host name, and the S3 endpoint is an IP address. Give --s3-endpoint a \
             name, or use --s3-addressing path",
        ));
    }
    let url = checked_endpoint(&endpoint.replacen("://", &format!("://{bucket}."), 1), "the S3 endpoint")?;
    Ok(url.trim_end_matches('/').to_owned())
}

/// The KMS key of the options. It becomes an HTTP header, so it is checked.
pub fn kms_key(options: &Options) -> Result<Option<String>, Error> {
    match setting(options.kms_key.as_deref(), &[]) {
        Some(key) if !key.chars().all(|c| c.is_ascii_graphic()) => {
            Err(Error::refused(format!("{key:?} is no KMS key. Give --s3-kms-key the key's ID, ARN or alias")))
        }
        key => Ok(key),
    }
}

/// An option, or else the first of these variables that is set.
fn setting(given: Option<&str>, variables: &[&str]) -> Option<String> {
    let given = given.map(str::trim).filter(|given| !given.is_empty());
    given.map(str::to_owned).or_else(|| variables.iter().copied().find_map(variable))
}

fn region(options: &Options) -> Result<String, Error> {
    match setting(options.region.as_deref(), &["AWS_REGION", "AWS_DEFAULT_REGION"]) {
        None => Ok("us-east-1".to_owned()),
        Some(region) if is_region(&region) => Ok(region),
        Some(region) => Err(Error::refused(format!("{region:?} is no region. Give --s3-region a name like eu-west-1"))),
    }
}

/// A region becomes a part of a host name.
pub fn is_region(text: &str) -> bool {
    !text.is_empty() && text.chars().all(|c| c.is_ascii_alphanumeric() || "-_".contains(c))
}

/// `object_store` parses the endpoint with both of these libraries, and panics if one refuses it.
pub fn checked_endpoint(given: &str, what: &str) -> Result<String, Error> {
    let url = Url::parse(given).ok().filter(|url| ["http", "https"].contains(&url.scheme()));
    let url = url.map(String::from).filter(|url| !url.contains(['@', '?', '#']) && url.parse::<Uri>().is_ok());
    url.ok_or_else(|| Error::refused(format!("{what} is not valid. Write it as https://HOST or http://HOST:PORT")))
}
