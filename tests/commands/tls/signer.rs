//! Nodes that create their own keys, with a signer that is available, away, or uses another authority.

use std::{
    os::unix::fs::PermissionsExt,
    sync::{Arc, Mutex},
};

use dynamo_test_cluster::{
    nodes::Nodes,
    pki::{self, Authority, Pki, fingerprint},
};
use dynamo_tls::{Files, Material, server, tokio_rustls::TlsAcceptor};
use serde_json::json;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    runtime::Runtime,
};

use super::rotation::{all_say, said, until_said};

const TOKEN: &str = "token-of-the-pod";

/// A server that signs requests with the right token. It ends when it is dropped.
struct Signer {
    _runtime: Runtime,
    authority: Arc<Mutex<Arc<Authority>>>,
}

impl Signer {
    fn start(pki: &Pki, own: &Authority, port: u16, authority: &Arc<Authority>) -> Self {
        let (certificate, key) = own.sign_server();
        let files = Files {
            certificate: pki.write("signer-certificate", &certificate),
            key: pki.write("signer-key", &key),
            trust: pki.write("signer-trust", &own.pem),
        };
        let material = Material::load(&files).unwrap();
        let mut config = server::config(&material, server::Certificates::Optional).unwrap();
        config.alpn_protocols.clear();
        let acceptor = TlsAcceptor::from(Arc::new(config));
        let runtime = Runtime::new().unwrap();
        let signs = Arc::new(Mutex::new(authority.clone()));
        let authority = signs.clone();
        runtime.spawn(async move {
            let listener = tokio::net::TcpListener::bind(("127.0.0.1", port)).await.unwrap();
            loop {
                let (stream, _) = listener.accept().await.unwrap();
                let acceptor = acceptor.clone();
                let authority = authority.clone();
                tokio::spawn(async move {
                    let Ok(mut stream) = acceptor.accept(stream).await else { return };
                    let request = read(&mut stream).await;
                    let allowed = request.to_lowercase().contains(&format!("authorization: bearer {TOKEN}\r\n"));
                    let body = request.split_once("\r\n\r\n").unwrap().1.to_owned();
                    let (status, response) = match allowed {
                        true => ("200 OK", authority.lock().unwrap().clone().sign_request(&body)),
                        false => ("401 Unauthorized", "who are you?".to_owned()),
                    };
                    let head = format!("HTTP/1.1 {status}\r\nContent-Length: {}\r\n\r\n", response.len());
                    stream.write_all(format!("{head}{response}").as_bytes()).await.unwrap();
                    let _ = stream.shutdown().await;
                });
            }
        });
        Self { _runtime: runtime, authority: signs }
    }
}

/// Reads a whole request. The body ends like a PEM file.
async fn read(stream: &mut (impl AsyncReadExt + Unpin)) -> String {
    let mut request = String::new();
    let mut buffer = [0; 4096];
    while !request.contains("-----END CERTIFICATE REQUEST-----") {
        let read = stream.read(&mut buffer).await.unwrap();
        assert!(read > 0, "{request}");
        request.push_str(std::str::from_utf8(&buffer[..read]).unwrap());
    }
    request
}

#[test]
fn nodes_make_their_keys_restart_without_the_signer_and_follow_it_to_another_authority() {
    let own = Authority::new("signer");
    let old = Authority::new("old");
    let new = Arc::new(Authority::new("new"));
    let old = Arc::new(old);
    let pki = Pki::new(0, &old);
    let port = dynamo_test_support::ports::reserve().port();
    let settings = pki.settings(&json!({
        "certificate_file": null, "key_file": null,
        "signer_url": format!("https://127.0.0.1:{port}/sign"),
        "signer_trust_file": pki.write("signer-trust", &own.pem),
        "signer_token_file": pki.write("token", TOKEN),
    }));
    let signer = Signer::start(&pki, &own, port, &old);
    let nodes = Nodes::start_for(3, &settings, Some(pki.caller("boss")));
    nodes.ok(&["put", "k", "v"]);
    let before = all_say(&nodes);
    assert!(before.values().all(|said| said.signed_by == fingerprint(&old)), "{before:?}");
    let mine = nodes.data_dir("node-1").join("tls/node.pem");
    assert_eq!(std::fs::metadata(&mine).unwrap().permissions().mode() & 0o777, 0o600);

    drop(signer);
    nodes.kill("node-2");
    nodes.restart("node-2");
    nodes.until("node-2 is who it was", || said(&nodes).is_some_and(|now| now == before));

    // Changes to another authority. The nodes only get another bundle.
    let signer = Signer::start(&pki, &own, port, &old);
    pki.trust(&[&old, &new]);
    until_said(&nodes, "both are trusted", |said| said.trusted.len() == 2);
    *signer.authority.lock().unwrap() = new.clone();
    pki.trust(&[&new, &old]);
    until_said(&nodes, "the new one has signed", |said| said.signed_by == fingerprint(&new));
    pki.give("boss", new.sign(&pki::admin(), pki::Validity::Now));
    pki.trust(&[&new]);
    until_said(&nodes, "the new one alone is trusted", |said| said.trusted.len() == 1);

    // The signer lists further hosts. A node that restarts looks at once, and the others within half a minute.
    let trust = pki.write("signer-trust", &own.pem);
    std::fs::write(trust.with_file_name("signer.hosts"), "{pod}.example.com\n*.example.org\n192.0.2.7\n").unwrap();
    nodes.kill("node-1");
    nodes.restart("node-1");
    let files = Files { certificate: mine.clone(), key: mine, trust };
    nodes.until("node-1 has a certificate with these hosts", || {
        let material = Material::load(&files).unwrap();
        assert!(!material.lists_host("node-2.example.com") && !material.lists_host("192.0.2.8"));
        ["node-1.example.com", "*.example.org", "192.0.2.7"].iter().all(|host| material.lists_host(host))
    });

    // A node without a valid token gets no certificate. It reports this, and waits.
    nodes.kill("node-3");
    nodes.wipe("node-3");
    pki.write("token", "another");
    std::thread::scope(|scope| {
        let starting = scope.spawn(|| nodes.restart("node-3"));
        nodes.until("the signer refuses", || nodes.log("node-3").contains("refuses (401"));
        pki.write("token", TOKEN);
        starting.join().unwrap();
    });
    nodes.until_settled();
    assert_eq!(nodes.ok(&["get", "k"]).trim_end(), "v");
}
