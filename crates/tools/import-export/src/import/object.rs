//! Reads an object for `ImportTable`. As on AWS the caller names the format, and each record has to be in it.
//!
//! Both readers pass each record to `each`, as `{"Item": ...}` and with its line, until that returns `Break`.

use std::{
    io::{self, Read},
    ops::ControlFlow,
};

use serde_json::value::RawValue;

use super::{
    csv_reader::Rows,
    csv_rows::{Header, Style},
    declared::Declared,
};
use crate::{
    input::{self, Text},
    line::without_line,
    plain::TEXT_BYTES_MAX,
};

/// Reads DynamoDB JSON. A line may have several items.
pub fn read_json(from: impl Read, mut each: impl FnMut(u64, Text) -> ControlFlow<()>) -> io::Result<()> {
    input::split(from, TEXT_BYTES_MAX, |line, text| {
        let Ok(json) = &text else { return each(line, text) };
        for value in serde_json::Deserializer::from_slice(json).into_iter::<&RawValue>() {
            match value {
                Ok(value) => each(line, Ok(json.slice_ref(value.get().as_bytes())))?,
                Err(why) => return each(line, Err(format!("it is not JSON: {}", without_line(&why.to_string())))),
            }
        }
        ControlFlow::Continue(())
    })
}

/// Reads CSV for a table with this definition. The first row is the header, unless `columns` stand for that. Each other
/// row is an item, whatever it looks like.
pub fn read_csv(
    from: impl Read,
    definition: &str,
    separator: Option<char>,
    columns: Option<&[String]>,
    mut each: impl FnMut(u64, Text) -> ControlFlow<()>,
) -> io::Result<()> {
    let declared = Declared::of_definition(definition).ok_or_else(|| io::Error::other("the table has no key"))?;
    let separator = u8::try_from(separator.unwrap_or(',')).map_err(io::Error::other)?;
    let mut rows = Rows::new(dynamo_text::text(from), separator);
    let header = match columns {
        Some(columns) => header(&Vec::from_iter(columns.iter().map(String::as_str)), separator, &declared),
        None => match rows.next()? {
            Some(row) => row.texts().and_then(|columns| header(&columns, separator, &declared)),
            None => return Ok(()),
        },
    };
    let header = header.map_err(io::Error::other)?;
    while let Some(row) = rows.next()? {
        if each(row.line, header.item(&row, &declared)).is_break() {
            break;
        }
    }
    Ok(())
}

fn header(columns: &[&str], separator: u8, declared: &Declared) -> Result<Header, String> {
    let style = Style::of(columns, declared).ok_or_else(|| {
        let first = columns.first().copied().unwrap_or_default();
        format!(
            "the header does not name the key {}. Check Delimiter and HeaderList. Its first column is {first:?}",
            declared.show_key()
        )
    })?;
    Header::new(columns, style, separator, declared)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    /// The items, for a table whose key `id` has this type.
    fn items(text: &str, kind: &str, separator: Option<char>, columns: Option<&[String]>) -> io::Result<Value> {
        let definition = json!({
            "KeySchema": [{ "AttributeName": "id" }],
            "AttributeDefinitions": [{ "AttributeName": "id", "AttributeType": kind }],
        });
        let mut items = Vec::new();
        read_csv(text.as_bytes(), &definition.to_string(), separator, columns, |_, row| {
            items.push(serde_json::from_slice::<Value>(&row.unwrap()).unwrap()["Item"].take());
            ControlFlow::Continue(())
        })?;
        Ok(items.into())
    }

    #[test]
    fn numbers_and_names_are_taken_as_they_are() {
        let read = items("id; name\n48.137; ann\n1.71200000012E+12;'=1\n", "N", Some(';'), None).unwrap();
        let expected = json!([
            { "id": { "N": "48.137" }, " name": { "S": " ann" } },
            { "id": { "N": "1.71200000012E+12" }, " name": { "S": "'=1" } },
        ]);
        assert_eq!(read, expected);
    }

    #[test]
    fn a_row_that_looks_like_a_header_or_is_blank_is_an_item() {
        let columns = ["id".to_owned(), "name".to_owned()];
        let read = items("id,name\nname,id\n , \nsep=;,x\n", "S", None, Some(&columns)).unwrap();
        let rows = [("id", "name"), ("name", "id"), (" ", " "), ("sep=;", "x")];
        assert_eq!(read, Value::from_iter(rows.map(|(id, name)| json!({ "id": { "S": id }, "name": { "S": name } }))));
    }

    #[test]
    fn neither_the_separator_nor_the_header_is_searched_for() {
        for text in ["id;name\n1;ann\n", "Users\nid,name\n1,ann\n"] {
            let refused = items(text, "S", None, None).unwrap_err();
            assert!(refused.to_string().contains("Check Delimiter and HeaderList"), "{refused}");
        }
    }
}
