//! `dynamo-node prestop`: asks the node on this machine to drain before it is told to stop. The image has no shell, so
//! it has no other program that could ask.

use std::{
    io,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs},
    time::Duration,
};

use http::{Request, StatusCode, header::HOST};
use http_body_util::BodyExt;
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use tokio::{net::TcpStream, runtime, time::timeout};

/// The time limit for connecting to a port of this machine.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// How long to wait beyond the time that the node was given.
const RESPONSE_MARGIN: Duration = Duration::from_secs(5);

/// Asks the node with this `node.http_listen` to drain within `seconds`. Returns its response.
///
/// # Errors
/// No node is there, or it does not answer in time.
pub fn ask(http_listen: &str, seconds: u64) -> io::Result<String> {
    let runtime = runtime::Builder::new_current_thread().enable_all().build()?;
    let mut last_error = io::Error::new(io::ErrorKind::NotFound, "no address");
    for address in http_listen.to_socket_addrs()?.flat_map(addresses_to_try) {
        match runtime.block_on(request_drain_at(address, seconds)) {
            Ok(response) => return Ok(response),
            Err(error) => last_error = error,
        }
    }
    Err(last_error)
}

/// A node that listens on all addresses also listens on the loopback addresses. A machine may have no IPv6 address.
fn addresses_to_try(address: SocketAddr) -> Vec<SocketAddr> {
    let ips = match address.ip() {
        IpAddr::V4(ip) if ip.is_unspecified() => vec![Ipv4Addr::LOCALHOST.into()],
        IpAddr::V6(ip) if ip.is_unspecified() => vec![Ipv6Addr::LOCALHOST.into(), Ipv4Addr::LOCALHOST.into()],
        ip => vec![ip],
    };
    ips.into_iter().map(|ip| SocketAddr::new(ip, address.port())).collect()
}

async fn request_drain_at(address: SocketAddr, seconds: u64) -> io::Result<String> {
    let stream = timeout(CONNECT_TIMEOUT, TcpStream::connect(address)).await??;
    let (status, body) = timeout(Duration::from_secs(seconds) + RESPONSE_MARGIN, post(stream, seconds))
        .await?
        .map_err(io::Error::other)?;
    if status != StatusCode::OK {
        return Err(io::Error::other(format!("{address} answered {status}: {}", body.trim_end())));
    }
    Ok(body)
}

async fn post(stream: TcpStream, seconds: u64) -> hyper::Result<(StatusCode, String)> {
    let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await?;
    tokio::spawn(connection);
    let request = Request::post(format!("/prestop?seconds={seconds}")).header(HOST, "localhost").body(String::new());
    let (head, body) = sender.send_request(request.expect("the request is valid")).await?.into_parts();
    Ok((head.status, String::from_utf8_lossy(&body.collect().await?.to_bytes()).into_owned()))
}

#[cfg(test)]
mod tests {
    use std::io::{Read, Write};

    use super::*;

    #[test]
    fn a_node_that_listens_everywhere_is_asked_on_the_loopback_address() {
        for (listen, connect) in [
            ("0.0.0.0:9400", &["127.0.0.1:9400"][..]),
            ("[::]:9400", &["[::1]:9400", "127.0.0.1:9400"]),
            ("10.1.2.3:1", &["10.1.2.3:1"]),
        ] {
            let connect: Vec<SocketAddr> = connect.iter().map(|address| address.parse().unwrap()).collect();
            assert_eq!(addresses_to_try(listen.parse().unwrap()), connect);
        }
    }

    #[test]
    fn a_node_that_is_not_there_and_one_that_refuses_are_told() {
        let listener = std::net::TcpListener::bind(dynamo_test_support::ports::reserve()).unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let server = std::thread::spawn(move || {
            let (mut stream, _) = listener.accept().unwrap();
            let mut asked = [0; 1024];
            let length = stream.read(&mut asked).unwrap();
            stream.write_all(b"HTTP/1.1 403 Forbidden\r\n\r\nnot from here\n").unwrap();
            String::from_utf8_lossy(&asked[..length]).into_owned()
        });
        let error = ask(&address, 7).unwrap_err().to_string();
        assert!(error.contains("403") && error.ends_with("not from here"), "{error}");
        assert!(server.join().unwrap().starts_with("POST /prestop?seconds=7 HTTP/1.1\r\n"));
        assert!(ask(&address, 7).is_err(), "nobody listens any more");
    }
}
