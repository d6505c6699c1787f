//! Starts the threads of a store.

use std::{
    io,
    panic::{AssertUnwindSafe, catch_unwind},
    sync::Arc,
    thread::{Builder, JoinHandle},
};

use flume::bounded;
use parking_lot::Mutex;

use super::{
    Completion, Shared, Store, Threads,
    compactor::Compactor,
    merges::{DRAINING_THREADS, drain_levels},
    reader::{self, Reader},
    syncer,
    writer::{HeldOps, Writer},
};
use crate::directory::DataDir;

/// The exit code after a panic. It is `EX_SOFTWARE` of `sysexits.h`.
const PANIC_EXIT_CODE: i32 = 70;

/// A panic of the thread ends the process. The store would otherwise hang, and look like one with a slow disk.
fn thread(name: &str, work: impl FnOnce() + Send + 'static) -> io::Result<JoinHandle<()>> {
    Builder::new().name(name.into()).spawn(|| {
        if catch_unwind(AssertUnwindSafe(work)).is_err() {
            std::process::exit(PANIC_EXIT_CODE);
        }
    })
}

/// `directory` is `None` for a store in memory.
pub(super) fn spawn<C: Completion>(shared: Arc<Shared>, directory: Option<Arc<DataDir>>) -> io::Result<Store<C>> {
    let (ops, queues): (Vec<_>, Vec<_>) =
        (0..shared.settings.shards).map(|_| bounded(shared.settings.queue_ops)).unzip();
    let (reads, reads_rx) = bounded(shared.settings.queue_ops);
    let (unsynced, unsynced_rx) = flume::unbounded();
    // It reads the engine's state, so it is made before any other thread can change that.
    let on_disk = shared.on_disk.clone().zip(directory.clone());
    let compactor = on_disk.map(|(engine, directory)| Compactor::new(shared.clone(), engine, directory));

    let mut writers = Vec::new();
    for (shard, queue) in queues.into_iter().enumerate() {
        let writer =
            Writer { shared: shared.clone(), shard, ops: queue, unsynced: unsynced.clone(), held: HeldOps::default() };
        writers.push(thread("store-apply", || writer.run())?);
    }
    let applying = writers.iter().map(|writer| writer.thread().clone()).collect();
    shared.applying.set(applying).expect("the threads are started once");
    let syncer = thread("store-sync", {
        let shared = shared.clone();
        || syncer::run(shared, unsynced_rx)
    })?;

    let (long, long_rx) = bounded(shared.settings.queue_ops);
    let mut readers = Vec::new();
    for _ in 0..shared.settings.read_threads {
        let reader =
            Reader { shared: shared.clone(), requests: reads_rx.clone(), requeue: reads.clone(), long: long.clone() };
        readers.push(thread("store-read", || reader.run())?);
    }
    let long_reader = thread("store-read-long", {
        let shared = shared.clone();
        || reader::run_long(shared, long_rx)
    })?;

    let mut background = Vec::new();
    if let (Some(compactor), Some(engine)) = (compactor, &shared.on_disk) {
        background.push(thread("store-compact", || compactor.run())?);
        for _ in 0..DRAINING_THREADS {
            let shared = shared.clone();
            let engine = engine.clone();
            background.push(thread("store-drain", move || drain_levels(&shared, &engine))?);
        }
    }
    if let Some(file) = &shared.high_water {
        let handle = file.lock().handle()?;
        let shared = shared.clone();
        background.push(thread("store-highwater", move || syncer::keep_high_water_durable(&shared, &handle))?);
    }
    let threads = Threads { writers, syncer, readers, long_reader, background, directory };
    Ok(Store { shared, ops, reads, threads: Mutex::new(Some(threads)) })
}
