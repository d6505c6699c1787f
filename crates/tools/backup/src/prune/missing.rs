//! Looks for traces of backups whose manifests a listing lacks, as in a copy that is not whole yet.

use std::collections::BTreeSet;

use jiff::Timestamp;

use super::{PruneOptions, garbage::Garbage, retention};
use crate::{
    Error, Repository, State, Summary, catalog::Entry, error::Result, format::names, location::Object,
    parts::Inventory, runs::Run,
};

const IF_MISSING: &str = "If it is a copy, complete it. If you have deleted manifests, or release 0.2 has pruned or \
                          was interrupted here, run `dynamo backup prune --forget-missing` once";

/// The run of each part.
fn writers(inventory: &Inventory) -> impl Iterator<Item = &str> {
    inventory.objects.keys().filter_map(|object| names::run_of(names::part_of(object)?))
}

impl Repository {
    /// For a location with parts and no manifest. Fails unless all parts belong to runs that never finished.
    pub(super) fn check_only_unfinished(&self, inventory: &Inventory, runs: &[Run], ledger: &[Object]) -> Result<()> {
        let has_receipt = ledger.iter().any(|object| names::parse_receipt(&object.name).is_some());
        if !has_receipt && writers(inventory).all(|writer| runs.iter().any(|run| run.name == writer)) {
            return Ok(());
        }
        Err(Error::Damaged(format!(
            "{} has parts of backups, but no manifests: nothing was deleted. If it is a copy, copy the folder \
             `manifests`, too. If you want none of its backups, delete the whole location",
            self.location
        )))
    }

    /// Whether a run has written parts that is neither unfinished nor in the catalog. Its backup is missing or pruned.
    pub(crate) async fn has_parts_of_unlisted(&self, catalog: &[Entry]) -> Result<bool> {
        let inventory = self.inventory().await?;
        let runs = self.runs().await?;
        let known =
            BTreeSet::from_iter(catalog.iter().map(|entry| &*entry.run).chain(runs.iter().map(|run| &*run.name)));
        Ok(writers(&inventory).any(|writer| !known.contains(writer)))
    }

    /// Release 0.2 wrote no receipts, so only a gap in their sequence shows that one of its backups is missing. Its
    /// `prune` has left gaps, too, but behind the last backup of a dataset.
    pub(super) fn check_sequence(
        &self,
        catalog: &[Entry],
        backups: &[(Summary, State)],
        ledger: &[Object],
    ) -> Result<()> {
        let no_rule_keeps = PruneOptions { keep_last: Some(0), ..PruneOptions::default() };
        // Without a rule, only the last backups of datasets have a reason to stay.
        let reasons = retention::reasons(backups, &no_rule_keeps, Timestamp::now());
        for index in 1..backups.len() {
            let (newer, _) = &backups[index - 1];
            let (older, _) = &backups[index];
            let has_gap = newer.sequence.saturating_sub(older.sequence) > 1;
            let receipt = catalog[index - 1].receipt();
            let has_receipt = receipt.is_some_and(|receipt| ledger.iter().any(|object| object.name == receipt));
            let is_last_of_a_dataset = reasons[index].is_some();
            if has_gap && !has_receipt && !is_last_of_a_dataset {
                return Err(Error::Damaged(format!(
                    "{} lacks a backup between {} and {}: nothing was deleted. {IF_MISSING}",
                    self.location, older.id, newer.id
                )));
            }
        }
        Ok(())
    }

    /// Why the garbage may belong to a backup that the listing lacks.
    pub(super) fn trace_of_missing_backup(&self, garbage: &Garbage, missing: &[String]) -> Option<String> {
        let trace = match (missing, garbage.unexplained) {
            ([], 0) => return None,
            ([], objects) => format!("has parts that no listed backup accounts for ({objects} objects)"),
            ([id], _) => format!("lacks the manifest of the backup {id}"),
            ([id, others @ ..], _) => format!("lacks the manifests of the backup {id} and {} more", others.len()),
        };
        Some(format!("{} {trace}: no part was deleted. {IF_MISSING}", self.location))
    }
}
