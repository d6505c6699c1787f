//! A real Kubernetes control plane for one test: etcd and kube-apiserver, and kube-controller-manager if the test
//! needs controllers. So schemas, validation rules, server-side apply, rights, accounts and admission are those of
//! Kubernetes itself. There is no kubelet, so the test itself decides what happens to pods.
//!
//! Everything listens on loopback, keeps its files in a temporary folder, and is killed when [`ControlPlane`] is
//! dropped. [`ControlPlane::writes_since`] tells who wrote what, from the API server's audit log.
//!
//! The programs are looked for in `KUBEBUILDER_ASSETS`, on the `PATH`, and where `e2e/kind/build control-plane` puts
//! them. If one is missing, [`ControlPlane::start`] says so and returns nothing. With
//! `DYNAMO_REQUIRE_CONTROL_PLANE=1` it fails instead.

#![forbid(unsafe_code)]

mod audit;
mod authority;
mod binaries;
mod flags;
mod process;

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};

pub use audit::{Mark, Write, Writes};
use authority::Authority;
use binaries::Binaries;
use k8s_openapi::api::{
    authentication::v1::{TokenRequest, TokenRequestSpec},
    core::v1::ServiceAccount,
};
use kube::{
    Api, Client, Config,
    api::PostParams,
    config::{KubeConfigOptions, Kubeconfig},
};
use process::Process;
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::sync::{Mutex, Semaphore, SemaphorePermit};

/// A control plane takes about 400 MiB, so a process runs only a few at a time.
static RUNNING: Semaphore = Semaphore::const_new(6);
/// A control plane takes a whole core while it starts. One starts at a time, so that running tests get theirs.
static STARTING: Mutex<()> = Mutex::const_new(());

/// How often a part is asked whether it is ready, and how many times.
const ASK_EVERY: Duration = Duration::from_millis(100);
const ASK_TIMES: u32 = 1200;

/// What runs besides etcd and the API server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Controllers {
    /// Nothing. No controller creates accounts in new namespaces, so the API server accepts pods without one.
    None,
    /// kube-controller-manager with all of its controllers except these. Each controller has an account of its own.
    /// Without a kubelet, `node-lifecycle-controller` considers every machine dead, and
    /// `pod-garbage-collector-controller` deletes pods on machines that do not exist. Tests that do not want that
    /// name them here.
    AllBut(&'static [&'static str]),
}

/// A running control plane. It is killed when this is dropped.
pub struct ControlPlane {
    url: String,
    authority: Authority,
    admin: Client,
    // The fields are dropped in this order: each program before the one that it calls, and the folder last.
    _manager: Option<Process>,
    server: Process,
    etcd: Process,
    dir: TempDir,
    _permit: SemaphorePermit<'static>,
}

impl ControlPlane {
    /// Starts a control plane for the test of this name. If a program is missing, it prints that and returns nothing.
    ///
    /// # Panics
    /// A part does not start. The message has the end of its log.
    pub async fn start(test: &str, controllers: Controllers) -> Option<Self> {
        Self::start_with_reads_of(&[], test, controllers).await
    }

    /// Like [`ControlPlane::start`], but the log also has what these users read (see [`ControlPlane::reads_since`]).
    ///
    /// # Panics
    /// A part does not start. The message has the end of its log.
    pub async fn start_with_reads_of(users: &[&str], test: &str, controllers: Controllers) -> Option<Self> {
        let binaries = Binaries::find(test, controllers != Controllers::None)?;
        let permit = RUNNING.acquire().await.expect("the semaphore is never closed");
        let _starting = STARTING.lock().await;
        let dir = tempfile::tempdir().expect("a folder for the control plane");
        let authority = Authority::new(dir.path(), users);
        let (url, etcd, server) = start_server(&binaries, &authority, dir.path(), controllers).await;
        let admin = client(&authority.kubeconfig(&url, ADMIN, Some(MASTERS))).await;
        let mut started = Self { url, authority, admin, _manager: None, server, etcd, dir, _permit: permit };
        if let (Controllers::AllBut(without), Some(manager)) = (controllers, &binaries.manager) {
            started.start_controllers(manager, without).await;
        }
        Some(started)
    }

    async fn start_controllers(&mut self, binary: &Path, without: &[&str]) {
        let file = self.kubeconfig("system:kube-controller-manager", None);
        let flags = flags::manager(self.dir.path(), &file, without);
        let mut manager = Process::start(binary, &flags, &self.dir.path().join("kube-controller-manager.log"));
        // This account is the first thing that one of its controllers creates.
        let accounts = Api::<ServiceAccount>::namespaced(self.admin.clone(), "default");
        for _ in 0..ASK_TIMES {
            manager.expect_running();
            if accounts.get("default").await.is_ok() {
                self._manager = Some(manager);
                return;
            }
            tokio::time::sleep(ASK_EVERY).await;
        }
        panic!("kube-controller-manager makes no accounts:\n{}", manager.end_of_log());
    }

    /// A client with all rights. Its user is [`ADMIN`].
    pub fn admin(&self) -> Client {
        self.admin.clone()
    }

