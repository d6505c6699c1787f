//! PartiQL: what statements read and write, alone, in batches and in transactions.

use dynamo_dynamodb_server::Operation;
use dynamo_item::{Action, Error};
use dynamo_test_long::long;
use proptest::prelude::*;

use crate::{
    global_indexes::{indexed, item, table},
    support::*,
};

const ONE: &str = "ExecuteStatement";
const BATCH: &str = "BatchExecuteStatement";
const TOGETHER: &str = "ExecuteTransaction";

pub fn statement(text: &str) -> Json {
    json!({"Statement": text})
}

fn several(texts: &[&str]) -> Json {
    json!({"Statements": Json::from_iter(texts.iter().map(|text| statement(text)))})
}

fn together(texts: &[&str]) -> Json {
    json!({"TransactStatements": several(texts)["Statements"]})
}

#[track_caller]
fn run(node: &Node, text: &str) -> Json {
    node.ok(ONE, statement(text))["Items"].take()
}

/// The keys of all pages, such as `a1 a2`. Each page comes from another node.
fn found(node: &Node, text: &str, limit: usize) -> String {
    let mut request = with(statement(text), json!({"Limit": limit}));
    let mut keys = Vec::new();
    loop {
        let mut page = node.peer().ok(ONE, request.clone());
        let name = |item: &Json| format!("{}{}", item["p"]["S"].as_str().unwrap(), item["s"]["N"].as_str().unwrap());
        keys.extend(page["Items"].as_array().unwrap().iter().map(name));
        request["NextToken"] = page["NextToken"].take();
        if request["NextToken"].is_null() {
            return keys.join(" ");
        }
    }
}

/// `a0` to `c3`, where `i` is 9 less `s`.
fn grid() -> Node {
    let node = Node::with_table("N");
    for (name, sort) in ["a", "b", "c"].into_iter().flat_map(|name| (0..4).map(move |sort| (name, sort))) {
        run(&node, &format!("INSERT INTO things VALUE {{'p': '{name}', 's': {sort}, 'i': {}}}", 9 - sort));
    }
    node
}

fn codes(response: &Json) -> Vec<&str> {
    response["Responses"]
        .as_array()
        .unwrap()
        .iter()
        .map(|value| value["Error"]["Code"].as_str().unwrap_or("ok"))
        .collect()
}

#[test]
fn an_insert_stores_each_kind_of_value_and_never_replaces_an_item() {
    let node = Node::with_table("N");
    let text = "insert into \"things\" value { -- a comment
        's': -1.50e1, 'p': 'it''s', /* another */
        'l': [TRUE, null, ?, {'z': .5, ?: []}], 'ns': <<2, +1>>, 'bs': <<?>>};";
    let parameters = json!({"Parameters": [{"M": {}}, {"S": "k"}, {"B": "AP8="}]});
    assert_eq!(node.ok(ONE, with(statement(text), parameters.clone())), json!({"Items": []}));
    let inner = json!({"M": {"k": {"L": []}, "z": {"N": "0.5"}}});
    let expected = json!({
        "p": {"S": "it's"}, "s": {"N": "-15"}, "l": {"L": [{"BOOL": true}, {"NULL": true}, {"M": {}}, inner]},
        "ns": {"NS": ["1", "2"]}, "bs": {"BS": ["AP8="]},
    });
    assert_eq!(run(&node, "SELECT * FROM things"), json!([expected]));
    node.refuses(ONE, with(statement(text), parameters), "DuplicateItemException");
    let columns = json!([{"z": {"N": "0.5"}, "l[0]": {"BOOL": true}, "s": {"N": "-15"}}]);
    assert_eq!(run(&node, "SELECT l[3].z, l[0], \"s\", nothing FROM things"), columns);
}

