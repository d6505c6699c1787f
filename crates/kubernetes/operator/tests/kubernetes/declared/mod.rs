//! Tests DynamoTables, DynamoAccessKeys, DynamoRoles and DynamoTriggers. One real node has the tables and the keys.
//!
//! That node installs the process's recorder of metrics. So tests of the operator's metrics use one for their thread.

mod grants;
mod keys;
mod roles;
mod tables;
mod triggers;

use std::{fs, net::SocketAddr, process::Command};

use dynamo_node::{Sockets, cgroup_limits::Machine, config};
use dynamo_test_support::tools;
use dynamo_wire::v1::{
    DynamoDbCallRequest, ListAccessKeysRequest, dynamo_db_admin_client::DynamoDbAdminClient, dynamo_db_call_response,
};
use k8s_openapi::api::core::v1::Secret;
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::{net::TcpListener, runtime::Runtime, sync::watch, task::spawn_blocking};
use tonic::transport::Channel;

use crate::support::{World, eventually};

pub struct Engine {
    /// The port of the DynamoDB API.
    api: SocketAddr,
    pub client: DynamoDbAdminClient<Channel>,
    /// The node ends when this is dropped.
    _running: watch::Sender<bool>,
    dir: TempDir,
}

impl Engine {
    /// From now on, the world's nodes know tables and keys.
    pub async fn start(world: &World) -> Engine {
        let dir = tempfile::tempdir().unwrap();
        fs::create_dir(dir.path().join("keys")).unwrap();
        fs::write(
            dir.path().join("keys/first"),
            "aws_access_key_id = first\naws_secret_access_key = only-for-this-test\nwrite = Orders.triggers",
        )
        .unwrap();
        let sockets = [(); 4].map(|()| std::net::TcpListener::bind("127.0.0.1:0").unwrap());
        let [client, peer, http, api] = sockets.each_ref().map(|socket| socket.local_addr().unwrap());
        let document = json!({
            "cluster": {"name": "engine", "replication": 1, "partitions": 4,
                "members": [{"name": "node", "zone": "a", "address": peer, "client_address": client}]},
            "node": {"name": "node", "data_dir": dir.path().join("data"),
                "client_listen": client, "peer_listen": peer, "http_listen": http},
            "dynamodb": {"listen": api, "keys_dir": dir.path().join("keys"), "open_client_port": true},
            "storage": {"reserve_mib": 16},
            "tls": {"mode": "plaintext", "reload_ms": 100},
        });
        let mut config = config::load(Some(("the test", &document.to_string())), [], &[]).unwrap();
        config.fit(&Machine::here());
        let (running, stop) = watch::channel(false);
        let node = async move || {
            let [client, peer, http, api] = sockets.map(|socket| {
                socket.set_nonblocking(true).unwrap();
                TcpListener::from_std(socket).unwrap()
            });
            Box::pin(dynamo_node::run_on(config, Sockets { client, peer, http, dynamodb: Some(api) }, stop)).await
        };
        std::thread::spawn(move || {
            Runtime::new().unwrap().block_on(node()).inspect_err(|error| eprintln!("{error:#}"))
        });
        let client = DynamoDbAdminClient::new(Channel::from_shared(format!("http://{client}")).unwrap().connect_lazy());
        world.cluster.engine.set(client.clone()).unwrap();
        Engine { api, client, _running: running, dir }
    }

    /// Whether a client's call at the API's port succeeds.
    pub async fn serves_clients(&self) -> bool {
        self.client_calls("ListTables", &json!({})).await
    }

    async fn client_calls(&self, operation: &str, parameters: &Value) -> bool {
        self.signed_call(&["--user".into(), "first:only-for-this-test".into()], operation, parameters).await.is_ok()
    }

    /// `credentials` are arguments of curl.
    async fn signed_call(&self, credentials: &[String], operation: &str, parameters: &Value) -> Result<String, String> {
        let target = format!("X-Amz-Target: DynamoDB_20120810.{operation}");
        let body = parameters.to_string();
        let mut arguments = vec!["--aws-sigv4", "aws:amz:us-east-1:dynamodb", "-H", &target, "-d", &body];
        arguments.extend(["-H", "Content-Type: application/x-amz-json-1.0"]);
        arguments.extend(credentials.iter().map(String::as_str));
        self.post(&arguments).await
    }

    /// The body of a success, or that of a failure.
    async fn post(&self, arguments: &[&str]) -> Result<String, String> {
        let mut curl = Command::new(tools::find("curl", &tools::search_path(), "kubernetes"));
        curl.args(["-s", "--fail-with-body", "--max-time", "60", "--noproxy", "*"]);
        curl.args(arguments).arg(format!("http://{}/", self.api));
        let output = spawn_blocking(move || curl.output().unwrap()).await.unwrap();
        let body = String::from_utf8(output.stdout).unwrap();
        if output.status.success() { Ok(body) } else { Err(body) }
    }

    /// The response of a call, or the name of its error.
    pub async fn call(&self, operation: &str, parameters: Value) -> Result<Value, String> {
        let request = DynamoDbCallRequest { operation: operation.to_owned(), json: parameters.to_string() };
        let mut response = None;
        eventually(operation, async || {
            response = match self.client.clone().call(request.clone()).await.ok().and_then(|it| it.into_inner().result)
            {
                Some(dynamo_db_call_response::Result::Json(json)) => Some(Ok(serde_json::from_str(&json).unwrap())),
                Some(dynamo_db_call_response::Result::Error(error)) if !error.may_pass => Some(Err(error.name)),
                _ => None,
            };
            response.is_some()
        })
        .await;
        response.unwrap()
    }

    /// Plays the kubelet that updates the mounted Secret.
    async fn mount(&self, world: &World) {
        let secret = world.api::<Secret>().get_opt("c-generated-keys").await.unwrap();
        let mut entries = secret.and_then(|secret| secret.data).unwrap_or_default();
        entries.retain(|name, _| name.starts_with("declared-"));
        let (new, keys) = (self.dir.path().join("new"), self.dir.path().join("keys"));
        for (name, text) in &entries {
            fs::write(&new, &text.0).unwrap();
            fs::rename(&new, keys.join(name)).unwrap();
        }
        for name in fs::read_dir(&keys).unwrap().map(|file| file.unwrap().file_name().into_string().unwrap()) {
            if name != "first" && !entries.contains_key(&name) {
                fs::remove_file(keys.join(name)).unwrap();
            }
        }
    }

    /// Plays the kubelet until this work is done.
    async fn mounting<T>(&self, world: &World, work: impl Future<Output = T>) -> T {
        let kubelet = eventually("the test ends", async || {
            self.mount(world).await;
            false
        });
        tokio::select! {
            done = Box::pin(work) => done,
            () = kubelet => unreachable!(),
        }
    }

    /// Plays the kubelet until the node has loaded exactly so many keys of resources.
    async fn loads(&self, world: &World, count: usize) -> Vec<String> {
        let mut ids = Vec::new();
        eventually(&format!("the node has {count} keys"), async || {
            self.mount(world).await;
            let Ok(loaded) = self.client.clone().list_access_keys(ListAccessKeysRequest {}).await else { return false };
            ids = loaded.into_inner().keys.into_iter().map(|key| key.id).filter(|id| id != "first").collect();
            ids.len() == count
        })
        .await;
        ids
    }
}
