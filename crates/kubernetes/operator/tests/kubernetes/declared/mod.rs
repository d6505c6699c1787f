//! Tests DynamoTables, DynamoAccessKeys and DynamoTriggers. One real node has the tables and loads the keys.
//!
//! That node installs the process's recorder of metrics. So tests of the operator's metrics use one for their thread.

mod keys;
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
            "tls": {"mode": "plaintext"},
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
        let url = format!("http://{}/", self.api);
        let mut curl = Command::new(tools::find("curl", &tools::search_path(), "kubernetes"));
        curl.args(["-sf", "--max-time", "60", "--noproxy", "*", "--aws-sigv4", "aws:amz:us-east-1:dynamodb"]);
        curl.args([
            "--user",
            "first:only-for-this-test",
            "-H",
            &format!("X-Amz-Target: DynamoDB_20120810.{operation}"),
        ]);
        curl.args(["-H", "Content-Type: application/x-amz-json-1.0", "-d", &parameters.to_string(), &url]);
        spawn_blocking(move || curl.output().unwrap().status.success()).await.unwrap()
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

    /// Plays the kubelet that updates the mounted keys, until the node has loaded exactly so many of resources.
    async fn loads(&self, world: &World, count: usize) -> Vec<String> {
        let mut ids = Vec::new();
        eventually(&format!("the node has {count} keys"), async || {
            let secret = world.api::<Secret>().get_opt("c-generated-keys").await.unwrap();
            let entries = secret.and_then(|secret| secret.data).unwrap_or_default();
            let text: Vec<u8> =
                entries.into_iter().filter(|(name, _)| name.starts_with("declared-")).flat_map(|it| it.1.0).collect();
            let new = self.dir.path().join("new");
            let file = self.dir.path().join("keys/declared");
            fs::write(&new, &text).unwrap();
            fs::rename(new, &file).unwrap();
            if text.is_empty() {
                fs::remove_file(file).unwrap();
            }
            let Ok(loaded) = self.client.clone().list_access_keys(ListAccessKeysRequest {}).await else { return false };
            ids = loaded.into_inner().keys.into_iter().map(|key| key.id).filter(|id| id != "first").collect();
            ids.len() == count
        })
        .await;
        ids
    }
}
