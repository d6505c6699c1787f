//! A session of the archiver: follows the tables' logs, stores a log segment after each round, and starts the
//! [jobs](super::jobs). It ends with any failure.

use std::{collections::VecDeque, time::Duration};

use dynamo_client::Records;
use dynamo_dynamodb_server::recovery::{Done, OrderedTable, Orders, Report};
use dynamo_item::{TableId, clock::AHEAD_US, codec::Codec, log::archive::OPEN};
use dynamo_table_layer::archive::{
    ClockReport, Collect, Collected, Collector, LogSegment, Round, WindowEnd,
    mailbox::{BackupStage, OrderedBackup},
};
use dynamo_wire::v1::{ArchiveRequest, archive_request::Call};
use futures_util::{StreamExt, stream::FuturesUnordered};
use tokio::{
    sync::watch,
    time::{Instant, sleep, sleep_until},
};

use super::{
    Archive, Archiver, Ending,
    archiver::{RETRY, TICK},
    contents::{Contents, UncertainPeriod},
    format::{Base, End, LogSegmentName, RecoveryWindow},
    history::History,
    jobs::{Finished, Lane, NewBase, Worker, size_in},
    ordered::Ready,
    timestamp,
    transfers::Transfers,
};
use crate::{
    Error, Refusal,
    cluster::{ClusterIdentity, bad_response},
    error::Result,
    tasks::compute,
};

/// What each table adds to the time between two reports.
const TICK_PER_TABLE: Duration = Duration::from_millis(4);
/// The time between two reports while a job runs, so that a short one is soon followed by the next step.
const TICK_WORKING: Duration = Duration::from_millis(200);
const PRUNE_EVERY: Duration = Duration::from_secs(3600);
/// The partitions that it asks at once. Each response has a few MiB at most.
const CALLS: usize = 16;
/// A round stores a segment as soon as it holds this much.
const SEGMENT_BYTES: usize = 16 << 20;
/// So many rounds follow each other without a pause while a new recovery window can't have its base yet.
const QUICK_ROUNDS: u32 = 5;

async fn collect(cluster: Records, request: Collect, archived_us: u64) -> Result<(u16, (Collected, ClockReport))> {
    let call = ArchiveRequest { call: Some(Call::Collect(request.encode())), archived_us };
    let response = cluster.archive(call, Some(request.partition)).await?;
    let reply = Collected::decode(response.answer).filter(|response| response.logs.len() == request.logs.len());
    let report =
        if response.clock.is_empty() { Some(ClockReport::default()) } else { ClockReport::decode(response.clock) };
    Ok((request.partition, reply.zip(report).ok_or_else(|| bad_response("unreadable changes"))?))
}

fn is_wanted(backup: &OrderedBackup) -> bool {
    backup.stage == BackupStage::Creating
}

fn replaced(other: &str) -> Error {
    Error::Busy(format!(
        "{other} has taken the location over: this archiver stops, and what it has stored stays; give this cluster \
         another location"
    ))
}

pub(super) struct Session<'a> {
    archiver: &'a Archiver,
    worker: Worker,
    cluster: ClusterIdentity,
    partitions: u32,
    contents: Contents,
    collector: Collector,
    /// Whether its reports count as signs of life. After a failure they do so only once it has got through a step.
    /// Otherwise an archiver that can read its location, and not write to it, would seem to work.
    is_working: bool,
    /// What the next report has to say.
    are_ranges_new: bool,
    done: Vec<Done>,
    failed: Vec<(String, String)>,
    /// For backups, and for restores.
    lanes: [Lane; 2],
    transfers: Transfers<'a>,
    new_base: Option<NewBase>,
    round_at: Instant,
    quick_rounds: u32,
    prune_at: Instant,
}

