//! A session of the archiver. It ends with any failure, and the next session reads the archive and the cluster again.
//!
//! Each *step* reports to the cluster, takes its orders, and makes a round if one is due. This file has the steps.
//! `windows` begins and ends recovery windows, `round` stores the tables' changes, and `scheduling` starts the
//! [jobs](crate::Job) and takes their results.

mod round;
mod scheduling;
mod windows;

use std::time::Duration;

use dynamo_table_layer::archive::{
    Collector,
    mailbox::{BackupStage, OrderedBackup},
    orders::{Done, Orders, Report},
};
use futures_util::future::select;

use crate::{
    Archiver, ClusterIdentity, Contents, Host, NewBase, RecoveryWindow, Transfers,
    archiver::{Result, SESSION_RETRY, TICK, send_report},
    job::Lane,
};

/// What each table adds to the time between two reports.
const TICK_PER_TABLE: Duration = Duration::from_millis(4);
/// The time between two reports while a job runs, so that a short one is soon followed by the next step.
const TICK_WORKING: Duration = Duration::from_millis(200);
/// So many rounds follow each other without a pause while a new recovery window can't have its base yet.
const QUICK_ROUNDS: u32 = 5;

fn is_wanted(backup: &OrderedBackup) -> bool {
    backup.stage == BackupStage::Creating
}

pub(crate) struct Session<'a, H: Host> {
    host: &'a H,
    archiver: &'a Archiver,
    cluster: ClusterIdentity,
    partitions: u32,
    /// What the archive holds, as far as this session has read or written it.
    contents: Contents,
    collector: Collector,
    /// Whether its reports count as signs of life. After a failure they do so only once it has got through a step.
    /// Otherwise an archiver that can read its location, and not write to it, would seem to work.
    is_working: bool,
    /// Whether the next report has to name the times that can be restored.
    are_ranges_new: bool,
    /// The orders that the next report calls done.
    done: Vec<Done>,
    /// The backups that the next report calls failed: the ID of each, and why.
    failed: Vec<(String, String)>,
    /// Writes backups, and prunes.
    backup_lane: Lane<'a, H>,
    restore_lane: Lane<'a, H>,
    transfers: H::Transfers,
    /// A backup that waits for the round that gives it its time.
    new_base: Option<NewBase>,
    /// When the next round is due, by [`Host::now`].
    round_at: Duration,
    /// How many of the [`QUICK_ROUNDS`] are left.
    quick_rounds: u32,
    /// When the next pruning is due.
    prune_at: Duration,
}

impl<'a, H: Host> Session<'a, H> {
    /// `contents` must have been read after the archiver's claim.
    pub fn new(
        host: &'a H,
        archiver: &'a Archiver,
        cluster: ClusterIdentity,
        partitions: u32,
        contents: Contents,
    ) -> Self {
        Session {
            host,
            archiver,
            cluster,
            partitions,
            collector: Collector::new(partitions, contents.until_us()),
            contents,
            is_working: !archiver.has_failed,
            are_ranges_new: true,
            transfers: host.new_transfers(),
            done: Vec::new(),
            failed: Vec::new(),
            backup_lane: Lane::new(host),
            restore_lane: Lane::new(host),
            new_base: None,
            round_at: host.now(),
            quick_rounds: QUICK_ROUNDS,
            prune_at: host.now() + SESSION_RETRY,
        }
    }

    /// Works until the host is stopping, and then stores all changes so far.
    pub async fn run(mut self) -> Result<(), H> {
        self.resume().await?;
        while !self.host.is_stopping() {
            let next_step_at = self.step().await?;
            self.is_working = true;
            let pause = next_step_at.saturating_sub(self.host.now());
            select(self.host.sleep(pause), self.host.stopping()).await;
        }
        self.finish().await
    }

    /// Makes rounds until the archive has each write that was acknowledged before this call.
    async fn finish(&mut self) -> Result<(), H> {
        // No write that was acknowledged before a round has a later time than that round's clock.
        let mut needed_us = None;
        while self.has_live_window() && needed_us.is_none_or(|us| self.contents.until_us() < us) {
            self.report().await?;
            let clock_us = self.round().await?;
            needed_us = needed_us.or(Some(clock_us));
            self.host.sleep(TICK_WORKING / 2).await;
        }
        self.is_working = true;
        self.report().await?;
        Ok(())
    }

    /// Returns when the next step is due.
    async fn step(&mut self) -> Result<Duration, H> {
        self.reap_jobs();
        let orders = self.report().await?;
        // All segments are stored, and this archiver was still the cluster's afterwards.
        assert_eq!(self.collector.bytes(), 0, "the logs may drop only changes that are in stored segments");
        self.collector.confirm();
        self.follow(&orders).await?;
        self.start_jobs(&orders);
        self.transfers.follow(&orders, &self.contents);

        if !self.collector.is_idle() && self.host.now() >= self.round_at {
            self.round_at = self.host.now() + self.archiver.settings.round_every;
            self.round().await?;
            return Ok(self.host.now());
        }

        let are_lanes_free = self.backup_lane.is_free() && self.restore_lane.is_free();
        let is_idle = orders.backups.is_empty() && self.transfers.are_idle() && are_lanes_free;
        let tick = if is_idle { TICK } else { TICK_WORKING };
        let tick_at = self.host.now() + tick + TICK_PER_TABLE * orders.tables.len() as u32;
        Ok(if self.collector.is_idle() { tick_at } else { tick_at.min(self.round_at) })
    }

    /// Tells the cluster how far the archive is, and returns its orders.
    async fn report(&mut self) -> Result<Orders, H> {
        let done = std::mem::take(&mut self.done);
        let failed = std::mem::take(&mut self.failed);
        let mut report = Report { is_loaded: self.is_working, done, failed, ..self.archiver.empty_report() };
        let until_us = self.contents.until_us();
        report.state.until_us = if until_us > 0 && self.has_live_window() { Some(until_us) } else { None };
        report.transfers = self.transfers.states();
        if self.is_working && self.are_ranges_new {
            self.are_ranges_new = false;
            report.windows = Some(self.contents.ranges());
        }
        send_report(self.host, &report).await
    }

    /// The recovery windows that have not ended.
    fn live(&self) -> impl Iterator<Item = &RecoveryWindow> {
        self.contents.windows.iter().filter(|window| window.end.is_none())
    }

    fn has_live_window(&self) -> bool {
        self.live().next().is_some()
    }
}
