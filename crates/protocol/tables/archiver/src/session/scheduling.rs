//! Chooses the archiver's next [jobs](crate::Job), and takes the results of those that have ended.

use std::time::Duration;

use dynamo_item::{TableId, clock::AHEAD_US};
use dynamo_table_layer::archive::{
    Mark,
    mailbox::OrderedBackup,
    orders::{Done, Orders},
};

use super::{Session, TICK_WORKING, is_wanted};
use crate::{BasePlan, Contents, Event, Finished, Host, Job, RecoveryWindow};

/// The longest time between two prunings.
const PRUNE_EVERY: Duration = Duration::from_secs(3600);

/// A table that needs a new base.
struct DueBase {
    table: String,
    window: u64,
    /// Where the replay of the base will begin.
    mark: Mark,
}

impl<H: Host> Session<'_, H> {
    pub(super) fn reap_jobs(&mut self) {
        for result in [self.backup_lane.reap(), self.restore_lane.reap()].into_iter().flatten() {
            match result {
                Ok(finished) => self.on_finished(finished),
                Err(error) => self.host.observe(Event::JobFailed(&error)),
            }
        }
    }

    fn on_finished(&mut self, finished: Finished<H::Error>) {
        match finished {
            Finished::Base(base) => {
                self.new_base = Some(base);
                self.round_at = self.host.now();
            }
            Finished::Order(done) => {
                self.host.observe(Event::OrderDone(&done));
                if matches!(done, Done::Restore { failure: Some(_), .. }) {
                    // It may have met damage, which the listing after a pruning shows.
                    self.prune_at = self.host.now();
                }
                self.done.push(done);
            }
            Finished::BackupFailed { id, why } => {
                self.host.observe(Event::BackupFailed { id: &id, why: &why });
                self.failed.push((id, why));
                self.prune_at = self.host.now();
            }
            Finished::Pruned { found, removed } => {
                self.on_pruned(*found);
                match removed {
                    Ok(removed) => self.done.extend(removed.into_iter().map(Done::NoBackup)),
                    Err(error) => self.host.observe(Event::JobFailed(&error)),
                }
            }
        }
    }

    /// Forgets what is gone. The listing is older than the last segments and windows.
    fn on_pruned(&mut self, found: Contents) {
        let were_whole =
            Vec::from_iter(self.live().filter(|window| self.contents.usable_base(window).is_some()).cloned());

        // The listing replaces the known segments, except those that were stored after it.
        let own = &mut self.contents;
        let last_listed = found.segments.names.last().map(|name| name.last);
        let known = std::mem::replace(&mut own.segments, found.segments).names.into_iter();
        own.segments.names.extend(known.filter(|name| Some(name.number) > last_listed));
        own.windows.retain(|window| window.end.is_none() || found.windows.iter().any(|listed| listed.id == window.id));
        own.backups = found.backups;
        own.good = found.good;
        self.are_ranges_new = true;

        for window in were_whole.iter().filter(|window| self.contents.usable_base(window).is_none()) {
            self.host.observe(Event::ObjectsLost(window));
        }
    }

    pub(super) fn start_jobs(&mut self, orders: &Orders) {
        if self.restore_lane.is_free() {
            self.start_restore(orders);
        }
        let awaits_round = self.new_base.is_some() && !self.collector.is_idle();
        if self.backup_lane.is_free() && !awaits_round {
            self.start_backup_or_pruning(orders);
        }
    }

    fn start_restore(&mut self, orders: &Orders) {
        let restores = orders.tables.iter().filter_map(|table| Some((table, table.restore.as_ref()?)));
        let restores =
            Vec::from_iter(restores.filter(|(_, restore)| restore.failure.is_none() && restore.import().is_none()));
        if !restores.is_empty() {
            // At random, so that one that keeps failing does not hold up the others.
            let (table, restore) = restores[self.host.random() as usize % restores.len()];
            self.restore_lane.start(Job::Restore(table, restore));
        }
    }

    fn start_backup_or_pruning(&mut self, orders: &Orders) {
        let (wanted, unwanted): (Vec<_>, Vec<_>) = orders.backups.iter().partition(|backup| is_wanted(backup));
        if wanted.iter().all(|order| self.contents.reach_for(order).is_none()) {
            for order in &wanted {
                self.fail_or_hasten(order, orders.now_ms);
            }
        }

        // A window's first base comes before an ordered backup, and its later ones come after.
        let due = self.due_for_base(orders);
        let have_bases = due.iter().all(|due| self.has_base(due.window));
        let ready = wanted.iter().find_map(|order| Some((*order, self.contents.reach_for(order)?)));
        if have_bases && let Some((order, reach)) = ready {
            self.backup_lane.start(Job::OrderedBackup { order, reach, contents: &self.contents });
        } else if !due.is_empty() {
            let (tables, marks) = due.into_iter().map(|due| (due.table, (due.window, due.mark))).unzip();
            self.backup_lane.start(Job::Base(BasePlan { tables, first_segment: self.contents.next_segment(), marks }));
        } else if wanted.is_empty() && (!unwanted.is_empty() || self.host.now() >= self.prune_at) {
            self.prune_at = self.host.now() + PRUNE_EVERY.min(self.archiver.settings.base_every);
            let unwanted = unwanted.into_iter().map(|backup| backup.id.clone()).collect();
            self.backup_lane.start(Job::Prune { now_us: orders.now_ms * 1000, unwanted });
        }
    }

    /// An ordered backup can't be made yet. Fails it if it never can, or brings forward the round that it waits for.
    fn fail_or_hasten(&mut self, order: &OrderedBackup, now_ms: u64) {
        let has_window = self.live().any(|window| window.table_id == order.table_id);
        if !has_window {
            self.failed.push((order.id.clone(), "its table was deleted first".to_owned()));
        } else if order.created_ms > now_ms + AHEAD_US / 1000 {
            self.failed.push((order.id.clone(), "the cluster's time has gone back".to_owned()));
        } else if order.created_ms <= now_ms && order.created_ms * 1000 > self.contents.until_us() {
            self.round_at = self.round_at.min(self.host.now() + TICK_WORKING / 2);
        }
    }

    fn has_base(&self, id: u64) -> bool {
        self.live().any(|window| window.id == id && !window.bases.is_empty())
    }

    /// The tables that need a backup. Those that would need one soon come along.
    fn due_for_base(&self, orders: &Orders) -> Vec<DueBase> {
        let every_us = self.archiver.settings.base_every.as_micros() as u64;
        let age_us = |window: &RecoveryWindow| {
            let base = self.contents.usable_base(window);
            base.map_or(u64::MAX, |base| (orders.now_ms * 1000).saturating_sub(base.from_us))
        };
        let listed = self.live().filter(|window| orders.tables.iter().any(|table| table.id == window.table_id));
        let ready =
            Vec::from_iter(listed.filter_map(|window| Some((window, self.collector.mark(TableId(window.id))?))));
        if ready.iter().all(|(window, _)| age_us(window) < every_us) {
            return Vec::new();
        }
        let chosen = ready.into_iter().filter(|(window, _)| age_us(window) >= every_us / 2);
        chosen.map(|(window, mark)| DueBase { table: window.table.clone(), window: window.id, mark }).collect()
    }
}
