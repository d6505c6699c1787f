//! Real records: Debian's package index.

use std::{
    collections::BTreeSet,
    fs::File,
    io::{BufWriter, Write},
    path::Path,
    process::Command,
};

use dynamo_test_support::processes::run_tool;
use serde_json::{Map, Value};

/// The fields of a record in Debian's package index. A line that begins with a blank continues the field before it.
fn fields(stanza: &str) -> Vec<(String, String)> {
    let mut fields: Vec<(String, String)> = Vec::new();
    for line in stanza.lines() {
        match (line.strip_prefix(' '), line.split_once(':'), fields.last_mut()) {
            (Some(more), _, Some((_, text))) => {
                text.push('\n');
                text.push_str(more);
            }
            (None, Some((name, text)), _) => fields.push((name.to_owned(), text.trim().to_owned())),
            _ => {}
        }
    }
    fields
}

/// Writes the machine's package index as JSON lines, one record for each package, and returns their number.
pub fn write_records(path: &Path) -> usize {
    let dumped = run_tool(Command::new("apt-cache").arg("dumpavail")).expect("this test needs Debian's apt-cache");
    assert!(dumped.stdout.len() > 1 << 20, "this test needs a package index: run apt-get update");
    let mut out = BufWriter::new(File::create(path).unwrap());
    let text = String::from_utf8_lossy(&dumped.stdout);
    let mut seen = BTreeSet::new();
    for stanza in text.split("\n\n") {
        let record = fields(stanza);
        let mut record: Map<String, Value> = record.into_iter().map(|(name, text)| (name, text.into())).collect();
        let Some(name) = record.get("Package").and_then(Value::as_str) else { continue };
        let version = record.get("Version").and_then(Value::as_str).unwrap_or_default();
        let id = format!("{name}={version}");
        if seen.insert(id.clone()) {
            record.insert("id".to_owned(), id.into());
            writeln!(out, "{}", Value::Object(record)).unwrap();
        }
    }
    seen.len()
}