#[test]
fn an_update_needs_its_item_and_a_deletion_does_not() {
    let node = grid();
    let key = "WHERE p = 'a' AND s = 1";
    run(&node, &format!("UPDATE things SET l = [1], tags = <<'x', 'y'>> SET old = i, gone = 1 {key}"));
    let changes = "SET i = i + 2, l = list_append(l, [2]) REMOVE gone SET tags = set_delete(tags, <<'x'>>)";
    assert_eq!(
        run(&node, &format!("UPDATE things {changes} {key} AND old = 8 RETURNING MODIFIED NEW *")),
        json!([{"i": {"N": "10"}, "l": {"L": [{"N": "1"}, {"N": "2"}]}, "tags": {"SS": ["y"]}}])
    );
    assert_eq!(found(&node, "SELECT * FROM things.by_i WHERE p = 'a' AND i > 8", 9), "a0 a1");
    let on_failure = json!({"ReturnValuesOnConditionCheckFailure": "ALL_OLD"});
    let unmet = with(statement(&format!("DELETE FROM things {key} AND i = 0")), on_failure);
    let error = node.refuses(ONE, unmet.clone(), "ConditionalCheckFailedException");
    let item = parsed(str::from_utf8(&error.to_json()).unwrap())["Item"].take();
    assert_eq!(run(&node, &format!("DELETE FROM things {key} RETURNING ALL OLD *")), json!([item]));
    node.ok(ONE, unmet);
    node.refuses(ONE, statement(&format!("UPDATE things SET i = 1 {key}")), "ConditionalCheckFailedException");
    assert_eq!(run(&node, &format!("SELECT * FROM things {key}")), json!([]));
}

#[test]
fn a_select_with_its_partition_keys_makes_no_scan_and_pages_in_its_order() {
    let node = grid();
    node.state().requests.clear();
    for (rest, expected) in [
        (" WHERE p IN ['c', 'a'] AND s BETWEEN 1 AND 2", "a1 a2 c1 c2"),
        (" WHERE 'b' = p AND 1 < s ORDER BY s DESC", "b3 b2"),
        (" WHERE p IN ('a', 'b') AND s IN [3, 0] ORDER BY p DESC, s", "b0 b3 a0 a3"),
        (" WHERE (p = 'a' AND s < 1) OR (p = 'a' AND s > 2) OR (p = 'c' AND i = 7)", "a0 a3 c2"),
        (" WHERE p = 'a' AND (s > 0 AND s < 3 OR s >= 2)", "a1 a2 a3"),
        (" WHERE p = 'a' AND s NOT IN [1, 2] AND x IS MISSING AND i IS NOT NULL AND x <> 1", "a0 a3"),
        (".by_i WHERE p IN ['a', 'b'] AND i <= 7", "a3 a2 b3 b2"),
    ] {
        for limit in [1, 2, 100] {
            assert_eq!(found(&node, &format!("SELECT * FROM things{rest}"), limit), expected, "{rest}");
        }
    }
    assert!(!node.state().requests.iter().any(|request| matches!(request.action, Action::Scan { .. } | Action::Count)));
    let narrow = "SELECT s FROM things WHERE p IN ['a', 'b'] AND s >= 0 AND s <= 9 AND s < 1 ORDER BY p, s DESC";
    let page = node.ok(ONE, json!({"Statement": narrow, "Limit": 3, "ReturnConsumedCapacity": "TOTAL"}));
    assert_eq!(page["Items"], json!([{"s": {"N": "0"}}, {"s": {"N": "0"}}]));
    assert_eq!(page["ConsumedCapacity"]["CapacityUnits"], 1.0);

    let node = indexed();
    for number in 0..6 {
        node.put(item(number, ["even", "odd"][number % 2]));
    }
    node.keep_indexes(3000);
    let text = "SELECT p, s FROM things.by_g WHERE g IN ['odd', 'even'] AND n > 1 ORDER BY g, n DESC";
    assert_eq!(found(&node, text, 1), "p44 p22 p55 p33");
    node.refuses(ONE, statement("SELECT hidden FROM things.by_g"), "does not project [hidden]");
}

#[test]
fn a_page_that_has_a_token_also_has_its_last_key() {
    let node = grid();
    let last = |rest: &str, limit: usize| {
        let mut page = node.ok(ONE, json!({"Statement": format!("SELECT i FROM things{rest}"), "Limit": limit}));
        assert_eq!(page["NextToken"].is_null(), page["LastEvaluatedKey"].is_null());
        page["LastEvaluatedKey"].take()
    };
    assert_eq!(last(" WHERE p = 'b'", 1), key("b", 0));
    assert_eq!(last(" WHERE p = 'b' AND i = 0", 2), key("b", 1));
    assert_eq!(last(".by_i WHERE p = 'b'", 1), with(key("b", 3), json!({"i": {"N": "6"}})));
    assert_eq!(last("", 1), node.ok("Scan", json!({"Limit": 1}))["LastEvaluatedKey"]);
    assert_eq!(last("", 13), Json::Null);
    assert_eq!(last(" WHERE p = 'b' AND s = 1", 1), Json::Null);
    assert_eq!(last(" WHERE p = 'b' AND s IN [1, 2]", 1), key("b", 1));
    assert!(last(".by_i WHERE p = 'b' AND i = 6", 1).is_object());
}

