//! `table create --from`, `--seed`, and the files of items that `import` takes.

use std::{fs, net::TcpStream};

use dynamo_test_cluster::{api::call_at, backups::until};
use rustix::process::Signal;
use serde_json::json;

use super::{Sandbox, items, prints, shell, user};

const ORDERS: [&str; 2] = [
    r#"{"id":"o-1","address":{"city":"Oslo"},"amount":41.5,"tags":["gift"]}"#,
    r#"{"id":"o-2","amount":12345678901234567890.5}"#,
];
const SHOP: [&str; 2] = [r#"{"PK":"C#1","SK":"O#1","state":"open"}"#, r#"{"PK":"C#1","SK":"PROFILE"}"#];

#[test]
fn a_template_a_model_a_description_and_a_dump_become_tables_with_their_items() {
    let sandbox = Sandbox::start(&user(), "");
    let user = &sandbox.user;
    // Nothing is created, although the first file and the first item are good.
    let model = fs::read_to_string(user.path("workbench-model.json")).unwrap();
    user.write("bad.json", model.replace(r#"{"S": "open"}"#, r#"{"N": "1"}"#));
    user.refused("table create --from template.yaml --from bad.json", "item 1 of the facet order of the table Shop");
    let template = fs::read_to_string(user.path("template.yaml")).unwrap();
    user.write("open.yaml", template.replace(", Default: dev", ""));
    user.refused("table create --from open.yaml", "give --param Stage=VALUE");
    assert_eq!(user.ok("table list --names"), "");

    let windows = format!("\u{feff}{}", template.replace('\n', "\r\n"));
    user.write("windows.yaml", Vec::from_iter(windows.encode_utf16().flat_map(u16::to_le_bytes)));
    let created = user.ok("table create --from windows.yaml --from workbench-model.json");
    assert_eq!(
        created,
        "created the table orders-dev: key id:S; stream; TTL\ncreated the table Users: key id:S\n\
         created the table Shop: key PK:S, SK:S; 1 index; 2 items\n"
    );
    let described = user.ok("table describe orders-dev");
    assert!(["new image", "expires", "5 read units"].iter().all(|fact| described.contains(fact)), "{described}");
    assert_eq!(items(user, "Shop"), SHOP);
    assert_eq!(items(user, "Shop\".\"ByState"), SHOP[..1]);
    assert_eq!(user.json("table create --from template.yaml")["tables"][1]["created"], false);
    user.refused("table create Users --from workbench-model.json", "exists with the key id:S, not PK:S, SK:S");

    let copy = "dynamo table describe orders-dev -o json | dynamo table create Copy --from - --manifest shop";
    prints(user, &format!("{copy} | dynamo table create --from -"));
    assert!(user.ok("table describe Copy").contains("expires"));

    let api = sandbox.announced["dynamodb"].as_str().unwrap().trim_start_matches("http://");
    for (operation, file) in [("DescribeTable", "schema.json"), ("Scan", "data/0001.json")] {
        let response = call_at(api, operation, &json!({ "TableName": "Shop" }));
        user.write(&format!("dump/Shop/{file}"), response.body);
    }
    user.ok("table create Again --from dump");
    assert_eq!(items(user, "Again"), SHOP);
    user.refused("import dump/Shop/schema.json", "table create --from dump/Shop/schema.json");
}

#[test]
fn a_sandbox_has_its_seeds_when_it_is_ready_and_a_bad_seed_starts_none() {
    let user = user();
    user.write("seed/template.yaml", fs::read(user.path("template.yaml")).unwrap());
    user.write("seed/orders.json", fs::read(user.path("plain-seed.json")).unwrap());
    user.write(
        "seed/users.csv",
        String::from_iter(["id\n".to_owned()].into_iter().chain((0..500).map(|n| format!("u{n}\n")))),
    );
    user.write("seed/shop.json", r#"{"Items": [], "Count": 0}"#);
    let flags = "--seed seed --seed workbench-model.json --param Stage=test --limit-tables --allow-unused-attributes";
    let sandbox = Sandbox::start(&user, flags);
    assert_eq!(items(&sandbox.user, "orders-test"), ORDERS);
    assert_eq!([items(&sandbox.user, "Users").len(), items(&sandbox.user, "Shop").len()], [500, 2]);

    let defined = ["id", "unused"].map(|name| json!({ "AttributeName": name, "AttributeType": "S" }));
    let key = json!([{ "AttributeName": "id", "KeyType": "HASH" }]);
    let table = json!({
        "TableName": "lax", "AttributeDefinitions": defined, "KeySchema": key, "BillingMode": "PAY_PER_REQUEST",
    });
    let api = sandbox.announced["dynamodb"].as_str().unwrap().trim_start_matches("http://");
    assert_eq!(call_at(api, "CreateTable", &table).status, 200);

    for (seeds, says) in [
        (
            "--seed template.yaml --seed plain-seed.json",
            "Name one of Users, orders-dev as in --seed TABLE=plain-seed.json",
        ),
        ("--seed template.yaml --seed Other=plain-seed.json", "there is no table Other"),
        ("--seed workbench-model.json --seed plain-seed.json", "whose key is PK:S, SK:S"),
        ("--seed nowhere.yaml", "nowhere.yaml"),
    ] {
        assert_eq!(user.start(&format!("sandbox --port 0 {seeds}")).ends(2, says), "", "it has said that it is ready");
    }
}

#[test]
fn a_sandbox_can_end_with_its_parent() {
    let user = user();
    let runner = shell(&user, "\"$0\" sandbox --port 0 -o json --exit-with-parent > announced & wait");
    let announced = || fs::read_to_string(user.path("announced")).unwrap_or_default();
    until("it is ready", || announced().ends_with('\n'));
    let address = user.read_json("announced")["dynamodb"].as_str().unwrap().replace("http://", "");
    assert!(TcpStream::connect(&address).is_ok());
    runner.signal(Signal::KILL);
    until("its port is free", || TcpStream::connect(&address).is_err());
}

#[test]
fn plain_json_requests_to_two_tables_and_typed_csv_are_imported_exactly() {
    let sandbox = Sandbox::start(&user(), "");
    let user = &sandbox.user;
    user.refused("import plain-seed.json", "--table");
    user.ok("import plain-seed.json --table Orders --partition-key id:S");
    assert_eq!(items(user, "Orders"), ORDERS);

    user.refused("import two-tables.json --winner file", "no DynamoDB table Users");
    assert_eq!(items(user, "Orders"), ORDERS);
    user.ok("table create Users --partition-key id:S");
    user.refused("import two-tables.json --table Orders", "several tables");
    user.ok("import two-tables.json --winner file");
    assert_eq!([&items(user, "Orders")[0], &items(user, "Users")[0]], [r#"{"id":"o-1"}"#, r#"{"id":"u-1"}"#]);

    user.ok("import typed-header.csv --table Orders --winner file");
    assert_eq!(
        items(user, "Orders"),
        [r#"{"id":"o-1","amount":41.5,"paid":true}"#, r#"{"id":"o-2","amount":7,"paid":false}"#]
    );
    user.write("console.csv", "ID,amount,zip,tags\nu-2,41.5,0150,\"[{\"\"S\"\":\"\"a\"\"}]\"\n");
    user.start("import console.csv --table Users").ends(0, "import with --type amount:N --winner file");
    user.refused("import console.csv --table Users --type amout:N", "no such column");
    user.refused("import console.csv --table Users --type id:N", "id has the type S in the table");
    user.ok("import console.csv --table Users --type amount:N --type tags:L --winner file");
    assert_eq!(items(user, "Users")[1], r#"{"id":"u-2","amount":41.5,"tags":["a"],"zip":"0150"}"#);
}
