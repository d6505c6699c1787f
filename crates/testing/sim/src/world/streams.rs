//! Moves messages along streams, and as datagrams.

use dynamo_gossip::Message;
use dynamo_peer_link::{Class, Lost};
use dynamo_wire::v1::{ReplicaEnd, ReplicaReply, replica_reply::Reply};

use super::{
    event::{Event, NodeEvent},
    kernel::{Kernel, Power, say},
};
use crate::{
    coverage::cover,
    message::{PeerRequest, ReplyStream},
    network::{Delivery, Stream},
    rng::Rng,
};

/// How long connecting may take, microseconds.
pub const CONNECT_TIMEOUT_US: u64 = 1_000_000;
/// The shortest and longest time after which a stream without replies is closed.
const SILENCE_MIN_US: u64 = 5_000_000;
const SILENCE_MAX_US: u64 = 10_000_000;
/// When messages are sent again that waited for the end of a cut.
const FLUSH_US: u64 = 250_000;

impl Kernel {
    /// Opens a stream from a node to a peer that it expects at `address`, or reports why this is not possible.
    pub fn connect(&mut self, client: u8, server: u8, address: u8, class: Class) {
        let stream = self.network.stream_number(client, server, class);
        let client_boot = self.boots[usize::from(client)];
        let server_boot = self.boots[usize::from(server)];
        let power = match self.node_at(address) {
            Some(found) if found == server => self.powers[usize::from(server)],
            // Another node is at this address. The caller names the node that it wants, and is refused.
            Some(other) => {
                cover!("link.another_there");
                if self.is_on(other) { Power::Down } else { self.powers[usize::from(other)] }
            }
            None => Power::Off,
        };

        let round_trip = self.network.round_trip(client, server);
        let silent = power == Power::Off || !self.network.connected(client, server);
        let (after, event) = if silent || round_trip > CONNECT_TIMEOUT_US {
            (CONNECT_TIMEOUT_US, Event::StreamFails { stream, client_boot, lost: Lost::Timeout })
        } else if power == Power::Down {
            (round_trip, Event::StreamFails { stream, client_boot, lost: Lost::Refused })
        } else {
            (2 * round_trip, Event::StreamOpens { stream, client_boot, server_boot })
        };
        self.after(after, event);
    }

    /// Puts a request into an open stream.
    pub fn send_request(&mut self, stream: u16, request: Box<PeerRequest>) {
        let at = self.network.stream_arrival(stream, false, self.now);
        let generation = self.network.stream(stream).generation;
        self.at(at, Event::StreamRequest { stream, generation, request });
    }

    /// Puts a reply into the stream on which the request came, if that stream still exists.
    pub fn send_reply(&mut self, ReplyStream { stream, generation }: ReplyStream, reply: ReplicaReply) {
        if self.network.stream(stream).generation != generation {
            return;
        }
        let at = self.network.stream_arrival(stream, true, self.now);
        self.at(at, Event::StreamReply { stream, generation, reply: Box::new(reply) });
    }

    /// Ends a stream in order: the server takes no more requests, and says so after its last reply.
    pub fn end_stream(&mut self, stream: u16) {
        let state = self.network.stream(stream);
        state.ending = true;
        let reply_to = ReplyStream { stream, generation: state.generation };
        self.send_reply(reply_to, ReplicaReply { id: 0, reply: Some(Reply::End(ReplicaEnd {})) });
    }

    /// Breaks a stream. Its client notices a moment later.
    pub fn break_stream(&mut self, stream: u16) {
        if self.network.close(stream) {
            cover!("link.reset");
            let (client, server, _) = self.network.ends(stream);
            let after = self.network.round_trip(client, server) / 2;
            let generation = self.network.stream(stream).generation;
            self.after(after, Event::StreamBreaks { stream, generation });
        }
    }

