//! Files as people write, save, filter and damage them.

use super::{Shell, line, numbered, records};

#[test]
fn an_export_is_the_same_however_it_was_saved() {
    let shell = Shell::new(1, "8");
    shell.write("by-hand", "{\"value\": \"Zoë\", \"key\": 7}\n\n{\"key\": \"b\", \"values\": [\"y\", \"x\", \"y\"]}");
    shell.ok("dynamo import by-hand && dynamo get b -o json | dynamo import");
    let plain = shell.ok("dynamo export");
    assert_eq!(records(&plain), [r#"{"key":"7","values":["Zoë"]}"#, r#"{"key":"b","values":["x","y"]}"#]);
    let windows = format!("\u{feff}{}", plain.replace('\n', "\r\n"));
    let pretty = plain.lines().map(|line| format!("{:#}\n", line.parse::<serde_json::Value>().unwrap()));
    let saved: [(&str, Vec<u8>); 4] = [
        ("joined", format!("{windows}{plain}").into()),
        ("powershell", windows.encode_utf16().flat_map(u16::to_le_bytes).collect()),
        ("pretty", String::from_iter(pretty).into()),
        ("array", format!("[{}]", plain.trim_end().replace('\n', ",")).into()),
    ];
    for (name, file) in saved {
        shell.write(name, file);
        shell.ok(&format!("dynamo import {name} --bucket {name} && gzip < {name} | dynamo import --bucket {name}"));
        assert_eq!(shell.records(name), records(&plain), "{name}");
    }
    shell.write("two-marks", windows.repeat(2));
    shell.fails("dynamo import two-marks", 2, "line 5: ");
    shell.ok("dynamo export | grep '^{\"key' | grep -v Zoë | dynamo import");
    shell.fails("(dynamo export; dynamo export --bucket array) > two; dynamo import two", 2, "line 5: it belongs to");
}

#[test]
fn bad_lines_are_named_and_a_damaged_file_writes_nothing() {
    let shell = Shell::new(1, "8");
    let large = line("k", &"v".repeat((1 << 20) + 1));
    let bad = [
        (r#"{"key":"k","values":["v""#, "the JSON is cut short"),
        (r#"{"key":"k","values":[]}"#, "\"values\" is empty"),
        (r#"{"key":"k","valeus":["v"]}"#, "unknown field `valeus`"),
        (r#"{"key":"k","value":{"a":1}}"#, "a JSON object has to be written as a string"),
        (r#"{"key":"k","value":{"base64":"?"}}"#, "invalid base64"),
        (r#"{"key":"","value":"v"}"#, "the key has 0 bytes"),
        (r#"{"Item":{"id":{"S":"k"}}}"#, "a bucket takes only"),
        (large.trim_end(), "a value has 1048577 bytes"),
    ];
    shell.write("in", line("first", "1") + &bad.map(|(line, _)| line).join("\n") + "\n" + &line("last", "2"));
    let said = shell.fails("dynamo import in", 2, "in has 8 bad lines");
    for (number, (_, why)) in (2..).zip(bad) {
        assert!(said.contains(&format!("line {number}: {why}")), "{why}: {said}");
    }
    assert!(shell.records("default").is_empty());
    shell.fails("dynamo import < in", 1, "line 2: the JSON is cut short");
    assert_eq!(shell.records("default").len(), 1);
    shell.fails("dynamo import in --skip-bad-lines", 1, "line 9: ");
    assert_eq!(shell.records("default").len(), 2);

    for (file, why) in [
        ("", "is empty"),
        (&"{\"id\":1}\n".repeat(500), "dynamo load"),
        ("key,value\na,b\n", "does not begin a JSON object"),
        (&numbered(2, 0).replace('\n', "\r"), "save the file with LF"),
        (r#"{"key":20000000000000000001,"value":"v"}"#, "in quotes"),
        (r#"{"key":"k","value":"cut \ud83d"}"#, "surrogate pair"),
        (r#"{"export":{"format":3}}"#, "upgrade `dynamo`"),
    ] {
        shell.write("foreign", file);
        assert_eq!(shell.fails("dynamo import foreign", 2, why).lines().count(), 1);
    }
    shell.fails("dynamo import in --bucket typo", 2, "dynamo bucket create typo");
    shell.fails("dynamo import .", 2, "no export or an unfinished one");
    shell.fails("dynamo export s3://bucket/key", 2, "exports are local files");
}

#[test]
fn an_export_that_was_cut_short_is_noticed() {
    let shell = Shell::new(1, "8");
    shell.write("in", numbered(100, 64));
    shell.ok("dynamo import in && dynamo export whole && head -51 whole > half && gzip whole");
    assert_eq!(shell.json("dynamo import whole.gz --bucket copy --dry-run")["keys"], 100);
    shell.fails("dynamo import half --bucket copy", 2, "cut short");
    shell.fails("head -c 2000 whole.gz > half.gz; dynamo import half.gz --bucket copy", 2, "cut short");
    shell.fails("dynamo export --bucket copy | dynamo import", 2, "standard input is empty");
    shell.fails("dynamo import --bucket copy < half", 1, "cut short");
    assert_eq!(shell.records("copy").len(), 50);
}

#[test]
fn an_export_that_lacks_lines_is_refused_before_anything_is_written() {
    let shell = Shell::new(1, "8");
    shell.write("in", numbered(50, 0));
    shell.ok("dynamo import in && dynamo export | sed 11,30d > short");
    shell.fails("dynamo import short --bucket copy", 2, "has 30 keys, but the export had 50 keys");
    shell.fails("dynamo export --bucket copy", 2, "has no bucket copy");
    for input in ["< short", "short --skip-bad-lines"] {
        let (code, summary, _) = shell.run(&format!("dynamo import --bucket copy -o json {input}"));
        assert!(code == Some(1) && summary.contains(r#""complete":false"#), "{input}: {summary}");
    }
    assert_eq!(shell.records("copy").len(), 30);
}
