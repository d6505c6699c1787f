//! Runs an open connection: one future reads and writes its messages.

use std::{
    future::Future,
    pin::{Pin, pin},
    task::{Context, Poll},
    time::Duration,
};

use bytes::{Buf, BufMut, BytesMut};
use futures_util::Stream;
use prost::Message;
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite},
    time::{Instant, Interval, MissedTickBehavior, interval_at},
};
use tonic::Status;

use crate::{
    buffer::{Frame, LARGE_MESSAGE_BYTES, PING, PONG, ReceiveBuffer, decode, put},
    opening::{Opened, connection_error},
};

/// At most about this many bytes are encoded for one write. Other messages stay in the queue.
const WRITE_BYTES_MAX: usize = 256 << 10;
/// At most this many messages are received before the replies to them are sent.
const RECEIVE_BATCH_MAX: usize = 128;
/// After this side has closed its half, it waits at most this long for the other side to close. No request takes
/// longer.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(60);

/// Receives the messages of a connection.
pub trait Incoming: Unpin {
    /// The type of the messages.
    type Message: Message + Default;

    /// Whether another message can be taken now. While it is pending, the connection is not read. It is polled again
    /// after each write, and when `cx` is woken.
    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<()>;

    /// Whether there is memory for the next message, which has this size. While it is pending, the connection is not
    /// read. It is polled again and again until the message is taken.
    fn poll_memory(&mut self, cx: &mut Context<'_>, bytes: usize) -> Poll<()> {
        let _ = (cx, bytes);
        Poll::Ready(())
    }

    /// Bytes have arrived: a part of a message, one message or many. An implementation can note the time here instead
    /// of reading the clock for each message.
    fn on_bytes_received(&mut self) {}

    /// Takes one message. Must not block.
    fn on_message(&mut self, message: Self::Message);

    /// The other side has closed its half. Queued messages are still sent, unless this returns an error.
    ///
    /// # Errors
    /// The exchange ends at once, with this error.
    fn on_closed(&mut self) -> Result<(), Status>;
}

/// Bounds of a connection.
#[derive(Debug, Clone, Copy)]
pub struct Limits {
    /// A larger message ends the connection.
    pub message_bytes: usize,
    /// If the other side is silent for this long, it is pinged. After the same time again, the connection ends. It
    /// also ends if the other side takes none of the bytes that are sent.
    pub idle_timeout: Duration,
}

/// Reads and writes a connection until both sides have closed their halves, or it breaks. Await it to run it.
pub struct Exchange<T, I, O: Stream> {
    io: T,
    message_bytes: usize,
    received: ReceiveBuffer,
    send_buffer: BytesMut,
    /// A large message whose copy is in `send_buffer`. It stays until that is sent, so its sender can count both.
    large_message: Option<Box<O::Item>>,
    incoming: I,
    outgoing: O,
    reading: Reading,
    writing: Writing,
    /// Written bytes may still be buffered in the connection, as in TLS.
    needs_flush: bool,
    /// Ticks for each check that the other side is alive.
    keepalive: Interval,
    /// Something was received since the last check.
    has_received: bool,
    /// Something was written since the last check.
    has_written: bool,
    /// The last check found no sign of life, and has sent a ping if it could.
    is_suspect: bool,
}

/// The state of the receiving half.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Reading {
    Open,
    /// `incoming` can't take another message, so nothing is read. Silence of the other side means nothing then.
    Paused,
    Ended,
}

/// The state of the sending half.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Writing {
    Open,
    /// `outgoing` has ended. The rest of the buffer is still to be sent.
    Draining,
    Closed,
}

