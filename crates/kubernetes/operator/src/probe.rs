//! `dynamo-operator probe http://HOST:PORT/readyz` asks an operator whether it is ready. `helm test` uses it, because
//! the image has no other program.

use std::{process::ExitCode, time::Duration};

use anyhow::{Context, Result, bail, ensure};
use axum::body::{Body, to_bytes};
use hyper::{Request, StatusCode, client::conn::http1, header::HOST};
use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;

/// How long to try in all. A container that has just started may have no network yet.
const TIME_LIMIT: Duration = Duration::from_secs(60);
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// The timeout of one attempt.
const TIMEOUT: Duration = Duration::from_secs(5);
/// The longest response that is read. The operator's own are much shorter.
const RESPONSE_BYTES: usize = 64 << 10;

/// Prints the response, or why there was none.
pub fn main_with(url: &str) -> ExitCode {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    match runtime.context("threads can't be started").and_then(|runtime| runtime.block_on(probe(url))) {
        Ok(response) => {
            dynamo_output::outln!("{response}");
            ExitCode::SUCCESS
        }
        Err(error) => {
            dynamo_output::errln!("dynamo-operator: {error:#}");
            ExitCode::FAILURE
        }
    }
}

/// Asks until the response has status 200.
///
/// # Errors
/// Time is up. The error has the last response, or says that there was none.
pub async fn probe(url: &str) -> Result<String> {
    probe_for(url, TIME_LIMIT).await
}

async fn probe_for(url: &str, timeout: Duration) -> Result<String> {
    let rest = url.strip_prefix("http://").with_context(|| format!("{url:?} is no http:// address"))?;
    let (authority, path) = rest.split_once('/').unwrap_or((rest, ""));
    ensure!(authority.contains(':'), "{url:?} names no port");
    let mut last_error = None;
    let attempts = async {
        loop {
            match tokio::time::timeout(TIMEOUT, get(authority, path)).await {
                Ok(Ok(response)) => return response,
                Ok(Err(error)) => last_error = Some(format!("{error:#}")),
                Err(_) => last_error = Some("no answer in time".to_owned()),
            }
            tokio::time::sleep(RETRY_INTERVAL).await;
        }
    };
    match tokio::time::timeout(timeout, attempts).await {
        Ok(response) => Ok(response),
        Err(_) => bail!("{url}: {}", last_error.unwrap_or_else(|| "no answer in time".to_owned())),
    }
}

async fn get(authority: &str, path: &str) -> Result<String> {
    let stream = TcpStream::connect(authority).await.context("connecting")?;
    let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await.context("connecting")?;
    tokio::spawn(connection);
    let request = Request::get(format!("/{path}")).header(HOST, authority).body(String::new())?;
    let (head, body) = sender.send_request(request).await.context("asking")?.into_parts();
    let body = to_bytes(Body::new(body), RESPONSE_BYTES).await.context("reading the answer")?;
    let text = String::from_utf8_lossy(&body).trim().to_owned();
    ensure!(head.status == StatusCode::OK, "it answers {}: {text}", head.status);
    Ok(text)
}

#[cfg(test)]
mod tests {
    use axum::{Router, http::StatusCode, routing::get};
    use tokio::net::TcpListener;

    use super::*;

    async fn serve() -> String {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let app = Router::new()
            .route("/readyz", get(|| std::future::ready("ready\n")))
            .route("/starting", get(|| std::future::ready((StatusCode::SERVICE_UNAVAILABLE, "starting\n"))));
        tokio::spawn(async move { axum::serve(listener, app).await });
        format!("http://{address}")
    }

    #[tokio::test]
    async fn ready_is_what_answers_200_and_nothing_else() {
        let base = serve().await;
        let short = Duration::from_millis(200);
        assert_eq!(probe(&format!("{base}/readyz")).await.unwrap(), "ready");
        let error = probe_for(&format!("{base}/starting"), short).await.unwrap_err().to_string();
        assert!(error.contains("503") && error.contains("starting"), "{error}");
        assert!(probe_for(&format!("{base}/nothing"), short).await.unwrap_err().to_string().contains("404"));
        let closed = format!("http://{}/readyz", dynamo_test_support::ports::reserve());
        let error = probe_for(&closed, short).await.unwrap_err().to_string();
        assert!(error.contains("connecting"), "{error}");
    }

    #[tokio::test]
    async fn what_is_no_address_is_told_at_once() {
        for url in ["", "https://a:1/readyz", "http://a/readyz", "a:1"] {
            assert!(probe(url).await.is_err(), "{url}");
        }
    }
}
