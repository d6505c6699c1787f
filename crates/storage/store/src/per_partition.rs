//! A table with one value for each partition. A value is created when it is first needed, and stays.
//!
//! The store does not know how many partitions the ring has, only that a `u16` can number them. So the table consists
//! of chunks. An unused chunk costs a pointer, and no lookup takes a lock.

use std::sync::OnceLock;

use dynamo_ring::Partition;

const CHUNKS: usize = 256;
const CHUNK_VALUES: usize = 256;

pub(crate) struct PerPartition<T> {
    chunks: Box<[OnceLock<Box<[T]>>]>,
}

impl<T> PerPartition<T> {
    pub fn new() -> PerPartition<T> {
        PerPartition { chunks: (0..CHUNKS).map(|_| OnceLock::new()).collect() }
    }

    pub fn get(&self, partition: Partition) -> Option<&T> {
        let at = usize::from(partition.0);
        self.chunks[at / CHUNK_VALUES].get().map(|chunk| &chunk[at % CHUNK_VALUES])
    }

    /// As `get`, but creates the value if needed, together with its neighbours.
    pub fn get_or(&self, partition: Partition, make: impl Fn() -> T) -> &T {
        let at = usize::from(partition.0);
        &self.chunks[at / CHUNK_VALUES].get_or_init(|| (0..CHUNK_VALUES).map(|_| make()).collect())[at % CHUNK_VALUES]
    }

    /// All values that were created.
    pub fn iter(&self) -> impl Iterator<Item = (Partition, &T)> {
        let chunks = self.chunks.iter().enumerate().filter_map(|(at, chunk)| Some((at * CHUNK_VALUES, chunk.get()?)));
        chunks.flat_map(|(from, chunk)| {
            chunk.iter().enumerate().map(move |(at, value)| (Partition((from + at) as u16), value))
        })
    }
}
