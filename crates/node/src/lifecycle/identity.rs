//! The node's identity, which is kept in its data directory. With it, a restarted node is the same node, and a node
//! with an empty disk is not.
//!
//! The node writes the identity once, durably, before the first data. Each start raises the boot number durably, so
//! that the node's gossip is newer than everything it published before. Before that, the node locks the directory for
//! as long as it runs. If a second process is started on the directory by mistake, it raises no number.

use std::{
    fs::{self, File},
    io,
    path::{Path, PathBuf},
};

use dynamo_files::{Readers, temporary, write_atomically};
use dynamo_ring::NodeId;
use rustix::{fs::FlockOperation, io::Errno};
use serde::{Deserialize, Serialize};

use crate::config;

const FILE: &str = "identity.yaml";
const FORMAT: u32 = 1;
/// The folder of the storage engine, and that of a store that is being deleted.
const STORE: &str = "store";
const DISCARDED: &str = "store.discarded";

/// A node's identity.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Identity {
    /// The format of the file.
    pub format: u32,
    /// The name of the cluster to which the data belongs.
    pub cluster: String,
    /// The node's name.
    pub name: String,
    /// Its id, a UUID.
    pub id: String,
    /// The incarnation of the disk: when it began, in milliseconds since the Unix epoch.
    pub incarnation: u64,
    /// The boot number: how often the node was started.
    #[serde(rename = "generation")]
    pub boot: u64,
}

impl Identity {
    /// The identity for an engine in memory, which forgets everything at each start. Each start is then an incarnation
    /// of its own. Otherwise the node would create dots again that other nodes still have (§4.4).
    pub fn after_amnesia(self) -> Self {
        Self { incarnation: self.incarnation + self.boot, ..self }
    }
}

/// The highest numbers that are known of a disk, apart from those in its own identity.
#[derive(Debug, Clone, Copy, Default)]
pub struct HighestKnown {
    /// A new incarnation is above this one.
    pub incarnation: u64,
    /// The boot number goes on from this one at least.
    pub boot: u64,
}

/// A data directory. This process has it for itself until this value is dropped.
#[derive(Debug)]
pub struct DataDirectory {
    /// The node that it belongs to.
    pub identity: Identity,
    dir: PathBuf,
    _lock: File,
}

impl DataDirectory {
    /// Begins a new incarnation of the disk, durably. This is needed when the disk lacks some of its former data: what
    /// it promised or wrote in the old incarnation then no longer counts as this node's own.
    ///
    /// # Errors
    /// The file can't be written. The old incarnation continues.
    pub fn begin_incarnation(&mut self, now_ms: u64, known: HighestKnown) -> Result<(), IdentityError> {
        let failed = |error| IdentityError::Io { dir: self.dir.display().to_string(), error };
        let identity = Identity {
            incarnation: now_ms.max(self.identity.incarnation.max(known.incarnation).saturating_add(1)),
            boot: self.identity.boot.max(known.boot),
            ..self.identity.clone()
        };
        write(&self.dir.join(FILE), &identity).map_err(failed)?;
        self.identity = identity;
        Ok(())
    }

    /// Empties a disk that has left its cluster, and begins a new incarnation. This is done if the disk's incarnation
    /// is `retired` or an earlier one. Returns the old incarnation. Returns `None` and changes nothing if the disk has
    /// a later incarnation, or if `retired` is 0.
    ///
    /// The store is deleted first. A crash in between leaves an old incarnation without a store, which is retired
    /// again at the next start. The other order could leave a new incarnation with old data.
    ///
    /// # Errors
    /// The disk can't be emptied, or the file can't be written.
    pub fn retire(&mut self, retired: u64, now_ms: u64) -> Result<Option<u64>, IdentityError> {
        let left = self.identity.incarnation;
        if retired == 0 || left > retired {
            return Ok(None);
        }
        let failed = |error| IdentityError::Io { dir: self.dir.display().to_string(), error };
        self.discard_store().map_err(failed)?;
        self.begin_incarnation(now_ms, HighestKnown { incarnation: retired, boot: 0 })?;
        tracing::warn!(
            target: "dynamo_node::identity",
            node = self.identity.name,
            left,
            retired,
            life = self.identity.incarnation,
            "the disk in node.data_dir left its cluster in an earlier life, and node.retired says that it is done \
             with: it was emptied, and goes on as a new node's"
        );
        Ok(Some(left))
    }

    /// The folder of the store.
    pub fn store(&self) -> PathBuf {
        self.dir.join(STORE)
    }

    /// Deletes the store, completely or not at all. The store must be closed. If a crash interrupts the deletion, the
    /// next start finishes it.
    ///
    /// # Errors
    /// It can't be removed.
    pub fn discard_store(&self) -> io::Result<()> {
        self.remove_discarded()?;
        self.move_store(&self.dir.join(DISCARDED))?;
        self.remove_discarded()
    }

