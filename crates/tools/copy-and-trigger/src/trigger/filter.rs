//! Lambda's filters: JSON patterns with values and operators.

use std::ops::{Bound, RangeBounds};

use dynamo_dynamodb_server::sortable_number;
use serde_json::{Map, Value};

/// A record passes if one pattern matches it, or if there is none.
pub const PATTERNS_MAX: usize = 5;
const PATTERN_BYTES_MAX: usize = 4096;
const OPERATORS: &str = "prefix, suffix, equals-ignore-case, numeric, anything-but or exists";

/// The lower and the upper end, from [`sortable_number`].
pub type NumberRange = (Bound<Vec<u8>>, Bound<Vec<u8>>);

/// What a part of a record has to be.
#[derive(Debug, Clone, PartialEq)]
pub enum Pattern {
    /// An object.
    Object {
        /// Each of these matches.
        members: Vec<(String, Pattern)>,
        /// Those of `$or`. One of them matches the same object, unless there is none.
        alternatives: Vec<Pattern>,
    },
    /// One of these holds.
    Leaf(Vec<Test>),
}

/// What a value has to be.
#[derive(Debug, Clone, PartialEq)]
pub enum Test {
    /// It is this one.
    Equals(Value),
    /// It is a string that begins with this.
    Prefix(String),
    /// It is a string that ends with this.
    Suffix(String),
    /// It is a string that is this one in lower case.
    EqualsIgnoringCase(String),
    /// It is a number in a range.
    Numeric {
        /// The bounds that the number has to keep.
        range: NumberRange,
        /// Whether the value is that of a number attribute, which a record has as a string. Lambda matches none of
        /// those, and so drops every record.
        is_attribute: bool,
    },
    /// The value exists, and none of these holds.
    AnythingBut(Vec<Test>),
    /// It exists, or it does not.
    Exists(bool),
}

/// Reads the JSON of the AWS CLI's `--filter-criteria`.
pub fn criteria(text: &str) -> Result<Vec<Pattern>, String> {
    let shape = || r#"give {"Filters": [{"Pattern": "..."}]}"#.to_owned();
    let given: Value = serde_json::from_str(text).map_err(|_| shape())?;
    let filters = given["Filters"].as_array().ok_or_else(shape)?;
    filters.iter().map(|filter| pattern(filter["Pattern"].as_str().ok_or_else(shape)?)).collect()
}

