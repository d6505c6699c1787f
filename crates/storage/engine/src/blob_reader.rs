//! Reads a large value from its blob file. lsm-tree would do that only under [the tree's lock](super::tree_files).
//!
//! It relies on these formats of lsm-tree (`blob_tree/handle.rs`, `vlog/blob_file/writer.rs`), which a test checks:
//!
//! ```text
//! pointer   offset | file | stored length | length          each with 7 bits in a byte
//! blob      "BLOB" | XXH3 of the key and the stored value u128 | 18 bytes that the pointer makes needless | key
//!           | stored value, compressed with lz4
//! ```

use std::{collections::BTreeMap, fs::File, os::unix::fs::FileExt, sync::Arc};

use bytes::Bytes;
use dynamo_byte_reader::{Reader, Unreadable};
use lsm_tree::{BlobFile, DescriptorTable, InternalValue, TreeId, ValueType};
use xxhash_rust::xxh3::xxh3_128;

use super::EngineError;

const HASH_AT: usize = 4;
const HEADER_BYTES: usize = 38;

/// Where a large value is.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Pointer {
    offset: u64,
    pub file: u64,
    stored_bytes: u32,
    pub bytes: u32,
}

impl Pointer {
    /// The pointer in an entry. `None` if the entry has its value itself.
    pub(super) fn of(entry: &InternalValue) -> Result<Option<Pointer>, EngineError> {
        if entry.key.value_type != ValueType::Indirection {
            return Ok(None);
        }
        let read = |mut reader: Reader<'_, Unreadable>| -> Result<Pointer, Unreadable> {
            Ok(Pointer {
                offset: reader.varint()?,
                file: reader.varint()?,
                stored_bytes: reader.narrow()?,
                bytes: reader.narrow()?,
            })
        };
        let pointer = read(Reader::new(&entry.value));
        pointer.map(Some).map_err(|error| EngineError::Damaged(format!("a pointer to a large value: {}", error.why())))
    }
}

/// The blob files of a tree at one moment.
pub(super) struct BlobReader {
    pub tree: TreeId,
    pub files: BTreeMap<u64, BlobFile>,
    /// lsm-tree's open files. It closes one when it deletes the file.
    pub handles: Option<Arc<DescriptorTable>>,
    /// The size of all files, and the part that merges have found to be dead.
    pub bytes: u64,
    pub dead_bytes: u64,
}

impl BlobReader {
    /// The value of an entry of the tree.
    pub(super) fn value_of(&self, entry: InternalValue) -> Result<Bytes, EngineError> {
        let Some(pointer) = Pointer::of(&entry)? else { return Ok(entry.value.into()) };
        let damaged = |what: &str| EngineError::Damaged(format!("blob file {} {what}", pointer.file));
        let file = self.files.get(&pointer.file).ok_or_else(|| damaged("is not in its tree"))?;

        let value_at = HEADER_BYTES + entry.key.user_key.len();
        let mut blob = vec![0; value_at + pointer.stored_bytes as usize];
        self.handle_of(file)?.read_exact_at(&mut blob, pointer.offset)?;
        if blob[HASH_AT..HASH_AT + 16] != xxh3_128(&blob[HEADER_BYTES..]).to_le_bytes() {
            return Err(damaged(&format!("has a wrong checksum at byte {}", pointer.offset)));
        }
        let value = lz4_flex::block::decompress(&blob[value_at..], pointer.bytes as usize);
        value.map(Bytes::from).map_err(|error| damaged(&format!("at byte {}: {error}", pointer.offset)))
    }

    fn handle_of(&self, file: &BlobFile) -> Result<Arc<File>, EngineError> {
        let id = (self.tree, file.id()).into();
        if let Some(handle) = self.handles.as_ref().and_then(|handles| handles.access_for_blob_file(&id)) {
            return Ok(handle);
        }
        let handle = Arc::new(File::open(file.path())?);
        if let Some(handles) = &self.handles {
            handles.insert_for_blob_file(id, handle.clone());
        }
        Ok(handle)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pointer_names_its_file_behind_its_offset() {
        let entry = |pointer: &[u8]| InternalValue::from_components("key", pointer, 0, ValueType::Indirection);
        let pointer = Pointer::of(&entry(&[0x80, 0x80, 1, 0xac, 2, 0x81, 1, 9])).unwrap();
        assert_eq!(pointer, Some(Pointer { offset: 1 << 14, file: 300, stored_bytes: 129, bytes: 9 }));
        assert!(matches!(Pointer::of(&entry(&[0, 5])), Err(EngineError::Damaged(_))));
    }
}
