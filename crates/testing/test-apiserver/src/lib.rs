//! A real Kubernetes control plane for tests: etcd and kube-apiserver, and kube-controller-manager if a test
//! needs controllers. So schemas, validation rules, server-side apply, rights, accounts and admission are those of
//! Kubernetes itself. There is no kubelet, so the test itself decides what happens to pods.
//!
//! Everything listens on loopback, keeps its files in a temporary folder, and is killed when the last test that uses
//! it ends. [`ControlPlane::writes_since`] lists the writes of each user, from the API server's audit log.
//!
//! `e2e/kind/build control-plane` installs the programs. A test fails if one is missing or does not start.

#![forbid(unsafe_code)]

mod audit;
mod flags;
mod process;
mod servers;

use std::{
    path::PathBuf,
    process::Command,
    sync::{
        Arc, Weak,
        atomic::{AtomicU32, Ordering},
    },
};

pub use audit::{Mark, Write, Writes};
use dynamo_test_support::tools;
use k8s_openapi::api::{
    authentication::v1::{TokenRequest, TokenRequestSpec},
    core::v1::{Namespace, ServiceAccount},
};
use kube::{Api, Client, Config, api::PostParams};
use serde_json::json;
use servers::Servers;
use tokio::sync::Mutex;

/// A control plane takes a whole core while it starts. One starts at a time, so that running tests get theirs.
static STARTING: Mutex<()> = Mutex::const_new(());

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

/// A control plane that the tests of one binary share through a `static`. It runs while any test uses it.
pub struct Shared {
    controllers: Controllers,
    readers: &'static [&'static str],
    running: Mutex<Weak<Servers>>,
    tests: AtomicU32,
}

impl Shared {
    /// The audit log also has what `readers` read.
    pub const fn new(controllers: Controllers, readers: &'static [&'static str]) -> Self {
        Self { controllers, readers, running: Mutex::const_new(Weak::new()), tests: AtomicU32::new(0) }
    }

    /// Gives a test a new namespace. If the control plane does not run, [`ControlPlane::prepared`] starts it.
    pub async fn join(&self, prepare: impl AsyncFnOnce(Client)) -> ControlPlane {
        let mut running = self.running.lock().await;
        let servers = match running.upgrade() {
            Some(servers) => servers,
            None => ControlPlane::prepared(self.controllers, self.readers, prepare).await.servers,
        };
        *running = Arc::downgrade(&servers);
        drop(running);
        let namespace = format!("test-{}", self.tests.fetch_add(1, Ordering::Relaxed));
        let plane = ControlPlane::connect(servers, &namespace).await;
        plane.create_namespace(&namespace).await;
        plane
    }
}

/// One test's access to a running control plane.
pub struct ControlPlane {
    servers: Arc<Servers>,
    admin: Client,
}

impl ControlPlane {
    /// Starts a control plane for one test alone, whose namespace is `default`.
    pub async fn start(controllers: Controllers) -> Self {
        Self::prepared(controllers, &[], async |_| ()).await
    }

    /// The same, but the log also has what `readers` read, and `prepare` runs before the controllers start. The
    /// garbage collector takes half a minute to notice a kind that is defined later.
    pub async fn prepared(controllers: Controllers, readers: &[&str], prepare: impl AsyncFnOnce(Client)) -> Self {
        let _starting = STARTING.lock().await;
        let plane = Self::connect(Arc::new(Servers::start(controllers, readers).await), "default").await;
        let Self { servers, admin } = &plane;
        servers.wait_for(admin, "/readyz").await;
        servers.wait_for(admin, "/api/v1/namespaces/default").await;
        prepare(plane.admin()).await;
        if let Controllers::AllBut(without) = controllers {
            let file = plane.kubeconfig("system:kube-controller-manager", None);
            servers.run("kube-controller-manager", &flags::manager(servers.dir.path(), &file, without)).await;
            // This account is the first thing that one of its controllers creates.
            servers.wait_for(admin, "/api/v1/namespaces/default/serviceaccounts/default").await;
        }
        plane
    }

