//! A client's bucket in S3, for the API's exports and imports.
//!
//! A [`Location`] is a folder whose names we choose. Here others choose the keys, and `object_store` would refuse or
//! change some of them. So this module makes its own requests, with the transport, keys and retries of a location.

#[cfg(test)]
mod tests;

use std::{error::Error as StdError, ops::Range, sync::Arc, vec};

use bytes::Bytes;
use http::{Method, StatusCode};
use jiff::Timestamp;
use object_store::{
    CredentialProvider,
    aws::AwsAuthorizer,
    client::{HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest},
    path::Path,
};
use parking_lot::Mutex;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use serde::Deserialize;

use super::{
    Credentials, Error, Location, Object, Options,
    failure::Kind,
    none_if_missing,
    s3::{self, Access},
    transport::{Cause, ErrorResponse, RequestFailure, Signer},
};

/// What a signature wants escaped in a query, and in a path.
const IN_QUERY: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');
const IN_PATH: &AsciiSet = &IN_QUERY.remove(b'/');
/// S3 sends no more at once.
const PAGE_KEYS: usize = 1000;

/// An open bucket. All names are whole keys, and are taken literally.
pub struct S3Bucket {
    name: String,
    /// Repeats the requests.
    location: Location,
    client: HttpClient,
    credentials: Arc<Credentials>,
    /// The bucket's URL, unless it is at AWS.
    url: Option<String>,
    virtual_hosted: bool,
    /// The configured one, until the server has named another.
    region: Mutex<String>,
    kms_key: Option<String>,
}

/// A request without its server and its signature, so that it can be sent again to another region.
struct Request {
    method: Method,
    /// What follows the bucket's URL.
    target: String,
    headers: Vec<(&'static str, String)>,
    body: Bytes,
}

impl Request {
    fn of_key(method: Method, key: &str) -> Result<Self, Error> {
        check_key(key)?;
        let target = format!("/{}", utf8_percent_encode(key, IN_PATH));
        Ok(Self { method, target, headers: Vec::new(), body: Bytes::new() })
    }
}

/// Refuses a key whose URL would lead to another one, because HTTP resolves its dots.
pub fn check_key(key: &str) -> Result<(), Error> {
    if key.split('/').any(|part| part == "." || part == "..") {
        return Err(Error::refused(format!("the key {key:?} has a part . or .., which no URL can hold: rename it")));
    }
    Ok(())
}

impl S3Bucket {
    /// Checks that the keys with this prefix can be listed.
    pub async fn open(name: &str, prefix: &str, options: &Options) -> Result<Self, Error> {
        let access = Access::of(options)?;
        let location = access.open(name, Path::default(), options)?;
        let url = match &access.endpoint {
            Some(endpoint) if options.virtual_hosted => Some(s3::with_bucket(endpoint, name)?),
            Some(endpoint) => Some(format!("{}/{name}", endpoint.trim_end_matches('/'))),
            None => None,
        };
        let client = access.connector.connect(&access.client_options());
        let mut bucket = Self {
            name: name.to_owned(),
            location: Location { timeout: options.timeout, on_wait: options.on_wait.clone(), ..location },
            client: client.map_err(|error| Error::of_store(&error, None).during("open", name))?,
            credentials: access.credentials,
            url,
            virtual_hosted: options.virtual_hosted,
            region: Mutex::new(access.region),
            kms_key: s3::kms_key(options)?,
        };
        bucket.page(prefix, None, 1).await?;
        bucket.location.has_worked = true;
        Ok(bucket)
    }

    /// The objects whose keys begin with the prefix, in the server's order.
    pub fn list<'a>(&'a self, prefix: &'a str) -> Listing<'a> {
        Listing { bucket: self, prefix, objects: Vec::new().into_iter(), token: None, has_more: true }
    }

    /// Reads a part of an object. `None` if the object is missing. The result is short if the object is.
    pub async fn get_range(&self, key: &str, range: Range<u64>) -> Result<Option<Bytes>, Error> {
        let mut request = Request::of_key(Method::GET, key)?;
        request.headers.push(("range", format!("bytes={}-{}", range.start, range.end - 1)));
        none_if_missing(self.send("read", key, &request).await)
    }

    /// Writes or replaces an object.
    pub async fn put(&self, key: &str, body: Bytes) -> Result<(), Error> {
        let mut request = Request { body, ..Request::of_key(Method::PUT, key)? };
        request.headers.push(("content-length", request.body.len().to_string()));
        if let Some(kms_key) = &self.kms_key {
            request.headers.push(("x-amz-server-side-encryption", "aws:kms".to_owned()));
            request.headers.push(("x-amz-server-side-encryption-aws-kms-key-id", kms_key.clone()));
        }
        self.send("write", key, &request).await?;
        Ok(())
    }

    /// Deletes an object, if it exists.
    pub async fn delete(&self, key: &str) -> Result<(), Error> {
        none_if_missing(self.send("delete", key, &Request::of_key(Method::DELETE, key)?).await)?;
        Ok(())
    }

    /// One page of a listing. `token` comes from the page before.
    async fn page(&self, prefix: &str, token: Option<&str>, keys: usize) -> Result<Page, Error> {
        // XML can't hold every key, so the server is asked to escape them.
        let mut target =
            format!("?list-type=2&encoding-type=url&max-keys={keys}&prefix={}", utf8_percent_encode(prefix, IN_QUERY));
        if let Some(token) = token {
            target += &format!("&continuation-token={}", utf8_percent_encode(token, IN_QUERY));
        }
        let request = Request { method: Method::GET, target, headers: Vec::new(), body: Bytes::new() };
        let xml = self.send("list", prefix, &request).await?;
        quick_xml::de::from_reader(&xml[..]).map_err(|error| self.bad_listing(&error.to_string()))
    }

