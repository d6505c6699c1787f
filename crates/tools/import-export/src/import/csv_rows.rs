//! Reads CSV as spreadsheets save it, and turns each row into a line `{"Item": ...}`.
//!
//! The table's key decides what the file does not say: the header is the first row that names the key, and the
//! separator is the one with which it does. Cells are strings, unless the table, the header or the user gives
//! their column a type. `object` reads the API's CSV with the same rows and header, and without these guesses.

use std::{
    collections::{BTreeSet, VecDeque},
    io::{self, Read},
    ops::ControlFlow,
    path::Path,
};

use csv::{ByteRecord, ReaderBuilder};
use serde_json::{Map, Value, json};

use super::{
    files::ending,
    type_inference::{TypeInference, unguarded},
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
/// Far more than an item can have. It bounds the memory if a quote is never closed.
const ROW_BYTES_MAX: usize = 16 << 20;
const BAD_QUOTES: &str = "its quotes do not match";
const HOW_TO_QUOTE: &str = "enclose the whole cell in quotes, and double each quote in it";

/// The attributes whose types a table declares.
#[derive(Clone)]
pub struct Declared {
    /// Names and types, those of the table's key first.
    pub attributes: Vec<(String, String)>,
    /// How many belong to the table's key. The others are keys of indexes.
    pub keys: usize,
    /// The types that the user has given to columns.
    pub given: Vec<(String, String)>,
    /// See [`Import::strips_apostrophes`](super::Import::strips_apostrophes).
    pub strips_apostrophes: bool,
}

impl Declared {
    pub fn of_keys(keys: &[(String, String)]) -> Option<Self> {
        (!keys.is_empty()).then(|| Self {
            attributes: keys.to_vec(),
            keys: keys.len(),
            given: Vec::new(),
            strips_apostrophes: false,
        })
    }

    /// From the parameters of `CreateTable`.
    pub fn of_definition(definition: &str) -> Option<Self> {
        let definition: Value = definition.parse().ok()?;
        let keys = definition["KeySchema"].as_array()?;
        let pair = |value: &Value| {
            Some((value["AttributeName"].as_str()?.to_owned(), value["AttributeType"].as_str()?.to_owned()))
        };
        let mut attributes = Vec::from_iter(definition["AttributeDefinitions"].as_array()?.iter().filter_map(pair));
        attributes.sort_by_key(|(name, _)| keys.iter().all(|key| key["AttributeName"] != *name));
        Some(Self { attributes, keys: keys.len(), given: Vec::new(), strips_apostrophes: false })
    }

    pub fn key_names(&self) -> impl Iterator<Item = &str> {
        self.attributes.iter().take(self.keys).map(|(name, _)| name.as_str())
    }

    /// The names of the key, for a message.
    pub fn show_key(&self) -> String {
        Vec::from_iter(self.key_names().map(|key| format!("{key:?}"))).join(" and ")
    }

    fn text_of<'a>(&self, cell: &'a str) -> &'a str {
        unguarded(cell).filter(|_| self.strips_apostrophes).unwrap_or(cell)
    }

    pub fn type_of(&self, attribute: &str) -> Option<&str> {
        self.attributes.iter().find(|(name, _)| name == attribute).map(|(_, kind)| kind.as_str())
    }
}

