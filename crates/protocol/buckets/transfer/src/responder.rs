//! The answering side of comparisons (§4.7, 4.9): it answers the requests of all peers that compare a partition with
//! this node.
//!
//! It keeps nothing between requests. A step down inner nodes of the tree is answered at once. A request that needs
//! the store is a *job* until the store has answered. The number of jobs is bounded, in all and for each peer. Beyond
//! that a request is refused as [`Refused::Busy`], and the peer begins its comparison again later. A request that
//! came twice is answered twice.
//!
//! The driver decides which peers may ask: see [`PartitionView::tree`]. A request of another epoch is refused. Once
//! the partition is sealed, pushes are refused, too. Fetches and steps down the tree go on, because a new replica needs
//! them.

use std::collections::BTreeMap;

use dynamo_merkle::{self as merkle, Call, Entry, Key, LeafRead, PeerError, Responder, Tree};
use dynamo_ring::NodeId;
use smallvec::SmallVec;

use crate::message::{
    MergeRefusal, Page, Record, Refused, StoreFailed, Stored, SyncRequest, SyncRequestBody, SyncResponse,
    SyncResponseBody, count_fitting,
};

/// Bounds of the answering side.
#[derive(Clone, Copy, Debug)]
pub struct ResponderSettings {
    /// Bounds of the exchange.
    pub exchange: merkle::Settings,
    /// The most requests that wait for the store, of all peers together.
    pub jobs_max: usize,
    /// The same for one peer.
    pub jobs_per_peer_max: usize,
    /// Bytes of states in one response, whatever the request allows; at least 1. One more record may exceed this.
    pub bytes_max: u32,
}

/// A partition at this node, as it is now.
#[derive(Clone, Copy, Debug)]
pub struct PartitionView<'a> {
    /// The epoch of the ring.
    pub epoch: u64,
    /// Whether the partition is sealed for this epoch. If so, everything that was ever applied to it is in the tree and
    /// in the store.
    pub sealed: bool,
    /// Whether this node is complete for the partition: it has everything that it ever acknowledged of it, in any
    /// incarnation of its disk.
    pub is_complete: bool,
    /// The partition's tree, if this node serves the partition to the peer that asks. Such a peer is a replica in this
    /// epoch, will be one in the next, or is a former replica that hands over what it still has.
    pub tree: Option<&'a Tree>,
}

/// What the driver of the answering side has to do.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ResponderEffect {
    /// Send the response.
    Reply {
        /// The node that has sent the request.
        peer: NodeId,
        /// The number that came with the request.
        call_id: u64,
        /// What to send back to it.
        response: SyncResponse,
    },
    /// Read keys of a leaf, then call [`SyncResponder::on_leaf`].
    ReadLeaf {
        /// The partition whose tree has the leaf.
        partition: u16,
        /// The leaf to read, and the I/O id.
        read: LeafRead,
    },
    /// Read states, then call [`SyncResponder::on_records`].
    ReadRecords {
        /// Comes back with the states.
        io_id: u32,
        /// The partition. A key of another one counts as damaged or absent.
        partition: u16,
        /// The keys of the records to read from this node's store.
        keys: Vec<Key>,
        /// No further state is needed once there are this many bytes. The first one is needed in any case.
        bytes_max: u32,
    },
    /// Read the partition's records in order of keys, then call [`SyncResponder::on_page`].
    ReadPage {
        /// Comes back with the page.
        io_id: u32,
        /// The partition whose records are read.
        partition: u16,
        /// Only keys greater than this. None means from the first.
        after: Option<Key>,
        /// No further record is needed once there are this many bytes. The first one is needed in any case.
        bytes_max: u32,
    },
    /// Check each record like one that comes with a write of this epoch, merge them all durably, then call
    /// [`SyncResponder::on_merged`].
    Merge {
        /// Comes back when it is done.
        io_id: u32,
        /// The partition to which the records belong.
        partition: u16,
        /// Do not merge if the ring has another epoch by then, or if the partition is sealed.
        epoch: u64,
        /// The peer's records.
        records: Vec<Record>,
    },
}

