//! Picks the dot of a new write, so that no dot ever names two writes (§4.4). Issue 679 of riak_kv shows what happens
//! otherwise.
//!
//! While a node remembers a key without a gap, it numbers its writes of the key in sequence. It may have forgotten the
//! key if a fallback handed off its hint, a tombstone was collected, or a disk lost its last writes. Then a number
//! could repeat, and a reader's context would cover a write that the reader never saw. So the node takes a new key
//! epoch, which makes it a new actor.

use crate::{
    causality::Causality,
    dot::{Actor, COUNTER_MAX, Dot},
    siblings::SiblingSet,
};

/// The node that mints. It is the same for all keys.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Minter {
    /// The id of the node that mints the dots.
    pub node: u128,
    /// The incarnation of its disk (see [`Actor::incarnation`]).
    pub incarnation: u64,
    /// The lowest key epoch that may be continued. A record with a lower one may lack writes that were sent to other
    /// nodes before a crash.
    pub epoch_watermark: u64,
}

/// Picks the dot of a write by `me` over `set` with `context`. Also returns the key epoch to store with the record.
///
/// `own_epoch` is the key epoch under which this node has minted for the key without a gap in its memory. It is local.
/// A vector entry of this node that came back from another replica does not replace it, because that may be behind.
/// `fresh` returns an epoch that this incarnation never used, from a block that was reserved durably. It is called at
/// most once.
///
/// ```
/// use bytes::Bytes;
/// use dynamo_version::{Causality, Minter, Mode, Payload, SiblingSet, Timestamp, mint};
///
/// let me = Minter { node: 7, incarnation: 1, epoch_watermark: 40 };
/// let mut set = SiblingSet::new();
/// let nothing = Causality::new();
/// let (dot, epoch) = mint(&set, &nothing, &me, None, || 41);
/// assert_eq!((dot.counter, epoch), (1, 41));
/// set.write(&nothing, dot, Timestamp(1), Payload::Value(Bytes::from("v")), Mode::Siblings);
/// // With unbroken memory it counts on.
/// let (dot, epoch) = mint(&set, &nothing, &me, Some(41), || unreachable!());
/// assert_eq!((dot.counter, epoch), (2, 41));
/// // After a crash the watermark has risen above that memory.
/// let (dot, epoch) = mint(&set, &nothing, &Minter { epoch_watermark: 60, ..me }, Some(41), || 60);
/// assert_eq!((dot.counter, epoch), (1, 60));
/// ```
pub fn mint(
    set: &SiblingSet,
    context: &Causality,
    me: &Minter,
    own_epoch: Option<u64>,
    fresh: impl FnOnce() -> u64,
) -> (Dot, u64) {
    let actor_in = |key_epoch| Actor { node: me.node, incarnation: me.incarnation, key_epoch };
    if let Some(epoch) = own_epoch
        && epoch >= me.epoch_watermark
    {
        let actor = actor_in(epoch);
        let counter = set.causality().counter(&actor);
        // If the context or a detached dot knows more of this actor than the record does, the memory has a gap.
        let unbroken = set.causality().highest(&actor) == counter && context.highest(&actor) <= counter;
        if unbroken && counter < COUNTER_MAX {
            return (Dot { actor, counter: counter + 1 }, epoch);
        }
    }

    let epoch = fresh();
    let actor = actor_in(epoch);
    // No node knows a new epoch, unless this disk was rolled back unnoticed. Then at least no counter known here is
    // reused.
    let known = set.causality().highest(&actor).max(context.highest(&actor));
    (Dot { actor, counter: known + 1 }, epoch)
}
