//! Shows how the cluster differs from a backup, and asks which state wins.

use std::io::{self, IsTerminal};

use dynamo_backup::{Counts, DatasetPlan, Plan, Winner};
use indicatif::HumanCount;
use jiff::Timestamp;

use crate::{
    commands::backup::{elapsed, time},
    confirm,
    failure::Failure,
    output,
    progress::counted,
};

/// The backup, the cluster, and a table of their differences.
pub fn text(plan: &Plan) -> String {
    let backup = &plan.backup;
    format!(
        "From: backup {} of cluster {}, {} ({} ago)\nInto: cluster {}\n\n{}",
        backup.id,
        backup.cluster,
        time(backup.started),
        elapsed(backup.started, Timestamp::now()),
        plan.cluster,
        table(&plan.datasets, plan.cluster == plan.backup.cluster),
    )
}

/// The differences of each dataset. Only the cluster that the data is from can have deleted a missing key.
pub fn table(datasets: &[DatasetPlan], is_same_cluster: bool) -> String {
    let absent = if is_same_cluster && needs_winner(datasets) { "DELETED" } else { "MISSING" };
    let header = ["DATA", "UNCHANGED", "CHANGED", absent, "NEW", ""];
    output::trimmed(&output::table(
        &header,
        &["UNCHANGED", "CHANGED", absent, "NEW"],
        datasets.iter().map(row).collect(),
    ))
}

pub fn needs_winner(datasets: &[DatasetPlan]) -> bool {
    datasets.iter().any(DatasetPlan::needs_winner)
}

fn row(DatasetPlan { source, target, exists, expires, counts }: &DatasetPlan) -> Vec<String> {
    let name = if source.name == target.name { source.to_string() } else { format!("{source} as {}", target.name) };
    let [unchanged, changed, deleted, new] =
        [counts.unchanged, counts.changed, counts.deleted, counts.new].map(|keys| HumanCount(keys).to_string());
    let note = match (exists, expires) {
        (true, false) => "",
        (true, true) => "TTL deletes expired items",
        (false, false) if target.dynamodb => "will be created without TTL",
        (false, false) => "will be created",
        (false, true) => "will be created; TTL deletes expired items",
    };
    vec![name, unchanged, changed, deleted, new, note.to_owned()]
}

/// The sum of the counts of all datasets.
pub fn total(datasets: &[DatasetPlan]) -> Counts {
    let sum = |count: fn(&Counts) -> u64| datasets.iter().map(|dataset| count(&dataset.counts)).sum();
    Counts {
        unchanged: sum(|counts| counts.unchanged),
        changed: sum(|counts| counts.changed),
        deleted: sum(|counts| counts.deleted),
        new: sum(|counts| counts.new),
    }
}

/// Such as "3 keys changed, 1 deleted, 0 new".
pub fn differences(datasets: &[DatasetPlan]) -> String {
    let Counts { changed, deleted, new, .. } = total(datasets);
    format!("{} changed, {} deleted, {} new", counted(changed, "key"), HumanCount(deleted), HumanCount(new))
}

/// The refusal of a restore over data that can't ask.
pub fn undecided(datasets: &[DatasetPlan]) -> Failure {
    Failure::usage(format!(
        "the cluster has data that differs from the backup: {}. Nothing was changed. Use --winner backup to undo \
         changes and deletions, --winner cluster to undo only deletions, or --as to restore under another name",
        differences(datasets)
    ))
}

/// Asks the user which state wins. Fails without a terminal.
pub async fn ask(datasets: &[DatasetPlan], delete_new: bool) -> Result<Winner, Failure> {
    if !io::stdin().is_terminal() {
        return Err(undecided(datasets));
    }
    let counts = total(datasets);
    let changed = counted(counts.changed, "changed key");
    let deleted = counted(counts.deleted, "deleted key");
    let new = counted(counts.new, "new key");
    let fate = if delete_new { "DELETE" } else { "keep" };
    let prompt = format!(
        "  backup   bring back {deleted}, overwrite {changed}, {fate} {new}\n  \
           cluster  bring back {deleted}, keep {changed}, keep {new}\n\n\
         Which state wins? Type backup or cluster, or press Enter to cancel: "
    );
    // On a thread of its own, so that Ctrl-C still releases the lock.
    let response = tokio::task::spawn_blocking(move || confirm::answer(&prompt, "Choose with --winner"));
    match response.await.expect("asking does not panic")?.trim().to_lowercase().as_str() {
        "backup" => Ok(Winner::Backup),
        "cluster" => Ok(Winner::Cluster),
        _ => Err(confirm::declined()),
    }
}
