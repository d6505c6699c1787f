//! The ledger holds the evidence on which `prune` deletes: which backups have finished, and which parts were given up.
//!
//! A copy or a listing may lack manifests, so a part that no manifest names may still be needed. A restore does not
//! use the ledger.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::{Repository, error::Result, format::names, location::Object};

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

impl Repository {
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
