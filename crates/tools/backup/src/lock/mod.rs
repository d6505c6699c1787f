//! Locks tell other commands that a backup or a restore is running. They need no conditional writes.
//!
//! A command writes its own lock and then lists all locks, so of two commands at least one sees the other. A lock is
//! written once, and its heartbeat is another object. So a lock that was broken stays broken, and its holder can tell.

mod process;

use std::{collections::BTreeMap, time::Duration};

use bytes::Bytes;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use tokio::{task::JoinHandle, time::sleep};

use self::process::Process;
use crate::{Error, Repository, error::Result, format::names, repository::optional};

const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(15);
/// Of two backups that start together, the earlier one waits up to two seconds for the other to withdraw.
const TIE_ROUNDS: u32 = 10;
const TIE_PAUSE: Duration = Duration::from_millis(200);

#[derive(Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Purpose {
    /// An unreadable lock counts as this one, which excludes more.
    #[default]
    Create,
    Restore,
}

/// The content of a lock.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Holder {
    pub purpose: Purpose,
    pub backup: String,
    process: Option<Process>,
}

/// A lock or heartbeat that was found in the store.
pub(crate) struct FoundLock {
    pub run: String,
    /// `None` if only the heartbeat is left.
    pub holder: Option<Holder>,
    /// When the lock or its heartbeat was last written, by the store's clock.
    renewed: Timestamp,
}

impl FoundLock {
    /// Whether its holder has been silent for too long, or is known to have ended.
    pub fn is_stale(&self, now: Timestamp, expiry: Duration) -> bool {
        let process = self.holder.as_ref().and_then(|holder| holder.process.as_ref());
        age(self.renewed, now) >= expiry || process.is_some_and(Process::has_ended)
    }
}

/// Zero for a time in the future.
pub(crate) fn age(time: Timestamp, now: Timestamp) -> Duration {
    now.duration_since(time).try_into().unwrap_or_default()
}

/// A lock of this process. If it is dropped, it stays in the store until [`Repository::unlock`] or its expiry.
pub(crate) struct Lock {
    pub run: String,
    repository: Repository,
    heartbeat: JoinHandle<()>,
}

/// Another backup that is running.
struct Rival {
    holder: Holder,
    /// Whether its lock is older than ours.
    is_earlier: bool,
}

impl Drop for Lock {
    fn drop(&mut self) {
        self.heartbeat.abort();
    }
}

impl Lock {
    pub async fn write(repository: &Repository, purpose: Purpose, backup: &str) -> Result<Self> {
        let run = names::new_run();
        let holder = Holder { purpose, backup: backup.to_owned(), process: Process::current() };
        repository.held.lock().insert(run.clone());
        repository.put(&names::lock(&run), serde_json::to_vec(&holder).expect("a lock is JSON").into()).await?;
        let heartbeat = tokio::spawn(keep_alive(repository.clone(), run.clone()));
        Ok(Self { run, repository: repository.clone(), heartbeat })
    }

    /// Refuses if another backup is running. Breaks stale locks, and those of earlier attempts at the same backup.
    pub async fn exclude_others(&self, backup: &str) -> Result<()> {
        let mut rounds = 0;
        while let Some(Rival { holder, is_earlier }) = self.rival(backup).await? {
            if is_earlier || rounds == TIE_ROUNDS {
                return Err(self.busy(&holder));
            }
            rounds += 1;
            sleep(TIE_PAUSE).await;
        }
        Ok(())
    }

    /// The earliest other backup that is running. It breaks the locks before it that do not count.
    async fn rival(&self, backup: &str) -> Result<Option<Rival>> {
        let mut locks = self.repository.locks().await?;
        locks.sort_by_key(|lock| lock.renewed);
        let own_rank = locks.iter().position(|lock| lock.run == self.run).ok_or_else(|| self.lost())?;
        // The time of our own lock is the store's clock, which also dates the others.
        let now = locks.remove(own_rank).renewed;
        for (rank, lock) in locks.into_iter().enumerate() {
            let is_stale = lock.is_stale(now, self.repository.limits.lock_expiry);
            let Some(holder) = lock.holder.filter(|holder| holder.purpose == Purpose::Create) else { continue };
            if !is_stale && holder.backup != backup {
                return Ok(Some(Rival { holder, is_earlier: rank < own_rank }));
            }
            // Backups do not harm each other, so this one can go on without the right to delete.
            optional(self.repository.remove_lock(&lock.run)).await;
        }
        Ok(None)
    }

    /// Fails if another command has broken the lock.
    pub async fn confirm(&self) -> Result<()> {
        match self.repository.get(&names::lock(&self.run)).await? {
            Some(_) => Ok(()),
            None => Err(self.lost()),
        }
    }

    pub async fn release(self) {
        self.heartbeat.abort();
        optional(self.repository.remove_lock(&self.run)).await;
    }

    fn busy(&self, Holder { backup, process, .. }: &Holder) -> Error {
        let location = &self.repository.location;
        let expiry_s = self.repository.limits.lock_expiry.as_secs();
        let process = process.as_ref().map(|Process { pid, host, .. }| format!(", process {pid} on {host}"));
        Error::Busy(format!(
            "another backup is running into {location} ({backup}{}): nothing was written; wait until it ends. If it \
             was killed, its lock expires within {expiry_s} seconds",
            process.unwrap_or_default()
        ))
    }

    fn lost(&self) -> Error {
        Error::Busy(format!(
            "another command has taken over the lock in {}, because this backup stood still or was started again: this \
             attempt is unfinished; run it again to resume",
            self.repository.location
        ))
    }
}

async fn keep_alive(repository: Repository, run: String) {
    loop {
        sleep(HEARTBEAT_INTERVAL).await;
        // After a failure the next heartbeat may still be in time.
        let _ = repository.write_heartbeat(&run).await;
    }
}

impl Repository {
    /// Removes the locks of commands whose futures were dropped, for example at Ctrl-C.
    pub async fn unlock(&self) {
        let held = self.held.lock().clone();
        for run in held {
            optional(self.remove_lock(&run)).await;
        }
    }

    async fn write_heartbeat(&self, run: &str) -> Result<()> {
        self.put(&names::heartbeat(run), Bytes::from(format!("{}\n", Timestamp::now()))).await
    }

    pub(crate) async fn remove_lock(&self, run: &str) -> Result<()> {
        self.delete(&names::lock(run)).await?;
        self.held.lock().remove(run);
        self.delete(&names::heartbeat(run)).await
    }

    /// Sorted by run.
    pub(crate) async fn locks(&self) -> Result<Vec<FoundLock>> {
        let mut locks = BTreeMap::new();
        for object in self.location.list(names::LOCKS).await? {
            let Some(run) = names::run_of_lock(&object.name) else { continue };
            let found = FoundLock { run: run.to_owned(), holder: None, renewed: object.modified };
            let lock = locks.entry(run.to_owned()).or_insert(found);
            lock.renewed = lock.renewed.max(object.modified);
            if object.name == names::lock(run) {
                lock.holder =
                    self.get(&object.name).await?.map(|json| serde_json::from_slice(&json).unwrap_or_default());
            }
        }
        Ok(locks.into_values().collect())
    }

    /// Reads the store's clock from an object that is written for this purpose.
    pub(crate) async fn clock(&self) -> Result<Option<Timestamp>> {
        let run = names::new_run();
        let probe = names::heartbeat(&run);
        self.write_heartbeat(&run).await?;
        let objects = self.location.list(names::LOCKS).await?;
        self.delete(&probe).await?;
        Ok(objects.into_iter().find(|object| object.name == probe).map(|object| object.modified))
    }
}
