//! The released formats. If one of these tests fails, stored data or a cluster in an upgrade would break.

use bytes::Bytes;
use dynamo_dynamodb_server::evaluate;
use dynamo_item::{
    Action, Decision, Item, Key, LogPosition, Mutation, TableId,
    codec::Codec,
    log::{self, Change, Copying, Cursor, Cursors, Entry, Head},
    stream::{Chunk, Event, Record, ShardState},
    transaction::{Attempt, Decided, Lock, Pending, Reason, Verdict},
};

use crate::support::*;

fn bytes(hex: &str) -> Bytes {
    let digits: String = hex.split_whitespace().collect();
    (0..digits.len()).step_by(2).map(|at| u8::from_str_radix(&digits[at..at + 2], 16).unwrap()).collect()
}

pub fn last_program(node: &Node) -> (Key, Bytes) {
    match node.state().requests.pop().unwrap().action {
        Action::Write { key, mutation: Mutation::Program(program) } => (key, program),
        other => panic!("{other:?}"),
    }
}

#[test]
fn an_item_and_its_keys_have_these_bytes() {
    let node = Node::with_table("B");
    node.put(json!({
        "p": {"S": "é"}, "s": {"B": "AP8="}, "i": {"B": "AQAC"}, "z": {"S": "x".repeat(130)},
        "a": {"L": [{"BOOL": true}, {"NULL": true}, {"M": {"k": {"N": "0"}}}]},
        "b": {"SS": ["y", "x"]}, "c": {"NS": ["1", "-1"]}, "d": {"BS": [""]},
    }));
    let (key, program) = last_program(&node);
    let Decision::Put { value, index_keys } = evaluate(&program, None).decision else { panic!() };
    let expected = "01  0161 090c 040101 0500 0a05 016b 020102  0162 0606 010178 010179
        0163 070b 0204017df4ff 020303820b  0164 0802 0300  0169 0303010002  0170 0102c3a9  0173 030200ff  017a 018201";
    assert_eq!(value, bytes(&(expected.to_owned() + &"78".repeat(130))));
    assert_eq!(key, Key { partition_key: bytes("c3a9"), sort_key: bytes("00ff") });
    assert_eq!((index_keys[0].index, &index_keys[0].order), (0, &bytes("01 00ff 02 0000 00ff")));
}

#[test]
fn numbers_have_these_bytes() {
    let node = Node::with_table("N");
    let largest = (format!("{}E88", "9".repeat(38)), format!("03 ff {}", "64".repeat(19)));
    for (number, hex) in [
        ("-0.0", "02"),
        ("1", "03 82 0b"),
        ("0123.450", "03 84 0d 23 33"),
        ("-123.45", "01 7b f2 dc cc ff"),
        ("1e-130", "03 00 0b"),
        (&largest.0, &largest.1),
    ] {
        node.put(json!({"p": {"S": "a"}, "s": {"N": number}}));
        assert_eq!(last_program(&node).0.sort_key, bytes(hex), "{number}");
    }
}

#[test]
fn a_program_and_its_answer_have_these_bytes() {
    let node = Node::with_table("N");
    let update = json!({
        "Key": key("a", 0), "ConditionExpression": "attribute_not_exists(l[2])", "UpdateExpression": "SET n = :n + :n",
        "ExpressionAttributeValues": {":n": {"N": "1"}}, "ReturnValues": "UPDATED_NEW",
    });
    node.ok("UpdateItem", update);
    let expected = "01  00000001 01 0a 00000001 01 00000002 01 00000001 6c 02 00000002  05 00 00
        00000001 00000004 62795f69 00000001 69 02 01 00000004
            00000001 01 00000001 69  00000001 01 00000001 70  00000001 01 00000001 73  00000001 01 00000005 73686f776e
        03 0000000b 01 0170 010161 0173 020102  00000001 02
        00000001 00000001 01 00000001 6e  01 00000003 02 02 00000003 03820b 02 02 00000003 03820b 03";
    // Limits need the units of each write. A condition makes it version 3, which ends with the global indexes.
    let sent = format!("03{} 00000000", expected[2..].replace("05 00 00", "05 00 01"));
    assert_eq!(last_program(&node).1, bytes(&sent));
    assert_eq!(evaluate(&bytes(expected), None).response, bytes("01 01 00000008 01 016e 0203038215 00000000"));
}

