//! `dynamo load` and `dynamo verify` with files as people have them.

use std::process::Output;

use dynamo_test_cluster::cluster::Cluster;
use serde_json::Value;

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

/// Loads or verifies. Returns the exit code, the summary, and the messages.
fn records(cluster: &Cluster, line: &str, input: &[u8]) -> (i32, Value, String) {
    let args: Vec<&str> = line.split(' ').chain(["-o", "json"]).collect();
    let Output { status, stdout, stderr } = cluster.run_with(&args, Some(input));
    let summary = serde_json::from_slice(&stdout).unwrap_or_else(|_| panic!("{line}: {}", text(&stderr)));
    (status.code().unwrap(), summary, text(&stderr))
}

fn counts(summary: &Value) -> [u64; 3] {
    ["records", "failures", "siblings"].map(|name| summary[name].as_u64().unwrap())
}

fn utf16(text: &str) -> Vec<u8> {
    format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect()
}

#[test]
fn one_file_is_the_same_however_it_was_saved() {
    let cluster = Cluster::start(1, &[]);
    let rows = [r#"{"id":"Zoë","n":1e400}"#, r#"{"id":2,"text":"cut \ud83d"}"#, r#"{"id":"c","x":{"y":[]}}"#];
    let plain = rows.join("\n") + "\n";
    let saved: [(&str, Vec<u8>); 7] = [
        ("plain", plain.clone().into()),
        ("windows", plain.replace('\n', "\r\n").into()),
        ("marked", format!("\u{feff}{plain}").into()),
        ("powershell", utf16(&plain.replace('\n', "\r\n"))),
        ("unended", plain.trim_end().into()),
        ("array", format!("[{}]", rows.join(",")).into()),
        ("tidy-array", format!("[\r\n  {}\r\n]\r\n", rows.join(",\r\n  ")).into()),
    ];
    for (bucket, file) in &saved {
        cluster.ok(&["bucket", "create", bucket]);
        let (code, summary, said) = records(&cluster, &format!("load - --key-field id --bucket {bucket}"), file);
        assert_eq!((code, counts(&summary)), (0, [3, 0, 0]), "{bucket}: {said}");
        for (key, row) in [("Zoë", rows[0]), ("2", rows[1]), ("c", rows[2])] {
            assert_eq!(cluster.ok(&["get", key, "--bucket", bucket, "--raw"]), row, "{bucket}");
        }
    }
    for (name, file) in &saved {
        let (code, summary, said) = records(&cluster, "verify - --key-field id --bucket plain", file);
        assert_eq!((code, counts(&summary)), (0, [3, 0, 0]), "{name}: {said}");
    }
    // Versions before 0.2 stored lines of Windows files like this.
    cluster.ok(&["put", "old", "{\"id\":\"old\"}\r"]);
    assert_eq!(records(&cluster, "verify - --key-field id", b"{\"id\":\"old\"}\r\n").0, 0);
}

#[test]
fn a_file_of_which_nothing_can_be_loaded_is_refused_in_one_sentence() {
    let cluster = Cluster::start(1, &[]);
    let many = "{\"id\":1,\"name\":\"x\"}\n".repeat(20_000);
    for (file, says) in [
        (many.as_bytes(), "lacks the field \"idd\""),
        (b"idd,name\n1,x\n2,y\n", "begins with `idd,name`"),
        (b"[{\"id\":1},{\"id\":2}]", "lacks the field \"idd\""),
    ] {
        let (code, summary, said) = records(&cluster, "load - --key-field idd", file);
        assert_eq!((code, summary["records"].as_u64()), (1, Some(0)), "{said}");
        assert!(said.contains(says) && said.lines().count() == 1, "{said}");
        let (code, _, said) = records(&cluster, "verify - --key-field idd", file);
        assert!(code == 1 && said.contains(says) && said.lines().count() == 1, "{said}");
    }
    let gzip = cluster.run_with(&["load", "-", "--key-field", "id"], Some(b"\x1F\x8B\x08\0\0\0\0\0"));
    assert!(!gzip.status.success() && text(&gzip.stderr).contains("not UTF-8"), "{}", text(&gzip.stderr));
    assert_eq!(cluster.json(&["status"])["nodes"][0]["keys"], 0);
}

#[test]
fn a_newer_version_of_a_file_becomes_siblings_or_replaces_the_older_one() {
    let cluster = Cluster::start(1, &[]);
    let load = |line: &str, n: u32| {
        let file = format!("{{\"id\":\"a\",\"n\":{n}}}\n{{\"id\":\"b\",\"n\":0}}\n");
        records(&cluster, &format!("load - --key-field id{line}"), file.as_bytes())
    };
    assert_eq!(counts(&load("", 1).1), [2, 0, 0]);
    let (code, summary, said) = load("", 2);
    // The unchanged line adds an equal value, which readers do not see as a sibling.
    assert_eq!((code, counts(&summary)), (0, [2, 0, 1]));
    assert!(said.contains("--replace"), "{said}");
    assert_eq!(cluster.json(&["get", "a"])["values"].as_array().unwrap().len(), 2);
    let (_, summary, said) = load(" --replace", 3);
    assert_eq!((counts(&summary), said.as_str()), ([2, 0, 0], ""));
    assert_eq!(cluster.ok(&["get", "a", "--raw"]), r#"{"id":"a","n":3}"#);
}

#[test]
fn a_heartbeat_is_taken_for_ever_and_a_key_that_was_deleted_has_no_siblings() {
    let cluster = Cluster::start(1, &["--set", "limits.siblings_max=3"]);
    for _ in 0..6 {
        assert_eq!(cluster.json(&["put", "beat", "alive"])["siblings"], 1);
    }
    cluster.ok(&["delete", "beat"]);
    let put = cluster.run(&["put", "beat", "again"]);
    assert!(put.status.success() && put.stderr.is_empty(), "{}", text(&put.stderr));
    for value in ["2", "3"] {
        cluster.ok(&["put", "beat", value]);
    }
    assert_eq!(cluster.run(&["put", "beat", "4"]).status.code(), Some(3));
}
