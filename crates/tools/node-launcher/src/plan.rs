//! A node's addresses and files, and the configuration that follows from them.

use std::{fs, io, net::Ipv4Addr, path::PathBuf};

use dynamo_files::{Readers, write_atomically};
use serde_json::{Value, json};

/// A node's peer port is its client port plus this number.
const PEER_PORT_OFFSET: u16 = 1000;
/// A node's HTTP port is its client port plus this number.
const HTTP_PORT_OFFSET: u16 = 2000;

/// A node, running or not.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodePlan {
    /// Its name, such as `node-1`.
    pub id: String,
    /// The zone that it has in the ring.
    pub zone: String,
    /// Its share of the load when it joins.
    pub weight: u32,
    /// The folder with its configuration, log and data.
    pub dir: PathBuf,
    /// The address on which it listens.
    pub host: Ipv4Addr,
    /// Its client port.
    pub port: u16,
}

/// What a node has to know about its cluster.
#[derive(Debug, Clone)]
pub struct ClusterPlan<'a> {
    /// The cluster's name.
    pub name: &'a str,
    /// N.
    pub replication: u8,
    /// The first nodes, as they were at the first start. This list never changes, even if they leave or move.
    pub founders: &'a [NodePlan],
    /// The peer addresses through which the node finds the present members.
    pub seeds: Vec<String>,
}

impl NodePlan {
    /// The address for clients.
    pub fn client(&self) -> String {
        self.address(0)
    }

    /// The address for other nodes.
    pub fn peer(&self) -> String {
        self.address(PEER_PORT_OFFSET)
    }

    /// The address for metrics and readiness.
    pub fn http(&self) -> String {
        self.address(HTTP_PORT_OFFSET)
    }

    fn address(&self, port_offset: u16) -> String {
        format!("{}:{}", self.host, self.port + port_offset)
    }

    /// The log, which has the standard output and the standard error of all its starts.
    pub fn log(&self) -> PathBuf {
        self.dir.join("log")
    }

    /// The configuration file.
    pub fn config(&self) -> PathBuf {
        self.dir.join("node.yaml")
    }

    /// The node's disk.
    pub fn data_dir(&self) -> PathBuf {
        self.dir.join("data")
    }

    /// The sections `cluster`, `node` and `tls` of a node that speaks plaintext.
    pub fn base_config(&self, cluster: &ClusterPlan<'_>) -> Value {
        let members: Value = cluster.founders.iter().map(Self::member_entry).collect();
        let mut config = json!({
            "cluster": {
                "name": cluster.name, "replication": cluster.replication, "members": members, "seeds": cluster.seeds,
            },
            "node": {
                "name": self.id, "zone": self.zone, "data_dir": self.data_dir(),
                "client_listen": self.client(), "peer_listen": self.peer(), "http_listen": self.http(),
            },
            "tls": { "mode": "plaintext" },
        });

        // A founder has these in its entry of `cluster.members`.
        if !cluster.founders.iter().any(|founder| founder.id == self.id) {
            config["node"]["weight"] = self.weight.into();
            config["node"]["advertise_client"] = self.client().into();
            config["node"]["advertise_peer"] = self.peer().into();
        }
        config
    }

    fn member_entry(&self) -> Value {
        json!({
            "name": self.id, "zone": self.zone, "address": self.peer(), "client_address": self.client(),
            "weight": self.weight,
        })
    }

    /// Creates the node's folder, and replaces its configuration with this YAML or JSON.
    ///
    /// # Errors
    /// The file can't be written.
    pub fn write_config(&self, text: &str) -> io::Result<()> {
        fs::create_dir_all(&self.dir)?;
        // It may have the cluster's secret.
        write_atomically(&self.config(), text.as_bytes(), Readers::Owner)
    }
}
