//! Flags that several commands share. A command with other defaults sets them where it includes the flags.

use std::path::PathBuf;

use anyhow::Result;
use clap::Args;
use dynamo_client::Routing;

use super::session::Session;
use crate::{
    drivers::Interface,
    show::Format,
    stores::{
        self,
        ours::{Durability, REPLICATION, Settings},
        peers::Peer,
    },
};

/// Of all that start and load nodes.
#[derive(Debug, Clone, Args)]
pub struct Loading {
    /// Measured seconds of a run
    #[arg(long, default_value_t = 20, value_name = "S", value_parser = clap::value_parser!(u64).range(1..=86_400))]
    pub seconds: u64,
    /// Seconds of load before, not counted [default: 10 in the first round, then 3]
    #[arg(long, value_name = "S", value_parser = clap::value_parser!(u64).range(0..=3600))]
    pub warmup: Option<u64>,
    /// Rounds; what stands side by side takes its turn in each
    #[arg(long, default_value_t = 3, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=1000))]
    pub rounds: u32,
    /// Keys that are read after each of our runs' crash
    #[arg(long, default_value_t = 10_000, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    pub check_keys: u64,
    #[command(flatten)]
    pub launch: Launch,
    /// Don't wait until others leave the machine alone: to try it out, not for figures
    #[arg(long)]
    pub busy: bool,
}

/// Of all that start nodes.
#[derive(Debug, Clone, Args)]
pub struct Launch {
    /// Folder on a disk for our nodes' files [default: the system's for temporary files]
    #[arg(long, value_name = "DIR")]
    pub dir: Option<PathBuf>,
    /// Clients' port of our nodes on 127.0.0.1 and up; peers' is 1,000 higher, HTTP's 2,000
    #[arg(
        long,
        default_value_t = 27400,
        value_name = "PORT",
        value_parser = clap::value_parser!(u16).range(1..=63_000)
    )]
    pub port: u16,
    /// The build of `dynamo` to measure [default: this program as the nodes, and the commands of the one beside it]
    #[arg(long, value_name = "PROGRAM")]
    pub dynamo: Option<PathBuf>,
    /// Configuration of our nodes, as `dynamo-node --set` takes it
    #[arg(long = "set", value_name = "SECTION.KEY=VALUE")]
    pub sets: Vec<String>,
}

/// Of those that load one number of keys.
#[derive(Debug, Clone, Copy, Args)]
pub struct Keys {
    /// Keys that are there before
    #[arg(
        long = "keys",
        default_value_t = 100_000,
        value_name = "N",
        value_parser = clap::value_parser!(u64).range(1..=100_000_000)
    )]
    pub count: u64,
}

/// Of those that stand ours beside others.
#[derive(Debug, Clone, Args)]
pub struct Comparison {
    /// Stores to stand beside, started by the scripts in DYNAMO_PEERS (docs/bench/peers)
    #[arg(long, value_enum, value_delimiter = ',', value_name = "PEER,...")]
    pub peers: Vec<Peer>,
    /// When ours acknowledge a write: each is a store of its own
    #[arg(long, value_enum, value_delimiter = ',', default_value = "fsync,interval", value_name = "WHEN,...")]
    pub durability: Vec<Durability>,
    /// Measure each of ours with TLS, too, or only those with these durabilities
    #[arg(long, value_enum, value_delimiter = ',', num_args = 0..=1, value_name = "WHEN,...",
          default_missing_value = "fsync,one-fsync,interval")]
    pub tls: Vec<Durability>,
    /// Another build of `dynamo`, whose nodes stand beside ours as `dynamo-before`
    #[arg(long, value_name = "PROGRAM")]
    pub before: Option<PathBuf>,
    /// Seconds of load after a JVM was started; as root, it ends once the JIT compilers are done [default: 440]
    #[arg(long, value_name = "S")]
    pub heat: Option<u64>,
    #[command(flatten)]
    pub keys: Keys,
    #[command(flatten)]
    pub loading: Loading,
}

/// Where it goes, and for whom.
#[derive(Debug, Clone, Args)]
pub struct Output {
    /// Folder of the rows, which are appended, and of the plots
    #[arg(long, global = true, default_value = "docs/bench", value_name = "DIR")]
    pub out: PathBuf,
    /// For people, or the rows for programs
    #[arg(short, long, global = true, value_enum, default_value_t = Format::Text, value_name = "FORMAT")]
    pub output: Format,
}

impl Launch {
    /// Settings for three nodes that sync each write, and for clients that send requests as the client library does by
    /// default.
    pub fn settings(&self) -> Settings {
        Settings {
            dir: self.dir.clone().unwrap_or_else(std::env::temp_dir),
            port: self.port,
            durability: Durability::Fsync,
            tls: false,
            sets: self.sets.clone(),
            nodes: REPLICATION,
            routing: Routing::Coordinator,
            dynamo: self.dynamo.clone(),
            before: None,
            memory: None,
            machines: None,
            interface: Interface::default(),
        }
    }
}

impl Comparison {
    /// Finds all stores, and starts none.
    ///
    /// # Errors
    /// A peer was not found.
    pub fn session(&self) -> Result<Session> {
        self.session_through(Interface::default())
    }

    /// The same, with another way to reach our nodes.
    ///
    /// # Errors
    /// A peer was not found.
    pub fn session_through(&self, interface: Interface) -> Result<Session> {
        let settings = Settings { interface, ..self.loading.launch.settings() };
        let stores = stores::all(&settings, &self.durability, &self.tls, self.before.as_deref(), &self.peers)?;
        Ok(Session::new(self.loading.clone(), self.keys.count, self.heat, stores))
    }
}
