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
    buffer::{Found, KEPT, PING, PONG, Received, decode, put},
    opening::{Opened, broke},
};

/// At most about this many bytes are encoded for one write. Other messages stay in the queue.
const WRITE: usize = 256 << 10;
/// At most this many messages are received before the replies to them are sent.
const TAKEN: usize = 128;
/// After this side has closed its half, it waits at most this long for the other side to close. No request takes
/// longer.
const PARTING: Duration = Duration::from_secs(60);

/// Receives the messages of a connection.
pub trait Incoming: Unpin {
    /// The type of the messages.
    type Message: Message + Default;

    /// Whether another message can be taken now. While it is pending, the connection is not read. It is polled again
    /// after each write, and when `cx` is woken.
    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<()>;

    /// Whether there is memory for the next message, which has this size. While it is pending, the connection is not
    /// read. It is polled again and again until the message is taken.
    fn poll_room(&mut self, cx: &mut Context<'_>, bytes: usize) -> Poll<()> {
        let _ = (cx, bytes);
        Poll::Ready(())
    }

    /// Bytes have arrived: a part of a message, one message or many. An implementation can note the time here instead
    /// of reading the clock for each message.
    fn heard(&mut self) {}

    /// Takes one message. Must not block.
    fn take(&mut self, message: Self::Message);

    /// The other side has closed its half. Queued messages are still sent, unless this returns an error.
    ///
    /// # Errors
    /// The exchange ends at once, with this error.
    fn ended(&mut self) -> Result<(), Status>;
}

/// Bounds of a connection.
#[derive(Debug, Clone, Copy)]
pub struct Limits {
    /// A larger message ends the connection.
    pub message_bytes: usize,
    /// If the other side is silent for this long, it is pinged. After the same time again, the connection ends. It
    /// also ends if the other side takes none of the bytes that are sent.
    pub silence: Duration,
}

