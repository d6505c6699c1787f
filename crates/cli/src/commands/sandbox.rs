//! `dynamo sandbox`: one real node in this process, with data that ends with it.

use std::{
    net::{IpAddr, Ipv4Addr, SocketAddr},
    os::unix::process::parent_id,
    path::{Path, PathBuf},
    time::Duration,
};

use clap::Args;
use dynamo_console::Source;
use dynamo_local_cluster::{
    archiver,
    balancer::{self, Target},
    layout::Layout,
};
use dynamo_node::{
    Sockets,
    cgroup_limits::Machine,
    config::{self, Config, Setting},
};
use dynamo_process::{log, signals::Stop};
use futures_util::future::OptionFuture;
use serde_json::json;
use tokio::{net::TcpListener, sync::watch, time::sleep};

use crate::{
    args,
    failure::Failure,
    output::{self, Format},
    tables::flags::SeedFlags,
};

const EXAMPLES: &str = "\
Examples:
  dynamo sandbox                      # the DynamoDB API at http://127.0.0.1:8000
  dynamo sandbox --seed template.yaml --seed items.json --console
  dynamo sandbox --port 0 -o json     # any free port; prints one line when it is ready
  dynamo sandbox --keys keys          # enforces the policies of `dynamo access`
  dynamo sandbox --host 0.0.0.0       # in a container

It accepts any region, and without --keys any access key. Its data is deleted when it stops. To keep data, or to \
kill one of several nodes, use `dynamo local`.";

/// Short, because tests start many sandboxes and wait for each.
const READY_POLL_INTERVAL: Duration = Duration::from_millis(2);
const PARENT_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Runs a throw-away database for tests, in one process
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct Command {
    /// Port of the DynamoDB API; 0 for any that is free
    #[arg(long, default_value_t = args::SANDBOX_PORT)]
    port: u16,
    /// Address to listen on; 0.0.0.0 or :: for all
    #[arg(long, value_name = "ADDRESS", default_value_t = IpAddr::V4(Ipv4Addr::LOCALHOST))]
    host: IpAddr,
    /// Lets web pages of this origin, such as http://localhost:3000, call the DynamoDB API; may be given often
    #[arg(long = "allow-origin", value_name = "ORIGIN")]
    #[allow(rustdoc::bare_urls, reason = "this text is the flag's help")]
    allowed_origins: Vec<String>,
    /// Accept only the access keys and roles in this folder, and enforce their policies. Seeds are created with your
    /// own access key. The endpoint for other commands, on 127.0.0.1, stays open
    #[arg(long, value_name = "DIR", value_parser = args::path())]
    keys: Option<PathBuf>,
    /// Throttles each table at the throughput in its definition, to test the retries of an application
    #[arg(long)]
    limit_tables: bool,
    #[command(flatten)]
    seeds: SeedFlags,
    /// Serve the web console too, on any free port of 127.0.0.1 or on this one
    #[arg(long, value_name = "PORT", num_args = 0..=1, default_missing_value = "0")]
    console: Option<u16>,
    /// Let CreateTable define attributes that are no key, as DynamoDB Local does. AWS refuses that
    #[arg(long)]
    allow_unused_attributes: bool,
    /// Stop when the process that has started the sandbox ends, also by kill -9
    #[arg(long)]
    exit_with_parent: bool,
    /// Any other setting of the node, as in its YAML file; may be given often
    #[arg(long = "set", value_name = "SECTION.KEY=VALUE")]
    sets: Vec<String>,
    /// For people or for programs
    #[arg(short, long, value_enum, default_value_t, value_name = "FORMAT")]
    output: Format,
}

/// Where the node listens.
struct NodeAddresses {
    api: SocketAddr,
    client: SocketAddr,
    peer: SocketAddr,
    http: SocketAddr,
}

