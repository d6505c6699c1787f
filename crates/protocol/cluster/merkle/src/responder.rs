//! The answering side of an exchange (§4.7). It keeps nothing between requests. It answers requests about nodes from
//! the tree at once, and requests about pages after it has read its own keys in their ranges.
//!
//! The responder works on one request at a time. What the request names and this side's own settings bound the
//! response. The initiator asks again for what does not fit.

use smallvec::SmallVec;

use crate::exchange::{LeafRead, PeerError, Settings, check_keys, check_size};
use crate::message::{
    Call, Covered, Entry, Key, LeafDiff, LeafPage, NODES_MAX, NodeSums, Reason, TreeRequest, TreeRequestBody,
    TreeResponse, TreeResponseBody,
};
use crate::shape::{FANOUT, Shape};
use crate::tree::Tree;

/// What the driver of the answering side has to do.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ResponderEffect {
    /// Send the reply. The responder is then idle, and may be dropped or kept for the next request.
    Send(TreeResponse),
    /// Read keys of a leaf; answer with [`Responder::on_leaf_page`] or [`Responder::on_leaf_failed`].
    ReadLeaf(LeafRead),
}

/// Effects in the order in which to carry them out.
pub type ResponderEffects = SmallVec<ResponderEffect, 1>;

/// A request about pages that is being worked on.
#[derive(Debug)]
struct Job {
    call: Call,
    /// The page that is being compared, and those after it.
    page: LeafPage,
    later_pages: std::vec::IntoIter<LeafPage>,
    /// The differences in `page` so far.
    diff: LeafDiff,
    /// How many entries of `page` were compared.
    compared: usize,
    /// The last of this side's own keys that was compared in `page`. At first it is the page's `after`.
    last_own_key: Option<Key>,
    /// The differences in the earlier pages.
    diffs: Vec<LeafDiff>,
    /// How many more keys, and bytes of keys, fit into the response.
    extra_left: usize,
    bytes_left: usize,
}

/// Answers the requests of one peer in an exchange about one partition.
#[derive(Debug)]
pub struct Responder {
    settings: Settings,
    last_io_id: u32,
    /// The request that is being worked on, after the read for which it waits.
    job: Option<(LeafRead, Job)>,
}

impl Responder {
    /// A responder that waits for a request.
    pub fn new(settings: Settings) -> Responder {
        Responder { settings: settings.clamped(), last_io_id: 0, job: None }
    }

    /// Whether no request is being worked on.
    pub fn is_idle(&self) -> bool {
        self.job.is_none()
    }

    /// A request. `epoch` is this node's epoch, and `tree` its tree of the partition. `tree` is None if this node does
    /// not serve the partition in this epoch, or has sealed it. A request of another exchange replaces the one that is
    /// being worked on.
    ///
    /// After an error the responder waits for another request, and the peer gets no reply.
    pub fn on_request(
        &mut self,
        request: TreeRequest,
        epoch: u64,
        tree: Option<&Tree>,
        effects: &mut ResponderEffects,
    ) -> Result<(), PeerError> {
        let TreeRequest { call, epoch: peer_epoch, shape, body } = request;
        if let Some((_, job)) = self.job.take()
            && job.call.exchange == call.exchange
        {
            return Err(PeerError::OverlappingRequest);
        }

        let tree = match tree {
            Some(tree) if peer_epoch == epoch => tree,
            _ => {
                Responder::refuse(call, epoch, Reason::Epoch, effects);
                return Ok(());
            }
        };
        if tree.shape() != shape {
            Responder::refuse(call, epoch, Reason::Shape, effects);
            return Ok(());
        }

        match body {
            TreeRequestBody::Nodes(nodes) => {
                let body = TreeResponseBody::Nodes(differing_children(&nodes, tree)?);
                effects.push(ResponderEffect::Send(TreeResponse { call, body }));
            }
            TreeRequestBody::Pages(pages) => {
                check_pages(&self.settings, shape, &pages)?;
                self.begin(call, pages, effects);
            }
        }
        Ok(())
    }

