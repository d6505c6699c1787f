//! The archiver of the table `bank`. Its decisions are those of `dynamo backup archive`, and its storage never fails.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use dynamo_dynamodb_server::portable;
use dynamo_item::{
    Action, Key, PageSize, Read, Request, TableId,
    log::archive::{ClockUncertainty, OPEN},
};
use dynamo_table_layer::{
    Backend, DatabaseError,
    archive::{ClockReport, Collect, Collected, Collector, LogSegment, Mark, WindowEnd, collect},
    backend::ResponseExt,
    catalog,
};

use crate::{
    api_plan::BANK,
    coverage::cover,
    known_bad::{BadTable, KnownBad},
};

/// It gives a request up after this time. The node may have crashed.
const TIMEOUT_US: u64 = 1_200_000;
const ROUND_US: u64 = 150_000;
const BASE_US: u64 = 1_000_000;

/// What the archiver asks of a node.
#[derive(Debug)]
pub enum ArchiveRequest {
    Table,
    /// With the archive's time.
    Collect(Collect, u64),
    /// A part of a backup.
    Scan(TableId, u16),
}

pub enum ArchiveResponse {
    Table(Option<TableId>),
    Collected(u16, (Collected, ClockReport)),
    Scanned(u16, Vec<(Key, Bytes)>),
}

impl ArchiveRequest {
    pub async fn ask(self, backend: &dyn Backend) -> Result<ArchiveResponse, DatabaseError> {
        match self {
            Self::Table => {
                let entry = catalog::entries(backend, "").await?.0.into_iter().find(|(name, _)| name == BANK);
                let key = Key { partition_key: Bytes::new(), sort_key: BANK.into() };
                Ok(ArchiveResponse::Table(
                    entry.and_then(|(_, entry)| portable::table_in(&key, &entry)).map(|table| TableId(table.id)),
                ))
            }
            Self::Collect(request, archived_us) => {
                Ok(ArchiveResponse::Collected(request.partition, collect(backend, request, archived_us).await?))
            }
            Self::Scan(table, partition) => {
                let scan = Action::Scan { after: None, size: PageSize { items: 256, bytes: 1 << 20 } };
                let action = Action::PastLocks(Box::new(Read::new(scan).expect("it is a read")));
                let (items, end) =
                    backend.request(Request { partition, table, consistent: true, action }).await.page()?;
                assert!(end, "the bank fits a page");
                Ok(ArchiveResponse::Scanned(
                    partition,
                    items.into_iter().map(|(key, item)| (key, item.value)).collect(),
                ))
            }
        }
    }
}

/// A backup, and where its replay begins.
pub struct Base {
    pub window: TableId,
    pub mark: Mark,
    pub first_segment: usize,
    pub items: BTreeMap<Key, Bytes>,
    pub from_us: u64,
    /// The partitions that are scanned.
    scanned: u16,
}

#[derive(Default)]
pub struct ArchiveClient {
    /// What is stored.
    pub segments: Vec<LogSegment>,
    pub bases: Vec<Base>,
    /// For each round: its recovery window, the simulated time of its beginning, and its clock.
    pub rounds: Vec<(Option<TableId>, u64, u64)>,
    /// Only the last round's are open.
    pub uncertainties: BTreeSet<ClockUncertainty>,
    /// Why histories have ended.
    pub forks: Vec<WindowEnd>,
    archived_us: u64,
    window: Option<TableId>,
    /// The losses that the cluster has reported, now and when the window began.
    losses: u64,
    losses_of_window: u64,
    /// What a crash loses.
    session: Option<Session>,
    table: Option<TableId>,
    requests: u64,
}

struct Session {
    collector: Collector,
    /// When the last round began, and the partitions with which it is not done.
    round_us: u64,
    waiting: Vec<u16>,
    /// When the last backup began, the backup while it is scanned, and then while it waits for the end of a round.
    base_us: u64,
    scanning: Option<Base>,
    scanned: Option<Base>,
    /// By partition, with `None` for the backup: the number of the open request, and since when it is open.
    open: BTreeMap<Option<u16>, (u64, u64)>,
}

impl ArchiveClient {
    pub fn crash(&mut self) {
        self.session = None;
    }

