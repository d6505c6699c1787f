//! The backups and restores of a run. A *job* makes one backup, and may then restore it.
//!
//! A job makes one call at a time, and sits on the host of that call's coordinator.
//!
//! | module | what it does |
//! | --- | --- |
//! | `pages` | drives the scan of one page, and carries its messages |
//! | `parts` | keeps the pages, and tells the checkers what the backup has |
//! | `restore` | writes the backup back |
//! | `tamper` | the known-bad variants |

mod pages;
mod parts;
mod restore;
mod tamper;

use std::collections::BTreeMap;

use bytes::Bytes;
use dynamo_scan::{PendingPage, TableScan};
use dynamo_store::{OpOutcome, Read, StoreError};

use self::{
    pages::OpenScan,
    parts::{Backup, Part},
    restore::{KeyRestore, VacancyProbe},
};
use super::{Event, Kernel, World, say};
use crate::{
    backup_plan::PlannedBackup,
    message,
    node::Node,
    rng::{Purpose, Rng},
};

/// The client's number in the requests of a restore.
pub const RESTORE_CLIENT: u8 = u8::MAX;
/// More would make the search of the table's checker slow.
const JOBS_MAX: usize = 4;
/// The pause after a failed call.
const RETRY_US: u64 = 50_000;
/// How long a job waits for a request that has a deadline of its own.
const TIMEOUT_US: u64 = 6_000_000;

/// What happens in a call.
pub enum BackupEvent {
    /// The job begins its next page or record.
    Next,
    /// The call has taken too long.
    Timeout,
    /// A request reaches a node.
    Request(Bytes),
    /// The node's store begins to read.
    Reads(Box<Read>, PendingPage),
    /// The node's store has read.
    HasRead(Result<OpOutcome, StoreError>, PendingPage),
    /// A node's response reaches the coordinator, or the event that no process listens there.
    Response(u8, Option<Bytes>),
    /// The table has answered.
    Items(Result<dynamo_item::Response, dynamo_item::Error>),
    /// A request of a restore has ended.
    Stored(message::ClientReply),
}

/// One process of a node, from its start to its end.
#[derive(Clone, Copy, Default)]
pub struct Process {
    node: u8,
    boot: u32,
}

#[derive(Default)]
pub struct Backups {
    /// By the number of their present call. Events of earlier calls find no job.
    jobs: BTreeMap<u32, Box<Job>>,
    last_call: u32,
    /// The last complete backup of each choice of buckets.
    finished: BTreeMap<Vec<u8>, Vec<Part>>,
    /// For each value that a restore has written, the value in the backup for which it stands.
    originals: BTreeMap<Bytes, Bytes>,
}

struct Job {
    plan: PlannedBackup,
    rng: Rng,
    call: u32,
    coordinator: Process,
    backup: Backup,
    /// The keys that are still to be restored, last first.
    unrestored: Vec<u16>,
    work: Option<Work>,
}

/// What a job's present call waits for.
enum Work {
    Buckets(Box<OpenScan>),
    Table(Box<TableScan>),
    Vacancy(Box<VacancyProbe>),
    Record(Box<KeyRestore>),
}

impl Backups {
    pub fn under_way(&self) -> usize {
        self.jobs.len()
    }
}

impl Kernel {
    /// Schedules an event of a call. One that happens at a `node` waits while it is paused, and is lost if it crashes.
    pub fn backup_after(&mut self, delay_us: u64, call: u32, node: Option<u8>, what: BackupEvent) {
        let at = node.map(|node| Process { node, boot: self.boots[usize::from(node)] });
        self.after(delay_us, Event::Backup { call, at, what: Box::new(what) });
    }
}

impl World {
    pub(super) fn plan_backups(&mut self) {
        let shape = self.kernel.shape.clone();
        for (number, plan) in (0..).zip(&shape.plan.backups).filter(|(_, plan)| plan.at_ms < shape.plan.run_ms) {
            self.kernel.at(u64::from(plan.at_ms) * 1000, Event::BackupBegins { number });
        }
    }

