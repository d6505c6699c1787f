//! Drives the restore of one key, and records its writes for the checkers.
//!
//! The checkers know a write by its value. So each put gets a new value on its way to the node, and each value that is
//! read is turned back into the one in the backup.

use bytes::Bytes;
use dynamo_bucket_requests::{ClientRequest, ClientResponse, Refused, Surroundings};
use dynamo_item::codec::Codec;
use dynamo_ring::NodeId;
use dynamo_scan::{NodeScanResponse, Restore, RestoreStep, Stored, Vacancy, place_of};
use dynamo_wire::v1::{ErrorCode, Record};

use super::{BackupEvent, Job, RESTORE_CLIENT, TIMEOUT_US, Work, pages::ASK_US};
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
pub(super) struct Storing {
    restore: Restore,
    about: About,
    began_us: u64,
    /// The writes that its read has found.
    seen: Vec<WriteId>,
    /// The context that its last write has returned.
    written: Option<Bytes>,
}

/// A key whose replicas are asked whether it is vacant.
pub(super) struct Probing {
    storing: Box<Storing>,
    vacancy: Vacancy,
    asked: usize,
    responses: Vec<(NodeId, Option<NodeScanResponse>)>,
}

impl World {
    pub(super) fn begin_record(&mut self, job: &mut Job, key: u16) -> Result<(), Refused> {
        let shape = self.kernel.shape.clone();
        let name = Bytes::from(shape.key(key).name.clone());
        let values = job.backup.values(&name, &[]).iter().map(|value| self.original(value)).collect();
        let record = Record { key: name, values, ..Record::default() };
        let keep_existing = job.plan.restore == Some(Winner::Cluster);
        let (node, kernel) = self.running(job.coordinator.0);
        let about = About { key, write: None };
        let began_us = kernel.now;
        let host = SimHost::new(node, kernel);
        let bucket = &shape.bucket_of(key).name;
        // A node asks for large groups only. Here half of the restores ask for each key.
        let place = place_of(&*host.bucket(bucket)?, &record.key, &host).filter(|_| job.plan.at_ms % 2 == 1);
        let restore = Restore::new(bucket, record, keep_existing, &host)?;
        let storing = Box::new(Storing { restore, about, began_us, seen: Vec::new(), written: None });
        match Vacancy::new(place.as_slice(), &host) {
            None => self.step_restore(job, storing, None),
            Some((vacancy, requests)) => {
                let probing = Probing { storing, vacancy, asked: requests.len(), responses: Vec::new() };
                self.next_call(job, ASK_US, BackupEvent::Timeout);
                self.ask_all(job, requests, 0);
                job.work = Some(Work::Vacancy(Box::new(probing)));
            }
        }
        Ok(())
    }

    pub(super) fn probe_answered(
        &mut self,
        job: &mut Job,
        mut probing: Box<Probing>,
        from: u8,
        response: Option<Bytes>,
    ) {
        probing
            .responses
            .push((id_of(from), response.map(|bytes| NodeScanResponse::decode(bytes).expect("a node has encoded it"))));
        if probing.responses.len() == probing.asked {
            return self.end_probing(job, *probing);
        }
        job.work = Some(Work::Vacancy(probing));
    }

    pub(super) fn end_probing(&mut self, job: &mut Job, Probing { storing, vacancy, responses, .. }: Probing) {
        let is_vacant = vacancy.vacant(&responses) == [true];
        if is_vacant {
            cover!("restore.vacant");
        }
        self.step_restore(job, storing, is_vacant.then(Restore::nothing_found));
    }

    fn original(&self, value: &Bytes) -> Bytes {
        self.backups.originals.get(value).unwrap_or(value).clone()
    }

    pub(super) fn restore_answered(
        &mut self,
        job: &mut Job,
        mut storing: Box<Storing>,
        response: message::ClientReply,
    ) {
        let message::ClientReply { response: mut reply, covered } = response;
        let About { key, write } = storing.about;
        match (&mut reply, write) {
            (Ok(ClientResponse::Get(found)), _) => {
                let writes = found.values.iter().filter_map(|value| self.kernel.history.write_in(key, value));
                storing.seen = writes.chain(covered).collect();
                found.values.iter_mut().for_each(|value| *value = self.original(value));
            }
            (Ok(ClientResponse::Written { context, .. }), Some(write)) => {
                let record = &mut self.kernel.history.writes[write as usize];
                record.outcome = WriteOutcome::Acknowledged;
                record.ended_us = Some(self.kernel.now);
                if storing.written.replace(context.clone()).is_some() {
                    cover!("restore.siblings");
                }
            }
            _ => {}
        }
        self.step_restore(job, storing, Some(reply));
    }

    fn step_restore(
        &mut self,
        job: &mut Job,
        mut storing: Box<Storing>,
        response: Option<dynamo_bucket_requests::ClientResult>,
    ) {
        let mut request = match storing.restore.step(response) {
            RestoreStep::Request(request) => request,
            RestoreStep::Done(result) => return self.record_ended(job, &storing, result),
        };
        match &mut request {
            ClientRequest::Put(put) => {
                match (self.kernel.known_bad, &storing.written) {
                    (Some(KnownBad::Backup(BadBackup::RestoreWithoutContext)), _) => put.context.clear(),
                    (Some(KnownBad::Backup(BadBackup::RestoreChainsContexts)), Some(last)) => {
                        put.context = last.clone()
                    }
                    _ => {}
                }
                let write = self.begin_restoring_write(&mut storing, false, &put.context);
                let value = value_of(write, self.kernel.shape.plan.value_bytes);
                self.backups.originals.insert(value.clone(), std::mem::replace(&mut put.value, value));
            }
            ClientRequest::Delete(delete) => {
                cover!("restore.deleted");
                self.begin_restoring_write(&mut storing, true, &delete.context);
            }
            ClientRequest::Get(get) if get.r == 0 => cover!("restore.read_fewer"),
            _ => {}
        }
        self.next_call(job, TIMEOUT_US, BackupEvent::Timeout);
        let about = storing.about;
        let (node, kernel) = self.running(job.coordinator.0);
        say!(kernel, "restore {} begins {about} at node-{}, having seen {:?}", job.backup.id, node.me, storing.seen);
        node.on_client(message::ClientRequest { client: RESTORE_CLIENT, attempt: job.call, about, request }, kernel);
        job.work = Some(Work::Record(storing));
    }

    fn begin_restoring_write(&mut self, storing: &mut Storing, delete: bool, context: &Bytes) -> WriteId {
        let write = self.kernel.history.begin_write(WriteRecord {
            client: RESTORE_CLIENT,
            key: storing.about.key,
            delete,
            seen: if context.is_empty() { [].into() } else { storing.seen[..].into() },
            began_us: self.kernel.now,
            ended_us: None,
            outcome: WriteOutcome::Unknown,
            minted: None,
            guarantee: Guarantee::None,
            refused: None,
        });
        *storing.about.write.insert(write)
    }

    fn record_ended(&mut self, job: &mut Job, storing: &Storing, result: Result<Stored, Refused>) {
        let key = storing.about.key;
        let began_us = storing.began_us;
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
