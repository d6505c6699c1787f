//! A location in an S3 bucket: builds its client from the options and AWS's environment variables.

use std::{path::PathBuf, sync::Arc, time::Duration};

use http::Uri;
use object_store::{
    Certificate, ClientOptions, RetryConfig,
    aws::{AmazonS3Builder, AmazonS3ConfigKey, Checksum},
    path::Path,
    prefix::PrefixStore,
    signer::Url,
};

use super::{
    Error, Location, Options,
    credentials::{self, Identity},
    transport::Connector,
    variable,
};

pub fn open(bucket: &str, prefix: Path, options: &Options) -> Result<Location, Error> {
    let name = format!("s3://{bucket}/{prefix}");
    let name = name.trim_end_matches('/');
    let endpoint = setting(options.endpoint.as_deref(), &["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL"]);
    let endpoint = endpoint.map(|url| checked_endpoint(&url, "the S3 endpoint")).transpose()?;
    let identity = credentials::find(options.credentials.as_deref())?;
    let is_plain = endpoint.as_ref().is_some_and(|url| url.starts_with("http://"));
    let client = ClientOptions::new()
        .with_timeout_disabled()
        .with_allow_http(is_plain)
        // Otherwise the client can't be built on a system without certificates.
        .with_no_system_certificates(is_plain && matches!(identity, Identity::Keys(_)));
    let silence = options.patience.clamp(Duration::from_secs(10), Duration::from_secs(30));
    let builder = AmazonS3Builder::new()
        .with_bucket_name(bucket)
        .with_region(region(options)?)
        .with_client_options(authorities(options)?.into_iter().fold(client, ClientOptions::with_root_certificate))
        .with_http_connector(Connector { silence })
        .with_retry(RetryConfig { max_retries: 0, ..RetryConfig::default() })
        .with_disable_bulk_delete(true);
    let builder = match endpoint {
        Some(endpoint) => builder.with_endpoint(endpoint),
        // AWS demands the checksum in buckets with Object Lock. Some other servers refuse it.
        None => builder.with_checksum_algorithm(Checksum::SHA256),
    };
    // Each arm has to give credentials. Without any, the builder would ask a metadata address.
    let (builder, keys) = match identity {
        Identity::Keys(keys) => (builder.with_credentials(keys.clone()), Some(keys)),
        Identity::Web { token_file, role } => (with_web_identity(builder, token_file, role)?, None),
    };
    let store = builder.build().map_err(|error| Error::of_store(&error, None).during("open", name))?;
    Ok(Location { keys, ..Location::of_store(Arc::new(PrefixStore::new(store, prefix)), name) })
}

fn with_web_identity(builder: AmazonS3Builder, token_file: String, role: String) -> Result<AmazonS3Builder, Error> {
    let session = variable("AWS_ROLE_SESSION_NAME").unwrap_or_else(|| "dynamo-backup".to_owned());
    let builder = builder
        .with_config(AmazonS3ConfigKey::WebIdentityTokenFile, token_file)
        .with_config(AmazonS3ConfigKey::RoleArn, role)
        .with_config(AmazonS3ConfigKey::RoleSessionName, session);
    let Some(url) = setting(None, &["AWS_ENDPOINT_URL_STS", "AWS_ENDPOINT_URL"]) else { return Ok(builder) };
    let url = checked_endpoint(&url, "the STS endpoint")?;
    if !url.starts_with("https://") {
        return Err(Error::refused("a web identity is never sent in plaintext. Use https:// in AWS_ENDPOINT_URL_STS"));
    }
    Ok(builder.with_config(AmazonS3ConfigKey::StsEndpoint, url))
}

/// An option, or else the first of these variables that is set.
fn setting(given: Option<&str>, variables: &[&str]) -> Option<String> {
    let given = given.map(str::trim).filter(|given| !given.is_empty());
    given.map(str::to_owned).or_else(|| variables.iter().copied().find_map(variable))
}

fn region(options: &Options) -> Result<String, Error> {
    match setting(options.region.as_deref(), &["AWS_REGION", "AWS_DEFAULT_REGION"]) {
        None => Ok("us-east-1".to_owned()),
        Some(region) if region.chars().all(|c| c.is_ascii_alphanumeric() || "-_".contains(c)) => Ok(region),
        Some(region) => Err(Error::refused(format!("{region:?} is no region. Give --s3-region a name like eu-west-1"))),
    }
}

/// `object_store` parses the endpoint with both of these libraries, and panics if one refuses it.
fn checked_endpoint(given: &str, what: &str) -> Result<String, Error> {
    let url = Url::parse(given).ok().filter(|url| ["http", "https"].contains(&url.scheme()));
    let url = url.map(String::from).filter(|url| !url.contains(['@', '?', '#']) && url.parse::<Uri>().is_ok());
    url.ok_or_else(|| Error::refused(format!("{what} is not valid. Write it as https://HOST or http://HOST:PORT")))
}

fn authorities(options: &Options) -> Result<Vec<Certificate>, Error> {
    let path = options.authorities.clone().or_else(|| variable("AWS_CA_BUNDLE").map(PathBuf::from));
    let Some(path) = path else { return Ok(Vec::new()) };
    let found = Certificate::from_pem_bundle(credentials::read_text(&path)?.as_bytes());
    found.ok().filter(|found| !found.is_empty()).ok_or_else(|| {
        Error::refused(format!("{} holds no certificate. Give --s3-ca a file in PEM format", path.display()))
    })
}
