//! The hash tree of one partition. It is updated with each write, and not built before each comparison (§4.7).
//!
//! A leaf is the wrapping sum of its keys' [`entry_sum`]s. An inner node is the sum of its children. So a write adds
//! one difference to each node on its path, without reading neighbours, and the order of writes does not matter. The
//! root does not even depend on the depth.
//!
//! *How reliable it is.* A sum has 64 bits, like the digest of a state, so a longer sum would protect no better.
//! Replicas that differ in the state of one key always have different sums. Replicas that differ in several keys have
//! equal sums with a probability of 2^-64 (5e-20). Such a difference is missed until another key of the leaf is
//! written. A thousand comparisons of differing trees a second for ten years miss one with a probability of 2e-8. A
//! node that differs has a child that differs, so the way down always leads to a difference while neither side is
//! written. The tree gives no protection against a client that makes collisions on purpose, which only spoils the
//! repair of that client's own keys.
//!
//! *Memory.* A block of sixteen sums is allocated with the first key below it. An empty tree takes 64 bytes, the first
//! key adds 1.3 KB, and a tree of the default depth with every leaf in use takes 39 KB.

use std::fmt;
use std::ops::Range;

use crate::shape::{FANOUT, Shape, child_towards, entry_sum};

/// What a change of a key did to its leaf. The engine has to write this in the same batch as the key.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct LeafChange {
    /// Which leaf.
    pub leaf: u32,
    /// Its sum before.
    pub before: u64,
    /// Its sum now. An absent leaf has 0, so a sum of 0 may be stored or deleted.
    pub after: u64,
}

/// The sums of the sixteen children of one node.
type Block = [u64; FANOUT];

/// The sums of a node's children, and where the children's own blocks are.
#[derive(Clone)]
struct Inner {
    sums: Block,
    /// Position of the child's block plus one, or 0 while there is nothing below. For the last inner level these are
    /// positions of leaf blocks.
    child_blocks: [u32; FANOUT],
}

impl Inner {
    const EMPTY: Inner = Inner { sums: [0; FANOUT], child_blocks: [0; FANOUT] };
}

/// The hash tree of one partition at one replica.
#[derive(Clone)]
pub struct Tree {
    shape: Shape,
    root: u64,
    /// The root's block comes first. A tree of depth 1 has leaf blocks only.
    inner: Vec<Inner>,
    leaves: Vec<Block>,
}

impl Tree {
    /// The tree of a partition without keys. Allocates nothing.
    pub const fn new(shape: Shape) -> Tree {
        Tree { shape, root: 0, inner: Vec::new(), leaves: Vec::new() }
    }

    /// Builds the tree from all keys, each given once by its hash and the digest of its state. This is for use after
    /// damage, or to check another tree.
    pub fn build(shape: Shape, keys: impl IntoIterator<Item = (u64, u64)>) -> Tree {
        let mut tree = Tree::new(shape);
        for (key_hash, digest) in keys {
            tree.apply(key_hash, None, Some(digest));
        }
        tree
    }

    /// Builds the tree from stored leaves, in any order. If a leaf comes twice, the last one counts.
    ///
    /// None if a leaf is beyond the shape: the leaves were stored for a deeper tree.
    pub fn from_leaves(shape: Shape, leaves: impl IntoIterator<Item = (u32, u64)>) -> Option<Tree> {
        let mut tree = Tree::new(shape);
        for (leaf, sum) in leaves {
            if leaf >= shape.leaves() {
                return None;
            }
            tree.set_leaf(leaf, sum);
        }
        Some(tree)
    }

    /// Gives a leaf another sum, or 0 to empty it. This is for sums that were stored, or computed outside of the tree.
    ///
    /// Panics for a leaf beyond the shape.
    pub fn set_leaf(&mut self, leaf: u32, sum: u64) {
        assert!(leaf < self.shape.leaves(), "leaf {leaf} in {self:?}");
        self.add(leaf, sum.wrapping_sub(self.leaf(leaf)));
    }

    /// The shape that the tree was created with.
    pub fn shape(&self) -> Shape {
        self.shape
    }

    /// The sum of everything. It is equal at replicas that hold the same, and 0 without keys.
    pub fn root(&self) -> u64 {
        self.root
    }

    /// Records that a key's state changed. None stands for a key that is not there. This costs a few additions per
    /// level.
    ///
    /// `old` must be what was recorded last for this key. The tree does not know it and cannot check it. To undo a
    /// change (because the batch was not committed), apply it with `old` and `new` exchanged.
    pub fn apply(&mut self, key_hash: u64, old: Option<u64>, new: Option<u64>) -> LeafChange {
        let sum = |digest: Option<u64>| digest.map_or(0, |digest| entry_sum(key_hash, digest));
        let leaf = self.shape.leaf_of(key_hash);
        let difference = sum(new).wrapping_sub(sum(old));
        let after = self.add(leaf, difference);
        LeafChange { leaf, before: after.wrapping_sub(difference), after }
    }

