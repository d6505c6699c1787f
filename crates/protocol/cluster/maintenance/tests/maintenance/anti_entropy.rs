//! With whom replicas compare (§4.7).

use crate::world::{World, id};

const S: u64 = 1_000_000;

#[test]
fn a_demoted_node_is_compared_only_when_it_has_recovered() {
    let mut world = World::new(1, 3);
    world.run_for(3 * S);
    world.demoted.insert(id(3));
    world.run_for(S);
    world.crash(3, 2 * S);
    world.run_for(S);
    world.clients = false;
    world.run_for(30 * S);
    assert!(!world.equal(), "it has the writes that it missed");

    world.demoted.clear();
    world.run_until(30 * S, "the replicas are equal", World::equal);
    world.check_nothing_lost();
}
