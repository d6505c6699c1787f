//! Coordinates clients' requests (§4.5, 6.4). Each request is one state machine, a [`Request`].
//!
//! ```text
//! get:    waiting -> asking replicas -> answer -> read repair
//! write:  waiting -> forwarding to a replica -> answer
//!                 -> minting a version -> sending it to replicas -> answer -> hints
//! ```
//!
//! An update of a set, a map or a counter is a write. If it removes something and has no context, a get comes first.
//!
//! | module | what it does |
//! | --- | --- |
//! | `request` | the state that all requests share, and their events |
//! | `target` | checks bucket, key and quorum |
//! | `get`, `read_repair` | a read |
//! | `write`, `forward`, `replicate` | a write: its checks, and its two ways |
//! | `timeline` | explains one request to a client that has asked for that |
//!
//! A request that meets a short obstacle waits, and makes another attempt (`retry`). Messages carry the number of their
//! attempt, so that a late reply never counts in a later one.

mod forward;
mod get;
mod read_repair;
mod replicate;
mod request;
mod retry;
mod target;
mod timeline;
mod write;

use std::cmp::Ordering;

use dynamo_quorum::Refusal;
use dynamo_ring::NodeId;
use dynamo_wire::v1::{ErrorCode, ReplicaReply, replica_reply::Reply};

pub use self::request::{Attempt, Progress, Request, RequestEvent, RequestId};
pub(crate) use self::request::{Event, ReplicaState};
pub use self::target::quorum;
use crate::{ClientRequest, Host, NodeContext, Notice, Phase, Refused, errors::refusal_of_wire};

/// Begins a request. The response goes to `caller`, at once or later.
pub fn begin<H: Host>(request: ClientRequest, caller: H::Caller, host: &mut H) {
    match admit(host) {
        Ok(()) => host.start(Request::new(request, H::wants_timeline(&caller), caller)),
        Err(refused) => host.respond(caller, Err(refused)),
    }
}

/// Refuses a request while the node starts, stops or has too many.
pub fn admit(node: &impl NodeContext) -> Result<(), Refused> {
    let not_ready = |what| {
        Refused::new(ErrorCode::NotReady, format!("the node is {what}: nothing was read or written; ask another node"))
    };
    let limit = node.settings().in_flight;
    match node.phase() {
        Phase::Starting => Err(not_ready("starting")),
        Phase::Stopping => Err(not_ready("stopping")),
        Phase::Serving if node.in_flight() < limit => Ok(()),
        Phase::Serving => Err(Refused::new(
            ErrorCode::Overloaded,
            format!(
                "the node has {limit} requests in flight, its limit: nothing was read or written; try again or ask \
                 another node"
            ),
        )),
    }
}

/// Takes a reply from a peer's foreground stream.
pub fn on_reply(from: NodeId, ReplicaReply { id, reply }: ReplicaReply, host: &mut impl Host) {
    let event = match reply {
        Some(Reply::Ack(ack)) => Event::Acked { from, durable: ack.durable },
        Some(Reply::State(state)) => {
            // The digest 0 means that the replica has no record.
            Event::State { from, state: (state.digest != 0).then_some((state.set, state.digest)) }
        }
        Some(Reply::Put(result)) => Event::Coordinated { from, result },
        Some(Reply::Refusal(refusal)) => {
            compare_rings(from, refusal.epoch, host);
            Event::Refused { from, refusal: refusal_of_wire(&refusal) }
        }
        Some(Reply::Keep(_) | Reply::Table(_) | Reply::Health(_) | Reply::End(_)) | None => {
            Event::Refused { from, refusal: Refusal::Invalid }
        }
    };
    Attempt::of_message(id).deliver(event, host);
}

/// A peer that refuses because of its ring names its epoch. The node with the older ring then gets the newer one.
fn compare_rings(peer: NodeId, epoch: u64, host: &mut impl Host) {
    match epoch.cmp(&host.ring().epoch()) {
        Ordering::Greater => host.notify(Notice::NewerRing(peer)),
        Ordering::Less if epoch != 0 => host.notify(Notice::OlderRing(peer)),
        Ordering::Less | Ordering::Equal => {}
    }
}