    fn bad_listing(&self, why: &str) -> Error {
        Error::new(Kind::Broken, format!("the listing of {} can't be used: {why:.300}", self.location), "")
    }

    /// Sends a request with retries, and returns the body of its response.
    async fn send(&self, verb: &str, key: &str, request: &Request) -> Result<Bytes, Error> {
        let attempt = || async {
            let region = self.region.lock().clone();
            let mut result = self.send_to(&region, request).await;
            // A server names the right region when it refuses the wrong one.
            if let Some(bucket_region) = error_response(&result).map(|response| response.region.clone())
                && bucket_region != region
                && s3::is_region(&bucket_region)
            {
                result = self.send_to(&bucket_region, request).await;
                *self.region.lock() = bucket_region;
            }
            // The range begins behind the end of the object.
            if error_response(&result).is_some_and(|response| response.status == StatusCode::RANGE_NOT_SATISFIABLE) {
                return Ok(Bytes::new());
            }
            result.map_err(|error| object_store::Error::Generic { store: "S3", source: error.into() })
        };
        self.location.with_retries(verb, key, attempt).await
    }

    /// Signs a request for a region, and sends it once.
    async fn send_to(&self, region: &str, request: &Request) -> Result<Bytes, HttpError> {
        let mut http_request =
            http::Request::builder().method(request.method.clone()).uri(self.url(region) + &request.target);
        for (name, value) in &request.headers {
            http_request = http_request.header(*name, value);
        }
        let mut http_request: HttpRequest = http_request.body(request.body.clone().into()).map_err(not_sent)?;
        if request.method == Method::PUT {
            let signer = Signer { credentials: self.credentials.clone(), region: region.to_owned() };
            http_request = signer.add_checksum(http_request).await?;
        } else {
            let keys = self.credentials.get_credential().await.map_err(not_sent)?;
            AwsAuthorizer::new(&keys, "s3", region).try_authorize(&mut http_request, None).map_err(not_sent)?;
        }
        self.client.execute(http_request).await?.into_body().bytes().await
    }

    fn url(&self, region: &str) -> String {
        match &self.url {
            Some(url) => url.clone(),
            None if self.virtual_hosted => format!("https://{}.s3.{region}.amazonaws.com", self.name),
            None => format!("https://s3.{region}.amazonaws.com/{}", self.name),
        }
    }
}

fn not_sent(error: impl StdError + Send + Sync + 'static) -> HttpError {
    HttpError::new(HttpErrorKind::Unknown, error)
}

/// The server's response, if that was an error.
fn error_response(result: &Result<Bytes, HttpError>) -> Option<&ErrorResponse> {
    match &result.as_ref().err()?.source()?.downcast_ref::<RequestFailure>()?.cause {
        Cause::Response(response) => Some(response),
        Cause::Connection(_) | Cause::Timeout(_) => None,
    }
}

/// The response of `ListObjectsV2`.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Page {
    #[serde(default)]
    contents: Vec<Entry>,
    #[serde(default)]
    is_truncated: bool,
    next_continuation_token: Option<String>,
    /// Some servers do not escape the keys.
    encoding_type: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Entry {
    key: String,
    size: u64,
    last_modified: String,
}

impl Entry {
    fn object(self, is_escaped: bool) -> Result<Object, Box<dyn StdError>> {
        let name = if is_escaped {
            percent_decode_str(&self.key.replace('+', " ")).decode_utf8()?.into_owned()
        } else {
            self.key
        };
        let modified = Timestamp::from_millisecond(self.last_modified.parse::<Timestamp>()?.as_millisecond())?;
        Ok(Object { name, bytes: self.size, modified })
    }
}

/// A listing that holds one page at a time.
pub struct Listing<'a> {
    bucket: &'a S3Bucket,
    prefix: &'a str,
    objects: vec::IntoIter<Object>,
    token: Option<String>,
    has_more: bool,
}

impl Listing<'_> {
    /// `None` at the end.
    pub async fn next(&mut self) -> Result<Option<Object>, Error> {
        while self.objects.as_slice().is_empty() && self.has_more {
            let page = self.bucket.page(self.prefix, self.token.as_deref(), PAGE_KEYS).await?;
            let token = page.next_continuation_token.filter(|token| !token.is_empty());
            // Otherwise the listing would repeat a page for ever.
            if page.is_truncated && (token.is_none() || token == self.token) {
                return Err(self.bucket.bad_listing("it does not say where its next page begins"));
            }
            let is_escaped = page.encoding_type.as_deref() == Some("url");
            let objects = page.contents.into_iter().map(|entry| entry.object(is_escaped));
            let mut objects: Vec<_> =
                objects.collect::<Result<_, _>>().map_err(|error| self.bucket.bad_listing(&error.to_string()))?;
            // The caller's rights end at the prefix, whatever the server makes of it.
            objects.retain(|object| object.name.starts_with(self.prefix));
            self.objects = objects.into_iter();
            self.has_more = page.is_truncated;
            self.token = token;
        }
        Ok(self.objects.next())
    }
}
