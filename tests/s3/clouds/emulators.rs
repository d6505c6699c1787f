//! Azurite and fake-gcs-server on loopback, each behind the proxy and with the container or bucket `backups`.
//!
//! The proxy also plays the token servers, and checks tokens. Azurite takes them only over TLS, and fake-gcs-server
//! checks none.

use std::{fs, net::TcpStream};

use dynamo_test_cluster::user::{Running, User};
use dynamo_test_support::{
    ports::reserve,
    tools::{azurite, fake_gcs_server, find, search_path},
};

use crate::proxy::{Adapter, Fate, Proxy};

/// `only-for-these-tests` in base64.
pub const AZURE_KEY: &str = "b25seS1mb3ItdGhlc2UtdGVzdHM=";
/// Signed with that key.
pub const AZURE_SAS: &str = "sv=2019-12-12&ss=b&srt=sco&sp=rwdlc&se=2099-01-01T00:00:00Z&\
                             sig=hiqKTpTFcDaArJY3tzbRcG%2Fg7y6Ns%2B%2F492zE7BKFI94%3D";
const BEARER: &str = "authorization: Bearer dummy-token\r\n";

/// A store, and how a user reaches it.
pub struct Store {
    pub proxy: Proxy,
    pub url: &'static str,
    /// Without credentials.
    pub flags: String,
    /// The store's error code for a missing object.
    pub not_found_code: &'static str,
    /// The store's error code when it is overloaded.
    pub busy_code: &'static str,
    _server: Running,
    _owner: User,
}

pub fn azure() -> Store {
    let owner = User::new().with("AZURITE_ACCOUNTS", &format!("account:{AZURE_KEY}"));
    let address = reserve();
    let mut command = owner.program(find("node", &search_path(), "clouds"));
    command.arg(azurite()).args(["--disableTelemetry", "--silent", "--inMemoryPersistence", "--blobHost", "127.0.0.1"]);
    let mut server = Running::start(command.args(["--blobPort", &address.port().to_string()]));
    server.until("Azurite listens", || TcpStream::connect(address).is_ok());
    let container = format!("http://{address}/account/backups?restype=container&{AZURE_SAS}");
    Running::start(owner.program("curl").args(["-sSf", "-X", "PUT", "-H", "content-length: 0", &container]))
        .ends(0, "");
    let request = |head: &str| match head.contains(BEARER) {
        true => with_query(&head.replace(BEARER, ""), AZURE_SAS),
        false => head.to_owned(),
    };
    let proxy = Proxy::before(&address.to_string(), Adapter { request, response: |response| response });
    let flags = format!("--azure-endpoint {}/account", proxy.url);
    let url = "https://account.blob.localhost/backups/shop";
    Store { proxy, url, flags, not_found_code: "BlobNotFound", busy_code: "ServerBusy", _server: server, _owner: owner }
}

/// The emulator's XML API takes only signed uploads, and answers as its JSON API does.
pub fn gcs() -> Store {
    let owner = User::new();
    let address = reserve();
    fs::create_dir_all(owner.path("data/backups")).unwrap();
    let mut command = owner.program(fake_gcs_server());
    command.args(["-scheme", "http", "-backend", "memory", "-log-level", "error", "-data", "data"]);
    command.args(["-host", "127.0.0.1", "-public-host", "127.0.0.1", "-port", &address.port().to_string()]);
    let mut server = Running::start(&mut command);
    server.until("fake-gcs-server listens", || TcpStream::connect(address).is_ok());
    let request = |head: &str| match head.starts_with("PUT") {
        true => with_query(head, "X-Goog-Algorithm=none"),
        false => head.to_owned(),
    };
    let response = |reply: Vec<u8>| {
        let Some(line_end) = reply.iter().position(|byte| *byte == b'\n') else { return reply };
        let (line, rest) = reply.split_at(line_end + 1);
        if line.starts_with(b"HTTP/1.1 404") {
            return [line, b"connection: close\r\n\r\n<Error><Code>NoSuchKey</Code></Error>"].concat();
        }
        [line, b"etag: \"0\"\r\n", rest].concat()
    };
    let proxy = Proxy::before(&address.to_string(), Adapter { request, response });
    let flags = format!("--gcs-endpoint {}", proxy.url);
    Store {
        proxy,
        url: "gs://backups/shop",
        flags,
        not_found_code: "NoSuchKey",
        busy_code: "SlowDown",
        _server: server,
        _owner: owner,
    }
}

fn with_query(head: &str, query: &str) -> String {
    let (target, rest) = head.split_once(" HTTP/").unwrap();
    format!("{target}{}{query} HTTP/{rest}", if target.contains('?') { '&' } else { '?' })
}

/// The rule of a proxy that gives a token at this path, and passes only requests that have it. The token is over at
/// once, so that each request renews it.
pub fn with_tokens_at(path: &'static str) -> impl FnMut(&str) -> Fate {
    move |head| match head {
        _ if head.starts_with(path) => Fate::Say(200, r#"{"access_token": "dummy-token", "expires_in": 0}"#),
        _ if head.contains(BEARER) => Fate::Pass,
        _ => Fate::Answer(401, "AuthenticationRequired"),
    }
}
