//! How connections end when the node stops in order. The node answers each request that it has begun, and then closes
//! the connection with a last message. A client that has no response by then knows that its request was not begun, and
//! asks another node.

use std::{sync::Arc, time::Duration};

use dynamo_frames::{Exchange, Incoming};
use futures_util::Stream;
use tokio::{
    io::{AsyncRead, AsyncWrite},
    sync::watch,
};
use tonic::Status;

/// The open connections of a port.
#[derive(Debug, Clone)]
pub struct GracefulClose {
    /// Whether the connections are ending. Each open connection holds a receiver.
    ending: Arc<watch::Sender<bool>>,
}

impl Default for GracefulClose {
    fn default() -> Self {
        Self { ending: Arc::new(watch::Sender::new(false)) }
    }
}

impl GracefulClose {
    /// Adds a connection.
    ///
    /// # Errors
    /// The node is stopping.
    pub fn admit(&self) -> Result<Open, Status> {
        let ending = self.ending.subscribe();
        if *ending.borrow() {
            return Err(Status::unavailable("the node is stopping: nothing was read or written; ask another node"));
        }
        Ok(Open(ending))
    }

    /// Takes no more requests on any connection. Each ends once its responses are given. Waits until the other ends
    /// have closed them too, but no longer than `timeout`: a connection that is closed with something unread in it may
    /// lose the last responses.
    pub async fn end(&self, timeout: Duration) {
        self.ending.send_replace(true);
        let _ = tokio::time::timeout(timeout, self.ending.closed()).await;
    }
}

/// One of the open connections.
pub struct Open(watch::Receiver<bool>);

impl Open {
    /// Waits until the node stops.
    pub async fn until_ending(&mut self) {
        let _ = self.0.wait_for(|ending| *ending).await;
    }

    /// Runs the connection until the other side closes it or is lost, or the node stops. Requests that have begun are
    /// finished.
    pub async fn run<T, I, O>(mut self, mut exchange: Exchange<T, I, O>) -> Result<(), Status>
    where
        T: AsyncRead + AsyncWrite + Unpin,
        I: Incoming,
        O: Stream<Item: prost::Message> + Unpin,
    {
        tokio::select! {
            biased;
            ended = &mut exchange => return ended,
            () = self.until_ending() => {}
        }
        // Ends as if the other side had closed its half.
        exchange.incoming().on_closed()?;
        exchange.await
    }
}