impl Command {
    pub async fn run(self) -> Result<(), Failure> {
        let parent = parent_id();
        let seeds = self.seeds.read()?;
        let mut signals = Stop::listen().map_err(|error| Failure::file("can't listen for signals", &error))?;
        let dir = tempfile::Builder::new().prefix("dynamo-sandbox-").tempdir();
        let dir = dir.map_err(|error| Failure::file("nothing was started: set TMPDIR to a writable folder", &error))?;
        let layout = Layout::new(dir.path())?;

        let (public_socket, public) = listen("--port", SocketAddr::new(self.host, self.port)).await?;
        let twin = balancer::twin(public).await;
        let (client_socket, client) = listen_on_any_port().await?;
        let (peer_socket, peer) = listen_on_any_port().await?;
        let (http_socket, http) = listen_on_any_port().await?;
        // With seeds, the node's API gets a port of its own. The connections of applications wait at the public port
        // until all is loaded, and are then passed on.
        let (api_socket, api, front) = if seeds.is_some() {
            let (api_socket, api) = listen_on_any_port().await?;
            (api_socket, api, Some(public_socket))
        } else {
            (public_socket, public, None)
        };

        let api_urls = Vec::from_iter(url_of(api).parse());
        let client_config = dynamo_client::Config::new(vec![client.to_string()]);
        let mut console_url = None;
        let mut console = None;
        if self.console.is_some() {
            let config = Box::new(client_config.clone());
            let source = Source::Remote { config, dynamodb: api_urls.clone(), may_write: true };
            let (url, serving) = dynamo_console::listen(source, self.console).await?;
            console_url = Some(url + "&page=tables");
            console = Some(serving);
        }

        let config = self.config(dir.path(), NodeAddresses { api, client, peer, http })?;
        let filter = log::filter(&config.log.level).map_err(|error| Failure::usage(format!("log.level: {error}")))?;
        log::init(log::Format::Text, filter, |panic, backtrace| dynamo_output::errln!("{panic}\n{backtrace}"));
        let sockets =
            Sockets { client: client_socket, peer: peer_socket, http: http_socket, dynamodb: Some(api_socket) };
        let (stop, stopped) = watch::channel(false);
        let mut node = Box::pin(dynamo_node::run_on(config, sockets, stopped));

        let serve = async {
            if let Some(seeds) = &seeds {
                seeds.load(client_config, &api_urls, false).await?;
            }
            self.announce(public, client, console_url);
            let target = || vec![Target { api: api.to_string(), http: http.to_string() }];
            tokio::select! {
                Some(never) = OptionFuture::from(console) => match never {},
                never = balancer::serve(front, target) => match never {},
                never = balancer::serve(twin, target) => match never {},
                () = self.until_orphaned(parent) => Ok(()),
            }
        };
        let serve_once_ready = async {
            while !dynamo_node_launcher::is_ready(&http.to_string()).await {
                sleep(READY_POLL_INTERVAL).await;
            }
            // A seed may switch recovery on, which needs the archiver.
            tokio::select! {
                result = serve => result,
                never = archiver::run(&layout, vec![client.to_string()]) => match never {},
            }
        };

        let node_failed = |error| Failure::unavailable(format!("the sandbox has ended: {error:#}"));
        let result: Result<(), Failure> = tokio::select! {
            node_result = &mut node => {
                node_result.map_err(node_failed)?;
                return Ok(());
            }
            result = serve_once_ready => result,
            _ = signals.received() => Ok(()),
        };
        // The node stops before its folder is deleted, also after a failure.
        stop.send_replace(true);
        let node_result = node.await;
        result?;
        node_result.map_err(node_failed)?;
        Ok(())
    }

    /// Waits until the parent has ended. The system then gives this process another parent.
    async fn until_orphaned(&self, parent: u32) {
        if !self.exit_with_parent {
            return std::future::pending().await;
        }
        while parent_id() == parent {
            sleep(PARENT_POLL_INTERVAL).await;
        }
    }

    fn config(&self, dir: &Path, addresses: NodeAddresses) -> Result<Config, Failure> {
        let NodeAddresses { api, client, peer, http } = addresses;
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
                "listen": api, "allowed_origins": self.allowed_origins, "volumes_encrypted": true,
                "auth": if self.keys.is_some() { "keys" } else { "none" },
                "keys_dir": self.keys.as_ref().map(|dir| dir.to_string_lossy()), "open_client_port": true,
                "deliver_before_reads": true, "table_limits": if self.limit_tables { "all" } else { "on-demand" },
                "allow_unused_attributes": self.allow_unused_attributes, "accept_kms_keys": true,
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
    fn announce(&self, api: SocketAddr, client: SocketAddr, console: Option<String>) {
        let url = url_of(api);
        let others = if api.ip().is_unspecified() { " and at this machine's other addresses" } else { "" };
        let accepts =
            self.keys.as_ref().map_or("any access key".to_owned(), |dir| format!("the keys in {}", dir.display()));
        let _ = match self.output {
            Format::Json => output::document(&json!({"dynamodb": url, "endpoint": client, "console": console})),
            Format::Text => output::line(format!(
                "Ready. The DynamoDB API is at {url}{others}, and accepts {accepts}.\n{}\
                 Other commands reach it with --endpoint {client}. Ctrl-C stops it and deletes its data.",
                console.map(|url| format!("The console is at {url}\n")).unwrap_or_default()
            )),
        };
    }
}

/// The URL for clients on this machine.
fn url_of(api: SocketAddr) -> String {
    format!("http://{}", if api.ip().is_unspecified() { (Ipv4Addr::LOCALHOST, api.port()).into() } else { api })
}

async fn listen_on_any_port() -> Result<(TcpListener, SocketAddr), Failure> {
    listen("sandbox", (Ipv4Addr::LOCALHOST, 0).into()).await
}

/// Also returns the address, whose port the system may have chosen. `what` is for the error.
async fn listen(what: &str, address: SocketAddr) -> Result<(TcpListener, SocketAddr), Failure> {
    let socket = dynamo_node::listen(what, &address.to_string()).await;
    let socket = socket.map_err(|error| Failure::usage(error.to_string()))?;
    let bound = socket.local_addr().map_err(|error| Failure::file(format!("can't listen on {address}"), &error))?;
    Ok((socket, bound))
}
