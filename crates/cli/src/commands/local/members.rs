//! What adding, removing and replacing a local node have in common: connecting to the running cluster by its
//! `cluster.json`, and checking whether a node is a member.

use std::time::Duration;

use dynamo_client::{Client, Config};
use dynamo_local_cluster::{
    control::{self, NodeEntry},
    layout::Layout,
};

use crate::{
    change::watch::{self, CURRENT_CHANGE, WaitResult},
    failure::Failure,
};

/// The pause between two requests.
pub const POLL_INTERVAL: Duration = Duration::from_millis(300);

/// Connects to the cluster that runs in the directory. The client gets the endpoint of the node `changing` last.
///
/// # Errors
/// No cluster runs there, or no node answers.
pub async fn connect(layout: &Layout, changing: &str) -> Result<Client, Failure> {
    let cannot = format!("can't read {}", layout.cluster_file().display());
    let running = control::running(layout).map_err(|error| Failure::file(cannot, &error))?;
    let (last, mut nodes): (Vec<NodeEntry>, Vec<NodeEntry>) = running.into_iter().partition(|row| row.id == changing);
    nodes.extend(last);
    let endpoints = nodes.into_iter().map(|row| row.endpoint).collect();
    Ok(Client::connect(Config { tls: layout.caller(), ..Config::new(endpoints) }).await?)
}

/// Whether a node is a member of the ring. Waits for a change under way first: it may be the change that this command
/// wants to make, begun by an earlier run that was interrupted.
///
/// # Errors
/// No node answers, or the user stopped waiting.
pub async fn is_member(client: &Client, id: &str) -> Result<bool, Failure> {
    if client.ring_changes().progress().await?.change.is_some() {
        dynamo_output::errln!("A change of the ring is under way: waiting for it.");
        if let WaitResult::Interrupted = watch::until_ended(client, CURRENT_CHANGE).await? {
            return Err(watch::interrupted());
        }
    }
    Ok(client.describe_ring().await?.members.iter().any(|member| member.name == id))
}