/// Whether a file with this name and beginning is CSV. JSON with a damaged first line is not.
pub fn is_csv(path: &Path, begin: &[u8]) -> bool {
    let begin = begin.trim_ascii_start();
    match ending(path).as_str() {
        _ if matches!(begin, [] | [b'{' | b'[', ..]) || begin.starts_with(b"$ion_") => false,
        "json" | "jsonl" | "ndjson" => false,
        "csv" | "tsv" => true,
        // Within a cell, no name follows a single quote.
        _ => !begin.windows(4).any(|four| four.starts_with(b"\n{\"") && four[3].is_ascii_alphanumeric()),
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
    let Found { header, line: header_line, is_announced } =
        Found::in_head(&head, declared).map_err(io::Error::other)?;
    if header.style == Style::Loose {
        let columns = header.columns.iter().zip(&header.attributes);
        for (column, (name, _)) in columns.filter(|(column, (name, _))| !column.starts_with(name)) {
            note(format!("the column {column:?} is taken as the attribute {name:?}"));
        }
    }
    let mut looks = TypeInference::new(header.columns.len());
    let mut rows = Rows::new(head.as_slice().chain(text), header.separator);
    while let Some(row) = rows.next_filled()? {
        let line = row.line;
        let item = match line {
            _ if line == header_line || (line < header_line && is_announced) => continue,
            _ if line < header_line && header.could_be_item(&row, declared) => {
                Err(format!("it looks like an item, but the header is in line {header_line}: move it, or remove it"))
            }
            _ if line < header_line => {
                note(format!("line {line} is above the header, and is left out"));
                continue;
            }
            _ if row.is_well_quoted && header.is_repeated_by(&row.cells) => {
                note(format!("line {line} repeats the header, and is left out"));
                continue;
            }
            // The rows below it would get their cells under the wrong names, so no flag skips this line.
            _ if header.is_replaced_by(&row.cells, declared) => {
                let why = "is a header with other columns, or in another order: name the files, and do not join them";
                return Err(io::Error::other(format!("line {line} {why}")));
            }
            _ => {
                looks.add(line, &row.cells);
                header.item(&row, declared)
            }
        };
        if each(line, item).is_break() {
            return Ok(());
        }
    }
    looks.notes(&header.attributes, declared.strips_apostrophes || header.style == Style::Own).for_each(note);
    Ok(())
}

/// How a header names the attributes. The form in which it has the table's key decides.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Style {
    /// `id:S`, as in [`typed_csv`]. Only such a file has guards.
    Own,
    /// `id`. All its names are meant exactly.
    Exact,
    /// `ID` or `id (S)`.
    Loose,
}

impl Style {
    /// `None` unless the cells name the table's key.
    pub fn of(cells: &[impl AsRef<str>], declared: &Declared) -> Option<Self> {
        let has = |style: Self, key| cells.iter().any(|cell| style.names(cell.as_ref(), key));
        [Self::Own, Self::Exact, Self::Loose].into_iter().find(|style| declared.key_names().all(|key| has(*style, key)))
    }

    fn names(self, cell: &str, key: &str) -> bool {
        match self {
            Self::Own => Column::of_title(cell).is_some_and(|column| column.name == key),
            Self::Exact => cell == key,
            Self::Loose => typed_name(cell).0.eq_ignore_ascii_case(key),
        }
    }

    /// The attribute of a column, and the type that the header gives it.
    fn attribute(self, cell: &str, declared: &Declared) -> (String, Option<String>) {
        match self {
            Self::Own => {
                Column::of_title(cell).map_or((cell.to_owned(), None), |column| (column.name, Some(column.kind)))
            }
            Self::Exact => (declared.text_of(cell).to_owned(), None),
            Self::Loose => {
                let (name, kind) = typed_name(cell);
                let name = declared.text_of(name);
                let meant = declared.attributes.iter().find(|(own, _)| own.eq_ignore_ascii_case(name));
                let name = meant.filter(|_| declared.type_of(name).is_none()).map_or(name, |(own, _)| own);
                (name.to_owned(), kind.map(str::to_owned))
            }
        }
    }
}

/// The header of a file that says nothing about its layout.
struct Found {
    header: Header,
    line: u64,
    /// The only line above it names the separator.
    is_announced: bool,
}

