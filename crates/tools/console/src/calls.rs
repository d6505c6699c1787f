//! What the pages can ask. These calls are private to one build, and may change with any release.

use std::{env, process::Stdio, time::Duration};

use dynamo_client::{Client, Delete, Put, Routing, Update};
use dynamo_json::{Changes, Data};
use dynamo_local_cluster::{
    control::{self, Request},
    layout::Layout,
};
use dynamo_reports::{
    hot,
    keys::parse_context,
    regions,
    tasks::{Nodes, TaskReport},
};
use dynamo_terminal::failure::Failure;
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::{process::Command, sync::Mutex};

use crate::{
    Source, buckets, cluster, parsing,
    tables::{TableCall, Tables},
};

/// The body of a request to `/api`.
#[derive(Deserialize)]
#[serde(tag = "call", rename_all = "kebab-case")]
pub enum Call {
    About,
    /// The response has the ring only if its epoch differs.
    Cluster {
        epoch: Option<u64>,
    },
    Loads,
    /// How many partitions lack a majority of their replicas.
    Majority,
    Tasks,
    Regions,
    Buckets,
    Keys {
        bucket: String,
        prefix: String,
        cursor: Option<String>,
    },
    Get {
        bucket: String,
        key: Data,
    },
    Hot {
        seconds: u64,
        top: u32,
    },
    Statement {
        text: String,
    },
    /// The attribute types that a value, or both ends of a range, may have.
    Types {
        texts: Vec<String>,
    },
    Dynamodb(TableCall),
    Truncate {
        table: String,
    },
    Put {
        bucket: String,
        key: Data,
        value: Data,
        context: String,
    },
    Delete {
        bucket: String,
        key: Data,
        context: String,
    },
    Update {
        bucket: String,
        key: Data,
        changes: Changes,
        context: String,
    },
    Kill {
        node: String,
    },
    Restart {
        node: String,
    },
    AddNode,
    SampleTraffic,
}

impl Call {
    /// Whether a console without the right to write may answer it.
    pub fn only_reads(&self) -> bool {
        match self {
            Self::About
            | Self::Cluster { .. }
            | Self::Loads
            | Self::Majority
            | Self::Tasks
            | Self::Regions
            | Self::Buckets
            | Self::Keys { .. }
            | Self::Get { .. }
            | Self::Hot { .. }
            | Self::Statement { .. }
            | Self::Types { .. } => true,
            Self::Dynamodb(call) => call.only_reads(),
            _ => false,
        }
    }
}

/// Answers the calls. It connects only when a page asks for something.
pub struct Console {
    source: Source,
    connection: Mutex<Option<Connection>>,
    tables: Tables,
}

/// A client, and the endpoints that it was given.
struct Connection {
    endpoints: Vec<String>,
    client: Client,
}

impl Console {
    pub fn new(source: Source) -> Self {
        Self { source, connection: Mutex::default(), tables: Tables::default() }
    }

