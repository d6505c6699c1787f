//! Makes a ring change, from the plan to the end. All commands that change the ring use this.

use std::time::Duration;

use clap::Args;
use dynamo_client::{Client, Code};
use dynamo_wire::v1::{ApplyRequest, ApplyResponse, PlanRequest, PlanResponse, RingEdit};
use serde_json::{Value, json};

use super::{
    confirm::{self, Question},
    confirmation::Meant,
    preview,
    tracker::Over,
    watch::{self, Waited},
};
use crate::{failure::Failure, hints, output};

/// How a change is made.
#[derive(Debug, Clone, Args)]
pub struct How {
    /// Come back when the ring is settled (the default)
    #[arg(long, overrides_with = "no_wait")]
    wait: bool,
    /// Come back when the change has begun
    #[arg(long, overrides_with = "wait")]
    no_wait: bool,
    /// Don't ask
    #[arg(short, long)]
    yes: bool,
}

impl How {
    /// Makes the change without a question, and waits for its end.
    pub fn at_once() -> Self {
        Self { wait: true, no_wait: false, yes: true }
    }

    /// Whether to wait until the ring is settled.
    pub fn waits(&self) -> bool {
        !self.no_wait
    }
}

/// A change to make.
pub struct Change {
    /// The edits.
    pub edits: Vec<RingEdit>,
    /// The losses that the user accepts.
    pub meant: Meant,
    /// The version on which the change was planned. If the ring has another one, the change is refused.
    pub planned: Option<u64>,
    /// The question to ask before the change.
    pub question: Question,
}

/// A change that has begun.
#[derive(Debug)]
pub struct Made {
    /// The number of the change. 0: there was nothing to do.
    pub change: u64,
    /// The number of steps.
    pub steps: u32,
    /// How the change ended, if the command waited for that.
    pub over: Option<Over>,
}

/// If the ring keeps changing, the change is planned this often before the user gets an error.
const ROUNDS: u32 = 5;

/// Plans the change, shows the plan, asks, applies the change and waits. Prints text, unless `json` is set.
///
/// # Errors
/// The change can't be applied, was not confirmed or was cancelled, or the user stopped waiting.
pub async fn make(client: &Client, change: Change, how: &How, json: bool) -> Result<Made, Failure> {
    let applied = apply(client, &change, how, json).await?;
    let mut made = Made { change: applied.change, steps: applied.steps, over: None };
    if made.change > 0 && how.waits() {
        made.over = Some(wait_for(client, made.change).await?);
    }
    if !json {
        made.print()?;
    }
    Ok(made)
}

/// Applies the change. The version of the ring configuration also rises for reasons that move no data, such as a new
/// incarnation of a disk. Then the change is planned again on the new version. The user is asked again only if the new
/// plan does something else than the confirmed one.
async fn apply(client: &Client, change: &Change, how: &How, json: bool) -> Result<ApplyResponse, Failure> {
    let mut plan = planned(client, change).await?;
    agree(change, &plan, how, json)?;
    let mut rounds = 1..ROUNDS;
    loop {
        let Meant { allow_fewer_than_n, accept_loss } = change.meant;
        let request =
            ApplyRequest { edits: change.edits.clone(), version: plan.version, allow_fewer_than_n, accept_loss };
        match client.ring_changes().apply(request).await {
            Err(error) if error.code == Code::RingConflict && rounds.next().is_some() => {
                tokio::time::sleep(Duration::from_millis(200)).await;
                let next = planned(client, change).await?;
                if next.version == plan.version {
                    return Err(error.into());
                }
                if !does_the_same(&plan, &next) {
                    agree(change, &next, how, json)?;
                }
                plan = next;
            }
            answered => return Ok(answered?),
        }
    }
}

fn agree(change: &Change, plan: &PlanResponse, how: &How, json: bool) -> Result<(), Failure> {
    if !json {
        preview::print_summary(&PlanResponse { blocked_by: Vec::new(), ..plan.clone() })?;
    }
    if !plan.blocked_by.is_empty() {
        return Err(Failure::unavailable(format!("nothing was changed. {}", preview::blocked(&plan.blocked_by))));
    }
    confirm::ask(&change.question, how.yes)
}

async fn planned(client: &Client, change: &Change) -> Result<PlanResponse, Failure> {
    let Meant { allow_fewer_than_n, accept_loss } = change.meant;
    let request = PlanRequest { edits: change.edits.clone(), allow_fewer_than_n, accept_loss };
    let plan = client.ring_changes().plan(request).await?;
    check_version(&plan, change.planned)?;
    Ok(plan)
}

/// Whether two plans do the same. Their versions and estimates may differ.
fn does_the_same(agreed: &PlanResponse, plan: &PlanResponse) -> bool {
    let bare = |plan: &PlanResponse| PlanResponse {
        version: 0,
        bytes_moved: 0,
        seconds: 0,
        seconds_at_most: 0,
        ..plan.clone()
    };
    bare(agreed) == bare(plan)
}

fn check_version(plan: &PlanResponse, planned: Option<u64>) -> Result<(), Failure> {
    match planned {
        Some(planned) if planned != plan.version => Err(Failure::unavailable(format!(
            "nothing was changed: the plan was made on version {planned} of the ring, and it has version {} now. Plan \
             it \
             again, and look at what is different",
            plan.version
        ))),
        _ => Ok(()),
    }
}

/// Waits for the end of a change that should succeed.
///
/// # Errors
/// The change was cancelled, or the user stopped waiting.
pub async fn wait_for(client: &Client, change: u64) -> Result<Over, Failure> {
    match watch::until_over(client, change).await? {
        Waited::Stopped => Err(watch::stopped()),
        Waited::Over(over) if over.was_cancelled => Err(Failure::unavailable(format!(
            "change {change} was taken back while it was under way; the ring has epoch {}. See `{} ring`",
            over.epoch,
            hints::program()
        ))),
        Waited::Over(over) => Ok(over),
    }
}

impl Made {
    /// The result as JSON.
    pub fn document(&self) -> Value {
        let epoch = self.over.as_ref().map(|over| over.epoch);
        json!({
            "change": self.change,
            "steps": self.steps,
            "settled": self.change == 0 || epoch.is_some(),
            "epoch": epoch
        })
    }

    fn print(&self) -> Result<(), Failure> {
        output::line(match (&self.over, self.change) {
            (_, 0) => "The ring is so already: nothing was changed.".to_owned(),
            (None, change) => format!(
                "Change {change} has begun, {}. It goes on by itself: `{dynamo} ring status --watch` shows how far it \
                 is, \
                 `{dynamo} ring cancel` takes it back",
                preview::counted(self.steps, "step"),
                dynamo = hints::program()
            ),
            (Some(Over { epoch, followed_by: None, .. }), change) => {
                format!("Change {change} is done: the ring is settled at epoch {epoch}.")
            }
            (Some(Over { epoch, followed_by: Some(next), .. }), change) => {
                format!("Change {change} is done, epoch {epoch}; another is under way: {next}.")
            }
        })
    }
}
