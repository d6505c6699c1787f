//! The settings with which a local cluster was created, in DIR/cluster.yaml.

use std::{
    fs, io,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
};

use dynamo_files::{Readers, write_atomically};
use dynamo_node_launcher::NodePlan;
use dynamo_terminal::failure::Failure;
use serde::{Deserialize, Serialize};

use crate::{
    layout::Layout,
    roster::{Added, Left, Replacing},
};

/// The name of clusters that were created before each had its own.
const CLUSTER: &str = "local";
const NODES_DEFAULT: u16 = 5;
/// The default for N, if there are enough nodes.
pub const REPLICAS_DEFAULT: u8 = 3;
const ZONES_DEFAULT: u16 = 3;
const PARTITIONS_DEFAULT: u32 = 256;

/// The settings of a cluster. They are fixed when the directory is created, except for the nodes that are added or
/// leave (see `roster`).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Settings {
    /// The cluster's name. Each directory gets another one. So the nodes and disks of one cluster never take part in
    /// another, whatever ports they share and wherever a node's files are copied to.
    #[serde(default = "first_name")]
    pub name: String,
    /// If this directory is a copy: the name of the original cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub founded_as: Option<String>,
    /// The number of first nodes.
    pub nodes: u16,
    /// The number of zones.
    pub zones: u16,
    /// N.
    pub replication: u8,
    /// Q.
    pub partitions: u32,
    /// The client port of the first node.
    pub port: u16,
    /// The secret that seals contexts.
    pub secret: String,
    /// Whether the nodes use TLS.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub tls: bool,
    /// The nodes that were added and are still there.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub added: Vec<Added>,
    /// The nodes that have left.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub left: Vec<Left>,
    /// The node that is being filled after its disk was replaced.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replacing: Option<Replacing>,
}

fn new_name() -> String {
    format!("{CLUSTER}-{:06x}", rand::random::<u32>() >> 8)
}

fn new_secret() -> String {
    format!("{:032x}", rand::random::<u128>())
}

fn first_name() -> String {
    CLUSTER.to_owned()
}

/// The flags of the command. `None` for flags that were not given.
#[derive(Debug, Clone, Default)]
pub struct GivenFlags {
    /// `--nodes`
    pub nodes: Option<u16>,
    /// `--zones`
    pub zones: Option<u16>,
    /// `--replication`
    pub replication: Option<u8>,
    /// `--partitions`
    pub partitions: Option<u32>,
    /// `--port`
    pub port: Option<u16>,
    /// `--tls`
    pub tls: bool,
}