#[test]
fn a_syntax_error_names_its_token_and_its_place() {
    let node = Node::with_table("N");
    let quotes = "): put a name with a hyphen in double quotes";
    for (text, end) in [
        ("SELECT * FROM things LIMIT 2", "(found LIMIT at line 1, column 22): use the call's parameter Limit"),
        (
            "SELECT * FROM things\n WHERE p NOT like 'a'",
            "(found like at line 2, column 14): use begins_with or contains",
        ),
        ("SELECT * FROM my-table", &format!("after expression (found - at line 1, column 17{quotes}")),
        ("UPDATE my-table SET a = 1", &format!("(found - at line 1, column 10{quotes}")),
        ("SELECT a - 1 FROM things", "Expected FROM (found - at line 1, column 10)"),
        ("SELECT * FROM things t WHERE p = 'a'", "Aliasing is not supported (found t at line 1, column 22)"),
        ("SELECT * FROM things GROUP BY p", "(found GROUP at line 1, column 22): expected WHERE or the end"),
        ("SELECT * FROM things WERE p = 'a'", "(found WERE at line 1, column 22): expected WHERE or the end"),
        ("SELECT * FROM things WHERE p = 'a' ADN s = 1", "column 36): expected AND, OR, ORDER BY or the end"),
        ("DELETE FROM things WERE p = 'a'", "(found WERE at line 1, column 20): expected WHERE"),
        ("UPDATE things SET a = 1 WERE p = 'a'", "(found WERE at line 1, column 25): expected WHERE"),
        ("UPDATE things STE a = 1", "(found STE at line 1, column 15): expected SET or REMOVE"),
        ("INSERT INTO things VALU {'p': 'a'}", "Expected VALUE (found VALU at line 1, column 20)"),
        ("INSERT things VALUE {'p': 'a'}", "(found things at line 1, column 8): expected INTO"),
        ("SELCT * FROM things", "(found SELCT at line 1, column 1): expected SELECT, INSERT, UPDATE or DELETE"),
        ("SELECT * FROM things WHERE p", "boolean (found the end at line 1, column 29)"),
        ("SELECT * FROM things WHERE p = 'é' é", "can't be processed: (found é at line 1, column 36)"),
        ("SELECT * FROM things WHERE p = 'a b", "(found 'a at line 1, column 32): it is not closed"),
        ("SELECT * FROM things /* a", "(found /* at line 1, column 22): it is not closed"),
        ("SELECT l[x] FROM things", "Invalid list index (found x at line 1, column 10)"),
        ("INSERT INTO things VALUE {p: 1}", "in single quotes (found p at line 1, column 27)"),
        ("DELETE FROM things RETURNING OLD", "after RETURNING (found OLD at line 1, column 30)"),
    ] {
        let error = node.refuses(ONE, statement(text), "ValidationException");
        assert!(error.message().ends_with(end), "{error}");
    }
}

fn clause() -> impl Strategy<Value = String> {
    let test = "p (=|=|=|<>|>) '[a-d]'|[si] (=|<>|<|<=|>|>=) [0-7]|[0-3] [<>] s|s (NOT )?BETWEEN [01] AND [12]\
                |p IN \\['a', '[bc]'\\]|s IN \\[[01], [23]\\]";
    test.prop_recursive(3, 8, 2, |inner| {
        (inner.clone(), "AND|AND|OR|AND NOT", inner).prop_map(|(left, word, right)| format!("({left} {word} {right})"))
    })
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(500))]

    #[long]
    #[test]
    fn the_ranges_of_a_clause_give_what_a_scan_gives(clause in clause(), limit in 1..5usize, index in "(\\.by_i)?") {
        let node = grid();
let select = format!("SELECT * FROM things{index} WHERE");
        let sorted = |clause: &str| {
            let text = format!("{select} {clause}");
            let mut keys: Vec<_> = found(&node, &text, limit).split(' ').map(str::to_owned).collect();
            keys.sort();
            keys
        };
        for clause in [format!("p IN ['a', 'b'] AND {clause}"), clause.clone()] {
            match node.call(ONE, statement(&format!("{select} {clause}"))) {
                Ok(_) => assert_eq!(sorted(&clause), sorted(&format!("NOT (NOT ({clause}))"))),
                Err(error) => assert!(error.message().starts_with("Overlapping conditions"), "{error}"),
            }
        }
    }
}

