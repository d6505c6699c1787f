//! Makes the network to one node slow. Connections to this node take a detour through this process, which delays the
//! data in both directions. The node's own outgoing connections stay fast.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use anyhow::{Context, Result};
use bytes::{Bytes, BytesMut};
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt},
    net::{TcpListener, TcpStream},
    sync::mpsc,
    task::JoinSet,
    time::{Instant, sleep_until},
};

/// Bytes that are read at once.
const PIECE_BYTES: usize = 64 << 10;
/// The most pieces that are delayed in one direction of a connection. Beyond that the sender has to wait, as in a full
/// network.
const PIECES: usize = 256;

/// A detour to a node. It exists until it is dropped.
pub struct Detour {
    delay_us: Delay,
    _ways: JoinSet<()>,
}

type Delay = Arc<AtomicU64>;

impl Detour {
    /// Listens on the first address of each pair, and connects to the second. There is no delay yet.
    ///
    /// # Errors
    /// Another process listens on an address.
    pub async fn open(ways: &[(String, String)]) -> Result<Self> {
        let delay_us = Delay::default();
        let mut all = JoinSet::new();
        for (from, to) in ways {
            let listener = TcpListener::bind(from).await.with_context(|| format!("the detour by {from}"))?;
            all.spawn(accept(listener, to.clone(), delay_us.clone()));
        }
        Ok(Self { delay_us, _ways: all })
    }

    /// Delays all data from now on by this time, in each direction.
    pub fn delay(&self, each_way: Duration) {
        self.delay_us.store(each_way.as_micros() as u64, Ordering::Relaxed);
    }
}

async fn accept(listener: TcpListener, to: String, delay: Delay) {
    let mut connections = JoinSet::new();
    loop {
        let Ok((near, _)) = listener.accept().await else { return };
        // Removes the connections that have ended.
        while connections.try_join_next().is_some() {}
        connections.spawn(connect(near, to.clone(), delay.clone()));
    }
}

/// If no process listens at the other end, the connection is closed.
async fn connect(near: TcpStream, to: String, delay: Delay) {
    let Ok(far) = TcpStream::connect(to).await else { return };
    // Sockets that refuse this are closed already.
    let _ = (near.set_nodelay(true), far.set_nodelay(true));
    let (near_from, near_to) = near.into_split();
    let (far_from, far_to) = far.into_split();
    tokio::join!(carry(near_from, far_to, &delay), carry(far_from, near_to, &delay));
}

async fn carry(from: impl AsyncRead + Unpin, to: impl AsyncWrite + Unpin, delay: &AtomicU64) {
    let (pieces, held) = mpsc::channel(PIECES);
    tokio::join!(take(from, pieces, delay), give(held, to));
}

/// Reads until the sender has nothing more, or the receiver is gone.
async fn take(mut from: impl AsyncRead + Unpin, pieces: mpsc::Sender<(Instant, Bytes)>, delay: &AtomicU64) {
    let mut buffer = BytesMut::new();
    loop {
        buffer.reserve(PIECE_BYTES);
        if !matches!(from.read_buf(&mut buffer).await, Ok(1..)) {
            return;
        }
        let due = Instant::now() + Duration::from_micros(delay.load(Ordering::Relaxed));
        if pieces.send((due, buffer.split().freeze())).await.is_err() {
            return;
        }
    }
}

async fn give(mut held: mpsc::Receiver<(Instant, Bytes)>, mut to: impl AsyncWrite + Unpin) {
    while let Some((due, piece)) = held.recv().await {
        // Without a delay, the timer is not used, because it waits at least a millisecond.
        if due > Instant::now() {
            sleep_until(due).await;
        }
        if to.write_all(&piece).await.is_err() {
            return;
        }
    }
    // It is fine if the receiver has gone already.
    let _ = to.shutdown().await;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn all_bytes_arrive_in_order_and_no_sooner_than_they_may() {
        let echo = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let to = echo.local_addr().unwrap().to_string();
        tokio::spawn(async move {
            loop {
                let (mut stream, _) = echo.accept().await.unwrap();
                tokio::spawn(async move {
                    let (mut from, mut to) = stream.split();
                    tokio::io::copy(&mut from, &mut to).await.unwrap();
                });
            }
        });
        let free = dynamo_test_support::ports::reserve().to_string();
        let detour = Detour::open(&[(free.clone(), to)]).await.unwrap();
        let sent: Vec<u8> = (0..300_000u32).map(|byte| byte as u8).collect();
        for delay_ms in [0, 50] {
            detour.delay(Duration::from_millis(delay_ms));
            let began = Instant::now();
            let (mut from, mut to) = TcpStream::connect(&free).await.unwrap().into_split();
            let mut back = Vec::new();
            let write = async {
                to.write_all(&sent).await.unwrap();
                to.shutdown().await.unwrap();
            };
            tokio::join!(write, async { from.read_to_end(&mut back).await.unwrap() });
            assert_eq!(back, sent);
            assert!(began.elapsed() >= Duration::from_millis(2 * delay_ms));
        }
        drop(detour);
        // The tasks end when the runtime next runs them.
        while TcpStream::connect(&free).await.is_ok() {
            tokio::task::yield_now().await;
        }
    }
}
