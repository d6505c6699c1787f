//! Listens for signals that stop the node. The first one stops it in order, the second one ends it at once.

use std::io;

pub use dynamo_process::signals::Stop;
use tokio::{io::AsyncReadExt, signal::unix::SignalKind, sync::watch};

/// The signals that mean "stop" to a node.
pub struct Signals {
    stop: Stop,
    with_stdin: bool,
}

impl Signals {
    /// From now on, signals are held back until [`Signals::wait_for_second`] is called. With `with_stdin`, the end of
    /// standard input also means "stop", and SIGINT is ignored: Ctrl-C in a terminal reaches the parent process as
    /// well, which then stops its nodes in order.
    ///
    /// # Errors
    /// The system refused.
    pub fn listen(with_stdin: bool) -> io::Result<Self> {
        Ok(Self { stop: Stop::listen()?, with_stdin })
    }

    /// Sends `stop` after the first signal. Returns after the second.
    pub async fn wait_for_second(mut self, stop: watch::Sender<bool>) {
        tokio::select! {
            _ = self.next_signal() => {}
            () = stdin_closed(), if self.with_stdin => {}
        }
        let _ = stop.send(true);
        // A closed terminal may send SIGHUP twice. Only another signal means that the node should stop at once.
        while self.next_signal().await == SignalKind::hangup() {}
    }

    async fn next_signal(&mut self) -> SignalKind {
        loop {
            let kind = self.stop.received().await;
            if kind != SignalKind::interrupt() || !self.with_stdin {
                return kind;
            }
        }
    }
}

async fn stdin_closed() {
    let mut buffer = [0; 64];
    let mut stdin = tokio::io::stdin();
    while stdin.read(&mut buffer).await.is_ok_and(|read| read > 0) {}
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;
    use rustix::process::{Signal as Number, getpid, kill_process};
    use tokio::signal::unix::signal;

    use super::*;

    fn send(number: Number) {
        kill_process(getpid(), number).unwrap();
    }

    /// One test: signals go to the whole process.
    #[tokio::test]
    async fn the_second_of_either_signal_ends_at_once_and_the_parents_ctrl_c_is_ignored() {
        // These handlers replace what the test has inherited. Under `nohup` it would ignore SIGHUP.
        let _handled = [SignalKind::terminate(), SignalKind::hangup()].map(|kind| signal(kind).unwrap());
        let deadline = tokio::time::timeout(std::time::Duration::from_secs(120), send_signals());
        deadline.await.expect("a signal was not noticed");
    }

    async fn send_signals() {
        for first in [Number::TERM, Number::INT, Number::HUP] {
            for second in [Number::TERM, Number::INT] {
                let (stop, mut stopped) = watch::channel(false);
                let second_signal = tokio::spawn(Signals::listen(false).unwrap().wait_for_second(stop));
                send(first);
                stopped.wait_for(|stop| *stop).await.unwrap();
                let mut delivered = signal(SignalKind::hangup()).unwrap();
                send(Number::HUP);
                delivered.recv().await;
                assert!(!second_signal.is_finished());
                send(second);
                second_signal.await.unwrap();
            }
        }
        let mut under_a_parent = Signals::listen(true).unwrap();
        let mut delivered = signal(SignalKind::interrupt()).unwrap();
        send(Number::INT);
        delivered.recv().await;
        assert!(under_a_parent.next_signal().now_or_never().is_none());
        send(Number::TERM);
        under_a_parent.next_signal().await;
    }
}