#[test]
fn a_wrong_statement_writes_nothing() {
    let node = grid();
    let before = run(&node, "SELECT * FROM things");
    let key = "WHERE p = 'a' AND s = 1";
    for (text, fault) in [
        ("SLECT * FROM things", "wasn't well formed"),
        ("SELECT * FROM things WHERE p = 'a", "wasn't well formed"),
        ("SELECT * FROM things; DELETE FROM things", "Only one query is allowed"),
        ("SELECT * FROM things WHERE p = ?", "Number of parameters"),
        ("SELECT * FROM things\nWHERE  lower(p) = 'a'", "Unrecognized function: lower at 2:8:5"),
        ("SELECT * FROM things WHERE p = 1", "should match its data type in table's schema: Key p"),
        ("SELECT * FROM things WHERE p IN ['a', 'a']", "Overlapping conditions"),
        ("SELECT * FROM things WHERE i = 1 ORDER BY s", "hash key condition"),
        ("SELECT * FROM things.nothing", "does not have the specified index"),
        ("SELECT * FROM nothing", "ResourceNotFoundException"),
        ("INSERT INTO things VALUE {'p': 'x'}", "Missing the key s"),
        ("INSERT INTO things VALUE {'p': 'x', 's': 1, 'i': 'text'}", "Type mismatch for Index Key i"),
        ("INSERT INTO things VALUE {'p': 'x', 's': 1, 'v': <<1, 'a'>>}", "Unsupported data type in Bag"),
        ("DELETE FROM things", "mandatory equality"),
        ("DELETE FROM things WHERE p = 'a' AND s = 1 OR i = 1", "mandatory equality"),
        ("DELETE FROM things WHERE p = 'a' AND s IN [1]", "mandatory equality"),
        ("DELETE FROM things WHERE p = 'a' AND NOT s = 1", "mandatory equality"),
        (&format!("DELETE FROM things {key} AND s = 2"), "Multiple conditions on same key s"),
        (&format!("DELETE FROM things {key} RETURNING ALL NEW *"), "Invalid returning clause"),
        (&format!("DELETE FROM things.by_i {key}"), "not supported on an index"),
        (&format!("UPDATE things SET s = 2 {key}"), "part of the key"),
        (&format!("UPDATE things SET v = set_add(w, <<1>>) {key}"), "must equal the assignment value"),
        (&format!("EXISTS(SELECT * FROM things {key})"), "only be used in ExecuteTransaction"),
    ] {
        node.refuses(ONE, statement(text), fault);
    }
    let quoted = json!({"Statement": format!("UPDATE things SET v = '?' {key}"), "Parameters": [{"S": "meant"}]});
    node.refuses(ONE, quoted, "Number of parameters");
    assert_eq!(run(&node, "SELECT * FROM things"), before);

    let token = node.ok(ONE, json!({"Statement": "SELECT * FROM things", "Limit": 1}))["NextToken"].take();
    node.refuses(ONE, json!({"Statement": "SELECT p FROM things", "NextToken": token}), "does not match request");
    node.refuses(ONE, json!({"Statement": "SELECT * FROM things", "NextToken": "AAAA"}), "Invalid NextToken");
}

#[test]
fn each_statement_of_a_batch_has_its_own_outcome() {
    let node = grid();
    node.fail("c", Error::NoMajority);
    let writes = [
        "INSERT INTO things VALUE {'p': 'a', 's': 9}",
        "INSERT INTO things VALUE {'p': 'a', 's': 0}",
        "UPDATE things SET v = 1 WHERE p = 'a' AND s = 8",
        "DELETE FROM nothing WHERE p = 'a'",
        "DELETE FROM things WHERE p = 'c' AND s = 0",
        "rubbish",
    ];
    let expected = "ok DuplicateItem ConditionalCheckFailed ResourceNotFound InternalServerError ValidationError";
    assert_eq!(codes(&node.ok(BATCH, several(&writes))).join(" "), expected);
    node.refuses(BATCH, several(&writes[4..5]), "ServiceUnavailable");
    let reads = ["s = 9", "s = 8", "s > 1"].map(|test| format!("SELECT s FROM things WHERE p = 'a' AND {test}"));
    let response = node.ok(BATCH, several(&reads.each_ref().map(String::as_str)));
    assert_eq!(codes(&response), ["ok", "ok", "ValidationError"]);
    assert_eq!(response["Responses"][0], json!({"TableName": "things", "Item": {"s": {"N": "9"}}}));
    assert_eq!(response["Responses"][1], json!({"TableName": "things"}));
    let unfit = with(statement(writes[0]), json!({"Parameters": [{"SS": []}]}));
    assert_eq!(codes(&node.ok(BATCH, json!({"Statements": [unfit, statement(&reads[0])]}))), ["ValidationError", "ok"]);
    node.refuses(BATCH, several(&[writes[2], &reads[0]]), "Read and write requests together");
    node.refuses(BATCH, several(&[writes[2], writes[2]]), "contains duplicates");
    node.refuses(BATCH, several(&[writes[5]; 26]), "less than or equal to 25");
}

