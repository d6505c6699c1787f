//! The `#names` and `:values` that the expressions of one request share.

use bytes::Bytes;

use super::{Condition, Projection, Update, parser::Parser};
use crate::{
    error::{Result, ensure, refuse},
    value::Literal,
};

/// Each use counts, because each use is copied into the program of a write.
const SUBSTITUTED_BYTES_MAX: usize = 2 << 20;

/// The placeholders of a request, and which of them its expressions have used.
pub(crate) struct Placeholders<'a> {
    /// All uses of a name share its bytes.
    names: Vec<(&'a String, Bytes)>,
    values: &'a [(String, Literal)],
    /// For the names, and then for the values.
    used: Vec<bool>,
    substituted_bytes: usize,
    has_expressions: bool,
}

impl<'a> Placeholders<'a> {
    pub fn new(names: Option<&'a [(String, String)]>, values: Option<&'a [(String, Literal)]>) -> Result<Self> {
        ensure!(names.is_none_or(|names| !names.is_empty()), "ExpressionAttributeNames must not be empty");
        ensure!(values.is_none_or(|values| !values.is_empty()), "ExpressionAttributeValues must not be empty");
        let names = names.unwrap_or_default();
        let values = values.unwrap_or_default();
        for (key, name) in names {
            check_key(key, '#', "Names")?;
            let fault = "Empty attribute name";
            ensure!(!name.is_empty(), "ExpressionAttributeNames contains invalid value: {fault} for key {key}");
        }
        for (key, _) in values {
            check_key(key, ':', "Values")?;
        }
        let names: Vec<_> = names.iter().map(|(key, name)| (key, name.clone().into())).collect();
        let used = vec![false; names.len() + values.len()];
        Ok(Placeholders { names, values, used, substituted_bytes: 0, has_expressions: false })
    }

    pub fn condition(&mut self, parameter: &str, text: &'a str) -> Result<Condition> {
        self.parse(parameter, text, |parser| parser.condition())
    }

    pub fn update(&mut self, text: &'a str) -> Result<Update> {
        self.parse("UpdateExpression", text, |parser| parser.update())
    }

    pub fn projection(&mut self, text: &'a str) -> Result<Projection> {
        self.parse("ProjectionExpression", text, |parser| parser.projection())
    }

    /// Parses a whole expression by one rule of the grammars.
    fn parse<T>(&mut self, parameter: &str, text: &'a str, rule: fn(&mut Parser<'_, 'a>) -> Result<T>) -> Result<T> {
        self.has_expressions = true;
        let parsed = Parser::new(text, self).and_then(|mut parser| {
            let parsed = rule(&mut parser)?;
            // The empty token is the end.
            parser.expect("")?;
            Ok(parsed)
        });
        parsed.map_err(|error| error.prefixed(&format!("Invalid {parameter}: ")))
    }

    pub(super) fn name(&mut self, key: &str) -> Result<Bytes> {
        let Some(index) = self.names.iter().position(|(known, _)| *known == key) else {
            refuse!("An expression attribute name used in the document path is not defined; attribute name: {key}");
        };
        let name = self.names[index].1.clone();
        self.count_use(index, name.len())?;
        Ok(name)
    }

    pub(super) fn value(&mut self, key: &str) -> Result<Literal> {
        let Some(index) = self.values.iter().position(|(known, _)| known == key) else {
            refuse!("An expression attribute value used in expression is not defined; attribute value: {key}");
        };
        let value = &self.values[index].1;
        self.count_use(self.names.len() + index, value.payload.len())?;
        Ok(value.clone())
    }

    fn count_use(&mut self, index: usize, bytes: usize) -> Result<()> {
        self.used[index] = true;
        self.substituted_bytes += bytes;
        ensure!(self.substituted_bytes <= SUBSTITUTED_BYTES_MAX, "The substituted names and values exceed 2 MB");
        Ok(())
    }

    /// Refuses placeholders that no expression has used.
    pub fn finish(self) -> Result<()> {
        let keys = self.names.iter().map(|(key, _)| *key).chain(self.values.iter().map(|(key, _)| key));
        let mut unused: Vec<_> = keys.zip(&self.used).filter(|(_, used)| !**used).map(|(key, _)| &key[..]).collect();
        // The message is about the names, or else about the values.
        let Some(sigil) = unused.first().map(|key| &key[..1]) else { return Ok(()) };
        let kind = if sigil == "#" { "Names" } else { "Values" };
        ensure!(self.has_expressions, "ExpressionAttribute{kind} can only be specified when using expressions");
        unused.retain(|key| key.starts_with(sigil));
        refuse!("Value provided in ExpressionAttribute{kind} unused in expressions: keys: {{{}}}", unused.join(", "));
    }
}

fn check_key(key: &str, sigil: char, kind: &str) -> Result<()> {
    let is_word = |word: &str| !word.is_empty() && word.chars().all(super::parser::is_word_character);
    let is_valid = key.len() <= 255 && key.strip_prefix(sigil).is_some_and(is_word);
    ensure!(is_valid, "ExpressionAttribute{kind} contains invalid key: Syntax error; key: \"{key}\"");
    Ok(())
}
