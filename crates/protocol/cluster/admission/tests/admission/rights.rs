//! Which right includes which.

use dynamo_admission::{Access, Right::*, Rights};

#[test]
fn each_right_includes_these_and_no_others() {
    let all = [Metrics, Read, Write, List, Backup, Restore, Admin];
    for (held, included, of_tables) in [
        (Metrics, &[Metrics][..], [false, false]),
        (Read, &[Metrics, Read], [false, false]),
        (Write, &[Metrics, Read, Write], [false, false]),
        (List, &[Metrics, Read, List], [false, false]),
        (Backup, &[Metrics, Read, List, Backup], [true, false]),
        (Restore, &[Metrics, Read, Write, List, Backup, Restore], [true, false]),
        (Admin, &all, [true, true]),
    ] {
        let rights = Rights { cluster: vec![held], ..Rights::default() };
        assert_eq!(Vec::from_iter(all.into_iter().filter(|right| rights.have(*right))), included);
        assert_eq!([Access::Read, Access::Manage].map(|access| rights.allow(access, "orders")), of_tables);
    }
}
