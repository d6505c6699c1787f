//! Length-prefixed messages over one connection. Requests about data travel this way (§6.4), between clients and nodes
//! and among nodes. Everything else is gRPC on the same ports: the first bytes of a connection tell the two apart
//! ([`read_preface`]).
//!
//! Why not gRPC for all: a request of 1 KiB over an HTTP/2 stream costs both ends several times what its bytes cost by
//! themselves. Here one task reads and writes a connection ([`Exchange`]). It handles all messages that one read
//! brought, and sends all that are ready in one write. On an idle connection a message is sent at once. Under load,
//! writes fill up by themselves. The only timer is for pings.
//!
//! The format: `DYNAMO`, two bytes for the version of the format, then frames:
//! `1 + length u32, little-endian | protocol buffer`. The first frame of each side belongs to [`opening`]. Each later
//! frame is one message. A 0 instead of a length is a ping, and `u32::MAX` is the response to it, a pong. A side that
//! has nothing more to send closes its half of the connection.
//!
//! This crate knows none of the project's messages. It does not decide who may open a connection: the caller does,
//! as for a gRPC call.

mod buffer;
mod exchange;
pub mod opening;
mod queue;

pub use exchange::{Exchange, Incoming, Limits};
pub use opening::{Call, Opened, Pending, open, read_preface};
pub use queue::Queue;
