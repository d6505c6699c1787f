//! A round of the archiver: it asks each partition for its new changes, and stores them as log segments.
//!
//! The order of the writes matters, because the archiver may crash between any two. The
//! [`Collector`](dynamo_table_layer::archive::Collector) decides what a segment holds.

use std::collections::VecDeque;

use dynamo_item::{TableId, log::archive::OPEN};
use dynamo_table_layer::archive::{LogSegment, Round, WindowEnd};
use futures_util::{FutureExt, StreamExt, stream::FuturesUnordered};

use super::Session;
use crate::{Base, Contents, Ending, Event, Host, LogSegmentName, NewBase, archiver::Result};

/// The partitions that it asks at once. Each response has a few MiB at most.
const CALLS: usize = 16;

fn ending_of(why: WindowEnd) -> Ending {
    match why {
        WindowEnd::Deleted => Ending::Deleted,
        WindowEnd::Overflow => Ending::Overflow,
        WindowEnd::Loss => Ending::Loss,
        WindowEnd::Rollback => Ending::Rollback,
        WindowEnd::Clock => Ending::Clock,
    }
}

impl<H: Host> Session<'_, H> {
    /// Makes a round, and returns its clock.
    pub(super) async fn round(&mut self) -> Result<u64, H> {
        self.check_is_not_replaced().await?;
        self.host.observe(Event::RoundBegins);
        self.collect_partitions().await?;
        let round = self.collector.end_round();
        self.host.observe(Event::RoundCollected { clock_us: round.clock_us });
        self.save_uncertainties(&round).await?;

        // A window ends before the first segment without it is stored, and after its own last one.
        let Round { segment, clock_us, ended, .. } = round;
        let is_in_segment = |window: TableId| segment.windows.iter().any(|part| part.window == window);
        let (end_after, end_before): (Vec<_>, Vec<_>) =
            ended.into_iter().partition(|(window, _)| is_in_segment(*window));
        for (window, why) in end_before {
            self.end(window.0, ending_of(why)).await?;
        }
        if !segment.windows.is_empty() {
            self.store(segment).await?;
        }
        if let Some(base) = self.new_base.take() {
            self.add_base(base, clock_us).await?;
        }
        for (window, why) in end_after {
            self.end(window.0, ending_of(why)).await?;
        }

        if self.quick_rounds > 0 && self.live().any(|window| self.collector.mark(TableId(window.id)).is_none()) {
            self.round_at = self.host.now();
            self.quick_rounds -= 1;
        }
        Ok(clock_us)
    }

    /// Asks each partition until it has given all its changes.
    async fn collect_partitions(&mut self) -> Result<(), H> {
        let host = self.host;
        let mut waiting = VecDeque::from_iter((0..self.partitions).map(|partition| partition as u16));
        let mut calls = FuturesUnordered::new();
        loop {
            while calls.len() < CALLS
                && let Some(partition) = waiting.pop_front()
            {
                let request = self.collector.request(partition);
                let call = host.collect(request, self.collector.archived_us());
                calls.push(call.map(move |response| (partition, response)));
            }
            let Some((partition, response)) = calls.next().await else { return Ok(()) };

            let is_done = self.collector.on_collected(partition, response?);
            if !is_done {
                waiting.push_back(partition);
            }
            if self.collector.bytes() >= self.archiver.settings.segment_bytes {
                let segment = self.collector.take_segment();
                self.store(segment).await?;
            }
        }
    }

    /// The windows must have the clock uncertainties of a round before its segment makes their times restorable.
    async fn save_uncertainties(&mut self, round: &Round) -> Result<(), H> {
        let lead = match self.history() {
            Some(history) if round.ahead_us > 0 => {
                Some(self.contents.uncertainty_of_lead(&history, round.clock_us, round.ahead_us))
            }
            _ => None,
        };
        // The partitions report an open uncertainty again, or its end.
        let has_open_ended =
            !round.segment.windows.is_empty() && round.uncertainties.iter().all(|(_, until_us)| *until_us != OPEN);
        let open_until_us = if has_open_ended { round.clock_us } else { OPEN };

        let mut newest = None;
        for mut window in Vec::from_iter(self.live().cloned()) {
            let before = window.uncertainties.clone();
            let begun_us = window.bases.first().map_or(round.segment.until_us, |base| base.from_us);
            let open = window.uncertainties.pop_if(|(_, until_us)| *until_us == OPEN);
            let open = open.map(|(from_us, _)| (from_us, open_until_us));
            let uncertainties = round.uncertainties.iter().copied().chain(open).chain(lead);
            window.add_uncertainties(uncertainties.filter(|(_, until_us)| *until_us >= begun_us));
            if window.uncertainties != before {
                newest = window.uncertainties.last().copied().or(newest);
                self.save(window).await?;
            }
        }
        if let Some(uncertainty) = newest {
            self.host.observe(Event::ClocksUncertain(uncertainty));
        }
        Ok(())
    }

    async fn store(&mut self, segment: LogSegment) -> Result<(), H> {
        let name = LogSegmentName::new(self.contents.next_segment(), segment.until_us, self.host.random());
        self.host.write_segment(name, segment).await?;

        // A base becomes restorable with the first segment that reaches its time.
        let until_us = self.contents.until_us();
        let opens = |base: &Base| until_us < base.from_us && base.from_us <= name.until_us;
        let opens_range = self.live().filter_map(|window| window.bases.last()).any(opens);
        self.are_ranges_new |= opens_range;
        self.contents.segments.names.push(name);
        Ok(())
    }

    /// Makes a backup a base of its windows. It has no change that is later than `from_us`.
    async fn add_base(&mut self, NewBase { backup, table_ids, plan }: NewBase, from_us: u64) -> Result<(), H> {
        self.contents.good.insert(backup.clone());
        for (id, positions) in plan.marks {
            assert_eq!(positions.len(), self.partitions as usize, "a mark has a position for each partition");
            // The window may have ended during the backup, or its table may have been deleted before it.
            let found = self.live().find(|window| window.id == id && table_ids.contains(&window.table_id));
            let Some(mut window) = found.cloned() else { continue };
            if self.contents.reaches(&window).is_empty() {
                self.host.observe(Event::Restorable(&window, from_us));
            }

            // The window forgets the bases whose backups are pruned.
            let Contents { good, backups, .. } = &self.contents;
            window.bases.retain(|base| good.contains(&base.backup) || backups.contains(&base.backup));
            window.bases.push(Base { backup: backup.clone(), first_segment: plan.first_segment, positions, from_us });
            self.save(window).await?;
        }
        // Only the next round reaches the base's time.
        self.round_at = self.host.now();
        Ok(())
    }
}
