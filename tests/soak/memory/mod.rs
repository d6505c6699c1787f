//! Under a memory limit of 1 GiB, no mix of valid requests kills a node. `DYNAMO_SEED` chooses the mixes, and
//! `DYNAMO_TEST_SECONDS` adds more of them. With `--nocapture` the test prints each node's peak in each round.

mod crowd;
mod group;
mod listeners;
mod requests;

use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

use dynamo_test_cluster::{cluster::TIMEOUT, http, nodes::Nodes};
use dynamo_test_support::{processes::Signal, random::SeededRng};
use futures_util::{StreamExt, stream};
use serde_json::json;
use tokio::{runtime::Runtime, task::JoinSet};

use self::{
    group::Group,
    listeners::{Listeners, Reply},
    requests::{ITEMS, KEYS, KINDS, Kind, WIDE_KEYS, noise, put_item, siblings},
};

const LIMIT_BYTES: u64 = 1 << 30;
/// One more than the replicas of a key, so that nodes forward writes and keep hints.
const NODES: usize = 4;
/// The kinds of requests in an ordinary round.
const KINDS_AT_ONCE: usize = 3;

/// The nodes are dropped before their groups.
struct Limited {
    nodes: Nodes,
    groups: Vec<Group>,
    runtime: Runtime,
}

fn number_in(variable: &str) -> u64 {
    std::env::var(variable).map_or(0, |number| number.parse().unwrap())
}

