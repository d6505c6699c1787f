//! Reads from the nodes' HTTP ports.

use std::{
    io::{self, Read, Write},
    net::TcpStream,
    time::Duration,
};

/// Gets the response as text, headers included. A TLS port answers with something that is not text, or closes the
/// connection. Then the result has what came before that.
pub fn get(address: &str, path: &str) -> io::Result<String> {
    exchange(address, &format!("GET {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n"))
}

/// The same for a POST to `/`. Each of the `headers` ends with a line break.
pub fn post(address: &str, headers: &str, body: &str) -> io::Result<String> {
    let head = format!("POST / HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\nContent-Length: {}", body.len());
    exchange(address, &format!("{head}\r\n{headers}\r\n{body}"))
}

fn exchange(address: &str, request: &str) -> io::Result<String> {
    let mut stream = TcpStream::connect(address)?;
    stream.set_read_timeout(Some(Duration::from_secs(10)))?;
    stream.write_all(request.as_bytes())?;
    let mut response = String::new();
    let _ = stream.read_to_string(&mut response);
    Ok(response)
}

/// A gauge of a node. 0 if the node does not have it yet, or does not answer.
pub fn gauge(address: &str, name: &str) -> u64 {
    let text = get(address, "/metrics").unwrap_or_default();
    let line = text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
    line.map_or(0, |number| number.trim().parse::<f64>().unwrap() as u64)
}
