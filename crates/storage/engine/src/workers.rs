//! The engine's threads: one flushes, and two make the *automatic merges*, which lsm-tree's strategy chooses.
//!
//! fjall's own threads are off. They serve its journal and its memtables, which stay empty, and would not tell us when
//! the files have changed.

use std::{
    collections::VecDeque,
    io,
    sync::{Arc, atomic::Ordering},
    thread::JoinHandle,
    time::Duration,
};

use fjall::Keyspace;
use parking_lot::{Condvar, Mutex};

use super::database::OpenDatabase;

/// A long merge of deep levels leaves the second one for level 0.
const MERGING_THREADS: usize = 2;
/// How often the strategy is asked after a flush. Each answer is one merge, and one merge may call for the next.
const LOOKS_PER_FLUSH: usize = 3;
/// Further looks are dropped. They would find nothing that these do not.
const LOOKS_MAX: usize = 1000;
/// How often an idle engine deletes the replaced files that readers have released.
const TICK: Duration = Duration::from_millis(200);

/// What the threads wait for.
#[derive(Default)]
pub(super) struct Workers {
    /// The keyspaces in which to look for a merge.
    looks: Mutex<VecDeque<Keyspace>>,
    has_looks: Condvar,
    /// Guards no data. A thread holds it between a look at the buffers and its wait, so it misses no signal.
    buffers: Mutex<()>,
    has_frozen: Condvar,
    has_flushed: Condvar,
}

impl Workers {
    pub(super) fn look_for_merges(&self, keyspace: &Keyspace) {
        let mut looks = self.looks.lock();
        if looks.len() < LOOKS_MAX {
            looks.extend(std::iter::repeat_n(keyspace, LOOKS_PER_FLUSH).cloned());
        }
        self.has_looks.notify_all();
    }

    pub(super) fn on_frozen(&self) {
        let _buffers = self.buffers.lock();
        self.has_frozen.notify_one();
    }

    /// A flush has ended, or the database has failed.
    pub(super) fn on_flushed(&self) {
        let _buffers = self.buffers.lock();
        self.has_flushed.notify_all();
    }

    /// Waits for flushes, as long as `must_wait` says so.
    pub(super) fn wait_for_flushes(&self, must_wait: impl Fn() -> bool) {
        self.has_flushed.wait_while(&mut self.buffers.lock(), |()| must_wait());
    }
}

/// An open database with its threads. Dropping it stops them, and aborts their merges.
pub(super) struct Running {
    pub open: Arc<OpenDatabase>,
    threads: Vec<JoinHandle<()>>,
}

impl Running {
    pub(super) fn start(open: OpenDatabase) -> io::Result<Running> {
        for keyspace in open.keyspaces() {
            open.workers.look_for_merges(keyspace);
        }
        let mut running = Running { open: Arc::new(open), threads: Vec::new() };
        running.spawn("store-flush", flush_until_closed)?;
        for _ in 0..MERGING_THREADS {
            running.spawn("store-merge", merge_until_closed)?;
        }
        Ok(running)
    }

    fn spawn(&mut self, name: &str, work: fn(&OpenDatabase)) -> io::Result<()> {
        let open = self.open.clone();
        self.threads.push(std::thread::Builder::new().name(name.into()).spawn(move || work(&open))?);
        Ok(())
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        let OpenDatabase { merges, workers, write_path, .. } = &*self.open;
        merges.is_closing.store(true, Ordering::Release);
        workers.on_frozen();
        workers.looks.lock().clear();
        workers.has_looks.notify_all();
        for thread in self.threads.drain(..) {
            // The threads catch the panics of their work.
            let _ = thread.join();
        }
        // After an error the next opening finds these batches missing. Nothing has relied on them.
        let _ = write_path.log().write();
    }
}

fn is_closing(open: &OpenDatabase) -> bool {
    open.merges.is_closing.load(Ordering::Acquire)
}

fn flush_until_closed(open: &OpenDatabase) {
    let has_work = || open.write_path.frozen() > 0 && open.check().is_ok();
    while !is_closing(open) {
        if has_work() {
            // The database keeps an error, and its owner opens it again.
            let _ = open.failing_on_error(|| open.flush_frozen());
            continue;
        }
        open.delete_replaced_files();
        let mut buffers = open.workers.buffers.lock();
        if !has_work() && !is_closing(open) {
            open.workers.has_frozen.wait_for(&mut buffers, TICK);
        }
    }
}

fn merge_until_closed(open: &OpenDatabase) {
    loop {
        let mut looks = open.workers.looks.lock();
        open.workers.has_looks.wait_while(&mut looks, |looks| looks.is_empty() && !is_closing(open));
        let Some(keyspace) = looks.pop_front().filter(|_| !is_closing(open)) else { return };
        drop(looks);
        if open.check().is_ok() {
            // As for a flush.
            let _ = open.merge_automatically(&keyspace);
        }
    }
}
