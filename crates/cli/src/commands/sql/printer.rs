//! Prints the items of one statement in bounded memory. Each may have other attributes, and no attribute is left out.

use std::{
    collections::BTreeSet,
    fs::File,
    io::{self, BufRead, BufReader, BufWriter, IsTerminal, Seek, Write},
};

use clap::ValueEnum;
use dynamo_dynamodb_client::types::TableDescription;
use dynamo_import_export::typed_csv::{self, Columns};
use dynamo_text::escape_controls;
use serde_json::Value;

use crate::{failure::Failure, output, tables::cells};

/// A table for people begins again, with its own columns, after this many items or bytes.
const TABLE_ITEMS: usize = 1000;
const TABLE_BYTES: usize = 4 << 20;
/// The spaces between two columns.
const COLUMN_GAP: usize = 2;
/// The widest table without a terminal. Padding all rows to one long cell would multiply the output.
const PIPED_WIDTH_MAX: usize = 2000;
/// A longer name is not aligned, when each item is printed by itself.
const NAME_WIDTH_MAX: usize = 40;

/// For whom the output is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum, Default)]
pub enum Format {
    /// A table, or each item by itself if the terminal is too narrow
    #[default]
    Text,
    /// A JSON array for each statement
    Json,
    /// A header with names and types, and a row for each item
    Csv,
}

pub struct Printer {
    /// The attributes that come first.
    first: Vec<String>,
    waiting: Waiting,
}

enum Waiting {
    Text {
        items: Vec<Value>,
        bytes: usize,
    },
    Json {
        table: Box<TableDescription>,
        is_typed: bool,
        has_begun: bool,
    },
    /// The header needs the attributes of all items, so these wait in a file.
    Csv {
        file: BufWriter<File>,
        columns: Columns,
    },
}

fn spooling(error: io::Error) -> Failure {
    Failure::file("can't use a temporary file for the CSV; set TMPDIR", &error)
}

fn unfit_for_csv(why: String) -> Failure {
    Failure::usage(format!("CSV can't hold this result: {why}. No row was printed. Use -o json"))
}

impl Printer {
    pub fn new(format: Format, is_typed: bool, table: TableDescription, first: Vec<String>) -> Result<Self, Failure> {
        let waiting = match format {
            Format::Text => Waiting::Text { items: Vec::new(), bytes: 0 },
            Format::Json => Waiting::Json { table: Box::new(table), is_typed, has_begun: false },
            Format::Csv => {
                let file = BufWriter::new(tempfile::tempfile().map_err(spooling)?);
                Waiting::Csv { file, columns: Columns::default() }
            }
        };
        Ok(Self { first, waiting })
    }

    pub fn add(&mut self, item: &Value) -> Result<(), Failure> {
        match &mut self.waiting {
            Waiting::Text { items, bytes } => {
                items.push(item.clone());
                *bytes += item.to_string().len();
                if items.len() >= TABLE_ITEMS || *bytes >= TABLE_BYTES { self.flush() } else { Ok(()) }
            }
            Waiting::Json { table, is_typed, has_begun } => {
                let before = if std::mem::replace(has_begun, true) { ",\n" } else { "[\n" };
                let line =
                    if *is_typed { cells::typed_json(item) } else { cells::plain_json(item, table, &self.first) };
                output::raw(format!("{before}{line}").as_bytes())
            }
            Waiting::Csv { file, columns } => {
                columns.add(item).map_err(unfit_for_csv)?;
                writeln!(file, "{item}").map_err(spooling)
            }
        }
    }

    /// Prints the table of the items that wait.
    pub fn flush(&mut self) -> Result<(), Failure> {
        let Waiting::Text { items, bytes } = &mut self.waiting else { return Ok(()) };
        let names = BTreeSet::from_iter(items.iter().filter_map(Value::as_object).flat_map(|item| item.keys()));
        let mut columns = Vec::from_iter(names.into_iter().cloned());
        columns.sort_by_key(|name| self.first.iter().position(|own| own == name).unwrap_or(self.first.len()));
        let row = |item: Value| {
            Vec::from_iter(columns.iter().map(|name| item.get(name).map(cells::for_terminal).unwrap_or_default()))
        };
        let rows = Vec::from_iter(items.drain(..).map(row));
        *bytes = 0;
        let header = Vec::from_iter(columns.iter().map(|name| escape_controls(name)));
        let header = Vec::from_iter(header.iter().map(AsRef::as_ref));
        let table = output::table(&header, &[], rows.clone());
        let width: usize = table.column_max_content_widths().iter().map(|width| usize::from(*width) + COLUMN_GAP).sum();
        let width_max = match table.width() {
            Some(terminal @ 1..) => usize::from(terminal) + COLUMN_GAP,
            _ => PIPED_WIDTH_MAX,
        };
        if width <= width_max {
            return if columns.is_empty() { Ok(()) } else { output::print_table(&table) };
        }

        // The table is too wide, so each item gets a line for each of its attributes.
        rows.iter().try_for_each(|row| {
            let cells = || header.iter().zip(row).filter(|(_, cell)| !cell.is_empty());
            let width = cells().map(|(name, _)| name.chars().count()).max().unwrap_or(0).min(NAME_WIDTH_MAX);
            output::line(String::from_iter(cells().map(|(name, cell)| format!("{name:width$}  {cell}\n"))))
        })
    }

    pub fn finish(mut self) -> Result<(), Failure> {
        match self.waiting {
            Waiting::Text { .. } => self.flush(),
            Waiting::Json { has_begun, .. } => output::line(if has_begun { "\n]" } else { "[]" }),
            Waiting::Csv { file, columns } => {
                let layout = columns.layout(&self.first).map_err(unfit_for_csv)?;
                if layout.titles().is_empty() {
                    return Ok(());
                }
                let mut file = file.into_inner().map_err(|error| spooling(error.into_error()))?;
                file.rewind().map_err(spooling)?;
                print_csv(layout.titles())?;
                BufReader::new(file).lines().try_for_each(|line| {
                    let item: Value =
                        line.map_err(spooling)?.parse().map_err(|error| spooling(io::Error::other(error)))?;
                    print_csv(&layout.cells(&item))
                })
            }
        }
    }
}

fn print_csv(cells: &[String]) -> Result<(), Failure> {
    if io::stdout().is_terminal() {
        return output::line(typed_csv::line(&Vec::from_iter(
            cells.iter().map(|cell| escape_controls(cell).into_owned()),
        )));
    }
    output::line(typed_csv::line(cells))
}
