//! Delivers what arrives on a stream to its node. A message waits while its path is cut or its node is paused.
//!
//! `streams` has the sending side.

use std::collections::VecDeque;

use dynamo_peer_link::{Class, Lost};
use dynamo_wire::v1::{ReplicaReply, replica_reply::Reply};

use super::{Event, Power, World};
use crate::{
    coverage::cover,
    message::{PeerRequest, ReplyStream},
};

impl World {
    /// Tells the node that has opened a stream that it is closed, or could not be opened.
    pub(super) fn report_stream_lost(&mut self, client: u8, server: u8, class: Class, lost: Lost) {
        let kernel = &mut self.kernel;
        if let Some(node) = &mut self.hosts[usize::from(client)].node {
            node.link_down(server, class, lost, kernel);
        }
    }

    /// The handshake of a stream ends.
    pub(super) fn stream_opens(&mut self, stream: u16, client_boot: u32, server_boot: u32) {
        let (client, server, class) = self.kernel.network.ends(stream);
        // An event about a stream of its former boot can make a node connect twice. A real node has one attempt at a
        // time.
        let is_open = self.hosts[usize::from(client)].node.as_ref().is_some_and(|node| node.is_open(server, class));
        if self.kernel.boots[usize::from(client)] != client_boot {
            return;
        }
        if is_open {
            return cover!("link.opened_twice");
        }
        let is_same_server = self.kernel.is_on(server) && self.kernel.boots[usize::from(server)] == server_boot;
        if !is_same_server || !self.kernel.network.connected(client, server) {
            return self.report_stream_lost(
                client,
                server,
                class,
                if is_same_server { Lost::Timeout } else { Lost::Refused },
            );
        }
        let state = self.kernel.network.stream(stream);
        state.generation += 1;
        state.open = true;
        state.last_request_at = 0;
        state.last_reply_at = 0;
        state.server_boot = server_boot;
        let kernel = &mut self.kernel;
        if let Some(node) = &mut self.hosts[usize::from(client)].node {
            node.link_up(server, class, kernel);
        }
    }

    /// A request reaches the server's host.
    pub(super) fn stream_request(&mut self, stream: u16, generation: u32, request: Box<PeerRequest>) {
        let (client, server, _) = self.kernel.network.ends(stream);
        let is_cut = self.kernel.network.is_cut(client, server);
        let state = self.kernel.network.stream(stream);
        if state.generation != generation || !state.open || state.ending {
            return;
        }

        // A stream keeps its order, so a message also waits behind one that has waited.
        if is_cut || !state.stalled_requests.is_empty() {
            cover!("link.stalled");
            return state.stalled_requests.push_back(request);
        }
        let server_boot = state.server_boot;
        if self.kernel.boots[usize::from(server)] != server_boot {
            // The host does not know the connection, and says so. A host that is off says nothing.
            if self.kernel.powers[usize::from(server)] != Power::Off {
                self.kernel.break_stream(stream);
            }
            return;
        }
        let again = |request| Event::StreamRequest { stream, generation, request };
        if let Some(((node, request), kernel)) = self.awake(server, again, request) {
            kernel.network.stream(stream).unanswered += 1;
            node.serve(ReplyStream { stream, generation }, *request, kernel);
        }
    }

    /// A reply reaches the client's host. It may be the server's notice that the stream ends.
    pub(super) fn stream_reply(&mut self, stream: u16, generation: u32, reply: Box<ReplicaReply>) {
        let (client, server, class) = self.kernel.network.ends(stream);
        let is_cut = self.kernel.network.is_cut(server, client);
        let state = self.kernel.network.stream(stream);
        if state.generation != generation || !state.open {
            return;
        }
        if is_cut || !state.stalled_replies.is_empty() {
            cover!("link.stalled");
            return state.stalled_replies.push_back(reply);
        }
        let again = |reply| Event::StreamReply { stream, generation, reply };
        let Some(((node, reply), kernel)) = self.awake(client, again, reply) else { return };
        let unanswered = &mut kernel.network.stream(stream).unanswered;
        if !matches!(reply.reply, Some(Reply::End(_))) {
            *unanswered -= 1;
            return node.on_reply(server, class, *reply, kernel);
        }
        // A real node sends the end only after it has answered everything. Otherwise the connection just closes.
        let lost = if *unanswered == 0 { Lost::Ended } else { Lost::Broke };
        if lost == Lost::Ended {
            cover!("link.ended");
        }
        kernel.network.close(stream);
        node.link_down(server, class, lost, kernel);
    }

    /// Delivers the messages that have waited for the end of a cut.
    pub(super) fn stream_flush(&mut self, stream: u16, generation: u32) {
        let (client, server, _) = self.kernel.network.ends(stream);
        let network = &mut self.kernel.network;
        let can_send_requests = !network.is_cut(client, server);
        let can_send_replies = !network.is_cut(server, client);
        let state = network.stream(stream);
        if state.generation != generation {
            return;
        }
        let requests = if can_send_requests { std::mem::take(&mut state.stalled_requests) } else { VecDeque::new() };
        let replies = if can_send_replies { std::mem::take(&mut state.stalled_replies) } else { VecDeque::new() };
        for request in requests {
            self.stream_request(stream, generation, request);
        }
        for reply in replies {
            self.stream_reply(stream, generation, reply);
        }
    }
}
