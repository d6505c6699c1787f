//! Decides for each field of each request whether the API obeys it, refuses it, or accepts it as harmless.
//!
//! `model` lists the fields, and `reader` applies that list while a body is parsed. A field that is not listed is
//! refused, because it may be a guard that a later SDK has added. AWS ignores such a field.
//!
//! This module does not look at values. An operation refuses those that it can't obey.

mod model;
mod reader;

use serde::de::{DeserializeOwned, IgnoredAny};

use self::reader::Checked;
use crate::{
    Operation,
    error::Result,
    parameters::{check_is_object, from_serde},
};

/// A field's name, and what the API does with it.
pub type Field = (&'static str, Rule);

/// What the API does with a field of a request.
#[derive(Debug, Clone, Copy)]
pub enum Rule {
    /// The operation obeys the value, or refuses it.
    Obeyed,
    /// An object with these fields, or a list of such objects.
    Object(&'static [Field]),
    /// A map whose values are as in [`Rule::Object`]. The client chooses the keys.
    Map(&'static [Field]),
    /// The field has no effect, and no application can rely on one. The text says why.
    Harmless(&'static str),
    /// The call fails unless the value is empty. The text says what to do.
    Refused(&'static str),
}

impl Operation {
    /// The fields of its request.
    pub fn fields(self) -> &'static [Field] {
        model::of(self)
    }

    /// Whether its request has this field at the top.
    pub fn has_field(self, name: &str) -> bool {
        self.fields().iter().any(|(known, _)| *known == name)
    }
}

/// Parses the body of a call, and checks its fields in the same pass.
pub(crate) fn parse<T: DeserializeOwned>(operation: Operation, body: &[u8]) -> Result<T> {
    check_is_object(body)?;
    let mut json = serde_json::Deserializer::from_slice(body);
    let input = T::deserialize(Checked::object(&mut json, operation.fields())).map_err(from_serde)?;
    json.end().map_err(from_serde)?;
    Ok(input)
}

/// Only checks the fields, for an operation that parses its body later or in parts.
pub(crate) fn check(operation: Operation, body: &[u8]) -> Result<()> {
    parse::<IgnoredAny>(operation, body)?;
    Ok(())
}