    /// The response to [`ResponderEffect::ReadLeaf`]: keys in order. `end` says that the leaf has no more. An empty
    /// page is an end, too. A page with another I/O id is ignored.
    pub fn on_leaf_page(&mut self, io_id: u32, mut entries: Vec<Entry>, end: bool, effects: &mut ResponderEffects) {
        let Some((read, mut job)) = self.job.take_if(|(read, _)| read.io_id == io_id) else { return };
        let end = read.truncate(&mut entries, end);
        match job.compare(entries, end) {
            Step::ReadMore => self.read(job, effects),
            Step::NextPage if job.next_page() => self.read(job, effects),
            Step::NextPage | Step::Full => effects.push(job.into_response()),
        }
    }

    /// The leaf could not be read. The peer gets a refusal. `epoch` is this node's.
    pub fn on_leaf_failed(&mut self, io_id: u32, epoch: u64, effects: &mut ResponderEffects) {
        if let Some((_, job)) = self.job.take_if(|(read, _)| read.io_id == io_id) {
            Responder::refuse(job.call, epoch, Reason::Failed, effects);
        }
    }

    /// Refuses a request that the driver does not want to be worked on.
    pub fn refuse(call: Call, epoch: u64, reason: Reason, effects: &mut ResponderEffects) {
        effects.push(ResponderEffect::Send(TreeResponse { call, body: TreeResponseBody::Refused { epoch, reason } }));
    }

    fn begin(&mut self, call: Call, pages: Vec<LeafPage>, effects: &mut ResponderEffects) {
        let mut later_pages = pages.into_iter();
        let page = later_pages.next().expect("`check_pages` refuses a request without pages");
        let job = Job {
            call,
            last_own_key: page.after.clone(),
            page,
            later_pages,
            diff: LeafDiff::EMPTY,
            compared: 0,
            diffs: Vec::new(),
            extra_left: self.settings.entries_max,
            bytes_left: self.settings.keys_bytes_max,
        };
        self.read(job, effects);
    }

    fn read(&mut self, job: Job, effects: &mut ResponderEffects) {
        self.last_io_id = self.last_io_id.wrapping_add(1);
        // If the range ends within the leaf, one key more than expected shows that the range is over.
        let expected = if job.page.end { usize::MAX } else { job.page.entries.len() - job.compared + 1 };
        let read = LeafRead {
            io_id: self.last_io_id,
            leaf: job.page.leaf,
            after: job.last_own_key.clone(),
            entries_max: self.settings.entries_max.min(expected),
            bytes_max: self.settings.keys_bytes_max,
        };
        effects.push(ResponderEffect::ReadLeaf(read.clone()));
        self.job = Some((read, job));
    }
}

/// What a job needs after it has compared some keys.
enum Step {
    /// The page's range has more of this side's keys.
    ReadMore,
    /// The page is compared.
    NextPage,
    /// The response is full.
    Full,
}

impl Job {
    /// Compares this side's next keys with the page, like a merge of two sorted lists. `end` says that the leaf has no
    /// more.
    fn compare(&mut self, entries: Vec<Entry>, end: bool) -> Step {
        for own in entries {
            if self.is_beyond(&own.key) {
                return self.page_done();
            }
            self.skip_missing(&own.key);
            match self.page.entries.get(self.compared) {
                Some(theirs) if theirs.key == own.key => {
                    if theirs.digest != own.digest {
                        self.diff.differing.push((self.compared as u32, own.digest));
                    }
                    self.compared += 1;
                    self.last_own_key = Some(own.key);
                }
                _ => {
                    if self.extra_left == 0 || self.bytes_left == 0 {
                        return self.end_early();
                    }
                    self.extra_left -= 1;
                    self.bytes_left = self.bytes_left.saturating_sub(own.key.len());
                    self.last_own_key = Some(own.key.clone());
                    self.diff.extra.push(own);
                }
            }
        }
        if end { self.page_done() } else { Step::ReadMore }
    }

