//! The CSV that `dynamo sql` writes. An import of it gives the same items, and no spreadsheet computes its cells.
//!
//! ```text
//! id:S,amount:N,amount:NULL,tags:SS    a column for each attribute and type
//! '+47,41.5,,"[""a""]"                 an apostrophe guards a text that would be misread
//! ```
//!
//! The header tells this format from other CSV, in which an apostrophe is part of the text. `import::csv_rows` reads
//! both.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use crate::{
    import::{COLUMNS_MAX, HEAD_BYTES, TYPES},
    plain,
};

/// A spreadsheet rounds a longer number when it saves CSV.
const SHOWN_DIGITS_MAX: usize = 11;

/// The values of one attribute that have one type.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Column {
    pub name: String,
    pub kind: String,
}

impl Column {
    /// Reads a cell of the header.
    pub fn of_title(title: &str) -> Option<Self> {
        let (name, kind) = title.rsplit_once(':').filter(|(_, kind)| TYPES.contains(kind))?;
        let name = if name.starts_with('"') { serde_json::from_str(name).ok()? } else { name.to_owned() };
        Some(Self { name, kind: kind.to_owned() })
    }

    /// An unusual name is a string of JSON. So no title is a formula, a line `sep=` or a guarded text.
    fn title(&self) -> String {
        let Self { name, kind } = self;
        let is_usual = name.starts_with(|letter: char| letter.is_alphanumeric() || letter == '_')
            && !name.ends_with(char::is_whitespace)
            && !name.contains(|letter: char| letter.is_control() || letter == '=');
        if is_usual { format!("{name}:{kind}") } else { format!("{}:{kind}", json!(name)) }
    }
}

/// Collects the columns that some items need.
#[derive(Default)]
pub struct Columns(BTreeSet<Column>);

impl Columns {
    /// Takes an item in DynamoDB JSON. Fails if CSV can't hold it.
    pub fn add(&mut self, item: &Value) -> Result<(), String> {
        for (name, value) in item.as_object().into_iter().flatten() {
            if value["S"].as_str().is_some_and(|text| text.contains('\0')) {
                return Err(format!("a string in {name:?} has the character NUL"));
            }
            let kinds = value.as_object().into_iter().flat_map(|typed| typed.keys());
            self.0.extend(kinds.map(|kind| Column { name: name.clone(), kind: kind.clone() }));
        }
        if self.0.len() > COLUMNS_MAX {
            return Err(format!("the items need more than the limit of {COLUMNS_MAX} columns"));
        }
        Ok(())
    }

    /// Puts the attributes `first` in front. Fails if an import could not read the header.
    pub fn layout(self, first: &[String]) -> Result<Layout, String> {
        let mut columns = Vec::from_iter(self.0);
        columns.sort_by_key(|column| first.iter().position(|name| *name == column.name).unwrap_or(first.len()));
        let titles = Vec::from_iter(columns.iter().map(Column::title));
        if line(&titles).len() as u64 >= HEAD_BYTES {
            return Err(format!("the header would be longer than the limit of {} KiB", HEAD_BYTES >> 10));
        }
        Ok(Layout { columns, titles })
    }
}

/// The columns of a file, in their order.
pub struct Layout {
    columns: Vec<Column>,
    titles: Vec<String>,
}

impl Layout {
    /// The cells of the header.
    pub fn titles(&self) -> &[String] {
        &self.titles
    }

    /// The cells of an item that [`Columns::add`] has taken.
    pub fn cells(&self, item: &Value) -> Vec<String> {
        let cell = |Column { name, kind }: &Column| {
            let value = &item[name];
            match (kind.as_str(), value.get(kind)) {
                (_, None) => String::new(),
                ("S" | "B", Some(Value::String(text))) if needs_guard(text, &self.titles) => format!("'{text}"),
                ("S" | "B", Some(Value::String(text))) => text.clone(),
                _ => plain::print_bare(value),
            }
        };
        self.columns.iter().map(cell).collect()
    }
}

/// A row without its end. It quotes each cell with a separator of any locale, so that no spreadsheet begins a cell
/// within it.
pub fn line(cells: &[String]) -> String {
    let quoted = |cell: &String| {
        if cell.contains([',', ';', '\t', '"', '\r', '\n']) {
            format!("\"{}\"", cell.replace('"', "\"\""))
        } else {
            cell.clone()
        }
    };
    Vec::from_iter(cells.iter().map(quoted)).join(",")
}

/// Whether a spreadsheet would compute this text.
pub(crate) fn is_formula(text: &str) -> bool {
    text.starts_with(['\t', '\r']) || text.trim_start().starts_with(['=', '+', '-', '@', '＝', '＋', '－', '＠'])
}

/// Whether a spreadsheet would take this text for a number, and save that with other digits.
fn is_fragile_number(text: &str) -> bool {
    let changes = |number: f64| number.to_string() != text || text.len() > SHOWN_DIGITS_MAX;
    text.trim().parse().is_ok_and(|number: f64| number.is_finite() && changes(number))
}

/// Whether a spreadsheet would change the bare text, or an import would take it for a missing attribute, a guarded text
/// or a part of the header.
fn needs_guard(text: &str, titles: &[String]) -> bool {
    is_formula(text)
        || is_fragile_number(text)
        || text.trim().is_empty()
        || text.starts_with(['\'', '\u{feff}'])
        || (Column::of_title(text).is_some() && titles.iter().any(|title| title == text))
}

/// The text of a cell. An apostrophe that guards nothing was typed by a person, and stays.
pub(crate) fn unguarded<'a>(cell: &'a str, titles: &[String]) -> &'a str {
    cell.strip_prefix('\'').filter(|text| needs_guard(text, titles)).unwrap_or(cell)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_type_of_an_attribute_has_a_column_and_no_cell_is_a_formula() {
        let items = [
            json!({ "id": { "S": "+47" }, "n": { "N": "-1" }, "=h": { "B": "+w==" }, "tags": { "SS": ["a"] } }),
            json!({ "id": { "S": "'t" }, "n": { "NULL": true }, "e": { "S": "" } }),
        ];
        let mut columns = Columns::default();
        for item in &items {
            columns.add(item).unwrap();
        }
        let layout = columns.layout(&["id".to_owned()]).unwrap();
        assert_eq!(layout.titles(), ["id:S", "\"=h\":B", "e:S", "n:N", "n:NULL", "tags:SS"]);
        assert_eq!(layout.cells(&items[0]), ["'+47", "'+w==", "", "-1", "", "[\"a\"]"]);
        assert_eq!(layout.cells(&items[1]), ["''t", "", "'", "", "null", ""]);
    }

    #[test]
    fn a_text_of_digits_is_guarded_if_a_spreadsheet_would_change_it() {
        assert!(["007", "1.50", "1e5", " 1", "123456789012"].iter().all(|text| needs_guard(text, &[])));
        assert!(!["42", "1.5", "1a", "inf", "NaN"].iter().any(|text| needs_guard(text, &[])));
    }

    #[test]
    fn what_an_import_could_not_read_is_refused() {
        let wide = |count: usize, length: usize| -> Value {
            (0..count).map(|number| (format!("{number:0length$}"), json!({ "N": "1" }))).collect()
        };
        assert!(Columns::default().add(&json!({ "a": { "S": "\0" } })).unwrap_err().contains("NUL"));
        assert!(Columns::default().add(&wide(COLUMNS_MAX + 1, 1)).unwrap_err().contains("columns"));
        let mut columns = Columns::default();
        columns.add(&wide(300, 1000)).unwrap();
        assert!(columns.layout(&[]).is_err_and(|why| why.contains("header")));
    }
}
