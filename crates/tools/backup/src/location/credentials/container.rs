//! A container's credentials. ECS and EKS Pod Identity run an agent that hands out keys over HTTP, and name its address
//! in a variable.

use std::{net::IpAddr, path::Path, time::Duration};

use backon::{ConstantBuilder, Retryable};
use http::{HeaderValue, StatusCode, header::AUTHORIZATION};
use reqwest::{Client, Url, redirect::Policy};

use super::{Error, Lease, read_text, variable};
use crate::location::{
    failure::{Kind, root_cause},
    trust,
};

pub(super) const ORIGIN: &str = "the container's agent";
const RELATIVE_URI: &str = "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI";
const FULL_URI: &str = "AWS_CONTAINER_CREDENTIALS_FULL_URI";
const ECS_HOST: &str = "169.254.170.2";
/// Beside loopback addresses, AWS's tools ask only these hosts in plaintext. The last two are EKS's.
const PLAIN_HOSTS: [&str; 4] = ["localhost", ECS_HOST, "169.254.170.23", "fd00:ec2::23"];
/// As in the AWS CLI, which also makes three attempts.
const TIMEOUT: Duration = Duration::from_secs(2);
const RETRIES: ConstantBuilder = ConstantBuilder::new().with_delay(Duration::from_millis(200)).with_max_times(2);
const RESPONSE_BYTES_MAX: usize = 64 << 10;

pub(super) struct Container {
    url: Url,
    client: Client,
}

impl Container {
    /// `None` unless a variable names the agent.
    pub(super) fn find(authorities: Option<&Path>) -> Result<Option<Self>, Error> {
        let Some(url) = address(variable(RELATIVE_URI).as_deref(), variable(FULL_URI).as_deref())? else {
            return Ok(None);
        };
        let builder = match authorities {
            // Otherwise the client can't be built on a system without certificates.
            _ if url.scheme() == "http" => Client::builder().tls_certs_only([]),
            Some(path) => trust::builder(path)?,
            None => Client::builder(),
        };
        // Neither a proxy nor the target of a redirect may see the token or the keys.
        let client = builder.no_proxy().redirect(Policy::none()).timeout(TIMEOUT).build();
        let client = client.map_err(|error| Error::refused(format!("can't use {FULL_URI}: {}", root_cause(&error))))?;
        Ok(Some(Self { url, client }))
    }

    pub(super) async fn fetch(&self) -> Result<Lease, Error> {
        (|| self.fetch_once()).retry(RETRIES).when(|error| !error.is_refusal()).await
    }

    async fn fetch_once(&self) -> Result<Lease, Error> {
        // The path is a secret in ECS, so messages leave it out.
        let agent = format!("{ORIGIN} at {}", self.url.origin().ascii_serialization());
        let advice = "Check the role of the task or pod, and the variables AWS_CONTAINER_*";
        let failed = |kind, why: String| Error::new(kind, format!("{agent} gives no credentials: {why}"), advice);
        let lost = |error: reqwest::Error| failed(Kind::Unreachable, root_cause(&error.without_url()));
        let mut request = self.client.get(self.url.clone());
        if let Some(token) = token()? {
            request = request.header(AUTHORIZATION, token);
        }
        let mut response = request.send().await.map_err(lost)?;
        let status = response.status();
        if !status.is_success() {
            let may_pass = status.is_server_error() || status == StatusCode::TOO_MANY_REQUESTS;
            return Err(failed(if may_pass { Kind::Passing } else { Kind::Refused }, format!("it answers {status}")));
        }
        let mut body = Vec::new();
        while body.len() <= RESPONSE_BYTES_MAX
            && let Some(chunk) = response.chunk().await.map_err(lost)?
        {
            body.extend_from_slice(&chunk);
        }
        Lease::parse(&agent, &body, "Token")
    }
}

/// The agent's URL, from the values of the two variables.
fn address(relative: Option<&str>, full: Option<&str>) -> Result<Option<Url>, Error> {
    if let Some(path) = relative {
        let url = Url::parse(&format!("http://{ECS_HOST}{path}")).ok().filter(|_| path.starts_with('/'));
        return url.map(Some).ok_or_else(|| Error::refused(format!("{RELATIVE_URI} is no path. Begin it with /")));
    }
    let Some(full) = full else { return Ok(None) };
    let is_safe = |url: &Url| {
        let host = url.host_str().unwrap_or_default().trim_matches(['[', ']']);
        let is_near = PLAIN_HOSTS.contains(&host) || host.parse::<IpAddr>().is_ok_and(|address| address.is_loopback());
        url.scheme() == "https" || (url.scheme() == "http" && is_near)
    };
    let advice = "Use https://, or http:// with a loopback address or the agent of ECS or EKS";
    let url = Url::parse(full).ok().filter(is_safe);
    url.map(Some).ok_or_else(|| Error::refused(format!("{FULL_URI} is not allowed. {advice}")))
}

/// Kubernetes replaces the token's file, so each request reads it.
fn token() -> Result<Option<HeaderValue>, Error> {
    let in_file = variable("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE").map(|path| read_text(Path::new(&path)));
    let token = in_file.transpose()?.or_else(|| variable("AWS_CONTAINER_AUTHORIZATION_TOKEN"));
    let header = token.map(|token| HeaderValue::from_str(token.trim())).transpose();
    header.map_err(|_| Error::refused("the container's authorization token has several lines. Give only the value"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn without_a_variable_there_is_no_address() {
        assert_eq!(address(None, None).unwrap(), None);
    }

    #[test]
    fn a_relative_uri_comes_first_and_stays_at_the_agent_of_ecs() {
        let url = address(Some("/v2/credentials/id"), Some("http://127.0.0.1/")).unwrap().unwrap();
        assert_eq!(url.as_str(), "http://169.254.170.2/v2/credentials/id");
        for path in ["v2", "@example.com/", ".example.com/", "3/"] {
            assert!(address(Some(path), None).is_err(), "{path}");
        }
    }

    #[test]
    fn plaintext_goes_only_to_loopback_and_the_agents() {
        for host in ["localhost:80", "127.0.0.2", "[::1]", "169.254.170.2", "169.254.170.23", "[fd00:ec2::23]"] {
            assert!(address(None, Some(&format!("http://{host}/v1"))).is_ok(), "{host}");
        }
        assert!(address(None, Some("https://example.com/keys")).is_ok());
        for url in ["http://example.com", "http://192.0.2.1", "http://localhost@example.com", "ftp://localhost", "/v1"]
        {
            assert!(address(None, Some(url)).is_err(), "{url}");
        }
    }
}
