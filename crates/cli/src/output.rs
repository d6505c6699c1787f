//! Prints results: tables and sentences for users, JSON documents for programs.

use std::{
    env,
    io::{self, Write},
};

use clap::ValueEnum;
use comfy_table::{Attribute, Cell, CellAlignment, ContentArrangement, Table, presets};
pub use dynamo_json::bytes_to_json;
pub use dynamo_terminal::formatting::{bytes_for_people, key_line};
use serde::Serialize;

use crate::failure::Failure;

/// For whom the output is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum, Default)]
pub enum Format {
    /// Tables and sentences
    #[default]
    Text,
    /// One JSON document
    Json,
}

/// Writes bytes to standard output.
pub fn raw(bytes: &[u8]) -> Result<(), Failure> {
    let mut out = io::stdout().lock();
    out.write_all(bytes)?;
    out.flush()?;
    Ok(())
}

/// Writes a line to standard output.
pub fn line(text: impl AsRef<str>) -> Result<(), Failure> {
    let mut out = io::stdout().lock();
    writeln!(out, "{}", text.as_ref())?;
    out.flush()?;
    Ok(())
}

/// Writes a JSON document to standard output.
pub fn document(document: &impl Serialize) -> Result<(), Failure> {
    line(serde_json::to_string(document).expect("plain data can be written"))
}

/// A duration for users, such as 250 ms, 3.2 s or 4 h.
pub fn duration(ms: u64) -> String {
    match ms {
        0..1000 => format!("{ms} ms"),
        1000..120_000 => format!("{:.1} s", ms as f64 / 1000.0),
        120_000..7_200_000 => format!("{} min", ms / 60_000),
        _ => format!("{} h", ms / 3_600_000),
    }
}

/// A table without borders, so that `awk` and `cut` can read it. `right` lists the columns with numbers.
pub fn table(header: &[&str], right: &[&str], rows: Vec<Vec<String>>) -> Table {
    let mut table = Table::new();
    table.load_style(presets::NOTHING).set_content_arrangement(ContentArrangement::Disabled);
    // The table library omits attributes if the output is no terminal.
    let bold = |name| Cell::new(name).add_attribute(Attribute::Bold);
    table.set_header(header.iter().map(|name| if wants_no_style() { Cell::new(name) } else { bold(name) }));
    table.add_rows(rows);
    for (index, name) in header.iter().enumerate() {
        if let Some(column) = table.column_mut(index) {
            column.set_padding((0, 2));
            if right.contains(name) {
                column.set_cell_alignment(CellAlignment::Right);
            }
        }
    }
    table
}

/// Whether the user or the terminal wants no attributes (<https://no-color.org>).
fn wants_no_style() -> bool {
    env::var_os("NO_COLOR").is_some_and(|value| !value.is_empty())
        || env::var_os("TERM").is_some_and(|term| term == "dumb")
}

/// Prints a table without trailing blanks.
pub fn print_table(table: &Table) -> Result<(), Failure> {
    line(trimmed(table))
}

/// A table without trailing blanks.
pub fn trimmed(table: &Table) -> String {
    table.to_string().lines().map(str::trim_end).collect::<Vec<_>>().join("\n")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_value_that_is_no_utf8_says_that_it_is_base64() {
        assert_eq!(bytes_to_json("zażółć".as_bytes()), json!("zażółć"));
        assert_eq!(bytes_to_json(&[0xff, 0x00, 0xfe]), json!({ "base64": "/wD+" }));
        assert_eq!(bytes_to_json(b""), json!(""));
    }

    #[test]
    fn byte_counts_read_well_at_the_borders() {
        assert_eq!(bytes_for_people(1023), "1023 B");
        assert_eq!(bytes_for_people(1024), "1.0 KiB");
        assert_eq!(bytes_for_people((1 << 20) - 1), "1.0 MiB");
        assert_eq!(bytes_for_people(u64::MAX), "16384.0 PiB");
    }

    #[test]
    fn columns_of_numbers_stand_right() {
        let table =
            table(&["id", "keys"], &["keys"], vec![vec!["a".into(), "7".into()], vec!["b".into(), "1234".into()]]);
        let text = table.to_string();
        let ends: Vec<usize> = text.lines().map(|line| line.trim_end().len()).collect();
        assert!(ends.windows(2).all(|pair| pair[0] == pair[1]), "{text}");
    }
}
