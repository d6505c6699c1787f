//! The nodes of a local cluster: the first ones, those that were added, and those that have left. The list is in
//! DIR/cluster.yaml. It is saved before each action, so that the same command can complete an action that was
//! interrupted.
//!
//! The first nodes stay in `cluster.members` of every node for ever. That list never changes once a cluster exists.

use std::{fs, io, path::PathBuf};

use dynamo_node_launcher::NodePlan;
use dynamo_terminal::failure::Failure;
use serde::{Deserialize, Serialize};

use crate::{layout::Layout, settings::Settings};

/// The ports for peers begin this far above those for clients, so there is no room for more nodes.
const NODES_MAX: u16 = 1000;
/// The longest name of a zone that the ring accepts.
const ZONE_BYTES: usize = 253;

/// A node that was added.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Added {
    /// The node's name is `node-NUMBER`.
    pub number: u16,
    /// The zone in which it joins the ring.
    pub zone: String,
    /// Its share of the load when it joins.
    pub weight: u32,
    /// The port for clients.
    pub port: u16,
    /// The node is not known to be a member of the ring yet.
    #[serde(default)]
    pub joining: bool,
}

/// A node that has left.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Left {
    /// The node's name was `node-NUMBER`. No other node ever gets it.
    pub number: u16,
    /// The present name of its directory.
    pub kept: String,
}

/// A node that is being filled after its disk was replaced.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Replacing {
    /// The node's name.
    pub id: String,
    /// The present name of its old directory.
    pub kept: String,
}

/// `node-1` and so on.
pub fn id_of(number: u16) -> String {
    format!("node-{number}")
}

impl Settings {
    /// The first nodes, including those that have left.
    pub fn founders(&self, layout: &Layout) -> Vec<NodePlan> {
        let port = |number| self.port + number - 1;
        (1..=self.nodes).map(|number| layout.plan(number, self.zone_of(number), 1, port(number))).collect()
    }

    /// The present nodes.
    pub fn present(&self, layout: &Layout) -> Vec<NodePlan> {
        let mut plans = self.founders(layout);
        plans.retain(|plan| self.kept_of(&plan.id).is_none());
        plans.extend(self.added.iter().map(|added| {
            let Added { number, zone, weight, port, .. } = added;
            layout.plan(*number, zone.clone(), *weight, *port)
        }));
        plans
    }

    /// Spreads the nodes over the zones.
    fn zone_of(&self, number: u16) -> String {
        let letter = char::from(b'a' + u8::try_from((number - 1) % self.zones).expect("at most 26 zones"));
        format!("zone-{letter}")
    }

    /// The node that is being added, if there is one.
    pub fn joining(&self) -> Option<&Added> {
        self.added.iter().find(|added| added.joining)
    }

    /// The present name of the directory of a node that has left.
    pub fn kept_of(&self, id: &str) -> Option<&str> {
        self.left.iter().find(|left| id_of(left.number) == id).map(|left| left.kept.as_str())
    }

    /// Adds a node. It gets the first free ports, and a number that no node has had before.
    ///
    /// # Errors
    /// The zone is invalid, or no ports are free.
    pub fn with_added(
        &self,
        zone: Option<String>,
        weight: u32,
        is_free: impl Fn(u16) -> bool,
    ) -> Result<Self, Failure> {
        let numbers = self.added.iter().map(|added| added.number).chain(self.left.iter().map(|left| left.number));
        let number = numbers.max().unwrap_or(0).max(self.nodes) + 1;
        let zone = zone.unwrap_or_else(|| self.zone_of(number));
        if zone.is_empty() || zone.len() > ZONE_BYTES {
            return Err(Failure::usage(format!("--zone {zone:?}: 1 to {ZONE_BYTES} bytes. No node was added")));
        }
        let after = self.port.saturating_add(NODES_MAX).min(u16::MAX - 2 * NODES_MAX);
        let unused = |port: &u16| self.added.iter().all(|added| added.port != *port) && is_free(*port);
        let Some(port) = (self.port + self.nodes..after).find(unused) else {
            return Err(Failure::usage(format!(
                "no ports are free from {} to {}, and 1000 and 2000 above: no node was added",
                self.port + self.nodes,
                after
            )));
        };
        let mut settings = self.clone();
        settings.added.push(Added { number, zone, weight, port, joining: true });
        Ok(settings)
    }

    /// Notes that this node is a member.
    pub fn with_joined(&self, id: &str) -> Self {
        let mut settings = self.clone();
        if let Some(added) = settings.added.iter_mut().find(|added| id_of(added.number) == id) {
            added.joining = false;
        }
        settings
    }

    /// Removes this node. Its directory is kept under another name.
    pub fn without(&self, id: &str, kept: String) -> Self {
        let mut settings = self.clone();
        let founders = 1..=self.nodes;
        let number = self.added.iter().map(|added| added.number).chain(founders).find(|number| id_of(*number) == id);
        settings.added.retain(|added| id_of(added.number) != id);
        if let Some(number) = number {
            settings.left.push(Left { number, kept });
        }
        settings.replacing = settings.replacing.filter(|replacing| replacing.id != id);
        settings
    }

