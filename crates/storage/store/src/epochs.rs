//! Key epochs (§4.4): a durable counter of the node. When the node mints a dot for a key of which it has no memory, it
//! takes a new number from this counter.
//!
//! Numbers come from a block that was reserved durably before its first number is used. So no number is ever used
//! twice.
//!
//! A record remembers the key epoch under which this node mints its dots. The *watermark* says which of these can't be
//! trusted: a power failure may have rolled back a record after its newer dots had left the node. So the node mints
//! nothing more under a key epoch below the watermark.

use bytes::Bytes;
use dynamo_engine::{Batch, EngineError, EngineReader, Space};

pub(crate) const KEY: &[u8] = b"store/epochs";
/// Key epochs to reserve at a time. Each reservation costs one extra sync.
pub const BLOCK: u64 = 65_536;

/// The reserved block and the watermark.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Epochs {
    next: u64,
    end: u64,
    watermark: u64,
}

impl Epochs {
    /// Loads the counter from the engine. Nothing is reserved yet in this run. `end_at_least` is the end of the
    /// reserved numbers according to another source.
    pub fn load(engine: &dyn EngineReader, end_at_least: u64) -> Result<Epochs, EngineError> {
        let (end, watermark) = match engine.get(Space::Meta, KEY)? {
            None => (1, 1),
            Some(bytes) => {
                let word = |at: usize| {
                    let word = bytes.get(at..at + 8).and_then(|word| word.try_into().ok()).map(u64::from_le_bytes);
                    word.ok_or_else(|| EngineError::Damaged("the stored key epochs have a wrong length".into()))
                };
                (word(0)?, word(8)?)
            }
        };
        let end = end.max(end_at_least);
        // Any number of the last run's block may have been used, so the rest of that block is skipped.
        Ok(Epochs { next: end, end, watermark })
    }

    /// A record's key epoch can be used further only if it is at least this.
    pub fn watermark(&self) -> u64 {
        self.watermark
    }

    /// Epochs below this are reserved.
    pub fn end(&self) -> u64 {
        self.end
    }

    /// How many reserved key epochs are left.
    pub fn left(&self) -> u64 {
        self.end - self.next
    }

    /// Ends the use of all key epochs that were taken so far.
    pub fn raise_watermark(&mut self) {
        self.watermark = self.next;
    }

    /// Takes a key epoch.
    ///
    /// # Panics
    /// If none is left. The caller reserves enough before it begins a batch.
    pub fn take(&mut self) -> u64 {
        assert!(self.next < self.end, "key epochs are reserved before a batch begins");
        self.next += 1;
        self.next - 1
    }

    /// Reserves another block, of at least `at_least` key epochs. Use the returned state only after `batch` was
    /// committed and synced.
    pub fn reserve(&self, at_least: u64, batch: &mut Batch) -> Epochs {
        let next = Epochs { next: self.next, end: self.end + BLOCK.max(at_least), watermark: self.watermark };
        let bytes = [next.end.to_le_bytes(), next.watermark.to_le_bytes()].concat();
        batch.put(Space::Meta, Bytes::from_static(KEY), bytes.into());
        next
    }
}
