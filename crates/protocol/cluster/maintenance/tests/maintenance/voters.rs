//! The voters follow the members' zones and releases.

use dynamo_wire::PEER_PROTOCOL_NON_VOTERS as NEW;

use crate::world::{World, id};

const S: u64 = 1_000_000;
const OLD: u32 = NEW - 1;
const UNHEARD: u32 = 0;

/// The non-voters after the cluster has had time for a change of its own, and after one of an administrator.
fn non_voters_with(world: &mut World, protocols: [u32; 4]) -> usize {
    let non_voters = |world: &World| Vec::from_iter(world.maintenance(2).unwrap().non_voters());
    world.gossip_protocols(&protocols);
    world.run_for(3 * S);
    let by_itself = non_voters(world);
    let version = world.version(2);
    world.change(3, version, |config, _| Some(config.renew()));
    world.run_for(S);
    assert_eq!((world.version(2), &non_voters(world)), (version + 1, &by_itself), "{protocols:?}");
    assert!(by_itself.iter().all(|non_voter| *non_voter == id(4)));
    by_itself.len()
}

#[test]
fn a_member_loses_its_vote_once_all_are_known_to_be_new_and_regains_it_if_one_is_known_to_be_old() {
    // Nodes 1 and 4 share a zone.
    let mut world = World::new(1, 4);
    world.clients = false;
    for (last, non_voters) in [(UNHEARD, 0), (OLD, 0), (NEW, 1), (UNHEARD, 1), (OLD, 0)] {
        assert_eq!(non_voters_with(&mut world, [NEW, NEW, NEW, last]), non_voters, "protocol {last}");
    }
}
