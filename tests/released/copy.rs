//! This build resumes and finishes copies that the last release has begun.

use std::{
    fs::{self, File},
    io::Read,
    path::Path,
};

use dynamo_test_cluster::{backups::until, cluster::dynamo, released, user::Running};
use serde_json::{Value, json};

use crate::orders::Shop;

/// Each item takes about one read unit. With `--read-units 1`, their scan outlasts the test's timeout.
const ITEMS: usize = 200;
const ITEM_BYTES: usize = 3500;
/// How many items change after the scan has copied them.
const CHANGED: usize = 4;

/// Two clusters of the release. The source has the items.
struct Move {
    source: Shop,
    target: Shop,
}

impl Move {
    fn prepare() -> Self {
        let source = Shop::start("source", &released::program(), 3);
        let target = Shop::start("target", &released::program(), 1);
        source.create_table();
        (0..ITEMS).for_each(|number| source.put(&format!("order-{number}"), &"x".repeat(ITEM_BYTES)));
        // The stream has none of these items, so only the scan copies them.
        source.switch_stream_on();
        Self { source, target }
    }

    fn copy(&self, program: &Path, flags: &str) -> Running {
        let from = self.source.nodes.dynamodb_address("node-1");
        let to = self.target.nodes.dynamodb_address("node-1");
        let line = format!("copy --table Orders --from http://{from} --to http://{to} --state move --segments 2");
        self.source.user.start_as(program, &format!("{line} -o json {flags}"))
    }

    /// Counts the waiting keys in the journal of the release's state folder. The release does not print their number.
    fn waiting_keys(&self) -> usize {
        const PREFIX: &[u8] = b"\x01Orders\0";
        let files = fs::read_dir(self.source.user.path("move/keys-1")).unwrap().map(|file| file.unwrap().path());
        let mut bytes = Vec::new();
        for journal in files.filter(|path| path.extension().is_some_and(|extension| extension == "jnl")) {
            File::open(journal).unwrap().take(1 << 18).read_to_end(&mut bytes).unwrap();
        }
        bytes.windows(PREFIX.len()).filter(|window| *window == PREFIX).count()
    }

    /// Kills the release's copy in its scan. Only its waiting keys say that some of the copied items have changed.
    fn leave_half_done(&self) {
        let mut copy = self.copy(&released::program(), "--follow --read-units 1");
        let scanned = |report: &Value| report["tables"][0]["scanned"].as_u64().unwrap() as usize;
        copy.until_it_prints("the scan has begun", |report| scanned(report) >= CHANGED);
        let copied = self.target.orders();
        // Each segment may have written a page that it has not counted yet.
        copy.until_it_prints("the scan has passed these items", |report| scanned(report) >= copied.len() + 2);
        let keys = Vec::from_iter(copied.keys().take(CHANGED));
        self.source.delete(keys[0]);
        keys[1..].iter().for_each(|key| self.source.put(key, "changed"));
        copy.until("the keys wait", || self.waiting_keys() >= CHANGED);
        // The release saves its position in the stream before each report.
        let report = copy.until_it_prints("the position is saved", |_| true);
        drop(copy);
        assert_eq!(report["tables"][0]["phase"], "scanning");
        let left = self.target.orders();
        assert!(left.len() < ITEMS && keys.iter().all(|key| left[*key] == copied[*key]), "the copy is not half done");
    }

    /// Makes a last write, and cuts over with this build.
    fn finish(&self) {
        self.source.put("last", "before the cut");
        let expected = self.source.orders();
        let report = self.copy(Path::new(dynamo()), "--finish").json();
        assert!(report["finished"].is_string() && report["way_back"].is_string(), "{report}");
        assert!(self.target.orders() == expected, "the two sides differ: {report}");
        until("the target's index has all", || self.target.indexed_orders() == expected);
        let stream = |shop: &Shop| shop.call("DescribeTable", json!({}))["Table"]["StreamSpecification"].take();
        assert_eq!(stream(&self.target), stream(&self.source));
    }
}

/// Returns the table's report.
fn until_following(copy: &mut Running) -> Value {
    copy.until_it_prints("the copy follows", |report| report["tables"][0]["phase"] == "following")["tables"][0].take()
}

#[test]
fn a_copy_that_was_killed_in_its_scan_resumes_after_an_upgrade_and_ends_equal() {
    let new = Path::new(dynamo());
    let ends = Move::prepare();
    ends.leave_half_done();
    ends.source.roll_to(new);
    ends.target.roll_to(new);

    let mut follower = ends.copy(new, "--follow");
    let report = until_following(&mut follower);
    // A new scan would not count the deleted item. Without the waiting keys, the comparison would find differences.
    assert_eq!(report["scanned"], ITEMS, "{report}");
    assert_eq!(report["unexplained"], 0, "{report}");
    assert_eq!(report["items"], ITEMS - 1, "{report}");
    ends.finish();
    follower.ends(0, "");
}

#[test]
fn a_copy_that_was_killed_in_its_scan_is_finished_between_nodes_of_the_release() {
    let ends = Move::prepare();
    ends.leave_half_done();
    ends.finish();
}

#[test]
fn finish_takes_over_from_a_running_copy_of_the_release_whose_source_is_not_upgraded() {
    let ends = Move::prepare();
    ends.target.roll_to(Path::new(dynamo()));
    let mut follower = ends.copy(&released::program(), "--follow");
    until_following(&mut follower);
    ends.source.delete("order-0");
    ends.finish();
    follower.ends(0, "");
}
