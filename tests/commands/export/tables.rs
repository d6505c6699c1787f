//! The files that a DynamoDB table takes beside exports: the JSON of AWS's tools, and CSV.

use serde_json::{Value, json};

use super::Shell;

const KEYS: &str = "--partition-key user:S --sort-key n:N";

fn item(user: &str, number: u32, note: &str) -> Value {
    let mut item = json!({ "user": { "S": user }, "n": { "N": number.to_string() } });
    if !note.is_empty() {
        item["note"] = json!({ "S": note });
    }
    item
}

fn items(shell: &Shell, table: &str) -> Vec<Value> {
    let lines = shell.ok(&format!("dynamo export --table {table}"));
    let mut items =
        Vec::from_iter(lines.lines().filter_map(|line| line.parse::<Value>().unwrap().get("Item").cloned()));
    items.sort_by_key(|item| (item["user"].to_string(), item["n"].to_string()));
    items
}

#[test]
fn a_table_takes_the_json_of_aws_and_csv_and_counts_repeated_keys() {
    let shell = Shell::new(1, "8");
    json_is_read(&shell);
    csv_is_read(&shell);
    unclear_csv_is_refused(&shell);
    repeated_keys_are_counted(&shell);
}

fn json_is_read(shell: &Shell) {
    let all = [item("eva", 1, "Zoë"), item("eva", 2, "")];
    let [one, two] = &all;
    let writes = json!({ "Batch": all.each_ref().map(|item| json!({ "PutRequest": { "Item": item } })) });
    let first_page = json!({ "Items": [one], "Count": 1, "LastEvaluatedKey": one });
    for (name, file) in [
        ("bare", format!("{one}\n{two}\n")),
        ("array", json!(all).to_string()),
        ("scan", format!("{:#}", json!({ "Items": all, "Count": 2, "ConsumedCapacity": null }))),
        ("pages", format!("{first_page}\n{}\n", json!({ "Items": [two], "LastEvaluatedKey": {} }))),
        ("typed", format!("{{\"Items\": [\n  {one},\n  {two}\n]}}")),
        ("request", json!({ "RequestItems": writes }).to_string()),
    ] {
        shell.write(name, file);
        assert_eq!(shell.run(&format!("dynamo import {name} --table {name} {KEYS}")).2, "");
        assert_eq!(items(shell, name), all, "{name}");
    }
    shell.write("batch", writes.to_string());
    shell.ok(&format!("dynamo import {KEYS} < batch"));
    assert_eq!(items(shell, "Batch"), all);
    shell.fails("dynamo import scan", 2, "add --table");

    shell.write("folder/1.json", one.to_string());
    shell.write("folder/2.csv", "n,user\n2,eva\n");
    shell.write("folder/README", "no data");
    shell.fails(&format!("gzip -k folder/1.json; dynamo import folder --table folder {KEYS}"), 0, "README is left out");
    assert_eq!(shell.json(&format!("dynamo import folder/*.gz folder/*.csv --table files {KEYS}"))["repeated"], 0);
    assert_eq!([items(shell, "folder"), items(shell, "files")], [all.clone(), all.clone()]);
    for other in ["3.json.zst", "2024/3.json"] {
        shell.write(&format!("folder/{other}"), "{}");
        shell.fails("dynamo import folder --table folder", 2, "may have items");
        std::fs::remove_file(shell.path(&format!("folder/{other}"))).unwrap();
    }
    shell.write("open", format!("[\n{{\"user\": \"open}},\n{one},\n{two}\n]"));
    shell.fails("dynamo import open --table folder", 2, "nothing was read from here on");

    for (file, code, says) in [
        (first_page, 2, "lacks the last page"),
        (json!({ "Items": [one], "Count": 3 }), 2, "lacks 2 items that its Scan or Query counts"),
        (json!({ "user": { "S": "eva" }, "n": { "N": "x" }, "b": { "B": "?" } }), 2, "Base64, in the attribute \"b\""),
        (json!({ "Items": [one, { "user": { "S": "max" } }] }), 2, "line 1, item 2: "),
        (json!({ "bare": [{ "DeleteRequest": { "Key": two } }] }), 2, "deletes no keys"),
        (json!({ "bare": writes["Batch"], "other": writes["Batch"] }), 2, "writes to several tables"),
        (json!({ "user": "eva", "m": 1 }), 2, "whose key is user:S, n:N"),
    ] {
        shell.write("in", file.to_string());
        shell.fails("dynamo import in --table bare", code, says);
    }
}

