//! `dynamo local`: runs a whole cluster on this machine. Its subcommands kill, restart, add, remove and replace nodes.

mod add_node;
mod cluster;
mod link;
mod members;
mod remove_node;
mod replace_node;

use std::{net::SocketAddr, path::PathBuf, time::Duration};

use clap::{Args, Subcommand, ValueEnum};
use dynamo_console::Source;
use dynamo_local_cluster::{
    balancer::{self, Target},
    control::{self, Control, Request},
    kept_flags::KeptFlags,
    layout::{Layout, check_ports},
    links,
    node_config::Flags,
    settings::{GivenFlags, Settings},
    supervisor::Supervisor,
};
use dynamo_process::signals::Stop;
use serde_json::json;
use tokio::sync::mpsc;

use self::cluster::Cluster;
use crate::{args, failure::Failure, output, region_flags, tables::flags::SeedFlags};

/// Requests of the subcommands wait until all nodes are ready, and while another request is being started.
const CONTROL_REQUESTS_MAX: usize = 16;

const EXAMPLES: &str = "\
Examples:
  dynamo local                                  # five nodes in three zones, data in .dynamo
  dynamo local --seed template.yaml --seed items.json
  dynamo local --nodes 3 --dir /tmp/small --port 7500
  dynamo local --durability interval --set limits.value_bytes=65536
  dynamo local --keys keys                      # only the keys and roles of `dynamo access`
  dynamo local kill-node node-2                 # from another terminal, as kill -9 does
  dynamo local restart-node node-2
  dynamo local add-node                         # a sixth node, which joins the ring
  dynamo local remove-node node-1               # it leaves the ring, and stops
  dynamo local --zone-delay 100ms               # the zones are sites, 200 ms apart there and back
  dynamo local --region eu --link us=../us      # a region. The cluster in ../us may start later
  dynamo local link us --cut                    # --delay 100ms, --heal
  dynamo local --tls --dir /tmp/safe            # with an authority and an access key of its own
  dynamo get k --profile /tmp/safe/profile.json

Applications call the DynamoDB API at 127.0.0.1:65500, which passes each connection to a node that runs.

Every node is a process of its own on 127.0.0.1, with four ports: for clients from --port on, for its peers 1000 \
    above, \
for /metrics, /healthz and /readyz 2000 above, and one for the DynamoDB API. \
Once all are ready, DIR/cluster.json names them. Ctrl-C stops them all; \
the same DIR again reopens the same data, with the settings it was made with. It also keeps --set, --allow-origin, \
--api-port, --dynamodb-port, --region and --link, until you give other values or --forget-flags.";

/// Runs a whole cluster on this machine until Ctrl-C
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES, args_conflicts_with_subcommands = true)]
pub struct Command {
    #[command(subcommand)]
    action: Option<Action>,
    /// How many nodes [default: 5, or as DIR was made]
    #[arg(long)]
    nodes: Option<u16>,
    /// Over how many zones they are spread [default: 3, or as DIR was made]
    #[arg(long)]
    zones: Option<u16>,
    #[command(flatten)]
    dir: Dir,
    /// Client port of the first node [default: 7400, or as DIR was made]
    #[arg(long)]
    port: Option<u16>,
    /// Port of the DynamoDB API for applications, which outlives any node [default: 65500, or one above with --port]
    #[arg(long, value_name = "PORT")]
    api_port: Option<u16>,
    #[command(flatten)]
    seeds: SeedFlags,
    /// Port of the first node's DynamoDB API [default: 61400, or another one above 61000 with --port]
    #[arg(long, value_name = "PORT", value_parser = clap::value_parser!(u16).range(1..))]
    dynamodb_port: Option<u16>,
    /// Port of the web console [default: any that is free]
    #[arg(long, value_name = "PORT")]
    console_port: Option<u16>,
    /// Lets web pages of this origin, such as http://localhost:3000, call the DynamoDB API; may be given often
    #[arg(long = "allow-origin", value_name = "ORIGIN")]
    #[allow(rustdoc::bare_urls, reason = "this text is the flag's help")]
    allowed_origins: Vec<String>,
    /// When a write is acknowledged
    #[arg(long, value_enum, default_value_t)]
    durability: Durability,
    /// N, on how many nodes a key lives [default: 3, or as DIR was made]
    #[arg(long)]
    replication: Option<u8>,
    /// Q, into how many partitions the ring is cut, a power of two [default: 256, or as DIR was made]
    #[arg(long)]
    partitions: Option<u32>,
    /// Use TLS, with a certificate authority and an access key kept in DIR; only users who can read DIR can connect
    #[arg(long)]
    tls: bool,
    /// Accept only the access keys and roles in this folder at the DynamoDB API. Short for --set dynamodb.keys_dir=DIR
    #[arg(long, value_name = "DIR", value_parser = args::path())]
    keys: Option<PathBuf>,
    /// Make each message between two zones take this long, as between sites
    #[arg(long, value_name = "DURATION", value_parser = crate::timeout::duration)]
    zone_delay: Option<Duration>,
    /// Make the cluster a region of this name, for global tables
    #[arg(long, value_name = "NAME", value_parser = region_flags::region_name)]
    region: Option<String>,
    /// Another region, and the --dir of its local cluster; may be given often
    #[arg(long = "link", value_name = "NAME=DIR", requires = "region", value_parser = region_flags::region_and_value)]
    links: Vec<(String, String)>,
    /// Any other setting of the nodes, as in their YAML file; may be given often
    #[arg(long = "set", value_name = "SECTION.KEY=VALUE")]
    sets: Vec<String>,
    /// Forget the --set, --allow-origin, --api-port, --dynamodb-port, --region and --link of earlier starts
    #[arg(long)]
    forget_flags: bool,
}