    /// Renames the store, which must be closed, and returns its new folder. It may hold the only copy of some writes.
    ///
    /// # Errors
    /// It can't be renamed.
    pub fn quarantine_store(&self) -> io::Result<PathBuf> {
        let kept = self.dir.join(format!("{STORE}.forgotten-{}", self.identity.incarnation));
        self.move_store(&kept)?;
        Ok(kept)
    }

    fn move_store(&self, to: &Path) -> io::Result<()> {
        match fs::rename(self.store(), to) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
            _ => File::open(&self.dir)?.sync_all(),
        }
    }

    /// Deletes the rest of a store whose deletion was interrupted by a crash.
    ///
    /// # Errors
    /// It can't be removed.
    pub fn remove_discarded(&self) -> io::Result<()> {
        match fs::remove_dir_all(self.dir.join(DISCARDED)) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
            _ => Ok(()),
        }
    }
}

/// Why a data directory can't be used. Nothing in it was changed.
#[derive(Debug, thiserror::Error)]
pub enum IdentityError {
    /// The directory belongs to another node.
    #[error(
        "{dir} holds the data of node {found:?} of cluster {cluster:?}, and this is node {name:?} of {ours:?}: nothing \
         was changed; give this node its own node.data_dir"
    )]
    Another {
        /// The path of the data directory.
        dir: String,
        /// The node that it belongs to.
        found: String,
        /// The cluster of that node.
        cluster: String,
        /// This node.
        name: String,
        /// The cluster of this node.
        ours: String,
    },
    /// A newer version wrote the directory.
    #[error(
        "{dir} was written by a newer version (identity format {found}, this one reads up to {FORMAT}): nothing was \
         changed; run the newer version"
    )]
    Newer {
        /// The path of the data directory.
        dir: String,
        /// The format found.
        found: u32,
    },
    /// The identity can't be read.
    #[error(
        "{path} is damaged ({what}): nothing was changed; restore it from a copy, or move the directory away and let \
         the node be rebuilt from its replicas"
    )]
    Damaged {
        /// The path of the damaged file.
        path: String,
        /// What is wrong.
        what: String,
    },
    /// The directory has data but no identity.
    #[error(
        "{dir} holds files but no {FILE}: nothing was changed; it may be another program's directory, or the identity \
         was lost: move the directory away and let the node be rebuilt from its replicas"
    )]
    Missing {
        /// The path of the data directory.
        dir: String,
    },
    /// Another process uses the directory.
    #[error(
        "{dir} is in use by another process: nothing was changed; stop that one, or give this node its own \
         node.data_dir"
    )]
    InUse {
        /// The path of the data directory.
        dir: String,
    },
    /// The system refused.
    #[error("{dir} can't be used: {error}")]
    Io {
        /// The path of the data directory.
        dir: String,
        /// The error of the system.
        error: io::Error,
    },
}

/// Locks `dir`, reads its identity or creates one, and counts this start.
///
/// # Errors
/// The directory belongs to another node, is in use, or can't be used. Nothing in it was changed.
pub fn open(dir: &Path, cluster: &str, name: &str, id: NodeId, now_ms: u64) -> Result<DataDirectory, IdentityError> {
    let failed = |error| IdentityError::Io { dir: dir.display().to_string(), error };
    fs::create_dir_all(dir).map_err(failed)?;
    let lock = lock(dir)?;

    let path = dir.join(FILE);
    let damaged = |what: String| IdentityError::Damaged { path: path.display().to_string(), what };
    let mut identity = match fs::read(&path) {
        Ok(bytes) => parse(dir, bytes, damaged)?,
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            if holds_data(dir).map_err(failed)? {
                return Err(IdentityError::Missing { dir: dir.display().to_string() });
            }
            let cluster = cluster.to_owned();
            let name = name.to_owned();
            Identity { format: FORMAT, cluster, name, id: id.to_string(), incarnation: now_ms, boot: 0 }
        }
        Err(error) => return Err(failed(error)),
    };
    if identity.cluster != cluster || identity.name != name || identity.id != id.to_string() {
        return Err(IdentityError::Another {
            dir: dir.display().to_string(),
            found: identity.name,
            cluster: identity.cluster,
            name: name.to_owned(),
            ours: cluster.to_owned(),
        });
    }

    // With an engine in memory, the sum of the two numbers is an incarnation, too.
    let next = identity.boot.checked_add(1).filter(|next| identity.incarnation.checked_add(*next).is_some());
    identity.boot = next.ok_or_else(|| damaged("its generation is at the maximum".into()))?;
    write(&path, &identity).map_err(failed)?;
    Ok(DataDirectory { identity, dir: dir.to_owned(), _lock: lock })
}