impl Settings {
    /// Reads the settings of the directory. For a new directory, makes them from the flags and the defaults. The
    /// caller saves these once it knows that they work. Otherwise the directory would refuse other flags at the next
    /// try.
    ///
    /// # Errors
    /// The directory was created with other settings, or can't be used.
    pub fn open(layout: &Layout, given: &GivenFlags) -> Result<Self, Failure> {
        let path = layout.settings_file();
        let settings = match fs::read(&path) {
            Ok(bytes) => {
                let unreadable = |why: String| {
                    Failure::usage(format!(
                        "{} can't be read: {why}. Put it right, or use another --dir",
                        path.display()
                    ))
                };
                let text = String::from_utf8(bytes).map_err(|error| unreadable(error.to_string()))?;
                let found: Self = serde_yaml::from_str(&text).map_err(|error| unreadable(error.to_string()))?;
                let found = if found.is_copy(layout) { found.renamed(given)? } else { found };
                found.same_as(given, layout.given())?;
                found
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => Self::make(given),
            Err(error) => return Err(Failure::file(format!("can't read {}", path.display()), &error)),
        };
        settings.check()?;
        Ok(settings)
    }

    /// Saves the settings durably.
    ///
    /// # Errors
    /// They can't be written. The old ones stay.
    pub fn save(&self, layout: &Layout) -> Result<(), Failure> {
        let path = layout.settings_file();
        let text = serde_yaml::to_string(self).expect("plain data can be written");
        write_atomically(&path, text.as_bytes(), Readers::Owner)
            .map_err(|error| Failure::file(format!("can't write {}", path.display()), &error))
    }

    pub(crate) fn make(given: &GivenFlags) -> Self {
        let nodes = given.nodes.unwrap_or(NODES_DEFAULT);
        Self {
            name: new_name(),
            founded_as: None,
            nodes,
            zones: given.zones.unwrap_or(ZONES_DEFAULT.min(nodes)),
            replication: given.replication.unwrap_or(REPLICAS_DEFAULT.min(nodes.try_into().unwrap_or(u8::MAX))),
            partitions: given.partitions.unwrap_or(PARTITIONS_DEFAULT),
            port: given.port.unwrap_or(crate::DEFAULT_CLIENT_PORT),
            secret: new_secret(),
            tls: given.tls,
            added: Vec::new(),
            left: Vec::new(),
            replacing: None,
        }
    }

    /// Whether the directory is a copy, and the original cluster still exists. The configuration files of the nodes
    /// name the original directory.
    fn is_copy(&self, layout: &Layout) -> bool {
        #[derive(Deserialize)]
        struct Files {
            node: Node,
        }
        #[derive(Deserialize)]
        struct Node {
            data_dir: PathBuf,
        }
        let original = |plan: NodePlan| {
            let files: Files = serde_yaml::from_str(&fs::read_to_string(plan.config()).ok()?).ok()?;
            // The path is `DIR/nodes/node-1/data`.
            files.node.data_dir.ancestors().nth(3).map(Path::to_owned)
        };
        let Some(original) = self.present(layout).into_iter().find_map(original) else { return false };
        // Compares device and inode, because a folder may be mounted at two places.
        let number = |dir: &Path| fs::metadata(dir).ok().map(|found| (found.dev(), found.ino()));
        let is_this = number(&original).is_some_and(|original| Some(original) == number(layout.dir()));
        let name = |text: String| serde_yaml::from_str::<Self>(&text).ok().map(|settings| settings.name);
        let there = fs::read_to_string(original.join("cluster.yaml")).ok().and_then(name);
        !is_this && there.as_ref() == Some(&self.name)
    }

    /// Turns a copy into another cluster with the same data. Its nodes must not talk to those of the original.
    fn renamed(self, given: &GivenFlags) -> Result<Self, Failure> {
        if self.tls {
            return Err(Failure::usage(format!(
                "this directory is a copy of cluster {}, whose certificates are for that name: nothing was started. \
                 Copy the data with `dynamo load`, or move the original away",
                self.name
            )));
        }
        let port = given.port.unwrap_or(self.port);
        let moved = |added: Added| Added { port: port.saturating_add(added.port.saturating_sub(self.port)), ..added };
        Ok(Self {
            name: new_name(),
            founded_as: Some(self.founded_as.unwrap_or(self.name)),
            secret: new_secret(),
            port,
            added: self.added.into_iter().map(moved).collect(),
            ..self
        })
    }

    /// Refuses flags that differ from the settings of the directory.
    fn same_as(&self, given: &GivenFlags, dir: &Path) -> Result<(), Failure> {
        let numbers: [(&str, u32, Option<u32>); 5] = [
            ("nodes", self.nodes.into(), given.nodes.map(Into::into)),
            ("zones", self.zones.into(), given.zones.map(Into::into)),
            ("replication", self.replication.into(), given.replication.map(Into::into)),
            ("partitions", self.partitions, given.partitions),
            ("port", self.port.into(), given.port.map(Into::into)),
        ];
        let mut differences = Vec::new();
        for (flag, found, given) in numbers {
            if let Some(given) = given
                && given != found
            {
                differences.push(format!("--{flag} {found}, not {given}"));
            }
        }
        if given.tls && !self.tls {
            differences.push("plaintext, not --tls".to_owned());
        }
        if differences.is_empty() {
            return Ok(());
        }
        Err(Failure::usage(format!(
            "{dir} was made with {}. Leave these flags out to reopen its data, or use another --dir",
            differences.join(", "),
            dir = dir.display()
        )))
    }

    fn check(&self) -> Result<(), Failure> {
        let refuse = |message: String| Err(Failure::usage(message));
        if !(1..=100).contains(&self.nodes) {
            return refuse(format!("--nodes {}: 1 to 100", self.nodes));
        }
        if self.zones == 0 || self.zones > self.nodes.min(26) {
            return refuse(format!("--zones {}: 1 to the number of nodes, at most 26", self.zones));
        }
        if self.replication == 0 || u16::from(self.replication) > self.nodes.min(16) {
            return refuse(format!("--replication {}: 1 to the number of nodes, at most 16", self.replication));
        }
        if !self.partitions.is_power_of_two() || self.partitions > 65536 {
            return refuse(format!("--partitions {}: a power of two, at most 65536", self.partitions));
        }
        if self.partitions < u32::from(self.nodes) {
            return refuse(format!("--partitions {}: at least one for each of {} nodes", self.partitions, self.nodes));
        }
        if self.port == 0 || u32::from(self.port) + 2000 + u32::from(self.nodes) > 65536 {
            return refuse(format!("--port {}: 1 to {}", self.port, 63536 - u32::from(self.nodes)));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn layout(dir: &tempfile::TempDir) -> Layout {
        Layout::new(dir.path()).unwrap()
    }

    #[test]
    fn a_directory_reopens_with_what_it_was_made_with_also_without_the_flags() {
        let dir = tempfile::tempdir().unwrap();
        let given = GivenFlags { nodes: Some(4), port: Some(9000), ..Default::default() };
        let made = Settings::open(&layout(&dir), &given).unwrap();
        made.save(&layout(&dir)).unwrap();
        assert_eq!((made.nodes, made.zones, made.replication, made.port), (4, 3, 3, 9000));
        assert_eq!(made.secret.len(), 32);
        assert_eq!(Settings::open(&layout(&dir), &GivenFlags::default()).unwrap(), made);
        assert_eq!(Settings::open(&layout(&dir), &given).unwrap(), made);
    }

    #[test]
    fn other_settings_than_the_directorys_are_refused_and_named() {
        let dir = tempfile::tempdir().unwrap();
        Settings::open(&layout(&dir), &GivenFlags::default()).unwrap().save(&layout(&dir)).unwrap();
        let given = GivenFlags { nodes: Some(3), port: Some(7500), ..Default::default() };
        let Err(Failure::Message(_, message)) = Settings::open(&layout(&dir), &given) else { panic!("taken") };
        assert!(message.contains("--nodes 5, not 3") && message.contains("--port 7400, not 7500"), "{message}");
        assert!(message.contains("another --dir"), "{message}");
    }

    #[test]
    fn a_directory_speaks_tls_for_ever_or_never() {
        let dir = tempfile::tempdir().unwrap();
        let tls = GivenFlags { tls: true, ..Default::default() };
        Settings::open(&layout(&dir), &tls).unwrap().save(&layout(&dir)).unwrap();
        assert!(
            Settings::open(&layout(&dir), &GivenFlags::default()).unwrap().tls
                && dir.path().join("cluster.yaml").exists()
        );
        let plain = tempfile::tempdir().unwrap();
        Settings::open(&layout(&plain), &GivenFlags::default()).unwrap().save(&layout(&plain)).unwrap();
        assert!(!fs::read_to_string(plain.path().join("cluster.yaml")).unwrap().contains("tls"));
        let Err(Failure::Message(_, message)) = Settings::open(&layout(&plain), &tls) else { panic!("taken") };
        assert!(message.contains("plaintext, not --tls") && message.contains("another --dir"), "{message}");
    }

    #[test]
    fn settings_that_were_not_saved_bind_nobody() {
        let dir = tempfile::tempdir().unwrap();
        Settings::open(&layout(&dir), &GivenFlags::default()).unwrap();
        let given = GivenFlags { port: Some(7500), ..Default::default() };
        assert_eq!(Settings::open(&layout(&dir), &given).unwrap().port, 7500);
    }

    #[test]
    fn no_two_clusters_have_one_name_and_one_without_a_name_keeps_the_first() {
        let one = Settings::make(&GivenFlags::default());
        let other = Settings::make(&GivenFlags::default());
        assert_ne!(one.name, other.name);
        let dir = tempfile::tempdir().unwrap();
        let old = "nodes: 3\nzones: 3\nreplication: 3\npartitions: 256\nport: 7400\nsecret: abc\n";
        fs::write(dir.path().join("cluster.yaml"), old).unwrap();
        assert_eq!(Settings::open(&layout(&dir), &GivenFlags::default()).unwrap().name, "local");
    }

    #[test]
    fn a_half_written_settings_file_is_told() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("cluster.yaml"), "nodes: 5\nzo").unwrap();
        assert!(matches!(Settings::open(&layout(&dir), &GivenFlags::default()), Err(Failure::Message(..))));
    }

    #[test]
    fn small_clusters_get_settings_that_work_and_impossible_ones_are_refused() {
        let one = Settings::make(&GivenFlags { nodes: Some(1), ..Default::default() });
        assert_eq!((one.zones, one.replication), (1, 1));
        assert!(one.check().is_ok());
        for given in [
            GivenFlags { nodes: Some(0), ..Default::default() },
            GivenFlags { nodes: Some(2), replication: Some(3), ..Default::default() },
            GivenFlags { zones: Some(9), ..Default::default() },
            GivenFlags { partitions: Some(100), ..Default::default() },
            GivenFlags { partitions: Some(4), ..Default::default() },
            GivenFlags { port: Some(64000), ..Default::default() },
        ] {
            assert!(Settings::make(&given).check().is_err(), "{given:?}");
        }
    }
}