    /// Schedules the timeout of streams that become silent now. `is_affected` selects them by client and server.
    pub fn watch_streams(&mut self, is_affected: impl Fn(u8, u8) -> bool, rng: &mut Rng) {
        for (stream, generation) in self.open_streams(|client, server, _| is_affected(client, server)) {
            let after = rng.between(SILENCE_MIN_US, SILENCE_MAX_US);
            self.after(after, Event::StreamSilent { stream, generation });
        }
    }

    /// The numbers and generations of the open streams that `select` takes by client, server and state.
    pub(super) fn open_streams(&self, select: impl Fn(u8, u8, &Stream) -> bool) -> Vec<(u16, u32)> {
        let mut selected = Vec::new();
        for (number, stream) in self.network.streams() {
            let (client, server, _) = self.network.ends(number);
            if stream.open && select(client, server, stream) {
                selected.push((number, stream.generation));
            }
        }
        selected
    }

    /// A path is open again. Messages that waited for it follow soon.
    pub fn flush_streams(&mut self, from: u8, to: u8) {
        let has_waited = |client, server, stream: &Stream| {
            let has_requests = (client, server) == (from, to) && !stream.stalled_requests.is_empty();
            let has_replies = (server, client) == (from, to) && !stream.stalled_replies.is_empty();
            has_requests || has_replies
        };
        for (stream, generation) in self.open_streams(has_waited) {
            self.after(FLUSH_US, Event::StreamFlush { stream, generation });
        }
    }

    /// Sends a gossip message to the node at an address. The sender gets a receipt. If the message was meant for a
    /// certain node, the sender also hears of a loss.
    pub fn send_gossip(&mut self, from: u8, boot: u32, address: u8, addressee: Option<u8>, message: Message) {
        let failed = |lost| NodeEvent::GossipFailed { peer: addressee.unwrap_or(from), lost };
        let Some(to) = self.node_at(address).filter(|to| *to != from) else {
            cover!("gossip.nobody_there");
            return self.node_after(CONNECT_TIMEOUT_US, from, boot, failed(Lost::Timeout));
        };
        let fate = self.network.datagram(from, to);
        let lost = match (fate, self.powers[usize::from(to)]) {
            (Delivery::Lost, _) | (_, Power::Off) => Lost::Timeout,
            (_, Power::Down) => Lost::Refused,
            (Delivery::Arrives { after_us, again_after_us }, Power::On) => {
                if let Some(again) = again_after_us {
                    cover!("gossip.duplicate");
                    let message = Box::new(message.clone());
                    self.after(again, Event::Gossip { from, to, from_boot: boot, message });
                }
                let message = Box::new(message);
                return self.after(after_us, Event::Gossip { from, to, from_boot: boot, message });
            }
        };
        cover!("gossip.lost");
        let after = if lost == Lost::Timeout { CONNECT_TIMEOUT_US } else { self.network.round_trip(from, to) };
        self.node_after(after, from, boot, failed(lost));
    }

    /// Sends the receipt of a gossip message, which may be lost.
    pub fn send_receipt(&mut self, from: u8, to: u8, to_boot: u32) {
        match self.network.datagram(from, to) {
            Delivery::Arrives { after_us, .. } => {
                self.node_after(after_us, to, to_boot, NodeEvent::GossipReceipt { peer: from });
            }
            Delivery::Lost => {
                cover!("gossip.lost");
                let what = NodeEvent::GossipFailed { peer: from, lost: Lost::Timeout };
                self.node_after(CONNECT_TIMEOUT_US, to, to_boot, what);
            }
        }
    }

    /// Closes a stream if it has been silent since it was last checked. Returns whether it did.
    pub fn give_up_if_silent(&mut self, stream: u16, generation: u32) -> bool {
        let (client, server, _) = self.network.ends(stream);
        let state = self.network.stream(stream);
        if !state.open || state.generation != generation {
            return false;
        }
        let server_boot = state.server_boot;
        let is_same_server = self.is_on(server) && self.boots[usize::from(server)] == server_boot;
        if is_same_server && self.network.connected(client, server) {
            return false;
        }
        cover!("link.timed_out");
        say!(self, "node-{client} gives up a stream to node-{server} after silence");
        self.network.close(stream)
    }
}
