//! The archiver: follows the tables' logs, stores a piece after each round, and starts the [jobs](super::jobs).
//!
//! It keeps all its state in the archive and in the cluster. After any failure it begins a new *session*, which reads
//! both again.

use std::{collections::VecDeque, convert::Infallible, sync::Arc, time::Duration};

use bytes::Bytes;
use dynamo_client::Records;
use dynamo_database::archive::{
    Collect, Collected, Collector, Piece, SpanEnd,
    desk::{ArchiverState, BackupStage},
};
use dynamo_dynamodb::recovery::{Done, OrderedTable, Orders, Report, Standing};
use dynamo_item::{TableId, codec::Codec};
use dynamo_wire::v1::{ArchiveRequest, Coverage, archive_request::Call};
use futures_util::{StreamExt, stream::FuturesUnordered};
use tokio::time::{Instant, sleep, sleep_until};

use super::{
    Archive, Ending,
    contents::Contents,
    format::{Base, End, PieceName, Span},
    jobs::{Finished, Lane, NewBase, Worker, size_in},
    timestamp,
};
use crate::{
    Error,
    cluster::{bad_answer, describe},
    error::{Result, refuse},
    lock::Purpose,
    tasks::compute,
};

/// How often it asks for orders, and what each table adds to that.
const TICK: Duration = Duration::from_secs(1);
const TICK_PER_TABLE: Duration = Duration::from_millis(4);
/// The pause before a new session.
const RETRY: Duration = Duration::from_secs(3);
const PRUNE_EVERY: Duration = Duration::from_secs(3600);
/// The partitions that it asks at once. Each answer has a few MiB at most.
const CALLS: usize = 16;
/// A round stores a piece as soon as it holds this much.
const PIECE_BYTES: usize = 16 << 20;

/// How an archiver works.
#[derive(Clone)]
pub struct ArchiveOptions {
    /// Archives all tables, and not only those that have asked for it.
    pub all_tables: bool,
    /// How far back those others can be restored.
    pub keep: Duration,
    /// The time between two rounds.
    pub every: Duration,
    /// The time between two backups of a table.
    pub base_every: Duration,
    /// Accepts a location that holds the archive of another cluster.
    pub new_cluster: bool,
    /// Gives way to any other archiver.
    pub is_fallback: bool,
    /// Gets a sentence for each event and each failure.
    pub tell: Arc<dyn Fn(String) + Send + Sync>,
}

impl Default for ArchiveOptions {
    fn default() -> Self {
        let (day, every) = (Duration::from_secs(24 * 3600), Duration::from_secs(10));
        let (all_tables, new_cluster, is_fallback) = Default::default();
        Self { all_tables, keep: 35 * day, every, base_every: day, new_cluster, is_fallback, tell: Arc::new(drop) }
    }
}

/// One process's archiver.
pub struct Archiver {
    cluster: Records,
    options: ArchiveOptions,
    /// All reports begin as this one.
    report: Report,
}

/// Ends the cluster's archive if it is in `location`, or if that is empty. What is stored stays, and can be restored.
pub async fn end_archive(cluster: &Records, location: String) -> Result<()> {
    call(cluster, Call::Release(location), None).await.map(drop)
}

async fn call(cluster: &Records, call: Call, partition: Option<u16>) -> Result<Bytes> {
    Ok(cluster.archive(ArchiveRequest { call: Some(call) }, partition).await?.answer)
}

async fn collect(cluster: Records, request: Collect) -> Result<(u16, Collected)> {
    let answer = Collected::decode(call(&cluster, Call::Collect(request.encode()), Some(request.partition)).await?);
    let answer = answer.filter(|answer| answer.logs.len() == request.logs.len());
    Ok((request.partition, answer.ok_or_else(|| bad_answer("unreadable changes"))?))
}