/// Effects in the order in which to carry them out.
pub type ResponderEffects = SmallVec<ResponderEffect, 2>;

/// A request that waits for the store.
#[derive(Debug)]
struct Job {
    reply_to: ReplyTo,
    work: Work,
}

/// What is needed to answer a job's request once the store has reported.
#[derive(Debug)]
enum Work {
    /// The `responder` numbers its reads by itself, and knows this one as `inner_io_id`.
    Tree {
        responder: Box<Responder>,
        inner_io_id: u32,
    },
    Fetch {
        keys: Vec<Key>,
        bytes_max: u32,
    },
    Page {
        bytes_max: u32,
    },
    Push {
        records: usize,
    },
}

/// The receiver of a response, and the state of the partition when the request came.
#[derive(Clone, Copy, Debug)]
struct ReplyTo {
    peer: NodeId,
    call_id: u64,
    call: Call,
    epoch: u64,
    sealed: bool,
    whole: bool,
}

impl ReplyTo {
    fn reply(self, body: SyncResponseBody, effects: &mut ResponderEffects) {
        let ReplyTo { peer, call_id, call, epoch, sealed, whole } = self;
        let response = SyncResponse { call, epoch, sealed, is_complete: whole, body };
        effects.push(ResponderEffect::Reply { peer, call_id, response });
    }

    fn refuse(self, reason: Refused, effects: &mut ResponderEffects) {
        self.reply(SyncResponseBody::Refused(reason), effects);
    }
}

/// Answers requests about this node's partitions.
#[derive(Debug)]
pub struct SyncResponder {
    settings: ResponderSettings,
    last_io_id: u32,
    /// By I/O id.
    jobs: BTreeMap<u32, Job>,
}

impl SyncResponder {
    /// A responder without jobs.
    pub fn new(settings: ResponderSettings) -> SyncResponder {
        let bytes_max = settings.bytes_max.max(1);
        SyncResponder { settings: ResponderSettings { bytes_max, ..settings }, last_io_id: 0, jobs: BTreeMap::new() }
    }

    /// How many requests wait for the store.
    pub fn jobs(&self) -> usize {
        self.jobs.len()
    }

    /// A request of a peer. The driver uses `call_id` to send the response.
    ///
    /// After an error the peer gets no response. The connection should be closed.
    pub fn on_request(
        &mut self,
        peer: NodeId,
        call_id: u64,
        request: SyncRequest,
        view: PartitionView<'_>,
        effects: &mut ResponderEffects,
    ) -> Result<(), PeerError> {
        let call = request.call;
        let PartitionView { epoch, sealed, is_complete: whole, tree } = view;
        let reply_to = ReplyTo { peer, call_id, call, epoch, sealed, whole };
        if let Some(reason) = self.reason_to_refuse(peer, &request, view) {
            reply_to.refuse(reason, effects);
            return Ok(());
        }

        match request.body {
            SyncRequestBody::Tree { shape, body } => {
                let request = merkle::TreeRequest { call, epoch, shape, body };
                let mut responder = Box::new(Responder::new(self.settings.exchange));
                let mut tree_effects = merkle::ResponderEffects::new();
                responder.on_request(request, epoch, tree, &mut tree_effects)?;
                self.carry_out(reply_to, responder, tree_effects, effects);
            }
            SyncRequestBody::Fetch { keys, bytes_max } => {
                if keys.is_empty() || keys.len() > merkle::ENTRIES_MAX {
                    return Err(PeerError::TooMuch);
                }
                let bytes_max = bytes_max.min(self.settings.bytes_max);
                let io_id = self.add_job(reply_to, Work::Fetch { keys: keys.clone(), bytes_max });
                effects.push(ResponderEffect::ReadRecords { io_id, partition: call.partition, keys, bytes_max });
            }
            SyncRequestBody::Push(records) => {
                let io_id = self.add_job(reply_to, Work::Push { records: records.len() });
                effects.push(ResponderEffect::Merge { io_id, partition: call.partition, epoch, records });
            }
            SyncRequestBody::Page { after, bytes_max } => {
                let bytes_max = bytes_max.min(self.settings.bytes_max);
                let io_id = self.add_job(reply_to, Work::Page { bytes_max });
                effects.push(ResponderEffect::ReadPage { io_id, partition: call.partition, after, bytes_max });
            }
        }
        Ok(())
    }

