//! Which members vote.

use dynamo_ring::{Member, NodeId, ring_config::non_voters};

/// Zones of these sizes. The ids fall while the names rise.
fn members(sizes: &[usize]) -> Vec<Member> {
    let mut members = Vec::new();
    for (zone, size) in ('a'..).zip(sizes) {
        for number in 0..*size {
            let id = NodeId(1000 - members.len() as u128);
            members.push(Member { id, name: format!("{zone}-{number}"), zone: zone.to_string(), weight: 1 });
        }
    }
    members
}

fn names_without_vote(sizes: &[usize]) -> Vec<String> {
    let members = members(sizes);
    let non_voters = non_voters(&members);
    members.into_iter().filter(|member| non_voters.contains(&member.id)).map(|member| member.name).collect()
}

#[test]
fn the_last_members_of_a_zone_with_half_of_the_nodes_do_not_vote() {
    assert_eq!(names_without_vote(&[2, 1, 1]), ["a-1"]);
    assert_eq!(names_without_vote(&[1, 5, 2]), ["b-2", "b-3", "b-4"]);
    for sizes in [&[1, 1, 1][..], &[2, 2, 1], &[3, 2, 2], &[2, 1, 1, 1], &[5], &[5, 1], &[]] {
        assert!(names_without_vote(sizes).is_empty(), "{sizes:?}");
    }
}

#[test]
fn the_other_zones_are_a_majority_and_no_further_member_could_vote() {
    for shape in 0..7 * 7 * 7 * 8 {
        let sizes = [1 + shape % 7, 1 + shape / 7 % 7, 1 + shape / 49 % 7, shape / 343];
        let members = members(&sizes);
        let non_voters = non_voters(&members);
        let voters = Vec::from_iter(members.iter().filter(|member| !non_voters.contains(&member.id)));
        for member in &members {
            let in_zone = voters.iter().filter(|voter| voter.zone == member.zone).count();
            assert!(2 * in_zone < voters.len(), "{sizes:?}");
            assert!(!non_voters.contains(&member.id) || 2 * (in_zone + 1) > voters.len(), "{sizes:?}");
        }
    }
}
