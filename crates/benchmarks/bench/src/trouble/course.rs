//! Causes a fault during a run, and ends it. A run has parts of equal length: before, during and after the fault.

use std::time::Duration;

use anyhow::{Context, Result};
use clap::ValueEnum;
use tokio::time::{Instant, sleep_until};

use super::{disk::SlowDisk, network::Detour, process::Paused};
use crate::{stores::Store, usage::Snapshot};

/// What may happen to one node of three, or beside them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Fault {
    /// It stands still (SIGSTOP), and goes on
    Pause,
    /// Its disk takes few writes a second
    SlowDisk,
    /// What others send it, and what it answers, arrives late
    SlowNetwork,
    /// It is killed (kill -9), and down
    Kill,
    /// It comes back after it was killed and down
    Rejoin,
    /// A fourth one joins the ring
    Join,
}

impl Fault {
    /// The fault's name on the command line, in rows and in file names.
    pub fn name(self) -> &'static str {
        match self {
            Self::Pause => "pause",
            Self::SlowDisk => "slow-disk",
            Self::SlowNetwork => "slow-network",
            Self::Kill => "kill",
            Self::Rejoin => "rejoin",
            Self::Join => "join",
        }
    }

    /// The number of parts in a run. For `rejoin`, the node is first down for one part.
    pub fn parts(self) -> u32 {
        if self == Self::Rejoin { 4 } else { 3 }
    }
}

/// A fault with what is needed to cause it.
pub enum Doing {
    Pause,
    SlowDisk(SlowDisk),
    /// The delay applies to each direction.
    SlowNetwork(Detour, Duration),
    Kill,
    Rejoin,
    Join,
}

/// The times of a run, which begins with the load.
#[derive(Debug, Clone, Copy)]
pub struct Times {
    /// The time that is not measured.
    pub warmup: Duration,
    /// The length of each part.
    pub part: Duration,
}

/// When the fault happened.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Done {
    /// When it began, in measured seconds.
    pub from_s: f64,
    /// When it was over, in measured seconds.
    pub to_s: f64,
    /// The highest share of the machine that other processes used in any part of the run.
    pub other_percent: f64,
}

impl Doing {
    /// Causes the fault at its time, and returns when the last part is over.
    ///
    /// # Errors
    /// The fault could not be caused.
    pub async fn carry_out(&mut self, store: &mut Store, times: Times) -> Result<Done> {
        let mut clock = Clock { began: Instant::now() + times.warmup, part: times.part, other_percent: 0.0 };
        clock.until(store, 1).await;
        let mut from_s = clock.now_s();
        match self {
            Self::Pause => {
                let paused = Paused::pause(store.victim()?)?;
                clock.until(store, 2).await;
                drop(paused);
            }
            Self::SlowDisk(disk) => {
                disk.take(store.victim()?)?;
                clock.until(store, 2).await;
                disk.free();
            }
            Self::SlowNetwork(detour, delay) => {
                detour.delay(*delay);
                clock.until(store, 2).await;
                detour.delay(Duration::ZERO);
            }
            Self::Kill => {
                store.kill_victim().await?;
                clock.until(store, 2).await;
                store.start_victim()?;
            }
            Self::Rejoin => {
                store.kill_victim().await?;
                clock.until(store, 2).await;
                store.start_victim()?;
                from_s = clock.now_s();
                clock.until(store, 3).await;
            }
            Self::Join => store.nodes().context("only ours can join")?.join().await?,
        }
        let to_s = clock.now_s();
        clock.until(store, if matches!(self, Self::Rejoin) { 4 } else { 3 }).await;
        Ok(Done { from_s, to_s, other_percent: clock.other_percent })
    }
}

struct Clock {
    began: Instant,
    part: Duration,
    other_percent: f64,
}

impl Clock {
    /// Waits for the end of this part, and measures what other processes use. This works while the store's processes
    /// stay the same.
    async fn until(&mut self, store: &Store, part: u32) {
        let end = self.began + self.part * part;
        if end <= Instant::now() {
            return;
        }
        let before = Snapshot::take(&store.pids());
        sleep_until(end).await;
        let usage = Snapshot::take(&store.pids()).since(&before, 1);
        self.other_percent = self.other_percent.max(usage.other_percent);
    }

    fn now_s(&self) -> f64 {
        self.began.elapsed().as_secs_f64()
    }
}