/// Repeats a request as long as the cluster is busy.
async fn served<F: Future<Output = Reply>>(what: &str, request: impl Fn() -> F) {
    let until = Instant::now() + TIMEOUT;
    while let Err(error) = request().await {
        assert!(Instant::now() < until, "{what} is not served: {error}");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

impl Limited {
    fn start() -> Self {
        let groups = Vec::from_iter((0..NODES).map(|node| Group::new(&node.to_string(), LIMIT_BYTES)));
        // The sizes are those that a node chooses by itself. It may be too busy to gossip for some seconds.
        // Larger values only make the siblings sooner.
        let settings = json!({
            "dynamodb": {"listen": "$DYNAMODB", "auth": "none"},
            "limits": {"value_bytes": 8 << 20},
            "gossip": {},
            "background": {},
        });
        let limited = Self { nodes: Nodes::prepare_with(NODES, &settings), groups, runtime: Runtime::new().unwrap() };
        let nodes = &limited.nodes;
        nodes.names().iter().zip(&limited.groups).for_each(|(name, group)| nodes.set_program(name, &group.program()));
        nodes.start_all();
        limited
    }

    fn listeners(&self, node: usize, stalls: bool) -> Listeners {
        let name = &self.nodes.names()[node % NODES];
        Listeners { address: self.nodes.endpoint(name), dynamodb_address: self.nodes.dynamodb_address(name), stalls }
    }

    fn fill(&self) {
        for line in ["bucket create last --mode last-write-wins", "bucket create table --mode table"] {
            self.nodes.until(line, || self.nodes.run(&Vec::from_iter(line.split(' '))).status.success());
        }
        let table = json!({
            "TableName": "things",
            "BillingMode": "PAY_PER_REQUEST",
            "AttributeDefinitions": [{"AttributeName": "k", "AttributeType": "S"}],
            "KeySchema": [{"AttributeName": "k", "KeyType": "HASH"}],
            "StreamSpecification": {"StreamEnabled": true, "StreamViewType": "NEW_AND_OLD_IMAGES"},
        });
        let listeners = &self.listeners(0, false);
        let table = &table.to_string();
        self.runtime.block_on(async {
            served("CreateTable", || listeners.dynamodb("CreateTable", table)).await;
            for key in WIDE_KEYS {
                for value in siblings(key) {
                    served("a sibling", || listeners.http("PUT", "default", key, &value)).await;
                }
            }
            let too_large = Vec::from_iter((0..4).flat_map(noise));
            assert_eq!(listeners.http("PUT", "default", WIDE_KEYS[0], &too_large).await, Err("TOO_MANY_SIBLINGS"));
            let put = async |number: usize| {
                let listeners = self.listeners(number, false);
                let key = number.to_string();
                let value = noise(number);
                served("a value", || listeners.http("PUT", "last", &key, &value)).await;
                served("a value in a table", || listeners.http("PUT", "table", &key, &value)).await;
                if number < ITEMS {
                    let item = put_item(number);
                    served("an item", || listeners.dynamodb("PutItem", &item)).await;
                }
            };
            stream::iter(0..KEYS).for_each_concurrent(4, put).await;
        });
        self.check("the data is written");
    }

    /// Sends all these requests at once, most of them to one node. Another node may hang meanwhile, so that it misses
    /// writes and needs repairs.
    fn round(&self, kinds: &[(Kind, usize)], rng: &mut SeededRng) {
        let target = rng.index(NODES);
        let mut clients = JoinSet::new();
        let hanging = rng.percent(25).then(|| self.nodes.names()[(target + 1) % NODES].clone());
        hanging.iter().for_each(|name| self.nodes.signal(name, Signal::STOP));
        for &(kind, count) in kinds {
            let slow_percent = rng.below(3) * 50;
            let elsewhere_percent = rng.below(2) * 50;
            for _ in 0..count {
                let node = if rng.percent(elsewhere_percent) { rng.index(NODES) } else { target };
                let listeners = self.listeners(node, rng.percent(slow_percent));
                let number = rng.index(1 << 20);
                let client = async move { (kind, tokio::time::timeout(TIMEOUT, kind.send(&listeners, number)).await) };
                clients.spawn_on(client, self.runtime.handle());
            }
        }
        if let Some(name) = &hanging {
            std::thread::sleep(Duration::from_secs(3));
            self.nodes.signal(name, Signal::CONT);
        }
        let mut outcomes = BTreeMap::<_, BTreeMap<_, usize>>::new();
        for (kind, reply) in self.runtime.block_on(clients.join_all()) {
            let outcome = reply.unwrap_or_else(|_| panic!("{kind:?} hangs")).err().unwrap_or("served");
            *outcomes.entry(format!("{kind:?}")).or_default().entry(outcome).or_default() += 1;
        }
        self.check(&format!("at node-{}, hanging: {hanging:?}, {outcomes:?}", target + 1));
    }

    fn check(&self, what: &str) {
        let peaks = Vec::from_iter(self.groups.iter().map(Group::take_peak_mib));
        println!("{:?} MiB: {what}", Vec::from_iter(peaks.iter().flatten()));
        assert!(peaks.iter().all(Option::is_some), "a node was killed: {peaks:?}");
    }
}

#[test]
fn no_mix_of_valid_requests_kills_a_node_with_1_gib() {
    let limited = Limited::start();
    let seed = dynamo_test_support::random::seed();
    limited.fill();
    let mut rng = SeededRng(seed);
    let until = Instant::now() + Duration::from_secs(number_in("DYNAMO_TEST_SECONDS"));
    loop {
        let mut kinds = KINDS;
        kinds.sort_by_cached_key(|_| rng.draw());
        limited.round(&kinds, &mut rng);
        kinds.chunks(KINDS_AT_ONCE).for_each(|kinds| limited.round(kinds, &mut rng));
        if Instant::now() >= until {
            break;
        }
    }

    limited.runtime.block_on(crowd::send(&limited.listeners(0, false).address));
    limited.check("a crowd of connections has sent small calls to node-1");
    let listeners = limited.listeners(1, false);
    limited.runtime.block_on(served("what the crowd has written", || listeners.http("GET", "last", "small", b"")));

    for (number, (kind, _)) in KINDS.into_iter().enumerate() {
        let listeners = limited.listeners(number, false);
        limited.runtime.block_on(served(&format!("{kind:?}"), || kind.send(&listeners, number)));
    }
    let Limited { nodes, .. } = &limited;
    for (name, gauge) in nodes.names().iter().flat_map(|name| ["requests", "dynamodb"].map(|gauge| (name, gauge))) {
        let reserved = || http::gauge(&nodes.http_address(name), &format!("dynamo_{gauge}_reserved_bytes"));
        nodes.until("all memory is given back", || reserved() == 0);
    }
    limited.check("each kind of request is served by itself");
}
