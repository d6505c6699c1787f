//! Finds the key in the JSON text of a record.
//!
//! The rest of the record is not interpreted. Numbers of any size, text that was cut within a character, and objects
//! of any depth are accepted. The stored value is the text itself.

use std::{borrow::Cow, fmt};

use bytes::Bytes;
use serde::de::IgnoredAny;
use serde_json::Deserializer;

/// If the key field is missing, this many names of other fields are listed.
const NAMES_SHOWN: usize = 8;
/// If a line is no JSON, this much of it is shown.
const CHARACTERS_SHOWN: usize = 40;

/// Why a text is no record.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Problem {
    /// It does not begin like an object. With its first characters.
    NotAnObject(String),
    /// It lacks the field. With the name of that field, and those that it has.
    NoField(String, String),
    /// Any other reason, as a sentence without a full stop.
    Other(String),
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NotAnObject(begin) => write!(f, "no JSON object: it begins with `{begin}`"),
            Self::NoField(field, has) => write!(f, "it has no field {field:?}, but {has}"),
            Self::Other(problem) => f.write_str(problem),
        }
    }
}

/// The key of a record: the value of its field `path`. `a.b` is the field `a.b`, or else the field `b` of the object
/// `a`.
///
/// # Errors
/// The text is no JSON object, lacks the field, or the field's value can't be a key.
pub fn key_of(record: &[u8], path: &str) -> Result<Bytes, Problem> {
    let Ok(record) = std::str::from_utf8(record) else {
        return Err(Problem::Other("it is not UTF-8. Save the file as UTF-8, or convert it with `iconv`".into()));
    };
    if !record.trim_start_matches(BLANK).starts_with('{') {
        return Err(Problem::NotAnObject(excerpt(record)));
    }
    let mut object = record;
    let mut rest = path;
    loop {
        match find(&fields(object)?, rest) {
            Found::Field(value) => return key(value, path),
            Found::Within(value, more) if value.starts_with('{') => {
                object = value;
                rest = more;
            }
            Found::Within(..) | Found::Nothing => return Err(no_field(record, path)),
        }
    }
}

/// The beginning of a text, for a message.
fn excerpt(text: &str) -> String {
    let text = text.trim();
    let mut shown: String = text.chars().take(CHARACTERS_SHOWN).collect();
    if shown.len() < text.len() {
        shown.push('…');
    }
    shown
}

/// Converts the value of the key field to a key.
fn key(value: &str, path: &str) -> Result<Bytes, Problem> {
    let other = |what: &str| Err(Problem::Other(format!("its field {path:?} {what}, and no key")));
    match value.as_bytes().first() {
        Some(b'"') => match serde_json::from_str::<String>(value) {
            Ok(key) => Ok(key.into()),
            Err(_) => other("holds a part of a character"),
        },
        Some(b'-' | b'0'..=b'9') => Ok(Bytes::copy_from_slice(value.as_bytes())),
        Some(b'{') => other("is an object"),
        Some(b'[') => other("is an array"),
        _ => other(&format!("is {value}")),
    }
}

fn no_field(record: &str, path: &str) -> Problem {
    let fields = fields(record).unwrap_or_default();
    let names: Vec<String> = fields.iter().take(NAMES_SHOWN).map(|(name, _)| format!("{name:?}")).collect();
    let has = match (names.is_empty(), fields.len() - names.len()) {
        (true, _) => "is empty".to_owned(),
        (_, 0) => names.join(", "),
        (_, more) => format!("{} and {more} more", names.join(", ")),
    };
    Problem::NoField(path.to_owned(), has)
}

