//! An HTTP server on loopback that records the heads of its requests. A form counts as a part of the head.

use std::{
    io::{self, BufRead, BufReader, Read, Write},
    net::TcpListener,
    sync::Arc,
    thread,
};

use dynamo_test_cluster::{pki::Authority, user::User};
use parking_lot::Mutex;
use rustls::{
    ServerConfig, ServerConnection, StreamOwned,
    crypto::aws_lc_rs::default_provider,
    pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject},
};
use serde_json::json;

/// The message with which [`deny`] ends a command.
pub const DENIED: &str = "the mock has seen enough";

/// Gives the status and the body for the head of a request.
type Rule = dyn Fn(&str) -> (u16, String) + Send + Sync;

#[derive(Clone)]
pub struct Mock {
    pub url: String,
    rule: Arc<Rule>,
    heads: Arc<Mutex<Vec<String>>>,
}

impl Mock {
    pub fn start(rule: impl Fn(&str) -> (u16, String) + Send + Sync + 'static) -> Self {
        Self::listen(None, Arc::new(rule))
    }

    pub fn start_with_tls(authority: &Authority, rule: impl Fn(&str) -> (u16, String) + Send + Sync + 'static) -> Self {
        let (certificate, key) = authority.sign_server();
        let chain = vec![CertificateDer::from_pem_slice(certificate.as_bytes()).unwrap()];
        let key = PrivateKeyDer::from_pem_slice(key.as_bytes()).unwrap();
        let builder = ServerConfig::builder_with_provider(Arc::new(default_provider()));
        let config = builder
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth()
            .with_single_cert(chain, key)
            .unwrap();
        Self::listen(Some(Arc::new(config)), Arc::new(rule))
    }

    fn listen(tls: Option<Arc<ServerConfig>>, rule: Arc<Rule>) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let scheme = if tls.is_some() { "https" } else { "http" };
        let mock = Self { url: format!("{scheme}://{}", listener.local_addr().unwrap()), rule, heads: Arc::default() };
        let server = mock.clone();
        thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                // A command that ends drops its other calls.
                let _ = match tls.clone() {
                    Some(config) => server.serve(StreamOwned::new(ServerConnection::new(config).unwrap(), stream)),
                    None => server.serve(stream),
                };
            }
        });
        mock
    }

    fn serve(&self, stream: impl Read + Write) -> io::Result<()> {
        let mut stream = BufReader::new(stream);
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            if stream.read_line(&mut head)? == 0 {
                return Ok(());
            }
        }
        let length = head.lines().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
        let mut body = vec![0; length.unwrap_or(0)];
        stream.read_exact(&mut body)?;
        if head.contains("application/x-www-form-urlencoded") {
            head += &String::from_utf8_lossy(&body);
        }
        let (status, body) = (self.rule)(&head);
        self.heads.lock().push(head);
        let response = format!("HTTP/1.1 {status} Mock\r\nconnection: close\r\ncontent-length: {}\r\n\r\n", body.len());
        stream.get_mut().write_all((response + &body).as_bytes())?;
        stream.get_mut().flush()
    }

    /// The heads of the requests since the last call.
    pub fn take(&self) -> String {
        std::mem::take(&mut *self.heads.lock()).concat()
    }

    /// A user without keys. This mock is the endpoint of all services, and the proxy for any other host.
    pub fn user(&self) -> User {
        let variables = ["AWS_ENDPOINT_URL", "DYNAMO_DYNAMODB_ENDPOINT", "ALL_PROXY"];
        variables.into_iter().fold(User::new().with("NO_PROXY", "127.0.0.1"), |user, name| user.with(name, &self.url))
    }
}

/// An error in the form of DynamoDB or of S3, whichever was called.
pub fn error(head: &str, code: &str, message: &str) -> (u16, String) {
    match head.contains("x-amz-target") {
        true => (400, json!({ "__type": format!("{code}Exception"), "message": message }).to_string()),
        false => (403, format!("<Code>{code}</Code><Message>{message}</Message>")),
    }
}

pub fn deny(head: &str) -> (u16, String) {
    error(head, "AccessDenied", DENIED)
}
