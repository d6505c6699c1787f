//! What a cluster knows about its regions. `dynamo region status`, the console, the metrics and the operator read it.

use std::collections::BTreeMap;

use dynamo_table_layer::{
    definition::Definition,
    regions::{
        Completeness, SplitCause,
        records::{FlowReport, Peer, Site},
    },
    streams::approximate_now_ms,
};
use serde::{Deserialize, Serialize};

use crate::{Backend, Database, definition::Table, error::Result};

/// For so long after a table was rebuilt, the status names the safeguards that it lacks.
const REBUILT_MS: u64 = 7 * 24 * 3600 * 1000;

/// What a cluster knows about its regions.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct RegionStatus {
    /// The replicator's last report. `None` if the cluster has never had one.
    pub site: Option<Site>,
    /// The cluster's time.
    pub now_ms: u64,
    /// The regions that have told this one its tables.
    pub peers: Vec<String>,
    /// The tables with other regions, or with a problem about regions.
    pub tables: Vec<TableRegions>,
}

/// The regions of one table.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct TableRegions {
    /// The table's name, which is the same in all its regions.
    pub name: String,
    /// Each with its status in the API's words. This region is among them.
    pub regions: BTreeMap<String, String>,
    /// Why a region could not be added.
    pub failures: BTreeMap<String, String>,
    /// See [`Global::checks`](dynamo_table_layer::regions::Global::checks).
    pub checks: u64,
    /// Whether this region has the writes of each other one.
    #[serde(default)]
    pub received: BTreeMap<String, Completeness>,
    /// How much of the copy from each other region has arrived.
    #[serde(default)]
    pub received_percent: BTreeMap<String, u8>,
    /// Set while it is split.
    pub split: Option<SplitStatus>,
    /// The ids of its former copies.
    #[serde(default)]
    pub former: Vec<u64>,
    /// The safeguards that are off since the other regions have created it again.
    #[serde(default)]
    pub lacks: Vec<String>,
}

/// The state of a split table.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct SplitStatus {
    /// Why.
    pub cause: SplitCause,
    /// Since when. 0 if that is not known.
    pub since_ms: u64,
    /// Whether clients can use it.
    pub is_open: bool,
    /// Whether it has split again before a rejoin had ended.
    pub has_former_copy: bool,
}

impl SplitStatus {
    pub(super) fn of(definition: &Definition) -> Option<Self> {
        let is_open = definition.global.as_ref().filter(|global| global.is_alone())?.is_filled;
        let has_former_copy = !definition.extensions.replica.former.is_empty();
        match definition.split() {
            Some(split) => Some(Self { cause: split.cause, since_ms: split.since_ms, is_open, has_former_copy }),
            // Release 0.4 has stored no cause.
            None => (!is_open).then_some(Self { cause: SplitCause::Partial, since_ms: 0, is_open, has_former_copy }),
        }
    }
}

impl RegionStatus {
    /// This region's name. It is empty if the cluster is no region.
    pub fn region(&self) -> &str {
        self.site.as_ref().map_or("", |site| &site.region)
    }

    /// What the link to a region does for a table.
    pub fn flow(&self, table: &str, region: &str) -> Option<&FlowReport> {
        self.site.as_ref()?.link(region)?.flow(table)
    }

    /// `None` for an ordinary table.
    pub fn table(&self, name: &str) -> Option<&TableRegions> {
        self.tables.iter().find(|table| table.name == name)
    }
}

impl TableRegions {
    /// Its members beside this region.
    pub fn others(&self, own: &str) -> impl Iterator<Item = &String> {
        self.regions.keys().filter(move |region| *region != own && !self.failures.contains_key(*region))
    }

    fn of(table: &Table, peers: &[Peer], losses: u64, now_ms: u64) -> Option<Self> {
        let definition = &table.definition;
        if definition.deleting {
            return None;
        }
        let global = definition.global.as_ref()?;
        let split = SplitStatus::of(definition);
        let former = Vec::from_iter(definition.extensions.replica.former.iter().map(|former| former.id));
        if global.is_alone() && global.failures.is_empty() && split.is_none() && former.is_empty() {
            return None;
        }

        let report_key = (global.membership.id, global.membership.generation().hash);
        let mut received = BTreeMap::new();
        let mut received_percent = BTreeMap::new();
        for (region, _) in global.others() {
            let peer = peers.iter().find(|peer| peer.region == region);
            received.insert(region.to_owned(), Completeness::of(global, peer, losses, now_ms));
            if let Some(percent) = peer.and_then(|peer| peer.progress(report_key)?.copied_percent) {
                received_percent.insert(region.to_owned(), percent);
            }
        }
        let regions = super::replicas::statuses(global).map(|(region, status)| (region.to_owned(), status.to_owned()));
        Some(Self {
            name: table.name.to_string(),
            regions: regions.collect(),
            failures: global.failures.clone(),
            checks: global.checks,
            received,
            received_percent,
            split,
            former,
            lacks: missing_safeguards(definition, now_ms),
        })
    }
}

/// See [`TableRegions::lacks`].
fn missing_safeguards(definition: &Definition, now_ms: u64) -> Vec<String> {
    let mut missing = Vec::new();
    if definition.extensions.replica.is_rebuilt && now_ms < definition.created_ms + REBUILT_MS {
        if definition.recovery_days.is_none() {
            missing.push("recovery".to_owned());
        }
        if !definition.deletion_protection_enabled {
            missing.push("deletion protection".to_owned());
        }
    }
    missing
}

/// Reads the status.
pub async fn status(database: &Database, backend: &dyn Backend) -> Result<RegionStatus> {
    let site = super::site(backend).await?;
    let now_ms = approximate_now_ms(backend);
    if site.is_none() {
        return Ok(RegionStatus { now_ms, ..RegionStatus::default() });
    }
    let peers = super::peers(backend).await?;
    let tables = database.catalog.read_all(backend).await?;
    let tables = tables.iter().filter_map(|table| TableRegions::of(table, &peers, backend.losses(), now_ms)).collect();
    Ok(RegionStatus { site, now_ms, peers: peers.into_iter().map(|peer| peer.region).collect(), tables })
}
