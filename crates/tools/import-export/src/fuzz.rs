//! Gives the readers of files damaged samples. The seeds are fixed, and no reader may panic or hang.

use std::fs;

use dynamo_terminal::progress::Progress;
use dynamo_test_support::{files::repository, random::SeededRng};

use crate::{
    definitions::{Definitions, TableDefinition},
    import::Import,
};

const SEEDS: u64 = 300;
const PIECES: &[&str] = &[
    "[",
    "]",
    "{",
    "}",
    "\"",
    "'",
    ",",
    ":",
    "\n",
    "\r",
    "\\",
    "null",
    "[]",
    "{}",
    "1e999",
    "-1",
    "é",
    "\u{feff}",
    "\0",
    "${",
    "${self:}",
    "${file(input)}",
    "!Ref ",
    "!Sub ",
    "!Join ",
    "!If ",
    "&a ",
    "*a",
    "<<: ",
    "$set",
    "Item",
    "Resources",
];
const SERVICE: &str = "service: shop
provider: {stage: dev}
custom: {name: '${self:service}-${opt:stage, self:provider.stage}', dynamodb: {seed: {a: {sources: [{table: T}]}}}}
resources:
  - Resources: {T: {Type: 'AWS::Serverless::SimpleTable', Properties: {TableName: '${self:custom.name}'}}}
    extensions: {T: {Properties: {Tags: {a: b}}}}";
const ITEMS: [&str; 5] = [
    r#"[{"id": "a", "s": {"$set": [1, 2]}, "b": {"type": "Buffer", "data": [1]}, "m": {"l": [null, true]}}]"#,
    r#"{"Items": [{"id": {"S": "a"}, "m": {"M": {"n": {"NS": ["1"]}}}}], "LastEvaluatedKey": {}}"#,
    r#"{"shop-dev": [{"PutRequest": {"Item": {"id": {"S": "a"}}}}]}"#,
    "{\"Item\":{\"id\":{\"S\":\"a\"},\"b\":{\"B\":\"AA==\"}}}\n{\"end\":{\"keys\":1}}\n",
    "sep=,\nid (S),n (N),m (M),s (SS)\n'+1,1.5,\"{\"\"a\"\":1}\",\"[\"\"x\"\"]\"\n",
];

/// Seed 0 leaves the sample as it is. The others replace words or bytes.
fn damaged(sample: &str, seed: u64) -> Vec<u8> {
    let mut rng = SeededRng(seed);
    let mut bytes = sample.as_bytes().to_vec();
    for _ in 0..seed.min(1 + seed % 3) {
        let start = rng.index(bytes.len());
        let word = bytes[start..].iter().take_while(|byte| byte.is_ascii_alphanumeric()).count();
        let end = bytes.len().min(start + [0, word, rng.index(40)][rng.index(3)]);
        let piece = if rng.percent(70) {
            rng.pick(PIECES).unwrap().into()
        } else {
            Vec::from_iter(sample.bytes().skip(rng.index(sample.len())).take(rng.index(40)))
        };
        bytes.splice(start..end, piece);
    }
    bytes
}

#[tokio::test]
async fn damaged_files_are_read_or_refused() {
    let dir = tempfile::tempdir().unwrap();
    let paths = [dir.path().join("input")];
    let stored = ["template.yaml", "two-tables.json", "workbench-model.json"]
        .map(|name| fs::read_to_string(repository(format!("tests/process/dynamodb_tables/files/{name}"))).unwrap());
    let read = |sample: &str, seed| {
        fs::write(&paths[0], damaged(sample, seed)).unwrap();
        Definitions::read(&paths, &[])
    };
    let table = TableDefinition { items: paths.to_vec(), ..read(SERVICE, 0).unwrap().tables.remove(0) };
    for sample in stored.iter().map(String::as_str).chain([SERVICE, &table.manifest("shop")]) {
        let accepted = (0..SEEDS).filter(|seed| read(sample, *seed).is_ok()).count();
        // A file of items defines no table, and its damage is found only when it is imported.
        let has_only_items = read(sample, 0).is_ok_and(|definitions| definitions.tables.is_empty());
        assert!(has_only_items || accepted < SEEDS as usize, "{sample}");
    }
    for sample in ITEMS {
        let mut counts = Vec::new();
        for seed in 0..SEEDS {
            fs::write(&paths[0], damaged(sample, seed)).unwrap();
            counts.push(Import::check_seed(&table, &Progress::default()).await.ok());
        }
        assert!(counts[0] == Some(1) && counts.contains(&None), "{sample}");
    }
}
