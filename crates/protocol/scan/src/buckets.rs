//! Coordinates one page of a scan of buckets. It reads [rounds](crate::round) until the page is full enough.

use std::{collections::BTreeMap, sync::Arc};

use bytes::Bytes;
use dynamo_bucket_requests::{Refused, Surroundings, buckets::BucketSettings};
use dynamo_ring::NodeId;
use dynamo_store::RecordKey;
use dynamo_wire::v1::{ErrorCode, Record, ScanRequest, ScanResponse};

use crate::{
    Limits, NodeScanRequest, NodeScanResponse, Range, Surveys,
    coverage::Needed,
    merge::States,
    page::{Page, invalid},
    round::Round,
};

/// What the driver of a [`BucketScan`] does next.
#[derive(Debug)]
pub enum Step {
    /// It asks all these nodes at once, and waits until each has answered or failed. This node may be one of them.
    Request(Vec<(NodeId, NodeScanRequest)>),
    /// It answers the client, and makes no further step.
    Done(Result<ScanResponse, Refused>),
}

/// One page of a scan of buckets that are no tables.
pub struct BucketScan {
    page: Page,
    /// By stored name: the index among the request's datasets, and the settings.
    buckets: BTreeMap<Bytes, (u32, Arc<BucketSettings>)>,
    round: Option<(Round, Needed)>,
    bytes_read: usize,
}

impl BucketScan {
    /// Checks a request.
    pub fn new(request: ScanRequest, limits: Limits, node: &impl Surroundings) -> Result<Self, Refused> {
        let mut buckets = BTreeMap::new();
        for (index, dataset) in (0..).zip(&request.datasets) {
            let bucket = dataset.bucket().map(|bucket| node.bucket(&bucket.name)).transpose()?;
            let Some(bucket) = bucket.filter(|bucket| !bucket.table) else {
                return Err(invalid(format!("{:?} is a table", dataset.name()), "scan each table by itself"));
            };
            if buckets.insert(Bytes::copy_from_slice(bucket.stored_name().as_bytes()), (index, bucket)).is_some() {
                return Err(invalid(format!("the scan names bucket {:?} twice", dataset.name()), "name it once"));
            }
        }
        let partition = request.partition;
        let is_cursor =
            |bytes: &[u8]| RecordKey::decode(bytes).is_ok_and(|key| u32::from(key.partition().0) == partition);
        Ok(Self { page: Page::new(request, is_cursor, limits, node)?, buckets, round: None, bytes_read: 0 })
    }

    /// About how many bytes one replica has read for the page so far.
    pub fn bytes_read(&self) -> usize {
        self.bytes_read
    }

    /// Takes the responses to the last step's requests: none at first. `None` stands for a call that failed.
    pub fn step(
        &mut self,
        mut responses: Vec<(NodeId, Option<NodeScanResponse>)>,
        surveys: &mut Surveys,
        node: &impl Surroundings,
    ) -> Step {
        loop {
            let (mut round, needed) = self.round.take().unwrap_or_else(|| self.begin_round(surveys, node));
            let survey = surveys.of(self.page.request.scan, round.epoch);
            round.on_responses(std::mem::take(&mut responses), survey, node.now_us());
            if round.outdated {
                let message = "the ring has changed during the scan: the page was not read; ask for it again";
                return Step::Done(Err(Refused::new(ErrorCode::NotReady, message)));
            }
            let partial = round.missing.len() > needed.missing_max;
            let acceptable = !partial || needed.best_effort;
            if acceptable && let Some(requests) = round.ask(node.now_us()) {
                self.round = Some((round, needed));
                return Step::Request(requests);
            }
            let missing = round.missing.iter().map(|id| name_of(*id, node)).collect();
            if !acceptable || !round.has_states {
                survey.end_rests();
                return Step::Done(Err(self.too_few(missing)));
            }
            self.page.note_missing(missing, partial);
            if let Some(response) = self.end_round(&round, node) {
                return Step::Done(Ok(response));
            }
        }
    }

    fn begin_round(&self, surveys: &mut Surveys, node: &impl Surroundings) -> (Round, Needed) {
        let request = &self.page.request;
        let range = Range {
            after: request.after.clone(),
            until: Some(request.until.clone()).filter(|until| !until.is_empty()),
            buckets: self.buckets.keys().cloned().collect(),
            prefix: request.prefix.clone(),
            bytes: self.page.room(),
        };
        let needed = Needed::new(self.buckets.values().map(|(_, bucket)| &**bucket), request.coverage(), node.ring());
        let survey = surveys.of(request.scan, node.ring().epoch());
        (Round::new(self.page.partition, range, needed, survey, node), needed)
    }

    fn end_round(&mut self, round: &Round, node: &impl Surroundings) -> Option<ScanResponse> {
        let Range { until, bytes, .. } = &round.merge.range;
        // A range that was cut short has used up its bytes, even if it had only keys of other buckets.
        let was_cut = until.as_ref().is_some_and(|until| *until != self.page.request.until);
        self.bytes_read += round.merge.bytes.max(if was_cut { *bytes as usize } else { 0 });
        let mut last: Option<&Bytes> = None;
        for states in round.merge.states() {
            if self.page.room() == 0 {
                return self.page.advance(last.cloned());
            }
            if let Some(record) = self.record_of(states, node) {
                self.page.push(record);
            }
            last = Some(states.key.as_bytes());
        }
        self.page.advance(until.clone())
    }

    fn record_of(&self, states: &States, node: &impl Surroundings) -> Option<Record> {
        let parts = states.key.parts();
        let (dataset, bucket) = self.buckets.get(&parts.bucket)?;
        let set = states.merged(bucket.mode);
        let mut record = Record { dataset: *dataset, key: parts.key, ..Record::default() };
        match bucket.data_type {
            None => record.values.extend(set.values().into_iter().cloned()),
            Some(_) if set.is_deleted() => return None,
            Some(data_type) => record.values.push(dynamo_bucket_requests::types::value_of(data_type, &set).encode()),
        }
        if self.page.request.without_values {
            record.context = dynamo_bucket_requests::types::context_of(bucket, &record.key, &set, node).into();
        }
        Some(record)
    }

    fn too_few(&self, mut missing: Vec<String>) -> Refused {
        missing.sort();
        let message = format!(
            "partition {} may have acknowledged writes only on nodes that are down, being filled or changing their \
             ring ({}): the page was not read; start these nodes, or wait for them",
            self.page.partition,
            missing.join(", ")
        );
        Refused::new(ErrorCode::NotEnoughReplicas, message)
    }
}

/// The ring has no names for the nodes that have left it.
fn name_of(id: NodeId, node: &impl Surroundings) -> String {
    node.ring().member(id).map_or_else(|| id.to_string(), |member| member.name.clone())
}
