//! Parses the URL of a DynamoDB API, and reads its host.

use std::net::IpAddr;

use reqwest::Url;

/// A URL without a scheme is plaintext. It may have a path, by which a proxy routes.
pub fn parse_url(text: &str) -> Result<Url, &'static str> {
    const EXPECTED: &str =
        "expected http://HOST:PORT or https://HOST:PORT, which may have a path, but no user and no query";
    let with_scheme = if text.contains("://") { text.to_owned() } else { format!("http://{text}") };
    let url = Url::parse(&with_scheme).map_err(|_| EXPECTED)?;

    let is_http = ["http", "https"].contains(&url.scheme());
    let has_only_origin_and_path = url.as_str() == url.origin().ascii_serialization() + url.path();
    if is_http && has_only_origin_and_path { Ok(url) } else { Err(EXPECTED) }
}

/// The host of a URL, if that is an IP address.
pub fn address_in(url: &Url) -> Option<IpAddr> {
    url.host_str()?.trim_matches(['[', ']']).parse().ok()
}

pub fn is_loopback(url: &Url) -> bool {
    url.host_str() == Some("localhost") || address_in(url).is_some_and(|address| address.is_loopback())
}
