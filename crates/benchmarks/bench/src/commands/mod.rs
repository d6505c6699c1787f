//! The command line. Each command has a file or a folder. [`flags`] and [`session`] are shared by the commands that
//! measure.

pub mod compare;
pub mod disk;
mod flags;
pub mod items;
pub mod latency;
pub mod paper;
pub mod scale;
mod session;
pub mod subjects;
pub mod table;
pub mod trouble;

/// Computes so that Ctrl-C can end the program. The runtime would wait for a blocking task.
async fn on_own_thread<T: Send + 'static>(compute: impl FnOnce() -> T + Send + 'static) -> anyhow::Result<T> {
    let (tell, told) = tokio::sync::oneshot::channel();
    std::thread::spawn(move || drop(tell.send(compute())));
    Ok(told.await?)
}