#[test]
fn a_definition_has_these_fields_and_a_node_refuses_others() {
    let node = Node::with_table("N");
    let (place, mut entries) = node.state().items.pop_first().unwrap();
    assert_eq!(place.1, TableId::CATALOG);
    let entry = entries.get_mut(&Key { partition_key: "tables".into(), sort_key: "things".into() }).unwrap();
    let expected = parsed(
        r#"{"id": 2305843009213693952, "created_ms": 1800000000000, "deleting": false,
        "attributes": [["p", "S"], ["s", "N"], ["i", "N"]], "partition_key": "p", "sort_key": "s",
        "indexes": [{"name": "by_i", "sort_key": "i", "projected": ["shown"]}],
        "ttl_attribute": null, "deletion_protection": false, "tags": {},
        "billing": {"provisioned": null, "on_demand": [null, null], "warm": [null, null], "class": null}}"#,
    );
    assert_eq!(serde_json::from_slice::<Json>(&entry.value).unwrap(), expected);
    entry.value = with(expected, json!({"novelty": []})).to_string().into();
    node.state().items.insert(place, entries);
    node.peer().refuses("PutItem", json!({"Item": key("a", 1)}), "upgrade all nodes");
}

#[test]
fn the_later_settings_are_stored_under_billing() {
    let mut node = Node::with_table("N");
    node.api.declared.volumes_encrypted = true;
    let stored = || {
        let entry = node.state().items.values().next().unwrap().values().next().unwrap().value.clone();
        serde_json::from_slice::<Json>(&entry).unwrap()
    };
    let mut expected = stored();
    let units = json!({"ReadCapacityUnits": 1, "WriteCapacityUnits": 1});
    node.ok("UpdateTable", json!({"BillingMode": "PROVISIONED", "ProvisionedThroughput": units}));
    node.ok("UpdateTable", json!({"BillingMode": "PAY_PER_REQUEST", "SSESpecification": {"Enabled": true}}));
    expected["billing"]["on_demand_since_ms"] = expected["created_ms"].clone();
    expected["billing"]["encryption"] = json!({"kms_key": null});
    assert_eq!(stored(), expected);
}

#[test]
fn newer_formats_are_left_alone_but_a_plain_put_does_not_read_the_item() {
    let node = Node::with_table("N");
    let newer = Item::new(LogPosition::default(), bytes("02"));
    node.put(key("a", 1));
    let plain = last_program(&node).1;
    assert_eq!(evaluate(&plain, Some(&newer)), evaluate(&plain, None));
    node.ok("UpdateItem", json!({"Key": key("a", 1)}));
    for program in [last_program(&node).1, [&[2], &plain[1..]].concat().into(), Bytes::new()] {
        let evaluated = evaluate(&program, Some(&newer));
        assert_eq!((evaluated.decision, evaluated.response), (Decision::Refuse, bytes("04")));
    }
}

#[test]
fn an_entry_of_a_global_index_has_this_key() {
    use crate::global_indexes::{attributes, index};
    let node = Node::empty();
    let keys = index("", "p", "q", "ALL")["KeySchema"].take();
    let indexes = [index("by_g", "a b", "c", "ALL")];
    let table = json!({"KeySchema": keys, "GlobalSecondaryIndexes": indexes, "BillingMode": "PAY_PER_REQUEST"});
    node.ok("CreateTable", with(table, json!({"AttributeDefinitions": attributes("p q a b c")})));
    node.put(json!({"p": {"S": "P"}, "q": {"S": "Q"}, "a": {"S": "A\u{0}"}, "b": {"S": "B"}, "c": {"S": "C"}}));
    node.ok("Scan", json!({"IndexName": "by_g"}));
    let key = Key { partition_key: bytes("41 00ff 0000 42 0000"), sort_key: bytes("43 0000 50 0000 51 0000") };
    assert!(node.state().items.values().any(|items| items.contains_key(&key)));
}

