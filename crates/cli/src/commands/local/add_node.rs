//! `dynamo local add-node`: starts another node, and lets it join the ring.

use clap::Args;
use dynamo_client::{Client, Code};
use dynamo_local_cluster::{
    control::{self, Request},
    layout::Layout,
};
use dynamo_wire::v1::{JoinEdit, PlanRequest, RingEdit, ring_edit::Edit};
use indicatif::ProgressBar;
use tokio::time::{Duration, Instant, sleep};

use super::{
    Dir,
    members::{POLL_INTERVAL, connect, is_member},
};
use crate::{
    change::{
        confirm::Question,
        flow::{self, ApplyFlags, Change},
        preview,
        risks::AcceptedRisks,
        watch,
    },
    failure::Failure,
    hints, output,
};

const EXAMPLES: &str = "\
Examples:
  dynamo local add-node                         # the next zone in turn
  dynamo local add-node --zone zone-b --weight 2

The node gets the next number and the next free ports. The command ends when it has its part of the ring. If it is \
interrupted, the same command goes on where it was.";

/// The time limit until the other nodes have heard of a new one.
const GOSSIP_TIMEOUT: Duration = Duration::from_secs(60);
/// How long the asked node may lag behind the one that reported the end of the change.
const MEMBERSHIP_TIMEOUT: Duration = Duration::from_secs(10);

/// Starts another node of the running cluster, and has it join the ring
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct Command {
    /// Its zone [default: zones go round]
    #[arg(long)]
    zone: Option<String>,
    /// Its share of the load, against the others' [default: 1]
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    weight: Option<u32>,
    #[command(flatten)]
    dir: Dir,
}

impl Command {
    pub async fn run(self) -> Result<(), Failure> {
        let layout = Layout::existing(&self.dir.dir)?;
        let row = control::ask(&layout, &Request::Add { zone: self.zone, weight: self.weight }).await?;
        output::line(format!(
            "{} serves in {}: pid {}, {}. Now it joins the ring.",
            row.id, row.zone, row.pid, row.endpoint
        ))?;

        // An interrupted run may have made the node a member already.
        let client = connect(&layout, &row.id).await?;
        if !is_member(&client, &row.id).await? {
            let edits = vec![RingEdit { edit: Some(Edit::Join(JoinEdit { node: row.id.clone(), weight: 0 })) }];
            wait_until_joinable(&client, &row.id, &edits, &layout).await?;
            let change =
                Change { edits, risks: AcceptedRisks::default(), planned_version: None, question: Question::Apply };
            flow::make(&client, change, &ApplyFlags::unattended(), false).await?;
            check_member(&client, &row.id, &layout).await?;
        }
        let row = control::ask(&layout, &Request::Joined(row.id)).await?;
        output::line(format!("{} is a member of the ring.", row.id))
    }
}

/// Checks that the node has joined. A change that was cancelled quickly may have ended before any response showed that.
async fn check_member(client: &Client, id: &str, layout: &Layout) -> Result<(), Failure> {
    let deadline = Instant::now() + MEMBERSHIP_TIMEOUT;
    while !is_member(client, id).await? {
        if Instant::now() >= deadline {
            return Err(Failure::unavailable(format!(
                "the change is over, and {id} is no member: it was taken back. {id} runs still; run the same command \
                 again, or take it away with `{}`",
                removal_command(id, layout)
            )));
        }
        sleep(POLL_INTERVAL).await;
    }
    Ok(())
}

/// The command that removes the node.
fn removal_command(id: &str, layout: &Layout) -> String {
    format!("{} local remove-node {id} --dir {}", hints::program(), layout.to_copy())
}

/// Adds to an error how to remove the node. If its join was cancelled, it may never be able to join with its present
/// disk.
fn with_removal_advice(failure: Failure, id: &str, layout: &Layout) -> Failure {
    match failure {
        Failure::Message(exit, message) => Failure::Message(
            exit,
            format!(
                "{message}\n{id} runs still, and holds no data of the ring: run the same command again, or take it \
                 away with `{}` and add another",
                removal_command(id, layout)
            ),
        ),
        other => other,
    }
}

/// Waits until the members have heard of a new node. They tell each other by gossip, which takes a moment.
async fn wait_until_joinable(client: &Client, id: &str, edits: &[RingEdit], layout: &Layout) -> Result<(), Failure> {
    let deadline = Instant::now() + GOSSIP_TIMEOUT;
    // Draws only on a terminal.
    let spinner = ProgressBar::new_spinner().with_message(format!("waiting until the members have heard of {id}"));
    spinner.enable_steady_tick(Duration::from_millis(100));
    let waiting = async {
        loop {
            let request = PlanRequest { edits: edits.to_vec(), ..PlanRequest::default() };
            let obstacle = match client.ring_changes().plan(request).await {
                Ok(plan) if plan.blocked_by.is_empty() => return Ok(()),
                Ok(plan) => {
                    Failure::unavailable(format!("{id} has not joined. {}", preview::blocked(&plan.blocked_by)))
                }
                Err(error) if matches!(error.code, Code::UnknownNode | Code::RingConflict | Code::NoMajority) => {
                    error.into()
                }
                Err(error) => return Err(error.into()),
            };
            if Instant::now() >= deadline {
                return Err(with_removal_advice(obstacle, id, layout));
            }
            sleep(POLL_INTERVAL).await;
        }
    };
    let result = tokio::select! {
        result = waiting => result,
        _ = tokio::signal::ctrl_c() => Err(watch::interrupted_before_join(id)),
    };
    spinner.finish_and_clear();
    result
}
