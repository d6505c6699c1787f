//! A session of the archiver. It ends with any failure, and the next session reads the archive and the cluster again.
//!
//! Each *step* reports to the cluster, takes its orders, and makes a round if one is due. This file has the steps.
//! `windows` begins and ends recovery windows, `round` stores the tables' changes, and `scheduling` starts the
//! [jobs](super::jobs) and takes their results.

mod round;
mod scheduling;
mod windows;

use std::time::Duration;

use dynamo_dynamodb_server::recovery::{Done, Orders, Report};
use dynamo_table_layer::archive::{
    Collector,
    mailbox::{BackupStage, OrderedBackup},
};
use tokio::{
    sync::watch,
    time::{Instant, sleep, sleep_until},
};

use super::{
    Archive, Archiver,
    archiver::{RETRY, TICK},
    contents::Contents,
    format::RecoveryWindow,
    jobs::{Lane, NewBase, Worker},
    transfers::Transfers,
};
use crate::{Error, cluster::ClusterIdentity, error::Result};

/// What each table adds to the time between two reports.
const TICK_PER_TABLE: Duration = Duration::from_millis(4);
/// The time between two reports while a job runs, so that a short one is soon followed by the next step.
const TICK_WORKING: Duration = Duration::from_millis(200);
/// So many rounds follow each other without a pause while a new recovery window can't have its base yet.
const QUICK_ROUNDS: u32 = 5;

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
    backup_lane: Lane,
    restore_lane: Lane,
    transfers: Transfers<'a>,
    /// A backup that waits for the round that gives it its time.
    new_base: Option<NewBase>,
    round_at: Instant,
    /// How many of the [`QUICK_ROUNDS`] are left.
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
            done: Vec::new(),
            failed: Vec::new(),
            backup_lane: Lane::default(),
            restore_lane: Lane::default(),
            new_base: None,
            round_at: Instant::now(),
            quick_rounds: QUICK_ROUNDS,
            prune_at: Instant::now() + RETRY,
        })
    }

    /// Works until `stop` turns true, and then stores all changes so far.
    pub async fn run(mut self, stop: &mut watch::Receiver<bool>) -> Result<()> {
        self.resume().await?;
        while !*stop.borrow() {
            let next_step_at = self.step().await?;
            self.is_working = true;
            tokio::select! {
                () = sleep_until(next_step_at) => {}
                Ok(()) = stop.changed() => {}
            }
        }
        self.finish().await
    }

    /// Makes rounds until the archive has each write that was acknowledged before this call.
    async fn finish(&mut self) -> Result<()> {
        // No write that was acknowledged before a round has a later time than that round's clock.
        let mut needed_us = None;
        while self.has_live_window() && needed_us.is_none_or(|us| self.contents.until_us() < us) {
            self.report().await?;
            let clock_us = self.round().await?;
            needed_us = needed_us.or(Some(clock_us));
            sleep(TICK_WORKING / 2).await;
        }
        self.is_working = true;
        self.report().await?;
        Ok(())
    }

    /// Returns when the next step is due.
    async fn step(&mut self) -> Result<Instant> {
        self.reap_jobs();
        let orders = self.report().await?;
        // All segments are stored, and this archiver was still the cluster's afterwards.
        self.collector.confirm();
        self.follow(&orders).await?;
        self.start_jobs(&orders);
        self.transfers.follow(&orders, &self.contents);

        if !self.collector.is_idle() && Instant::now() >= self.round_at {
            self.round_at = Instant::now() + self.archiver.options.every;
            self.round().await?;
            return Ok(Instant::now());
        }

        let are_lanes_free = self.backup_lane.is_free() && self.restore_lane.is_free();
        let is_idle = orders.backups.is_empty() && self.transfers.are_idle() && are_lanes_free;
        let tick = if is_idle { TICK } else { TICK_WORKING };
        let tick_at = Instant::now() + tick + TICK_PER_TABLE * orders.tables.len() as u32;
        Ok(if self.collector.is_idle() { tick_at } else { tick_at.min(self.round_at) })
    }

    /// Tells the cluster how far the archive is, and returns its orders.
    async fn report(&mut self) -> Result<Orders> {
        let done = std::mem::take(&mut self.done);
        let failed = std::mem::take(&mut self.failed);
        let mut report = Report { is_loaded: self.is_working, done, failed, ..self.archiver.report.clone() };
        let until_us = self.contents.until_us();
        report.state.until_us = if until_us > 0 && self.has_live_window() { Some(until_us) } else { None };
        report.transfers = self.transfers.states();
        if self.is_working && self.are_ranges_new {
            self.are_ranges_new = false;
            report.windows = Some(self.contents.ranges());
        }
        self.archiver.send(&report).await
    }

    fn tell(&self, sentence: String) {
        (self.archiver.options.tell)(sentence);
    }

    /// The recovery windows that have not ended.
    fn live(&self) -> impl Iterator<Item = &RecoveryWindow> {
        self.contents.windows.iter().filter(|window| window.end.is_none())
    }

    fn has_live_window(&self) -> bool {
        self.live().next().is_some()
    }
}
