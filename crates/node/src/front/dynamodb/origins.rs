//! Decides which web pages may call the API, and answers CORS for them.
//!
//! Without access keys, any page could use its visitor's browser to reach the port. It need not even cross origins,
//! because it can point its own host name at the node (DNS rebinding). But every call is a POST, and a browser sends an
//! `Origin` with every POST. So the port checks that header, and serves any `Host`.

use dynamo_dynamodb_server::ApiError;
use http::{HeaderMap, HeaderValue, Method, header, request::Parts};

use crate::config::{DynamoDbAuth, DynamoDbConfig};

pub(super) struct Origins {
    /// As browsers write them.
    allowed: Vec<String>,
    has_keys: bool,
}

impl Origins {
    pub fn new(config: &DynamoDbConfig) -> Self {
        let as_sent = |origin: &String| {
            let origin = origin.to_ascii_lowercase();
            let usual_port = if origin.starts_with("https:") { ":443" } else { ":80" };
            origin.strip_suffix(usual_port).unwrap_or(&origin).to_owned()
        };
        Self {
            allowed: config.allowed_origins.iter().map(as_sent).collect(),
            has_keys: config.auth == DynamoDbAuth::Keys,
        }
    }

    /// The request's origin, if its page may read the response.
    pub fn check<'a>(&self, head: &'a Parts) -> Result<Option<&'a HeaderValue>, ApiError> {
        let Some(origin) = head.headers.get(header::ORIGIN) else { return Ok(None) };
        if self.allowed.iter().any(|allowed| allowed == "*" || origin == allowed) {
            return Ok(Some(origin));
        }
        // A signature proves the right to call, wherever the request comes from.
        if self.has_keys && head.method != Method::OPTIONS {
            return Ok(None);
        }
        Err(ApiError::forbidden(format!(
            "web pages of the origin {origin:?} may not call this port: nothing was read or written; add the origin \
             to dynamodb.allowed_origins"
        )))
    }
}

/// Lets the page read the response. For a preflight, also lets it send the request that it has announced.
pub(super) fn allow(origin: &HeaderValue, head: &Parts, response: &mut HeaderMap) {
    let text = HeaderValue::from_static;
    response.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, origin.clone());
    response.insert(header::VARY, text("origin"));
    // SDKs correct their clock by the date.
    response.insert(header::ACCESS_CONTROL_EXPOSE_HEADERS, text("date, x-amz-crc32, x-amzn-requestid"));
    if head.method == Method::OPTIONS {
        response.insert(header::ACCESS_CONTROL_ALLOW_METHODS, text("GET, HEAD, POST"));
        response.insert(header::ACCESS_CONTROL_MAX_AGE, text("3600"));
        response.insert("access-control-allow-private-network", text("true"));
        for names in head.headers.get_all(header::ACCESS_CONTROL_REQUEST_HEADERS) {
            response.append(header::ACCESS_CONTROL_ALLOW_HEADERS, names.clone());
        }
    }
}
