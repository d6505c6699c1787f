//! The decisions about scheduled backups, restore drills, and the restore into a new cluster.
//!
//! Times are seconds since 1970. The operator evaluates cron expressions, and passes the results in.

/// What decides whether a backup or a drill is due.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Timing {
    /// When the schedule was created.
    pub created_s: u64,
    /// Whether its creation counts as a scheduled time.
    pub immediate: bool,
    /// When the cluster was created, if it was filled from a backup. That counts as a scheduled time, too: until the
    /// next backup, the destination has only the buckets of the former cluster.
    pub restored_s: Option<u64>,
    /// The latest time up to now that the cron expression matches.
    pub latest_s: Option<u64>,
    /// The scheduled time of the last run.
    pub last_run_s: Option<u64>,
}

impl Timing {
    /// The scheduled time that still needs a run. One run makes up for all missed times.
    pub fn due(self) -> Option<u64> {
        let mut due_s = self.latest_s.filter(|latest_s| *latest_s > self.created_s);
        if due_s.is_none() && self.immediate {
            due_s = Some(self.created_s);
        }
        // `None` is less than any time.
        due_s.max(self.restored_s).filter(|due_s| Some(*due_s) > self.last_run_s)
    }
}

/// How far a backup of a schedule is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Run {
    /// It waits or runs.
    Active,
    /// It has not started, and the schedule was edited since. The edit may correct what it waits for.
    Outdated,
    /// It has succeeded.
    Completed,
    /// It has ended without success.
    Failed,
}

/// What a schedule does next.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SchedulePlan {
    /// The scheduled time for which to create a backup.
    pub start: Option<u64>,
    /// The positions of the backup objects to delete. Their data stays.
    pub delete: Vec<usize>,
}

/// Plans a schedule's backups. `runs` has its backup objects, the newest first. Failures have a history of their own,
/// so they never displace the last complete backup.
pub fn schedule(due: Option<u64>, runs: &[Run], history_limit: usize) -> SchedulePlan {
    let positions = |kind: Run| (0..runs.len()).filter(move |position| runs[*position] == kind);
    let mut delete = Vec::new();
    delete.extend(positions(Run::Completed).skip(history_limit));
    delete.extend(positions(Run::Failed).skip(history_limit));
    delete.extend(positions(Run::Outdated));

    let is_busy = runs.iter().any(|run| matches!(run, Run::Active | Run::Outdated));
    SchedulePlan { start: if is_busy { None } else { due }, delete }
}

/// A drill fails if the archive's latest time is so much older than the drill. An archiver stores every ten seconds.
pub const STALE_S: u64 = 600;

/// The temporary cluster of a drill.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DrillView {
    /// The time for which the drill was scheduled.
    pub scheduled_s: u64,
    /// When its time is up. `None`: drills were switched off.
    pub deadline_s: Option<u64>,
    /// Whether its restore succeeded. `None`: the restore has not ended.
    pub restored: Option<bool>,
    /// How much older than the drill the restored state is, if the archive should have been up to date.
    pub behind_s: Option<u64>,
}

/// What to do with a drill's cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DrillStep {
    /// Let it work.
    Wait,
    /// Record that the drill passed.
    Pass,
    /// Record that the restore failed.
    Fail,
    /// Record that the restore succeeded with an old state.
    Stale,
    /// Record that the drill took too long.
    TimeOut,
    /// Delete the cluster with its disks.
    Remove,
}

/// The next step of a drill. `recorded_s` is the scheduled time of the last recorded drill. The result is recorded
/// before the cluster is deleted, so an operator that crashes in between loses neither.
pub fn drill(view: DrillView, recorded_s: Option<u64>, now_s: u64) -> DrillStep {
    match (view.deadline_s, view.restored) {
        _ if recorded_s >= Some(view.scheduled_s) => DrillStep::Remove,
        (None, _) => DrillStep::Remove,
        (_, Some(true)) if view.behind_s > Some(STALE_S) => DrillStep::Stale,
        (_, Some(true)) => DrillStep::Pass,
        (_, Some(false)) => DrillStep::Fail,
        (Some(deadline_s), None) if now_s >= deadline_s => DrillStep::TimeOut,
        (Some(_), None) => DrillStep::Wait,
    }
}

/// The Job of a new cluster's restore.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RestoreJob {
    /// There is none.
    Missing,
    /// It does what the spec asks for.
    Current,
    /// The spec was edited since.
    Outdated,
}

/// What to do about a new cluster's restore.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RestoreStep {
    /// Nothing: the cluster is open, and its data is never overwritten.
    Skip,
    /// Keep the cluster closed: it may be half filled, and the spec names no backup.
    Incomplete,
    /// Wait until the restore may start.
    Wait,
    /// Create the Job.
    Start,
    /// Follow the Job, and record its success.
    Follow,
    /// Delete the Job.
    Stop,
}

/// The next step of a restore. `pending`: the cluster was founded for a restore that is not recorded as done. `wanted`:
/// the spec names a backup. `may_start`: the nodes serve, and the cluster is not paused.
pub fn restore(pending: bool, wanted: bool, job: RestoreJob, may_start: bool) -> RestoreStep {
    match job {
        RestoreJob::Current if pending && wanted => RestoreStep::Follow,
        RestoreJob::Current | RestoreJob::Outdated => RestoreStep::Stop,
        RestoreJob::Missing if !pending => RestoreStep::Skip,
        RestoreJob::Missing if !wanted => RestoreStep::Incomplete,
        RestoreJob::Missing if may_start => RestoreStep::Start,
        RestoreJob::Missing => RestoreStep::Wait,
    }
}