    pub(super) fn backup_begins(&mut self, number: u16) {
        if self.backups.under_way() >= JOBS_MAX {
            return;
        }
        let plan = self.kernel.shape.plan.backups[usize::from(number)].clone();
        say!(self.kernel, "backup {} begins: {plan:?}", number + 1);
        let base = if plan.incremental { self.backups.finished.get(&plan.buckets) } else { None };
        let backup = Backup::new(u64::from(number) + 1, base.cloned(), &self.kernel);
        let rng = Rng::new(self.kernel.shape.plan.seed, Purpose::Backups, plan.at_ms.into());
        let mut job =
            Job { plan, rng, call: 0, coordinator: Process::default(), backup, unrestored: Vec::new(), work: None };
        self.next_call(&mut job, 0, BackupEvent::Next);
        self.backups.jobs.insert(job.call, Box::new(job));
    }

    /// Passes an event to its job. At a paused node the event waits, and at one that has crashed it is lost.
    pub(super) fn backup_event(&mut self, call: u32, at: Option<Process>, what: Box<BackupEvent>) {
        if let Some(process) = at.filter(|process| !self.runs(*process)) {
            let until = self.hosts[usize::from(process.node)].paused_until;
            if until > self.kernel.now {
                self.kernel.at(until, Event::Backup { call, at, what });
            }
            return;
        }
        let Some(mut job) = self.backups.jobs.remove(&call) else { return };
        self.step_job(&mut job, at.map(|process| process.node), *what);
        if !job.backup.is_complete() || !job.unrestored.is_empty() {
            self.backups.jobs.insert(job.call, job);
        }
    }

    /// Handles an event of the job's present call. `at` is the node at which it happens.
    fn step_job(&mut self, job: &mut Job, at: Option<u8>, what: BackupEvent) {
        match (what, job.work.take()) {
            (BackupEvent::Next, _) => self.begin_work(job),
            _ if !self.is_alive(job.coordinator) => self.try_again(job),
            (BackupEvent::Timeout, Some(Work::Buckets(open_scan))) if self.runs(job.coordinator) => {
                self.step_buckets(job, open_scan)
            }
            (BackupEvent::Timeout, Some(Work::Vacancy(probe))) if self.runs(job.coordinator) => {
                self.end_probe(job, *probe)
            }
            (BackupEvent::Timeout, _) => self.try_again(job),
            (BackupEvent::Response(from, response), Some(Work::Buckets(open_scan))) => {
                self.on_scan_response(job, open_scan, from, response)
            }
            (BackupEvent::Response(from, response), Some(Work::Vacancy(probe))) => {
                self.on_probe_response(job, probe, from, response)
            }
            (BackupEvent::Items(result), Some(Work::Table(scan))) => self.on_table_response(job, scan, result),
            (BackupEvent::Stored(response), Some(Work::Record(key_restore))) => {
                self.on_restore_response(job, key_restore, response)
            }

            // The other events happen at a node that serves a request of the scan.
            (what, work) => {
                job.work = work;
                self.respond_to_request(job, at.expect("a question is at a node"), what);
            }
        }
    }

    /// Picks a coordinator, and begins the next page of the backup or the next key of its restore.
    fn begin_work(&mut self, job: &mut Job) {
        let node = job.rng.below(self.kernel.shape.nodes().into()) as u8;
        job.coordinator = Process { node, boot: self.kernel.boots[usize::from(node)] };
        let begun = self.runs(job.coordinator)
            && match job.unrestored.last() {
                Some(&key) => self.begin_record(job, key).is_ok(),
                None => self.begin_page(job).is_ok(),
            };
        if !begun {
            self.try_again(job);
        }
    }

    /// Goes on with another part, so that one partition without enough nodes does not hold up the others.
    fn try_again(&mut self, job: &mut Job) {
        job.backup.postpone();
        self.next_call(job, RETRY_US, BackupEvent::Next);
    }

    /// Ends the job's present call. Unless the next one ends sooner, `what` happens after the delay.
    fn next_call(&mut self, job: &mut Job, delay_us: u64, what: BackupEvent) {
        self.backups.last_call += 1;
        job.call = self.backups.last_call;
        self.kernel.backup_after(delay_us, job.call, None, what);
    }

    fn is_alive(&self, Process { node, boot }: Process) -> bool {
        self.hosts[usize::from(node)].node.is_some() && self.kernel.boots[usize::from(node)] == boot
    }

    /// Whether the process is alive and not paused.
    fn runs(&self, process: Process) -> bool {
        self.is_alive(process) && self.hosts[usize::from(process.node)].paused_until <= self.kernel.now
    }

    fn running(&mut self, node: u8) -> (&mut Node, &mut Kernel) {
        (self.hosts[usize::from(node)].node.as_mut().expect("the node runs"), &mut self.kernel)
    }
}
