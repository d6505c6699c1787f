//! Reads CSV as spreadsheets save it, and turns each row into a line `{"Item": ...}`.
//!
//! The table's key decides what the file does not say: the header is the first row that names the key, and the
//! separator is the one with which it does. Cells are strings, unless the table, the header or the user gives
//! their column a type. `object` reads the API's CSV with the same rows and header, and without these guesses.

use std::{
    collections::BTreeSet,
    io::{self, Read},
    ops::ControlFlow,
    path::Path,
};

use csv::ByteRecord;
use serde_json::{Map, Value, json};

use super::{
    csv_reader::{Row, Rows},
    declared::{Declared, TypedName},
    files::ending,
    type_inference::TypeInference,
};
use crate::{
    input::Text,
    plain,
    typed_csv::{self, Column},
};

/// DynamoDB's types.
pub const TYPES: [&str; 10] = ["S", "N", "B", "BOOL", "NULL", "M", "L", "SS", "NS", "BS"];
const SEPARATORS: [u8; 4] = *b",;\t|";
/// The header has to be within so many bytes and rows.
pub const HEAD_BYTES: u64 = 256 << 10;
const HEAD_ROWS: usize = 20;
pub const COLUMNS_MAX: usize = 16_384;

/// Whether a file with this name and beginning is CSV. JSON with a damaged first line is not.
pub fn is_csv(path: &Path, head: &[u8]) -> bool {
    let head = head.trim_ascii_start();
    if matches!(head, [] | [b'{' | b'[', ..]) || head.starts_with(b"$ion_") {
        return false;
    }
    match ending(path).as_str() {
        "json" | "jsonl" | "ndjson" => false,
        "csv" | "tsv" => true,
        // A later line that begins with `{"name` is JSON. Within a cell of CSV, that quote would be doubled.
        _ => !head.windows(4).any(|four| four.starts_with(b"\n{\"") && four[3].is_ascii_alphanumeric()),
    }
}

/// Passes each row to `each`, with the line where it begins, until that returns `Break`. `text` is UTF-8.
pub fn read(
    mut text: impl Read,
    declared: &Declared,
    note: impl Fn(String),
    mut each: impl FnMut(u64, Text) -> ControlFlow<()>,
) -> io::Result<()> {
    let mut head = Vec::new();
    text.by_ref().take(HEAD_BYTES).read_to_end(&mut head)?;
    let FoundHeader { header, line: header_line, follows_separator_line } =
        FoundHeader::in_head(&head, declared).map_err(io::Error::other)?;
    if header.style == Style::Loose {
        for (title, attribute) in header.titles.iter().zip(&header.attributes) {
            let name = &attribute.name;
            if !title.starts_with(name) {
                note(format!("the column {title:?} is taken as the attribute {name:?}"));
            }
        }
    }

    let mut inference = TypeInference::new(header.titles.len());
    let mut rows = Rows::new(head.as_slice().chain(text), header.separator);
    while let Some(row) = rows.next_filled()? {
        let line = row.line;
        if line == header_line || (line < header_line && follows_separator_line) {
            continue;
        }

        let item = if line < header_line {
            if !header.could_be_item(&row, declared) {
                note(format!("line {line} is above the header, and is left out"));
                continue;
            }
            Err(format!("it looks like an item, but the header is in line {header_line}: move it, or remove it"))
        } else if row.is_well_quoted && header.is_repeated_by(&row.cells) {
            note(format!("line {line} repeats the header, and is left out"));
            continue;
        } else if header.is_replaced_by(&row.cells, declared) {
            // The rows below it would get their cells under the wrong names, so no flag skips this line.
            let why = "is a header with other columns, or in another order: name the files, and do not join them";
            return Err(io::Error::other(format!("line {line} {why}")));
        } else {
            inference.add(line, &row.cells);
            header.item(&row, declared)
        };
        if each(line, item).is_break() {
            return Ok(());
        }
    }

    let removes_guards = declared.strips_apostrophes || header.style == Style::Typed;
    for text in inference.notes(&header.attributes, removes_guards) {
        note(text);
    }
    Ok(())
}

