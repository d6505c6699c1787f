//! Restores over data, in buckets of each mode.

use std::{fs::File, io::Write};

use dynamo_test_cluster::{
    backups::{small_cluster, values},
    cluster::{Cluster, dynamo},
    user::{Running, User},
};
use rustix::{
    process::Signal,
    pty::{OpenptFlags, grantpt, openpt, ptsname, unlockpt},
};
use serde_json::json;

/// Each bucket is named after its mode.
const MODES: [&str; 3] = ["siblings", "last-write-wins", "table"];
const RESTORE: &str = "backup restore --from backups";

fn in_each_bucket(user: &User, commands: &[&str]) {
    for bucket in MODES {
        commands.iter().for_each(|command| _ = user.ok(&format!("{command} --bucket {bucket}")));
    }
}

#[track_caller]
fn each_bucket_has(cluster: &Cluster, expected: [&str; 4]) {
    for bucket in MODES {
        let found = ["same", "changed", "deleted", "new"].map(|key| values(cluster, bucket, key).join("+"));
        assert_eq!(found, expected, "{bucket}");
    }
}

#[test]
fn the_chosen_state_wins_in_each_mode_and_a_node_that_missed_the_restore_does_not_undo_it() {
    let cluster = Cluster::start(3, &["--partitions", "8"]);
    let user = User::new().at(&cluster);
    for mode in MODES {
        cluster.until("it is created", || cluster.run(&["bucket", "create", mode, "--mode", mode]).status.success());
    }
    // A scan waits until each partition of the table has a leader.
    user.ok("list --bucket table");
    in_each_bucket(&user, &["put same old", "put changed old", "put deleted old"]);
    user.ok("backup create --to backups");
    in_each_bucket(&user, &["delete changed", "put changed later", "delete deleted", "put new later"]);

    let plan = user.json(&format!("{RESTORE} --bucket table --dry-run"));
    assert_eq!(plan["datasets"][0]["counts"], json!({ "unchanged": 1, "changed": 1, "deleted": 1, "new": 1 }));
    for flags in ["", "--yes", "--delete-new"] {
        user.refused(&format!("{RESTORE} {flags}"), "3 keys changed, 3 deleted, 3 new. Nothing was changed");
    }
    user.refused(&format!("{RESTORE} --winner cluster --delete-new"), "--winner backup");
    user.refused(&format!("{RESTORE} --bucket siblings --as table --winner backup"), "mode");
    each_bucket_has(&cluster, ["old", "later", "", "later"]);

    user.ok(&format!("{RESTORE} --winner cluster --verify"));
    each_bucket_has(&cluster, ["old", "later", "old", "later"]);
    in_each_bucket(&user, &["delete deleted"]);
    cluster.kill("node-3");
    user.ok(&format!("{RESTORE} --winner backup --verify"));
    assert_eq!(user.json("backup create --to meanwhile")["partial"], true);
    cluster.restart("node-3");
    cluster.until_hints_drained();
    each_bucket_has(&cluster, ["old", "old", "old", "later"]);
    for bucket in &MODES[..2] {
        assert_eq!(user.json(&format!("get changed -r 3 --bucket {bucket}"))["values"], json!(["old"]));
    }
    user.refused(&format!("{RESTORE} --delete-new"), "--winner");
    user.ok(&format!("{RESTORE} --winner backup --delete-new --verify"));
    each_bucket_has(&cluster, ["old", "old", "old", ""]);
}

/// Starts a restore on a terminal, and waits for its question.
fn asked(user: &User) -> (Running, File) {
    let terminal = openpt(OpenptFlags::RDWR | OpenptFlags::NOCTTY).unwrap();
    grantpt(&terminal).unwrap();
    unlockpt(&terminal).unwrap();
    let input = File::open(ptsname(&terminal, Vec::new()).unwrap().to_str().unwrap()).unwrap();
    let mut restore = Running::start(user.program(dynamo()).args(RESTORE.split(' ')).stdin(input));
    restore.wait_for_output("Which state wins?");
    (restore, terminal.into())
}

#[test]
fn on_a_terminal_the_user_is_asked_which_state_wins() {
    let cluster = small_cluster();
    let user = User::new().at(&cluster);
    for command in ["put key old", "backup create --to backups", "delete key", "put key later"] {
        user.ok(command);
    }
    let (restore, _terminal) = asked(&user);
    restore.signal(Signal::INT);
    restore.ends(3, "Nothing was changed");
    for (response, code, value) in [("", 2, "later"), ("y", 2, "later"), ("cluster", 0, "later"), ("Backup", 0, "old")]
    {
        let (restore, mut terminal) = asked(&user);
        writeln!(terminal, "{response}").unwrap();
        restore.ends(code, "overwrite 1 changed key");
        assert_eq!(values(&cluster, "default", "key"), [value], "{response}");
    }
    assert_eq!(user.path("backups/locks").read_dir().unwrap().count(), 0);
}
