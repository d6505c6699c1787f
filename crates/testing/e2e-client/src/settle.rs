//! Reads everything back when all faults are over: each key through each node, with all of its replicas, until all
//! nodes give the same answers.

use std::{collections::BTreeSet, path::Path, time::Duration};

use anyhow::Context as _;
use dynamo_client::{Client, Config, Routing};
use futures_util::{StreamExt, stream};
use tokio::time::{Instant, sleep};

use crate::{
    line::Line,
    record::{Recorder, Recording, Values, classify_values, key_name},
};

/// How many reads are under way at once.
const CONCURRENT_READS: usize = 64;
/// The pause between two rounds over the keys that are not settled.
const PAUSE: Duration = Duration::from_secs(1);

/// The values of a key, or the error of its read.
type ReadResult = Result<Values, String>;

/// What one node has returned for one key.
struct NodeRead<'a> {
    node: &'a str,
    result: ReadResult,
}

/// Reads all keys, and records the final values of each in the history at `path`. After `timeout`, one last round
/// records the keys on which the nodes still differ.
pub async fn settle(config: &Config, recording: &Recording, path: &Path, timeout: Duration) -> anyhow::Result<()> {
    let deadline = Instant::now() + timeout;
    let recorder = Recorder::open(path, 1, 1)?;
    let mut keys: Vec<u16> = (0..recording.terms.keys).collect();
    let mut reported = None;
    while !keys.is_empty() {
        let is_last_round = Instant::now() > deadline;
        let nodes = match connect_to_each(config).await {
            Ok(nodes) => nodes,
            Err(error) if is_last_round => return Err(error.context("nothing was read back")),
            Err(_) => {
                sleep(PAUSE).await;
                continue;
            }
        };

        let mut unsettled = Vec::new();
        for (&key, reads) in keys.iter().zip(read_through_each(&nodes, recording, &keys).await) {
            let differs = difference(&reads);
            if differs.is_some() && !is_last_round {
                unsettled.push(key);
                continue;
            }
            let Values { found, strange } = union(&reads);
            recorder.append(&Line::Stands { key, nodes: nodes.len(), found, strange, differs })?;
        }

        keys = unsettled;
        if !keys.is_empty() {
            if reported != Some(keys.len()) {
                dynamo_output::errln!(
                    "{} of {} keys are not told the same by {} nodes yet",
                    keys.len(),
                    recording.terms.keys,
                    nodes.len()
                );
                reported = Some(keys.len());
            }
            sleep(PAUSE).await;
        }
    }
    Ok(())
}

/// A node, with a client that talks to no other.
struct Node {
    name: String,
    client: Client,
    replicas: u32,
}

/// Connects to each member of the ring.
async fn connect_to_each(config: &Config) -> anyhow::Result<Vec<Node>> {
    let ring = Client::connect(config.clone()).await?.describe_ring().await?;
    let replicas = ring.replicas.min(ring.members.len() as u32);
    let mut nodes = Vec::new();
    for member in &ring.members {
        let config =
            Config { endpoints: vec![member.client_address.clone()], routing: Routing::Server, ..config.clone() };
        let client = Client::connect(config).await.with_context(|| member.name.clone())?;
        nodes.push(Node { name: member.name.clone(), client, replicas });
    }
    Ok(nodes)
}

/// Reads the keys through one node after the other. Returns the reads of each key.
async fn read_through_each<'a>(nodes: &'a [Node], recording: &Recording, keys: &[u16]) -> Vec<Vec<NodeRead<'a>>> {
    let mut reads_by_key: Vec<Vec<NodeRead>> = keys.iter().map(|_| Vec::new()).collect();
    for node in nodes {
        let reads = stream::iter(keys).map(|key| node.read(recording, *key));
        let results: Vec<ReadResult> = reads.buffered(CONCURRENT_READS).collect().await;
        for (reads, result) in reads_by_key.iter_mut().zip(results) {
            reads.push(NodeRead { node: &node.name, result });
        }
    }
    reads_by_key
}

impl Node {
    /// Reads a key from all of its replicas.
    async fn read(&self, recording: &Recording, key: u16) -> ReadResult {
        let (bucket, _) = &recording.buckets[recording.bucket_of(key)];
        match self.client.get(bucket, key_name(&recording.run, key), Some(self.replicas)).await {
            Ok(found) => Ok(classify_values(&found.values)),
            Err(error) => Err(error.message),
        }
    }
}

/// Describes the first read that has failed, or that differs from the first node's.
fn difference(reads: &[NodeRead]) -> Option<String> {
    let first = reads.first()?;
    for NodeRead { node, result } in reads {
        match (&first.result, result) {
            (_, Err(error)) => return Some(format!("{node} can't read it with all of its homes: {error}")),
            (Ok(expected), Ok(values)) if values != expected => {
                return Some(format!(
                    "{} tells {:?}{:?}, and {node} {:?}{:?}",
                    first.node, expected.found, expected.strange, values.found, values.strange
                ));
            }
            _ => {}
        }
    }
    None
}

/// All values that any node returned.
fn union(reads: &[NodeRead]) -> Values {
    let mut found = BTreeSet::new();
    let mut strange = BTreeSet::new();
    for values in reads.iter().filter_map(|read| read.result.as_ref().ok()) {
        found.extend(values.found.iter().copied());
        strange.extend(values.strange.iter().cloned());
    }
    Values { found: found.into_iter().collect(), strange: strange.into_iter().collect() }
}

#[cfg(test)]
mod tests {
    use dynamo_history::WriteId;

    use super::*;

    fn found(node: &'static str, found: &[WriteId]) -> NodeRead<'static> {
        NodeRead { node, result: Ok(Values { found: found.to_vec(), strange: Vec::new() }) }
    }

    fn failed(node: &'static str) -> NodeRead<'static> {
        NodeRead { node, result: Err("down".to_owned()) }
    }

    #[test]
    fn nodes_differ_if_one_returns_other_values_or_fails() {
        assert_eq!(difference(&[found("a", &[1, 2]), found("b", &[1, 2])]), None);
        let reads = [found("a", &[1, 2]), found("b", &[1, 2]), found("c", &[2])];
        assert_eq!(difference(&reads).unwrap(), "a tells [1, 2][], and c [2][]");
        assert!(difference(&[found("a", &[1, 2]), failed("b")]).unwrap().contains("b can't read it"));
        assert!(difference(&[failed("a"), failed("b")]).unwrap().contains("a can't read it"));
        let all = union(&[found("a", &[2]), failed("b"), found("c", &[7])]);
        assert_eq!(all, Values { found: vec![2, 7], strange: vec![] });
    }
}