fn csv_is_read(shell: &Shell) {
    let all = [item("007", 1, " 1.50"), item("Zoë", 2, "a,;\t\"b\"\r\nc"), item("max", 3, "")];
    let rows = |separator: &str, end: &str| {
        let rows = ["user|\"n\"|note", "007|1| 1.50", "", "||", "Zoë|2|\"a,;\t\"\"b\"\"\r\nc\"", "max| 3|"];
        rows.join(end).replace('|', separator)
    };
    let utf16 = format!("\u{feff}{}\r\n", rows("\t", "\r\n"));
    let saved: [(&str, Vec<u8>); 6] = [
        ("plain", rows(",", "\n").into()),
        ("excel", format!("\u{feff}{}\r\n", rows(";", "\r\n")).into()),
        ("unicode", utf16.encode_utf16().flat_map(u16::to_le_bytes).collect()),
        ("mac", rows(",", "\r").into()),
        ("announced", format!("sep=:\n{}", rows(":", "\n")).into()),
        ("titled", format!("Orders,,\n{}\nuser,n,note\n", rows(",", "\n")).into()),
    ];
    for (name, file) in saved {
        shell.write(name, file);
        let (code, _, said) = shell.run(&format!("dynamo import {name} --table {name} {KEYS}"));
        assert!(
            code == Some(0) && said.matches("is left out").count() == if name == "titled" { 2 } else { 0 },
            "{said}"
        );
        assert_eq!(items(shell, name), all, "{name}");
    }
    assert_eq!(shell.json("gzip < excel | dynamo import --table plain")["keys"], 3);
    shell.fails("dynamo import plain", 2, "CSV needs --table");
    shell.fails("dynamo import plain --table other", 2, "--partition-key id:S");
}

fn unclear_csv_is_refused(shell: &Shell) {
    for (file, says) in [
        (&b"name,n\na,1\n"[..], "names the key \"user\" and \"n\""),
        (b"user, n\na, 1\n", "spaces around its name"),
        (b"user,n,x,x\na,1,2,3\n", "two columns have the name \"x\""),
        (b"user,n,\na,1,x\n", "line 2: \"x\" is in a column without a name"),
        (b"user,n,x\r\n\r\na,1,\"\r\n\"\r\nb,1,2,5\r\n", "line 5: the header has 3 cells, and this row has 4"),
        (b"user,n,x\na,1\n", "this row has 2"),
        (b"user,n\n,1\n", "the cell of the key user is empty"),
        (b"user,n,x\na,1,\"open\nb,2,x\n", "line 2: its quotes do not match"),
        (b"user,n,x\na,1,\"open\nb,2,\"x\"\n", "line 2: its quotes do not match"),
        (b"user,n\nZo\xeb,1\n", "CSV UTF-8"),
        (b"user,n,x\na,1,cut\0\0\0", "line 2: it has a zero byte"),
        (b"user,n\na,1\n\0b\0,\x002\0\n", "line 3: it has a zero byte"),
        (b"user;n\na;1,5\n", "a comma in a number"),
        (b"user;n\na;1.234\n", "may group thousands"),
        (b"user,n\na,1.23457E+11\n", "may have rounded"),
    ] {
        shell.write("in.csv", file);
        shell.fails(&format!("dynamo import in.csv --table unclear {KEYS}"), 2, says);
    }
    shell.write("in.json", b"{\"user\":\"Zo\xeb\",\"n\":1}\n");
    shell.fails(&format!("dynamo import in.json --table unclear {KEYS}"), 2, "it is not valid UTF-8");
    shell.fails("dynamo export --table unclear", 2, "has no DynamoDB table");
}

fn repeated_keys_are_counted(shell: &Shell) {
    shell.write(
        "in.csv",
        String::from_iter(["user,n\n".to_owned()].into_iter().chain((0..600).map(|n| format!("u{},{n}\n", n % 3)))),
    );
    let import = "dynamo import in.csv --table short --partition-key user:S";
    for (flags, code) in [("--dry-run", 0), ("", 1), ("--winner file", 0)] {
        let (exit, out, said) = shell.run(&format!("{import} {flags} -o json"));
        let summary: Value = out.parse().unwrap();
        assert_eq!(json!([exit, summary["keys"], summary["repeated"]]), json!([code, 3, 597]), "{said}");
        assert!(said.contains("line 5 repeats the key user=\"u0\"") && said.contains("--sort-key"), "{said}");
    }
    assert!(shell.ok(&format!("{import} --winner file")).contains("597 lines replaced an earlier one"));
    assert_eq!(items(shell, "short").len(), 3);
}