#[test]
fn a_batch_repeats_only_the_statements_that_met_an_outdated_definition() {
    let node = grid();
    let other = json!({"TableName": "other"});
    node.ok("CreateTable", with(definition("S"), other.clone()));
    run(&node, "SELECT * FROM other");
    node.peer().ok("DeleteTable", other.clone());
    node.peer().ok("CreateTable", with(table("p s", &[]), other));
    let writes = ["UPDATE things SET i = i + 1 WHERE p = 'a' AND s = 0", "INSERT INTO other VALUE {'p': 'a', 's': 1}"];
    assert_eq!(codes(&node.ok(BATCH, several(&writes))), ["ok", "ok"]);
    assert_eq!(node.get(key("a", 0))["i"]["N"], "10");
}

#[test]
fn a_transaction_of_statements_is_atomic_and_knows_its_token() {
    let node = grid();
    let add = "UPDATE things SET i = i + 1 WHERE p = 'a' AND s = 0";
    let insert = "INSERT INTO things VALUE {'p': 'x', 's': 0}";
    let check = "EXISTS(SELECT * FROM things WHERE p = 'b'";
    let exists = format!("{check} AND s = 0)");
    let missing = format!("{check} AND s = 7)");
    let request = with(together(&[add, insert, &exists]), json!({"ClientRequestToken": "once"}));
    for _ in 0..2 {
        assert_eq!(node.ok(TOGETHER, request.clone()), json!({"Responses": []}));
    }
    let read = "SELECT i FROM things WHERE p = 'a' AND s = 0";
    for (request, fault) in [
        (with(request, together(&[add])), "IdempotentParameterMismatchException"),
        (together(&[add, insert, &missing]), "[None, DuplicateItem, ConditionalCheckFailed]"),
        (together(&[add, "DELETE FROM nothing WHERE p = 1"]), "[None, ResourceNotFound]"),
        (together(&[add, add]), "multiple operations on one item"),
        (together(&[add, "rubbish"]), "Validation failed in TransactStatements[1]"),
        (together(&[add, read]), "both read and write"),
        (together(&[&format!("{add} RETURNING ALL NEW *")]), "RETURNING clause is not supported"),
    ] {
        node.refuses(TOGETHER, request, fault);
    }
    let response = node.ok(TOGETHER, together(&[read, "SELECT * FROM things WHERE p = 'x' AND s = 1"]));
    assert_eq!(response["Responses"], json!([{"Item": {"i": {"N": "10"}}}, {}]));
}

#[test]
fn a_statement_needs_the_rights_of_its_operation() {
    let node = grid();
    let delete = "DELETE FROM things WHERE p = 'a' AND s = 0";
    let select = "SELECT * FROM things WHERE p = 'a' AND s = 0";
    let returning = format!("{delete} RETURNING ALL OLD *");
    let mut reader = node.peer();
    let mut writer = node.peer();
    reader.rights = lists(&["things"], &[], &[]);
    writer.rights = lists(&[], &["things"], &[]);
    for (client, text) in [(&reader, delete), (&writer, select), (&writer, &returning)] {
        client.refuses(ONE, statement(text), "AccessDeniedException");
        assert_eq!(codes(&client.ok(BATCH, several(&[text]))), ["AccessDenied"]);
    }
    reader.refuses(TOGETHER, together(&[delete]), "AccessDeniedException");
    writer.refuses(TOGETHER, together(&[&format!("EXISTS({select})")]), "AccessDeniedException");
    assert_eq!(run(&reader, select)[0]["i"]["N"], "9");
    run(&writer, delete);
}

#[test]
fn only_statements_that_return_items_reserve_memory_for_them() {
    let mib = |text: &str| Operation::BatchExecuteStatement.memory_bytes(text.repeat(20).as_bytes()) >> 20;
    assert_eq!(mib("INSERT INTO things VALUE {'p': 'text'}"), 1);
    for text in ["SeLeCt * FROM t", "DELETE FROM t returning ALL OLD *", "ALL_OLD", r"\u0053ELECT"] {
        assert_eq!(mib(text), 20, "{text}");
    }
}
