//! `dynamo bench` touches no data of users, and leaves none of its own.

use dynamo_test_cluster::{cluster::Cluster, user::User};
use dynamo_test_support::processes::Signal;

const SMALL: &str = "--keys 20 --concurrency 2 --warmup 0s";
/// The name that the benchmark gives to its fourth key.
const KEY: &str = "0000000000000003";

fn datasets(user: &User) -> String {
    user.ok("bucket list") + &user.ok("table list --names")
}

#[test]
fn a_run_leaves_the_keys_buckets_and_tables_as_they_were() {
    let cluster = Cluster::start(3, &[]);
    let user = User::new().at(&cluster);
    user.ok("bucket create accounts --mode table");
    user.ok("table create Orders --partition-key id:S");
    for bucket in ["default", "accounts"] {
        user.ok(&format!("put {KEY} mine --bucket {bucket}"));
    }
    let before = datasets(&user);

    for flags in ["", "--bucket accounts", "--table", "--rate 50 --distribution zipfian"] {
        let result = user.json(&format!("bench {SMALL} --duration 2s {flags}"));
        assert!(result["all"]["operations"].as_u64() > Some(0), "{flags}: {result}");
    }
    user.ok("bench --staleness --concurrency 2 --duration 1s");
    // Values above the nodes' limit make the run fail after it has created its table.
    user.refused(&format!("bench {SMALL} --table --value-size 500000"), "size");
    user.refused("bench --table Orders", "unexpected argument");

    assert_eq!(datasets(&user), before);
    assert_eq!(user.json("table describe Orders")["Table"]["ItemCount"], 0);
    for bucket in ["default", "accounts"] {
        assert_eq!(user.ok(&format!("list --bucket {bucket}")).trim_end(), KEY);
        assert_eq!(user.ok(&format!("get {KEY} --bucket {bucket}")).trim_end(), "mine");
    }
}

#[test]
fn a_run_that_is_stopped_deletes_its_bucket_or_table() {
    let cluster = Cluster::start(3, &[]);
    let user = User::new().at(&cluster);
    let before = datasets(&user);
    for (flags, signal) in [("", Signal::INT), ("--table", Signal::TERM)] {
        let mut bench = user.start(&format!("bench {SMALL} --duration 1h {flags}"));
        bench.until("it has created its own", || datasets(&user).contains("bench-"));
        bench.signal(signal);
        bench.ends(3, "stopped before the measurement had ended");
        assert_eq!(datasets(&user), before);
    }
}

#[test]
fn a_run_that_cannot_delete_its_bucket_fails_and_names_the_command() {
    let cluster = Cluster::start(3, &[]);
    let user = User::new().at(&cluster);
    let mut bench = user.start(&format!("bench {SMALL} --duration 1h"));
    bench.until("it has created its bucket", || user.ok("bucket list").contains("bench-"));
    let buckets = user.ok("bucket list");
    let name = buckets.split_whitespace().find(|word| word.starts_with("bench-")).unwrap();

    cluster.kill("node-3");
    bench.signal(Signal::INT);
    bench.ends(3, &format!("bucket delete {name} --yes"));
}
