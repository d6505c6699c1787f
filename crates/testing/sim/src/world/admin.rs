//! Simulated administrators. Each asks a node for a change of the ring. If the node refuses, the administrator tries
//! another one.

use dynamo_maintenance::ChangeError;

use super::{
    World,
    event::Event,
    kernel::{Kernel, say},
};
use crate::{coverage::cover, edit::Edit};

/// How often a change is tried.
const TRIES: u8 = 12;
/// The pause between two tries, microseconds.
const PAUSE_US: u64 = 2_500_000;
/// If nothing has changed for this long, a node must find a majority. It is longer than a node tries to make a change.
/// Microseconds.
const CALM_US: u64 = 15_000_000;

/// The number of a request: that of its edit, and in the lowest byte the tries before it.
fn request_of(edit: u16, tries: u8) -> u64 {
    u64::from(edit) << 8 | u64::from(tries)
}

impl World {
    /// An administrator asks for the edit with this number. Each further try begins at the next node.
    pub(super) fn admin_acts(&mut self, number: u16, tries: u8) {
        let shape = self.kernel.shape.clone();
        let edit = &shape.plan.edits[usize::from(number)];
        let nodes = shape.nodes();
        let mut candidates = (0..nodes).map(|step| (edit.via + tries + step) % nodes);
        let Some(node) = candidates.find(|node| self.is_awake(*node)) else {
            return self.kernel.retry_edit(number, tries);
        };

        say!(self.kernel, "an administrator asks node-{node}: {:?}", edit.edit);
        let host = &mut self.hosts[usize::from(node)];
        let kernel = &mut self.kernel;
        let node = host.node.as_mut().expect("it runs");
        if edit.edit == Edit::AcceptLoss {
            if !node.accept_loss(kernel) {
                kernel.retry_edit(number, tries);
            }
        } else if let Err(why) = node.edit(request_of(number, tries), edit.edit, kernel) {
            cover!("admin.refused");
            say!(kernel, "it is refused: {why}");
            kernel.retry_edit(number, tries);
        }
    }

    /// Asks a node whether its ring is the newest. The nodes take turns, also those that do not run.
    pub(super) fn read_register(&mut self, number: u64) {
        let node = (number % u64::from(self.kernel.shape.nodes())) as u8;
        if let Some(node) = self.hosts[usize::from(node)].awake_node(self.kernel.now) {
            let newest = self.kernel.newest().version;
            self.kernel.quorum_reads.insert(number, newest);
            node.begin_quorum_read(number, &mut self.kernel);
        }
        self.kernel.schedule_quorum_read(number + 1);
    }
}

impl Kernel {
    /// The result of a change that an administrator asked for.
    pub fn edit_done(&mut self, request: u64, node: u8, result: Result<u64, ChangeError>) {
        let number = (request >> 8) as u16;
        let tries = request as u8;
        let edit = self.shape.plan.edits[usize::from(number)].edit;
        match &result {
            Ok(version) => {
                cover!("admin.begun");
                let voters = &self.voters.nodes;
                let others = voters.iter().filter(|voter| **voter != node && self.is_on(**voter)).count();
                if voters.contains(&node) && 2 * others <= voters.len() {
                    cover!("ring.own_vote_needed");
                }
                if edit == Edit::Cancel {
                    cover!("ring.cancelled");
                }
                return say!(self, "node-{node} has made it version {version} of the register: {edit:?}");
            }
            Err(ChangeError::Outdated { .. }) => cover!("admin.outdated"),
            Err(ChangeError::NoMajority(_)) => {
                cover!("admin.no_majority");
                self.check_no_majority(node);
            }
            Err(ChangeError::Unknown) => cover!("admin.unknown"),
            Err(ChangeError::Unable(_) | ChangeError::Refused(_)) => cover!("admin.unable"),
        }
        say!(self, "node-{node} has not made the change {edit:?}: {result:?}");
        self.retry_edit(number, tries);
    }

    /// Schedules the quorum read with this number, if the plan has such reads.
    pub fn schedule_quorum_read(&mut self, number: u64) {
        let every_us = u64::from(self.shape.plan.cluster.quorum_read_every_ms) * 1000;
        if every_us > 0 {
            self.after(every_us, Event::QuorumRead { number });
        }
    }

    /// A node's response about its ring. If it calls a version the newest, no node may have used a newer one before it
    /// was asked.
    pub fn on_quorum_read(&mut self, number: u64, node: u8, result: Result<u64, String>) {
        let known_before = self.quorum_reads.remove(&number).unwrap_or(0);
        match result {
            Ok(version) if version < known_before => {
                let what = format!(
                    "node-{node} says that version {version} is the newest, and {known_before} was known before"
                );
                self.report_violation("register", what);
            }
            Ok(_) => cover!("look.confirmed"),
            Err(why) => {
                cover!("look.not_confirmed");
                say!(self, "node-{node} does not know whether its ring is the newest: {why}");
            }
        }
    }

    /// A node finds no majority. That is a violation if it has reached most voters for some time.
    fn check_no_majority(&mut self, node: u8) {
        let voters = &self.voters.nodes;
        let reaches = |voter: &&u8| self.is_on(**voter) && (**voter == node || self.network.connected(node, **voter));
        let reached = voters.iter().filter(reaches).count();
        if self.calm_for(CALM_US) && !self.losses.has_lost_votes() && reached > voters.len() / 2 {
            let what = format!("node-{node} reaches {reached} of {} voters, and finds no majority", voters.len());
            self.report_violation("register", what);
        }
    }

    /// Repeats the change of this request later.
    pub fn retry_request(&mut self, request: u64) {
        self.retry_edit((request >> 8) as u16, request as u8);
    }

    fn retry_edit(&mut self, number: u16, tries: u8) {
        let again = self.now + PAUSE_US;
        if tries + 1 < TRIES && again < self.shape.plan.run_us() {
            self.at(again, Event::AdminActs { edit: number, tries: tries + 1 });
        }
    }
}
