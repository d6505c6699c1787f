//! Stops or starts one of our nodes while the others go on, and lets a new node join the ring.

use std::time::Duration;

use anyhow::{Context, Result, bail};
use dynamo_client::{Client, Code, Config, Error};
use dynamo_wire::v1::{ApplyRequest, JoinEdit, PlanRequest, RingEdit, ring_edit::Edit};
use tokio::time::{Instant, sleep};

use super::{Cluster, STOP_TIMEOUT};

/// The members hear of a new node through gossip, and other events also change the ring's version.
const APPLY_TIMEOUT: Duration = Duration::from_secs(60);
/// A change that takes longer than this is stuck.
const JOIN_TIMEOUT: Duration = Duration::from_secs(4 * 3600);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

impl Cluster {
    /// Kills one node with `kill -9`, and waits until it is gone.
    pub async fn kill_one(&self, node: usize) {
        self.nodes[node].kill().await;
    }

    /// Stops one node as a supervisor would.
    pub async fn stop_one(&self, node: usize) {
        self.nodes[node].stop(STOP_TIMEOUT).await;
    }

    /// Starts a node that has ended, and waits until it is ready.
    ///
    /// # Errors
    /// The node ended, or was not ready in time.
    pub async fn restart_one(&mut self, node: usize) -> Result<()> {
        self.nodes[node] = self.launch(node)?;
        self.until_ready(node).await
    }

    /// Starts one more node, lets it join the ring, and waits until it has its share.
    ///
    /// # Errors
    /// The node does not start, or the others do not accept it.
    pub async fn join(&mut self) -> Result<()> {
        let node = self.count();
        let endpoints = self.endpoints();
        self.configure(node)?;
        self.joined += 1;
        self.nodes.push(self.launch(node)?);
        self.until_ready(node).await?;
        let client = Client::connect(Config { tls: self.caller()?, ..Config::new(endpoints) }).await?;
        let change = begin_join(&client, &format!("node-{}", node + 1)).await?;
        until_finished(&client, change).await
    }
}

/// Plans and applies the change. It tries again while the others have not heard of the node, or if the ring has
/// changed meanwhile.
async fn begin_join(client: &Client, node: &str) -> Result<u64> {
    let edits = vec![RingEdit { edit: Some(Edit::Join(JoinEdit { node: node.to_owned(), weight: 0 })) }];
    let deadline = Instant::now() + APPLY_TIMEOUT;
    loop {
        let obstacle = match try_change(client, &edits).await {
            Ok(Ok(change)) => return Ok(change),
            Ok(Err(why)) => why,
            Err(error) if matches!(error.code, Code::UnknownNode | Code::RingConflict | Code::NoMajority) => {
                error.to_string()
            }
            Err(error) => return Err(error).with_context(|| format!("{node} can't join")),
        };
        if Instant::now() > deadline {
            bail!("{node} can't join: {obstacle}");
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Returns the change's number, or why a change is not possible now.
async fn try_change(client: &Client, edits: &[RingEdit]) -> Result<Result<u64, String>, Error> {
    let plan = client.ring_changes().plan(PlanRequest { edits: edits.to_vec(), ..PlanRequest::default() }).await?;
    if !plan.blocked_by.is_empty() {
        return Ok(Err(plan.blocked_by.join(" ")));
    }
    let request = ApplyRequest { edits: edits.to_vec(), version: plan.version, ..ApplyRequest::default() };
    client.ring_changes().apply(request).await.map(|applied| Ok(applied.change))
}

async fn until_finished(client: &Client, change: u64) -> Result<()> {
    let deadline = Instant::now() + JOIN_TIMEOUT;
    loop {
        // The asked node may be busy with the load. Then the next poll asks again.
        if let Ok(progress) = client.ring_changes().progress().await {
            let is_over = progress.version >= change && progress.change.is_none_or(|now| now.change != change);
            if is_over {
                return Ok(());
            }
        }
        if Instant::now() > deadline {
            bail!("the ring's change {change} has not come to its end in time");
        }
        sleep(POLL_INTERVAL).await;
    }
}
