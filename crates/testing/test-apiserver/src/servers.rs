//! The programs of a control plane, with their folder and their certificates. They belong to no async runtime, so
//! tests can share them.

use std::{ffi::OsString, fs, path::PathBuf, time::Duration};

use dynamo_test_support::{authority::Authority, ports, tools};
use k8s_openapi::ByteString;
use kube::{Client, Config};
use rcgen::{DnType, KeyPair};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::sync::Mutex;

use crate::{Controllers, audit, flags, process::Process};

/// How often a program is asked whether it is ready, and how many times.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
const POLLS_MAX: u32 = 1800;

/// The programs are killed when this is dropped, and then their folder is deleted.
pub struct Servers {
    processes: Mutex<Vec<Process>>,
    authority: Authority,
    pub url: String,
    pub dir: TempDir,
}

impl Servers {
    /// Starts etcd and kube-apiserver, which logs all writes and the reads of `readers`.
    pub async fn start(controllers: Controllers, readers: &[&str]) -> Self {
        let [etcd_port, peer_port, port] = [(); 3].map(|()| ports::reserve().port());
        let servers = Self {
            processes: Mutex::default(),
            authority: Authority::new("control-plane"),
            url: format!("https://127.0.0.1:{port}"),
            dir: tempfile::tempdir().expect("a folder for the control plane"),
        };

        let (certificate, key) = servers.authority.sign_server();
        let accounts = KeyPair::generate().expect("a key");
        servers.write("ca.crt", &servers.authority.pem);
        servers.write("server.crt", &certificate);
        servers.write("server.key", &key);
        servers.write("accounts.key", &accounts.serialize_pem());
        servers.write("accounts.pub", &accounts.public_key_pem());
        servers.write("audit-policy.json", &audit::policy(readers).to_string());

        let dir = servers.dir.path();
        servers.run("etcd", &flags::etcd(dir, etcd_port, peer_port)).await;
        servers.run("kube-apiserver", &flags::server(dir, etcd_port, port, controllers != Controllers::None)).await;
        servers
    }

    /// Starts one more program.
    pub async fn run(&self, name: &str, flags: &[OsString]) {
        let log = self.dir.path().join(format!("{name}.log"));
        self.processes.lock().await.push(Process::start(&tools::kubernetes(name), flags, &log));
    }

    pub async fn restart(&self) {
        let mut processes = self.processes.lock().await;
        // Each program needs those that were started before it.
        for process in processes.iter_mut().rev() {
            process.stop();
        }
        for process in processes.iter_mut() {
            process.start_again();
        }
    }

    /// Waits until the API server has this path. Panics if a program ends.
    pub async fn wait_for(&self, admin: &Client, path: &str) {
        for _ in 0..POLLS_MAX {
            for process in self.processes.lock().await.iter_mut() {
                process.expect_running();
            }
            if admin.request_text(http::Request::get(path).body(vec![]).expect("a request")).await.is_ok() {
                return;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        panic!("there is no {path}:\n{}", self.processes.lock().await.last().expect("a program").end_of_log());
    }

    /// The credentials of a user, as a kubeconfig has them.
    pub fn certificate(&self, user: &str, group: Option<&str>) -> Value {
        let (certificate, key) = self.authority.sign_with(|params| {
            params.distinguished_name.push(DnType::CommonName, user);
            if let Some(group) = group {
                params.distinguished_name.push(DnType::OrganizationName, group);
            }
        });
        json!({ "client-certificate-data": ByteString(certificate.into()), "client-key-data": ByteString(key.into()) })
    }

    pub fn kubeconfig(&self, namespace: &str, credentials: &Value) -> Value {
        let cluster = json!({ "server": self.url, "certificate-authority": self.dir.path().join("ca.crt") });
        json!({
            "apiVersion": "v1",
            "kind": "Config",
            "clusters": [{ "name": "test", "cluster": cluster }],
            "users": [{ "name": "test", "user": credentials }],
            "contexts": [{ "name": "test", "context": { "cluster": "test", "user": "test", "namespace": namespace } }],
            "current-context": "test",
        })
    }

    /// A client's configuration. The namespace is also its user agent, by which the audit log tells tests apart.
    pub async fn config(&self, namespace: &str, credentials: &Value) -> Config {
        let kubeconfig = serde_json::from_value(self.kubeconfig(namespace, credentials)).expect("a kubeconfig");
        let mut config = Config::from_custom_kubeconfig(kubeconfig, &Default::default()).await.expect("a kubeconfig");
        config.headers.push((http::header::USER_AGENT, namespace.parse().expect("a header")));
        config
    }

    pub fn write(&self, name: &str, text: &str) -> PathBuf {
        let file = self.dir.path().join(name);
        fs::write(&file, text).unwrap_or_else(|error| panic!("{name}: {error}"));
        file
    }
}
