//! How long background work may take, however much a node stores. Its lowest rates follow from these times.

/// The time to fill an empty disk, in seconds. It sets the least rate of all background work together.
pub const REFILL_S: u64 = 12 * 3600;
/// The time for one pass of a scrubber, in seconds.
pub const SCRUB_S: u64 = 7 * 24 * 3600;

/// A smaller store is scrubbed within minutes.
const SMALL_STORE_BYTES: u64 = 64 << 20;

/// Whether a scrubber's first pass begins at a random place. Otherwise a node that restarts often would never read the
/// end.
pub fn begins_anywhere(stored_bytes: u64) -> bool {
    stored_bytes > SMALL_STORE_BYTES
}