    /// The requests to ask now, each with its number.
    pub fn tick(&mut self, partitions: u16, now_us: u64, known_bad: Option<KnownBad>) -> Vec<(u64, ArchiveRequest)> {
        let Some(table) = self.table else {
            self.requests += 1;
            return vec![(self.requests, ArchiveRequest::Table)];
        };
        let session = self.session.get_or_insert_with(|| {
            let mut collector = Collector::new(partitions.into(), self.archived_us);
            self.window.iter().for_each(|window| collector.follow(*window, table, self.losses_of_window, false));
            let (round_us, waiting, base_us, scanning, scanned, open) = Default::default();
            Session { collector, round_us, waiting, base_us, scanning, scanned, open }
        });
        if session.waiting.is_empty() && now_us >= session.round_us + ROUND_US {
            session.collector.confirm();
            let window = *self.window.get_or_insert_with(|| {
                let recovery_window = TableId::of_span(now_us);
                self.losses_of_window = self.losses;
                if self.losses > 0 {
                    cover!("archive.span_after_loss");
                }
                session.collector.follow(recovery_window, table, self.losses, true);
                recovery_window
            });
            session.scanned = session.scanning.take_if(|base| base.scanned == partitions);
            let mark = session.collector.mark(window);
            if let (Some(base), Some(mark)) = (&mut session.scanned, &mark)
                && known_bad == Some(KnownBad::Table(BadTable::ArchiveMarkAfterBackup))
            {
                base.mark = mark.clone();
                base.first_segment = self.segments.len();
            }
            if let Some(mark) = mark.filter(|_| session.scanning.is_none() && now_us >= session.base_us + BASE_US) {
                let first_segment = self.segments.len();
                let from_us = self.rounds.last().map_or(0, |round| round.2);
                session.scanning =
                    Some(Base { window, mark, first_segment, items: BTreeMap::new(), from_us, scanned: 0 });
                session.base_us = now_us;
            }
            session.round_us = now_us;
            session.waiting = (0..partitions).collect();
        }
        // Like the real one it does not ask all at once, so a crash can leave a new window without some cursors.
        let first = session.waiting.iter().take(partitions.div_ceil(2).into());
        let collects =
            first.map(|at| (Some(*at), ArchiveRequest::Collect(session.collector.request(*at), self.archived_us)));
        let scan = session.scanning.iter().filter(|base| base.scanned < partitions);
        let mut asked = Vec::new();
        for (slot, request) in collects.chain(scan.map(|base| (None, ArchiveRequest::Scan(table, base.scanned)))) {
            if session.open.get(&slot).is_none_or(|(_, since_us)| now_us >= since_us + TIMEOUT_US) {
                self.requests += 1;
                session.open.insert(slot, (self.requests, now_us));
                asked.push((self.requests, request));
            }
        }
        asked
    }

    pub fn answer(
        &mut self,
        number: u64,
        response: Result<ArchiveResponse, DatabaseError>,
        known_bad: Option<KnownBad>,
    ) {
        if let Ok(ArchiveResponse::Table(table)) = response {
            self.table = self.table.or(table);
        }
        let Some(session) = &mut self.session else { return };
        if session.open.extract_if(.., |_, (open, _)| *open == number).count() == 0 {
            return;
        }
        match (response, &mut session.scanning) {
            (Ok(ArchiveResponse::Scanned(partition, items)), Some(base)) if base.scanned == partition => {
                base.items.extend(items);
                base.scanned += 1;
            }
            (Ok(ArchiveResponse::Collected(partition, collected)), _) => {
                self.losses = self.losses.max(collected.0.losses);
                if collected.0.resolved_us.is_some_and(|resolved_us| resolved_us < collected.0.clock_us) {
                    cover!("archive.held_by_lock");
                    if session
                        .scanned
                        .as_ref()
                        .is_some_and(|base| self.bases.iter().all(|other| other.window != base.window))
                    {
                        cover!("archive.first_base_locked");
                    }
                }
                let runs = collected.0.logs.iter().flat_map(|log| &log.run);
                if runs.flat_map(|run| &run.changes).any(|change| change.time_us == 0) {
                    cover!("archive.commit_without_time");
                }
                if session.collector.on_collected(partition, collected) {
                    session.waiting.retain(|its| *its != partition);
                }
                if session.waiting.is_empty() {
                    self.end_round(known_bad);
                } else if number.is_multiple_of(16) {
                    self.segments.push(session.collector.take_segment());
                }
            }
            _ => {}
        }
    }

    fn end_round(&mut self, known_bad: Option<KnownBad>) {
        let Some(session) = &mut self.session else { return };
        let round = session.collector.end_round();
        self.rounds.push((self.window, session.round_us, round.clock_us));
        self.archived_us = session.collector.archived_us();
        self.uncertainties.retain(|(_, until_us)| *until_us != OPEN);
        if known_bad != Some(KnownBad::Table(BadTable::MinorityHasNoTime)) {
            self.uncertainties.extend(round.uncertainties.iter().inspect(|_| cover!("archive.doubt")));
        }
        self.forks.extend(round.ended.iter().map(|(_, why)| *why).filter(|why| *why != WindowEnd::Overflow));
        if !round.ended.is_empty() {
            cover!("archive.span_ended");
            self.window = None;
            session.scanning = None;
            session.scanned = None;
            session.open.clear();
        }
        self.segments.push(round.segment);
        let is_early = known_bad == Some(KnownBad::Table(BadTable::ArchiveBackupCountsAtOnce));
        let timed = |base: Base| Base { from_us: if is_early { base.from_us } else { round.clock_us }, ..base };
        self.bases.extend(session.scanned.take().map(timed));
    }
}
