//! Makes a connection to another zone as slow as one between sites, for `runtime.zone_delay_ms`.

use std::time::Duration;

use bytes::BytesMut;
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, DuplexStream, duplex, split},
    sync::mpsc,
    time::{Instant, sleep_until},
};

const CHUNK_BYTES: usize = 64 << 10;
/// The chunks on their way in one direction. The sender waits when there are more.
const CHUNKS: usize = 4096;

/// The same connection, on which each byte takes this much longer in either direction.
pub fn delayed(socket: impl AsyncRead + AsyncWrite + Send + 'static, delay: Duration) -> DuplexStream {
    let (near, far) = duplex(CHUNK_BYTES);
    let (from_node, to_node) = split(far);
    let (from_peer, to_peer) = split(socket);
    tokio::spawn(pass_on(from_node, to_peer, delay));
    tokio::spawn(pass_on(from_peer, to_node, delay));
    near
}

async fn pass_on(mut from: impl AsyncRead + Unpin, mut to: impl AsyncWrite + Unpin, delay: Duration) {
    let (sender, mut on_the_way) = mpsc::channel(CHUNKS);
    let read = async move {
        let mut buffer = BytesMut::with_capacity(CHUNK_BYTES);
        while from.read_buf(&mut buffer).await.is_ok_and(|bytes| bytes > 0)
            && sender.send((Instant::now() + delay, buffer.split())).await.is_ok()
        {
            buffer.reserve(CHUNK_BYTES / 16);
        }
    };
    let write = async move {
        while let Some((due, chunk)) = on_the_way.recv().await {
            sleep_until(due).await;
            to.write_all(&chunk).await?;
            to.flush().await?;
        }
        to.shutdown().await
    };
    // The other side learns of a failure from the end of the connection.
    let _ = tokio::join!(read, write);
}