    /// Finishes moving the directories of nodes that have left or were replaced, if a crash interrupted it.
    ///
    /// # Errors
    /// A directory can't be moved.
    pub fn finish_moves(&self, layout: &Layout) -> Result<(), Failure> {
        let left = self.left.iter().map(|left| (id_of(left.number), &left.kept));
        let replaced = self.replacing.iter().map(|replacing| (replacing.id.clone(), &replacing.kept));
        for (id, kept) in left.chain(replaced) {
            let from = layout.node_dir(&id);
            let to = layout.node_dir(kept);
            if to.exists() {
                continue;
            }
            match fs::rename(&from, &to) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => {
                    return Err(Failure::file(format!("can't move {} to {}", from.display(), to.display()), &error));
                }
                _ => {}
            }
        }
        Ok(())
    }
}

/// The new name for a node's directory, and its path.
pub fn kept_as(layout: &Layout, id: &str, why: &str, unix_s: u64) -> (String, PathBuf) {
    // The same node may be replaced twice within a second.
    let names = (0..).map(|more: u64| format!("{id}.{why}-{}", unix_s + more));
    let mut free = names.filter(|name| !layout.node_dir(name).exists());
    let name = free.next().expect("there are numbers enough");
    let path = layout.node_dir(&name);
    (name, path)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings::GivenFlags;

    fn cluster() -> (tempfile::TempDir, Layout, Settings) {
        let dir = tempfile::tempdir().unwrap();
        let layout = Layout::new(dir.path()).unwrap();
        let settings = Settings::open(&layout, &GivenFlags::default()).unwrap();
        (dir, layout, settings)
    }

    fn ids(plans: &[NodePlan]) -> Vec<&str> {
        plans.iter().map(|plan| plan.id.as_str()).collect()
    }

    #[test]
    fn added_nodes_go_on_with_numbers_zones_and_ports_and_no_number_comes_back() {
        let (_dir, layout, settings) = cluster();
        let taken = 7405;
        let one = settings.with_added(None, 1, |port| port != taken).unwrap();
        let two = one.with_added(Some("attic".into()), 3, |port| port != taken).unwrap();
        let first = &two.added[0];
        let second = &two.added[1];
        assert_eq!((first.number, first.zone.as_str(), first.port), (6, "zone-c", 7406));
        assert_eq!((second.number, second.zone.as_str(), second.weight, second.port), (7, "attic", 3, 7407));
        let again = two.without("node-7", "x".into()).with_added(None, 1, |_| true).unwrap();
        assert_eq!((again.added[1].number, again.added[1].port), (8, taken));
        assert_eq!(
            ids(&again.present(&layout)),
            ["node-1", "node-2", "node-3", "node-4", "node-5", "node-6", "node-8"]
        );
        assert!(settings.with_added(None, 1, |_| false).is_err());
        assert!(settings.with_added(Some(String::new()), 1, |_| true).is_err());
    }

    #[test]
    fn a_founder_that_has_left_is_a_founder_still() {
        let (_dir, layout, settings) = cluster();
        let without = settings.without("node-2", "node-2.left-1".into());
        assert_eq!(ids(&without.present(&layout)), ["node-1", "node-3", "node-4", "node-5"]);
        assert_eq!(without.founders(&layout), settings.founders(&layout));
        assert_eq!(without.kept_of("node-2"), Some("node-2.left-1"));
        assert_eq!(without.kept_of("node-20"), None);
    }

    #[test]
    fn what_was_recorded_is_there_when_the_directory_is_opened_again() {
        let (_dir, layout, settings) = cluster();
        let changed = settings.with_added(None, 2, |_| true).unwrap().without("node-1", "node-1.left-5".into());
        changed.save(&layout).unwrap();
        assert_eq!(Settings::open(&layout, &GivenFlags::default()).unwrap(), changed);
        assert_eq!(changed.joining().unwrap().number, 6);
        let joined = changed.with_joined("node-6");
        joined.save(&layout).unwrap();
        assert!(Settings::open(&layout, &GivenFlags::default()).unwrap().joining().is_none());
    }

    #[test]
    fn a_directory_that_a_crash_left_in_place_is_moved_once_and_nothing_is_written_over() {
        let (_dir, layout, settings) = cluster();
        let (name, kept) = kept_as(&layout, "node-1", "left", 17);
        assert_eq!(name, "node-1.left-17");
        let without = settings.without("node-1", name);
        fs::create_dir_all(layout.node_dir("node-1").join("data")).unwrap();
        without.finish_moves(&layout).unwrap();
        assert!(kept.join("data").exists() && !layout.node_dir("node-1").exists());
        without.finish_moves(&layout).unwrap();
        assert_eq!(kept_as(&layout, "node-1", "left", 17).0, "node-1.left-18");

        let mut replacing = settings;
        replacing.replacing = Some(Replacing { id: "node-2".into(), kept: "node-2.replaced-1".into() });
        fs::create_dir_all(layout.node_dir("node-2")).unwrap();
        replacing.finish_moves(&layout).unwrap();
        // The new directory of the replaced node stays where it is.
        fs::create_dir_all(layout.node_dir("node-2")).unwrap();
        replacing.finish_moves(&layout).unwrap();
        assert!(layout.node_dir("node-2").exists() && layout.node_dir("node-2.replaced-1").exists());
    }
}
