//! Determines whether this node is a member of the first ring, or joins later (§4.9).

use super::{Config, MemberConfig, addresses::is_reachable, check::Problems};

impl Config {
    /// This node's entry in `cluster.members`. A node that joins later has none.
    pub fn me(&self) -> Option<&MemberConfig> {
        self.cluster.members.iter().find(|member| member.name == self.node.name)
    }

    pub(super) fn check_identity(&self, problems: &mut Problems) {
        if self.cluster.members.is_empty() || self.node.name.is_empty() {
            return;
        }
        match self.me() {
            Some(me) => self.check_founder(me, problems),
            None => self.check_newcomer(problems),
        }
    }

    fn check_founder(&self, me: &MemberConfig, problems: &mut Problems) {
        let node = &self.node;
        let zone = format!("cluster.members puts {:?} in zone {:?}: leave the key out", me.name, me.zone);
        problems.require(node.zone.is_empty() || node.zone == me.zone, "node.zone", zone);
        let weight = format!("cluster.members gives {:?} the weight {}: leave the key out", me.name, me.weight);
        problems.require(node.weight == 1 || node.weight == me.weight, "node.weight", weight);
    }

    /// An unknown name is probably a typo, so the error lists the members before it asks for a new node's keys.
    fn check_newcomer(&self, problems: &mut Problems) {
        let node = &self.node;
        let members = self.cluster.members.iter().map(|member| member.name.as_str()).collect::<Vec<_>>().join(", ");
        let newcomer = "a node that joins them";
        if node.zone.is_empty() && self.cluster.seeds.is_empty() {
            let text = format!(
                "cluster.members has no member {:?}; they are {members}. If this is {newcomer}, it needs node.zone and \
                 cluster.seeds",
                node.name
            );
            problems.add("node.name", text);
            return;
        }
        let who = format!("{:?} is none of cluster.members ({members}) but {newcomer}", node.name);
        problems.require((1..=253).contains(&node.name.len()), "node.name", "1 to 253 bytes");
        problems.require(!node.zone.is_empty(), "node.zone", format!("{who}: say which zone it is in"));
        problems.require(node.zone.len() <= 253, "node.zone", "1 to 253 bytes");
        let text = format!("{who}: say where some of them are, such as [\"node-1.example:8400\"]");
        problems.require(!self.cluster.seeds.is_empty(), "cluster.seeds", text);
        for (key, advertised, listen_key, listen, callers) in [
            ("node.advertise_peer", &node.advertise_peer, "node.peer_listen", &node.peer_listen, "peers"),
            ("node.advertise_client", &node.advertise_client, "node.client_listen", &node.client_listen, "clients"),
        ] {
            let text = format!("{who}: say where {callers} reach it, since {listen_key} is {listen}");
            problems.require(advertised.is_some() || is_reachable(listen), key, text);
        }
    }
}
