//! One run: nodes, clients, network and faults under virtual time. The plan determines everything.
//!
//! The [`World`] owns the hosts and the clients, and passes each event to one of them. All of them share the
//! [`Kernel`], which has the clock, the event queue, the network and the checkers.

mod admin;
mod api;
mod backups;
mod deliveries;
mod event;
mod faults;
mod hosts;
mod kernel;
mod kubernetes;
mod load;
mod progress;
mod queue;
mod quota;
mod settle;
mod shape;
mod streams;
mod tables;
mod view;

use std::rc::Rc;

use dynamo_peer_link::Lost;

pub(crate) use self::kernel::say;
use self::{backups::Backups, hosts::Host, kubernetes::Kubernetes};
pub use self::{
    backups::{BackupEvent, RESTORE_CLIENT},
    event::{Event, NodeEvent},
    kernel::{EPOCH_MS, Kernel, Power},
    shape::{Shape, id_of, index_of},
    streams::CONNECT_TIMEOUT_US,
    view::View,
};
use crate::{
    client::Client,
    known_bad::KnownBad,
    message::ClientRequest,
    node::{IncomingCall, StopOrder},
    plan::Plan,
    rng::{Purpose, Rng},
    trace::Trace,
};

/// A run under way.
pub struct World {
    pub kernel: Kernel,
    hosts: Vec<Host>,
    clients: Vec<Client>,
    backups: Backups,
    rng: Rng,
    /// The numbers of the faults under way.
    active_faults: Vec<u16>,
    /// The flapping cuts that are open now.
    flapping_open: Vec<u16>,
    /// The nodes that are down because their address changes.
    moved: Vec<u8>,
    /// Kubernetes and its operators, if the plan has them.
    kubernetes: Option<Kubernetes>,
    /// The node that gets the checkers' calls of the API, if it matters which one does.
    reader: Option<u8>,
}

impl World {
    pub fn new(plan: Plan, trace: Trace, known_bad: Option<KnownBad>) -> Self {
        let shape = Rc::new(Shape::new(plan));
        let plan = &shape.plan;
        let hosts = (0..shape.nodes()).map(|node| Host::new(node, plan)).collect();
        let client = |index: usize| Client::new(index as u8, plan.clients.get(index).cloned().unwrap_or_default());
        let clients = (0..plan.clients.len()).map(client).collect();
        let rng = Rng::new(plan.seed, Purpose::Node, u64::from(u32::MAX));
        let kubernetes = Kubernetes::new(&shape, known_bad);
        let kernel = Kernel::new(shape, trace, known_bad);
        Self {
            kernel,
            hosts,
            clients,
            backups: Backups::default(),
            rng,
            active_faults: Vec::new(),
            flapping_open: Vec::new(),
            moved: Vec::new(),
            kubernetes,
            reader: None,
        }
    }

    /// Runs until all faults are over and clients have stopped.
    pub fn run(&mut self) {
        self.begin();
        self.check_progress();
        self.run_until(self.kernel.shape.plan.run_us().max(self.kernel.now));
        if let Some(what) = self.kernel.progress.unanswered() {
            self.kernel.report_violation("progress", what);
        }
    }

    /// Starts the nodes, and schedules the plan.
    pub fn begin(&mut self) {
        let shape = self.kernel.shape.clone();
        if let Some(kubernetes) = &shape.plan.kubernetes {
            // Nodes start only when the operator has created their pods.
            for host in &mut self.hosts {
                host.absent = true;
            }
            self.kernel.after(0, Event::KubernetesTick);
            for (number, event) in kubernetes.events.iter().enumerate() {
                self.kernel.at(u64::from(event.at_ms) * 1000, Event::Kubernetes { number: number as u16 });
            }
        } else {
            for node in 0..shape.nodes() {
                self.write_initial_buckets(node);
                self.start(node);
            }
        }

        for (number, fault) in shape.plan.faults.iter().enumerate() {
            let at = u64::from(fault.at_ms) * 1000;
            if at < shape.plan.run_us() {
                self.kernel.at(at, Event::FaultBegins { fault: number as u16 });
            }
        }
        for (number, edit) in shape.plan.edits.iter().enumerate() {
            self.kernel.at(u64::from(edit.at_ms) * 1000, Event::AdminActs { edit: number as u16, tries: 0 });
        }
        self.kernel.schedule_quorum_read(0);
        self.plan_table();
        self.plan_calls();
        self.plan_backups();
        for client in &self.clients {
            client.plan_next(&mut self.kernel);
        }
    }

    /// Handles all events up to this time, and then sets the clock to it.
    pub fn run_until(&mut self, until: u64) {
        while let Some(event) = self.kernel.next(until) {
            self.handle(event);
        }
        self.kernel.now = until;
    }

    fn handle(&mut self, event: Event) {
        match event {
            Event::Node { node, boot, what } => self.node_event(node, boot, what),
            Event::Request { node, request } => self.client_request(node, request),
            Event::Gossip { from, to, from_boot, message } => self.gossip(from, to, from_boot, message),
            Event::ClientBegins { .. }
            | Event::Response { .. }
            | Event::ConnectionRefused { .. }
            | Event::ClientTimeout { .. } => self.client_event(event),
            Event::BackupBegins { number } => self.backup_begins(number),
            Event::Backup { call, at, what } => self.backup_event(call, at, what),
            Event::SwitchTablesOn => self.switch_tables_on(),
            Event::TableRequest(request) => self.table_request(request),
            Event::TableRetry(caller) => self.table_retry(caller),
            Event::ApiCall(call) => self.api_call(call),
            Event::FaultBegins { fault } => self.fault_begins(fault),
            Event::FaultEnds { fault } => self.fault_ends(fault),
            Event::Flood { fault } => self.flood(fault),
            Event::FloodIsOver => self.check_calm(),
            Event::AdminActs { edit, tries } => self.admin_acts(edit, tries),
            Event::QuorumRead { number } => self.read_register(number),
            Event::KubernetesTick => self.kubernetes_tick(),
            Event::Kubernetes { number } => self.kubernetes_event(number),
            Event::CutFlaps { fault, cut } => self.cut_flaps(fault, cut),
            _ => self.stream_event(event),
        }
    }