impl<'a> Session<'a> {
    pub async fn new(
        archiver: &'a Archiver,
        archive: &Archive,
        cluster: ClusterIdentity,
        partitions: u32,
    ) -> Result<Self> {
        let contents = archive.contents().await?;
        let (done, failed, lanes, new_base) = Default::default();
        Ok(Session {
            worker: Worker { archive: archive.clone(), cluster: archiver.cluster.clone() },
            archiver,
            cluster,
            partitions,
            collector: Collector::new(partitions, contents.until_us()),
            contents,
            is_working: !archiver.has_failed,
            are_ranges_new: true,
            transfers: Transfers::new(archiver, archive.clone()),
            done,
            failed,
            lanes,
            new_base,
            round_at: Instant::now(),
            quick_rounds: QUICK_ROUNDS,
            prune_at: Instant::now() + RETRY,
        })
    }

    pub async fn run(mut self, stop: &mut watch::Receiver<bool>) -> Result<()> {
        self.resume().await?;
        while !*stop.borrow() {
            let until = self.step().await?;
            self.is_working = true;
            tokio::select! {
                () = sleep_until(until) => {}
                Ok(()) = stop.changed() => {}
            }
        }
        // No write that was acknowledged before a round has a later time than that round's clock.
        let mut needed_us = None;
        while self.live().next().is_some() && needed_us.is_none_or(|us| self.contents.until_us() < us) {
            self.report().await?;
            let clock_us = self.round().await?;
            needed_us = needed_us.or(Some(clock_us));
            sleep(TICK_WORKING / 2).await;
        }
        self.is_working = true;
        self.report().await.map(drop)
    }

    fn tell(&self, sentence: String) {
        (self.archiver.options.tell)(sentence);
    }

    fn live(&self) -> impl Iterator<Item = &RecoveryWindow> {
        self.contents.windows.iter().filter(|window| window.end.is_none())
    }

    /// The history that new windows join, unless they begin a new one.
    fn history(&self) -> Option<History> {
        self.contents.histories().pop().filter(|newest| newest.cluster == self.cluster && newest.ending.is_none())
    }

    async fn resume(&mut self) -> Result<()> {
        // `prune` could change the numbers that only follow from the other windows.
        for id in std::mem::take(&mut self.contents.unnumbered) {
            let window = self.contents.windows.iter().find(|window| window.id == id).expect("it was read");
            self.worker.archive.write_window(window).await?;
        }
        let Some(newest) = self.contents.histories().pop() else { return Ok(()) };
        if newest.cluster != self.cluster && self.archiver.replaces.as_ref() != Some(&newest.cluster) {
            return Err(replaced(&format!("the cluster {}", newest.cluster)));
        }
        let is_other = newest.cluster != self.cluster || self.live().any(|window| window.partitions != self.partitions);
        if let Some(reason) = is_other.then_some(Ending::OtherCluster).or(newest.ending) {
            return self.fork(reason).await;
        }
        for window in self.contents.windows.iter().filter(|window| window.end.is_none()) {
            self.collector.follow(TableId(window.id), TableId(window.table_id), window.losses, false);
        }
        Ok(())
    }

    /// Ends the newest history. The next window begins a new one.
    async fn fork(&mut self, reason: Ending) -> Result<()> {
        for id in Vec::from_iter(self.live().map(|window| window.id)) {
            self.end(id, reason).await?;
        }
        self.collector.fork();
        Ok(())
    }

    /// Returns when the next step is due.
    async fn step(&mut self) -> Result<Instant> {
        self.reap();
        let orders = self.report().await?;
        // All segments are stored, and this archiver was still the cluster's afterwards.
        self.collector.confirm();
        self.follow(&orders).await?;
        self.start_jobs(&orders);
        self.transfers.follow(&orders, &self.contents);
        if !self.collector.is_idle() && Instant::now() >= self.round_at {
            self.round_at = Instant::now() + self.archiver.options.every;
            return self.round().await.map(|_| Instant::now());
        }
        let tick = if orders.backups.is_empty() && self.transfers.are_idle() && self.lanes.iter().all(Lane::is_free) {
            TICK
        } else {
            TICK_WORKING
        };
        let tick_at = Instant::now() + tick + TICK_PER_TABLE * orders.tables.len() as u32;
        Ok(if self.collector.is_idle() { tick_at } else { tick_at.min(self.round_at) })
    }