    /// A client of this user, and in the group if one is named. It has the rights that roles give it.
    pub async fn user(&self, name: &str, group: Option<&str>) -> Client {
        client(&self.authority.kubeconfig(&self.url, name, group)).await
    }

    /// A client of this ServiceAccount. It gets its token from the API server, as a pod does.
    ///
    /// # Panics
    /// There is no such account.
    pub async fn service_account(&self, namespace: &str, name: &str) -> Client {
        let token = self.service_account_token(namespace, name).await;
        client(&self.authority.kubeconfig_with(&self.url, name, &json!({ "token": token }))).await
    }

    /// A token of this ServiceAccount, valid for an hour.
    ///
    /// # Panics
    /// There is no such account.
    pub async fn service_account_token(&self, namespace: &str, name: &str) -> String {
        let spec = TokenRequestSpec { expiration_seconds: Some(3600), ..TokenRequestSpec::default() };
        let request = TokenRequest { spec, ..TokenRequest::default() };
        let accounts = Api::<ServiceAccount>::namespaced(self.admin.clone(), namespace);
        let answer = accounts.create_token_request(name, &PostParams::default(), &request).await;
        let answer = answer.unwrap_or_else(|error| panic!("no token of {namespace}/{name}: {error}"));
        answer.status.expect("a token request is answered").token
    }

    /// A kubeconfig file of this user, for other programs. It is deleted with the control plane.
    pub fn kubeconfig(&self, name: &str, group: Option<&str>) -> PathBuf {
        let file = self.dir.path().join(format!("{}.kubeconfig", authority::file_name(name)));
        fs::write(&file, self.authority.kubeconfig(&self.url, name, group).to_string()).expect("a kubeconfig");
        file
    }

    /// `kubectl` as [`ADMIN`], without the user's own settings. `None` if there is no kubectl.
    pub fn kubectl(&self) -> Option<Command> {
        let mut command = Command::new(binaries::find("kubectl")?);
        command.env("KUBECONFIG", self.kubeconfig(ADMIN, Some(MASTERS))).env("HOME", self.dir.path());
        Some(command)
    }

    /// The API server's address.
    pub fn url(&self) -> &str {
        &self.url
    }

    /// The present position in the audit log. Every write that has been answered is before it.
    pub fn mark(&self) -> Mark {
        audit::mark(&flags::audit_log(self.dir.path()))
    }

    /// The writes that arrived after this position. Every write that has been answered is among them.
    pub fn writes_since(&self, mark: Mark) -> Writes {
        audit::since(&flags::audit_log(self.dir.path()), mark)
    }

    /// What the users whose reads are logged have read since this position. A watch counts as one read, when it
    /// begins.
    pub fn reads_since(&self, mark: Mark) -> Writes {
        audit::reads_since(&flags::audit_log(self.dir.path()), mark)
    }

    /// Kills kube-apiserver and etcd, and starts them again with the same data at the same port. Watches break, but
    /// nothing is lost.
    pub async fn restart(&mut self) {
        self.server.stop();
        self.etcd.stop();
        self.etcd.start_again();
        self.server.start_again();
        wait_until_ready(&self.admin, &mut self.etcd, &mut self.server).await.unwrap_or_else(|why| panic!("{why}"));
    }
}

/// The user with all rights.
pub const ADMIN: &str = "admin";
/// The group with all rights.
const MASTERS: &str = "system:masters";

async fn start_server(
    binaries: &Binaries,
    authority: &Authority,
    dir: &Path,
    controllers: Controllers,
) -> (String, Process, Process) {
    let [etcd_port, peer_port, port] = [(); 3].map(|()| dynamo_test_support::ports::reserve().port());
    let url = format!("https://127.0.0.1:{port}");
    let mut etcd = Process::start(&binaries.etcd, &flags::etcd(dir, etcd_port, peer_port), &dir.join("etcd.log"));
    let flags = flags::server(dir, etcd_port, port, controllers != Controllers::None);
    let mut server = Process::start(&binaries.server, &flags, &dir.join("kube-apiserver.log"));
    let admin = client(&authority.kubeconfig(&url, ADMIN, Some(MASTERS))).await;
    wait_until_ready(&admin, &mut etcd, &mut server).await.unwrap_or_else(|why| panic!("{why}"));
    (url, etcd, server)
}

async fn wait_until_ready(admin: &Client, etcd: &mut Process, server: &mut Process) -> Result<(), String> {
    for _ in 0..ASK_TIMES {
        etcd.running()?;
        server.running()?;
        let ready = http::Request::get("/readyz").body(vec![]).expect("a request");
        if admin.request_text(ready).await.is_ok() {
            return Ok(());
        }
        tokio::time::sleep(ASK_EVERY).await;
    }
    Err(format!("kube-apiserver does not get ready:\n{}", server.end_of_log()))
}

async fn client(kubeconfig: &Value) -> Client {
    let kubeconfig: Kubeconfig = serde_json::from_value(kubeconfig.clone()).expect("a kubeconfig");
    let config = Config::from_custom_kubeconfig(kubeconfig, &KubeConfigOptions::default()).await;
    Client::try_from(config.expect("a configuration")).expect("a client")
}
