//! Notices the cells of CSV that are taken as strings, and may have been something else.

use csv::ByteRecord;
use dynamo_terminal::called;

use crate::plain;

/// Whether a spreadsheet would compute this text.
pub fn is_formula(text: &str) -> bool {
    text.starts_with(['\t', '\r']) || text.trim_start().starts_with(['=', '+', '-', '@', '＝', '＋', '－', '＠'])
}

/// The text behind an apostrophe that keeps a spreadsheet from computing it.
pub fn unguarded(cell: &str) -> Option<&str> {
    cell.strip_prefix('\'').filter(|rest| is_formula(rest))
}

pub struct Looks {
    /// For each column, the type that all its cells look like. `None` while they are empty.
    types: Vec<Option<&'static str>>,
    /// The first line with an apostrophe before a formula.
    guarded: Option<u64>,
}

impl Looks {
    pub fn new(columns: usize) -> Self {
        Self { types: vec![None; columns], guarded: None }
    }

    pub fn add(&mut self, line: u64, cells: &ByteRecord) {
        for (known, cell) in self.types.iter_mut().zip(cells).filter(|(_, cell)| !cell.is_empty()) {
            let own = match cell {
                b"true" | b"false" | b"TRUE" | b"FALSE" => "BOOL",
                [b'{', b'"', .., b'}'] | b"{}" => "M",
                [b'[', .., b']'] => "L",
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
    pub fn notes(
        &self,
        attributes: &[(String, Option<String>)],
        strips_apostrophes: bool,
    ) -> impl Iterator<Item = String> {
        let flags = |wanted: &[&str]| {
            let untyped = attributes.iter().zip(&self.types).filter(|((_, given), _)| given.is_none());
            let columns = untyped
                .filter_map(|((name, _), kind)| Some(format!("{name}:{}", kind.filter(|kind| wanted.contains(kind))?)));
            Some(String::from_iter(columns.map(|column| format!("--type {} ", called::word(column)))))
                .filter(|flags| !flags.is_empty())
        };
        let numbers = flags(&["N"]).map(|flags| {
            format!(
                "cells that look like numbers are taken as strings, which no comparison with a number finds. To make \
                 them numbers, import with {flags}--winner file"
            )
        });
        let others = flags(&["BOOL", "M", "L"]).map(|flags| {
            format!("cells that look like JSON are taken as strings. To convert them, import with {flags}--winner file")
        });
        let apostrophes = self.guarded.filter(|_| !strips_apostrophes).map(|line| {
            format!(
                "a cell in line {line} keeps the apostrophe with which it begins. If `dynamo sql -o csv` has added \
                 that for spreadsheets, import with --strip-apostrophes"
            )
        });
        [numbers, others, apostrophes].into_iter().flatten()
    }
}
