//! Reads a file of JSON or YAML. A tag of CloudFormation, such as `!Sub`, becomes its long form.

use std::{io::Read, path::Path};

use serde::Deserialize;
use serde_json::{Value, json};
use serde_yaml::Value as Yaml;

use super::{bounds, text};
use crate::{
    import::ending,
    input::{self, Input},
    manifest::unreadable,
};

/// The endings of files that have only items.
const ITEM_ENDINGS: [&str; 4] = ["csv", "tsv", "jsonl", "ndjson"];
/// The endings of files that are checked against the limits for YAML.
const YAML_ENDINGS: [&str; 3] = ["yaml", "yml", "template"];
/// A larger file has only items. A template has at most 1 MB, and a data model few items.
const BYTES_MAX: u64 = 32 << 20;
/// Each kind of definition has one of these words.
const KEYWORDS: [&str; 7] =
    ["KeySchema", "keySchema", "\"DataModel\"", "AWS::", "service:", "\"service\":", "Resources:"];
/// A file with one of these words in its first [`HEAD_BYTES`] is meant as a definition.
const HEAD_KEYWORDS: [&str; 4] = ["\"DataModel\"", "\"ModelName\"", "\"KeySchema\"", "AWS::DynamoDB"];
const HEAD_BYTES: usize = 64 << 10;
/// The header of an export has a table's definition too, but the file is one of items.
const EXPORT_START: &str = "{\"export\"";
const GZIP_MAGIC: [u8; 2] = [0x1f, 0x8b];

/// Whether a file in a folder is read. `.gz` may follow its ending.
pub fn has_known_ending(file: &Path) -> bool {
    let ending = ending(file);
    ending == "json" || YAML_ENDINGS.contains(&ending.as_str()) || ITEM_ENDINGS.contains(&ending.as_str())
}

/// The documents of a file. The list is empty if it can only be a file of items.
pub fn read_if_definition(path: &Path) -> Result<Vec<Value>, String> {
    let ending = ending(path);
    if ITEM_ENDINGS.contains(&ending.as_str()) {
        return path.metadata().map(|_| Vec::new()).map_err(|error| unreadable(path, &error));
    }
    let bytes = read_bounded(path)?;
    let head = String::from_utf8_lossy(&bytes[..bytes.len().min(HEAD_BYTES)]);
    let is_yaml = YAML_ENDINGS.contains(&ending.as_str());
    let begins_as_definition = HEAD_KEYWORDS.iter().any(|word| head.contains(word)) && !head.starts_with(EXPORT_START);
    // A definition that is too large is an error. Any other large file is taken for items.
    if is_yaml || begins_as_definition {
        check_size(&bytes, path)?;
    }
    if bytes.len() as u64 > BYTES_MAX || bytes.starts_with(&GZIP_MAGIC) {
        return Ok(Vec::new());
    }

    let text = dynamo_text::decode(bytes).map_err(|why| format!("{}: {why}", input::name(path)))?;
    let may_be_definition = KEYWORDS.iter().any(|word| text.contains(word)) && !text.starts_with(EXPORT_START);
    if may_be_definition {
        return parse(&text, path);
    }
    let checked = if is_yaml { bounds::check_yaml(&text) } else { bounds::check_brackets(&text) };
    checked.map(|()| Vec::new()).map_err(|why| format!("{}: {why}", input::name(path)))
}

/// The first document of a file that a template includes.
pub fn read(path: &Path) -> Result<Value, String> {
    let bytes = read_bounded(path)?;
    check_size(&bytes, path)?;
    let text = dynamo_text::decode(bytes).map_err(|why| format!("{}: {why}", path.display()))?;
    Ok(parse(&text, path)?.into_iter().next().unwrap_or_default())
}

fn check_size(bytes: &[u8], path: &Path) -> Result<(), String> {
    if bytes.len() as u64 <= BYTES_MAX {
        return Ok(());
    }
    Err(format!(
        "{} is larger than the limit of {} MiB for definitions: give its items to `dynamo import`",
        input::name(path),
        BYTES_MAX >> 20
    ))
}

/// Reads at most one byte more than the limit.
fn read_bounded(path: &Path) -> Result<Vec<u8>, String> {
    let mut bytes = Vec::new();
    let read = Input::open(path).and_then(|input| input.into_bytes().take(BYTES_MAX + 1).read_to_end(&mut bytes));
    read.map(|_| bytes).map_err(|error| unreadable(path, &error))
}

/// Parses the documents as JSON, or else as YAML, which also reads JSON with trailing commas.
fn parse(text: &str, path: &Path) -> Result<Vec<Value>, String> {
    // JSON has no comments, but people write them. An empty line in their place keeps the line numbers of errors.
    let uncommented =
        Vec::from_iter(text.lines().map(|line| if line.trim_start().starts_with("//") { "" } else { line })).join("\n");
    let in_file = |why| format!("{}: {why}", input::name(path));
    bounds::check_json(&uncommented).map_err(in_file)?;
    let as_json = serde_json::Deserializer::from_str(&uncommented).into_iter().collect::<Result<Vec<Value>, _>>();
    let json_error = match as_json {
        Ok(documents) => return Ok(documents),
        Err(error) => error,
    };

    // If YAML fails too, the user gets the error for the format that the file looks like.
    let looks_like_json = text.trim_start().starts_with(['{', '[']);
    if let Err(why) = bounds::check_yaml(text) {
        return Err(in_file(if looks_like_json {
            format!("it is no valid JSON ({json_error}), and {why}")
        } else {
            why
        }));
    }
    match parse_yaml(text) {
        Ok(documents) => Ok(documents),
        Err(_) if looks_like_json => Err(format!("{} is no valid JSON: {json_error}", input::name(path))),
        Err(yaml_error) => Err(format!("{} is no valid YAML: {yaml_error}", input::name(path))),
    }
}

fn parse_yaml(text: &str) -> Result<Vec<Value>, serde_yaml::Error> {
    let mut documents = Vec::new();
    for document in serde_yaml::Deserializer::from_str(text) {
        let mut value = Yaml::deserialize(document)?;
        value.apply_merge()?;
        documents.push(from_yaml(value));
    }
    Ok(documents)
}

/// Converts YAML to JSON. `!Sub x` becomes `{"Fn::Sub": x}`, and the names of members become strings.
fn from_yaml(value: Yaml) -> Value {
    match value {
        Yaml::Sequence(elements) => elements.into_iter().map(from_yaml).collect(),
        Yaml::Mapping(members) => members
            .into_iter()
            .map(|(name, value)| (text(&from_yaml(name)).unwrap_or_default(), from_yaml(value)))
            .collect(),
        Yaml::Tagged(tagged) => match tagged.tag.to_string().trim_start_matches('!') {
            name @ ("Ref" | "Condition") => json!({ name: from_yaml(tagged.value) }),
            name => json!({ format!("Fn::{name}"): from_yaml(tagged.value) }),
        },
        scalar => json!(scalar),
    }
}
