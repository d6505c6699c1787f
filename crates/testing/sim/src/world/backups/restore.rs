//! Drives the restore of one key, and records its writes for the checkers.
//!
//! The checkers know a write by its value. So each put gets a new value on its way to the node, and each value that is
//! read is turned back into the one in the backup.

use bytes::Bytes;
use dynamo_bucket_requests::{ClientRequest, ClientResponse, NodeContext, Refused};
use dynamo_item::codec::Codec;
use dynamo_ring::NodeId;
use dynamo_scan::{NodeScanResponse, Restore, RestoreStep, Stored, Vacancy, record_key_of};
use dynamo_wire::v1::{ErrorCode, Record};

use super::{BackupEvent, Job, RESTORE_CLIENT, TIMEOUT_US, Work, pages::PEER_TIMEOUT_US};
use crate::{
    backup_plan::Winner,
    coverage::cover,
    history::{Guarantee, Restored, WriteId, WriteOutcome, WriteRecord, value_of},
    known_bad::{BadBackup, KnownBad},
    message::{self, About},
    node::SimHost,
    world::{World, id_of, say},
};

/// A key that is being restored.
pub(super) struct KeyRestore {
    restore: Restore,
    about: About,
    began_us: u64,
    /// The writes that its read has found.
    seen: Vec<WriteId>,
    /// The context that its last write has returned.
    written: Option<Bytes>,
}

/// A key whose replicas are asked whether it is vacant.
pub(super) struct VacancyProbe {
    key_restore: Box<KeyRestore>,
    vacancy: Vacancy,
    expected: usize,
    responses: Vec<(NodeId, Option<NodeScanResponse>)>,
}

impl World {
    pub(super) fn begin_record(&mut self, job: &mut Job, key: u16) -> Result<(), Refused> {
        let shape = self.kernel.shape.clone();
        let name = Bytes::from(shape.key(key).name.clone());
        let values = job.backup.values(&name, &[]).iter().map(|value| self.original(value)).collect();
        let record = Record { key: name, values, ..Record::default() };
        let keep_existing = job.plan.restore == Some(Winner::Cluster);
        let (node, kernel) = self.running(job.coordinator.node);
        let about = About { key, write: None };
        let began_us = kernel.now;
        let host = SimHost::new(node, kernel);
        let bucket = &shape.bucket_of(key).name;
        // A real node probes for vacancy only in large groups of keys. Here half of the restores probe each key.
        let place = record_key_of(&*host.bucket(bucket)?, &record.key, &host);
        let place = if job.plan.at_ms % 2 == 1 { place } else { None };
        let restore = Restore::new(bucket, record, keep_existing, &host)?;
        let key_restore = Box::new(KeyRestore { restore, about, began_us, seen: Vec::new(), written: None });
        match Vacancy::new(place.as_slice(), &host) {
            None => self.step_restore(job, key_restore, None),
            Some((vacancy, requests)) => {
                let probe = VacancyProbe { key_restore, vacancy, expected: requests.len(), responses: Vec::new() };
                self.next_call(job, PEER_TIMEOUT_US, BackupEvent::Timeout);
                self.send_scan_requests(job, requests, 0);
                job.work = Some(Work::Vacancy(Box::new(probe)));
            }
        }
        Ok(())
    }

    pub(super) fn on_probe_response(
        &mut self,
        job: &mut Job,
        mut probe: Box<VacancyProbe>,
        from: u8,
        response: Option<Bytes>,
    ) {
        let response = response.map(|bytes| NodeScanResponse::decode(bytes).expect("a node has encoded it"));
        probe.responses.push((id_of(from), response));
        if probe.responses.len() == probe.expected {
            return self.end_probe(job, *probe);
        }
        job.work = Some(Work::Vacancy(probe));
    }

    pub(super) fn end_probe(
        &mut self,
        job: &mut Job,
        VacancyProbe { key_restore, vacancy, responses, .. }: VacancyProbe,
    ) {
        let is_vacant = vacancy.vacant(&responses) == [true];
        if is_vacant {
            cover!("restore.vacant");
        }
        self.step_restore(job, key_restore, is_vacant.then(Restore::nothing_found));
    }

    /// The value in the backup for which a restored value stands. Any other value stands for itself.
    fn original(&self, value: &Bytes) -> Bytes {
        self.backups.originals.get(value).unwrap_or(value).clone()
    }

