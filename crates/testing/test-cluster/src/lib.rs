//! Starts clusters of real processes for the suites in `tests/`, and uses them as users do.
//!
//! Each cluster has its own folder and ports. It is stopped with its test, even if the test fails.

#![allow(clippy::print_stdout, clippy::print_stderr, reason = "a test may end by a failed write")]
#![allow(missing_docs, reason = "only tests use it, and most names say enough")]

pub mod api;
pub mod backups;
pub mod cluster;
pub mod counters;
pub mod http;
pub mod ledger;
pub mod load;
pub mod nodes;
pub mod packages;
pub mod pki;
mod recorder;
pub mod released;
mod ring;
pub mod scans;
pub mod sdk;
pub mod tables;
pub mod user;

/// Awaits a future on a thread of its own, because the calling test may be within a runtime.
fn block_on<T: Send>(future: impl Future<Output = T> + Send) -> T {
    let run = || tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(future);
    std::thread::scope(|scope| scope.spawn(run).join().unwrap())
}
