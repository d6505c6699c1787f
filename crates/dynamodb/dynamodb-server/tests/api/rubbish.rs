//! No input causes a panic, a deep recursion or a huge allocation.

use bytes::Bytes;
use dynamo_dynamodb_server::evaluate;
use dynamo_item::{Decision, Item, LogPosition};
use dynamo_test_long::long;
use proptest::{
    collection::vec,
    prelude::*,
    sample::{Index, select},
};

use crate::{
    expressions::{node_with_sample, request, sample},
    formats::last_program,
    statements::statement,
    support::*,
};

const UPDATE: &str = "SET n = n + :1, l[1] = list_append(l, :l) ADD ss :bc REMOVE m.x";
const TOKENS: &str = "(SET n=|REMOVE |n=)?( |n|l|m|:1|:l|#|:|é|[-+.,()=<>]|\\[1?\\]| AND | IN |NOT |size\\(){0,12}";

const STATEMENTS: [&str; 5] = [
    "SELECT m . x , l [ 1 ] FROM things . by_i WHERE p IN [ 'a' , ? ] AND ( i BETWEEN 1 AND 2.5e1 \
     OR NOT size ( l ) > - 1 ) ORDER BY p DESC , i ;",
    "INSERT INTO \"things\" VALUE { 'p' : ? , 's' : 1 , 'l' : [ TRUE , NULL , << 1 , 2 >> , { 'é' : '' } ] }",
    "UPDATE things SET n = n + 1 , l = list_append ( l , [ ? ] ) SET ss = set_add ( ss , << 'z' >> ) REMOVE m . x \
     WHERE p = 'a' AND s = 1 RETURNING MODIFIED NEW *",
    "DELETE FROM things WHERE p = ? AND s = 1 AND t IS NOT MISSING /* é */ AND begins_with ( t , 'x' ) = FALSE -- end",
    "EXISTS ( SELECT * FROM things WHERE p = 'a' AND s = 1 )",
];

/// A valid statement in which a few words are replaced, by words of all statements or by any characters.
fn mutated_statement() -> impl Strategy<Value = String> {
    let words: Vec<_> = STATEMENTS.iter().flat_map(|text| text.split(' ')).map(str::to_owned).collect();
    let word = prop_oneof![4 => select(words), 1 => "[ -~é\n]{0,3}"];
    (select(&STATEMENTS[..]), vec((any::<Index>(), vec(word, 0..3)), 0..4)).prop_map(|(text, edits)| {
        let mut words: Vec<_> = text.split(' ').map(str::to_owned).collect();
        for (at, new) in edits {
            *at.get_mut(&mut words) = new.join(" ");
        }
        words.join(" ")
    })
}

fn damaged(bytes: &[u8], damage: &[(Index, u8)]) -> Bytes {
    let mut bytes = bytes.to_vec();
    for (at, byte) in damage.iter() {
        *at.get_mut(&mut bytes) = *byte;
    }
    bytes.into()
}

fn update() -> Json {
    let more = json!({"ConditionExpression": "size(t) > :1 OR NOT contains(l, n)", "ReturnValues": "UPDATED_NEW"});
    with(request("UpdateExpression", UPDATE), with(more, json!({"ReturnConsumedCapacity": "TOTAL"})))
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(1000))]

    #[long]
    #[test]
    fn any_expression_gets_an_answer(text in TOKENS) {
        let node = node_with_sample();
        let kinds = [("UpdateItem", "Update"), ("Scan", "Projection"), ("Query", "KeyCondition"), ("Scan", "Filter")];
        for (operation, kind) in kinds {
            if let Err(error) = node.call(operation, request(&format!("{kind}Expression"), &text)) {
                assert_eq!(error.name(), "ValidationException");
            }
        }
    }

    #[long]
    #[test]
    fn any_statement_gets_an_answer(text in mutated_statement(), end: Index) {
        let node = node_with_sample();
        for text in [&text[..], &text[..text.floor_char_boundary(end.index(text.len()))]] {
            let one = with(statement(text), json!({"Parameters": [{"S": "b"}]}));
            let request = with(one.clone(), json!({"Statements": [one], "TransactStatements": [one]}));
            for operation in ["ExecuteStatement", "BatchExecuteStatement", "ExecuteTransaction"] {
                match node.call(operation, request.clone()) {
                    Ok(response) => assert!(!response.to_string().contains("InternalServerError"), "{response}"),
                    Err(error) => assert_eq!(error.status(), 400, "{error}"),
                }
            }
        }
    }

    #[long]
    #[test]
    fn a_damaged_body_gets_an_answer(damage in vec(any::<(Index, u8)>(), 1..3)) {
        let node = node_with_sample();
let put = json!({"Item": sample()});
        for (operation, body) in [("UpdateItem", update()), ("PutItem", put), ("CreateTable", definition("S"))] {
            let body = with(body, about_things(operation)).to_string();
            if let Err(error) = node.raw(operation, damaged(body.as_bytes(), &damage).into()) {
                assert_eq!(error.status(), 400);
                serde_json::from_slice::<Json>(&error.to_json()).unwrap();
            }
        }
    }
}