    async fn report(&mut self) -> Result<Orders> {
        let done = std::mem::take(&mut self.done);
        let failed = std::mem::take(&mut self.failed);
        let mut report = Report { is_loaded: self.is_working, done, failed, ..self.archiver.report.clone() };
        report.state.until_us = Some(self.contents.until_us()).filter(|us| *us > 0 && self.live().next().is_some());
        report.transfers = self.transfers.states();
        if self.is_working && std::mem::take(&mut self.are_ranges_new) {
            report.windows = Some(self.contents.ranges());
        }
        self.archiver.send(&report).await
    }

    /// Stores a new or changed window.
    async fn save(&mut self, window: RecoveryWindow) -> Result<()> {
        self.worker.archive.write_window(&window).await?;
        match self.contents.windows.iter_mut().find(|recovery_window| recovery_window.id == window.id) {
            Some(known) => *known = window,
            None => self.contents.windows.push(window),
        }
        self.are_ranges_new = true;
        Ok(())
    }

    /// The next segment will not have the window.
    async fn end(&mut self, id: u64, reason: Ending) -> Result<()> {
        let Some(window) = self.live().find(|window| window.id == id).cloned() else { return Ok(()) };
        if !window.is_for_backup {
            self.tell(format!("history {} of the table {} ends here, because {reason}", window.history, window.table));
        }
        self.collector.leave(TableId(id));
        self.save(RecoveryWindow { end: Some(End { segment: self.contents.next_segment(), reason }), ..window }).await
    }

    /// Begins and ends windows as the tables want it. A deleted table's window ends when its logs are read.
    async fn follow(&mut self, orders: &Orders) -> Result<()> {
        if self.history().is_some_and(|history| orders.losses > history.losses) {
            self.fork(Ending::Loss).await?;
        }
        let options = &self.archiver.options;
        for table in orders.tables.iter().filter(|table| table.restore.is_none()) {
            let asked_seconds = table.recovery_days.map(|days| u64::from(days) * 24 * 3600);
            let keep_seconds = asked_seconds.or(options.all_tables.then_some(options.keep.as_secs()));
            let has_order = orders.backups.iter().any(|backup| backup.table_id == table.id && is_wanted(backup));
            let known = self.live().find(|window| window.table_id == table.id).cloned();
            let mut window = match &known {
                None if keep_seconds.is_none() && !has_order => continue,
                Some(recovery_window) if keep_seconds.is_none() && !has_order => {
                    self.end(recovery_window.id, Ending::SwitchedOff).await?;
                    continue;
                }
                Some(recovery_window) => recovery_window.clone(),
                None => self.begin(table, orders.losses),
            };
            window.is_for_backup &= keep_seconds.is_none();
            window.keep_seconds = keep_seconds.unwrap_or(window.keep_seconds);
            window.definition = table.template.clone();
            window.encryption = table.encryption.clone();
            if known.as_ref() != Some(&window) {
                self.save(window).await?;
            }
        }
        Ok(())
    }

    fn begin(&mut self, table: &OrderedTable, losses: u64) -> RecoveryWindow {
        let next = self.contents.histories().pop().map_or(1, |newest| newest.number + 1);
        let (history, losses) = self.history().map_or((next, losses), |history| (history.number, history.losses));
        let id = TableId::of_span(rand::random());
        self.collector.follow(id, TableId(table.id), losses, true);
        self.round_at = Instant::now();
        self.quick_rounds = QUICK_ROUNDS;
        RecoveryWindow {
            id: id.0,
            history,
            cluster: self.cluster.name.clone(),
            cluster_id: self.cluster.id.clone(),
            partitions: self.partitions,
            losses,
            table: table.name.clone(),
            table_id: table.id,
            table_created_ms: table.created_ms,
            first_segment: self.contents.next_segment(),
            is_for_backup: true,
            ..RecoveryWindow::default()
        }
    }

