//! Drives the scan of one page at its coordinator, and carries its requests and answers. Each can be lost.

use bytes::Bytes;
use dynamo_bucket_requests::Refused;
use dynamo_item::{Error, Response, TableId, codec::Codec};
use dynamo_ring::NodeId;
use dynamo_scan::{BucketScan, Limits, NodeScanRequest, NodeScanResponse, ScanRequestKind, Served, Step, TableScan};
use dynamo_wire::v1::ScanResponse;

use super::{BackupEvent, Job, TIMEOUT_US, Work, tamper::Tamper};
use crate::{
    coverage::cover,
    known_bad::{BadBackup, KnownBad},
    network::Delivery,
    node::SimHost,
    node::TableCaller,
    table_client::TABLE,
    world::{Power, World, id_of, index_of, say},
};

/// How long a coordinator waits for its peers.
pub(super) const PEER_TIMEOUT_US: u64 = 1_000_000;
/// The longest time between a backup and its restore.
const RESTORE_AFTER_US: u64 = 3_000_000;

/// A scan of buckets that waits for responses.
pub(super) struct OpenScan {
    scan: BucketScan,
    expected: usize,
    responses: Vec<(NodeId, Option<NodeScanResponse>)>,
    tamper: Tamper,
}

impl World {
    pub(super) fn begin_page(&mut self, job: &mut Job) -> Result<(), Refused> {
        let request = job.backup.request(&job.plan, &self.kernel.shape);
        let limits = Limits { page_bytes: job.plan.page_bytes, reads: 2 };
        let (node, kernel) = self.running(job.coordinator.node);
        let tamper = Tamper::new(kernel.known_bad);
        if job.plan.buckets.is_empty() {
            let scan = TableScan::new(request, TableId::of_bucket(TABLE), limits, &SimHost::new(node, kernel))?;
            self.send_table_request(job, Box::new(scan));
        } else {
            let scan = BucketScan::new(request, limits, &SimHost::new(node, kernel))?;
            self.step_buckets(job, Box::new(OpenScan { scan, expected: 0, responses: Vec::new(), tamper }));
        }
        Ok(())
    }

    /// Gives the scan the responses that have come, and sends its next requests.
    pub(super) fn step_buckets(&mut self, job: &mut Job, mut open_scan: Box<OpenScan>) {
        let (node, kernel) = self.running(job.coordinator.node);
        let requests = match node.step_scan(&mut open_scan.scan, std::mem::take(&mut open_scan.responses), kernel) {
            Step::Request(requests) => requests,
            Step::Done(result) => return self.page_ended(job, result.map_err(|refused| refused.message)),
        };
        self.next_call(job, PEER_TIMEOUT_US, BackupEvent::Timeout);
        open_scan.expected = requests.len();
        let delay_us = open_scan.tamper.before(&requests[0].1, self);
        self.send_scan_requests(job, requests, delay_us);
        job.work = Some(Work::Buckets(open_scan));
    }

    pub(super) fn send_scan_requests(
        &mut self,
        job: &mut Job,
        requests: Vec<(NodeId, NodeScanRequest)>,
        delay_us: u64,
    ) {
        for (to, request) in requests {
            let from = job.coordinator.node;
            let to = index_of(to);
            match request.wanted {
                ScanRequestKind::Held(_) => cover!("backup.holder_read"),
                ScanRequestKind::Fetch(_) => cover!("backup.fetched"),
                _ => {}
            }
            say!(self.kernel, "backup {}: node-{from} asks node-{to}: {request:?}", job.backup.id);
            match self.kernel.powers[usize::from(to)] {
                Power::On => self.carry(job, from, to, delay_us, BackupEvent::Request(request.encode())),
                Power::Down => self.carry(job, to, from, 0, BackupEvent::Response(to, None)),
                Power::Off => {}
            }
        }
    }

    /// Sends an event over the network, where it may be lost.
    fn carry(&mut self, job: &Job, from: u8, to: u8, delay_us: u64, what: BackupEvent) {
        if from == to {
            self.kernel.backup_after(delay_us, job.call, Some(to), what);
        } else if let Delivery::Arrives { after_us, .. } = self.kernel.network.datagram(from, to) {
            self.kernel.backup_after(delay_us + after_us, job.call, Some(to), what);
        }
    }

