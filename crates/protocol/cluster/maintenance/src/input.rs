//! What the driver passes in with an event: the time, a random number and the hash trees.

use dynamo_merkle::Tree;

/// What the driver knows and maintenance does not.
pub struct DriverContext<'a> {
    /// Microseconds since any moment. Never goes back.
    pub now: u64,
    /// Any number, a new one each time.
    pub random: u64,
    /// This node's trees.
    pub trees: &'a dyn Trees,
}

/// Read access to this node's hash trees.
pub trait Trees {
    /// Passes the tree of a partition to `read`, once.
    fn with(&self, partition: u16, read: &mut dyn FnMut(&Tree));
}

/// Reads a tree.
pub fn with_tree<T>(trees: &dyn Trees, partition: u16, read: impl FnOnce(&Tree) -> T) -> T {
    // `Trees` is a trait object, so it takes a closure that returns nothing and could run twice.
    let mut read = Some(read);
    let mut result = None;
    trees.with(partition, &mut |tree| {
        if let Some(read) = read.take() {
            result = Some(read(tree));
        }
    });
    result.expect("a tree is given once")
}