    /// The sum of a leaf. 0 for a leaf without keys, or beyond the shape.
    pub fn leaf(&self, leaf: u32) -> u64 {
        if leaf >= self.shape.leaves() {
            return 0;
        }
        let sums = self.children(self.shape.depth() - 1, leaf / FANOUT as u32);
        sums[leaf as usize % FANOUT]
    }

    /// The leaves whose sum is not 0, in order.
    pub fn leaves(&self) -> impl Iterator<Item = (u32, u64)> + '_ {
        self.leaves_in(0..self.shape.leaves())
    }

    /// Like [`Tree::leaves`], for a range, which may end beyond the shape.
    pub fn leaves_in(&self, range: Range<u32>) -> impl Iterator<Item = (u32, u64)> + '_ {
        let parent_level = self.shape.depth() - 1;
        let fanout = FANOUT as u32;
        let indexes = range.start / fanout..range.end.div_ceil(fanout).min(self.shape.nodes_at(parent_level));
        let blocks = indexes.map(move |index| (index, *self.children(parent_level, index)));
        let leaves = blocks.flat_map(move |(index, sums)| (index * fanout..).zip(sums));
        leaves.filter(move |(leaf, sum)| *sum != 0 && range.contains(leaf))
    }

    /// The leaves in which this tree differs from another, in order. This checks a tree against one that was built
    /// again. The shapes must be the same.
    pub fn differing_leaves<'a>(&'a self, other: &'a Tree) -> impl Iterator<Item = u32> + 'a {
        assert!(self.shape == other.shape, "trees of different shapes have no leaves in common");
        let parent_level = self.shape.depth() - 1;
        (0..self.shape.nodes_at(parent_level)).flat_map(move |index| {
            let pairs = self.children(parent_level, index).iter().zip(other.children(parent_level, index));
            (index * FANOUT as u32..).zip(pairs).filter(|(_, (one, other))| one != other).map(|(leaf, _)| leaf)
        })
    }

    /// The memory that the tree has allocated, in bytes.
    pub fn heap_bytes(&self) -> usize {
        self.inner.capacity() * size_of::<Inner>() + self.leaves.capacity() * size_of::<Block>()
    }

    /// The sums of the sixteen children of node `index` of `level`. The node must be in the shape and must not be a
    /// leaf.
    pub(crate) fn children(&self, level: u8, index: u32) -> &Block {
        let parent_level = self.shape.depth() - 1;
        assert!(
            level <= parent_level && index < self.shape.nodes_at(level),
            "node {index} of level {level} in {self:?}"
        );

        // The digits of the index are the path from the root. A block that is not allocated has only sums of 0.
        let mut block = 0;
        for levels_left in (0..level).rev() {
            let Some(inner) = self.inner.get(block) else { return &[0; FANOUT] };
            match inner.child_blocks[child_towards(index, levels_left)] {
                0 => return &[0; FANOUT],
                position => block = position as usize - 1,
            }
        }
        let sums =
            if level == parent_level { self.leaves.get(block) } else { self.inner.get(block).map(|inner| &inner.sums) };
        sums.unwrap_or(&[0; FANOUT])
    }

    /// Adds to a leaf and to all nodes above it. Returns the leaf's new sum.
    fn add(&mut self, leaf: u32, difference: u64) -> u64 {
        if difference == 0 {
            return self.leaf(leaf);
        }
        self.root = self.root.wrapping_add(difference);
        if self.inner.is_empty() && self.leaves.is_empty() {
            self.add_block(self.shape.depth() == 1);
        }

        // Descends to the leaf's block, and allocates the blocks that are missing on the way.
        let mut block = 0;
        for levels_left in (1..self.shape.depth()).rev() {
            let child = child_towards(leaf, levels_left);
            let inner = &mut self.inner[block];
            inner.sums[child] = inner.sums[child].wrapping_add(difference);
            if inner.child_blocks[child] == 0 {
                let position = self.add_block(levels_left == 1);
                self.inner[block].child_blocks[child] = position;
            }
            block = self.inner[block].child_blocks[child] as usize - 1;
        }

        let sum = &mut self.leaves[block][child_towards(leaf, 0)];
        *sum = sum.wrapping_add(difference);
        *sum
    }

    /// Adds a block of zeroes. Returns its position plus one.
    fn add_block(&mut self, of_leaves: bool) -> u32 {
        if of_leaves {
            self.leaves.push([0; FANOUT]);
            self.leaves.len() as u32
        } else {
            self.inner.push(Inner::EMPTY);
            self.inner.len() as u32
        }
    }
}

/// Equal shape and equal leaves; where the blocks lie in memory does not matter.
impl PartialEq for Tree {
    fn eq(&self, other: &Tree) -> bool {
        self.shape == other.shape && self.root == other.root && self.differing_leaves(other).next().is_none()
    }
}

impl Eq for Tree {}

impl fmt::Debug for Tree {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Tree { shape, root, .. } = self;
        f.debug_struct("Tree").field("depth", &shape.depth()).field("root", root).finish_non_exhaustive()
    }
}
