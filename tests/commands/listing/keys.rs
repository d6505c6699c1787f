//! What `list` prints, and what `delete --prefix` deletes.

use dynamo_test_cluster::nodes::Nodes;
use dynamo_test_support::processes::output_of;
use serde_json::json;

use super::{MODES, command, create, ends, fill, listed, ok, run, sorted, typed};

#[test]
fn keys_of_any_bytes_are_listed_and_deleted_by_prefix_in_every_mode() {
    let nodes = Nodes::start(3);
    odd_keys_take_one_line_each(&nodes);
    nothing_is_deleted_without_a_prefix_and_a_yes(&nodes);
    for mode in MODES {
        create(&nodes, mode, mode);
        let doomed = fill(&nodes, mode, "a:", 100);
        let kept = fill(&nodes, mode, "ba:", 50);
        ok(&nodes, &format!("put a:0000 sibling --bucket {mode}"));
        assert_eq!(sorted(&ok(&nodes, &format!("list --bucket {mode} --prefix a:"))), doomed);
        let summary = nodes.json(&["delete", "--prefix", "a:", "--bucket", mode, "--yes"]);
        assert_eq!(summary, Some(json!({ "bucket": mode, "prefix": "a:", "found": 100, "deleted": 100, "left": 0 })));
        assert_eq!(listed(&nodes, mode), kept);
    }
}

fn odd_keys_take_one_line_each(nodes: &Nodes) {
    assert_eq!(nodes.json(&["list"]), Some(json!({ "bucket": "default", "keys": [], "count": 0 })));
    for key in ["two\nlines", "zażółć", "$'quoted'", "--key-base64 /wD+"] {
        ok(nodes, &format!("put {key} v"));
    }
    assert_eq!(listed(nodes, "default"), [r"$'$\'quoted\''", r"$'\xff\x00\xfe'", r"$'two\x0alines'", "zażółć"]);
    let document = nodes.json(&["list"]).unwrap();
    let keys = document["keys"].as_array().unwrap();
    assert!(document["count"] == 4 && keys.contains(&json!("two\nlines")) && keys.contains(&json!({"base64": "/wD+"})));
    assert_eq!(ok(nodes, "list --null --prefix two"), "two\nlines\0");
    ends(&run(nodes, "list --null"), 2, "has a zero byte");
    assert_eq!(ok(nodes, "list --count --prefix /wA --key-base64"), "1");
    assert_eq!(ok(nodes, "delete --prefix /wA --key-base64 --yes"), "deleted 1 key");
    ends(&run(nodes, "list --bucket missing"), 2, "there is no bucket");

    let (_, closed) = std::io::pipe().unwrap();
    ends(&output_of(command(nodes, "list").stdout(closed).spawn().unwrap()), 0, "");
}

fn nothing_is_deleted_without_a_prefix_and_a_yes(nodes: &Nodes) {
    fill(nodes, "default", "k", 7);
    for (flags, why) in [
        ("--prefix= --yes", "the prefix is empty"),
        ("--prefix --yes", "a value is required"),
        ("--prefix k --bucket= --yes", "the bucket's name is empty"),
        ("--prefix k --bucket missing --yes", "there is no bucket"),
        ("--prefix k k0000 --yes", "cannot be used with"),
        ("k0000 --dry-run", "cannot be used with"),
        ("--prefix k --patience 5 --yes", "a unit"),
        ("--prefix k", "Confirm with --yes"),
    ] {
        ends(&run(nodes, &format!("delete {flags}")), 2, why);
    }
    ends(&typed(nodes, "delete --prefix k", "n"), 2, "has 7 keys with the prefix \"k\":\n  k0000\n");
    assert_eq!(ok(nodes, "delete --prefix k --dry-run --yes"), "would delete 7 keys");
    assert_eq!(ok(nodes, "delete k0000"), "deleted k0000");
    assert_eq!(typed(nodes, "delete --prefix k", "y").stdout, b"deleted 6 keys\n");
    assert_eq!(ok(nodes, "delete --prefix k"), "deleted 0 keys");
}