/// Locks the directory itself. A lock file would change a directory that may belong to another program.
fn lock(dir: &Path) -> Result<File, IdentityError> {
    let failed = |error| IdentityError::Io { dir: dir.display().to_string(), error };
    let directory = File::open(dir).map_err(failed)?;
    match rustix::fs::flock(&directory, FlockOperation::NonBlockingLockExclusive) {
        Err(Errno::WOULDBLOCK) => Err(IdentityError::InUse { dir: dir.display().to_string() }),
        // Some network file systems can't lock directories. The store has its own lock file, which still keeps two
        // processes apart. The worst case is that the boot number rises once too often.
        Ok(()) | Err(_) => Ok(directory),
    }
}

fn parse(dir: &Path, bytes: Vec<u8>, damaged: impl Fn(String) -> IdentityError) -> Result<Identity, IdentityError> {
    #[derive(Deserialize)]
    struct Format {
        format: u32,
    }
    let text = String::from_utf8(bytes).map_err(|error| damaged(error.to_string()))?;
    // The format is read alone first, because a newer one may have keys that this release refuses.
    let Format { format } = config::from_yaml(&text).map_err(&damaged)?;
    match format {
        FORMAT => config::from_yaml(&text).map_err(damaged),
        0 => Err(damaged("there is no format 0".into())),
        newer => Err(IdentityError::Newer { dir: dir.display().to_string(), found: newer }),
    }
}

/// Whether the directory has data. An unfinished identity does not count, nor does what a new volume contains.
fn holds_data(dir: &Path) -> io::Result<bool> {
    for entry in fs::read_dir(dir)? {
        let name = entry?.file_name();
        if name != "lost+found" && name != temporary(Path::new(FILE)).as_os_str() {
            return Ok(true);
        }
    }
    Ok(false)
}

