//! The loads of a run. Each client asks one node, and repeats no call.

use std::{ops::Range, sync::Arc, time::Duration};

use anyhow::Result;
use dynamo_load_generator::{
    Completion, Random, RequestError, Requests, Tally, Window, closed,
    open::{self, Backlog, Offer, Slice},
};
use futures_util::future::{join_all, try_join_all};
use tokio::time::timeout;

use super::{
    Flags, NODES,
    contender::{Contender, NodeAccess},
    faults::Fault,
};
use crate::{
    drivers::{Connected, request_error},
    workload::{Load, SharedLoad, draw},
};

/// The clients of `large-items`, of all nodes.
const LARGE_WRITERS: usize = 32;
/// Those of `disks1500-heavy`.
const HEAVY_WRITERS: usize = 96;
/// They wait nearly as long as an SDK, because a node gives their writes up to 20 s.
const HEAVY_TIMEOUT_S: u64 = 25;
/// The reads of idle keys at each node, and the new clients.
const PROBES_PER_S: f64 = 20.0;
/// Enough that no probe waits for another, if each takes the default timeout.
const PROBES_AT_ONCE: usize = 200;

/// The clients of one node with one kind of calls.
struct Group {
    shared: SharedLoad<Connected>,
    keys: Range<u64>,
    timeout: Duration,
    /// If it is set, each call comes from a new client of this node.
    anew: Option<NodeAccess>,
}

impl Group {
    async fn call(&self, client: usize, random: &mut Random) -> Result<Completion, RequestError> {
        let Some(access) = &self.anew else { return self.shared.send_within(&self.keys, client, random).await };
        let driver = access.connect().await.map_err(request_error)?;
        let SharedLoad { ledger, values, load, .. } = &self.shared;
        let newcomer = SharedLoad { driver, ledger: ledger.clone(), values: values.clone(), load: *load };
        newcomer.send_within(&self.keys, client, random).await
    }
}

impl Requests for Group {
    fn clients(&self) -> usize {
        self.shared.load.clients
    }

    async fn send(&self, client: usize, random: &mut Random) -> Result<Completion, RequestError> {
        timeout(self.timeout, self.call(client, random)).await.unwrap_or_else(|_| {
            let message = format!("no response within {} s", self.timeout.as_secs());
            Err(RequestError { code: "Timeout".to_owned(), message })
        })
    }
}

/// All clients of a run.
pub struct Clients {
    /// For each node, clients that send as fast as it answers.
    load: Vec<Arc<Group>>,
    /// For each node, reads of idle keys at a constant rate.
    idle_reads: Vec<Arc<Group>>,
    /// The same reads at the node with the idle connections, each on a new connection.
    newcomers: Option<Arc<Group>>,
}

/// What the groups of [`Clients`] have got.
pub struct Results {
    pub load: Vec<Tally>,
    pub idle_reads: Vec<Tally>,
    pub newcomers: Option<Tally>,
}

impl Clients {
    pub async fn connect(store: &Contender, fault: Fault, sick: usize, flags: &Flags) -> Result<Self> {
        let group = async |node, clients, read_percent, keys| {
            let shared = SharedLoad {
                driver: store.access(node).connect().await?,
                ledger: store.ledger.clone(),
                values: store.values.clone(),
                load: Load { clients, read_percent, ..store.filling },
            };
            let is_heavy = matches!(fault, Fault::Disks1500Heavy) && read_percent == 0;
            let timeout = Duration::from_secs(if is_heavy { HEAVY_TIMEOUT_S } else { flags.timeout });
            anyhow::Ok(Group { shared, keys, timeout, anew: None })
        };

        let mut all = Self { load: Vec::new(), idle_reads: Vec::new(), newcomers: None };
        for node in 0..NODES {
            let (clients, read_percent) = match fault {
                Fault::LargeItems => ((LARGE_WRITERS + node) / NODES, 0),
                Fault::Disks1500Heavy => (HEAVY_WRITERS / NODES, 0),
                _ if fault.has_sick_node() && node == sick => (flags.sick_clients as usize, flags.reads),
                _ => (flags.clients as usize, flags.reads),
            };
            all.load.push(Arc::new(group(node, clients, read_percent, store.keys_of(node)).await?));
            all.idle_reads.push(Arc::new(group(node, PROBES_AT_ONCE, 100, store.idle_keys()).await?));
        }
        if fault == Fault::IdleConnections {
            let readers = group(sick, PROBES_AT_ONCE, 100, store.idle_keys()).await?;
            all.newcomers = Some(Arc::new(Group { anew: Some(store.access(sick)), ..readers }));
        }
        Ok(all)
    }

    pub async fn run(&self, window: Window) -> Result<Results> {
        let (load, idle_reads, newcomers) = tokio::join!(
            join_all(self.load.iter().map(|group| closed::run(group.clone(), window, draw::fresh()))),
            try_join_all(self.idle_reads.iter().map(|group| probe(group, window))),
            try_join_all(self.newcomers.iter().map(|group| probe(group, window))),
        );
        Ok(Results { load, idle_reads: idle_reads?, newcomers: newcomers?.pop() })
    }
}

/// Sends calls at a constant rate. Unlike a closed loop, this shows a pause of the store in the p99.
async fn probe(group: &Arc<Group>, window: Window) -> Result<Tally> {
    let offer = Offer { rate: PROBES_PER_S, slices: 1, backlog: Backlog::Discard, seed: draw::fresh() };
    Ok(Slice::sum(&open::run(group.clone(), window, offer).await?).tally)
}
