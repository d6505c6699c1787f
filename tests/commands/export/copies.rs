//! Copies between clusters and buckets.

use serde_json::json;

use super::{Shell, line, numbered, records};

#[test]
fn a_pipe_copies_buckets_of_each_mode_into_a_cluster_of_another_shape() {
    let from = Shell::new(4, "16");
    let to = Shell::new(3, "8");
    let odd = [
        line("empty", ""),
        line("line\r\nend \"\\\0", "Zoë\u{2028}\u{feff}😀\r"),
        line("looks binary", r#"{"base64":"/w=="}"#),
        line(&"k".repeat(1024), &"v".repeat(1 << 20)),
        format!("{}\n", json!({ "key": { "base64": "/wA=" }, "values": [{ "base64": "gP8A" }] })),
    ];
    let file = odd.concat() + &numbered(600, 64);
    from.write("in", &file);
    let buckets = [("carts", "-r 1 -w 3 --strict"), ("last", "--mode last-write-wins"), ("ledger", "--mode table")];
    for (bucket, flags) in buckets {
        from.ok(&format!("dynamo bucket create {bucket} {flags} && dynamo import in --bucket {bucket}"));
        from.ok(&format!("dynamo put --bucket {bucket} gone x && dynamo delete --bucket {bucket} gone"));
        assert!(from.records(bucket) == records(&file), "{bucket}");
    }
    from.ok("dynamo put --bucket carts two tea && dynamo put --bucket carts two milk");
    from.cluster.kill(from.cluster.described()["nodes"][3]["id"].as_str().unwrap());

    for (bucket, _) in buckets {
        let copy = format!("dynamo export --bucket {bucket} | dynamo import --endpoint {}", to.cluster.endpoint);
        assert_eq!(from.json(&copy)["created"], true);
        assert_eq!(from.json(&copy)["kept"], 0, "equal values are no conflict");
        assert!(to.records(bucket) == from.records(bucket), "{bucket}");
        let describe = format!("dynamo bucket describe {bucket}");
        assert_eq!(to.json(&describe), from.json(&describe));
        let binary = to.cluster.run(&["get", "--bucket", bucket, "--key-base64", "/wA=", "--raw"]);
        assert_eq!(binary.stdout, b"\x80\xff\0");
    }
    assert_eq!(to.json("dynamo get --bucket carts two")["values"].as_array().unwrap().len(), 2);

    to.ok("dynamo export --bucket ledger --format dynamodb aws && dynamo import aws --bucket again");
    assert!(to.records("again") == records(&file));
    to.fails("dynamo export --bucket carts --format dynamodb aws", 2, "keeps siblings");
    to.fails("dynamo export --table ledger", 2, "use --bucket");

    to.ok("dynamo export --bucket carts carts.jsonl.gz && gzip -t carts.jsonl.gz");
    for bucket in ["last", "ledger"] {
        to.fails(&format!("dynamo import carts.jsonl.gz --bucket {bucket}"), 2, "the key two has 2 siblings");
    }
    assert_eq!(records(&to.ok("dynamo export --bucket carts --prefix k59")).len(), 11);
    assert_eq!(to.json("dynamo import carts.jsonl.gz --bucket some --prefix k59")["keys"], 11);
}

#[test]
fn another_value_is_replaced_only_if_the_user_says_so_and_lines_count_in_their_order() {
    let shell = Shell::new(1, "8");
    shell.write("in", [line("same", "1"), line("other", "file"), line("new", "1")].concat());
    shell.write("twice", String::from_iter((0..1100).map(|at| line(&format!("k{}", at % 200), &at.to_string()))));
    for mode in ["siblings", "last-write-wins", "table"] {
        let command = |words: &str| format!("dynamo {words} --bucket {mode}");
        let values = |key: &str| shell.json(&command(&format!("get {key}")))["values"].clone();
        shell.ok(&format!("dynamo bucket create {mode} --mode {mode}"));
        shell.ok(&format!("{} && {}", command("put same 1"), command("put other cluster")));

        let said = shell.fails(&command("import in"), 1, "line 2: the key other already has another value");
        assert!(said.contains("--winner file"), "{said}");
        assert_eq!(shell.json(&command("import in --winner cluster"))["kept"], 1);
        assert_eq!([values("other"), values("new")], [json!(["cluster"]), json!(["1"])]);
        shell.ok(&command("import in --winner file"));
        assert_eq!(values("other"), json!(["file"]));

        shell.fails(&command("import twice"), 1, "900 lines met another value");
        assert_eq!(values("k7"), json!(["7"]));
        assert_eq!(shell.json(&command("import twice --winner file"))["keys"], 200);
        assert_eq!(values("k7"), json!(["1007"]));
    }
}
