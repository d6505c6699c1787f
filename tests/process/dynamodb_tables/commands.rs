//! `table`, `sql`, and the commands that take `--table`.

use std::{
    fs::{self, File},
    io::{Read, Write},
    os::unix::fs::PermissionsExt,
};

use dynamo_test_cluster::{
    backups::until,
    cluster::dynamo,
    nodes::Nodes,
    user::{KEY, User},
};
use dynamo_test_support::processes::end_of;
use rustix::pty::{OpenptFlags, grantpt, openpt, ptsname, unlockpt};
use serde_json::json;

use super::{Sandbox, items, prints, shell, user};

#[test]
fn a_table_is_created_used_changed_restored_and_deleted() {
    let sandbox = Sandbox::start(&user(), "");
    let user = &sandbox.user;
    user.ok("table create Orders --partition-key user:S --sort-key n:N --index by_state=state:S --recovery --protect");
    user.ok(r#"put --table Orders ann 1 {"total":12345678901234567890.5,"state":"open"}"#);
    prints(
        user,
        r#"echo '{"user": {"S": "bob"}, "n": {"N": "-2"}, "tags": {"SS": ["a"]}}' | dynamo put --table Orders -"#,
    );
    assert_eq!(
        user.ok("get --table Orders ann 1"),
        "{\"user\":\"ann\",\"n\":1,\"state\":\"open\",\"total\":12345678901234567890.5}\n"
    );
    assert!(user.ok("get --table Orders bob -2 --typed").contains(r#""tags":{"SS":["a"]}"#));
    for (line, code, says) in [
        ("put --table Orders ann 1 {} --if-absent", 4, "exists. Nothing was changed"),
        (r#"put --table Orders ann 1 {"n":2}"#, 2, "another n"),
        (r#"put --table Orders ann 1 {"a":1,"a":2}"#, 2, "comes twice"),
        ("get --table Orders ann", 2, "the key user:S, n:N"),
        ("get --table Orders ann 2", 1, "has no item"),
        ("get --table Others ann", 2, "table list"),
        ("get ann 1 --bucket Orders", 2, "get --table Orders ann 1"),
        ("list --bucket Orders", 2, "sql 'SELECT * FROM \"Orders\"'"),
        ("get ann 1", 2, "needs --table"),
        ("watch --table Orders", 2, "table update Orders --stream"),
        ("table delete Orders --yes", 2, "--no-protect"),
        ("bench --bucket Orders", 2, "bench --table"),
    ] {
        user.start(line).ends(code, says);
    }
    let by_clients_port = user.with("DYNAMO_ENDPOINT", sandbox.announced["endpoint"].as_str().unwrap());
    let listed = by_clients_port.ok("table list");
    assert_eq!(Vec::from_iter(listed.lines().nth(1).unwrap().split_whitespace().take(3)), ["Orders", "active", "2"]);
    assert!(user.ok("status").contains("Cluster sandbox"));

    let latest = || {
        user.json("table describe Orders")["Table"]["PointInTimeRecoverySpecification"]["LatestRestorableDateTime"]
            .as_f64()
    };
    let whole = items(user, "Orders");
    let written = std::time::UNIX_EPOCH.elapsed().unwrap().as_secs_f64();
    until("the archive has both items", || latest().is_some_and(|latest| latest > written));
    let before = latest().unwrap();
    user.ok("delete --table Orders ann 1");
    user.start("delete --table Orders ann 1").ends(1, "nothing to delete");
    assert_eq!(user.json(&format!("table restore Orders --to Before --at {before}"))["items"], 2);
    assert_eq!(items(user, "Before"), whole);
    user.refused("table restore Orders --to Early --at 1500000000", "can be restored from");

    let changed =
        user.ok("table update Orders --no-protect --no-index by_state --index by_n=n:N --stream=keys-only --ttl end");
    assert!(
        ["by_n", "keys only", "end"].iter().all(|fact| changed.contains(fact)) && !changed.contains("by_state"),
        "{changed}"
    );
    assert!(!user.ok("table update Orders --no-stream --no-ttl --no-recovery").contains("keys only"));
    user.refused("table delete Orders", "--yes");
    assert_eq!(user.ok("table delete Orders --yes"), "deleted the table Orders with 1 item\n");
    assert_eq!(user.ok("table list --names"), "Before\n");
}

#[test]
fn an_update_with_a_refused_part_deletes_nothing() {
    let sandbox = Sandbox::start(&user(), "");
    let user = &sandbox.user;
    user.ok("table create Orders --partition-key user:S --index by_state=state:S --stream --ttl end");
    let described = || user.json("table describe Orders");
    let before = described();
    for flags in [
        "--index x=city:S",
        "--index by_state=user:N",
        "--index by_city=city:S,city:S",
        "--no-index by_city",
        "--ttl other --no-stream",
    ] {
        user.start(&format!("table update Orders --no-index by_state {flags}")).ends(2, "othing was changed");
        assert_eq!(described(), before, "{flags}");
    }
    for (flags, key) in [
        ("--no-index by_state --index by_state=city:S", "city:S"),
        ("--no-index by_state --index by_number=city:N", "city:N"),
    ] {
        assert!(user.ok(&format!("table update Orders {flags}")).contains(key));
    }
}

#[test]
fn an_endpoint_may_have_a_path_which_the_signature_covers() {
    const SECRET: &str = "dummy-secret-0123456789";
    let user = user().with_keys(KEY, SECRET);
    user.write("keys/all", format!("[all]\naws_access_key_id = {KEY}\naws_secret_access_key = {SECRET}\nmanage = *\n"));
    let settings = json!({ "dynamodb": { "listen": "$DYNAMODB", "keys_dir": user.path("keys") } });
    let nodes = Nodes::start_with(3, &settings);
    let url = format!("http://{}/team%20a/dynamodb/", nodes.dynamodb_address("node-1"));
    user.ok(&format!("table create Orders --partition-key id:S --dynamodb-endpoint {url}"));
    assert_eq!(user.ok(&format!("table list --names --endpoint {url}")), "Orders\n");
    user.with_keys(KEY, "another-secret-0123456789").refused(&format!("table list --endpoint {url}"), "signature");
    user.refused(&format!("table list --dynamodb-endpoint {url}?a=b"), "no query");
}

#[test]
fn a_table_is_created_as_it_was_asked_for_or_the_command_fails() {
    let nodes = Nodes::start_with(3, &json!({ "dynamodb": { "listen": "$DYNAMODB", "auth": "none" } }));
    let user = user().with("DYNAMO_ENDPOINT", &nodes.endpoint("node-1"));
    let create = "table create Orders --partition-key id:S";
    user.refused(&format!("{create} --recovery"), "is empty and has no recovery");
    user.refused(&format!("{create} --recovery"), "exists, and differs");
    user.refused(&format!("{create} --index by_city=city:S"), "`dynamo table apply` would add the index by_city");
    assert_eq!(user.ok(create), "the table Orders exists\n");
}

#[test]
fn hot_counts_only_the_table_that_it_is_asked_for() {
    let sandbox = Sandbox::start(&user(), "--seed template.yaml");
    let user = &sandbox.user;
    let _loads = [(); 2].map(|()| user.start("bench --table --keys 2 --concurrency 1 --warmup 0 --duration 10m"));
    let busy_tables = || {
        let names = user.ok("table list --names");
        Vec::from_iter(names.lines().filter(|name| name.starts_with("bench-")).map(str::to_owned))
    };
    until("both tables are busy", || busy_tables().iter().filter(|table| items(user, table).len() == 2).count() == 2);
    let table = busy_tables().remove(0);
    until("a write is counted", || {
        let keys = user.json(&format!("hot --table {table} --duration 300ms"))["writes"]["keys"].take();
        assert!(keys.as_array().unwrap().iter().all(|key| key["dataset"] == table), "{keys}");
        keys[0]["key"].as_str().is_some_and(|key| key.starts_with("0000"))
    });
}

#[test]
fn sql_follows_all_pages_and_its_cells_stay_text() {
    let user = user();
    let row = |number| format!("u{number:03},{}\n", "x".repeat(10_000));
    user.write("Users.csv", "id,long\n".to_owned() + &String::from_iter((0..250).map(row)));
    let sandbox = Sandbox::start(&user, "--seed template.yaml --seed Users.csv");
    let user = &sandbox.user;
    assert_eq!(items(user, "Users").len(), 250);
    assert_eq!(
        shell(user, "dynamo sql 'SELECT id FROM Users' --limit 3").ends(0, "there may be more").lines().count(),
        4
    );

    let script =
        "INSERT INTO Users VALUE {'id': 'a;b', 'n': -1, 's': '-1', '=h': '@x\u{1b}[2J', 'z': 'x;=1'}; -- one\n";
    user.write("script.sql", format!("{script}{script}DELETE FROM Users WHERE id = 'a;b'"));
    shell(user, "dynamo sql < script.sql").ends(4, "statement 2 of 3");
    let select = "dynamo sql 'SELECT * FROM Users WHERE id = ?' --value '\"a;b\"'";
    assert_eq!(prints(user, select), "id   =h             n   s     z\na;b  \"@x\\u001b[2J\"  -1  \"-1\"  x;=1\n");
    assert_eq!(
        prints(user, &format!("{select} -o csv")),
        "id:S,\"\"\"=h\"\":S\",n:N,s:S,z:S\n\"a;b\",'@x\u{1b}[2J,-1,'-1,\"x;=1\"\n"
    );
    let all = prints(user, "dynamo sql 'SELECT * FROM Users' -o csv");
    assert_eq!((all.lines().next(), all.lines().count()), (Some(r#"id:S,"""=h"":S",long:S,n:N,s:S,z:S"#), 252));
    shell(user, "dynamo sql 'SELECT * FROM Others'").ends(2, "Others");

    let first = "SELECT n\rFROM Users WHERE id = 'a;b';\r";
    at_the_prompt(
        user,
        &[
            ("sql> ", "SELECT nonsense;\r"),
            ("error: ", ""),
            ("sql> ", "SELECT id FROM Users;\r"),
            ("More? ", "n\r"),
            ("sql> ", &first[..9]),
            ("...> ", &first[9..]),
            ("1 item", ""),
        ],
    );
    at_the_prompt(user, &[("sql> ", "\x1b[A\r"), ("1 item", "")]);
    let history = fs::metadata(user.path(".local/state/dynamo/sql_history")).unwrap();
    assert_eq!(history.permissions().mode() & 0o077, 0);
}

/// Types each text as soon as the terminal shows the one before it, and then `quit`.
fn at_the_prompt(user: &User, turns: &[(&str, &str)]) {
    let terminal = openpt(OpenptFlags::RDWR | OpenptFlags::NOCTTY).unwrap();
    grantpt(&terminal).and_then(|()| unlockpt(&terminal)).unwrap();
    let name = ptsname(&terminal, Vec::new()).unwrap().into_string().unwrap();
    let end = || File::options().read(true).write(true).open(&name).unwrap();
    // A prompt that never shows the text is ended, which ends the read below.
    let mut child = user
        .program("timeout")
        .args(["--foreground", "120", dynamo(), "sql"])
        .stdin(end())
        .stdout(end())
        .stderr(end())
        .spawn()
        .unwrap();
    let mut terminal = File::from(terminal);
    for (awaited, typed) in turns.iter().chain(&[("sql> ", "quit\r")]) {
        let mut shown = Vec::new();
        let mut byte = [0];
        while !shown.ends_with(awaited.as_bytes()) {
            terminal
                .read_exact(&mut byte)
                .unwrap_or_else(|_| panic!("no {awaited:?} in {}", String::from_utf8_lossy(&shown)));
            shown.extend(byte);
        }
        terminal.write_all(typed.as_bytes()).unwrap();
    }
    assert!(end_of(&mut child).success());
}
