//! Which cluster a console shows, how it reaches that cluster, and whether it may write there.

use dynamo_client::Config;
use dynamo_dynamodb_http::Api;
use dynamo_local_cluster::{
    control::{self, NodeEntry},
    layout::Layout,
};
use dynamo_terminal::failure::Failure;
use reqwest::Url;

/// The cluster that a console shows.
pub enum Source {
    /// One of `dynamo local`. The console may change its data, and kill and start its nodes.
    Local(Layout),
    /// Any other one.
    Remote {
        /// Reaches the clients' port.
        config: Box<Config>,
        /// The nodes' DynamoDB API, as far as it is known.
        dynamodb: Vec<Url>,
        /// Whether the console may change data.
        may_write: bool,
    },
    /// Only the tables of a cluster whose clients' port is out of reach.
    Tables {
        /// Reaches them.
        api: Api,
        /// Whether the console may change them.
        may_write: bool,
    },
}

impl Source {
    /// Whether the console may change data.
    pub fn may_write(&self) -> bool {
        !matches!(self, Self::Remote { may_write: false, .. } | Self::Tables { may_write: false, .. })
    }

    /// The client's settings. Those of a local cluster change with its nodes.
    pub fn config(&self) -> Result<Config, Failure> {
        Ok(match self {
            Self::Local(layout) => {
                let endpoints = self.local_nodes()?.into_iter().map(|row| row.endpoint).collect();
                Config { tls: layout.caller(), ..Config::new(endpoints) }
            }
            Self::Remote { config, .. } => Config::clone(config),
            Self::Tables { .. } => {
                return Err(Failure::usage(
                    "this page needs the clients' port: start the console with that --endpoint",
                ));
            }
        })
    }

    pub(crate) fn dynamodb(&self) -> Result<Vec<Url>, Failure> {
        Ok(match self {
            Self::Local(_) => self.local_nodes()?.into_iter().filter_map(|row| row.dynamodb?.parse().ok()).collect(),
            Self::Remote { dynamodb, .. } => dynamodb.clone(),
            Self::Tables { api, .. } => api.urls().cloned().collect(),
        })
    }

    /// Only those on this machine, because the folder may have been copied from elsewhere.
    pub(crate) fn local_nodes(&self) -> Result<Vec<NodeEntry>, Failure> {
        let Self::Local(layout) = self else { return Ok(Vec::new()) };
        let dir = layout.to_copy();
        let stopped =
            |_| Failure::usage(format!("no cluster is running in {dir}. Start it with `dynamo local --dir {dir}`"));
        let rows = control::running(layout).map_err(stopped)?;
        Ok(rows.into_iter().filter(|row| row.endpoint.starts_with("127.0.0.1:")).collect())
    }
}