    fn reason_to_refuse(&self, peer: NodeId, request: &SyncRequest, view: PartitionView<'_>) -> Option<Refused> {
        // A step down inner nodes is answered from memory, and makes no job.
        let needs_store =
            !matches!(request.body, SyncRequestBody::Tree { body: merkle::TreeRequestBody::Nodes(_), .. });
        if request.epoch != view.epoch {
            Some(Refused::Epoch)
        } else if view.tree.is_none() {
            Some(Refused::NotServed)
        } else if view.sealed && matches!(request.body, SyncRequestBody::Push(_)) {
            Some(Refused::Sealed)
        } else if needs_store && self.is_full(peer) {
            Some(Refused::Busy)
        } else {
            None
        }
    }

    /// The response to [`ResponderEffect::ReadLeaf`]: keys in order, and whether the leaf has no more.
    pub fn on_leaf(
        &mut self,
        io_id: u32,
        page: Result<(Vec<Entry>, bool), StoreFailed>,
        effects: &mut ResponderEffects,
    ) {
        let job = self.take_job(io_id, |work| matches!(work, Work::Tree { .. }));
        let Some(Job { reply_to, work: Work::Tree { mut responder, inner_io_id } }) = job else { return };

        let mut tree_effects = merkle::ResponderEffects::new();
        match page {
            Ok((entries, end)) => responder.on_leaf_page(inner_io_id, entries, end, &mut tree_effects),
            Err(StoreFailed) => responder.on_leaf_failed(inner_io_id, reply_to.epoch, &mut tree_effects),
        }
        self.carry_out(reply_to, responder, tree_effects, effects);
    }

    /// The response to [`ResponderEffect::ReadRecords`]: the states of the first, or first few, of the keys, at least
    /// one.
    pub fn on_records(&mut self, io_id: u32, states: Result<Vec<Stored>, StoreFailed>, effects: &mut ResponderEffects) {
        let job = self.take_job(io_id, |work| matches!(work, Work::Fetch { .. }));
        let Some(Job { reply_to, work: Work::Fetch { keys, bytes_max } }) = job else { return };
        let Ok(mut states) = states else { return reply_to.refuse(Refused::Failed, effects) };

        assert!(!states.is_empty() && states.len() <= keys.len(), "the store gave states that were not asked for");
        let sizes = keys.iter().zip(&states).map(|(key, stored)| key.len() as u64 + stored.set_bytes());
        states.truncate(count_fitting(sizes, bytes_max));
        reply_to.reply(SyncResponseBody::Fetched(states), effects);
    }

    /// The response to [`ResponderEffect::ReadPage`].
    pub fn on_page(&mut self, io_id: u32, page: Result<Page, StoreFailed>, effects: &mut ResponderEffects) {
        let job = self.take_job(io_id, |work| matches!(work, Work::Page { .. }));
        let Some(Job { reply_to, work: Work::Page { bytes_max } }) = job else { return };
        let Ok(mut page) = page else { return reply_to.refuse(Refused::Failed, effects) };

        let fits = count_fitting(page.records.iter().map(Record::bytes), bytes_max);
        if fits < page.records.len() {
            // Damaged records beyond the cut are counted here, and again with the next page. That is too often, but not
            // too rarely.
            page.records.truncate(fits);
            page.resume_after = page.records.last().map(|last| last.key.clone());
        }
        reply_to.reply(SyncResponseBody::Page(page), effects);
    }