#[test]
fn the_records_of_a_log_have_these_bytes() {
    let consumer = TableId(7);
    let key = || Key { partition_key: "p".into(), sort_key: "s".into() };
    let cursor = |copying| Cursor { consumer, position: 2, copying };
    let list = vec![cursor(Copying::After(Some(key()))), cursor(Copying::Ended(3))];
    let id = "0000000000000007";
    let key_hex = "00000001 70 00000001 73";
    let change =
        Change { key: key(), old: None, new: Some("v".into()), time_us: 9, is_expiry: true, write_timestamp: None };
    let without_time = Entry::decode(bytes(&format!("01 {key_hex} 00 01 00000001 76")));
    assert_eq!(without_time, Some(Entry::Changed(Change { time_us: 0, is_expiry: false, ..change.clone() })));
    assert_eq!(Head::decode(bytes("0000000000000005 01")), Some(Head { last: 5, is_on: true, clock_us: 0 }));
    for (record, hex) in [
        (Head { last: 5, is_on: true, clock_us: 9 }.encode(), "0000000000000005 01 0000000000000009".to_owned()),
        (
            Cursors { trimmed: 1, is_new: false, list }.encode(),
            format!(
                "0000000000000001 00 00000002  {id} 0000000000000002 01 01 {key_hex}
                {id} 0000000000000002 02 0000000000000003"
            ),
        ),
        (Entry::Changed(change.clone()).encode(), format!("01 {key_hex} 00 01 00000001 76 0000000000000009 01")),
        (
            ShardState { last: 5, trimmed: 1, bytes: 2, time_us: 9, is_closed: true, sources: vec![(3, 4)] }.encode(),
            "0000000000000005 0000000000000001 0000000000000002 0000000000000009 01 00000001 0003 0000000000000004"
                .into(),
        ),
        (Chunk { time_us: 9, records: vec!["r".into()] }.encode(), "0000000000000009 00000001 00000001 72".into()),
        (
            Record { event: Event::Expire, time_us: 9, key: key(), old: Some("v".into()), new: None }.encode(),
            format!("04 0000000000000009 {key_hex} 01 00000001 76 00"),
        ),
        (
            Entry::Copied { consumer, key: key(), value: None, suspect: Some(key()) }.encode(),
            format!("02 {id} {key_hex} 00 01 {key_hex}"),
        ),
        (Entry::Listed { consumer, keys: vec![key()] }.encode(), format!("03 {id} 00000001 {key_hex}")),
    ] {
        assert_eq!(record, bytes(&hex));
    }
    let place = Key { partition_key: bytes("0000000000000001"), sort_key: bytes("0000000000000102") };
    assert_eq!(log::entry_key(258), place);
}

#[test]
fn locks_and_decisions_have_these_bytes() {
    let attempt = || Attempt { name: "t".into(), id: 1, began_ms: 2, request_hash: 3 };
    let attempt_hex = "00000001 74 0000000000000001 0000000000000002 00000000000000000000000000000003";
    let put = Pending::Put { value: "v".into(), index_keys: Vec::new() };
    for (pending, hex) in [(Pending::Keep, "01"), (Pending::Delete, "02"), (put, "03 00000001 76 00000000")] {
        let lock = Lock { table: TableId(7), attempt: attempt(), pending, time_us: 9 };
        assert_eq!(lock.encode(), bytes(&format!("0000000000000007 {attempt_hex} {hex} 0000000000000009")));
        let without_time = Lock::decode(bytes(&format!("0000000000000007 {attempt_hex} {hex}")));
        assert_eq!(without_time, Some(Lock { time_us: 0, ..lock }));
    }
    let reasons = vec![Reason::None, Reason::Conflict, Reason::Refused("a".into())];
    for (verdict, hex) in [
        (Verdict::Commit(vec![(9, LogPosition::default())]), format!("01 00000001 0009 {}", "00".repeat(24))),
        (Verdict::Abort(reasons), "02 00000003 01 02 03 00000001 61".to_owned()),
    ] {
        let decided = Decided { attempt: attempt(), verdict, time_us: 9 };
        assert_eq!(decided.encode(), bytes(&format!("{attempt_hex} {hex} 0000000000000009")));
        assert_eq!(Decided::decode(bytes(&format!("{attempt_hex} {hex}"))), Some(Decided { time_us: 0, ..decided }));
    }
}