    /// The server has checked the token, and the right to write.
    pub async fn respond(&self, call: Call) -> Result<Value, Failure> {
        match call {
            Call::About => self.about(),
            Call::Cluster { epoch } => cluster::overview(&self.client().await?, epoch).await,
            Call::Loads => cluster::loads(&self.client().await?).await,
            Call::Majority => cluster::without_majority(&self.client().await?).await,
            Call::Tasks => self.tasks().await,
            Call::Regions => {
                let records = self.client().await?.records().with_patience(Duration::ZERO);
                Ok(regions::document(&regions::describe(&records).await?))
            }
            Call::Hot { seconds, top } => {
                let report = self.client().await?.hot_keys(Duration::from_secs(seconds), top).await?;
                Ok(hot::document(&report))
            }

            Call::Buckets => Ok(self.client().await?.list_buckets().await?.iter().map(dynamo_json::bucket).collect()),
            Call::Keys { bucket, prefix, cursor } => {
                let client = self.client().await?;
                // A cursor is printed as a context is.
                buckets::list_keys(&client, &bucket, prefix, parse_context(cursor.as_deref())?).await
            }
            Call::Get { bucket, key } => buckets::get(&self.client().await?, &bucket, key.0).await,
            Call::Put { bucket, key, value, context } => {
                let put = Put { context: parse_context(Some(&context))?, ..Put::new(bucket, key.0, value.0) };
                let written = self.client().await?.put(put).await?;
                Ok(json!({ "siblings": written.siblings }))
            }
            Call::Delete { bucket, key, context } => {
                let delete = Delete { bucket, key: key.0, context: parse_context(Some(&context))?, w: None };
                self.client().await?.delete(delete).await?;
                Ok(Value::Null)
            }
            Call::Update { bucket, key, changes, context } => {
                let update = Update::from(changes.into_request(bucket, key.0)).context(parse_context(Some(&context))?);
                self.client().await?.apply(update).await?;
                Ok(Value::Null)
            }

            Call::Statement { text } => parsing::statement(&text),
            Call::Types { texts } => Ok(parsing::types(&texts).into()),
            Call::Dynamodb(call) => self.tables.pass_on(call, &self.source).await,
            Call::Truncate { table } => Ok(self.tables.truncate(&table, &self.source).await?.into()),

            Call::Kill { node } => Ok(json!(control::ask(self.layout()?, &Request::Kill(node)).await?)),
            Call::Restart { node } => Ok(json!(control::ask(self.layout()?, &Request::Restart(node)).await?)),
            Call::AddNode => {
                add_node(self.layout()?).await?;
                Ok(Value::Null)
            }
            Call::SampleTraffic => {
                // Only a local cluster gets sample keys.
                self.layout()?;
                buckets::sample_traffic(&self.client().await?).await
            }
        }
    }

    fn about(&self) -> Result<Value, Failure> {
        Ok(json!({
            "may_write": self.source.may_write(),
            "only_tables": matches!(self.source, Source::Tables { .. }),
            "local_nodes": Value::from_iter(self.source.local_nodes()?.into_iter().map(|row| row.id)),
        }))
    }

    async fn tasks(&self) -> Result<Value, Failure> {
        let config = self.source.config()?;
        let nodes = if config.routing == Routing::Server { Nodes::Endpoints(config.endpoints) } else { Nodes::All };
        Ok(TaskReport::read(&self.client().await?, nodes).await?.document())
    }

    /// Connects again if the endpoints have changed, as those of a local cluster do with its nodes.
    async fn client(&self) -> Result<Client, Failure> {
        let config = self.source.config()?;
        let mut connection = self.connection.lock().await;
        if let Some(Connection { endpoints, client }) = &*connection
            && *endpoints == config.endpoints
        {
            return Ok(client.clone());
        }
        let endpoints = config.endpoints.clone();
        let client = Client::connect(config).await?;
        *connection = Some(Connection { endpoints, client: client.clone() });
        Ok(client)
    }

    /// Fails unless the cluster is a local one.
    fn layout(&self) -> Result<&Layout, Failure> {
        match &self.source {
            Source::Local(layout) => Ok(layout),
            Source::Remote { .. } | Source::Tables { .. } => {
                Err(Failure::usage("only a cluster of `dynamo local` can do this: nothing was done"))
            }
        }
    }
}

/// Runs `dynamo local add-node`, so this program has to be `dynamo`. The command has a process of its own, because it
/// prints its progress.
async fn add_node(layout: &Layout) -> Result<(), Failure> {
    let cannot_run = |error| Failure::file("can't run `dynamo local add-node`", &error);
    let mut command = Command::new(env::current_exe().map_err(cannot_run)?);
    command.args(["local", "add-node", "--dir"]).arg(layout.dir()).stdin(Stdio::null()).kill_on_drop(true);
    let output = command.output().await.map_err(cannot_run)?;
    if output.status.success() {
        return Ok(());
    }

    // The lines of progress come before the error.
    let stderr = String::from_utf8_lossy(&output.stderr);
    let why = stderr.split_once("error: ").map_or(&*stderr, |(_, why)| why);
    Err(Failure::unavailable(why.trim()))
}