/// The attribute that a column holds.
pub struct Attribute {
    /// Empty if the column has no title.
    pub name: String,
    /// Its type, if the user, the header or the table gives one. Otherwise the cells are strings.
    pub kind: Option<String>,
}

/// How a header names the attributes. The form in which it has the table's key decides.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Style {
    /// `id:S`, as in [`typed_csv`]. Only such a file has guards: apostrophes before text that would be misread.
    Typed,
    /// `id`. All its names are meant exactly.
    Exact,
    /// `ID` or `id (S)`.
    Loose,
}

impl Style {
    /// `None` unless the cells name the table's key.
    pub fn of(cells: &[impl AsRef<str>], declared: &Declared) -> Option<Self> {
        let has = |style: Self, key| cells.iter().any(|cell| style.names(cell.as_ref(), key));
        [Self::Typed, Self::Exact, Self::Loose]
            .into_iter()
            .find(|style| declared.key_names().all(|key| has(*style, key)))
    }

    fn names(self, cell: &str, key: &str) -> bool {
        match self {
            Self::Typed => Column::of_title(cell).is_some_and(|column| column.name == key),
            Self::Exact => cell == key,
            Self::Loose => typed_name(cell).0.eq_ignore_ascii_case(key),
        }
    }

    /// The attribute of a column, and the type that the header gives it.
    fn attribute(self, cell: &str, declared: &Declared) -> Attribute {
        match self {
            Self::Typed => match Column::of_title(cell) {
                Some(column) => Attribute { name: column.name, kind: Some(column.kind) },
                None => Attribute { name: cell.to_owned(), kind: None },
            },
            Self::Exact => Attribute { name: declared.text_of(cell).to_owned(), kind: None },
            Self::Loose => {
                let (name, kind) = typed_name(cell);
                let name = declared.spelling_of(declared.text_of(name));
                Attribute { name: name.to_owned(), kind: kind.map(str::to_owned) }
            }
        }
    }
}

/// The header of a file, found by trying each separator on the first rows.
struct FoundHeader {
    header: Header,
    line: u64,
    /// The only line above it names the separator.
    follows_separator_line: bool,
}

impl FoundHeader {
    fn in_head(head: &[u8], declared: &Declared) -> Result<Self, String> {
        let first_line = head.trim_ascii_start().split(|byte| b"\r\n".contains(byte)).next().unwrap_or_default();
        let named = separator_in(first_line);
        let separators = named.map_or(SEPARATORS.to_vec(), |named| vec![named]);
        let candidates = separators.into_iter().filter_map(|separator| Candidate::in_head(head, separator, declared));
        // The first row wins, because a later one may have a value that equals the key's name.
        let best = candidates.min_by_key(|candidate| (candidate.row.line, candidate.style));
        let Some(Candidate { separator, style, row }) = best else {
            return Err(format!(
                "it is no JSON, and as CSV it needs a header that names the key {}. It begins with {:?}",
                declared.show_key(),
                String::from_utf8_lossy(&first_line[..first_line.len().min(100)])
            ));
        };

        let in_line = |why: String| format!("line {}: {why}", row.line);
        let columns = row.texts().map_err(in_line)?;
        let has_spaces = |name: &str| name.trim() != name;
        if let Some(name) = columns.iter().find(|cell| has_spaces(cell) || has_spaces(typed_name(cell).0)) {
            return Err(in_line(format!(
                "the column {name:?} has spaces around its name. Spaces are part of a cell, so remove them here and in \
                 the rows"
            )));
        }

        let header = Header::new(&columns, style, separator, declared).map_err(in_line)?;
        let header = Header { refuses_unclear_numbers: true, ..header };
        Ok(Self { header, line: row.line, follows_separator_line: named.is_some() && row.line == 2 })
    }
}

/// The first row that names the table's key, if the text is split at one separator.
struct Candidate {
    separator: u8,
    style: Style,
    row: Row,
}

