//! Measures a document before it is built in memory. Aliases can make a small YAML file stand for gigabytes.

use std::{cell::Cell, fmt};

use serde::de::{
    DeserializeSeed, Deserializer, EnumAccess, Error, IgnoredAny, MapAccess, SeqAccess, VariantAccess, Visitor,
};

/// So many bytes of a string count as a further value.
const STRING_BYTES_PER_VALUE: usize = 64;
const JSON_VALUES_MAX: usize = 4_000_000;
const YAML_VALUES_MAX: usize = 500_000;
const YAML_BYTES_MAX: usize = 4 << 20;
/// The parser's time grows with the square of the open brackets.
const BRACKETS_MAX: usize = 1000;

/// Checks the number of values in JSON documents. Fails only for a limit. The parser reports other faults.
pub fn check_json(text: &str) -> Result<(), String> {
    let values = Cell::new(0);
    let counter = Counter { values: &values, limit: JSON_VALUES_MAX };
    let mut documents = serde_json::Deserializer::from_str(text);
    // The loop ends at the limit, at a fault, or at the end of the text, which the parser also reports as an error.
    while counter.deserialize(&mut documents).is_ok() {}
    counter.check()
}

/// Checks the size, the brackets and the number of values of YAML documents, with their aliases expanded.
pub fn check_yaml(text: &str) -> Result<(), String> {
    if text.len() > YAML_BYTES_MAX {
        return Err(format!("it is larger than the limit of {} MiB for YAML", YAML_BYTES_MAX >> 20));
    }
    check_brackets(text)?;
    let values = Cell::new(0);
    let counter = Counter { values: &values, limit: YAML_VALUES_MAX };
    // The counter remembers an exceeded limit. Any other error is left to the parser that builds the document.
    let _ = serde_yaml::Deserializer::from_str(text).try_for_each(|document| counter.deserialize(document));
    counter.check()
}

/// Checks the depth of brackets. Those between double quotes do not count.
pub fn check_brackets(text: &str) -> Result<(), String> {
    let mut open = 0usize;
    for line in text.lines() {
        // Without the escaped quotes, every second part of the line is outside a string.
        let line = line.replace(r"\\", "").replace("\\\"", "");
        for byte in line.split('"').step_by(2).flat_map(str::bytes) {
            match byte {
                b'[' | b'{' if open == BRACKETS_MAX => {
                    return Err(format!("it has more than the limit of {BRACKETS_MAX} open brackets"));
                }
                b'[' | b'{' => open += 1,
                b']' | b'}' => open = open.saturating_sub(1),
                _ => {}
            }
        }
    }
    Ok(())
}

/// A visitor that builds nothing. It counts values, and stops the parser at the limit.
#[derive(Clone, Copy)]
struct Counter<'a> {
    values: &'a Cell<usize>,
    limit: usize,
}

impl Counter<'_> {
    fn check(self) -> Result<(), String> {
        if self.values.get() > self.limit {
            return Err(format!("it stands for more than the limit of {} values", self.limit));
        }
        Ok(())
    }

    fn add<E: Error>(self, values: usize) -> Result<(), E> {
        self.values.update(|sum| sum + values);
        self.check().map_err(E::custom)
    }
}

impl<'de> DeserializeSeed<'de> for Counter<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, from: D) -> Result<(), D::Error> {
        self.add::<D::Error>(1)?;
        from.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Counter<'_> {
    type Value = ();

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("any value")
    }

    fn visit_unit<E>(self) -> Result<(), E> {
        Ok(())
    }

    fn visit_none<E>(self) -> Result<(), E> {
        Ok(())
    }

    fn visit_bool<E>(self, _: bool) -> Result<(), E> {
        Ok(())
    }

    fn visit_i64<E>(self, _: i64) -> Result<(), E> {
        Ok(())
    }

    fn visit_u64<E>(self, _: u64) -> Result<(), E> {
        Ok(())
    }

    fn visit_f64<E>(self, _: f64) -> Result<(), E> {
        Ok(())
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<(), E> {
        self.add(text.len() / STRING_BYTES_PER_VALUE)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<(), A::Error> {
        while list.next_element_seed(self)?.is_some() {}
        Ok(())
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<(), A::Error> {
        while map.next_entry_seed(self, self)?.is_some() {}
        Ok(())
    }

    /// A value with a tag.
    fn visit_enum<A: EnumAccess<'de>>(self, tagged: A) -> Result<(), A::Error> {
        let (_tag, value) = tagged.variant::<IgnoredAny>()?;
        value.newtype_variant_seed(self)
    }
}
