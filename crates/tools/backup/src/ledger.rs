//! The ledger holds the evidence on which `prune` deletes: which backups have finished, and which parts were given up.
//!
//! A copy or a listing may lack manifests, so a part that no manifest names may still be needed. A restore works
//! without the ledger, which only tells it that a newer backup is missing.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::{Error, Repository, Summary, error::Result, format::names, location::Object};

/// Parts that may be deleted once no backup uses them. A command writes this before it removes what refers to them.
#[derive(Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Release {
    /// Runs that were closed, or whose backup was removed. Each stands for all parts that it has written.
    pub runs: BTreeSet<String>,
    /// The parts of the removed backups.
    pub parts: BTreeSet<String>,
}

impl Release {
    pub fn covers(&self, part: &str) -> bool {
        self.parts.contains(part) || names::run_of(part).is_some_and(|run| self.runs.contains(run))
    }
}

/// A backup that has finished and was not pruned, but whose manifest is gone.
#[derive(Debug, Clone)]
pub struct MissingBackup {
    /// The ID that the ledger has recorded.
    pub id: String,
    /// The name of its manifest within the location.
    pub object: String,
    sequence: u64,
}

impl Repository {
    /// The backups that have a receipt and no manifest.
    pub async fn missing(&self) -> Result<Vec<MissingBackup>> {
        // A receipt is written after its manifest, and deleted before it. So it has to be there before and afterwards.
        let before = BTreeSet::from_iter(self.ledger().await?.into_iter().map(|object| object.name));
        let manifests = BTreeSet::from_iter(self.manifest_objects().await?.into_iter().map(|object| object.name));
        let mut missing = Vec::new();
        for Object { name, .. } in self.ledger().await? {
            let Some(receipt) = names::parse_receipt(&name) else { continue };
            let object = names::manifest(receipt.id, receipt.run);
            if before.contains(&name) && !manifests.contains(&object) {
                missing.push(MissingBackup { id: receipt.id.to_owned(), object, sequence: receipt.sequence });
            }
        }
        Ok(missing)
    }

    /// Keeps a restore from falling back to an older backup that the user has not named, or to none.
    pub(crate) async fn check_no_newer_is_missing(&self, chosen: Option<&Summary>) -> Result<()> {
        let is_newer = |missing: &MissingBackup| chosen.is_none_or(|chosen| missing.sequence > chosen.sequence);
        let newer = self.missing().await?.into_iter().filter(is_newer);
        let Some(MissingBackup { id, .. }) = newer.max_by_key(|missing| missing.sequence) else { return Ok(()) };
        let other_way = match chosen {
            Some(older) => format!("take the older backup with --backup {}", older.id),
            None => "restore only the archive's tables with --allow-partial".to_owned(),
        };
        Err(Error::Damaged(format!(
            "{} lacks the manifest of the backup {id}: nothing was restored; put it back from a copy, or {other_way}",
            self.location
        )))
    }

    /// The receipts of finished backups, and the releases.
    pub(crate) async fn ledger(&self) -> Result<Vec<Object>> {
        let mut objects = self.location.list(names::LEDGER).await?;
        objects.retain(|object| names::parse_receipt(&object.name).is_some() || names::is_release(&object.name));
        Ok(objects)
    }

    pub(crate) async fn write_release(&self, release: &Release) -> Result<()> {
        if *release == Release::default() {
            return Ok(());
        }
        self.put(&names::new_release(), serde_json::to_vec(release).expect("a release is JSON").into()).await
    }

    /// A release that is gone or damaged releases nothing.
    pub(crate) async fn read_release(&self, object: &str) -> Result<Release> {
        Ok(self.get(object).await?.and_then(|json| serde_json::from_slice(&json).ok()).unwrap_or_default())
    }
}