impl Archiver {
    /// `location` names the place to which it will write.
    pub fn new(cluster: Records, location: String, options: ArchiveOptions) -> Self {
        let state =
            ArchiverState { id: rand::random(), location, is_fallback: options.is_fallback, ..Default::default() };
        Self { cluster, report: Report { state, wants_all: options.all_tables, ..Report::default() }, options }
    }

    async fn send(&self, report: &Report) -> Result<Orders> {
        let report = serde_json::to_vec(report).expect("a report is JSON").into();
        let orders: Orders = serde_json::from_slice(&call(&self.cluster, Call::Report(report), None).await?)
            .map_err(|_| bad_answer("unreadable orders"))?;
        match &orders.standing {
            Standing::Other(other) if other.is_empty() => {
                Err(Error::Busy("the cluster's archive was ended".to_owned()))
            }
            Standing::Other(other) => Err(Error::Busy(format!(
                "another archiver writes this cluster's changes to {other}: this one stops, and nothing is lost; a \
                 cluster has one archiver, so stop that one first, and wait a minute"
            ))),
            Standing::Idle | Standing::Holder => Ok(orders),
        }
    }

    /// Waits until the cluster needs an archiver, and becomes it.
    pub async fn claim(&mut self) -> Result<Orders> {
        loop {
            let orders = self.send(&self.report).await?;
            if orders.standing == Standing::Holder {
                self.report.has_claim = true;
                return Ok(orders);
            }
            sleep(TICK).await;
        }
    }

    /// Works until another archiver takes over. Fails at once if the location or the rights do not fit.
    pub async fn run(mut self, archive: Archive) -> Result<Infallible> {
        let cluster = describe(&self.cluster, Coverage::BestEffort).await?.cluster;
        archive.outer.initialize().await?;
        archive.inner.initialize().await?;
        let newest = archive.spans().await?.0.pop();
        // A backup with --new-cluster hands the location over, too.
        let last = archive.outer.catalog().await?.into_iter().find_map(|entry| entry.summary.ok());
        let is_welcome = self.options.new_cluster || last.is_some_and(|backup| backup.cluster == cluster);
        if let Some(other) = newest.filter(|span| span.cluster != cluster && !is_welcome) {
            refuse!(
                OtherCluster,
                "{} holds the archive of another cluster ({}, not {cluster}): nothing was written; name another \
                 place, or add --new-cluster if this cluster replaces that one",
                archive.outer.location,
                other.cluster
            );
        }
        (self.options.tell)(format!("archiving the cluster {cluster} to {}", archive.outer.location));
        loop {
            let Err(error) = Box::pin(self.session(&archive, &cluster)).await;
            if matches!(error, Error::Busy(_)) || error.is_refusal() && !self.report.has_claim {
                return Err(error);
            }
            (self.options.tell)(format!("{error}. The cluster keeps the changes, and the archiver tries again"));
            sleep(RETRY).await;
        }
    }

    async fn session(&mut self, archive: &Archive, cluster: &str) -> Result<Infallible> {
        // The claim first. An earlier archiver confirms no piece that it stores from now on.
        let partitions = self.claim().await?.partitions;
        for lock in archive.inner.locks().await? {
            if lock.holder.is_some_and(|holder| holder.purpose == Purpose::Create) {
                archive.inner.remove_lock(&lock.run).await?;
            }
        }
        let mut session = Session {
            worker: Worker { archive: archive.clone(), cluster: self.cluster.clone() },
            archiver: self,
            cluster,
            partitions,
            contents: archive.contents().await?,
            collector: Collector::new(partitions),
            are_windows_new: true,
            done: Vec::new(),
            lanes: Default::default(),
            new_base: None,
            round_at: Instant::now(),
            prune_at: Instant::now() + RETRY,
        };
        session.resume().await?;
        loop {
            session.step().await?;
        }
    }
}