impl<T, I, O> Exchange<T, I, O>
where
    T: AsyncRead + AsyncWrite + Unpin,
    I: Incoming,
    O: Stream + Unpin,
    O::Item: Message,
{
    /// Sends the messages of `outgoing`, and closes this half when that stream ends. Gives received messages to
    /// `incoming`.
    pub fn new(opened: Opened<T>, limits: Limits, incoming: I, outgoing: O) -> Self {
        let Opened { io, received } = opened;
        let mut keepalive = interval_at(Instant::now() + limits.idle_timeout, limits.idle_timeout);
        keepalive.set_missed_tick_behavior(MissedTickBehavior::Delay);
        Self {
            io,
            message_bytes: limits.message_bytes,
            received,
            send_buffer: BytesMut::new(),
            large_message: None,
            incoming,
            outgoing,
            reading: Reading::Open,
            writing: Writing::Open,
            needs_flush: false,
            keepalive,
            has_received: true,
            has_written: false,
            is_suspect: false,
        }
    }

    /// The receiver of the messages.
    pub fn incoming(&mut self) -> &mut I {
        &mut self.incoming
    }

    /// Passes the buffered messages to `incoming`, and reads if there is none. Returns whether there may be more.
    fn receive(&mut self, cx: &mut Context<'_>) -> Result<bool, Status> {
        for _ in 0..RECEIVE_BATCH_MAX {
            if self.reading == Reading::Ended {
                return Ok(false);
            }
            // No memory is requested for a message above the limit: the buffer refuses it below.
            let next_bytes = self.received.next_message_bytes().filter(|bytes| *bytes <= self.message_bytes);
            if self.incoming.poll_ready(cx).is_pending()
                || next_bytes.is_some_and(|bytes| self.incoming.poll_memory(cx, bytes).is_pending())
            {
                self.reading = Reading::Paused;
                return Ok(false);
            }
            self.reading = Reading::Open;
            match self.received.next(self.message_bytes)? {
                Some(Frame::Message(message)) => self.incoming.on_message(decode(message)?),
                // After this side has finished sending, it answers no pings either.
                Some(Frame::Ping) if self.writing == Writing::Open => self.send_buffer.put_u32_le(PONG),
                Some(Frame::Ping | Frame::Pong) => {}
                None => return self.read(cx),
            }
        }
        Ok(true)
    }

    /// Reads once. Returns whether the read has completed, with bytes or with the end of the stream.
    fn read(&mut self, cx: &mut Context<'_>) -> Result<bool, Status> {
        let Poll::Ready(read) = pin!(self.io.read_buf(self.received.with_room())).poll(cx) else { return Ok(false) };
        self.has_received = true;
        if read.map_err(connection_error)? == 0 {
            self.reading = Reading::Ended;
            self.incoming.on_closed()?;
        } else {
            self.incoming.on_bytes_received();
        }
        Ok(true)
    }

    /// Encodes messages that are to be sent, up to a limit. Returns whether there may be more.
    fn encode_outgoing(&mut self, cx: &mut Context<'_>) -> bool {
        while self.writing == Writing::Open {
            let before = self.send_buffer.len();
            if before >= WRITE_BYTES_MAX || self.large_message.is_some() {
                return true;
            }
            match Pin::new(&mut self.outgoing).poll_next(cx) {
                Poll::Ready(Some(message)) => {
                    put(&message, &mut self.send_buffer);
                    if self.send_buffer.len() - before > LARGE_MESSAGE_BYTES {
                        self.large_message = Some(Box::new(message));
                    }
                }
                Poll::Ready(None) => self.writing = Writing::Draining,
                Poll::Pending => return false,
            }
        }
        false
    }

    /// Writes what is encoded. Returns whether any bytes were written.
    fn send(&mut self, cx: &mut Context<'_>) -> Result<bool, Status> {
        let mut sent = false;
        while !self.send_buffer.is_empty() {
            match Pin::new(&mut self.io).poll_write(cx, &self.send_buffer) {
                Poll::Ready(Ok(0)) => return Err(connection_error(std::io::ErrorKind::WriteZero.into())),
                Poll::Ready(written) => self.send_buffer.advance(written.map_err(connection_error)?),
                Poll::Pending => return Ok(sent),
            }
            sent = true;
            self.has_written = true;
            self.needs_flush = true;
        }

        // The buffer has grown for a large message. The connection must not keep that memory.
        if self.large_message.take().is_some() {
            self.send_buffer = BytesMut::new();
        }
        if self.needs_flush {
            self.needs_flush = Pin::new(&mut self.io).poll_flush(cx).map_err(connection_error)?.is_pending();
        }
        if self.writing == Writing::Draining
            && !self.needs_flush
            && Pin::new(&mut self.io).poll_shutdown(cx).map_err(connection_error)?.is_ready()
        {
            self.writing = Writing::Closed;
            self.keepalive.reset_after(CLOSE_TIMEOUT);
        }
        Ok(sent)
    }

    /// Detects a dead connection that reports no error. Returns whether a check was due, and so may have queued a ping.
    fn check_liveness(&mut self, cx: &mut Context<'_>) -> Result<bool, Status> {
        if self.keepalive.poll_tick(cx).is_pending() {
            return Ok(false);
        }
        let has_received = std::mem::take(&mut self.has_received);
        let has_written = std::mem::take(&mut self.has_written);
        if self.writing == Writing::Closed {
            return Err(Status::unavailable("the other side has not closed the connection in time"));
        }
        // If this side can't ping or can't read the response, the other side is alive as long as it takes the bytes
        // that are sent.
        let can_ping = self.reading == Reading::Open && self.writing == Writing::Open;
        let is_alive = has_received || (!can_ping && (has_written || self.send_buffer.is_empty()));
        if is_alive {
            self.is_suspect = false;
        } else if self.is_suspect {
            return Err(Status::unavailable("the other side has been silent for too long"));
        } else {
            self.is_suspect = true;
            if can_ping {
                self.send_buffer.put_u32_le(PING);
            }
        }
        Ok(true)
    }
}

impl<T, I, O> Future for Exchange<T, I, O>
where
    T: AsyncRead + AsyncWrite + Unpin,
    I: Incoming,
    O: Stream + Unpin,
    O::Item: Message,
{
    type Output = Result<(), Status>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let this = &mut *self;
        loop {
            let may_receive_more = this.receive(cx)?;
            let may_encode_more = this.encode_outgoing(cx);
            let has_sent = this.send(cx)?;
            if this.reading == Reading::Ended && this.writing == Writing::Closed {
                return Poll::Ready(Ok(()));
            }

            // A write makes room: for more messages to send, or for the responses to messages that wait to be
            // received.
            let is_unblocked = has_sent && (may_encode_more || this.reading == Reading::Paused);
            // Each part that is pending has registered its waker.
            if !may_receive_more && !is_unblocked && !this.check_liveness(cx)? {
                return Poll::Pending;
            }
        }
    }
}