/// Reads and writes a connection until both sides have closed their halves, or it breaks. Await it to run it.
pub struct Exchange<T, I, O: Stream> {
    io: T,
    message_bytes: usize,
    received: Received,
    to_send: BytesMut,
    /// A large message whose copy is in `to_send`. It stays until that is sent, so its sender can count both.
    large: Option<Box<O::Item>>,
    incoming: I,
    outgoing: O,
    reading: Reading,
    writing: Writing,
    /// Written bytes may still be buffered in the connection, as in TLS.
    to_flush: bool,
    look: Interval,
    /// Something was received since the last check.
    heard: bool,
    /// Something was written since the last check.
    written: bool,
    /// A ping was sent and is not answered yet.
    pinged: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Reading {
    On,
    /// `incoming` can't take another message, so nothing is read. Silence of the other side means nothing then.
    Held,
    Ended,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Writing {
    On,
    /// `outgoing` has ended. The rest of the buffer is still to be sent.
    Last,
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
        let mut look = interval_at(Instant::now() + limits.silence, limits.silence);
        look.set_missed_tick_behavior(MissedTickBehavior::Delay);
        Self {
            io,
            message_bytes: limits.message_bytes,
            received,
            to_send: BytesMut::new(),
            large: None,
            incoming,
            outgoing,
            reading: Reading::On,
            writing: Writing::On,
            to_flush: false,
            look,
            heard: true,
            written: false,
            pinged: false,
        }
    }

    /// The receiver of the messages.
    pub fn incoming(&mut self) -> &mut I {
        &mut self.incoming
    }

    /// Takes the messages in the buffer, and reads if there is none. Returns whether there may be more.
    fn take(&mut self, cx: &mut Context<'_>) -> Result<bool, Status> {
        for _ in 0..TAKEN {
            if self.reading == Reading::Ended {
                return Ok(false);
            }
            let announced = self.received.announced().filter(|bytes| *bytes <= self.message_bytes);
            if self.incoming.poll_ready(cx).is_pending()
                || announced.is_some_and(|bytes| self.incoming.poll_room(cx, bytes).is_pending())
            {
                self.reading = Reading::Held;
                return Ok(false);
            }
            self.reading = Reading::On;
            match self.received.next(self.message_bytes)? {
                Some(Found::Message(message)) => self.incoming.take(decode(message)?),
                // After this side has finished sending, it answers no pings either.
                Some(Found::Ping) if self.writing == Writing::On => self.to_send.put_u32_le(PONG),
                Some(Found::Ping | Found::Pong) => {}
                None => return self.read(cx),
            }
        }
        Ok(true)
    }

    fn read(&mut self, cx: &mut Context<'_>) -> Result<bool, Status> {
        let Poll::Ready(read) = pin!(self.io.read_buf(self.received.room())).poll(cx) else { return Ok(false) };
        self.heard = true;
        if read.map_err(broke)? == 0 {
            self.reading = Reading::Ended;
            self.incoming.ended()?;
        } else {
            self.incoming.heard();
        }
        Ok(true)
    }

    /// Encodes messages that are to be sent, up to a limit. Returns whether there may be more.
    fn fill(&mut self, cx: &mut Context<'_>) -> bool {
        while self.writing == Writing::On {
            let before = self.to_send.len();
            if before >= WRITE || self.large.is_some() {
                return true;
            }
            match Pin::new(&mut self.outgoing).poll_next(cx) {
                Poll::Ready(Some(message)) => {
                    put(&message, &mut self.to_send);
                    if self.to_send.len() - before > KEPT {
                        self.large = Some(Box::new(message));
                    }
                }
                Poll::Ready(None) => self.writing = Writing::Last,
                Poll::Pending => return false,
            }
        }
        false
    }

    /// Writes what is encoded. Returns whether any bytes were written.
    fn send(&mut self, cx: &mut Context<'_>) -> Result<bool, Status> {
        let mut sent = false;
        while !self.to_send.is_empty() {
            match Pin::new(&mut self.io).poll_write(cx, &self.to_send) {
                Poll::Ready(Ok(0)) => return Err(broke(std::io::ErrorKind::WriteZero.into())),
                Poll::Ready(written) => self.to_send.advance(written.map_err(broke)?),
                Poll::Pending => return Ok(sent),
            }
            sent = true;
            self.written = true;
            self.to_flush = true;
        }
        if self.large.take().is_some() {
            self.to_send = BytesMut::new();
        }
        if self.to_flush {
            self.to_flush = Pin::new(&mut self.io).poll_flush(cx).map_err(broke)?.is_pending();
        }
        if self.writing == Writing::Last
            && !self.to_flush
            && Pin::new(&mut self.io).poll_shutdown(cx).map_err(broke)?.is_ready()
        {
            self.writing = Writing::Closed;
            self.look.reset_after(PARTING);
        }
        Ok(sent)
    }

    /// Detects a dead connection that reports no error. Returns whether there is something to send.
    fn look(&mut self, cx: &mut Context<'_>) -> Result<bool, Status> {
        if self.look.poll_tick(cx).is_pending() {
            return Ok(false);
        }
        let heard = std::mem::take(&mut self.heard);
        let written = std::mem::take(&mut self.written);
        if self.writing == Writing::Closed {
            return Err(Status::unavailable("the other side has not closed the connection in time"));
        }
        // If this side can't ping or can't read the response, the other side is alive as long as it takes the bytes
        // that are sent.
        let can_ask = self.reading == Reading::On && self.writing == Writing::On;
        if heard || !can_ask && (written || self.to_send.is_empty()) {
            self.pinged = false;
        } else if self.pinged {
            return Err(Status::unavailable("the other side has been silent for too long"));
        } else {
            self.pinged = true;
            if can_ask {
                self.to_send.put_u32_le(PING);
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
            let mut again = this.take(cx)?;
            let more = this.fill(cx);
            // The write has made room: for more messages to send, or for the responses to messages that wait to be
            // received.
            again |= this.send(cx)? && (more || this.reading == Reading::Held);
            if this.reading == Reading::Ended && this.writing == Writing::Closed {
                return Poll::Ready(Ok(()));
            }
            // Each part that is pending has registered its waker.
            if !again && !this.look(cx)? {
                return Poll::Pending;
            }
        }
    }
}