impl Candidate {
    fn in_head(head: &[u8], separator: u8, declared: &Declared) -> Option<Self> {
        let mut rows = Rows::new(head, separator);
        for _ in 0..HEAD_ROWS {
            let row = rows.next_filled().ok()??;
            let cells = Vec::from_iter(row.cells.iter().map(|cell| String::from_utf8_lossy(cell.trim_ascii())));
            if let Some(style) = Style::of(&cells, declared) {
                return Some(Self { separator, style, row });
            }
        }
        None
    }
}

/// Turns rows into items.
pub struct Header {
    separator: u8,
    style: Style,
    /// The cells of the header. Spreadsheets add columns with an empty one.
    titles: Vec<String>,
    /// One for each column.
    attributes: Vec<Attribute>,
    /// Refuses what a spreadsheet may have meant as another number.
    refuses_unclear_numbers: bool,
}

impl Header {
    pub fn new(columns: &[&str], style: Style, separator: u8, declared: &Declared) -> Result<Self, String> {
        if columns.len() > COLUMNS_MAX {
            return Err(format!("the header has more than the limit of {COLUMNS_MAX} columns"));
        }
        let mut attributes = Vec::new();
        let mut seen = BTreeSet::new();
        for column in columns {
            let Attribute { name, kind } = style.attribute(column, declared);
            let type_in_table = declared.type_of(&name);
            let kind = declared.given_type_of(&name).or(kind.as_deref()).or(type_in_table).map(str::to_owned);

            // A table may have items whose attribute does not fit a global index, and our own CSV holds those too.
            let has_to_fit = style != Style::Typed || declared.is_key(&name);
            if has_to_fit
                && let (Some(expected), Some(kind)) = (type_in_table, &kind)
                && expected != kind
            {
                return Err(format!("{name} has the type {expected} in the table, not {kind}"));
            }

            // Our own CSV has a column for each type of an attribute.
            let identity = (name.clone(), if style == Style::Typed { kind.clone() } else { None });
            if !name.is_empty() && !seen.insert(identity) {
                return Err(format!("two columns have the name {name:?}. Rename one"));
            }
            attributes.push(Attribute { name, kind });
        }

        for TypedName { name, .. } in &declared.given_types {
            if attributes.iter().all(|attribute| attribute.name != *name) {
                return Err(format!("--type names {name:?}, and the header has no such column"));
            }
        }
        let titles = columns.iter().map(|column| (*column).to_owned()).collect();
        Ok(Self { separator, style, titles, attributes, refuses_unclear_numbers: false })
    }

    /// Whether a row repeats the header, as in files that were joined with `cat`, perhaps with a byte order mark.
    fn is_repeated_by(&self, cells: &ByteRecord) -> bool {
        let plain = cells.iter().map(without_byte_order_mark);
        // In a single column without guards, the header's text is as likely a key.
        (self.titles.len() > 1 || self.style == Style::Typed) && plain.eq(self.titles.iter().map(String::as_bytes))
    }

    /// Whether a row that does not repeat this header is another one.
    fn is_replaced_by(&self, cells: &ByteRecord, declared: &Declared) -> bool {
        let has = |name: &String| cells.iter().any(|cell| without_byte_order_mark(cell) == name.as_bytes());
        if self.style == Style::Typed {
            // A value that equals a title has a guard.
            let mut columns = self.titles.iter().zip(&self.attributes);
            return columns.any(|(title, attribute)| declared.is_key(&attribute.name) && has(title));
        }
        self.titles.len() > 1 && cells.len() == self.titles.len() && self.titles.iter().all(has)
    }

    /// Whether a row above the header could be an item. A caption has one cell, or does not fit the columns.
    fn could_be_item(&self, row: &Row, declared: &Declared) -> bool {
        let filled = row.cells.iter().filter(|cell| !cell.is_empty()).count();
        filled >= self.titles.len().min(2) && self.item(row, declared).is_ok()
    }