    /// Another cluster's archiver ends all windows when it takes the location over. In an emptied location, no restore
    /// could use further segments.
    async fn check_is_not_replaced(&self) -> Result<()> {
        let Some(own) = self.live().next() else { return Ok(()) };
        let Some(stored) = self.worker.archive.inner.get(&own.object()).await? else {
            let message = format!(
                "{} has lost the archive of the table {}: this archiver stops, and the cluster has its data; find out \
                 what deletes objects there, and then make a backup and start the archiver again",
                self.worker.archive.outer.location, own.table
            );
            return Err(Error::Refused(Refusal::NoRepository, message));
        };
        let end = RecoveryWindow::decode(&stored).ok().and_then(|window| window.end);
        if end.is_some_and(|end| end.reason == Ending::OtherCluster) {
            Err(replaced("another cluster"))
        } else {
            Ok(())
        }
    }

    /// The windows must have the clock uncertainties of a round before its segment makes their times restorable.
    async fn save_uncertainties(&mut self, round: &Round) -> Result<()> {
        let history = self.history().filter(|_| round.ahead_us > 0);
        let lead = history.map(|history| self.contents.uncertainty_of_lead(&history, round.clock_us, round.ahead_us));
        let mut newest = None;
        for mut window in Vec::from_iter(self.live().cloned()) {
            let before = window.uncertainties.clone();
            let begun_us = window.bases.first().map_or(round.segment.until_us, |base| base.from_us);
            // The partitions report an open uncertainty again, or its end.
            let open = window.uncertainties.pop_if(|(_, until_us)| *until_us == OPEN).map(|(from_us, _)| from_us);
            let has_ended =
                !round.segment.windows.is_empty() && round.uncertainties.iter().all(|(_, until_us)| *until_us != OPEN);
            let open = open.map(|from_us| (from_us, if has_ended { round.clock_us } else { OPEN }));
            let uncertainties = round.uncertainties.iter().copied().chain(open).chain(lead);
            window.add_uncertainties(uncertainties.filter(|(_, until_us)| *until_us >= begun_us));
            if window.uncertainties != before {
                newest = window.uncertainties.last().copied().or(newest);
                self.save(window).await?;
            }
        }
        if let Some(uncertainty) = newest.map(UncertainPeriod::of) {
            self.tell(format!(
                "the clocks are in doubt {uncertainty}: a restore to such a time is refused; see `dynamo status`"
            ));
        }
        Ok(())
    }

    /// Returns the round's clock.
    async fn round(&mut self) -> Result<u64> {
        self.check_is_not_replaced().await?;
        let mut waiting = VecDeque::from_iter((0..self.partitions).map(|it| it as u16));
        let mut calls = FuturesUnordered::new();
        loop {
            while let Some(partition) = waiting.pop_front_if(|_| calls.len() < CALLS) {
                let request = self.collector.request(partition);
                let archived_us = self.collector.archived_us();
                calls.push(collect(self.worker.cluster.clone(), request, archived_us));
            }
            let Some((partition, collected)) = calls.next().await.transpose()? else { break };
            if !self.collector.on_collected(partition, collected) {
                waiting.push_back(partition);
            }
            if self.collector.bytes() >= SEGMENT_BYTES {
                let segment = self.collector.take_segment();
                self.store(segment).await?;
            }
        }
        let round = self.collector.end_round();
        self.save_uncertainties(&round).await?;
        let Round { segment, clock_us, ended, .. } = round;
        let reason = |why| match why {
            WindowEnd::Deleted => Ending::Deleted,
            WindowEnd::Overflow => Ending::Overflow,
            WindowEnd::Loss => Ending::Loss,
            WindowEnd::Rollback => Ending::Rollback,
            WindowEnd::Clock => Ending::Clock,
        };
        let (inside, outside): (Vec<_>, Vec<_>) =
            ended.into_iter().partition(|(window, _)| segment.windows.iter().any(|segment| segment.window == *window));
        for (window, why) in outside {
            self.end(window.0, reason(why)).await?;
        }
        if !segment.windows.is_empty() {
            self.store(segment).await?;
        }
        if let Some(base) = self.new_base.take() {
            self.add_base(base, clock_us).await?;
        }
        for (window, why) in inside {
            self.end(window.0, reason(why)).await?;
        }
        if self.quick_rounds > 0 && self.live().any(|window| self.collector.mark(TableId(window.id)).is_none()) {
            self.round_at = Instant::now();
            self.quick_rounds -= 1;
        }
        Ok(clock_us)
    }

