//! Reads the body of a call, and checks the parameters that many operations share.
//!
//! The collections here bound what a body can make the parser allocate. The checks word their errors as DynamoDB does.
//! Each takes the parameter's `path` in the request, such as `keySchema.1.member`, for its message.

use std::{collections::BTreeSet, fmt, marker::PhantomData, ops::Deref, ops::RangeInclusive};

use serde::de::{self, Deserialize, DeserializeOwned, Deserializer, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde_json::value::RawValue;

use crate::{
    arn::name_in_arn,
    error::{ApiError, ErrorKind, Result, refuse},
};

/// Marks a `ValidationException` on its way through serde, whose errors are only texts.
const VALIDATION: char = '\u{1}';
/// DynamoDB reports no more faults of one request.
const FAULTS_MAX: usize = 10;

/// Reads JSON without a check of its [fields](crate::fields).
pub(crate) fn parse<T: DeserializeOwned>(body: &[u8]) -> Result<T> {
    check_is_object(body)?;
    serde_json::from_slice(body).map_err(from_serde)
}

/// serde would also read a structure from an array.
pub(crate) fn check_is_object(body: &[u8]) -> Result<()> {
    if body.trim_ascii_start().starts_with(b"{") {
        return Ok(());
    }
    Err(ApiError::new(ErrorKind::Serialization, "the body of the request is no JSON object"))
}

pub(crate) fn from_serde(error: serde_json::Error) -> ApiError {
    let text = error.to_string();
    match text.strip_prefix(VALIDATION) {
        Some(text) => ApiError::validation(text.rsplit_once(" at line ").map_or(text, |(message, _)| message)),
        None => ApiError::new(ErrorKind::Serialization, text),
    }
}

/// An error that [`parse`] reports as a `ValidationException`.
pub(crate) fn to_serde<E: de::Error>(message: &str) -> E {
    E::custom(format_args!("{VALIDATION}{message}"))
}

fn too_many<E: de::Error>(limit: usize) -> E {
    to_serde(&format!("Too many items in a list or map: Member must have length less than or equal to {limit}"))
}

/// A JSON array with a limit, so that a body of tiny elements can't fill the memory.
pub(crate) struct List<T, const MAX: usize>(Vec<T>);

/// A JSON array whose user reports a broken limit in its own words. It keeps at most one element too many, and skips
/// the others.
pub(crate) struct Clipped<T, const MAX: usize>(pub Vec<T>);

/// A JSON object with a limit, in the order of the request.
pub(crate) struct Members<T, const MAX: usize>(Vec<(String, T)>);

/// A value whose `ValidationException` does not end the reading of the body.
pub(crate) struct Deferred<T>(pub Result<T>);

impl<'de, T: DeserializeOwned> Deserialize<'de> for Deferred<T> {
    fn deserialize<D: Deserializer<'de>>(input: D) -> Result<Self, D::Error> {
        match serde_json::from_str(<&RawValue>::deserialize(input)?.get()).map_err(from_serde) {
            Err(error) if error.kind != ErrorKind::Validation => Err(de::Error::custom(error.message)),
            result => Ok(Deferred(result)),
        }
    }
}

impl<T, const MAX: usize> Deref for List<T, MAX> {
    type Target = [T];

    fn deref(&self) -> &[T] {
        &self.0
    }
}

impl<T, const MAX: usize> Deref for Members<T, MAX> {
    type Target = [(String, T)];

    fn deref(&self) -> &[(String, T)] {
        &self.0
    }
}

/// The serde visitor for these collections.
struct Reader<T>(PhantomData<T>);

impl<'de, T: Deserialize<'de>, const MAX: usize> Visitor<'de> for Reader<Clipped<T, MAX>> {
    type Value = Clipped<T, MAX>;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("an array")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut input: A) -> Result<Self::Value, A::Error> {
        let elements = std::iter::from_fn(|| input.next_element().transpose());
        let elements = elements.take(MAX + 1).collect::<Result<Vec<_>, _>>()?;
        if elements.len() > MAX {
            while input.next_element::<IgnoredAny>()?.is_some() {}
        }
        Ok(Clipped(elements))
    }
}

impl<'de, T: Deserialize<'de>, const MAX: usize> Visitor<'de> for Reader<Members<T, MAX>> {
    type Value = Members<T, MAX>;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut input: A) -> Result<Self::Value, A::Error> {
        let members = std::iter::from_fn(|| input.next_entry().transpose());
        let members = members.take(MAX + 1).collect::<Result<Vec<_>, _>>()?;
        if members.len() > MAX { Err(too_many(MAX)) } else { Ok(Members(members)) }
    }
}

impl<'de, T: Deserialize<'de>, const MAX: usize> Deserialize<'de> for List<T, MAX> {
    fn deserialize<D: Deserializer<'de>>(input: D) -> Result<Self, D::Error> {
        let Clipped::<T, MAX>(elements) = Clipped::deserialize(input)?;
        if elements.len() > MAX { Err(too_many(MAX)) } else { Ok(List(elements)) }
    }
}

