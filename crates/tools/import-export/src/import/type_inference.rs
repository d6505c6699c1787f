//! Notices the cells of CSV that are taken as strings, and may have been something else.

use csv::ByteRecord;
use dynamo_terminal::hints;

use super::csv_rows::Attribute;
use crate::{plain, typed_csv::is_formula};

/// The text behind an apostrophe that keeps a spreadsheet from computing it.
pub fn unguarded(cell: &str) -> Option<&str> {
    cell.strip_prefix('\'').filter(|rest| is_formula(rest))
}

/// Collects what the cells of each column look like.
pub struct TypeInference {
    /// For each column, the type that all its cells look like. `None` while they are empty.
    types: Vec<Option<&'static str>>,
    /// The first line with an apostrophe before a formula.
    first_guarded_line: Option<u64>,
}

impl TypeInference {
    pub fn new(columns: usize) -> Self {
        Self { types: vec![None; columns], first_guarded_line: None }
    }

    pub fn add(&mut self, line: u64, cells: &ByteRecord) {
        for (known, cell) in self.types.iter_mut().zip(cells).filter(|(_, cell)| !cell.is_empty()) {
            let cell_type = match cell {
                b"true" | b"false" | b"TRUE" | b"FALSE" => "BOOL",
                [b'{', .., b'}'] | [b'[', .., b']'] => collection_type(cell),
                _ if plain::is_number(cell) => "N",
                _ => "S",
            };
            *known = Some(if known.is_none_or(|known| known == cell_type) { cell_type } else { "S" });
            if cell[0] == b'\'' && unguarded(&String::from_utf8_lossy(cell)).is_some() {
                self.first_guarded_line.get_or_insert(line);
            }
        }
    }

    /// What to tell the user after the last row. `attributes` has one element for each column.
    pub fn notes(&self, attributes: &[Attribute], removes_guards: bool) -> impl Iterator<Item = String> {
        let mut notes = Vec::new();
        if let Some(flags) = self.type_flags(attributes, &["N"]) {
            notes.push(format!(
                "cells that look like numbers are taken as strings, which no comparison with a number finds. To make \
                 them numbers, import with {flags}--winner file"
            ));
        }
        if let Some(flags) = self.type_flags(attributes, &["BOOL", "M", "L", "SS"]) {
            notes.push(format!(
                "cells that look like JSON are taken as strings. To convert them, import with {flags}--winner file"
            ));
        }
        if !removes_guards && let Some(line) = self.first_guarded_line {
            notes.push(format!(
                "a cell in line {line} keeps the apostrophe with which it begins. If that is only a guard for \
                 spreadsheets, as `dynamo sql -o csv` of 0.5.0 adds it, import with --strip-apostrophes"
            ));
        }
        notes.into_iter()
    }

    /// The flags `--type` for the columns without a type that look like one of `wanted`. A space follows each flag.
    fn type_flags(&self, attributes: &[Attribute], wanted: &[&str]) -> Option<String> {
        let mut flags = Vec::new();
        for (attribute, inferred) in attributes.iter().zip(&self.types) {
            if attribute.kind.is_none()
                && let Some(kind) = inferred
                && wanted.contains(kind)
            {
                flags.push(format!("--type {} ", hints::shell_quote(format!("{}:{kind}", attribute.name))));
            }
        }
        if flags.is_empty() { None } else { Some(flags.concat()) }
    }
}

/// The type with which an import would take the cell.
fn collection_type(cell: &[u8]) -> &'static str {
    let cell = String::from_utf8_lossy(cell);
    ["M", "L", "SS"].into_iter().find(|kind| plain::collection(kind, &cell, true).is_some()).unwrap_or("S")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_advised_type_is_one_that_takes_the_cell() {
        let cells = [("set", r#"{"a","b"}"#), ("map", r#"{ "a": 1 }"#), ("list", "[1]"), ("text", "[draft]")];
        let mut inference = TypeInference::new(cells.len());
        inference.add(2, &cells.iter().map(|(_, cell)| cell).collect());
        let notes = Vec::from_iter(
            inference.notes(&cells.map(|(name, _)| Attribute { name: name.to_owned(), kind: None }), false),
        );
        assert!(notes[0].ends_with("with --type set:SS --type map:M --type list:L --winner file"), "{notes:?}");
    }
}
