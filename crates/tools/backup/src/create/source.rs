//! The cluster's side of a run: reads pages, counts their records, and notices datasets that are deleted meanwhile.

use std::{collections::BTreeSet, time::Duration};

use dynamo_client::Code;
use dynamo_wire::v1::{Coverage, DescribeDatasetsResponse, PossibleLoss, ScanRequest, ScanResponse};
use parking_lot::Mutex;
use prost::Message;

use crate::{
    Cluster, DatasetSummary, Error, Label, Summary, Traffic,
    cluster::{ClusterIdentity, check_page, new_scan},
    dataset::enumerate,
    error::{Result, refuse},
    format::manifest::Manifest,
};

/// A node may learn of a new or deleted bucket late. A scan waits so often and so long for that.
const GOSSIP_ROUNDS: u32 = 20;
const GOSSIP_PAUSE: Duration = Duration::from_millis(500);

pub(super) struct Source<'a> {
    pub summary: &'a Summary,
    cluster: &'a dyn Cluster,
    coverage: Coverage,
    scan: u64,
    seen: Mutex<Seen>,
}

#[derive(Default)]
struct Seen {
    /// The summary's datasets with their counts so far. `None` for one that was deleted.
    datasets: Vec<Option<DatasetSummary>>,
    partial: bool,
    /// The nodes that may have keys of buckets, and did not answer for some page.
    missing_nodes: BTreeSet<String>,
    traffic: Traffic,
}

/// The datasets of one group.
pub(super) struct Members {
    pub names: Vec<String>,
    /// Their indexes in the summary.
    indexes: Vec<usize>,
}

impl<'a> Source<'a> {
    pub fn new(cluster: &'a dyn Cluster, summary: &'a Summary, coverage: Coverage) -> Self {
        let seen = Seen { datasets: summary.datasets.iter().cloned().map(Some).collect(), ..Seen::default() };
        Self { summary, cluster, coverage, scan: new_scan(), seen: Mutex::new(seen) }
    }

    pub fn members(&self, group: &str) -> Members {
        let members = self.summary.datasets.iter().enumerate().filter(|(_, dataset)| dataset.group() == group);
        let (indexes, names) = members.map(|(index, dataset)| (index, dataset.name.clone())).unzip();
        Members { names, indexes }
    }

    /// A page of those members that still exist. The dataset of a record is an index into all members.
    pub async fn scan(&self, members: &Members, request: ScanRequest) -> Result<ScanResponse> {
        let mut rounds = 0;
        loop {
            let asked = self.existing(members);
            match self.scan_once(members, &asked, request.clone()).await {
                Err(Error::Cluster(error)) if error.code == Code::UnknownBucket && rounds < GOSSIP_ROUNDS => {}
                page => return page,
            }
            self.forget_deleted(&self.cluster.describe(self.coverage).await?);
            if self.existing(members) == asked {
                rounds += 1;
                tokio::time::sleep(GOSSIP_PAUSE).await;
            }
        }
    }

    fn existing(&self, members: &Members) -> Vec<usize> {
        let seen = self.seen.lock();
        (0..members.indexes.len()).filter(|member| seen.datasets[members.indexes[*member]].is_some()).collect()
    }

    async fn scan_once(&self, members: &Members, asked: &[usize], request: ScanRequest) -> Result<ScanResponse> {
        if asked.is_empty() {
            return Ok(ScanResponse::default());
        }
        let datasets =
            asked.iter().map(|member| self.summary.datasets[members.indexes[*member]].to_dataset()).collect();
        let request = ScanRequest { scan: self.scan, coverage: self.coverage.into(), datasets, ..request };
        let after = request.after.clone();
        let sent_bytes = request.encoded_len();
        let mut page = self.cluster.scan(request).await?;
        check_page(&page, &after, asked.len())?;
        let mut seen = self.seen.lock();
        seen.traffic.sent_bytes += sent_bytes as u64;
        seen.traffic.received_bytes += page.encoded_len() as u64;
        seen.partial |= page.partial;
        seen.missing_nodes.extend(page.missing_nodes.iter().cloned());
        page.records.iter_mut().for_each(|record| record.dataset = asked[record.dataset as usize] as u32);
        Ok(page)
    }

    fn forget_deleted(&self, description: &DescribeDatasetsResponse) {
        let identity = |dataset: &DatasetSummary| (dataset.group(), dataset.name.clone());
        let existing = description.datasets.iter().filter_map(DatasetSummary::of);
        let existing = BTreeSet::from_iter(existing.map(|dataset| identity(&dataset)));
        // A partial description may lack datasets that exist.
        for dataset in self.seen.lock().datasets.iter_mut().filter(|_| !description.partial) {
            dataset.take_if(|dataset| !existing.contains(&identity(dataset)));
        }
    }

