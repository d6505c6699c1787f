//! Encodes messages as frames, and decodes frames from received bytes.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use prost::Message;
use tonic::Status;

/// In place of a length, these prefixes are frames by themselves. So a message's prefix is its length plus one.
pub(crate) const PING: u32 = 0;
pub(crate) const PONG: u32 = u32::MAX;
/// The size of a frame's prefix.
const PREFIX_BYTES: usize = 4;
/// Messages up to this size are copied out of the receive buffer. The fields of a message are slices of its bytes, so
/// a small value that the node keeps would otherwise keep the whole buffer in memory. A larger message takes its part
/// of the buffer with it.
const COPIED_BYTES_MAX: usize = 32 << 10;
/// Free space in the buffer for one read.
const READ_BYTES: usize = 64 << 10;
/// A buffer that a message has grown beyond this is freed with the message.
pub(crate) const LARGE_MESSAGE_BYTES: usize = 256 << 10;

/// A received frame.
#[derive(Debug, PartialEq)]
pub(crate) enum Frame {
    Ping,
    Pong,
    Message(Bytes),
}

/// The bytes that were received and not yet decoded.
#[derive(Default)]
pub(crate) struct ReceiveBuffer {
    pub bytes: BytesMut,
}

impl ReceiveBuffer {
    /// The size of the next message, once its length has arrived.
    pub fn next_message_bytes(&self) -> Option<usize> {
        match u32::from_le_bytes(*self.bytes.first_chunk()?) {
            PING | PONG => None,
            prefix => Some(prefix as usize - 1),
        }
    }

    /// The next complete frame, if there is one.
    pub fn next(&mut self, bytes_max: usize) -> Result<Option<Frame>, Status> {
        let Some(head) = self.bytes.first_chunk::<PREFIX_BYTES>() else { return Ok(None) };
        let length = match u32::from_le_bytes(*head) {
            PING => return Ok(Some(self.skip_prefix(Frame::Ping))),
            PONG => return Ok(Some(self.skip_prefix(Frame::Pong))),
            prefix => prefix as usize - 1,
        };
        if length > bytes_max {
            let message =
                format!("a message of {length} bytes exceeds the limit of {bytes_max}: nothing of it was read");
            return Err(Status::out_of_range(message));
        }
        if self.bytes.len() < PREFIX_BYTES + length {
            // Reserves space for the whole message, so that a large one is not moved repeatedly.
            self.bytes.reserve(PREFIX_BYTES + length - self.bytes.len());
            return Ok(None);
        }

        self.bytes.advance(PREFIX_BYTES);
        let message = if length <= COPIED_BYTES_MAX {
            let copy = Bytes::copy_from_slice(&self.bytes[..length]);
            self.bytes.advance(length);
            copy
        } else {
            self.bytes.split_to(length).freeze()
        };
        if length > LARGE_MESSAGE_BYTES {
            // The rest moves to a new buffer, so that the message is the only owner of the large one.
            self.bytes = BytesMut::from(&self.bytes[..]);
        }
        Ok(Some(Frame::Message(message)))
    }

    fn skip_prefix(&mut self, frame: Frame) -> Frame {
        self.bytes.advance(PREFIX_BYTES);
        frame
    }

    /// Makes room for the next read. An empty buffer starts again at its front, so that it stays in the processor's
    /// caches.
    pub fn with_room(&mut self) -> &mut BytesMut {
        if self.bytes.capacity() - self.bytes.len() < READ_BYTES / 2 {
            self.bytes.reserve(READ_BYTES);
        }
        &mut self.bytes
    }
}

/// Appends a message with its length.
pub(crate) fn put(message: &impl Message, to: &mut BytesMut) {
    let length = message.encoded_len();
    // The configured limits refuse such a message long before.
    assert!(length < PONG as usize - 1, "a message of {length} bytes can't be a frame");
    to.reserve(PREFIX_BYTES + length);
    to.put_u32_le(length as u32 + 1);
    message.encode_raw(to);
}

/// Decodes a message. Fails if the bytes are not one.
pub(crate) fn decode<M: Message + Default>(bytes: Bytes) -> Result<M, Status> {
    M::decode(bytes).map_err(|error| Status::internal(format!("a frame that is no message of this version: {error}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn received(bytes: &[u8]) -> ReceiveBuffer {
        ReceiveBuffer { bytes: BytesMut::from(bytes) }
    }

    #[test]
    fn frames_come_out_as_they_went_in_whatever_arrives_when() {
        let mut bytes = BytesMut::new();
        let messages = [vec![7u8; 3], vec![8; COPIED_BYTES_MAX + 1], vec![9; COPIED_BYTES_MAX]];
        bytes.put_u32_le(PING);
        messages.iter().for_each(|message| put(message, &mut bytes));
        bytes.put_u32_le(PONG);
        for step in [1, 5, 1000, bytes.len()] {
            let mut received = ReceiveBuffer::default();
            let mut frames = Vec::new();
            for part in bytes.chunks(step) {
                received.bytes.extend_from_slice(part);
                while let Some(next) = received.next(1 << 20).unwrap() {
                    frames.push(next);
                }
            }
            let ([Frame::Ping, between @ .., Frame::Pong], true) = (&frames[..], received.bytes.is_empty()) else {
                panic!("{frames:?}")
            };
            let between = between.iter().map(|frame| match frame {
                Frame::Message(bytes) => decode::<Vec<u8>>(bytes.clone()).unwrap(),
                other => panic!("{other:?}"),
            });
            assert_eq!(between.collect::<Vec<_>>(), messages);
        }
    }

    #[test]
    fn a_message_that_is_too_large_is_refused_before_it_is_there() {
        let refused = received(&1002u32.to_le_bytes()).next(1000).unwrap_err();
        assert_eq!(refused.code(), tonic::Code::OutOfRange);
        assert_eq!(received(&1001u32.to_le_bytes()).next(1000).unwrap(), None);
    }

    #[test]
    fn the_connection_keeps_nothing_of_a_large_message() {
        let mut bytes = BytesMut::new();
        put(&vec![1u8; LARGE_MESSAGE_BYTES], &mut bytes);
        bytes.put_u32_le(PING);
        let mut received = ReceiveBuffer { bytes };
        let Some(Frame::Message(message)) = received.next(1 << 20).unwrap() else { panic!("there is one") };
        assert!(message.is_unique());
        assert_eq!(received.next(1 << 20).unwrap(), Some(Frame::Ping));
    }

    #[test]
    fn a_small_message_keeps_no_buffer() {
        let mut bytes = BytesMut::new();
        put(&vec![1u8; 100], &mut bytes);
        let mut received = ReceiveBuffer { bytes };
        let buffer = received.bytes.as_ptr_range();
        let Some(Frame::Message(message)) = received.next(1000).unwrap() else { panic!("there is one") };
        assert!(!buffer.contains(&message.as_ptr()));
    }
}