#[long]
#[test]
fn the_leader_survives_any_wrong_byte_in_a_program_or_an_item() {
    let node = node_with_sample();
    let Decision::Put { value, index_keys } = evaluate(&last_program(&node).1, None).decision else { panic!() };
    let item = Item { version: LogPosition::default(), value, index_keys, write_timestamp_us: 0 };
    node.ok("UpdateItem", update());
    let program = last_program(&node).1;
    let changed = |bytes: &Bytes, at: usize, byte: u8| Bytes::from([&bytes[..at], &[byte], &bytes[at + 1..]].concat());
    for byte in (0..16).chain(b'l'..=b't').chain([0x7f, 0x80, 0xff]) {
        for at in 0..program.len() {
            evaluate(&changed(&program, at, byte), Some(&item));
            assert_eq!(evaluate(&program.slice(..at), Some(&item)).decision, Decision::Refuse);
        }
        for at in 0..item.value.len() {
            evaluate(&program, Some(&Item { value: changed(&item.value, at, byte), ..item.clone() }));
        }
    }
}

#[test]
fn nesting_is_bounded() {
    let node = node_with_sample();
    for condition in ["(".repeat(4096), "size(".repeat(800), "NOT ".repeat(1000) + "n = t"] {
        node.refuses("Scan", request("FilterExpression", &condition), "too many");
    }
    node.refuses("UpdateItem", request("UpdateExpression", &format!("SET n = {}", "(".repeat(4000))), "too many");
    let body = format!(r#"{{"Item": {}"#, r#"{"M":"#.repeat(100_000));
    assert_eq!(node.raw("PutItem", body.into()).unwrap_err().name(), "ValidationException");
    // boto3 writes a chain of conditions like this.
    let chain = (1..150).fold("n > :1".to_owned(), |chain, _| format!("({chain} OR n = :1)"));
    assert_eq!(node.ok("Scan", request("FilterExpression", &chain))["Count"], 1);
}

#[test]
fn a_small_request_can_not_multiply_a_large_value() {
    let node = Node::with_table("N");
    let large = json!({"S": "x".repeat(300_000)});
    node.put(with(key("a", 1), json!({"v": large})));
    let copies = |source: &str| {
        let actions: Vec<_> = (0..300).map(|number| format!("a{number}={source}")).collect();
        request("UpdateExpression", &format!("SET {}", actions.join(",")))
    };
    node.refuses("UpdateItem", copies("v"), "Item size to update");
    node.refuses("UpdateItem", with(copies(":v"), json!({"ExpressionAttributeValues": {":v": large}})), "exceed 2 MB");
    node.refuses("Scan", json!({"AttributesToGet": vec!["a"; 5000]}), "Too many items");
}

#[test]
fn a_statement_is_bounded_in_size_depth_and_ranges() {
    let node = node_with_sample();
    let choices = format!("({})", Vec::from_iter((0..40).map(|number| number.to_string())).join(","));
    for (clause, fault) in [
        ("n = 1 OR ".repeat(1000), "length less than or equal to 8192"),
        ("(".repeat(8000), "too many nested"),
        (format!("n = {}", "(".repeat(8000)), "too many nested"),
        ("size(".repeat(1600), "too many"),
        ("NOT ".repeat(2000), "too many operators"),
        (format!("n = {}", "[".repeat(8000)), "Nesting Levels"),
        (format!("n = {}{}", "[".repeat(33), "]".repeat(33)), "Nesting Levels"),
        (format!("n{} = 1", ".n".repeat(4000)), "too many nesting levels"),
        (format!("s IN {choices} AND s IN {choices}"), "Too many decomposed"),
    ] {
        node.refuses("ExecuteStatement", statement(&format!("SELECT * FROM things WHERE {clause}")), fault);
    }
    node.refuses("ExecuteStatement", statement(&format!("UPDATE things SET n = {}", "(".repeat(8000))), "too many");

    let nested =
        ["e", "d", "c", "b"].iter().fold(json!({"S": "x".repeat(390_000)}), |value, name| json!({"M": {*name: value}}));
    node.put(with(key("large", 1), json!({"a": nested})));
    node.refuses("ExecuteStatement", statement("SELECT a, a.b, a.b.c, a.b.c.d, a.b.c.d.e FROM things"), "Item size");
}
