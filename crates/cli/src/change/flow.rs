//! Makes a ring change, from the plan to the end. All commands that change the ring use this.

use std::time::Duration;

use clap::Args;
use dynamo_client::{Client, Code};
use dynamo_text::counted_ungrouped;
use dynamo_wire::v1::{ApplyRequest, ApplyResponse, PlanRequest, PlanResponse, RingEdit};
use serde_json::{Value, json};

use super::{
    confirm::{self, Question},
    preview,
    risks::AcceptedRisks,
    tracker::ChangeEnd,
    watch::{self, WaitResult},
};
use crate::{failure::Failure, hints, output};

/// How a change is made.
#[derive(Debug, Clone, Args)]
pub struct ApplyFlags {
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

impl ApplyFlags {
    /// Makes the change without a question, and waits for its end.
    pub fn unattended() -> Self {
        Self { wait: true, no_wait: false, yes: true }
    }

    /// Whether to wait until the ring is settled.
    pub fn waits(&self) -> bool {
        !self.no_wait
    }
}

/// A change to make.
pub struct Change {
    /// They are applied together, as one change of the ring.
    pub edits: Vec<RingEdit>,
    /// The losses that the user accepts.
    pub risks: AcceptedRisks,
    /// The version on which the change was planned. If the ring has another one, the change is refused.
    pub planned_version: Option<u64>,
    /// The question to ask before the change.
    pub question: Question,
}

/// A change that has begun.
#[derive(Debug)]
pub struct AppliedChange {
    /// The number of the change. 0: there was nothing to do.
    pub change: u64,
    /// The number of steps.
    pub steps: u32,
    /// How the change ended, if the command waited for that.
    pub end: Option<ChangeEnd>,
}

/// If the ring keeps changing, the change is planned this often before the user gets an error.
const ATTEMPTS_MAX: u32 = 5;
/// The pause before the change is planned again.
const CONFLICT_PAUSE: Duration = Duration::from_millis(200);

/// Plans the change, shows the plan, asks, applies the change and waits. Prints text, unless `json` is set.
///
/// # Errors
/// The change can't be applied, was not confirmed or was cancelled, or the user stopped waiting.
pub async fn make(client: &Client, change: Change, flags: &ApplyFlags, json: bool) -> Result<AppliedChange, Failure> {
    let response = apply(client, &change, flags, json).await?;
    let mut applied = AppliedChange { change: response.change, steps: response.steps, end: None };
    if applied.change > 0 && flags.waits() {
        applied.end = Some(wait_for(client, applied.change).await?);
    }
    if !json {
        applied.print()?;
    }
    Ok(applied)
}

/// Applies the change. The version of the ring configuration also rises for reasons that move no data, such as a new
/// incarnation of a disk. Then the change is planned again on the new version. The user is asked again only if the new
/// plan does something else than the confirmed one.
async fn apply(client: &Client, change: &Change, flags: &ApplyFlags, json: bool) -> Result<ApplyResponse, Failure> {
    let mut plan = request_plan(client, change).await?;
    confirm_plan(change, &plan, flags, json)?;

    let AcceptedRisks { allow_fewer_than_n, accept_loss } = change.risks;
    let mut attempts = 1;
    loop {
        let request =
            ApplyRequest { edits: change.edits.clone(), version: plan.version, allow_fewer_than_n, accept_loss };
        let conflict = match client.ring_changes().apply(request).await {
            Err(error) if error.code == Code::RingConflict && attempts < ATTEMPTS_MAX => error,
            result => return Ok(result?),
        };
        attempts += 1;

        tokio::time::sleep(CONFLICT_PAUSE).await;
        let next = request_plan(client, change).await?;
        // The version has not caused the conflict, so the same request would fail again.
        if next.version == plan.version {
            return Err(conflict.into());
        }
        if !does_the_same(&plan, &next) {
            confirm_plan(change, &next, flags, json)?;
        }
        plan = next;
    }
}

/// Shows the plan, and asks the user. Fails without a question if the plan can't be applied now.
fn confirm_plan(change: &Change, plan: &PlanResponse, flags: &ApplyFlags, json: bool) -> Result<(), Failure> {
    if !json {
        // The error below names the obstacles.
        preview::print_summary(&PlanResponse { blocked_by: Vec::new(), ..plan.clone() })?;
    }
    if !plan.blocked_by.is_empty() {
        return Err(Failure::unavailable(format!("nothing was changed. {}", preview::blocked(&plan.blocked_by))));
    }
    confirm::ask(&change.question, flags.yes)
}

async fn request_plan(client: &Client, change: &Change) -> Result<PlanResponse, Failure> {
    let AcceptedRisks { allow_fewer_than_n, accept_loss } = change.risks;
    let request = PlanRequest { edits: change.edits.clone(), allow_fewer_than_n, accept_loss };
    let plan = client.ring_changes().plan(request).await?;
    check_version(&plan, change.planned_version)?;
    Ok(plan)
}

/// Whether two plans do the same. Their versions and estimates may differ.
fn does_the_same(agreed: &PlanResponse, plan: &PlanResponse) -> bool {
    let without_estimates = |plan: &PlanResponse| PlanResponse {
        version: 0,
        bytes_moved: 0,
        seconds: 0,
        seconds_at_most: 0,
        ..plan.clone()
    };
    without_estimates(agreed) == without_estimates(plan)
}

fn check_version(plan: &PlanResponse, planned_version: Option<u64>) -> Result<(), Failure> {
    match planned_version {
        Some(planned) if planned != plan.version => Err(Failure::unavailable(format!(
            "nothing was changed: the plan was made on version {planned} of the ring, and it has version {} now. Plan \
             it again, and look at what is different",
            plan.version
        ))),
        _ => Ok(()),
    }
}

/// Waits for the end of a change that should succeed.
///
/// # Errors
/// The change was cancelled, or the user stopped waiting.
pub async fn wait_for(client: &Client, change: u64) -> Result<ChangeEnd, Failure> {
    match watch::until_ended(client, change).await? {
        WaitResult::Interrupted => Err(watch::interrupted()),
        WaitResult::Ended(end) if end.was_cancelled => Err(Failure::unavailable(format!(
            "change {change} was taken back while it was under way; the ring has epoch {}. See `{} ring`",
            end.epoch,
            hints::program()
        ))),
        WaitResult::Ended(end) => Ok(end),
    }
}

impl AppliedChange {
    /// The result as JSON.
    pub fn document(&self) -> Value {
        let epoch = self.end.as_ref().map(|end| end.epoch);
        json!({
            "change": self.change,
            "steps": self.steps,
            "settled": self.change == 0 || epoch.is_some(),
            "epoch": epoch
        })
    }

    fn print(&self) -> Result<(), Failure> {
        output::line(match (&self.end, self.change) {
            (_, 0) => "The ring is so already: nothing was changed.".to_owned(),
            (None, change) => format!(
                "Change {change} has begun, {}. It goes on by itself: `{dynamo} ring status --watch` shows how far it \
                 is, `{dynamo} ring cancel` takes it back",
                counted_ungrouped(self.steps, "step"),
                dynamo = hints::program()
            ),
            (Some(ChangeEnd { epoch, followed_by: None, .. }), change) => {
                format!("Change {change} is done: the ring is settled at epoch {epoch}.")
            }
            (Some(ChangeEnd { epoch, followed_by: Some(next), .. }), change) => {
                format!("Change {change} is done, epoch {epoch}; another is under way: {next}.")
            }
        })
    }
}