    /// Turns a row into a line `{"Item": ...}`. An empty cell is a missing attribute.
    pub fn item(&self, row: &Row, declared: &Declared) -> Text {
        let cells = row.texts()?;
        // Only our own CSV, which is exact, may mean such a character.
        if self.style != Style::Typed && row.cells.as_slice().contains(&0) {
            return Err("it has a zero byte, so it is damaged or no UTF-8: save the file as \"CSV UTF-8\"".to_owned());
        }
        // A row may leave out the untitled columns at the end.
        let cells_min = self.titles.iter().rposition(|name| !name.is_empty()).map_or(0, |last| last + 1);
        if !(cells_min..=self.titles.len()).contains(&cells.len()) {
            return Err(format!(
                "the header has {} cells, and this row has {}: give it one for each column, and quote those with {:?}",
                self.titles.len(),
                cells.len(),
                char::from(self.separator)
            ));
        }

        let mut item = Map::new();
        for (Attribute { name, kind }, cell) in self.attributes.iter().zip(cells).filter(|(_, cell)| !cell.is_empty()) {
            if name.is_empty() {
                return Err(format!("{cell:?} is in a column without a name: give it one"));
            }
            let text = match self.style {
                Style::Typed => typed_csv::unguarded(cell, &self.titles),
                Style::Exact | Style::Loose => declared.text_of(cell),
            };
            let value =
                self.value(kind.as_deref().unwrap_or("S"), text).map_err(|why| format!("{name} is {cell:?}, {why}"))?;
            if item.insert(name.clone(), value).is_some() {
                return Err(format!("{name} has a value in two of its columns: empty one"));
            }
        }

        match declared.key_names().find(|key| !item.contains_key(*key)) {
            Some(key) => Err(format!("the cell of the key {key} is empty")),
            None => Ok(json!({ "Item": item }).to_string().into()),
        }
    }