fn write(path: &Path, identity: &Identity) -> io::Result<()> {
    write_atomically(path, config::to_yaml(identity).as_bytes(), Readers::All)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn open_as(dir: &Path, name: &str) -> Result<Identity, IdentityError> {
        open(dir, "c", name, NodeId::initial("c", name), 7).map(|directory| directory.identity)
    }

    #[test]
    fn a_restart_is_the_same_node_and_counts_up() {
        let dir = tempfile::tempdir().unwrap();
        let first = open_as(dir.path(), "a").unwrap();
        let second = open(dir.path(), "c", "a", NodeId::initial("c", "a"), 99).unwrap().identity;
        assert_eq!((second.incarnation, second.boot), (first.incarnation, first.boot + 1));
    }

    #[test]
    fn a_new_incarnation_is_above_all_that_is_known_and_outlives_the_process() {
        let dir = tempfile::tempdir().unwrap();
        let mut directory = open(dir.path(), "c", "a", NodeId::initial("c", "a"), 7).unwrap();
        directory.begin_incarnation(5, HighestKnown::default()).unwrap();
        assert_eq!((directory.identity.incarnation, directory.identity.boot), (8, 1));
        directory.begin_incarnation(5, HighestKnown { incarnation: 40, boot: 9 }).unwrap();
        assert_eq!((directory.identity.incarnation, directory.identity.boot), (41, 9));
        drop(directory);
        let again = open_as(dir.path(), "a").unwrap();
        assert_eq!((again.incarnation, again.boot), (41, 10), "and a start is counted as ever");
    }

    #[test]
    fn a_store_that_is_discarded_is_gone_with_what_an_earlier_crash_left_of_one() {
        let dir = tempfile::tempdir().unwrap();
        let directory = open(dir.path(), "c", "a", NodeId::initial("c", "a"), 7).unwrap();
        directory.discard_store().unwrap();
        for _ in 0..2 {
            for name in [STORE, DISCARDED] {
                fs::create_dir_all(dir.path().join(name).join("engine")).unwrap();
                fs::write(dir.path().join(name).join("engine/file"), "x").unwrap();
            }
            directory.discard_store().unwrap();
        }
        let left: Vec<_> = fs::read_dir(dir.path()).unwrap().map(|entry| entry.unwrap().file_name()).collect();
        assert_eq!(left, [FILE]);
    }

    #[test]
    fn an_incarnation_that_is_retired_is_emptied_once_and_a_later_one_is_not_touched() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join(STORE).join("file");
        let keep = || {
            fs::create_dir_all(file.parent().unwrap()).unwrap();
            fs::write(&file, "x").unwrap();
        };
        let mut directory = open(dir.path(), "c", "a", NodeId::initial("c", "a"), 7).unwrap();
        keep();
        for retired in [0, 6] {
            assert_eq!(directory.retire(retired, 99).unwrap(), None);
            assert!(file.exists() && directory.identity.incarnation == 7);
        }
        assert_eq!(directory.retire(7, 5).unwrap(), Some(7));
        assert!(
            !file.exists() && directory.identity.incarnation == 8,
            "above the retired one, whatever the clock says"
        );
        keep();
        assert_eq!(directory.retire(7, 99).unwrap(), None);
        assert!(file.exists());
        // The clock was set back, or the disk is new. The incarnation is above the retired one all the same.
        assert_eq!(directory.retire(500, 99).unwrap(), Some(8));
        drop(directory);
        assert_eq!(open_as(dir.path(), "a").unwrap().incarnation, 501);
    }

    #[test]
    fn a_crash_while_a_disk_is_emptied_never_leaves_a_new_incarnation_with_an_old_store() {
        let dir = tempfile::tempdir().unwrap();
        let again = || open(dir.path(), "c", "a", NodeId::initial("c", "a"), 7).unwrap();
        let store = dir.path().join(STORE);
        let aside = dir.path().join(DISCARDED);
        drop(again());
        fs::create_dir_all(&store).unwrap();
        // The store had been moved away, and half of it was deleted.
        fs::rename(&store, &aside).unwrap();
        let mut directory = again();
        assert_eq!((directory.retire(7, 9).unwrap(), directory.identity.incarnation), (Some(7), 9));
        assert!(!store.exists() && !aside.exists());
        // A disk that can't be emptied keeps its incarnation.
        drop(directory);
        fs::write(&aside, "no folder").unwrap();
        let mut directory = again();
        assert!(directory.retire(50, 60).is_err());
        assert_eq!(directory.identity.incarnation, 9);
    }

    #[test]
    fn another_nodes_directory_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        open_as(dir.path(), "a").unwrap();
        let error = open_as(dir.path(), "b").unwrap_err();
        assert!(matches!(error, IdentityError::Another { .. }), "{error}");
    }

    #[test]
    fn a_directory_in_use_is_refused_and_its_boot_not_counted() {
        let dir = tempfile::tempdir().unwrap();
        let directory = open(dir.path(), "c", "a", NodeId::initial("c", "a"), 7).unwrap();
        let before = fs::read(dir.path().join(FILE)).unwrap();
        for name in ["a", "b"] {
            let error = open_as(dir.path(), name).unwrap_err();
            assert!(matches!(error, IdentityError::InUse { .. }), "{error}");
        }
        assert_eq!(fs::read(dir.path().join(FILE)).unwrap(), before);
        let boot = directory.identity.boot;
        drop(directory);
        assert_eq!(open_as(dir.path(), "a").unwrap().boot, boot + 1);
    }

    #[test]
    fn a_newer_format_and_damage_are_told_apart() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join(FILE), "format: 9\nnew_key: 1\n").unwrap();
        assert!(matches!(open_as(dir.path(), "a").unwrap_err(), IdentityError::Newer { found: 9, .. }));
        let whole = |incarnation: u64, boot: u64| {
            let id = NodeId::initial("c", "a");
            format!("{{format: 1, cluster: c, name: a, id: {id}, incarnation: {incarnation}, generation: {boot}}}")
        };
        let last = whole(7, u64::MAX);
        let sum = whole(u64::MAX, 7);
        for damage in [
            &b"format: 1\nclus"[..],
            b"format: 1\nname: \xff\xfe",
            b"",
            b"\0\0\0",
            b"format: 0",
            last.as_bytes(),
            sum.as_bytes(),
        ] {
            fs::write(dir.path().join(FILE), damage).unwrap();
            let error = open_as(dir.path(), "a").unwrap_err();
            assert!(matches!(error, IdentityError::Damaged { .. }), "{error}");
            assert_eq!(fs::read(dir.path().join(FILE)).unwrap(), damage);
        }
    }

    #[test]
    fn arbitrary_bytes_are_damage_or_an_identity_and_never_a_panic() {
        dynamo_test_support::fuzz::with_random_bytes(20_000, |bytes| {
            let damaged = |what| IdentityError::Damaged { path: String::new(), what };
            for bytes in [bytes.to_vec(), [b"format: 1\ncluster: ", bytes].concat()] {
                if let Err(error) = parse(Path::new("d"), bytes, damaged) {
                    assert!(matches!(error, IdentityError::Damaged { .. } | IdentityError::Newer { .. }), "{error}");
                }
            }
        });
    }

    #[test]
    fn data_without_an_identity_is_never_taken_over() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("something"), "x").unwrap();
        assert!(matches!(open_as(dir.path(), "a").unwrap_err(), IdentityError::Missing { .. }));
    }
}
