//! Reaches a trigger's handler over HTTP.

use std::{
    fs,
    path::{Path, PathBuf},
    time::Duration,
};

use dynamo_copy_and_trigger::{
    host::{HandlerClient, Invocation},
    trigger::BODY_BYTES_MAX,
};
use dynamo_dynamodb_client::host::{HttpResponse, LocalBoxFuture};
use dynamo_dynamodb_http::root_cause;
use dynamo_terminal::failure::Failure;
use reqwest::{
    Client, Url,
    header::{CONTENT_TYPE, HeaderMap, HeaderName, HeaderValue},
    redirect::Policy,
};

/// These say how the body is sent, so a file may not set them.
const OWN_HEADERS: [&str; 4] = ["content-type", "content-length", "transfer-encoding", "connection"];

/// A handler that takes each batch of records as one POST.
pub struct HttpHandler {
    url: Url,
    /// A folder with a file for each header. It is read for each call, so a new password needs no restart.
    headers: Option<PathBuf>,
    client: Client,
}

impl HttpHandler {
    /// `timeout` is that of a whole call.
    pub fn new(url: Url, headers: Option<PathBuf>, timeout: Duration) -> Result<Self, Failure> {
        if let Some(folder) = &headers {
            read_headers(folder).map_err(|why| Failure::usage(format!("{why}. Nothing was sent")))?;
        }
        // A connection that the handler closes for idleness would cost a batch an attempt.
        let builder = Client::builder().no_proxy().redirect(Policy::none()).pool_idle_timeout(Duration::from_secs(1));
        let builder = builder.connect_timeout(Duration::from_secs(5).min(timeout / 2));
        let client = if url.scheme() == "http" { builder.tls_certs_only([]) } else { builder }.build();
        let client = client.map_err(|error| Failure::usage(format!("can't use TLS: {}", root_cause(&error))))?;
        Ok(Self { url, headers, client })
    }

    async fn exchange(&self, headers: HeaderMap, body: String) -> reqwest::Result<Invocation> {
        let request = self.client.post(self.url.clone()).headers(headers).header(CONTENT_TYPE, "application/json");
        let request = request.body(body);
        let mut reply = request.send().await?;
        let mut body = Vec::new();
        while body.len() <= BODY_BYTES_MAX
            && let Some(chunk) = reply.chunk().await?
        {
            body.extend_from_slice(&chunk);
        }
        let response = HttpResponse { status: reply.status().as_u16(), body: body.into() };
        Ok(Invocation::Answered { response, is_error: reply.headers().contains_key("x-amz-function-error") })
    }
}

impl HandlerClient for HttpHandler {
    fn post(&self, body: String) -> LocalBoxFuture<'_, Invocation> {
        Box::pin(async {
            let headers = match self.headers.as_deref().map(read_headers).transpose() {
                Ok(headers) => headers.unwrap_or_default(),
                Err(why) => return Invocation::Unreachable(why),
            };
            match self.exchange(headers, body).await {
                Ok(answered) => answered,
                Err(error) if error.is_connect() => Invocation::Unreachable(root_cause(&error)),
                Err(error) => Invocation::BrokenOff(root_cause(&error)),
            }
        })
    }

    fn redacted_address(&self) -> String {
        self.url.origin().ascii_serialization()
    }
}

/// Leaves out Kubernetes' own files, whose names begin with a dot, and an editor's copies, which have the old secret.
/// An error never shows a value.
fn read_headers(folder: &Path) -> Result<HeaderMap, String> {
    let unreadable = |error| format!("the headers in {} can't be read: {error}", folder.display());
    let mut headers = HeaderMap::new();
    for entry in fs::read_dir(folder).map_err(unreadable)? {
        let path = entry.map_err(unreadable)?.path();
        let name = path.file_name().unwrap_or_default().as_encoded_bytes();
        if name.starts_with(b".") || name.ends_with(b"~") || name.ends_with(b".bak") {
            continue;
        }
        let name = HeaderName::from_bytes(name).ok().filter(|name| !OWN_HEADERS.contains(&name.as_str()));
        let name = name.ok_or_else(|| format!("{} names no header that you can set: remove it", path.display()))?;
        let text = dynamo_text::decode(fs::read(&path).map_err(unreadable)?).ok();
        let value = text.and_then(|text| HeaderValue::from_str(text.trim()).ok()).filter(|value| !value.is_empty());
        let mut value = value.ok_or_else(|| format!("{} has to contain one line of text", path.display()))?;
        value.set_sensitive(true);
        headers.insert(name, value);
    }
    // The handler would refuse the calls, and their records could become dead letters.
    if headers.is_empty() {
        return Err(format!("{} has no file with a header: add one", folder.display()));
    }
    Ok(headers)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_file_is_a_header_and_no_error_shows_a_value() {
        let folder = tempfile::tempdir().unwrap();
        let write = |name: &str, text: &str| fs::write(folder.path().join(name), text).unwrap();
        fs::create_dir(folder.path().join("..data")).unwrap();
        assert!(read_headers(folder.path()).unwrap_err().contains("has no file"));
        write("Authorization~", "old");
        write("Authorization.bak", "old");
        write("Authorization", "\u{feff}Bearer secret\r\n");
        let headers = read_headers(folder.path()).unwrap();
        assert_eq!((headers.len(), headers["authorization"].to_str().unwrap()), (1, "Bearer secret"));
        for (name, text) in [("X-Key", "secret\nsecret"), ("X-Key", "\n"), ("Content-Length", "1"), ("a b", "secret")] {
            write(name, text);
            let refused = read_headers(folder.path()).unwrap_err();
            assert!(refused.contains(name) && !refused.contains("secret"), "{refused}");
            fs::remove_file(folder.path().join(name)).unwrap();
        }
    }
}