    /// The response to [`ResponderEffect::Merge`]: everything is durable at this node, or it is not.
    pub fn on_merged(&mut self, io_id: u32, merged: Result<(), MergeRefusal>, effects: &mut ResponderEffects) {
        let job = self.take_job(io_id, |work| matches!(work, Work::Push { .. }));
        let Some(Job { mut reply_to, work: Work::Push { records } }) = job else { return };

        let body = match merged {
            Ok(()) => SyncResponseBody::Pushed { refused: 0 },
            Err(MergeRefusal::Some { keys }) => SyncResponseBody::Pushed { refused: keys.min(records as u32) },
            Err(MergeRefusal::Sealed) => SyncResponseBody::Refused(Refused::Sealed),
            Err(MergeRefusal::Outdated { epoch }) => {
                // The response names the new epoch. A seal held only for the old one.
                reply_to.epoch = epoch;
                reply_to.sealed = false;
                SyncResponseBody::Refused(Refused::Epoch)
            }
            Err(MergeRefusal::DiskFull) => SyncResponseBody::Refused(Refused::DiskFull),
            Err(MergeRefusal::Failed) => SyncResponseBody::Refused(Refused::Failed),
        };
        reply_to.reply(body, effects);
    }

    /// The peer's connection broke. The peer gets no more responses, and what the store reports for it is ignored.
    pub fn on_lost(&mut self, peer: NodeId) {
        self.jobs.retain(|_, job| job.reply_to.peer != peer);
    }

    fn is_full(&self, peer: NodeId) -> bool {
        let jobs_of_peer = self.jobs.values().filter(|job| job.reply_to.peer == peer).count();
        self.jobs.len() >= self.settings.jobs_max || jobs_of_peer >= self.settings.jobs_per_peer_max
    }

    /// Returns the job's I/O id.
    fn add_job(&mut self, reply_to: ReplyTo, work: Work) -> u32 {
        self.last_io_id = self.last_io_id.wrapping_add(1);
        self.jobs.insert(self.last_io_id, Job { reply_to, work });
        self.last_io_id
    }

    /// Removes a job, if it waits for this kind of result.
    fn take_job(&mut self, io_id: u32, is_expected: impl Fn(&Work) -> bool) -> Option<Job> {
        if !is_expected(&self.jobs.get(&io_id)?.work) {
            return None;
        }
        self.jobs.remove(&io_id)
    }

    /// Carries out what the responder wants, which is one effect at a time.
    fn carry_out(
        &mut self,
        reply_to: ReplyTo,
        responder: Box<Responder>,
        mut tree_effects: merkle::ResponderEffects,
        effects: &mut ResponderEffects,
    ) {
        match tree_effects.pop() {
            Some(merkle::ResponderEffect::Send(response)) => match response.body {
                merkle::TreeResponseBody::Refused { reason, .. } => reply_to.refuse(reason.into(), effects),
                body => reply_to.reply(SyncResponseBody::Tree(body), effects),
            },
            Some(merkle::ResponderEffect::ReadLeaf(mut read)) => {
                let partition = reply_to.call.partition;
                read.io_id = self.add_job(reply_to, Work::Tree { responder, inner_io_id: read.io_id });
                effects.push(ResponderEffect::ReadLeaf { partition, read });
            }
            None => {}
        }
    }
}

impl From<merkle::Reason> for Refused {
    fn from(reason: merkle::Reason) -> Refused {
        match reason {
            merkle::Reason::Epoch => Refused::Epoch,
            merkle::Reason::Shape => Refused::Shape,
            merkle::Reason::Busy => Refused::Busy,
            merkle::Reason::Failed => Refused::Failed,
        }
    }
}