    /// A cell as DynamoDB JSON. The error continues the sentence "NAME is CELL, ...".
    fn value(&self, kind: &str, cell: &str) -> Result<Value, &'static str> {
        let word = if matches!(kind, "BOOL" | "NULL") { cell.trim().to_lowercase() } else { String::new() };
        let typed = |value: Value| json!({ kind: value });
        let collection = || plain::collection(kind, cell, self.style != Style::Typed);
        match (kind, word.as_str()) {
            ("S" | "B", _) => Ok(typed(cell.into())),
            ("N", _) if self.refuses_unclear_numbers => self.number(cell.trim()).map(|number| typed(number.into())),
            ("N", _) => Ok(typed(cell.trim().into())),
            ("BOOL", "true" | "false") => Ok(typed((word == "true").into())),
            ("BOOL", _) => Err("and a boolean is true or false"),
            ("NULL", "true" | "null") => Ok(typed(true.into())),
            ("NULL", _) => Err("and a column of type NULL has only null, true or empty cells"),
            ("M", _) => collection().ok_or(r#"and a map is an object in JSON, such as {"a": 1}"#),
            ("L", _) => collection().ok_or(r#"and a list is an array in JSON, such as ["a", 1]"#),
            _ => collection().ok_or(r#"and a set is an array in JSON, such as ["a", "b"] or [1, 2]"#),
        }
    }

    /// Refuses what a spreadsheet may have meant as another number. The table checks the rest.
    fn number<'a>(&self, cell: &'a str) -> Result<&'a str, &'static str> {
        let (whole, fraction) = cell.trim_start_matches(['-', '+']).split_once('.').unwrap_or_default();
        let may_be_grouped = (1..=3).contains(&whole.len()) && !whole.starts_with('0') && fraction.len() == 3;
        let lacks_digits = cell.split_once("E+").is_some_and(|(digits, exponent)| {
            exponent.parse().is_ok_and(|exponent: usize| exponent > digits.split_once('.').unwrap_or_default().1.len())
        });
        if cell.contains(',') {
            Err("and a comma in a number is unclear: write it as 1234.5")
        } else if lacks_digits {
            Err("which a spreadsheet may have rounded: format the column to show all digits")
        } else if self.separator == b';' && may_be_grouped {
            Err("and with semicolons the dot may group thousands: remove it, or add a 0 if this is a fraction")
        } else {
            Ok(cell)
        }
    }
}

/// Splits a name such as `amount (N)`, as older consoles of AWS write it.
fn typed_name(column: &str) -> (&str, Option<&str>) {
    let split = column.strip_suffix(')').and_then(|rest| rest.rsplit_once(" ("));
    split.filter(|(_, kind)| TYPES.contains(kind)).map_or((column, None), |(name, kind)| (name, Some(kind)))
}

/// Removes a byte order mark, and the quotes behind it.
fn without_byte_order_mark(cell: &[u8]) -> &[u8] {
    match cell.strip_prefix("\u{feff}".as_bytes()) {
        Some([b'"', quoted @ .., b'"']) => quoted,
        other => other.unwrap_or(cell),
    }
}

/// Excel reads a first line such as `sep=;`.
fn separator_in(line: &[u8]) -> Option<u8> {
    let line = line.strip_prefix(b"\"").unwrap_or(line);
    let (word, rest) = line.split_at_checked("sep=".len())?;
    if word.eq_ignore_ascii_case(b"sep=") { rest.first().copied() } else { None }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The item or the fault of each row, for a table with the key `id`.
    fn rows(text: &str) -> io::Result<Vec<Result<Value, String>>> {
        let declared = Declared::of_keys(&[TypedName::new("id", "S")]).unwrap();
        let mut rows = Vec::new();
        read(text.as_bytes(), &declared, drop, |_, row| {
            rows.push(row.map(|line| serde_json::from_slice::<Value>(&line).unwrap()["Item"].take()));
            ControlFlow::Continue(())
        })?;
        Ok(rows)
    }

    fn key(text: &str) -> Result<Value, String> {
        Ok(json!({ "id": { "S": text } }))
    }

    #[test]
    fn a_second_header_with_other_columns_ends_the_import() {
        for text in ["id,name,city\n1,ann,Rome\nid,city,name\n2,Oslo,ben\n", "id:S,a:S\n1,x\nid:S,b:S\n2,y\n"] {
            let refused = rows(text).unwrap_err();
            assert!(refused.to_string().starts_with("line 3 is a header"), "{refused}");
        }
    }

    #[test]
    fn a_guard_is_removed_only_below_our_own_header() {
        assert_eq!(rows("id:S\n'+47\n''t\n't\n").unwrap(), [key("+47"), key("'t"), key("'t")]);
        for header in ["id", "id (S)"] {
            assert_eq!(rows(&format!("{header}\n'+47\n''t\n")).unwrap(), [key("'+47"), key("''t")]);
        }
    }

    #[test]
    fn no_item_is_taken_for_a_title_or_a_header() {
        assert_eq!(rows("id (S)\na\nid\n").unwrap(), [key("a"), key("id")]);
        assert_eq!(rows("Users,\nid,name\na,\n").unwrap(), [key("a")]);
        let above = rows("b,ben\nid,name\na,\n").unwrap();
        assert!(above[0].as_ref().is_err_and(|why| why.contains("the header is in line 2")), "{above:?}");
    }

    #[test]
    fn a_quote_that_swallows_rows_ends_the_import_and_one_within_its_line_does_not() {
        let refused = rows("id,x\na,\"open\nb,2\nc,3\n").unwrap_err().to_string();
        assert!(refused.starts_with("line 2: its quotes do not match, so no row from there on"), "{refused}");
        let read = rows("id,x\na,\"1\"2\nb,\n").unwrap();
        assert!(read[0].is_err() && read[1] == key("b"), "{read:?}");
    }

    #[test]
    fn no_text_causes_a_panic() {
        let declared = Declared::of_keys(&[TypedName::new("a", "N")]).unwrap();
        dynamo_test_support::fuzz::with_random_bytes(2000, |rubbish| {
            let text = Vec::from_iter(rubbish.iter().map(|byte| b"a1.,;\"\"\r\n \xff"[usize::from(*byte) % 11]));
            let _ = read([b"a;b\n", &text[..]].concat().as_slice(), &declared, drop, |_, _| ControlFlow::Continue(()));
        });
    }
}