impl Found {
    fn in_head(head: &[u8], declared: &Declared) -> Result<Self, String> {
        let first_line = head.trim_ascii_start().split(|byte| b"\r\n".contains(byte)).next().unwrap_or_default();
        let named = separator_in(first_line);
        let candidate = |separator| {
            let mut rows = Rows::new(head, separator);
            std::iter::from_fn(|| rows.next_filled().ok()?).take(HEAD_ROWS).find_map(|row| {
                let cells = Vec::from_iter(row.cells.iter().map(|cell| String::from_utf8_lossy(cell.trim_ascii())));
                let style = Style::of(&cells, declared)?;
                Some((separator, style, row))
            })
        };
        // The first row wins, because a later one may have a value that equals the key's name.
        let candidates = named.map_or(SEPARATORS.to_vec(), |named| vec![named]).into_iter().filter_map(candidate);
        let Some((separator, style, row)) = candidates.min_by_key(|(_, style, row)| (row.line, *style)) else {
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
        let header = Header { doubts_numbers: true, ..header };
        Ok(Self { header, line: row.line, is_announced: named.is_some() && row.line == 2 })
    }
}

/// Turns rows into items.
pub struct Header {
    separator: u8,
    style: Style,
    /// Spreadsheets add columns without a name.
    columns: Vec<String>,
    /// The attribute of each column, and its type if it has one.
    attributes: Vec<(String, Option<String>)>,
    /// Refuses what a spreadsheet may have meant as another number.
    doubts_numbers: bool,
}

impl Header {
    pub fn new(columns: &[&str], style: Style, separator: u8, declared: &Declared) -> Result<Self, String> {
        if columns.len() > COLUMNS_MAX {
            return Err(format!("the header has more than the limit of {COLUMNS_MAX} columns"));
        }
        let mut attributes = Vec::new();
        let mut seen = BTreeSet::new();
        for column in columns {
            let (name, kind) = style.attribute(column, declared);
            let given = declared.given.iter().rfind(|(own, _)| *own == name).map(|(_, kind)| kind.clone());
            let in_table = declared.type_of(&name);
            let kind = given.or(kind).or(in_table.map(str::to_owned));
            // A table may have items whose attribute does not fit a global index, and our own CSV holds those too.
            let has_to_fit = style != Style::Own || declared.key_names().any(|key| key == name);
            if let Some((own, kind)) = in_table.zip(kind.as_deref()).filter(|(own, kind)| has_to_fit && own != kind) {
                return Err(format!("{name} has the type {own} in the table, not {kind}"));
            }
            // Our own CSV has a column for each type of an attribute.
            let identity = (name.clone(), if style == Style::Own { kind.clone() } else { None });
            if !name.is_empty() && !seen.insert(identity) {
                return Err(format!("two columns have the name {name:?}. Rename one"));
            }
            attributes.push((name, kind));
        }
        if let Some((name, _)) = declared.given.iter().find(|(name, _)| attributes.iter().all(|its| its.0 != *name)) {
            return Err(format!("--type names {name:?}, and the header has no such column"));
        }
        let columns = columns.iter().map(|column| (*column).to_owned()).collect();
        Ok(Self { separator, style, columns, attributes, doubts_numbers: false })
    }

    /// Files that were joined with `cat` repeat it, perhaps with a byte order mark.
    fn is_repeated_by(&self, cells: &ByteRecord) -> bool {
        let plain = cells.iter().map(without_mark);
        // In a single column without guards, the header's text is as likely a key.
        (self.columns.len() > 1 || self.style == Style::Own) && plain.eq(self.columns.iter().map(String::as_bytes))
    }

    /// Whether a row that does not repeat this header is another one.
    fn is_replaced_by(&self, cells: &ByteRecord, declared: &Declared) -> bool {
        let has = |name: &String| cells.iter().any(|cell| without_mark(cell) == name.as_bytes());
        if self.style == Style::Own {
            // A value that equals a title has a guard.
            let mut columns = self.columns.iter().zip(&self.attributes);
            return columns.any(|(title, (name, _))| declared.key_names().any(|key| key == name) && has(title));
        }
        self.columns.len() > 1 && cells.len() == self.columns.len() && self.columns.iter().all(has)
    }

    /// A title has one cell, or does not fit the columns.
    fn could_be_item(&self, row: &Row, declared: &Declared) -> bool {
        let filled = row.cells.iter().filter(|cell| !cell.is_empty()).count();
        filled >= self.columns.len().min(2) && self.item(row, declared).is_ok()
    }

