//! The command line. Each command has a file or a folder. [`flags`] and [`session`] are shared by the commands that
//! measure.

pub mod compare;
pub mod disk;
mod flags;
pub mod items;
pub mod latency;
pub mod paper;
mod session;
pub mod subjects;
pub mod table;

/// Computes on a thread of its own, so that Ctrl-C can end the program. The runtime would wait for a blocking task.
async fn on_own_thread<T: Send + 'static>(compute: impl FnOnce() -> T + Send + 'static) -> anyhow::Result<T> {
    let (sender, result) = tokio::sync::oneshot::channel();
    std::thread::spawn(move || {
        let _ = sender.send(compute());
    });
    Ok(result.await?)
}
