//! Writes a database as release 0.2 did, for the tests of its conversion: one plain tree, and fjall's journal.

use std::path::Path;

use bytes::Bytes;
use fjall::{CompressionType, Database, KeyspaceCreateOptions, config::CompressionPolicy};

use crate::{EngineError, EngineReader, Scan, Space};

/// Copies all entries of an engine into a new database of that kind. The last 4 MiB or less stay in the journal.
///
/// # Errors
/// A read or a write has failed.
pub fn copy_to_old_store(from: &impl EngineReader, folder: &Path) -> Result<(), EngineError> {
    let database = Database::builder(folder).journal_compression(CompressionType::None).open()?;
    let plain = KeyspaceCreateOptions::default().data_block_compression_policy(CompressionPolicy::disabled());
    let to = database.keyspace("records", || plain.max_memtable_size(4 << 20))?;
    for space in Space::ALL {
        let mut after: Option<Bytes> = None;
        loop {
            let scan =
                Scan { space, prefix: &[], after: after.as_deref(), until: None, limit: 100, bytes_max: 1 << 20 };
            let page = from.scan(scan)?;
            after = page.entries.last().map(|(key, _)| key.clone());
            for (key, value) in page.entries {
                to.insert([&[space as u8], &key[..]].concat(), value)?;
            }
            if page.end {
                break;
            }
        }
    }
    Ok(())
}
