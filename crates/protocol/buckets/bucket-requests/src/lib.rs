//! The request path: everything that a node decides between a client's request and its response (§4.5, 4.6, 6.4).
//!
//! The node and the simulator both run this code. Each implements [`Host`], which gives it the time, the ring, a
//! network and a store. The host calls in when something happens:
//!
//! | what happens | what the host calls |
//! | --- | --- |
//! | a client sends a request | [`coordinator::begin`] |
//! | a peer sends a request for buckets | [`replica::serve`] |
//! | a peer replies | [`coordinator::on_reply`], or [`Handoff::on_event`] on the background stream |
//! | the store has applied or finished an operation | [`Waiter::applied`], [`Waiter::done`] |
//! | a stream ends, or time passes | [`Request::step`] for each request, and [`Handoff`] |
//!
//! No call waits for anything. A request needs no task, and a step never touches another request.
//!
//! This crate does not count replies towards R and W (`quorum` does), does not create or merge versions (`version`
//! does, inside the store), and does not change the ring or compare replicas (`maintenance` does).
//!
//! The smallest host is in `crates/testing/test-hosts`.

#![forbid(unsafe_code)]
#![deny(missing_docs)]

pub mod buckets;
mod client;
pub mod coordinator;
mod errors;
pub mod hinted_handoff;
mod host;
pub mod memory;
mod observation;
mod peer;
mod preference_list;
pub mod replica;
mod settings;
pub mod types;
mod waiter;

pub use client::{ClientRequest, ClientResponse, ClientResult, Refused, forwarded_reply};
pub use coordinator::{Progress, Request, RequestEvent, RequestId};
pub use dynamo_quorum::Durability;
pub use hinted_handoff::Handoff;
pub use host::{Host, NodeContext, Notice, Phase};
pub use observation::Observation;
pub use peer::{Availability, PeerStatus, average_latency_us};
pub use settings::Settings;
pub use waiter::Waiter;
