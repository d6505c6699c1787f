//! Detects two nodes with different rings of one epoch. There is only one ring for each epoch
//! (docs/internals/RING.md). If two nodes disagree, their configurations describe different first rings, or they
//! belong to two clusters with one name. Each would keep keys where the other does not look for them.
//!
//! So the headers of a stream name the sender's ring, and such a stream is refused. Rings of different epochs can't be
//! compared.

use arc_swap::ArcSwap;
use dynamo_ring::Ring;

/// Epoch and digest of this node's ring.
#[derive(Debug, Default)]
pub struct RingMark(ArcSwap<Mark>);

#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
struct Mark {
    epoch: u64,
    digest: u64,
}

impl Mark {
    fn of(ring: &Ring) -> Self {
        Self { epoch: ring.epoch(), digest: xxhash_rust::xxh3::xxh3_64(&ring.encode()) }
    }

    fn parse(text: &str) -> Option<Self> {
        let (epoch, digest) = text.split_once(':')?;
        Some(Self { epoch: epoch.parse().ok()?, digest: u64::from_str_radix(digest, 16).ok()? })
    }
}

impl RingMark {
    /// Replaces the ring.
    pub fn set(&self, ring: &Ring) {
        self.0.store(Mark::of(ring).into());
    }

    /// The value for a stream's headers.
    pub fn text(&self) -> String {
        let Mark { epoch, digest } = **self.0.load();
        format!("{epoch}:{digest:016x}")
    }

    /// Compares a peer's value with this node's ring. Returns the epoch if the rings differ in it.
    pub fn contradicted_by(&self, text: &str) -> Option<u64> {
        let ours = **self.0.load();
        let theirs = Mark::parse(text)?;
        (ours.epoch == theirs.epoch && ours.digest != theirs.digest).then_some(ours.epoch)
    }
}

#[cfg(test)]
mod tests {
    use dynamo_ring::{Member, NodeId, PartitionCount};

    use super::*;

    fn mark(partitions: u32, zone: &str) -> RingMark {
        let member = |name: &str| Member {
            id: NodeId::initial("shop", name),
            name: name.to_owned(),
            zone: zone.to_owned(),
            weight: 1,
        };
        let partitions = PartitionCount::try_from(partitions).unwrap();
        let mark = RingMark::default();
        mark.set(&Ring::bootstrap(2, partitions, vec![member("a"), member("b")]).unwrap());
        mark
    }

    #[test]
    fn another_ring_of_the_same_epoch_is_noticed_and_nothing_else() {
        let ours = mark(64, "z");
        assert_eq!(ours.contradicted_by(&mark(64, "z").text()), None);
        assert_eq!(ours.contradicted_by(&mark(32, "z").text()), Some(1), "other partitions");
        assert_eq!(ours.contradicted_by(&mark(64, "y").text()), Some(1), "other members");
        let later = ours.text().replacen("1:", "2:", 1);
        assert_eq!(ours.contradicted_by(&later.replace('0', "1")), None, "of another epoch");
        for unknown in ["", "1", "1:xyz", "x:0123456789abcdef"] {
            assert_eq!(ours.contradicted_by(unknown), None, "{unknown}");
        }
    }
}
