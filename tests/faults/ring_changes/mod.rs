//! Changes of the ring (§4.9) under load, while nodes are killed, lose their disks and get other addresses. Also
//! changes that must be refused.
//!
//! 40 clients add elements to shared sets and read them, in a strict and in a sloppy bucket (the model of riak_kv
//! issue 1754). [`history`] checks what they saw. `DYNAMO_TEST_SECONDS` sets the length of the random test, which can
//! go on for hours.

mod addresses;
mod members;
mod refused;
mod under_way;

use std::sync::{Mutex, MutexGuard, PoisonError};

/// Lets one test with a load run at a time. Its cluster keeps most of two cores busy. Beside another one its ring
/// changes slowly.
fn turn() -> MutexGuard<'static, ()> {
    static TURN: Mutex<()> = Mutex::new(());
    TURN.lock().unwrap_or_else(PoisonError::into_inner)
}