    /// The node that should handle something. None if it is gone. If it is paused, the event is scheduled again for
    /// later.
    fn awake<T>(
        &mut self,
        node: u8,
        again: impl FnOnce(T) -> Event,
        what: T,
    ) -> Option<((&mut crate::node::Node, T), &mut Kernel)> {
        let host = &mut self.hosts[usize::from(node)];
        host.node.as_ref()?;
        if host.paused_until > self.kernel.now {
            let until = host.paused_until;
            self.kernel.at(until, again(what));
            return None;
        }
        if let Some(until) = host.quota.as_mut().and_then(|quota| quota.take(self.kernel.now)) {
            host.paused_until = until;
        }
        let node = host.node.as_mut().expect("looked at above");
        Some(((node, what), &mut self.kernel))
    }

    /// Whether a node's process runs and is not paused.
    fn is_awake(&self, node: u8) -> bool {
        let host = &self.hosts[usize::from(node)];
        host.node.is_some() && host.paused_until <= self.kernel.now
    }

    fn client_request(&mut self, node: u8, request: Box<ClientRequest>) {
        let kernel = &mut self.kernel;
        kernel.distance.on_request(&kernel.shape.plan, request.client, request.attempt, kernel.now);
        kernel.progress.on_request(&kernel.shape.plan, node, request.client, request.attempt, kernel.now);
        if let Some(((node, request), kernel)) = self.awake(node, |request| Event::Request { node, request }, request) {
            node.on_call(IncomingCall::Request(*request), kernel);
        }
    }

    fn node_event(&mut self, node: u8, boot: u32, what: NodeEvent) {
        if self.kernel.boots[usize::from(node)] != boot {
            return;
        }
        if matches!(what, NodeEvent::Drained) {
            return self.drained(node);
        }
        if matches!(what, NodeEvent::Outlived) {
            return self.stop(node, StopOrder::Shutdown);
        }
        if let Some(((host, what), kernel)) = self.awake(node, |what| Event::Node { node, boot, what }, what) {
            host.on_event(what, kernel);
        }
    }

    fn gossip(&mut self, from: u8, to: u8, from_boot: u32, message: Box<dynamo_gossip::Message>) {
        if !self.kernel.is_on(to) {
            let what = NodeEvent::GossipFailed { peer: to, lost: Lost::Refused };
            return self.kernel.node_after(0, from, from_boot, what);
        }
        let again = |message| Event::Gossip { from, to, from_boot, message };
        if let Some(((host, message), kernel)) = self.awake(to, again, message) {
            host.on_gossip(from, *message, kernel);
            kernel.send_receipt(to, from, from_boot);
        }
    }

    fn client_event(&mut self, event: Event) {
        let number = match &event {
            Event::ClientBegins { client }
            | Event::Response { client, .. }
            | Event::ConnectionRefused { client, .. }
            | Event::ClientTimeout { client, .. } => *client,
            _ => unreachable!("only clients' events come here"),
        };
        let client = &mut self.clients[usize::from(number)];
        match event {
            Event::ClientBegins { .. } => client.begin(&mut self.kernel),
            Event::Response { attempt, response, .. } => {
                let kernel = &mut self.kernel;
                if let Some(what) = kernel.distance.on_response(&kernel.shape.plan, number, attempt, kernel.now) {
                    kernel.report_violation("distance", what);
                }
                let plan = &kernel.shape.plan;
                if let Some(what) = kernel.progress.on_response(plan, number, attempt, &response.response, kernel.now) {
                    kernel.report_violation("progress", what);
                }
                client.on_response(attempt, *response, kernel);
            }
            Event::ConnectionRefused { attempt, .. } => client.on_connection_refused(attempt, &mut self.kernel),
            Event::ClientTimeout { attempt, .. } => client.on_timeout(attempt, &mut self.kernel),
            _ => {}
        }
    }

    fn stream_event(&mut self, event: Event) {
        match event {
            Event::StreamOpens { stream, client_boot, server_boot } => {
                self.stream_opens(stream, client_boot, server_boot);
            }
            Event::StreamFails { stream, client_boot, lost } => {
                let (client, server, class) = self.kernel.network.ends(stream);
                if self.kernel.boots[usize::from(client)] == client_boot {
                    self.report_stream_lost(client, server, class, lost);
                }
            }
            Event::StreamBreaks { stream, generation } => {
                let (client, server, class) = self.kernel.network.ends(stream);
                if self.kernel.network.stream(stream).generation == generation {
                    self.report_stream_lost(client, server, class, Lost::Broke);
                }
            }
            Event::StreamSilent { stream, generation } => {
                let (client, server, class) = self.kernel.network.ends(stream);
                if self.kernel.give_up_if_silent(stream, generation) {
                    self.report_stream_lost(client, server, class, Lost::Broke);
                }
            }
            Event::StreamFlush { stream, generation } => self.stream_flush(stream, generation),
            Event::StreamRequest { stream, generation, request } => self.stream_request(stream, generation, request),
            Event::StreamReply { stream, generation, reply } => self.stream_reply(stream, generation, reply),
            _ => unreachable!("all other events are handled before"),
        }
    }

    /// A hash of everything that happened.
    pub fn fingerprint(&self) -> u64 {
        self.kernel.fingerprint
    }
}