enum Found<'t, 'p> {
    Field(&'t str),
    /// A field that may be an object with the wanted field, and the rest of the path.
    Within(&'t str, &'p str),
    Nothing,
}

fn find<'t, 'p>(fields: &[Field<'t>], path: &'p str) -> Found<'t, 'p> {
    // If several fields have the same name, the last one counts, as in other JSON parsers.
    if let Some((_, value)) = fields.iter().rfind(|(name, _)| name == path) {
        return Found::Field(value);
    }
    let within = |(name, value): &Field<'t>| Some((*value, path.strip_prefix(&**name)?.strip_prefix('.')?));
    fields.iter().rev().find_map(within).map_or(Found::Nothing, |(value, rest)| Found::Within(value, rest))
}

/// The name, and the text of the value.
type Field<'t> = (Cow<'t, str>, &'t str);

const BLANK: [char; 4] = [' ', '\t', '\n', '\r'];

/// The fields of an object. The text must contain nothing else.
fn fields(text: &str) -> Result<Vec<Field<'_>>, Problem> {
    let mut fields = Vec::new();
    let mut rest = text.trim_start_matches(BLANK).strip_prefix('{').unwrap_or_default().trim_start_matches(BLANK);
    let broken = |rest: &str, why: &str| {
        let what = if rest.is_empty() { "half-written JSON" } else { "no JSON object" };
        // The message has the line already.
        let column = text[..text.len() - rest.len()].chars().count() + 1;
        Problem::Other(format!("{what}: {why} at column {column}"))
    };
    if !rest.starts_with('}') {
        loop {
            if !rest.starts_with('"') {
                return Err(broken(rest, "expected a field's name in quotes"));
            }
            let (name, after) = split_value(rest).map_err(|(rest, why)| broken(rest, &why))?;
            let after = after.strip_prefix(':').ok_or_else(|| broken(after, "expected `:`"))?;
            let (value, after) =
                split_value(after.trim_start_matches(BLANK)).map_err(|(rest, why)| broken(rest, &why))?;
            fields.push((unquoted(name), value));
            let Some(more) = after.strip_prefix(',') else {
                rest = after;
                break;
            };
            rest = more.trim_start_matches(BLANK);
        }
    }
    let end = rest.strip_prefix('}').ok_or_else(|| broken(rest, "expected `,` or `}`"))?.trim_start_matches(BLANK);
    if end.is_empty() { Ok(fields) } else { Err(broken(end, "something follows the object")) }
}

/// The JSON value at the beginning of the text, and the rest after blanks. Only its grammar is checked.
/// An error has the text from where it fails, and the reason.
fn split_value(text: &str) -> Result<(&str, &str), (&str, String)> {
    let mut values = Deserializer::from_str(text).into_iter::<IgnoredAny>();
    match values.next() {
        Some(Ok(IgnoredAny)) => {
            let (value, rest) = text.split_at(values.byte_offset());
            Ok((value, rest.trim_start_matches(BLANK)))
        }
        Some(Err(error)) if !error.is_eof() => {
            let why = error.to_string();
            Err((text, why.split(" at line ").next().unwrap_or_default().to_owned()))
        }
        _ => Err(("", "it ends too early".to_owned())),
    }
}

/// Decodes the name of a field. A name with a part of a character stays as it is written.
fn unquoted(name: &str) -> Cow<'_, str> {
    if name.contains('\\') {
        serde_json::from_str(name).map_or(Cow::Borrowed(name), Cow::Owned)
    } else {
        Cow::Borrowed(name.trim_matches('"'))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(record: &str, path: &str) -> String {
        String::from_utf8(key_of(record.as_bytes(), path).unwrap().into()).unwrap()
    }

    fn problem(record: &[u8], path: &str) -> String {
        key_of(record, path).unwrap_err().to_string()
    }

    #[test]
    fn only_the_key_has_to_be_understood() {
        let deep = format!(r#"{{"x":{}{},"id":"deep"}}"#, "[".repeat(10_000), "]".repeat(10_000));
        for (record, key) in [
            (r#" {"n":1e400,"m":92838584930183242888, "id" : "a"} "#, "a"),
            (r#"{"text":"cut off \ud83d","id":"b","\ud83d":1}"#, "b"),
            (r#"{"\u0069d":"\u00e9"}"#, "é"),
            (r#"{"id":"first","id":"last"}"#, "last"),
            (deep.as_str(), "deep"),
        ] {
            assert_eq!(found(record, "id"), key);
        }
    }

    #[test]
    fn a_number_is_taken_as_it_is_written() {
        for number in ["1", "-7", "20000000000000000001", "1.50", "1e3"] {
            assert_eq!(found(&format!(r#"{{"id":{number}}}"#), "id"), number);
        }
    }

    #[test]
    fn a_path_leads_into_objects_and_a_field_of_that_very_name_comes_first() {
        assert_eq!(found(r#"{"user":{"id":7,"x":{}}}"#, "user.id"), "7");
        assert_eq!(found(r#"{"user":{"id":7},"user.id":"own"}"#, "user.id"), "own");
        assert_eq!(found(r#"{"user.id":"own","user":{"id":7}}"#, "user.id"), "own");
        assert_eq!(found(r#"{"a":{"b.c":"dots"}}"#, "a.b.c"), "dots");
        assert_eq!(found(r#"{"a.b":{"c":"dots"}}"#, "a.b.c"), "dots");
        assert!(problem(br#"{"user":7}"#, "user.id").contains(r#"no field "user.id", but "user""#));
    }

    #[test]
    fn what_is_no_record_has_a_reason() {
        for (record, part) in [
            (&b"id,name"[..], "begins with `id,name`"),
            (b"[1]", "no JSON object"),
            (br#"{"id":"half"#, "half-written"),
            (br#"{"id":"a"},"#, "something follows the object at column 11"),
            (br#"{"ID":"a","n":1}"#, r#"no field "id", but "ID", "n""#),
            (b"{}", "is empty"),
            (br#"{"id":null}"#, "is null"),
            (br#"{"id":true}"#, "is true"),
            (br#"{"id":{"a":1}}"#, "is an object"),
            (br#"{"id":"\ud83d"}"#, "part of a character"),
            (b"{\"id\":\"a\",\"name\":\"Zo\xEB\"}", "UTF-8"),
        ] {
            let problem = problem(record, "id");
            assert!(problem.contains(part), "{problem}");
        }
        let long = format!(r#"{{{}}}"#, (0..99).map(|n| format!(r#""f{n}":1"#)).collect::<Vec<_>>().join(","));
        assert!(problem(long.as_bytes(), "id").ends_with(r#""f7" and 91 more"#));
    }

    /// Files may contain anything.
    #[test]
    fn any_bytes_have_a_key_or_a_reason() {
        dynamo_test_support::fuzz::with_random_bytes(20_000, |bytes| {
            let _ = key_of(bytes, "a.b");
        });
    }
}
