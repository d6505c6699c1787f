//! Parses the URL of a location. Messages don't repeat a wrong URL, because it may hold a password.

use std::path::PathBuf;

use object_store::path::Path;

use super::Error;

const FORMS: &str = "Use s3://BUCKET/PATH, gs://BUCKET/PATH, https://ACCOUNT.blob.core.windows.net/CONTAINER/PATH, \
                     file:///PATH or the path of a folder";

/// What a URL names.
pub enum Address {
    Folder(PathBuf),
    S3 { bucket: String, prefix: Path },
    Azure { host: String, container: String, prefix: Path },
    Gcs { bucket: String, prefix: Path },
}

impl Address {
    pub fn parse(url: &str) -> Result<Self, Error> {
        let (scheme, rest) = url.trim().split_once(':').unwrap_or_default();
        match (scheme.to_ascii_lowercase().as_str(), rest.strip_prefix("//")) {
            _ if url.trim().is_empty() => Err(Error::refused(format!("the location is empty. {FORMS}"))),
            ("s3", Some(rest)) => s3(rest),
            ("gs", Some(rest)) => gcs(rest),
            ("https", Some(rest)) if rest.split(['.', '/']).nth(1) == Some("blob") => azure(rest),
            ("file", after_slashes) => file(after_slashes.unwrap_or(rest)),
            ("http" | "https", Some(_)) => Err(Error::refused(
                "the location is a server's address. Use s3://BUCKET/PATH, and name the server with --s3-endpoint",
            )),
            // A backup that was meant for S3 must not end up in a local folder with the name `s3:`.
            ("s3" | "gs" | "arn", _) | (_, Some(_)) => Err(unsupported()),
            _ if url.starts_with("s3//") || url.starts_with("gs//") => Err(unsupported()),
            _ if is_host_of_cloud(url) && !std::path::Path::new(url).exists() => Err(unsupported()),
            _ => Ok(Self::Folder(from_home(url.into()))),
        }
    }
}

/// Whether it is a URL without its scheme.
fn is_host_of_cloud(url: &str) -> bool {
    let host = url.split('/').next().unwrap_or_default();
    host.contains(".blob.") || host == "storage.googleapis.com"
}

fn unsupported() -> Error {
    Error::refused(format!("this form of location is not supported. {FORMS}"))
}

fn s3(rest: &str) -> Result<Address, Error> {
    let advice = "the name of an S3 bucket has to follow s3://. Give the server with --s3-endpoint, and the keys with \
                  --s3-credentials";
    let (bucket, path) = first_name(rest).ok_or_else(|| Error::refused(advice))?;
    Ok(Address::S3 { bucket, prefix: prefix(path, "S3 bucket")? })
}

fn gcs(rest: &str) -> Result<Address, Error> {
    let (bucket, path) = first_name(rest).ok_or_else(|| Error::refused("the name of a bucket has to follow gs://"))?;
    Ok(Address::Gcs { bucket, prefix: prefix(path, "bucket")? })
}

fn azure(rest: &str) -> Result<Address, Error> {
    if rest.contains('?') {
        return Err(Error::refused("the location's URL has a query. Put a SAS token into AZURE_STORAGE_SAS_TOKEN"));
    }
    let advice = || Error::refused("a location in Azure is https://ACCOUNT.blob.core.windows.net/CONTAINER/PATH");
    let (host, rest) = first_name(rest).ok_or_else(advice)?;
    let (container, path) = first_name(rest).ok_or_else(advice)?;
    Ok(Address::Azure { host: host.to_ascii_lowercase(), container, prefix: prefix(path, "container")? })
}

/// The name before the first slash, and what follows that.
fn first_name(text: &str) -> Option<(String, &str)> {
    let (name, rest) = text.split_once('/').unwrap_or((text, ""));
    let is_name = name.starts_with(|c: char| c.is_ascii_alphanumeric())
        && name.chars().all(|c| c.is_ascii_alphanumeric() || "._-".contains(c));
    if is_name { Some((name.to_owned(), rest)) } else { None }
}

/// The path within a bucket or a container, without empty parts.
fn prefix(path: &str, within: &str) -> Result<Path, Error> {
    let parts: Vec<_> = path.split('/').filter(|part| !part.is_empty()).collect();
    match Path::parse(parts.join("/")) {
        Ok(prefix) if !path.contains('?') => Ok(prefix),
        _ => Err(Error::refused(format!(
            "the path in the {within} has `.`, `..`, `?` or a control character. Use plain names"
        ))),
    }
}

/// Parses what follows `file://`, and decodes its escapes.
fn file(rest: &str) -> Result<Address, Error> {
    let path = rest.strip_prefix("localhost").unwrap_or(rest);
    if !path.starts_with('/') {
        return Err(Error::refused(format!("a file URL needs three slashes and an absolute path. {FORMS}")));
    }
    let decode = |part: &str| Path::from_url_path(part).map_or_else(|_| part.to_owned(), String::from);
    Ok(Address::Folder(path.split('/').map(decode).collect::<Vec<_>>().join("/").into()))
}

/// A shell does not replace the `~` in `--to=~/backups`.
fn from_home(path: PathBuf) -> PathBuf {
    match (path.strip_prefix("~"), std::env::home_dir()) {
        (Ok(rest), Some(home)) if !path.exists() => home.join(rest),
        _ => path,
    }
}
