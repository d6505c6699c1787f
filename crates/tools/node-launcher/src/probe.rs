//! Asks a node's HTTP port whether the node is ready.

use std::time::Duration;

use bytes::Bytes;
use http_body_util::Empty;
use hyper::{Request, StatusCode, client::conn::http1, header};
use hyper_util::rt::TokioIo;
use tokio::{net::TcpStream, time::timeout};

const TIMEOUT: Duration = Duration::from_secs(2);

/// Whether the node at this HTTP address answers `/readyz` with the status 200. Any other result means "not yet".
pub async fn is_ready(address: &str) -> bool {
    timeout(TIMEOUT, status_of(address, "/readyz")).await == Ok(Some(StatusCode::OK))
}

/// The same, but a demoted node counts too. A node that was killed several times may be demoted from its start on.
pub(crate) async fn has_started(address: &str) -> bool {
    timeout(TIMEOUT, status_of(address, "/readyz?exclude=demotion")).await == Ok(Some(StatusCode::OK))
}

async fn status_of(address: &str, path: &str) -> Option<StatusCode> {
    let stream = TcpStream::connect(address).await.ok()?;
    let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await.ok()?;
    let request = Request::get(path).header(header::HOST, address).header(header::CONNECTION, "close");
    let response = sender.send_request(request.body(Empty::<Bytes>::new()).ok()?);

    // The connection does the I/O, and ends with the response. Its errors also fail the response.
    let status = async { response.await.ok().map(|response| response.status()) };
    let (status, _) = tokio::join!(status, connection);
    status
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    use super::*;

    #[tokio::test]
    async fn ready_is_what_answers_200_and_nothing_else() {
        for (response, ready) in [
            ("HTTP/1.1 200 OK\r\n\r\n", true),
            ("HTTP/1.1 503 Service Unavailable\r\n\r\n", false),
            ("SSH-2.0-OpenSSH_9.2\r\n", false),
            ("", false),
        ] {
            let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
            let address = listener.local_addr().unwrap().to_string();
            let server = tokio::spawn(async move {
                let (mut stream, _) = listener.accept().await.unwrap();
                let mut request = [0; 256];
                let _ = stream.read(&mut request).await;
                let _ = stream.write_all(response.as_bytes()).await;
            });
            assert_eq!(is_ready(&address).await, ready, "{response}");
            server.await.unwrap();
            assert!(!is_ready(&address).await, "nobody listens any more");
        }
    }
}
