//! The listener for gRPC. The `gate` checks each call before its message is read, by the table in `calls`. The services
//! translate messages and decide nothing. Those for records, losses and insight stand beside their state.

pub mod admin;
pub mod buckets;
mod calls;
pub(super) mod gate;
pub mod kv;
pub mod regions;
pub mod ring;
mod ring_plan;
pub mod tables;
pub mod tasks;
mod time_left;
pub mod types;
mod view;

use std::sync::Arc;

use tonic::Request;

use super::{Permit, Principal};

/// The caller and the message of a call about data. Its service asks for a permit for each key.
pub fn identified<T>(request: Request<T>) -> (Arc<Principal>, T) {
    take(request)
}

/// The permit and the message of any other call.
pub fn admitted<T>(request: Request<T>) -> (Permit, T) {
    take(request)
}

fn take<E: Send + Sync + 'static, T>(request: Request<T>) -> (E, T) {
    let (_, mut extensions, message) = request.into_parts();
    (extensions.remove().expect("the gate adds it to each call of this kind"), message)
}
