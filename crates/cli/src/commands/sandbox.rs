//! `dynamo sandbox`: one real node in this process, with data that ends with it.

use std::{
    net::{IpAddr, Ipv4Addr, SocketAddr},
    path::Path,
    time::Duration,
};

use clap::Args;
use dynamo_node::{
    Sockets,
    cgroup_limits::Machine,
    config::{self, Config, Setting},
};
use dynamo_process::{log, signals::Stop};
use serde_json::json;
use tokio::{net::TcpListener, sync::watch, time::sleep};

use crate::{
    failure::Failure,
    local::{archiver, layout::Layout, probe},
    output::{self, Format},
};

const EXAMPLES: &str = "\
Examples:
  dynamo sandbox                      # the DynamoDB API at http://127.0.0.1:8000
  dynamo sandbox --port 0 -o json     # any free port; prints one line when it is ready
  dynamo sandbox --host 0.0.0.0       # in a container

It accepts any access key and any region. Its data is deleted when it stops. To keep data, or to kill one of several \
nodes, use `dynamo local`.";

/// Runs a throw-away database for tests, in one process
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct Command {
    /// Port of the DynamoDB API; 0 for any that is free
    #[arg(long, default_value_t = 8000)]
    port: u16,
    /// Address to listen on; 0.0.0.0 or :: for all
    #[arg(long, value_name = "ADDRESS", default_value_t = IpAddr::V4(Ipv4Addr::LOCALHOST))]
    host: IpAddr,
    /// Lets web pages of this origin, such as http://localhost:3000, call the DynamoDB API; may be given often
    #[arg(long = "allow-origin", value_name = "ORIGIN")]
    #[allow(rustdoc::bare_urls, reason = "this text is the flag's help")]
    allowed_origins: Vec<String>,
    /// Throttles each table at the throughput in its definition, to test the retries of an application
    #[arg(long)]
    limit_tables: bool,
    /// Any other setting of the node, as in its YAML file; may be given often
    #[arg(long = "set", value_name = "SECTION.KEY=VALUE")]
    sets: Vec<String>,
    /// For people or for programs
    #[arg(short, long, value_enum, default_value_t, value_name = "FORMAT")]
    output: Format,
}

impl Command {
    pub async fn run(self) -> Result<(), Failure> {
        let mut signals = Stop::listen().map_err(|error| Failure::file("can't listen for signals", &error))?;
        let dir = tempfile::Builder::new().prefix("dynamo-sandbox-").tempdir();
        let dir = dir.map_err(|error| Failure::file("nothing was started: set TMPDIR to a writable folder", &error))?;
        let layout = Layout::new(dir.path())?;
        let (api_socket, api) = listen("--port", SocketAddr::new(self.host, self.port)).await?;
        let any = async || listen("sandbox", (Ipv4Addr::LOCALHOST, 0).into()).await;
        let ((client_socket, client), (peer_socket, peer), (http_socket, http)) =
            (any().await?, any().await?, any().await?);
        let config = self.config(dir.path(), [api, client, peer, http])?;
        let filter = log::filter(&config.log.level).map_err(|error| Failure::usage(format!("log.level: {error}")))?;
        log::init(log::Format::Text, filter, |panic, backtrace| dynamo_output::errln!("{panic}\n{backtrace}"));

        let sockets =
            Sockets { client: client_socket, peer: peer_socket, http: http_socket, dynamodb: Some(api_socket) };
        let (stop, stopped) = watch::channel(false);
        let mut node = Box::pin(dynamo_node::run_on(config, sockets, stopped));
        let beside = async {
            while !probe::is_ready(&http.to_string()).await {
                sleep(Duration::from_millis(2)).await;
            }
            self.announce(api, client);
            archiver::run(&layout, vec![client.to_string()]).await
        };
        let ended = tokio::select! {
            ended = &mut node => ended,
            never = beside => match never {},
            _ = signals.told() => {
                stop.send_replace(true);
                node.await
            }
        };
        ended.map(drop).map_err(|error| Failure::unavailable(format!("the sandbox has ended: {error:#}")))
    }

    fn config(&self, dir: &Path, [api, client, peer, http]: [SocketAddr; 4]) -> Result<Config, Failure> {
        let document = json!({
            // A few partitions, so that a Scan is not in the order of the keys and a stream has several shards.
            "cluster": {
                "name": "sandbox", "replication": 1, "partitions": 4,
                "members": [{"name": "node-1", "zone": "a", "address": peer, "client_address": client}],
            },
            "node": {
                "name": "node-1", "data_dir": dir.join("data").to_string_lossy(),
                "client_listen": client, "peer_listen": peer, "http_listen": http,
            },
            "dynamodb": {
                "listen": api, "auth": "none", "allowed_origins": self.allowed_origins, "volumes_encrypted": true,
                "deliver_before_reads": true, "table_limits": if self.limit_tables { "all" } else { "ignore" },
            },
            "storage": {"durability": "interval", "reserve_mib": 16},
            "timeouts": {"drain_ms": 500},
            "tls": {"mode": "plaintext"},
            "log": {"level": "error", "audit": false},
        });
        let load = || {
            let sets = self.sets.iter().map(|flag| Setting::from_flag(flag)).collect::<Result<Vec<_>, _>>()?;
            config::load(Some(("the sandbox", &document.to_string())), [], &sets)
        };
        let mut config = load().map_err(|error| Failure::usage(format!("{error}. Nothing was started")))?;
        config.fit(&Machine::here());
        Ok(config)
    }

    /// The sandbox goes on if this can't be written.
    fn announce(&self, api: SocketAddr, client: SocketAddr) {
        let is_open = api.ip().is_unspecified();
        let url = format!("http://{}", if is_open { (Ipv4Addr::LOCALHOST, api.port()).into() } else { api });
        let others = if is_open { " and at this machine's other addresses" } else { "" };
        let _ = match self.output {
            Format::Json => output::document(&json!({"dynamodb": url, "endpoint": client})),
            Format::Text => output::line(format!(
                "Ready. The DynamoDB API is at {url}{others}, and accepts any access key.\n\
                 Other commands reach it with --endpoint {client}. Ctrl-C stops it and deletes its data."
            )),
        };
    }
}

async fn listen(what: &str, address: SocketAddr) -> Result<(TcpListener, SocketAddr), Failure> {
    let socket = dynamo_node::listen(what, &address.to_string()).await;
    let socket = socket.map_err(|error| Failure::usage(error.to_string()))?;
    let bound = socket.local_addr().map_err(|error| Failure::file(format!("can't listen on {address}"), &error))?;
    Ok((socket, bound))
}
