//! Connections: listening, accepting, the links to peers, and how each of them ends.

pub mod body;
pub mod budget;
pub mod calls;
pub mod connection_error;
pub mod connection_limit;
pub mod connections;
mod delay;
pub mod expiring;
pub mod graceful_close;
pub mod grpc;
pub mod http1;
pub mod idle;
pub mod link;
pub mod listen;
pub mod peers;
pub mod write_deadline;