    async fn connect(servers: Arc<Servers>, namespace: &str) -> Self {
        let admin = client(servers.config(namespace, &servers.certificate(ADMIN, Some(MASTERS))).await);
        Self { servers, admin }
    }

    /// The test's namespace, which is the default of all its clients.
    pub fn namespace(&self) -> &str {
        self.admin.default_namespace()
    }

    /// Creates another namespace.
    pub async fn create_namespace(&self, name: &str) {
        let mut namespace = Namespace::default();
        namespace.metadata.name = Some(name.to_owned());
        Api::all(self.admin()).create(&PostParams::default(), &namespace).await.expect("a namespace");
    }

    /// A client with all rights. Its user is [`ADMIN`].
    pub fn admin(&self) -> Client {
        self.admin.clone()
    }

    /// A client of this user, and in the group if one is named. It has the rights that roles give it.
    pub async fn user(&self, name: &str, group: Option<&str>) -> Client {
        client(self.config(name, group).await)
    }

    /// The configuration of such a client.
    pub async fn config(&self, name: &str, group: Option<&str>) -> Config {
        self.servers.config(self.namespace(), &self.servers.certificate(name, group)).await
    }

    /// A client of this ServiceAccount. It gets its token from the API server, as a pod does.
    ///
    /// # Panics
    /// There is no such account.
    pub async fn service_account(&self, namespace: &str, name: &str) -> Client {
        let spec = TokenRequestSpec { expiration_seconds: Some(3600), ..TokenRequestSpec::default() };
        let request = TokenRequest { spec, ..TokenRequest::default() };
        let accounts = Api::<ServiceAccount>::namespaced(self.admin.clone(), namespace);
        let response = accounts.create_token_request(name, &PostParams::default(), &request).await;
        let reply = response.unwrap_or_else(|error| panic!("no token of {namespace}/{name}: {error}"));
        let token = reply.status.expect("a token request is answered").token;
        client(self.servers.config(self.namespace(), &json!({ "token": token })).await)
    }

    /// A kubeconfig file of this user, for other programs. It is deleted with the control plane.
    pub fn kubeconfig(&self, name: &str, group: Option<&str>) -> PathBuf {
        let kubeconfig = self.servers.kubeconfig(self.namespace(), &self.servers.certificate(name, group));
        self.servers
            .write(&format!("{}-{}.kubeconfig", self.namespace(), name.replace(':', "-")), &kubeconfig.to_string())
    }

    /// `kubectl` as [`ADMIN`], without the user's own settings.
    pub fn kubectl(&self) -> Command {
        let mut command = Command::new(tools::kubernetes("kubectl"));
        command.env("KUBECONFIG", self.kubeconfig(ADMIN, Some(MASTERS))).env("HOME", self.servers.dir.path());
        command
    }

    /// The present position in the audit log. Every write that has been answered is before it.
    pub fn mark(&self) -> Mark {
        audit::mark(&flags::audit_log(self.servers.dir.path()))
    }

    /// The writes that arrived after this position. Every write that has been answered is among them. Of a
    /// shared control plane, they are only those of this test's clients.
    pub fn writes_since(&self, mark: Mark) -> Writes {
        audit::since(&flags::audit_log(self.servers.dir.path()), mark, self.agent())
    }

    /// What the users whose reads are logged have read since this position. A watch counts as one read, when it
    /// begins.
    pub fn reads_since(&self, mark: Mark) -> Writes {
        audit::reads_since(&flags::audit_log(self.servers.dir.path()), mark, self.agent())
    }

    /// The user agent of this test's clients. `None` if the test has the control plane for itself.
    fn agent(&self) -> Option<&str> {
        Some(self.namespace()).filter(|namespace| *namespace != "default")
    }

    /// Kills the programs, and starts them again with the same data at the same port. Watches break, but nothing is
    /// lost. It is not for a shared control plane.
    pub async fn restart(&self) {
        self.servers.restart().await;
        self.servers.wait_for(&self.admin, "/readyz").await;
    }
}

/// The user with all rights.
pub const ADMIN: &str = "admin";
/// The group with all rights.
const MASTERS: &str = "system:masters";

fn client(config: Config) -> Client {
    Client::try_from(config).expect("a client")
}
