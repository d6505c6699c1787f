//! Tests certificates, status and events with a real API server. The nodes are pods without a kubelet, with bound
//! tokens.

mod alerts;
mod connection;
mod events;
mod objects;
mod signer;
mod stage;
