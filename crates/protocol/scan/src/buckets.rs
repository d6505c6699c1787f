//! Coordinates one page of a scan of buckets. It reads [rounds](crate::round) until the page is full enough.

use std::{collections::BTreeMap, sync::Arc};

use bytes::Bytes;
use dynamo_bucket_requests::{NodeContext, Refused, buckets::BucketSettings, types};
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
    /// Send all these requests at once, and wait until each has a response or has failed. One may be for this node.
    Request(Vec<(NodeId, NodeScanRequest)>),
    /// Answer the client, and make no further step.
    Done(Result<ScanResponse, Refused>),
}

/// One page of a scan of buckets. A bucket that is a table needs a [`TableScan`](crate::TableScan).
pub struct BucketScan {
    page: Page,
    /// By the name under which the bucket's keys are stored.
    buckets: BTreeMap<Bytes, ScannedBucket>,
    /// The round that waits for responses.
    round: Option<Round>,
    bytes_read: usize,
}

struct ScannedBucket {
    /// Its index among the request's datasets.
    dataset: u32,
    settings: Arc<BucketSettings>,
}

impl BucketScan {
    /// Checks a request.
    pub fn new(request: ScanRequest, limits: Limits, node: &impl NodeContext) -> Result<Self, Refused> {
        let mut buckets = BTreeMap::new();
        for (index, dataset) in (0..).zip(&request.datasets) {
            let settings = dataset.bucket().map(|bucket| node.bucket(&bucket.name)).transpose()?;
            let Some(settings) = settings.filter(|settings| !settings.table) else {
                return Err(invalid(format!("{:?} is a table", dataset.name()), "scan each table by itself"));
            };
            let stored_name = Bytes::copy_from_slice(settings.stored_name().as_bytes());
            if buckets.insert(stored_name, ScannedBucket { dataset: index, settings }).is_some() {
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
        node: &impl NodeContext,
    ) -> Step {
        loop {
            let mut round = self.round.take().unwrap_or_else(|| self.begin_round(surveys, node));
            let survey = surveys.of(self.page.request.scan, round.epoch);
            round.on_responses(std::mem::take(&mut responses), survey, node.now_us());
            // All responses for a range must be of one epoch, or the merge could bring back a collected key.
            if round.is_outdated {
                let message = "the ring has changed during the scan: the page was not read; ask for it again";
                return Step::Done(Err(Refused::new(ErrorCode::NotReady, message)));
            }

            let is_partial = round.missing.len() > round.needed.missing_max;
            let is_acceptable = !is_partial || round.needed.best_effort;
            if is_acceptable && let Some(requests) = round.next_requests(node.now_us()) {
                self.round = Some(round);
                return Step::Request(requests);
            }

            let missing = round.missing.iter().map(|id| name_of(*id, node)).collect();
            if !is_acceptable || !round.has_states {
                // The client will ask again, and the nodes that were left out may be back by then.
                survey.clear_backoffs();
                return Step::Done(Err(self.too_few_nodes(missing)));
            }
            self.page.note_missing(missing, is_partial);
            if let Some(response) = self.end_round(&round, node) {
                return Step::Done(Ok(response));
            }
        }
    }

    fn begin_round(&self, surveys: &mut Surveys, node: &impl NodeContext) -> Round {
        let request = &self.page.request;
        let range = Range {
            after: request.after.clone(),
            until: if request.until.is_empty() { None } else { Some(request.until.clone()) },
            buckets: self.buckets.keys().cloned().collect(),
            prefix: request.prefix.clone(),
            bytes: self.page.bytes_left(),
        };
        let settings = self.buckets.values().map(|bucket| bucket.settings.as_ref());
        let needed = Needed::new(settings, request.coverage(), node.ring());
        let survey = surveys.of(request.scan, node.ring().epoch());
        Round::new(self.page.partition, range, needed, survey, node)
    }

    /// Adds the round's records to the page. Returns the response if the page ends here.
    fn end_round(&mut self, round: &Round, node: &impl NodeContext) -> Option<ScanResponse> {
        let range = &round.merge.range;
        // A range that was cut short has used up its bytes, even if it had only keys of other buckets.
        let was_cut = range.until.as_ref().is_some_and(|until| *until != self.page.request.until);
        self.bytes_read += if was_cut { round.merge.bytes.max(range.bytes as usize) } else { round.merge.bytes };

        let mut last_key: Option<&Bytes> = None;
        for states in round.merge.states() {
            if self.page.bytes_left() == 0 {
                return self.page.advance(last_key.cloned());
            }
            if let Some(record) = self.record_of(states, node) {
                self.page.push(record);
            }
            last_key = Some(states.key.as_bytes());
        }
        self.page.advance(range.until.clone())
    }

    /// Merges the states of a key into the record that a client gets.
    fn record_of(&self, states: &States, node: &impl NodeContext) -> Option<Record> {
        let parts = states.key.parts();
        let ScannedBucket { dataset, settings } = self.buckets.get(&parts.bucket)?;
        let set = states.merged(settings.mode);
        let mut record = Record { dataset: *dataset, key: parts.key, ..Record::default() };
        match settings.data_type {
            None => record.values.extend(set.values().into_iter().cloned()),
            Some(_) if set.is_deleted() => return None,
            Some(data_type) => record.values.push(types::value_of(data_type, &set).encode()),
        }
        if self.page.request.without_values {
            record.context = types::context_of(settings, &record.key, &set, node).into();
        }
        Some(record)
    }

    fn too_few_nodes(&self, mut missing: Vec<String>) -> Refused {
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

/// A node's name, or its id if it has left the ring.
fn name_of(id: NodeId, node: &impl NodeContext) -> String {
    node.ring().member(id).map_or_else(|| id.to_string(), |member| member.name.clone())
}