    /// Whether a key lies beyond the page's range.
    fn is_beyond(&self, key: &Key) -> bool {
        !self.page.end && self.page.entries.last().is_none_or(|last| *key > last.key)
    }

    /// Entries of the page that come before this side's next key are keys that this side does not have.
    fn skip_missing(&mut self, own: &Key) {
        while self.page.entries.get(self.compared).is_some_and(|theirs| theirs.key < *own) {
            self.diff.missing.push(self.compared as u32);
            self.compared += 1;
        }
    }

    fn page_done(&mut self) -> Step {
        // This side has no more keys in the range, so it lacks the page's remaining entries.
        self.diff.missing.extend(self.compared as u32..self.page.entries.len() as u32);
        self.diffs.push(std::mem::replace(&mut self.diff, LeafDiff::EMPTY));
        Step::NextPage
    }

    /// There is no room for another key. The response ends with what was compared of this page, if anything was.
    fn end_early(&mut self) -> Step {
        let last_peer_key = self.page.entries[..self.compared].last().map(|entry| &entry.key);
        let last_own_key = self.last_own_key.as_ref().filter(|key| Some(*key) != self.page.after.as_ref());
        if let Some(last_key) = last_peer_key.max(last_own_key) {
            let covered = Covered::UpTo(last_key.clone());
            self.diffs.push(LeafDiff { covered, ..std::mem::replace(&mut self.diff, LeafDiff::EMPTY) });
        }
        Step::Full
    }

    /// Goes on to the next page. Returns false if there is none.
    fn next_page(&mut self) -> bool {
        let Some(page) = self.later_pages.next() else { return false };
        self.last_own_key = page.after.clone();
        self.compared = 0;
        self.page = page;
        true
    }

    fn into_response(self) -> ResponderEffect {
        ResponderEffect::Send(TreeResponse { call: self.call, body: TreeResponseBody::Pages(self.diffs) })
    }
}

impl LeafDiff {
    const EMPTY: LeafDiff =
        LeafDiff { missing: Vec::new(), differing: Vec::new(), extra: Vec::new(), covered: Covered::Whole };
}

/// For each node, one bit for each child that differs from this side's.
fn differing_children(nodes: &[NodeSums], tree: &Tree) -> Result<Vec<u16>, PeerError> {
    if nodes.len() > NODES_MAX {
        return Err(PeerError::TooMuch);
    }
    let shape = tree.shape();
    let mut masks = Vec::with_capacity(nodes.len());
    for node in nodes {
        if node.level >= shape.depth() || node.index >= shape.nodes_at(node.level) {
            return Err(PeerError::OutOfRange);
        }
        let own_sums = *tree.children(node.level, node.index);
        masks.push((0..FANOUT).map(|child| u16::from(own_sums[child] != node.sums[child]) << child).sum());
    }
    Ok(masks)
}

fn check_pages(settings: &Settings, shape: Shape, pages: &[LeafPage]) -> Result<(), PeerError> {
    let Some((last, all_but_last)) = pages.split_last() else { return Err(PeerError::Contradiction) };
    if pages.len() > NODES_MAX {
        return Err(PeerError::TooMuch);
    }
    check_size(pages.iter().flat_map(|page| &page.entries))?;

    // Only the last page may end within its leaf, and then its last entry marks the end of its range.
    if all_but_last.iter().any(|page| !page.end) || (!last.end && last.entries.is_empty()) {
        return Err(PeerError::Contradiction);
    }
    for page in pages {
        if page.leaf >= shape.leaves() {
            return Err(PeerError::OutOfRange);
        }
        check_keys(settings.hash, shape, page.leaf, page.after.as_deref(), &page.entries)?;
    }
    Ok(())
}
