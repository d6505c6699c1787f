//! Many writers add elements to a few shared sets while nodes are killed and restarted. Each writer reads a set,
//! merges all siblings, and writes it back. An element must stay in its set once its write was acknowledged (the model
//! of riak_kv issue 1754).

use std::{
    collections::BTreeSet,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
    time::{Duration, Instant},
};

use bytes::Bytes;
use dynamo_client::{Client, Config, Put};
use dynamo_test_cluster::cluster::Cluster;
use rand::{RngExt, SeedableRng, rngs::StdRng};

const SETS: usize = 8;
const WRITERS: usize = 16;
/// Long enough for about twelve kills. `DYNAMO_TEST_SECONDS` sets another length.
const SECONDS: u64 = 20;
/// How many elements must be written while nodes are killed. On a slow machine, this may take longer.
const ENOUGH: usize = 200;
/// After this many kills, the test gives up on a store that accepts no writes.
const KILLS_MAX: usize = 200;

type Elements = BTreeSet<String>;

fn set_name(set: usize) -> String {
    format!("set-{set}")
}

fn merged(values: &[Bytes]) -> Elements {
    let texts = values.iter().map(|value| std::str::from_utf8(value).unwrap());
    texts.flat_map(str::lines).map(str::to_owned).collect()
}

fn encoded(elements: &Elements) -> Bytes {
    elements.iter().map(|element| format!("{element}\n")).collect::<String>().into()
}

async fn add(client: &Client, bucket: &str, set: usize, element: &str) -> Result<(), dynamo_client::Error> {
    let found = client.get(bucket, set_name(set), None).await?;
    let mut elements = merged(&found.values);
    elements.insert(element.to_owned());
    let put = Put { context: found.context, ..Put::new(bucket, set_name(set), encoded(&elements)) };
    client.put(put).await.map(drop)
}

/// Shared by the test and the writers.
#[derive(Default)]
struct Progress {
    stop: AtomicBool,
    taken: AtomicUsize,
}

/// Adds elements until it is stopped. Returns the acknowledged ones, by set.
async fn write(client: Client, bucket: &'static str, writer: usize, progress: Arc<Progress>) -> Vec<Elements> {
    let mut acknowledged = vec![Elements::new(); SETS];
    let mut random = StdRng::seed_from_u64(writer as u64);
    for number in 0.. {
        if progress.stop.load(Ordering::Relaxed) {
            break;
        }
        let set = random.random_range(0..SETS);
        let element = format!("{writer}-{number}");
        if add(&client, bucket, set, &element).await.is_ok() {
            acknowledged[set].insert(element);
            progress.taken.fetch_add(1, Ordering::Relaxed);
        }
        tokio::time::sleep(Duration::from_millis(random.random_range(1..20))).await;
    }
    acknowledged
}

/// Kills one or two nodes at a time and starts them again, until the time is over and enough was written.
fn kill_and_restart_nodes(cluster: &Cluster, random: &mut StdRng, progress: &Progress) {
    let seconds = std::env::var("DYNAMO_TEST_SECONDS").ok().and_then(|text| text.parse().ok()).unwrap_or(SECONDS);
    let until = Instant::now() + Duration::from_secs(seconds);
    for kills in 0.. {
        let taken = progress.taken.load(Ordering::Relaxed);
        if Instant::now() >= until && taken > ENOUGH {
            return;
        }
        assert!(taken > ENOUGH || kills < KILLS_MAX, "only {taken} elements were written in {kills} kills");
        let first = random.random_range(1..=5);
        let second = random.random_range(1..=5);
        let nodes: BTreeSet<String> = [first, second].map(|node| format!("node-{node}")).into();
        let names: Vec<&str> = nodes.iter().map(String::as_str).collect();
        cluster.kill_at_once(&names);
        std::thread::sleep(Duration::from_millis(random.random_range(100..2500)));
        names.iter().for_each(|node| cluster.restart(node));
        std::thread::sleep(Duration::from_millis(random.random_range(0..1500)));
    }
}

fn nothing_acknowledged_is_missing(bucket: &'static str, flags: &[&str]) {
    let cluster = Cluster::start(5, &["--zones", "3"]);
    let create: Vec<&str> = ["bucket", "create", bucket].iter().chain(flags).copied().collect();
    cluster.ok(&create);
    let seed = dynamo_test_support::random::seed();
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build().unwrap();
    let progress = Arc::new(Progress::default());
    let acknowledged: Vec<Elements> = runtime.block_on(async {
        let client = Client::connect(Config::new(cluster.endpoints())).await.unwrap();
        let writers: Vec<_> =
            (0..WRITERS).map(|writer| tokio::spawn(write(client.clone(), bucket, writer, progress.clone()))).collect();
        tokio::task::block_in_place(|| kill_and_restart_nodes(&cluster, &mut StdRng::seed_from_u64(seed), &progress));
        progress.stop.store(true, Ordering::Relaxed);
        let mut all = vec![Elements::new(); SETS];
        for writer in writers {
            all.iter_mut().zip(writer.await.unwrap()).for_each(|(all, own)| all.extend(own));
        }
        all
    });
    let written: usize = acknowledged.iter().map(BTreeSet::len).sum();
    println!("{bucket}: {written} acknowledged elements");
    cluster.until_hints_drained();
    runtime.block_on(async {
        let client = Client::connect(Config::new(cluster.endpoints())).await.unwrap();
        for (set, wanted) in acknowledged.iter().enumerate() {
            let found = client.get(bucket, set_name(set), None).await.unwrap();
            let there = merged(&found.values);
            let missing: Vec<_> = wanted.difference(&there).collect();
            assert!(missing.is_empty(), "{} of {} lost {missing:?}", missing.len(), wanted.len());
        }
    });
}

#[test]
fn no_element_is_lost_from_a_sloppy_bucket() {
    nothing_acknowledged_is_missing("sloppy-sets", &[]);
}

#[test]
fn no_element_is_lost_from_a_strict_bucket() {
    nothing_acknowledged_is_missing("strict-sets", &["--strict"]);
}
