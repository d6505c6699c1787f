//! A node that answers by a script, and records what it was asked. It speaks gRPC and frames, and stores nothing.

mod node;
mod ring;
mod script;
mod service;
mod session;

use std::time::Duration;

pub use self::{
    node::Node,
    ring::{RingCall, RingReply, RingResponse},
    script::{Reply, fail, key_of, normal},
};

/// Long enough for anything that happens at all, even on an overloaded machine.
pub const LONG: Duration = Duration::from_secs(30);

/// Waits until the condition holds.
pub async fn until(what: &str, holds: impl Fn() -> bool) {
    let waiting = async {
        while !holds() {
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
    };
    tokio::time::timeout(LONG, waiting).await.unwrap_or_else(|_| panic!("it never came to this: {what}"));
}