    pub(super) fn on_restore_response(
        &mut self,
        job: &mut Job,
        mut key_restore: Box<KeyRestore>,
        response: message::ClientReply,
    ) {
        let message::ClientReply { response: mut reply, covered } = response;
        let About { key, write } = key_restore.about;
        match (&mut reply, write) {
            (Ok(ClientResponse::Get(found)), _) => {
                let writes = found.values.iter().filter_map(|value| self.kernel.history.write_in(key, value));
                key_restore.seen = writes.chain(covered).collect();
                for value in &mut found.values {
                    *value = self.original(value);
                }
            }
            (Ok(ClientResponse::Written { context, .. }), Some(write)) => {
                let record = &mut self.kernel.history.writes[write as usize];
                record.outcome = WriteOutcome::Acknowledged;
                record.ended_us = Some(self.kernel.now);
                if key_restore.written.replace(context.clone()).is_some() {
                    cover!("restore.siblings");
                }
            }
            _ => {}
        }
        self.step_restore(job, key_restore, Some(reply));
    }

    /// Gives the restore its last response, and sends its next request.
    fn step_restore(
        &mut self,
        job: &mut Job,
        mut key_restore: Box<KeyRestore>,
        response: Option<dynamo_bucket_requests::ClientResult>,
    ) {
        let mut request = match key_restore.restore.step(response) {
            RestoreStep::Request(request) => request,
            RestoreStep::Done(result) => return self.record_ended(job, &key_restore, result),
        };
        match &mut request {
            ClientRequest::Put(put) => {
                match (self.kernel.known_bad, &key_restore.written) {
                    (Some(KnownBad::Backup(BadBackup::RestoreWithoutContext)), _) => put.context.clear(),
                    (Some(KnownBad::Backup(BadBackup::RestoreChainsContexts)), Some(last)) => {
                        put.context = last.clone()
                    }
                    _ => {}
                }
                let write = self.begin_restoring_write(&mut key_restore, false, &put.context);
                let value = value_of(write, self.kernel.shape.plan.value_bytes);
                self.backups.originals.insert(value.clone(), std::mem::replace(&mut put.value, value));
            }
            ClientRequest::Delete(delete) => {
                cover!("restore.deleted");
                self.begin_restoring_write(&mut key_restore, true, &delete.context);
            }
            ClientRequest::Get(get) if get.r == 0 => cover!("restore.read_fewer"),
            _ => {}
        }
        self.next_call(job, TIMEOUT_US, BackupEvent::Timeout);
        let about = key_restore.about;
        let (node, kernel) = self.running(job.coordinator.node);
        say!(
            kernel,
            "restore {} begins {about} at node-{}, having seen {:?}",
            job.backup.id,
            node.me,
            key_restore.seen
        );
        node.on_client(message::ClientRequest { client: RESTORE_CLIENT, attempt: job.call, about, request }, kernel);
        job.work = Some(Work::Record(key_restore));
    }

    fn begin_restoring_write(&mut self, key_restore: &mut KeyRestore, delete: bool, context: &Bytes) -> WriteId {
        let write = self.kernel.history.begin_write(WriteRecord {
            client: RESTORE_CLIENT,
            key: key_restore.about.key,
            delete,
            seen: if context.is_empty() { [].into() } else { key_restore.seen[..].into() },
            began_us: self.kernel.now,
            ended_us: None,
            outcome: WriteOutcome::Unknown,
            minted: None,
            guarantee: Guarantee::None,
            refused: None,
        });
        key_restore.about.write = Some(write);
        write
    }

    /// Goes on with the next key. A key that has failed is tried again later, unless it has too many siblings.
    fn record_ended(&mut self, job: &mut Job, key_restore: &KeyRestore, result: Result<Stored, Refused>) {
        let key = key_restore.about.key;
        let began_us = key_restore.began_us;
        let ended_us = self.kernel.now;
        say!(self.kernel, "restore {} of key-{key}: {result:?}", job.backup.id);
        match result {
            Ok(Stored::Written) if job.plan.restore == Some(Winner::Backup) => {
                self.kernel.history.restored.push(Restored { key, began_us, ended_us });
            }
            Ok(Stored::Kept) => cover!("restore.kept"),
            Err(refused) if refused.code != ErrorCode::TooManySiblings => {
                job.unrestored.rotate_right(1);
                return self.try_again(job);
            }
            _ => {}
        }
        job.unrestored.pop();
        self.next_call(job, 0, BackupEvent::Next);
    }
}
