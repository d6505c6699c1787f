//! The cluster's side of a run: reads pages, counts their records, and notices datasets that are deleted meanwhile.

use std::{collections::BTreeSet, time::Duration};

use dynamo_client::Code;
use dynamo_wire::v1::{Coverage, DescribeDatasetsResponse, PossibleLoss, ScanRequest, ScanResponse};
use parking_lot::Mutex;
use prost::Message;

use crate::{
    Cluster, DatasetSummary, Error, Label, Summary, Traffic,
    cluster::{check_page, identity_of, new_scan},
    dataset::list_labels,
    error::{Result, refuse},
    format::manifest::Manifest,
};

/// A node may learn late of a new or deleted bucket. A scan waits for that up to ten seconds.
const GOSSIP_ROUNDS: u32 = 20;
const GOSSIP_PAUSE: Duration = Duration::from_millis(500);

pub(super) struct Source<'a> {
    pub summary: &'a Summary,
    cluster: &'a dyn Cluster,
    coverage: Coverage,
    scan: u64,
    observations: Mutex<Observations>,
}

/// What the pages have shown so far.
#[derive(Default)]
struct Observations {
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
        let observations =
            Observations { datasets: summary.datasets.iter().cloned().map(Some).collect(), ..Observations::default() };
        Self { summary, cluster, coverage, scan: new_scan(), observations: Mutex::new(observations) }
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
            let existing_members = self.existing(members);
            match self.scan_once(members, &existing_members, request.clone()).await {
                Err(Error::Cluster(error)) if error.code == Code::UnknownBucket && rounds < GOSSIP_ROUNDS => {}
                page => return page,
            }
            // Either a member was deleted, and the next attempt leaves it out, or the node has not heard of it yet.
            self.forget_deleted(&self.cluster.describe(self.coverage).await?);
            if self.existing(members) == existing_members {
                rounds += 1;
                tokio::time::sleep(GOSSIP_PAUSE).await;
            }
        }
    }

    /// The indexes of the members that were not deleted.
    fn existing(&self, members: &Members) -> Vec<usize> {
        let observations = self.observations.lock();
        (0..members.indexes.len()).filter(|member| observations.datasets[members.indexes[*member]].is_some()).collect()
    }

    async fn scan_once(
        &self,
        members: &Members,
        existing_members: &[usize],
        request: ScanRequest,
    ) -> Result<ScanResponse> {
        if existing_members.is_empty() {
            return Ok(ScanResponse::default());
        }
        let datasets = existing_members
            .iter()
            .map(|member| self.summary.datasets[members.indexes[*member]].to_dataset())
            .collect();
        let request = ScanRequest { scan: self.scan, coverage: self.coverage.into(), datasets, ..request };
        let after = request.after.clone();
        let sent_bytes = request.encoded_len();
        let mut page = self.cluster.scan(request).await?;
        check_page(&page, &after, existing_members.len())?;
        let mut observations = self.observations.lock();
        observations.traffic.sent_bytes += sent_bytes as u64;
        observations.traffic.received_bytes += page.encoded_len() as u64;
        observations.partial |= page.partial;
        observations.missing_nodes.extend(page.missing_nodes.iter().cloned());
        for record in &mut page.records {
            record.dataset = existing_members[record.dataset as usize] as u32;
        }
        Ok(page)
    }

    fn forget_deleted(&self, description: &DescribeDatasetsResponse) {
        // A partial description may lack datasets that exist.
        if description.partial {
            return;
        }
        let identity = |dataset: &DatasetSummary| (dataset.group(), dataset.name.clone());
        let existing = description.datasets.iter().filter_map(DatasetSummary::of);
        let existing = BTreeSet::from_iter(existing.map(|dataset| identity(&dataset)));
        for dataset in &mut self.observations.lock().datasets {
            dataset.take_if(|dataset| !existing.contains(&identity(dataset)));
        }
    }

    /// Counts records, each given by its member and its size.
    pub fn count(&self, members: &Members, records: impl Iterator<Item = (usize, u64)>) {
        let mut observations = self.observations.lock();
        for (member, bytes) in records {
            if let Some(dataset) = &mut observations.datasets[members.indexes[member]] {
                dataset.keys += 1;
                dataset.bytes += bytes;
            }
        }
    }

    pub fn traffic(&self) -> Traffic {
        self.observations.lock().traffic
    }

    /// Puts the counts into the manifest, and returns warnings. Leaves out the datasets that were deleted meanwhile:
    /// the scan may have seen half of one, and that must not become its last good backup.
    pub async fn conclude(&self, Manifest { summary, groups }: &mut Manifest) -> Result<Vec<String>> {
        let description = self.cluster.describe(self.coverage).await?;
        let present = identity_of(&description);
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
        let observations = self.observations.lock();
        let deleted = summary.labels().into_iter().zip(&observations.datasets).filter(|(_, now)| now.is_none());
        let deleted = list_labels(&Vec::from_iter(deleted.map(|(label, _)| label)));
        summary.datasets = observations.datasets.iter().flatten().cloned().collect();
        summary.partial |= observations.partial || loss.is_some();
        if !summary.partial && !observations.missing_nodes.is_empty() {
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
        let mut warnings = Vec::new();
        if !deleted.is_empty() {
            warnings.push(format!("the backup leaves out what was deleted while it ran: {deleted}"));
        }
        if summary.everything {
            warnings.extend(left_out_warnings(&description));
        }
        if let Some(PossibleLoss { id, summary, .. }) = loss {
            warnings
                .push(format!("the backup is partial, because the cluster reports the possible loss {id}: {summary}"));
        } else if summary.partial {
            warnings.push(missing_nodes_warning(summary, &observations.missing_nodes));
        }
        Ok(warnings)
    }
}

/// The datasets that even a backup of everything leaves out.
fn left_out_warnings(description: &DescribeDatasetsResponse) -> Vec<String> {
    let mut warnings = Vec::new();
    if !description.closed.is_empty() {
        let closed = list_labels(&Vec::from_iter(description.closed.iter().map(Label::of)));
        warnings
            .push(format!("the backup leaves out what this region has closed: {closed}; see `dynamo region status`"));
    }
    if !description.unfilled.is_empty() {
        let tables = description.unfilled.join(", ");
        warnings.push(format!("the backup leaves out the tables that are not restored or imported yet: {tables}"));
    }
    warnings
}

fn missing_nodes_warning(summary: &Summary, missing_nodes: &BTreeSet<String>) -> String {
    let nodes = Vec::from_iter(missing_nodes.iter().map(String::as_str)).join(", ");
    let nodes = if nodes.is_empty() { "some nodes" } else { &nodes };
    let affected = if summary.is_best_effort() { "it" } else { "its sloppy buckets" };
    format!(
        "the backup is partial: {nodes} did not answer, so {affected} may lack acknowledged writes; make another one \
         when the nodes are back"
    )
}

/// The cluster's possible loss, if it concerns data. A backup of such a cluster must not count as good: it would
/// displace those that still have the lost writes.
pub(super) fn check_loss(description: &DescribeDatasetsResponse, coverage: Coverage) -> Result<Option<&PossibleLoss>> {
    let loss = description.possible_loss.as_ref().filter(|loss| !loss.partitions.is_empty());
    if coverage != Coverage::BestEffort
        && let Some(PossibleLoss { id, summary, .. }) = loss
    {
        refuse!(
            Incomplete,
            "the cluster reports the possible loss {id} ({summary}): no backup was made, and earlier ones are intact; \
             restore what you need and run `dynamo accept-loss`, or save what is left with --best-effort"
        );
    }
    Ok(loss)
}
