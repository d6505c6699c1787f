//! Notices the cells of CSV that are taken as strings, and may have been something else.

use csv::ByteRecord;
use dynamo_terminal::hints;

use crate::{plain, typed_csv::is_formula};

/// The text behind an apostrophe that keeps a spreadsheet from computing it.
pub fn unguarded(cell: &str) -> Option<&str> {
    cell.strip_prefix('\'').filter(|rest| is_formula(rest))
}

pub struct TypeInference {
    /// For each column, the type that all its cells look like. `None` while they are empty.
    types: Vec<Option<&'static str>>,
    /// The first line with an apostrophe before a formula.
    guarded: Option<u64>,
}

impl TypeInference {
    pub fn new(columns: usize) -> Self {
        Self { types: vec![None; columns], guarded: None }
    }

    pub fn add(&mut self, line: u64, cells: &ByteRecord) {
        for (known, cell) in self.types.iter_mut().zip(cells).filter(|(_, cell)| !cell.is_empty()) {
            let own = match cell {
                b"true" | b"false" | b"TRUE" | b"FALSE" => "BOOL",
                [b'{', .., b'}'] | [b'[', .., b']'] => collection_type(cell),
                _ if plain::is_number(cell) => "N",
                _ => "S",
            };
            *known = Some(if known.is_none_or(|known| known == own) { own } else { "S" });
            if cell[0] == b'\'' && unguarded(&String::from_utf8_lossy(cell)).is_some() {
                self.guarded.get_or_insert(line);
            }
        }
    }

    /// `attributes` has each column's name, and its type if it has one.
    pub fn notes(&self, attributes: &[(String, Option<String>)], removes_guards: bool) -> impl Iterator<Item = String> {
        let flags = |wanted: &[&str]| {
            let untyped = attributes.iter().zip(&self.types).filter(|((_, given), _)| given.is_none());
            let columns = untyped
                .filter_map(|((name, _), kind)| Some(format!("{name}:{}", kind.filter(|kind| wanted.contains(kind))?)));
            Some(String::from_iter(columns.map(|column| format!("--type {} ", hints::word(column)))))
                .filter(|flags| !flags.is_empty())
        };
        let numbers = flags(&["N"]).map(|flags| {
            format!(
                "cells that look like numbers are taken as strings, which no comparison with a number finds. To make \
                 them numbers, import with {flags}--winner file"
            )
        });
        let others = flags(&["BOOL", "M", "L", "SS"]).map(|flags| {
            format!("cells that look like JSON are taken as strings. To convert them, import with {flags}--winner file")
        });
        let apostrophes = self.guarded.filter(|_| !removes_guards).map(|line| {
            format!(
                "a cell in line {line} keeps the apostrophe with which it begins. If that is only a guard for \
                 spreadsheets, as `dynamo sql -o csv` of 0.5.0 adds it, import with --strip-apostrophes"
            )
        });
        [numbers, others, apostrophes].into_iter().flatten()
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
        let mut looks = TypeInference::new(cells.len());
        looks.add(2, &cells.iter().map(|(_, cell)| cell).collect());
        let notes = Vec::from_iter(looks.notes(&cells.map(|(name, _)| (name.to_owned(), None)), false));
        assert!(notes[0].ends_with("with --type set:SS --type map:M --type list:L --winner file"), "{notes:?}");
    }
}
