//! Changes options of an existing database: its compression, its blocks, and who rewrites blob files.
//!
//! fjall stores the options of a keyspace when it creates the keyspace, and ignores those of later openings. It has no
//! call to change them. So this module changes the options in fjall's own tree, before fjall opens it. The tree goes
//! from one state to the next atomically, so a crash leaves the old options or the new ones. Each file names its own
//! compression, so the old files stay readable.
//!
//! The compaction strategy is stored there, too. No setting of ours changes it, and all releases have used the same.

use std::{fs::File, path::Path};

use lsm_tree::{AbstractTree, Config, Guard, SeqNo, SequenceNumberCounter};

use super::{presence, space_needs::TABLE_BYTES};

/// An option's key is this byte, the number of its keyspace, and its name. In fjall: `meta_keyspace.rs`.
const OPTIONS: &[u8] = b"c";
/// The value is the number of levels that it names, and a tag for each. In fjall: `keyspace/config/compression.rs`.
const COMPRESSION: &[u8] = b"data_block_compression_policy";
const LZ4_IN_ALL_LEVELS: &[u8] = &[1, 1];
/// The value is the number of levels, and a little-endian `u32` for each. In fjall: `keyspace/config/block_size.rs`.
const BLOCK_SIZE: &[u8] = b"data_block_size_policy";
/// Text takes 8 % less space than in fjall's blocks of 4 KiB. Larger ones gain little, and a read needs a whole block.
pub(super) const COMPRESSED_BLOCK_BYTES: u32 = 8 << 10;
/// The end of two names, for filters and for indexes. The value is the number of levels, and a byte for each.
const PARTITIONING: &[u8] = b"_block_partitioning_policy";
/// Whether a file's filter and index come in small blocks, from level 0 on. fjall leaves them whole in its first 8 GB.
/// If the cache can't hold all of these, each lookup reads hundreds of KiB.
pub(super) const PARTITIONED_LEVELS: [bool; 3] = [false, false, true];
/// The value is a little-endian `f32`: the share of the stale blob files that an automatic merge rewrites.
const BLOB_FILES_AT_ONCE: &[u8] = b"blob_age_cutoff";
/// We [rewrite them](super::blob_files) ourselves.
pub(super) const NO_BLOB_FILES: f32 = 0.0;

/// Writes nothing if the database is new, is in use, or has these options already.
pub(super) fn set(folder: &Path, compressed: bool) -> lsm_tree::Result<()> {
    let blob_share = NO_BLOB_FILES.to_le_bytes();
    let block_size = [&[1][..], &COMPRESSED_BLOCK_BYTES.to_le_bytes()].concat();
    let partitioning = [&[PARTITIONED_LEVELS.len() as u8][..], &PARTITIONED_LEVELS.map(u8::from)].concat();

    let mut wanted = vec![(BLOB_FILES_AT_ONCE, &blob_share[..])];
    if compressed {
        wanted.extend([(COMPRESSION, LZ4_IN_ALL_LEVELS), (BLOCK_SIZE, &block_size), (PARTITIONING, &partitioning)]);
    }

    let Some(list_of_trees) = presence::list_of_trees(folder) else { return Ok(()) };
    let lock = File::open(folder.join("lock"))?;
    if lock.try_lock().is_err() {
        return Ok(());
    }
    let result = change(&list_of_trees, &wanted);
    // Closing the file is not enough, because a process that is being started may have a copy of its handle.
    lock.unlock()?;
    result
}

/// Sets options in all keyspaces that have them. `wanted` has their names and values.
fn change(list_of_trees: &Path, wanted: &[(&[u8], &[u8])]) -> lsm_tree::Result<()> {
    let sequence = SequenceNumberCounter::default();
    let tree = Config::new(list_of_trees, sequence.clone(), SequenceNumberCounter::default()).open()?;
    sequence.set(tree.get_highest_seqno().map_or(0, |highest| highest + 1));

    let mut outdated = Vec::new();
    for option in tree.prefix(OPTIONS, SeqNo::MAX, None) {
        let (key, value) = option.into_inner()?;
        if let Some((_, wanted)) = wanted.iter().find(|(name, wanted)| key.ends_with(name) && *value != **wanted) {
            outdated.push((key, *wanted));
        }
    }
    if outdated.is_empty() {
        return Ok(());
    }

    // One flush makes all changes durable together.
    for (key, value) in outdated {
        tree.insert(key, value, sequence.next());
    }
    tree.flush_active_memtable(0)?;
    // Otherwise each change would leave one more file.
    tree.major_compact(TABLE_BYTES, sequence.get())
}