    /// Counts records, each given by its member and its size.
    pub fn count(&self, members: &Members, records: impl Iterator<Item = (usize, u64)>) {
        let mut seen = self.seen.lock();
        for (member, bytes) in records {
            if let Some(dataset) = &mut seen.datasets[members.indexes[member]] {
                dataset.keys += 1;
                dataset.bytes += bytes;
            }
        }
    }

    pub fn traffic(&self) -> Traffic {
        self.seen.lock().traffic
    }

    /// Puts the counts into the manifest, and returns warnings. Leaves out the datasets that were deleted meanwhile:
    /// the scan may have seen half of one, and that must not become its last good backup.
    pub async fn conclude(&self, Manifest { summary, groups }: &mut Manifest) -> Result<Vec<String>> {
        let description = self.cluster.describe(self.coverage).await?;
        let present = ClusterIdentity::of(&description);
        if present != summary.identity() && !description.partial {
            refuse!(
                OtherCluster,
                "another cluster ({present}) has replaced {} during the backup: no backup was made, and earlier ones \
                 are intact; restore the new cluster if the old one has lost its disks",
                summary.identity()
            );
        }
        let loss = check_loss(&description, self.coverage)?;
        self.forget_deleted(&description);
        let seen = self.seen.lock();
        let mut warnings = Vec::new();
        let deleted = summary.labels().into_iter().zip(&seen.datasets).filter(|(_, now)| now.is_none());
        let deleted = enumerate(&Vec::from_iter(deleted.map(|(label, _)| label)));
        summary.datasets = seen.datasets.iter().flatten().cloned().collect();
        summary.partial |= seen.partial || loss.is_some();
        if !summary.partial && !seen.missing_nodes.is_empty() {
            // The W copies of a sloppy write can become one, and that may be on a missing node.
            let sloppy = summary.datasets.iter().filter(|dataset| dataset.is_sloppy());
            summary.partial_buckets = sloppy.map(|dataset| dataset.name.clone()).collect();
            summary.partial = !summary.partial_buckets.is_empty();
        }
        groups.retain(|group| !summary.members(&group.name).is_empty());
        if groups.is_empty() && !deleted.is_empty() {
            return Err(Error::Failed(format!(
                "all selected data was deleted meanwhile ({deleted}): no backup was made; earlier ones are intact"
            )));
        }
        if !deleted.is_empty() {
            warnings.push(format!("the backup leaves out what was deleted while it ran: {deleted}"));
        }
        if summary.everything && !description.closed.is_empty() {
            let closed = enumerate(&Vec::from_iter(description.closed.iter().map(Label::of)));
            warnings.push(format!(
                "the backup leaves out what this region has closed: {closed}; see `dynamo region status`"
            ));
        }
        if summary.everything && !description.unfilled.is_empty() {
            let tables = description.unfilled.join(", ");
            warnings.push(format!("the backup leaves out the tables that are not restored or imported yet: {tables}"));
        }
        if let Some(PossibleLoss { id, summary, .. }) = loss {
            warnings
                .push(format!("the backup is partial, because the cluster reports the possible loss {id}: {summary}"));
        } else if summary.partial {
            let nodes = Vec::from_iter(seen.missing_nodes.iter().map(String::as_str)).join(", ");
            let nodes = if nodes.is_empty() { "some nodes" } else { &nodes };
            let affected = if summary.is_best_effort() { "it" } else { "its sloppy buckets" };
            warnings.push(format!(
                "the backup is partial: {nodes} did not answer, so {affected} may lack acknowledged writes; make \
                 another one when the nodes are back"
            ));
        }
        Ok(warnings)
    }
}

/// The cluster's possible loss, if it concerns data. A backup of such a cluster must not count as good: it would
/// displace those that still have the lost writes.
pub(super) fn check_loss(description: &DescribeDatasetsResponse, coverage: Coverage) -> Result<Option<&PossibleLoss>> {
    let loss = description.possible_loss.as_ref().filter(|loss| !loss.partitions.is_empty());
    if let Some(PossibleLoss { id, summary, .. }) = loss.filter(|_| coverage != Coverage::BestEffort) {
        refuse!(
            Incomplete,
            "the cluster reports the possible loss {id} ({summary}): no backup was made, and earlier ones are intact; \
             restore what you need and run `dynamo accept-loss`, or save what is left with --best-effort"
        );
    }
    Ok(loss)
}