    pub fn item(&self, row: &Row, declared: &Declared) -> Text {
        let cells = row.texts()?;
        let named = self.columns.iter().rposition(|name| !name.is_empty()).map_or(0, |last| last + 1);
        if !(named..=self.columns.len()).contains(&cells.len()) {
            return Err(format!(
                "the header has {} cells, and this row has {}: give it one for each column, and quote those with {:?}",
                self.columns.len(),
                cells.len(),
                char::from(self.separator)
            ));
        }
        let mut item = Map::new();
        for ((name, kind), cell) in self.attributes.iter().zip(cells).filter(|(_, cell)| !cell.is_empty()) {
            if name.is_empty() {
                return Err(format!("{cell:?} is in a column without a name: give it one"));
            }
            let text = match self.style {
                Style::Own => typed_csv::unguarded(cell, &self.columns),
                Style::Exact | Style::Loose => declared.text_of(cell),
            };
            let value = self.value(kind.as_deref().unwrap_or("S"), text);
            if item.insert(name.clone(), value.map_err(|why| format!("{name} is {cell:?}, {why}"))?).is_some() {
                return Err(format!("{name} has a value in two of its columns: empty one"));
            }
        }
        match declared.key_names().find(|key| !item.contains_key(*key)) {
            Some(key) => Err(format!("the cell of the key {key} is empty")),
            None => Ok(json!({ "Item": item }).to_string().into()),
        }
    }

