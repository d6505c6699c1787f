//! The grammar of values. They go straight into the stored format.
//!
//! ```text
//! value   'text' | number | TRUE | FALSE | NULL | ? | [value, ...] | {'name': value, ...} | <<value, ...>>
//! ```

use super::{
    parser::{Parser, not_empty},
    tokens::TokenKind,
};
use crate::{
    error::{Result, ensure, refuse},
    value::{LEVEL_MAX, Literal, TOO_DEEP, Type, Value, number::Number, sort_map, sort_set, wrap, write_bytes},
};

impl Parser<'_> {
    /// `level` is 1 for the value of an attribute, and 0 for a whole item.
    pub fn literal(&mut self, level: usize) -> Result<Literal> {
        let mut out = Vec::new();
        self.value(level, &mut out)?;
        Literal::from_written(out, level)
    }

    /// Appends one value to `out`, and returns its type.
    fn value(&mut self, level: usize, out: &mut Vec<u8>) -> Result<Type> {
        ensure!(level <= LEVEL_MAX + 1, "{TOO_DEEP}");
        let start = out.len();
        let token = self.token();
        let kind = if self.accept("?") {
            let parameter = self.parameter()?;
            out.extend_from_slice(&parameter.payload);
            parameter.kind
        } else if self.accept("[") {
            self.elements("]", |parser| parser.value(level + 1, out))?;
            Type::List
        } else if self.accept("{") {
            self.elements("}", |parser| parser.member(level + 1, out))?;
            sort_map(start, out);
            Type::Map
        } else if self.accept("<<") {
            let kind = set_type(&self.elements(">>", |parser| parser.value(level + 1, out))?)?;
            sort_set(kind, start, out)?;
            kind
        } else if self.accept("TRUE") || self.accept("FALSE") {
            out.push(token.is("TRUE").into());
            Type::Bool
        } else if self.accept("NULL") {
            Type::Null
        } else if token.kind == TokenKind::String {
            out.extend_from_slice(self.advance().unquoted().as_bytes());
            Type::String
        } else {
            self.number()?.encode(out);
            Type::Number
        };
        wrap(kind, start, out);
        Ok(kind)
    }

    /// None or more of something, and the sign that closes them.
    fn elements<T>(&mut self, end: &str, element: impl FnMut(&mut Self) -> Result<T>) -> Result<Vec<T>> {
        let elements = if self.token().is(end) { Vec::new() } else { self.list(element)? };
        self.expect(end)?;
        Ok(elements)
    }

    /// Appends one name and value of a map.
    fn member(&mut self, level: usize, out: &mut Vec<u8>) -> Result<Type> {
        let name = match self.advance() {
            token if token.kind == TokenKind::String => token.unquoted(),
            token if token.is("?") => match self.parameter()?.value() {
                Value { kind: Type::String, payload } => crate::value::text(payload).into_owned(),
                _ => refuse!("The name of an attribute must be a string"),
            },
            token => return Err(self.malformed_at(token, "Expected the name of an attribute in single quotes")),
        };
        write_bytes(not_empty(name)?.as_bytes(), out);
        self.expect(":")?;
        self.value(level, out)
    }

    fn number(&mut self) -> Result<Number> {
        let is_negative = !self.accept("+") && self.accept("-");
        ensure!(!self.token().is("MISSING"), "MISSING must be compared using IS operator");
        if self.token().kind != TokenKind::Number {
            return Err(self.unexpected());
        }
        Number::parse(self.advance().text).map(|number| if is_negative { number.negated() } else { number })
    }
}

/// The type of a set whose members have these types.
fn set_type(members: &[Type]) -> Result<Type> {
    let Some(first) = members.first() else { refuse!("Empty bags are not supported") };
    let is_uniform = members.iter().all(|member| member == first);
    Ok(match first {
        Type::String if is_uniform => Type::StringSet,
        Type::Number if is_uniform => Type::NumberSet,
        Type::Binary if is_uniform => Type::BinarySet,
        _ => refuse!("Unsupported data type in Bag. DynamoDB only supports either numbers or strings in bags"),
    })
}