    /// Takes a node one step further with a request. Time passes before and after its read, so its records and its ring
    /// can change in between.
    pub(super) fn respond_to_request(&mut self, job: &Job, at: u8, what: BackupEvent) {
        let (node, kernel) = self.running(at);
        let respond = |response: NodeScanResponse| BackupEvent::Response(at, Some(response.encode()));
        let next = match what {
            BackupEvent::Request(bytes) => {
                match node.serve_scan(NodeScanRequest::decode(bytes).expect("a node has encoded it"), kernel) {
                    Served::Response(response) => respond(response),
                    Served::Read(read, reading) => BackupEvent::Reads(Box::new(read), reading),
                }
            }
            BackupEvent::Reads(read, reading) => BackupEvent::HasRead(node.read_now(&read), reading),
            BackupEvent::HasRead(result, reading) => respond(node.finish_scan(reading, result, kernel)),
            _ => unreachable!("the coordinator takes all other events"),
        };
        match next {
            BackupEvent::Response(..) => self.carry(job, at, job.coordinator.node, 0, next),
            _ => kernel.backup_after(node.read_time(kernel), job.call, Some(at), next),
        }
    }

    pub(super) fn on_scan_response(
        &mut self,
        job: &mut Job,
        mut open_scan: Box<OpenScan>,
        from: u8,
        response: Option<Bytes>,
    ) {
        let reply = response.map(|bytes| NodeScanResponse::decode(bytes).expect("a node has encoded it"));
        match &reply {
            Some(NodeScanResponse::Same) => cover!("backup.same_root"),
            Some(NodeScanResponse::OtherEpoch(_)) => cover!("backup.other_epoch"),
            Some(NodeScanResponse::Found(found)) if !found.complete => cover!("backup.incomplete"),
            _ => {}
        }
        say!(self.kernel, "backup {}: node-{from} answers {reply:?}", job.backup.id);
        open_scan.responses.push((id_of(from), open_scan.tamper.answer(from, reply)));
        if open_scan.responses.len() == open_scan.expected {
            return self.step_buckets(job, open_scan);
        }
        job.work = Some(Work::Buckets(open_scan));
    }

    fn send_table_request(&mut self, job: &mut Job, scan: Box<TableScan>) {
        self.next_call(job, TIMEOUT_US, BackupEvent::Timeout);
        let (node, kernel) = self.running(job.coordinator.node);
        if !node.serves_tables() {
            return self.try_again(job);
        }
        let mut request = scan.request();
        request.consistent &= kernel.known_bad != Some(KnownBad::Backup(BadBackup::EventualTable));
        node.begin_table_request(TableCaller::Backup(job.call), request, None, kernel);
        job.work = Some(Work::Table(scan));
    }

    pub(super) fn on_table_response(
        &mut self,
        job: &mut Job,
        mut scan: Box<TableScan>,
        result: Result<Response, Error>,
    ) {
        match scan.on_result(result) {
            Some(result) => self.page_ended(job, result.map_err(|error| error.to_string())),
            None => self.send_table_request(job, scan),
        }
    }

    fn page_ended(&mut self, job: &mut Job, result: Result<ScanResponse, String>) {
        say!(self.kernel, "backup {} gets from node-{}: {result:?}", job.backup.id, job.coordinator.node);
        let Ok(page) = result else {
            cover!("backup.page_refused");
            return self.try_again(job);
        };
        job.backup.add(page, &job.plan, &mut self.kernel);
        let mut pause_us = 0;
        if job.backup.is_complete() {
            cover!("backup.finished");
            self.backups.finished.insert(job.plan.buckets.clone(), job.backup.parts.clone());
            if job.plan.restore.is_some() {
                job.unrestored = super::parts::keys(&job.plan, &self.kernel.shape).collect();
            }
            pause_us = job.rng.below(RESTORE_AFTER_US);
        }
        self.next_call(job, pause_us, BackupEvent::Next);
    }
}