impl<'de, T: Deserialize<'de>, const MAX: usize> Deserialize<'de> for Clipped<T, MAX> {
    fn deserialize<D: Deserializer<'de>>(input: D) -> Result<Self, D::Error> {
        input.deserialize_seq(Reader::<Self>(PhantomData))
    }
}

impl<'de, T: Deserialize<'de>, const MAX: usize> Deserialize<'de> for Members<T, MAX> {
    fn deserialize<D: Deserializer<'de>>(input: D) -> Result<Self, D::Error> {
        input.deserialize_map(Reader::<Self>(PhantomData))
    }
}

/// Reports the faults of several parameters in one error, as DynamoDB does.
pub(crate) fn check_all(checks: impl IntoIterator<Item = Result<()>>) -> Result<()> {
    let faults = checks.into_iter().filter_map(Result::err).take(FAULTS_MAX);
    let messages: Vec<_> = faults.map(|fault| fault.bare().message).collect();
    match &messages[..] {
        [] => Ok(()),
        [fault] => Err(ApiError::validation(fault).detected()),
        faults => refuse!("{} validation errors detected: {}", faults.len(), faults.join("; ")),
    }
}

fn violation(value: Option<&str>, path: &str, must: &str) -> ApiError {
    let value = value.map_or("null".to_owned(), |value| format!("'{value:.1024}'"));
    ApiError::validation(format!("Value {value} at '{path}' failed to satisfy constraint: Member must {must}"))
        .detected()
}

/// Refuses a missing parameter.
pub(crate) fn required<T>(value: Option<T>, path: &str) -> Result<T> {
    value.ok_or_else(|| violation(None, path, "not be null"))
}

/// Refuses a value that is none of the choices. A missing one passes.
pub(crate) fn one_of<'a>(value: Option<&'a str>, path: &str, choices: &[&str]) -> Result<Option<&'a str>> {
    if value.is_none_or(|value| choices.contains(&value)) {
        return Ok(value);
    }
    Err(violation(value, path, &format!("satisfy enum value set: [{}]", choices.join(", "))))
}

/// How a message names the bound that the number breaks, if it breaks one.
fn broken_bound(number: i64, range: RangeInclusive<i64>) -> Option<String> {
    if number < *range.start() {
        Some(format!("greater than or equal to {}", range.start()))
    } else if number > *range.end() {
        Some(format!("less than or equal to {}", range.end()))
    } else {
        None
    }
}

/// Refuses a number outside a range. A missing one passes.
pub(crate) fn within(value: Option<i64>, path: &str, range: RangeInclusive<i64>) -> Result<Option<i64>> {
    if let Some(number) = value
        && let Some(bound) = broken_bound(number, range)
    {
        return Err(violation(Some(&number.to_string()), path, &format!("have value {bound}")));
    }
    Ok(value)
}

/// Checks a `measure`, which is "value" or "length". DynamoDB's newer messages do not repeat the value.
pub(crate) fn check_bounds(number: Option<i64>, path: &str, measure: &str, range: RangeInclusive<i64>) -> Result<()> {
    let Some(bound) = number.and_then(|number| broken_bound(number, range)) else { return Ok(()) };
    let message = format!("Value at '{path}' failed to satisfy constraint: Member must have {measure} {bound}");
    Err(ApiError::validation(message).detected())
}

/// Checks a text's number of characters.
pub(crate) fn check_text(text: &str, path: &str, lengths: RangeInclusive<i64>) -> Result<()> {
    let Some(bound) = broken_bound(text.chars().count() as i64, lengths) else { return Ok(()) };
    Err(violation(Some(text), path, &format!("have length {bound}")))
}

/// Checks a list's length. The message shows its elements.
pub(crate) fn check_list(elements: &[String], path: &str, lengths: RangeInclusive<i64>) -> Result<()> {
    let Some(bound) = broken_bound(elements.len() as i64, lengths) else { return Ok(()) };
    Err(violation(Some(&format!("[{}]", elements.join(", "))), path, &format!("have length {bound}")))
}

/// The first name that comes a second time.
pub(crate) fn duplicate<T: Ord>(names: &[T]) -> Option<&T> {
    let mut seen = BTreeSet::new();
    names.iter().find(|name| !seen.insert(*name))
}

/// Checks the name of a table or an index.
pub(crate) fn check_name(name: &str, path: &str) -> Result<()> {
    check_text(name, path, 3..=255)?;
    if name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_.-".contains(&byte)) {
        return Ok(());
    }
    Err(violation(Some(name), path, "satisfy regular expression pattern: [a-zA-Z0-9_.-]+"))
}

/// The name in the parameter `TableName`, which may be an ARN.
pub(crate) fn table_name(name: Option<&str>) -> Result<&str> {
    let name = required(name, "tableName")?;
    let name = name_in_arn(name).unwrap_or(name);
    check_name(name, "tableName")?;
    Ok(name)
}
