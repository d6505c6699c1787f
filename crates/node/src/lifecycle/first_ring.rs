//! Keeps a disk from being used under another first ring.
//!
//! Until its ring has changed, a disk stores none, and the node computes it from the configuration. With other members
//! the node would look for keys in the wrong places. So the node notes the first ring in a file. The note counts only
//! once the cluster is founded, because a mistake has to be correctable before.

use std::{fs, io, path::Path};

use anyhow::{Context, bail};
use dynamo_files::{Readers, write_atomically};

use crate::config::ClusterConfig;

const FILE: &str = "first-ring";

/// Compares the note with the configuration if the disk has data of the first ring. Otherwise it writes the note.
pub(super) fn check(dir: &Path, cluster: &ClusterConfig, disk_depends_on_config: bool) -> anyhow::Result<()> {
    let path = dir.join(FILE);
    let configured = describe(cluster);
    let noted = match fs::read(&path) {
        Ok(bytes) => Some(String::from_utf8_lossy(&bytes).trim().to_owned()),
        Err(error) if error.kind() == io::ErrorKind::NotFound => None,
        Err(error) => return Err(error).with_context(|| format!("{} can't be read", path.display())),
    };
    match noted {
        Some(noted) if noted == configured => Ok(()),
        Some(noted) if disk_depends_on_config && cluster.founded_ms != 0 => bail!(
            "this disk's cluster was founded with {noted}, and the configuration has {configured}: nothing was \
             changed; start with the former members, and resize the cluster afterwards"
        ),
        _ => {
            // A node with a full disk has to start, so that it can be mended.
            if let Err(error) = write_atomically(&path, format!("{configured}\n").as_bytes(), Readers::All) {
                tracing::warn!("{} was not written: {error}", path.display());
            }
            Ok(())
        }
    }
}

/// All that decides where a key is. Disks store this text, so its form must not change.
fn describe(cluster: &ClusterConfig) -> String {
    let members = cluster.members.iter().map(|member| format!("{}/{}/{}", member.zone, member.name, member.weight));
    let mut members = Vec::from_iter(members);
    members.sort();
    format!("replication {}, partitions {}, members {}", cluster.replication, cluster.partitions, members.join(" "))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn cluster(names: &[&str], founded_ms: u64) -> ClusterConfig {
        let members = Vec::from_iter(names.iter().map(|name| json!({"name": name, "zone": "z", "address": "host:1"})));
        serde_json::from_value(json!({"name": "c", "members": members, "founded_ms": founded_ms})).unwrap()
    }

    #[test]
    fn a_founded_disk_without_a_ring_of_its_own_refuses_other_members() {
        let dir = tempfile::tempdir().unwrap();
        let start = |names, founded_ms, disk_depends_on_config| {
            check(dir.path(), &cluster(names, founded_ms), disk_depends_on_config)
        };
        start(&["a", "typo"], 0, true).unwrap();
        start(&["a", "b"], 0, true).unwrap();
        start(&["b", "a"], 7, true).unwrap();
        let refused = start(&["a"], 7, true).unwrap_err().to_string();
        assert!(refused.contains("founded with replication 3, partitions 256, members z/a/1 z/b/1,"), "{refused}");
        start(&["a"], 7, false).unwrap();
        start(&["a"], 7, true).unwrap();
    }
}