    fn value(&self, kind: &str, cell: &str) -> Result<Value, &'static str> {
        let word = if matches!(kind, "BOOL" | "NULL") { cell.trim().to_lowercase() } else { String::new() };
        let inner = |value: Value| json!({ kind: value });
        let collection = || plain::collection(kind, cell, self.style != Style::Own);
        match (kind, word.as_str()) {
            ("S" | "B", _) => Ok(inner(cell.into())),
            ("N", _) if self.doubts_numbers => self.number(cell.trim()).map(|number| inner(number.into())),
            ("N", _) => Ok(inner(cell.trim().into())),
            ("BOOL", "true" | "false") => Ok(inner((word == "true").into())),
            ("BOOL", _) => Err("and a boolean is true or false"),
            ("NULL", "true" | "null") => Ok(inner(true.into())),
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
fn without_mark(cell: &[u8]) -> &[u8] {
    match cell.strip_prefix("\u{feff}".as_bytes()) {
        Some([b'"', quoted @ .., b'"']) => quoted,
        other => other.unwrap_or(cell),
    }
}

/// Excel reads a first line such as `sep=;`.
fn separator_in(line: &[u8]) -> Option<u8> {
    let line = line.strip_prefix(b"\"").unwrap_or(line);
    line.split_at_checked(4).filter(|(word, _)| word.eq_ignore_ascii_case(b"sep="))?.1.first().copied()
}

pub struct Row {
    pub line: u64,
    is_well_quoted: bool,
    cells: ByteRecord,
}

impl Row {
    pub fn texts(&self) -> Result<Vec<&str>, String> {
        if !self.is_well_quoted {
            return Err(format!("{BAD_QUOTES}: {HOW_TO_QUOTE}"));
        }
        let texts = self.cells.iter().map(str::from_utf8).collect::<Result<_, _>>();
        texts.map_err(|_| "it is not valid UTF-8: save the file as \"CSV UTF-8\"".to_owned())
    }
}

pub struct Rows<R>(csv::Reader<Watched<R>>);

impl<R: Read> Rows<R> {
    pub fn new(from: R, separator: u8) -> Self {
        let watched =
            Watched { from, separator, at: At::RowStart, line: 1, last: 0, row_bytes: 0, rows: VecDeque::new() };
        Self(ReaderBuilder::new().has_headers(false).flexible(true).delimiter(separator).from_reader(watched))
    }

    /// The next row that is not empty. Fails at a stray quote that has swallowed further lines.
    pub fn next(&mut self) -> io::Result<Option<Row>> {
        let mut cells = ByteRecord::new();
        while self.0.read_byte_record(&mut cells)? {
            let (line, is_well_quoted) = self.0.get_mut().rows.pop_front().unwrap_or_default();
            if !is_well_quoted && cells.as_slice().trim_ascii_end().iter().any(|byte| b"\r\n".contains(byte)) {
                let why = format!("line {line}: {BAD_QUOTES}, so no row from there on was read: {HOW_TO_QUOTE}");
                return Err(io::Error::other(why));
            }
            if !is_well_quoted || !cells.as_slice().is_empty() {
                return Ok(Some(Row { line, is_well_quoted, cells }));
            }
        }
        Ok(None)
    }

    /// The next row that has more than spaces.
    fn next_filled(&mut self) -> io::Result<Option<Row>> {
        loop {
            match self.next()? {
                Some(row) if row.is_well_quoted && row.cells.as_slice().trim_ascii().is_empty() => {}
                other => return Ok(other),
            }
        }
    }
}

/// Follows the quotes in the text that the crate `csv` reads. That crate accepts any text, so a stray quote would
/// swallow the next rows in silence. Its line numbers also leave out empty lines before a row.
struct Watched<R> {
    from: R,
    separator: u8,
    at: At,
    line: u64,
    last: u8,
    row_bytes: usize,
    /// For each row that has begun: its line, and whether its quotes match. The crate's buffer bounds their number.
    rows: VecDeque<(u64, bool)>,
}

#[derive(Clone, Copy, PartialEq)]
enum At {
    RowStart,
    CellStart,
    Plain,
    Quoted,
    /// Behind a quote that ends the cell, unless a second one follows.
    Quote,
}

impl<R> Watched<R> {
    fn watch(&mut self, byte: u8) {
        if self.at == At::RowStart && !b"\r\n".contains(&byte) {
            self.rows.push_back((self.line, true));
            self.row_bytes = 0;
        }
        self.at = match (self.at, byte) {
            (At::Quoted, b'"') => At::Quote,
            (At::Quoted, _) | (At::RowStart | At::CellStart | At::Quote, b'"') => At::Quoted,
            (_, b'\r' | b'\n') => At::RowStart,
            _ if byte == self.separator => At::CellStart,
            (At::Quote, _) => {
                self.spoil_row();
                At::Plain
            }
            _ => At::Plain,
        };
        self.line += u64::from(byte == b'\r' || (byte == b'\n' && self.last != b'\r'));
        self.last = byte;
        self.row_bytes += 1;
    }

    fn spoil_row(&mut self) {
        self.rows.back_mut().into_iter().for_each(|(_, is_well_quoted)| *is_well_quoted = false);
    }
}

impl<R: Read> Read for Watched<R> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        let read = self.from.read(into)?;
        into[..read].iter().for_each(|byte| self.watch(*byte));
        if read == 0 && self.at == At::Quoted {
            self.spoil_row();
        }
        match self.rows.back().filter(|_| self.row_bytes > ROW_BYTES_MAX) {
            Some((line, _)) => Err(io::Error::other(format!(
                "the row in line {line} does not end: check its quotes. The limit is {} MiB",
                ROW_BYTES_MAX >> 20
            ))),
            None => Ok(read),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The item or the fault of each row, for a table with the key `id`.
    fn rows(text: &str) -> io::Result<Vec<Result<Value, String>>> {
        let declared = Declared::of_keys(&[("id".to_owned(), "S".to_owned())]).unwrap();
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
    fn any_text_has_as_many_rows_as_were_watched_and_causes_no_panic() {
        let declared = Declared::of_keys(&[("a".to_owned(), "N".to_owned())]).unwrap();
        dynamo_test_support::fuzz::with_rubbish(2000, |rubbish| {
            let text = Vec::from_iter(rubbish.iter().map(|byte| b"a1.,;\"\"\r\n \xff"[usize::from(*byte) % 11]));
            let mut rows = Rows::new(text.as_slice(), b',');
            while let Some(row) = rows.next().transpose() {
                assert!(row.map_or_else(|error| !error.to_string().starts_with("line 0"), |row| row.line != 0));
            }
            assert!(rows.0.get_ref().rows.is_empty());
            let _ = read([b"a;b\n", &text[..]].concat().as_slice(), &declared, drop, |_, _| ControlFlow::Continue(()));
        });
    }
}