/// Reads one pattern.
pub fn pattern(text: &str) -> Result<Pattern, String> {
    match serde_json::from_str(text).map_err(|error| format!("a pattern is JSON: {error}"))? {
        _ if text.len() > PATTERN_BYTES_MAX => Err(format!("a pattern has at most {PATTERN_BYTES_MAX} bytes")),
        Value::Object(object) => Pattern::of_object(&object),
        _ => Err(r#"a pattern is an object, such as {"eventName": ["INSERT"]}"#.to_owned()),
    }
}

impl Pattern {
    fn of_object(object: &Map<String, Value>) -> Result<Self, String> {
        if object.is_empty() {
            return Err("an object in a pattern needs a member".to_owned());
        }
        let mut members = Vec::new();
        let mut alternatives = Vec::new();
        for (name, given) in object {
            if name == "$or" {
                alternatives = Self::of_alternatives(given)?;
            } else {
                members.push((name.clone(), Self::of_member(name, given)?));
            }
        }
        Ok(Self::Object { members, alternatives })
    }

    fn of_alternatives(given: &Value) -> Result<Vec<Self>, String> {
        let shape = || format!("$or takes a list of two or more objects, not {given}");
        let objects = given.as_array().filter(|objects| objects.len() >= 2).ok_or_else(shape)?;
        objects.iter().map(|object| Self::of_object(object.as_object().ok_or_else(shape)?)).collect()
    }

    fn of_member(name: &str, given: &Value) -> Result<Self, String> {
        match given {
            Value::Object(object) => Self::of_object(object),
            Value::Array(tests) if !tests.is_empty() => {
                let is_number_attribute = matches!(name.rsplit('.').next(), Some("N" | "NS"));
                let tests = tests.iter().map(|test| Test::of(test, is_number_attribute));
                tests.collect::<Result<_, _>>().map(Self::Leaf)
            }
            other => Err(format!("{other} is neither an object with members nor a list of values")),
        }
    }

    /// Whether it matches a record.
    pub fn matches(&self, record: &Value) -> bool {
        self.matches_part(Some(record))
    }

    /// As in Lambda, a name with dots may stand for nested members.
    fn matches_member(&self, name: &str, parent: Option<&Value>) -> bool {
        if let Some(Value::Array(elements)) = parent
            && !elements.is_empty()
        {
            return elements.iter().any(|element| self.matches_member(name, Some(element)));
        }
        let member = |name: &str| parent?.get(name);
        let nested = name.rmatch_indices('.').find_map(|(dot, _)| Some((member(&name[..dot])?, &name[dot + 1..])));
        match (member(name), nested) {
            (None, Some((outer, rest))) => self.matches_member(rest, Some(outer)),
            (found, _) => self.matches_part(found),
        }
    }

    /// A list in the record matches if one of its elements does.
    fn matches_part(&self, value: Option<&Value>) -> bool {
        match (self, value) {
            (_, Some(Value::Array(elements))) if !elements.is_empty() => {
                elements.iter().any(|value| self.matches_part(Some(value)))
            }
            (Self::Object { members, alternatives }, _) => {
                members.iter().all(|(name, pattern)| pattern.matches_member(name, value))
                    && (alternatives.is_empty() || alternatives.iter().any(|pattern| pattern.matches_part(value)))
            }
            (Self::Leaf(tests), _) => {
                tests.iter().any(|test| test.holds(value.filter(|value| !value.is_object() && !value.is_array())))
            }
        }
    }
}

impl Test {
    fn of(given: &Value, is_number_attribute: bool) -> Result<Self, String> {
        let is_value = |value: &Value| !value.is_object() && !value.is_array();
        let operator = given.as_object().filter(|members| members.len() == 1).and_then(|members| members.iter().next());
        match operator.map(|(name, argument)| (name.as_str(), argument)) {
            _ if is_value(given) => Ok(Self::Equals(given.clone())),
            Some(("prefix", Value::String(prefix))) => Ok(Self::Prefix(prefix.clone())),
            Some(("suffix", Value::String(suffix))) => Ok(Self::Suffix(suffix.clone())),
            Some(("equals-ignore-case", Value::String(text))) => Ok(Self::EqualsIgnoringCase(text.to_lowercase())),
            Some(("numeric", comparisons)) => match numeric_range(comparisons) {
                Some(range) => Ok(Self::Numeric { range, is_attribute: is_number_attribute }),
                None => Err(format!(r#"{given} is no range: write it as ["=", 5], ["<", 5] or [">", 0, "<=", 5]"#)),
            },
            Some(("exists", Value::Bool(exists))) => Ok(Self::Exists(*exists)),
            Some(("anything-but", Value::Array(values))) if values.iter().all(is_value) => {
                Ok(Self::AnythingBut(values.iter().cloned().map(Self::Equals).collect()))
            }
            Some(("anything-but", one)) => match Self::of(one, is_number_attribute)? {
                Self::Numeric { .. } | Self::AnythingBut(_) | Self::Exists(_) => {
                    Err(format!("{given} is not supported: use values, prefix, suffix or equals-ignore-case in it"))
                }
                excluded => Ok(Self::AnythingBut(vec![excluded])),
            },
            _ => Err(format!("{given} is not supported: use values, {OPERATORS}")),
        }
    }

    fn holds(&self, value: Option<&Value>) -> bool {
        match (self, value) {
            (Self::Exists(exists), _) => *exists == value.is_some(),
            (_, None) => false,
            (Self::Equals(Value::Number(wanted)), Some(value)) => value.as_f64() == wanted.as_f64(),
            (Self::Equals(wanted), Some(value)) => value == wanted,
            (Self::Prefix(prefix), Some(value)) => value.as_str().is_some_and(|text| text.starts_with(prefix)),
            (Self::Suffix(suffix), Some(value)) => value.as_str().is_some_and(|text| text.ends_with(suffix)),
            (Self::EqualsIgnoringCase(wanted), Some(value)) => {
                value.as_str().is_some_and(|text| text.to_lowercase() == *wanted)
            }
            (Self::Numeric { range, is_attribute }, Some(value)) => {
                let number = match value {
                    Value::String(text) if *is_attribute => sortable_number(text),
                    other => json_number(other),
                };
                number.is_some_and(|number| range.contains(&number))
            }
            (Self::AnythingBut(tests), _) => !tests.iter().any(|test| test.holds(value)),
        }
    }
}

fn json_number(value: &Value) -> Option<Vec<u8>> {
    sortable_number(&value.as_number()?.to_string())
}

/// Reads one comparison, or a lower and then an upper end. `None` for anything else, and for a range without numbers.
fn numeric_range(comparisons: &Value) -> Option<NumberRange> {
    let one_sided = |operator: &Value, number: &Value| {
        let number = json_number(number)?;
        Some(match operator.as_str()? {
            "=" => (Bound::Included(number.clone()), Bound::Included(number)),
            ">" => (Bound::Excluded(number), Bound::Unbounded),
            ">=" => (Bound::Included(number), Bound::Unbounded),
            "<" => (Bound::Unbounded, Bound::Excluded(number)),
            "<=" => (Bound::Unbounded, Bound::Included(number)),
            _ => return None,
        })
    };
    match &comparisons.as_array()?[..] {
        [operator, number] => one_sided(operator, number),
        [above, low, below, high] if json_number(low) < json_number(high) => {
            let (lower, Bound::Unbounded) = one_sided(above, low)? else { return None };
            let (Bound::Unbounded, upper) = one_sided(below, high)? else { return None };
            Some((lower, upper))
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_pattern_matches_as_in_lambda() {
        let image = json!({
            "id": { "S": "ORDER#7" }, "n": { "N": "5" }, "tags": { "SS": ["a", "b"] },
            "a.b": { "L": [{ "S": "x" }, { "S": "y" }] },
        });
        let record = json!({ "eventName": "INSERT", "dynamodb": { "NewImage": image, "SizeBytes": 30 } });
        let of_image = |part: Value| json!({ "dynamodb": { "NewImage": part } });
        for (given, matches) in [
            (json!({ "eventName": ["MODIFY", "INSERT"], "dynamodb": { "SizeBytes": [30.0] } }), true),
            (json!({ "eventName": ["INSERT"], "userIdentity": { "type": ["Service"] } }), false),
            (json!({ "userIdentity": { "type": [{ "exists": false }] } }), true),
            (json!({ "eventName": [{ "anything-but": ["REMOVE", "MODIFY"] }] }), true),
            (of_image(json!({ "id": { "S": [{ "prefix": "ORDER#" }] }, "tags": { "SS": ["b"] } })), true),
            (of_image(json!({ "id": { "S": [{ "anything-but": { "prefix": "ORDER" } }] } })), false),
            (of_image(json!({ "other": { "S": [{ "anything-but": "x" }] } })), false),
            (of_image(json!({ "n": { "N": [5] } })), false),
            (of_image(json!({ "id": [{ "exists": true }] })), false),
            (of_image(json!({ "other": { "S": [null] } })), false),
            (json!({ "dynamodb.NewImage.id.S": [{ "prefix": "ORDER" }] }), true),
            (json!({ "dynamodb.NewImage": { "n.N": ["6"] } }), false),
            (json!({ "dynamodb.NewImage.n.N": [{ "exists": false }] }), false),
            (json!({ "dynamodb.OldImage.n.N": [{ "exists": false }] }), true),
            (json!({ "dynamodb.NewImage.a.b.L.S": ["y"] }), true),
            (of_image(json!({ "a.b": { "L": { "S": ["x"] } } })), true),
            (of_image(json!({ "id": { "S": [{ "suffix": "#7" }] } })), true),
            (of_image(json!({ "id": { "S": [{ "suffix": "ORDER" }] } })), false),
            (of_image(json!({ "id": { "S": [{ "anything-but": { "suffix": "#7" } }] } })), false),
            (of_image(json!({ "id": { "S": [{ "equals-ignore-case": "Order#7" }] } })), true),
            (of_image(json!({ "id": { "S": [{ "equals-ignore-case": "order" }] } })), false),
            (json!({ "dynamodb": { "SizeBytes": [{ "numeric": [">", 9.5, "<=", 30] }] } }), true),
            (json!({ "dynamodb": { "SizeBytes": [{ "numeric": ["<", 30] }] } }), false),
            (json!({ "$or": [{ "eventName": ["REMOVE"] }, { "dynamodb.SizeBytes": [30] }] }), true),
            (json!({ "$or": [{ "eventName": ["REMOVE"] }, { "dynamodb.SizeBytes": [31] }] }), false),
            (of_image(json!({ "n": { "N": ["5"] }, "$or": [{ "x.S": ["x"] }, { "tags.SS": ["a"] }] })), true),
            (of_image(json!({ "n": { "N": ["6"] }, "$or": [{ "x.S": ["x"] }, { "tags.SS": ["a"] }] })), false),
        ] {
            assert_eq!(pattern(&given.to_string()).unwrap().matches(&record), matches, "{given}");
        }
    }

    #[test]
    fn numeric_compares_number_attributes_exactly() {
        let record = json!({
            "n": { "N": "-5" }, "id": { "N": "9007199254740993" }, "set": { "NS": ["1", "10"] }, "text": { "S": "5" },
        });
        for (path, comparisons, matches) in [
            ("n.N", json!(["=", -5.0]), true),
            ("n.N", json!([">=", -5, "<", 0]), true),
            ("n.N", json!([">", -5]), false),
            ("id.N", json!([">", 9_007_199_254_740_992_u64]), true),
            ("set.NS", json!([">", 9]), true),
            ("set.NS", json!([">", 1, "<", 10]), false),
            ("text.S", json!(["=", 5]), false),
            ("other.N", json!(["<", 1e100]), false),
        ] {
            let given = json!({ path: [{ "numeric": comparisons }] });
            assert_eq!(pattern(&given.to_string()).unwrap().matches(&record), matches, "{given}");
        }
    }

    #[test]
    fn what_it_can_not_match_is_refused() {
        for text in ["", "[1]", "{}", r#"{"a": "b"}"#, r#"{"a": []}"#, r#"{"a": [{"wildcard": "*"}]}"#] {
            assert!(pattern(text).is_err(), "{text}");
        }
        for range in [r#"[">"]"#, r#"[">", "1"]"#, r#"["!=", 1]"#, r#"[">", 2, "<", 1]"#, r#"["<", 1, ">", 2]"#] {
            let refused = pattern(&format!(r#"{{"a": [{{"numeric": {range}}}]}}"#)).unwrap_err();
            assert!(refused.contains("is no range"), "{refused}");
        }
        assert!(pattern(r#"{"a": [{"anything-but": {"exists": true}}]}"#).is_err());
        assert!(pattern(r#"{"$or": [{"a": [1]}]}"#).unwrap_err().contains("two or more"));
        assert_eq!(criteria(r#"{"Filters": [{"Pattern": "{\"a\": [1]}"}]}"#).unwrap().len(), 1);
    }
}
