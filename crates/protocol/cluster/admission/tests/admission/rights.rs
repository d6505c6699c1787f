//! Which right includes which.

use dynamo_admission::{Right::*, Rights};

#[test]
fn each_right_includes_these_and_no_others() {
    let all = [Metrics, Read, Write, List, Backup, Restore, Admin];
    for (held, included) in [
        (Metrics, &[Metrics][..]),
        (Read, &[Metrics, Read]),
        (Write, &[Metrics, Read, Write]),
        (List, &[Metrics, Read, List]),
        (Backup, &[Metrics, Read, List, Backup]),
        (Restore, &[Metrics, Read, Write, List, Backup, Restore]),
        (Admin, &all),
    ] {
        let rights = Rights { cluster: vec![held], ..Rights::default() };
        assert_eq!(Vec::from_iter(all.into_iter().filter(|right| rights.have(*right))), included);
    }
}
