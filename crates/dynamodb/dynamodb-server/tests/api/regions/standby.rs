//! A standby whose links are better than those of the working replicator.

use super::*;

/// Runs eu with the replicators 1 and 2, which have their own faults, beside us and ap. The test gets a function that
/// lets seconds pass, and returns the replicators of eu that have reported meanwhile.
fn with_standby(test: impl FnOnce(&[Node; 3], &[Mutex<Faults>; 2], &mut dyn FnMut(u64) -> Vec<u64>)) {
    let all = [streamed("NEW_IMAGE").0, Node::empty(), Node::empty()];
    let faults: [Mutex<Faults>; 2] = Default::default();
    let no_faults = Mutex::default();
    let replicator = |at: usize, faults, process| {
        let links = NAMES.iter().filter(|name| **name != NAMES[at]).map(|&name| (name.into(), name.into()));
        let settings = Settings { process, ..Settings::new(NAMES[at].into(), links.collect()) };
        (settings, Side { name: NAMES[at], own: &all[at], all: &all, faults })
    };
    let replicators = [
        replicator(0, &faults[0], Some(1)),
        replicator(0, &faults[1], Some(2)),
        replicator(1, &no_faults, None),
        replicator(2, &no_faults, None),
    ];
    let mut running = replicators.each_ref().map(|(settings, side)| replicate(settings, side).boxed());
    let mut indexes = all.each_ref().map(|node| node.api.database.run_delivery(node.memory()));
    let mut pass = |seconds: u64| {
        let mut reporters = Vec::new();
        for _ in 0..seconds * 4 {
            for replicator in &mut running {
                // It has so many loops that one poll reaches only two of them.
                for _ in 0..25 {
                    assert!(replicator.poll_unpin(&mut Context::from_waker(Waker::noop())).is_pending());
                }
                reporters.extend(status(&all[0]).site.and_then(|site| site.process));
            }
            for (node, indexes) in all.iter().zip(&mut indexes) {
                node.go_on(indexes, 250);
            }
        }
        reporters.dedup();
        reporters
    };
    assert_eq!(pass(5), [1]);
    all[0].ok("UpdateTable", update("Create", "us"));
    assert_eq!(pass(15), [1]);
    test(&all, &faults, &mut pass);
}

#[test]
fn a_standby_takes_over_from_a_replicator_with_a_dead_link() {
    with_standby(|[eu, us, _], faults, pass| {
        faults[0].lock().cuts = vec![("eu", "us")];
        eu.put(item("new", 0, 1));
        let arrived = || us.ok("GetItem", json!({"Key": key("new", 0)}))["Item"] == item("new", 0, 1);
        assert_eq!(pass(6), [1], "a short failure moves nothing");
        assert!(!arrived());
        assert_eq!(pass(14), [1, 2]);
        assert!(arrived());
        faults[0].lock().cuts.clear();
        assert_eq!(pass(20), [2]);
    });
}

#[test]
fn a_standby_does_not_take_over_unless_it_reaches_more_regions() {
    with_standby(|_, faults, pass| {
        faults[0].lock().cuts = vec![("eu", "ap")];
        for lost_too in ["ap", "us"] {
            faults[1].lock().cuts = vec![("eu", lost_too)];
            assert_eq!(pass(20), [1], "{lost_too}");
        }
    });
}
