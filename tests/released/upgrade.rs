//! Upgrades nodes one by one, and takes some back, while clients write and read. Then this build restores the backups
//! and imports the exports that the release has made on the way.

use std::{
    fs,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
};

use dynamo_test_cluster::{
    cluster::dynamo,
    nodes::{Nodes, zone},
    tables,
};
use serde_json::{Value, json};

use super::{
    load::Load,
    released,
    sample::{self, Api, Caller},
};

/// Hands over, stops the node, and starts it with another program, as an operator or an administrator would.
fn restart_as(nodes: &Nodes, name: &str, program: &Path) {
    // The command uses all its time here, because some clients keep to their node.
    assert!(nodes.run_beside(name, &["prestop", "--seconds", "1"]).status.success());
    assert!(nodes.terminate(name).0.success());
    nodes.set_program(name, program);
    nodes.restart(name);
    let other = if name == "node-1" { "node-2" } else { "node-1" };
    nodes.until("it is up for the others", || {
        let status = nodes.json(&["status", "--endpoint", &nodes.endpoint(other)]);
        let rows = status.map(|status| status["nodes"].as_array().unwrap().clone()).unwrap_or_default();
        rows.iter().any(|row| row["id"] == name && row["state"] == "up")
    });
    tables::until_caught_up(nodes);
}

/// The release refuses a node's converted disk, and this build starts on it again.
fn is_refused_by(nodes: &Nodes, name: &str, release: &Path) {
    assert!(nodes.terminate(name).0.success());
    nodes.set_program(name, release);
    let log = nodes.refuses_to_start(name);
    assert!(log.contains("has format 4, and this program knows formats up to 3"), "{log}");
    nodes.set_program(name, Path::new(dynamo()));
    nodes.restart(name);
    assert!(!nodes.log(name).contains("goes on as a new disk"), "{}", nodes.log(name));
    tables::until_caught_up(nodes);
}

/// This build, with a conversion that takes as long as that of a large store: longer than peers wait for a leader.
fn converting_slowly(dir: &Path) -> PathBuf {
    let (program, library) = (dir.join("dynamo"), dynamo_test_support::file_operations::library(dir));
    let variables = format!("LD_PRELOAD='{}' FILES_IN=/ FILES_SLOW=/engine/large-values", library.display());
    fs::write(&program, format!("#!/bin/sh\n{variables} exec '{}' \"$@\"\n", dynamo())).unwrap();
    fs::set_permissions(&program, fs::Permissions::from_mode(0o755)).unwrap();
    program
}

