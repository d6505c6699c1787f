//! The shape that the trees of all replicas share, and the number that a key with its state adds to a leaf (§4.7).

/// Children of an inner node.
pub const FANOUT: usize = 16;
/// How many bits of a key's hash choose a child.
pub(crate) const BITS_PER_LEVEL: u8 = 4;
/// The deepest tree: 16^5 leaves, some 10 MB when all are in use.
pub const DEPTH_MAX: u8 = 5;

/// How many levels a tree has. Replicas with different shapes can compare roots, but not exchange keys.
///
/// To find one differing key, all keys of its leaf travel: K/L keys, with K keys in the partition and L leaves. The
/// tree takes some 9 bytes of memory a leaf. The default depth of 3 (4,096 leaves, 39 KB at most) is right up to a few
/// million keys a partition. Use 4 (65,536 leaves, 620 KB) beyond that, and 2 (256 leaves, 3 KB) for thousands of small
/// partitions.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Shape {
    depth: u8,
}

impl Default for Shape {
    fn default() -> Shape {
        Shape { depth: 3 }
    }
}

impl Shape {
    /// A tree of `16^depth` leaves; None unless `depth` is 1 to [`DEPTH_MAX`].
    pub const fn new(depth: u8) -> Option<Shape> {
        if depth >= 1 && depth <= DEPTH_MAX { Some(Shape { depth }) } else { None }
    }

    /// Levels below the root.
    pub const fn depth(self) -> u8 {
        self.depth
    }

    /// Number of leaves.
    pub const fn leaves(self) -> u32 {
        self.nodes_at(self.depth)
    }

    /// The leaf of a key, which is given by the first bits of its hash. So a store that orders keys by their hashes has
    /// a leaf's keys in one range. Within a partition these bits must be as good as random: they must not be those that
    /// chose the partition.
    pub fn leaf_of(self, key_hash: u64) -> u32 {
        (key_hash >> (u64::BITS - self.leaf_bits())) as u32
    }

    /// How many bits of a key's hash choose its leaf.
    pub const fn leaf_bits(self) -> u32 {
        (BITS_PER_LEVEL * self.depth) as u32
    }

    /// How many nodes a level has. Level 0 is the root alone, level `depth` has the leaves.
    pub(crate) const fn nodes_at(self, level: u8) -> u32 {
        1 << (BITS_PER_LEVEL * level)
    }
}

/// Which of a node's sixteen children leads to the node `index`, which is `levels_left` levels below that child.
pub(crate) const fn child_towards(index: u32, levels_left: u8) -> usize {
    (index >> (BITS_PER_LEVEL * levels_left)) as usize % FANOUT
}

/// What a key adds to its leaf: a mix of the key's hash and its state's digest. So it is noticed if two keys swap their
/// states. For one key, different digests always give different sums.
pub fn entry_sum(key_hash: u64, digest: u64) -> u64 {
    // Scrambled twice, so that the same change of state in many keys leaves no pattern in the sum of the differences.
    scramble(scramble(scramble(key_hash) ^ digest).wrapping_add(0x9e37_79b9_7f4a_7c15))
}

/// A bijection in which each bit of the input changes half of the output (Stafford's mix 13, as in SplitMix64).
const fn scramble(mut word: u64) -> u64 {
    word = (word ^ (word >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    word = (word ^ (word >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    word ^ (word >> 31)
}