#[derive(Debug, Args)]
struct Dir {
    /// Where the cluster's files are
    #[arg(long, default_value = args::LOCAL_DIR, value_parser = args::path())]
    dir: PathBuf,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Starts a node of the running cluster that has ended
    #[command(name = "restart-node")]
    Restart {
        /// node-1 and so on
        id: String,
        #[command(flatten)]
        dir: Dir,
    },
    /// Ends a node of the running cluster as kill -9 does
    #[command(name = "kill-node")]
    Kill {
        /// node-1 and so on
        id: String,
        #[command(flatten)]
        dir: Dir,
    },
    #[command(name = "add-node")]
    Add(add_node::Command),
    #[command(name = "remove-node")]
    Remove(remove_node::Command),
    #[command(name = "replace-node")]
    Replace(replace_node::Command),
    Link(link::Command),
}

/// When a write is acknowledged (§6.1).
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum, Default)]
enum Durability {
    /// W replicas have it on stable storage
    #[default]
    Fsync,
    /// One replica has it on stable storage, the others in memory of their system
    OneFsync,
    /// W replicas have it in memory of their system; it reaches storage a little later
    Interval,
}

impl Durability {
    fn name(self) -> &'static str {
        match self {
            Self::Fsync => "fsync",
            Self::OneFsync => "one-fsync",
            Self::Interval => "interval",
        }
    }
}

impl Command {
    pub async fn run(self) -> Result<(), Failure> {
        match self.action {
            Some(Action::Restart { id, dir }) => {
                let row = control::ask(&Layout::existing(&dir.dir)?, &Request::Restart(id)).await?;
                output::line(format!("{} is back: pid {}, {}", row.id, row.pid, row.endpoint))
            }
            Some(Action::Kill { id, dir }) => {
                let row = control::ask(&Layout::existing(&dir.dir)?, &Request::Kill(id)).await?;
                output::line(format!("{} is dead: pid {} was killed", row.id, row.pid))
            }
            Some(Action::Add(command)) => command.run().await,
            Some(Action::Remove(command)) => command.run().await,
            Some(Action::Replace(command)) => command.run().await,
            Some(Action::Link(command)) => command.run(),
            None => self.serve().await,
        }
    }