struct Session<'a> {
    archiver: &'a Archiver,
    worker: Worker,
    cluster: &'a str,
    partitions: u32,
    contents: Contents,
    collector: Collector,
    /// What the next report has to say.
    are_windows_new: bool,
    done: Vec<Done>,
    /// For backups, and for restores.
    lanes: [Lane; 2],
    new_base: Option<NewBase>,
    round_at: Instant,
    prune_at: Instant,
}

impl Session<'_> {
    fn tell(&self, sentence: String) {
        (self.archiver.options.tell)(sentence);
    }

    fn live(&self) -> impl Iterator<Item = &Span> {
        self.contents.spans.iter().filter(|span| span.end.is_none())
    }

    async fn resume(&mut self) -> Result<()> {
        for span in Vec::from_iter(self.live().cloned()) {
            if span.cluster == self.cluster && span.partitions == self.partitions {
                self.collector.follow(TableId(span.id), TableId(span.table_id), span.losses, false);
            } else {
                self.end(span.id, Ending::OtherCluster).await?;
            }
        }
        Ok(())
    }

    async fn step(&mut self) -> Result<()> {
        self.reap();
        let orders = self.report().await?;
        // All pieces are stored, and this archiver was still the cluster's afterwards.
        self.collector.confirm();
        self.follow(&orders).await?;
        self.start_jobs(&orders);
        if !self.collector.is_idle() && Instant::now() >= self.round_at {
            self.round_at = Instant::now() + self.archiver.options.every;
            return self.round().await;
        }
        let tick_at = Instant::now() + TICK + TICK_PER_TABLE * orders.tables.len() as u32;
        sleep_until(if self.collector.is_idle() { tick_at } else { tick_at.min(self.round_at) }).await;
        Ok(())
    }

    async fn report(&mut self) -> Result<Orders> {
        let mut report =
            Report { is_loaded: true, done: std::mem::take(&mut self.done), ..self.archiver.report.clone() };
        report.state.until_us = Some(self.contents.until_us()).filter(|us| *us > 0 && self.live().next().is_some());
        report.windows = std::mem::take(&mut self.are_windows_new).then(|| self.contents.windows());
        self.archiver.send(&report).await
    }

    /// Stores a new or changed span.
    async fn save(&mut self, span: Span) -> Result<()> {
        self.worker.archive.write_span(&span).await?;
        match self.contents.spans.iter_mut().find(|its| its.id == span.id) {
            Some(known) => *known = span,
            None => self.contents.spans.push(span),
        }
        self.are_windows_new = true;
        Ok(())
    }

    /// The next piece will not have the span.
    async fn end(&mut self, id: u64, reason: Ending) -> Result<()> {
        let Some(span) = self.live().find(|span| span.id == id).cloned() else { return Ok(()) };
        self.tell(format!("the history of the table {} ends here, because {reason}", span.table));
        self.collector.leave(TableId(id));
        self.save(Span { end: Some(End { piece: self.contents.next_piece(), reason }), ..span }).await
    }

    /// Begins and ends spans as the tables want it. A deleted table's span ends when its logs are read.
    async fn follow(&mut self, orders: &Orders) -> Result<()> {
        let options = &self.archiver.options;
        for table in orders.tables.iter().filter(|table| table.restore.is_none()) {
            let asked_seconds = table.recovery_days.map(|days| u64::from(days) * 24 * 3600);
            let keep_seconds = asked_seconds.or(options.all_tables.then_some(options.keep.as_secs()));
            let known = self.live().find(|span| span.table_id == table.id);
            match (known, keep_seconds) {
                (None, None) => {}
                (Some(span), None) => self.end(span.id, Ending::SwitchedOff).await?,
                (None, Some(keep_seconds)) => self.begin(table, keep_seconds, orders.losses).await?,
                (Some(span), Some(keep_seconds))
                    if span.keep_seconds == keep_seconds && span.definition == table.template => {}
                (Some(span), Some(keep_seconds)) => {
                    self.save(Span { keep_seconds, definition: table.template.clone(), ..span.clone() }).await?;
                }
            }
        }
        Ok(())
    }

    async fn begin(&mut self, table: &OrderedTable, keep_seconds: u64, losses: u64) -> Result<()> {
        let id = TableId::of_span(rand::random());
        self.collector.follow(id, TableId(table.id), losses, true);
        self.round_at = Instant::now();
        self.save(Span {
            id: id.0,
            cluster: self.cluster.to_owned(),
            partitions: self.partitions,
            losses,
            table: table.name.clone(),
            table_id: table.id,
            table_created_ms: table.created_ms,
            definition: table.template.clone(),
            keep_seconds,
            first_piece: self.contents.next_piece(),
            bases: Vec::new(),
            end: None,
        })
        .await
    }

    async fn round(&mut self) -> Result<()> {
        let (mut waiting, mut calls) =
            (VecDeque::from_iter((0..self.partitions).map(|it| it as u16)), FuturesUnordered::new());
        loop {
            while let Some(partition) = waiting.pop_front_if(|_| calls.len() < CALLS) {
                calls.push(collect(self.worker.cluster.clone(), self.collector.request(partition)));
            }
            let Some((partition, collected)) = calls.next().await.transpose()? else { break };
            if !self.collector.on_collected(partition, collected) {
                waiting.push_back(partition);
            }
            if self.collector.bytes() >= PIECE_BYTES {
                let piece = self.collector.take_piece();
                self.store(piece).await?;
            }
        }
        let round = self.collector.end_round();
        for (span, why) in &round.ended {
            match why {
                SpanEnd::Overflow => self.end(span.0, Ending::Overflow).await?,
                SpanEnd::Loss => self.end(span.0, Ending::Loss).await?,
                SpanEnd::Deleted => {}
            }
        }
        if !round.piece.spans.is_empty() {
            self.store(round.piece).await?;
        }
        if let Some(base) = self.new_base.take() {
            self.add_base(base, round.clock_us).await?;
        }
        for (span, _) in round.ended {
            self.end(span.0, Ending::Deleted).await?;
        }
        Ok(())
    }

    async fn store(&mut self, piece: Piece) -> Result<()> {
        let name = PieceName { number: self.contents.next_piece(), until_us: piece.until_us, run: rand::random() };
        self.worker.archive.inner.put(&name.object(), compute(move || name.pack(&piece)).await).await?;
        let until_us = self.contents.until_us();
        let opens = |base: &Base| until_us < base.from_us && base.from_us <= name.until_us;
        let opens_window = self.live().filter_map(|span| span.bases.last()).any(opens);
        self.are_windows_new |= opens_window;
        self.contents.pieces.push(name);
        Ok(())
    }

    async fn add_base(&mut self, NewBase { backup, first_piece, marks }: NewBase, from_us: u64) -> Result<()> {
        self.contents.good.insert(backup.id.clone());
        for (id, positions) in marks {
            let found = self.live().find(|span| span.id == id && size_in(&backup, span.table_id).is_some());
            let Some(mut span) = found.cloned() else { continue };
            if self.contents.reaches(&span).is_empty() {
                self.tell(format!(
                    "the table {} can be restored from {:.0} on",
                    span.table,
                    timestamp(from_us + 999_999)
                ));
            }
            span.bases.retain(|base| {
                self.contents.good.contains(&base.backup)
                    || self.contents.backups.iter().any(|its| its.id == base.backup)
            });
            span.bases.push(Base { backup: backup.id.clone(), first_piece, positions, from_us });
            self.save(span).await?;
        }
        // Only the next round reaches the base's time.
        self.round_at = Instant::now();
        Ok(())
    }

    fn reap(&mut self) {
        for result in self.lanes.each_mut().map(Lane::reap).into_iter().flatten() {
            match result {
                Ok(Finished::Base(base)) => (self.new_base, self.round_at) = (Some(base), Instant::now()),
                Ok(Finished::Order(done)) => {
                    self.tell(match &done {
                        Done::Restore { table, failure: None, .. } => format!("the table {table} is restored"),
                        Done::Restore { table, failure: Some(why), .. } => {
                            format!("the table {table} is not restored: {why}")
                        }
                        Done::Backup { id, .. } | Done::NoBackup(id) => format!("the backup {id} is finished"),
                    });
                    self.done.push(done);
                }
                Ok(Finished::Pruned(found, removed)) => {
                    self.on_pruned(*found);
                    self.done.extend(removed.into_iter().map(Done::NoBackup));
                }
                Err(error) => self.tell(format!("{error}. The archiver goes on, and tries that again")),
            }
        }
    }

    /// Forgets what is gone. The listing is older than the last pieces and spans.
    fn on_pruned(&mut self, found: Contents) {
        let (own, last) = (&mut self.contents, found.pieces.last().copied());
        own.pieces.retain(|name| Some(*name) > last || found.pieces.binary_search(name).is_ok());
        own.spans.retain(|span| span.end.is_none() || found.spans.iter().any(|its| its.id == span.id));
        (own.backups, own.good, self.are_windows_new) = (found.backups, found.good, true);
    }

    fn start_jobs(&mut self, orders: &Orders) {
        let restores = orders.tables.iter().filter_map(|table| Some((table, table.restore.as_ref()?)));
        let restores = Vec::from_iter(restores.filter(|(_, restore)| restore.failure.is_none()));
        if self.lanes[1].is_free() && !restores.is_empty() {
            // By chance, so that one that keeps failing does not hold up the others.
            let (table, restore) = restores[rand::random_range(0..restores.len())];
            self.lanes[1].start(self.worker.clone().restore(table.clone(), restore.clone()));
        }
        if !self.lanes[0].is_free() || self.new_base.is_some() && !self.collector.is_idle() {
            return;
        }
        let has_table = |id: u64| orders.tables.iter().any(|table| table.id == id);
        let (wanted, unwanted): (Vec<_>, Vec<_>) = orders
            .backups
            .iter()
            .partition(|backup| backup.stage == BackupStage::Creating && has_table(backup.table_id));
        let (worker, due) = (self.worker.clone(), self.due_for_base(orders));
        if !due.is_empty() {
            let (tables, marks) = due.into_iter().unzip();
            self.lanes[0].start(worker.base(tables, self.contents.next_piece(), marks));
        } else if let Some(backup) = wanted.first() {
            self.lanes[0].start(worker.ordered_backup((*backup).clone()));
        } else if !unwanted.is_empty() || Instant::now() >= self.prune_at {
            self.prune_at = Instant::now() + PRUNE_EVERY.min(self.archiver.options.base_every);
            let unwanted = unwanted.into_iter().map(|backup| backup.id.clone()).collect();
            self.lanes[0].start(worker.prune(timestamp(orders.now_ms * 1000), unwanted));
        }
    }

    /// The tables that need a backup, each with its span and mark. Those that would need one soon come along.
    fn due_for_base(&self, orders: &Orders) -> Vec<(String, (u64, Vec<u64>))> {
        let every_us = self.archiver.options.base_every.as_micros() as u64;
        let age_us = |span: &Span| {
            let base = span.bases.last().filter(|base| self.contents.good.contains(&base.backup));
            let base = base.filter(|base| self.contents.is_whole_from(base.first_piece));
            base.map_or(u64::MAX, |base| (orders.now_ms * 1000).saturating_sub(base.from_us))
        };
        let listed = self.live().filter(|span| orders.tables.iter().any(|table| table.id == span.table_id));
        let ready = Vec::from_iter(listed.filter_map(|span| Some((span, self.collector.mark(TableId(span.id))?))));
        let is_due = ready.iter().any(|(span, _)| age_us(span) >= every_us);
        let chosen = ready.into_iter().filter(|(span, _)| is_due && age_us(span) >= every_us / 2);
        chosen.map(|(span, mark)| (span.table.clone(), (span.id, mark))).collect()
    }
}