#[test]
fn nodes_are_upgraded_one_by_one_and_taken_back_under_load_and_nothing_fails_or_is_lost() {
    let Some(old) = released("an upgrade under load") else { return };
    let files = tempfile::tempdir().unwrap();
    let (old, new) = (old.as_path(), &*converting_slowly(files.path()));
    // Writes that a converting node coordinates wait for its store. They get the usual time beside those three seconds.
    let settings = json!({ "dynamodb": { "listen": "$DYNAMODB", "auth": "none" }, "timeouts": { "request_ms": 8000 } });
    let nodes = Nodes::start_as(old, 4, &settings, None);
    let urls = nodes.names().iter().map(|name| format!("http://{}", nodes.dynamodb_address(name))).collect();
    let api = Api { urls, trust: None };
    let caller = |program| Caller { program, endpoints: nodes.endpoints(), dir: files.path().to_owned() };
    let (release, build) = (caller(old), caller(Path::new(dynamo())));
    tables::create(&nodes);
    sample::write(&release, &api);
    release.ok("backup create --to backups --id before");
    let load = Load::start(&nodes, old, api.clone());
    let take = |steps: &[(&str, &Path)]| {
        for (name, program) in steps {
            restart_as(&nodes, name, program);
            load.go_on(&nodes);
        }
    };

    // The second node goes back while some nodes are new and some are old.
    take(&[("node-1", new), ("node-2", new), ("node-2", old), ("node-3", new)]);
    release.ok("put added meanwhile --bucket carts");
    release.ok("backup create --to backups --id mixed");
    sample::export(&release);
    let refusal = api.try_call(0, "CreateTable", &indexed_table()).unwrap_err();
    assert!(refusal.contains("ValidationException") && refusal.contains("upgrade node-2, node-4 first"), "{refusal}");
    let delete = json!({ "Delete": { "TableName": "Music", "Key": { "Artist": { "S": "a" }, "Song": { "S": "b" } } } });
    let refusal = api.try_call(0, "TransactWriteItems", &json!({ "TransactItems": [delete] })).unwrap_err();
    assert!(refusal.contains("upgrade node-2, node-4 first"), "{refusal}");
    // Statements become requests that the release knows, unless they form a transaction.
    let delete = json!({ "Statement": "DELETE FROM Music WHERE Artist = 'a' AND Song = 'b'" });
    assert_eq!(api.try_call(0, "ExecuteStatement", &delete).unwrap(), json!({ "Items": [] }));
    let refusal = api.try_call(0, "ExecuteTransaction", &json!({ "TransactStatements": [delete] })).unwrap_err();
    assert!(refusal.contains("upgrade node-2, node-4 first"), "{refusal}");
    let refused = nodes.run(&["bucket", "create", "maps", "--mode", "map"]);
    assert!(String::from_utf8_lossy(&refused.stderr).contains("counters: nothing was created; upgrade"), "{refused:?}");
    release.ok("cart add carol book");
    // Each node has run this build after these steps, but never all at once. So no disk is converted.
    take(&[("node-2", new), ("node-1", old), ("node-4", new)]);
    sample::check(&release, &api);
    let formats = || nodes.names().iter().map(|name| nodes.storage_format(name)).collect::<Vec<_>>();
    assert_eq!(formats(), [3; 4]);
    // The last upgrade converts all disks, while the clients go on.
    take(&[("node-1", new)]);
    let is_converted = |name: &String| nodes.log(name).contains("the store compresses its files");
    nodes.until("each disk is converted", || nodes.names().iter().all(is_converted));
    assert_eq!(formats(), [4; 4]);
    load.go_on(&nodes);
    load.end(&nodes);
    sample::check(&release, &api);
    is_refused_by(&nodes, "node-2", old);

    // This backup shares the objects of the release's.
    build.ok("backup create --to backups --id after");
    build.ok("backup verify backups");
    for backup in ["before", "mixed", "after"] {
        sample::restore(&build, &api, backup);
        let added = build.run(&format!("get added --bucket carts-{backup}"));
        assert_eq!(added.status.code(), Some(i32::from(backup == "before")), "{backup}: {added:?}");
    }
    sample::import(&build, &api);

    // A node of the release can still join, and gets its share from the new nodes.
    nodes.add_as(old, "node-5", &zone(5));
    nodes.change_to(&["node-1", "node-2", "node-3", "node-4", "node-5"]);
    tables::until_caught_up(&nodes);
    sample::check(&build, &api);
    assert_eq!(nodes.storage_format("node-5"), 3);

    // The first global index waits for that node, and then keeps the release out.
    assert!(api.try_call(0, "CreateTable", &indexed_table()).unwrap_err().contains("upgrade node-5 first"));
    restart_as(&nodes, "node-5", new);
    nodes.until("the index is created", || api.try_call(0, "CreateTable", &indexed_table()).is_ok());
    nodes.until("its disk is converted", || nodes.storage_format("node-5") == 4);
    sample::check(&build, &api);
    nodes.add_as(old, "node-6", &zone(6));
    nodes.until("the join is refused", || {
        let output = nodes.run(&["node", "join", "node-6", "--yes"]);
        assert!(!output.status.success(), "{output:?}");
        String::from_utf8_lossy(&output.stderr).contains("node-6 runs a release without global indexes")
    });
    nodes.until("the first map is created", || build.run("bucket create maps --mode map").status.success());
    let output = nodes.run(&["node", "join", "node-6", "--yes"]);
    assert!(String::from_utf8_lossy(&output.stderr).contains("node-6 runs a release without sets"), "{output:?}");
    nodes.kill("node-6");

    // The release keeps its carts, and misreads no map.
    build.ok("cart add carol pen");
    assert_eq!(release.ok("cart show carol").trim(), "carol: book, pen");
    build.ok("cart add carol lamp --bucket maps");
    build.ok("backup create --to with-maps --bucket maps");
    for (line, says) in [("cart add carol pen --bucket maps", "the mode map"), ("backup verify with-maps", "format 2")]
    {
        let refused = release.run(line);
        assert!(String::from_utf8_lossy(&refused.stderr).contains(says), "{refused:?}");
    }

    // The release takes no copy of that table.
    build.ok("export --table Indexed indexed.jsonl");
    let refused = release.run("import indexed.jsonl --table Copied");
    assert!(
        String::from_utf8_lossy(&refused.stderr).contains("global secondary indexes are not supported"),
        "{refused:?}"
    );
    assert!(!refused.status.success());
}

fn indexed_table() -> Value {
    let keys = json!([{ "AttributeName": "k", "KeyType": "HASH" }]);
    let index = json!({ "IndexName": "keys", "KeySchema": keys, "Projection": { "ProjectionType": "ALL" } });
    json!({
        "TableName": "Indexed",
        "BillingMode": "PAY_PER_REQUEST",
        "AttributeDefinitions": [{ "AttributeName": "k", "AttributeType": "S" }],
        "KeySchema": keys,
        "GlobalSecondaryIndexes": [index],
    })
}
