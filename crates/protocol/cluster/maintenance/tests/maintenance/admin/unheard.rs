//! Members that only the ring knows.

use dynamo_gossip::{Gossip, PeerState, Settings};
use dynamo_maintenance::admin::unheard::Unheard;

use super::cluster::{founded, known};

const DOWN_AFTER_US: u64 = 5_000_000;

#[test]
fn a_member_without_any_word_is_unknown_at_first_and_then_down() {
    let settings = Settings { down_after_us: DOWN_AFTER_US };
    let gossip = Gossip::new(known(1).info, 1, Vec::new(), vec![known(2).info, known(3).info], settings);
    let mut unheard = Unheard::new(DOWN_AFTER_US);
    let mut states = |members, now| {
        let config = founded(members);
        unheard.on_tick(config.ring(), &gossip, now);
        let listed = unheard.members(config.ring(), &gossip, now);
        Vec::from_iter(listed.into_iter().map(|known| (known.info.name, known.state)))
    };
    let node = |name: &str, state| (name.to_owned(), state);
    assert_eq!(states(3, 0), []);
    assert_eq!(states(4, 1000), [node("node-4", PeerState::Unknown)]);
    assert_eq!(states(4, DOWN_AFTER_US), [node("node-4", PeerState::Unknown)]);
    // Each member gets its own time, and a change of the ring does not restart it.
    assert_eq!(states(5, 1000 + DOWN_AFTER_US), [node("node-4", PeerState::Down), node("node-5", PeerState::Unknown)]);
}