    async fn store(&mut self, segment: LogSegment) -> Result<()> {
        let name = LogSegmentName::new(self.contents.next_segment(), segment.until_us);
        self.worker.archive.inner.put(&name.object(), compute(move || name.pack(&segment)).await).await?;
        let until_us = self.contents.until_us();
        let opens = |base: &Base| until_us < base.from_us && base.from_us <= name.until_us;
        let opens_range = self.live().filter_map(|window| window.bases.last()).any(opens);
        self.are_ranges_new |= opens_range;
        self.contents.segments.names.push(name);
        Ok(())
    }

    async fn add_base(&mut self, NewBase { backup, first_segment, marks }: NewBase, from_us: u64) -> Result<()> {
        self.contents.good.insert(backup.id.clone());
        for (id, positions) in marks {
            let found = self.live().find(|window| window.id == id && size_in(&backup, window.table_id).is_some());
            let Some(mut window) = found.cloned() else { continue };
            if self.contents.reaches(&window).is_empty() && !window.is_for_backup {
                self.tell(format!(
                    "the table {} can be restored from {:.0} on",
                    window.table,
                    timestamp(from_us + 999_999)
                ));
            }
            window.bases.retain(|base| {
                self.contents.good.contains(&base.backup)
                    || self.contents.backups.iter().any(|listed| listed.id == base.backup)
            });
            window.bases.push(Base { backup: backup.id.clone(), first_segment, positions, from_us });
            self.save(window).await?;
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
                    if matches!(done, Done::Restore { failure: Some(_), .. }) {
                        // It may have met damage, which the listing after a pruning shows.
                        self.prune_at = Instant::now();
                    }
                    self.done.push(done);
                }
                Ok(Finished::Failed(id, why)) => {
                    self.tell(format!("the backup {id} has failed: {why}"));
                    self.failed.push((id, why));
                    self.prune_at = Instant::now();
                }
                Ok(Finished::Pruned(found, removed)) => {
                    self.on_pruned(*found);
                    match removed {
                        Ok(removed) => self.done.extend(removed.into_iter().map(Done::NoBackup)),
                        Err(error) => self.tell_of_failed_job(&error),
                    }
                }
                Err(error) => self.tell_of_failed_job(&error),
            }
        }
    }

    fn tell_of_failed_job(&self, error: &Error) {
        self.tell(format!("{error}. The archiver goes on, and tries that again"));
    }

    /// Forgets what is gone. The listing is older than the last segments and windows.
    fn on_pruned(&mut self, found: Contents) {
        let whole = Vec::from_iter(self.live().filter(|window| self.contents.usable_base(window).is_some()).cloned());
        let own = &mut self.contents;
        let last = found.segments.names.last().map(|name| name.last);
        let newer = std::mem::replace(&mut own.segments, found.segments).names.into_iter();
        own.segments.names.extend(newer.filter(|name| Some(name.number) > last));
        own.windows.retain(|window| {
            window.end.is_none() || found.windows.iter().any(|recovery_window| recovery_window.id == window.id)
        });
        own.backups = found.backups;
        own.good = found.good;
        self.are_ranges_new = true;
        for window in whole.iter().filter(|window| self.contents.usable_base(window).is_none()) {
            self.tell(format!(
                "the archive of the table {} has lost objects, so it has a gap until a new backup has ended: find out \
                 what deletes objects there, and run `dynamo backup verify`",
                window.table
            ));
        }
    }

    fn start_jobs(&mut self, orders: &Orders) {
        let restores = orders.tables.iter().filter_map(|table| Some((table, table.restore.as_ref()?)));
        let restores =
            Vec::from_iter(restores.filter(|(_, restore)| restore.failure.is_none() && restore.import().is_none()));
        if self.lanes[1].is_free() && !restores.is_empty() {
            // By chance, so that one that keeps failing does not hold up the others.
            let (table, restore) = restores[rand::random_range(0..restores.len())];
            self.lanes[1].start(self.worker.clone().restore(table.clone(), restore.clone()));
        }
        if !self.lanes[0].is_free() || self.new_base.is_some() && !self.collector.is_idle() {
            return;
        }
        let (wanted, unwanted): (Vec<_>, Vec<_>) = orders.backups.iter().partition(|backup| is_wanted(backup));
        let ready = wanted.iter().find_map(|order| Ready::find(&self.contents, order));
        for order in wanted.iter().filter(|_| ready.is_none()) {
            let has_window = self.live().any(|window| window.table_id == order.table_id);
            if !has_window || order.created_ms > orders.now_ms + AHEAD_US / 1000 {
                let why = if has_window { "the cluster's time has gone back" } else { "its table was deleted first" };
                self.failed.push((order.id.clone(), why.to_owned()));
            } else if order.created_ms <= orders.now_ms && order.created_ms * 1000 > self.contents.until_us() {
                self.round_at = self.round_at.min(Instant::now() + TICK_WORKING / 2);
            }
        }
        let worker = self.worker.clone();
        let due = self.due_for_base(orders);
        if let Some(ready) = ready.filter(|_| due.iter().all(|(_, (id, _))| self.has_base(*id))) {
            self.lanes[0].start(worker.ordered_backup(ready));
        } else if !due.is_empty() {
            let (tables, marks) = due.into_iter().unzip();
            self.lanes[0].start(worker.base(tables, self.contents.next_segment(), marks));
        } else if wanted.is_empty() && (!unwanted.is_empty() || Instant::now() >= self.prune_at) {
            self.prune_at = Instant::now() + PRUNE_EVERY.min(self.archiver.options.base_every);
            let unwanted = unwanted.into_iter().map(|backup| backup.id.clone()).collect();
            self.lanes[0].start(worker.prune(timestamp(orders.now_ms * 1000), unwanted));
        }
    }

    fn has_base(&self, window: u64) -> bool {
        self.live().any(|recovery_window| recovery_window.id == window && !recovery_window.bases.is_empty())
    }

    /// The tables that need a backup, each with its window and mark. Those that would need one soon come along.
    fn due_for_base(&self, orders: &Orders) -> Vec<(String, (u64, Vec<u64>))> {
        let every_us = self.archiver.options.base_every.as_micros() as u64;
        let age_us = |window: &RecoveryWindow| {
            let base = self.contents.usable_base(window);
            base.map_or(u64::MAX, |base| (orders.now_ms * 1000).saturating_sub(base.from_us))
        };
        let listed = self.live().filter(|window| orders.tables.iter().any(|table| table.id == window.table_id));
        let ready =
            Vec::from_iter(listed.filter_map(|window| Some((window, self.collector.mark(TableId(window.id))?))));
        let is_due = ready.iter().any(|(window, _)| age_us(window) >= every_us);
        let chosen = ready.into_iter().filter(|(window, _)| is_due && age_us(window) >= every_us / 2);
        chosen.map(|(window, mark)| (window.table.clone(), (window.id, mark))).collect()
    }
}