    /// The flags of this start, over those that the directory has kept.
    fn kept_flags(&self, layout: &Layout, settings: &Settings) -> Result<KeptFlags, Failure> {
        let keys = self.keys.iter().map(|dir| format!("dynamodb.keys_dir={}", json!(dir.to_string_lossy())));
        let given = KeptFlags {
            port: settings.port,
            api_port: self.api_port,
            dynamodb_port: self.dynamodb_port,
            allowed_origins: self.allowed_origins.clone(),
            sets: keys.chain(self.sets.iter().cloned()).collect(),
            region: self.region.clone(),
            links: self.links.clone(),
        };
        let kept = if self.forget_flags { KeptFlags::default() } else { KeptFlags::open(layout, settings)? };
        let flags = kept.with(given.clone());
        let beyond = flags.beyond(&given);
        if !beyond.is_empty() {
            dynamo_output::errln!("{} keeps {}. --forget-flags drops them.", layout.to_copy(), beyond.join(", "));
        }
        Ok(flags)
    }

    /// Opens the directory and the ports, starts the nodes, and serves until a signal comes.
    async fn serve(self) -> Result<(), Failure> {
        dynamo_output::in_background();
        let seeds = self.seeds.read()?;
        if let Some(region) = &self.region {
            region_flags::check_links(region, &self.links)?;
        }

        let layout = Layout::new(&self.dir.dir)?;
        let _lock = layout.lock()?;
        layout.close_to_others()?;
        let is_new = !layout.settings_file().exists();
        let settings = Settings::open(&layout, &self.given_flags())?;
        let kept = self.kept_flags(&layout, &settings)?;
        if kept.region.is_some() {
            // Each start heals the links that `dynamo local link` has cut or delayed.
            let healed = kept.links.iter().map(|(name, _)| (name.clone(), Default::default())).collect();
            links::set_faults(layout.dir(), &healed)?;
        }

        // The ports are checked before the settings are saved, so that a new directory keeps none that is taken.
        let (console_url, console) = dynamo_console::listen(Source::Local(layout.clone()), self.console_port).await?;
        check_ports(&settings.present(&layout))?;
        let front = balancer::listen(kept.api_port, settings.port).await?;
        let api_address = front.local_addr().map_err(|error| Failure::file("can't listen for applications", &error))?;
        let twin = balancer::twin(api_address).await;
        settings.save(&layout)?;

        // Before the first node starts, so that a signal during the start leaves no nodes behind.
        let mut stopping = Stop::listen().map_err(|error| Failure::file("can't listen for signals", &error))?;
        let flags = self.node_flags(&kept, api_address);
        let cluster = Cluster {
            layout: &layout,
            kept,
            seeds,
            is_new,
            first_port: settings.port,
            replicas: settings.replication,
            console_url,
        };
        let mut supervisor = Supervisor::start(layout.clone(), settings, flags)?;
        let listeners = async {
            tokio::select! {
                never = balancer::serve(twin, || targets(&layout)) => never,
                never = balancer::serve(Some(front), || targets(&layout)) => never,
                never = console => never,
            }
        };
        let (sender, mut requests) = mpsc::channel(CONTROL_REQUESTS_MAX);
        let work = async {
            let _control = Control::listen(&layout, sender)?;
            cluster.run(&mut supervisor, &mut requests, listeners).await
        };
        let result = tokio::select! {
            result = work => result,
            _ = stopping.received() => Ok(()),
        };
        supervisor.stop().await;
        result
    }

    fn given_flags(&self) -> GivenFlags {
        GivenFlags {
            nodes: self.nodes,
            zones: self.zones,
            replication: self.replication,
            partitions: self.partitions,
            port: self.port,
            tls: self.tls,
        }
    }

    /// What each node gets beside the directory's settings.
    fn node_flags(&self, kept: &KeptFlags, api_address: SocketAddr) -> Flags {
        let mut sets = Vec::new();
        if let Some(delay) = self.zone_delay {
            sets.push(format!("runtime.zone_delay_ms={}", delay.as_millis()));
        }
        sets.extend(kept.sets.clone());
        Flags {
            durability: self.durability.name().to_owned(),
            dynamodb_port: kept.dynamodb_port,
            balancer: api_address.to_string(),
            allowed_origins: kept.allowed_origins.clone(),
            sets,
        }
    }
}

fn targets(layout: &Layout) -> Vec<Target> {
    let target =
        |row: control::NodeEntry| Some(Target { api: row.dynamodb?.split_once("://")?.1.to_owned(), http: row.http });
    control::running(layout).unwrap_or_default().into_iter().filter_map(target).collect()
}
