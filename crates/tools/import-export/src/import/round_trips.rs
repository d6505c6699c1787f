//! Prints random items in each format, and reads the file as an import does. The seeds are fixed.

use std::fs;

use bytes::Bytes;
use dynamo_dynamodb_server::portable::{self, ItemFormat};
use dynamo_terminal::progress::Progress;
use dynamo_test_support::random::SeededRng;
use serde_json::{Map, Value, json};

use super::{
    declared::{Declared, TypedName},
    source::Source,
};
use crate::{plain, typed_csv};

const SEEDS: u64 = 400;
/// Each of these means something to one of the readers, or to a spreadsheet.
const WORDS: &[&str] = &[
    "a", "id", "ID", "id:S", "id (S)", "a:N", "S", "N", "M", "Item", "Items", "key", "end", "type", "data", "Buffer",
    "$set", "$binary", "$map", "$string", "$ion_", "sep=;", "+47", "=1", "-", "@", "'", "\"", ",", ";", "|", " ", "\t",
    "\r", "\n", "{", "[", "\n{\"a", "\u{feff}", "\u{1b}", "é😀", "007", "1.234", "true", "null", "AA==",
];
const NUMBERS: &[&str] = &["0", "-1", "1.234", "99999999999999999999999999999999999999", "1E-130", "1E+100"];
const BINARIES: &[&str] = &["AA==", "+w==", "/wD/", "true"];

fn pick(rng: &mut SeededRng, texts: &[&str]) -> String {
    texts[rng.index(texts.len())].to_owned()
}

fn text(rng: &mut SeededRng) -> String {
    let words = if rng.percent(70) { 1 } else { 2 };
    (0..words).map(|_| pick(rng, WORDS)).collect()
}

fn scalar(rng: &mut SeededRng, kind: &str) -> String {
    match kind {
        "N" => pick(rng, NUMBERS),
        "B" => pick(rng, BINARIES),
        _ => text(rng),
    }
}

fn entries(rng: &mut SeededRng, count: usize, depth: usize) -> Map<String, Value> {
    (0..count).map(|_| (text(rng), value(rng, depth + 1))).collect()
}

fn value(rng: &mut SeededRng, depth: usize) -> Value {
    let kind = pick(rng, &["S", "S", "N", "B"]);
    let count = rng.index(3);
    match rng.index(if depth < 4 { 12 } else { 7 }) {
        0..=2 => json!({ &kind: scalar(rng, &kind) }),
        3 => json!({ pick(rng, &["S", "B"]): "" }),
        4 => json!({ "BOOL": rng.percent(50) }),
        5 => json!({ "NULL": true }),
        6 => {
            let mut members = vec![scalar(rng, &kind), scalar(rng, &kind)];
            members.dedup();
            json!({ format!("{kind}S"): members })
        }
        7 => json!({ "L": Vec::from_iter((0..count).map(|_| value(rng, depth + 1))) }),
        8 => json!({ "M": { "type": { "S": "Buffer" }, "data": { "L": [{ "N": "1" }] } } }),
        9 => json!({ "M": { pick(rng, &["$set", "$binary", "$map", "$string", "S"]): value(rng, depth + 1) } }),
        _ => json!({ "M": entries(rng, count, depth) }),
    }
}

/// A table with one key. An index expects a binary value in the attribute `data`.
struct Table {
    declared: Declared,
    format: ItemFormat,
}

impl Table {
    fn new(key: &str, kind: &str) -> Self {
        let keys = [(key.to_owned(), kind.to_owned())];
        let mut declared = Declared::of_keys(&[TypedName::new(key, kind)]).unwrap();
        declared.attributes.push(TypedName::new("data", "B"));
        Self { declared, format: ItemFormat::of_definition(&portable::with_keys(&keys).unwrap()).unwrap() }
    }

    fn stored(&self, line: &[u8]) -> Bytes {
        self.format.from_json(line).unwrap_or_else(|error| panic!("{}: {}", error.message(), line.escape_ascii())).1
    }

    /// Checks that each format gives the items back.
    async fn check(&self, items: &[Value]) {
        let stored = items.iter().map(|item| self.stored(json!({ "Item": item }).to_string().as_bytes()));
        let stored = Vec::from_iter(stored);
        let dir = tempfile::tempdir().unwrap();
        // Without an ending, as on standard input.
        let paths = [dir.path().join("items")];
        let silent = Progress::default();
        for file in self.files(&stored) {
            fs::write(&paths[0], &file).unwrap();
            let mut batches = Source::open(&paths, &silent).unwrap().read(Some(self.declared.clone()), None);
            let mut found = Vec::new();
            while let Some(batch) = batches.next(&silent).await.unwrap_or_else(|why| panic!("{why}:\n{file}")) {
                for (position, line) in batch {
                    found.push(self.stored(&line.unwrap_or_else(|why| panic!("{position}: {why}:\n{file}"))));
                }
            }
            assert_eq!(found, stored, "{file}");
        }
    }

    /// The lines of an export or a download, and the outputs of `sql`: typed, plain, and CSV.
    fn files(&self, stored: &[Bytes]) -> [String; 4] {
        let lines = Vec::from_iter(stored.iter().map(|item| {
            let mut line = Vec::new();
            self.format.to_json(item, &mut line).unwrap();
            String::from_utf8(line).unwrap()
        }));
        let items = Vec::from_iter(lines.iter().map(|line| line.parse::<Value>().unwrap()["Item"].take()));
        let first = Vec::from_iter(self.declared.key_names().map(str::to_owned));
        let array = |print: &dyn Fn(&Value) -> String| {
            format!("[\n{}\n]\n", Vec::from_iter(items.iter().map(print)).join(",\n"))
        };
        let mut columns = typed_csv::Columns::default();
        for item in &items {
            columns.add(item).unwrap();
        }
        let layout = columns.layout(&first).unwrap();
        let rows = [layout.titles().to_vec()].into_iter().chain(items.iter().map(|item| layout.cells(item)));
        [
            lines.join("\n"),
            array(&Value::to_string),
            array(&|item| plain::print(item, &first, |name| self.declared.type_of(name) == Some("B"))),
            rows.map(|cells| typed_csv::line(&cells) + "\n").collect(),
        ]
    }
}

#[tokio::test]
async fn random_items_come_back_from_each_format() {
    for seed in 0..SEEDS {
        let rng = &mut SeededRng(seed);
        let key = if rng.percent(50) { "id".to_owned() } else { text(rng) };
        let kind = pick(rng, &["S", "S", "N", "B"]);
        let item = |_| {
            let count = rng.index(5);
            let mut item = entries(rng, count, 0);
            item.insert(key.clone(), json!({ &kind: scalar(rng, &kind) }));
            Value::from(item)
        };
        Table::new(&key, &kind).check(&Vec::from_iter((0..1 + seed % 4).map(item))).await;
    }
}

#[tokio::test]
async fn wrappers_do_not_count_as_levels() {
    let deepest = (0..31).fold(json!({ "BS": ["AA=="] }), |inner, _| json!({ "M": { "$map": inner } }));
    Table::new("id", "S").check(&[json!({ "id": { "S": "a" }, "deep": deepest })]).await;
}

#[tokio::test]
async fn a_key_may_have_the_name_that_wraps_the_items_of_an_export() {
    Table::new("Item", "S").check(&[json!({ "Item": { "S": "a" } })]).await;
}
