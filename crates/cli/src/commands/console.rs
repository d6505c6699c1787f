//! `dynamo console`: serves the web console on this machine.

use std::path::{Path, PathBuf};

use clap::Args;
use dynamo_client::{Client, Routing};
use dynamo_console::Source;
use dynamo_dynamodb_client::DynamoDb;
use dynamo_local_cluster::{control, layout::Layout};
use dynamo_process::signals::Stop;

use crate::{
    args,
    failure::Failure,
    tables::find::{self, ApiEndpoint},
};

const EXAMPLES: &str = "\
Examples:
  dynamo console                                   # the local cluster in this folder
  dynamo console --profile shop.json --dynamodb-endpoint https://shop.example:8000
  dynamo console --profile shop.json --write
  dynamo console --endpoint https://shop.example:8000   # only tables, with an access key

Open the printed URL in a browser on this machine. Its token gives your rights, so do not share it. The console only \
reads, unless the cluster is local or you give --write.

For DynamoDB tables it signs with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY. It trusts the authorities in \
AWS_CA_BUNDLE and --tls-ca, or without either those of the system.";

/// Shows the cluster and its data in a browser
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct Command {
    /// Allow changes of keys, items and tables
    #[arg(long)]
    write: bool,
    /// The port on 127.0.0.1 [default: any that is free]
    #[arg(long)]
    port: Option<u16>,
    /// The files of a local cluster [default: .dynamo, unless an endpoint or a profile is given]
    #[arg(long, value_parser = args::path())]
    dir: Option<PathBuf>,
    #[command(flatten)]
    endpoint: ApiEndpoint,
}

impl Command {
    pub async fn run(self) -> Result<(), Failure> {
        let source = self.source().await?;
        // A wrong endpoint or key should fail here, and not later in the browser.
        if let Source::Tables { api, .. } = &source {
            api.table_names().await?;
        } else {
            Client::connect(source.config()?).await?;
        }

        let mut stopping = Stop::listen().map_err(|error| Failure::file("can't listen for signals", &error))?;
        let rights = if source.may_write() { "It can change data" } else { "It only reads, unless you add --write" };
        let page = if matches!(source, Source::Tables { .. }) { "&page=tables" } else { "" };
        let (url, serving) = dynamo_console::listen(source, self.port).await?;
        dynamo_output::outln!("The console is at {url}{page}\n{rights}. Ctrl-C ends it.");
        tokio::select! {
            never = serving => match never {},
            _ = stopping.received() => Ok(()),
        }
    }

    async fn source(&self) -> Result<Source, Failure> {
        if let Some(dir) = &self.dir {
            return local(dir).await;
        }
        if !self.endpoint.cluster.is_given()
            && self.endpoint.dynamodb_endpoint.is_none()
            && let Ok(here) = local(args::LOCAL_DIR.as_ref()).await
        {
            return Ok(here);
        }

        if self.endpoint.is_only_api() {
            return Ok(self.only_tables().await?.expect("the user has named the API"));
        }
        let (config, client) = match self.endpoint.cluster.reach(Routing::Coordinator).await {
            Ok(reached) => reached,
            Err(failure) => return self.only_tables().await?.ok_or(failure),
        };
        // The other pages work without the API.
        let dynamodb = self.endpoint.urls_with(&client, find::NODES).await.unwrap_or_default();
        Ok(Source::Remote { config: Box::new(config), dynamodb, may_write: self.write })
    }

    /// `None` unless the user has named the DynamoDB API.
    async fn only_tables(&self) -> Result<Option<Source>, Failure> {
        Ok(self.endpoint.named_api().await?.map(|api| Source::Tables { api, may_write: self.write }))
    }
}

/// Asks the supervisor. After a crash its files stay, and their ports may be forwarded to another cluster by now.
async fn local(dir: &Path) -> Result<Source, Failure> {
    let layout = Layout::existing(dir)?;
    let any_node = control::running(&layout).unwrap_or_default().pop().map(|row| row.id);
    control::ask(&layout, &control::Request::Find(any_node.unwrap_or_default())).await?;
    Ok(Source::Local(layout))
}
