//! Splits CSV into rows, and notices quotes that do not match. `csv_rows` gives the cells their meaning.

use std::{
    collections::VecDeque,
    io::{self, Read},
};

use csv::{ByteRecord, ReaderBuilder};

/// Far more than an item can have. It bounds the memory if a quote is never closed.
const ROW_BYTES_MAX: usize = 16 << 20;
const BAD_QUOTES: &str = "its quotes do not match";
const HOW_TO_QUOTE: &str = "enclose the whole cell in quotes, and double each quote in it";

/// One row of CSV.
pub struct Row {
    /// The line where it begins.
    pub line: u64,
    pub is_well_quoted: bool,
    pub cells: ByteRecord,
}

impl Row {
    /// The cells. Fails if the quotes do not match, or if a cell is no UTF-8.
    pub fn texts(&self) -> Result<Vec<&str>, String> {
        if !self.is_well_quoted {
            return Err(format!("{BAD_QUOTES}: {HOW_TO_QUOTE}"));
        }
        let texts = self.cells.iter().map(str::from_utf8).collect::<Result<_, _>>();
        texts.map_err(|_| "it is not valid UTF-8: save the file as \"CSV UTF-8\"".to_owned())
    }
}

/// Reads rows, which may have any number of cells.
pub struct Rows<R>(csv::Reader<QuoteTracker<R>>);

impl<R: Read> Rows<R> {
    pub fn new(from: R, separator: u8) -> Self {
        let tracker = QuoteTracker {
            from,
            separator,
            state: State::RowStart,
            line: 1,
            last_byte: 0,
            row_bytes: 0,
            rows: VecDeque::new(),
        };
        Self(ReaderBuilder::new().has_headers(false).flexible(true).delimiter(separator).from_reader(tracker))
    }

    /// The next row that is not empty. Fails at a stray quote that has swallowed further lines.
    pub fn next(&mut self) -> io::Result<Option<Row>> {
        let mut cells = ByteRecord::new();
        while self.0.read_byte_record(&mut cells)? {
            let RowStart { line, is_well_quoted } = self.0.get_mut().rows.pop_front().unwrap_or_default();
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
    pub fn next_filled(&mut self) -> io::Result<Option<Row>> {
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
struct QuoteTracker<R> {
    from: R,
    separator: u8,
    state: State,
    line: u64,
    last_byte: u8,
    row_bytes: usize,
    /// The rows that have begun, and that [`Rows`] has not returned yet. The crate's buffer bounds their number.
    rows: VecDeque<RowStart>,
}

#[derive(Default)]
struct RowStart {
    line: u64,
    is_well_quoted: bool,
}

#[derive(Clone, Copy, PartialEq)]
enum State {
    RowStart,
    CellStart,
    Plain,
    Quoted,
    /// Behind a quote that ends the cell, unless a second one follows.
    AfterQuote,
}

impl<R> QuoteTracker<R> {
    fn track(&mut self, byte: u8) {
        if self.state == State::RowStart && !b"\r\n".contains(&byte) {
            self.rows.push_back(RowStart { line: self.line, is_well_quoted: true });
            self.row_bytes = 0;
        }
        self.state = match (self.state, byte) {
            (State::Quoted, b'"') => State::AfterQuote,
            (State::Quoted, _) | (State::RowStart | State::CellStart | State::AfterQuote, b'"') => State::Quoted,
            (_, b'\r' | b'\n') => State::RowStart,
            _ if byte == self.separator => State::CellStart,
            (State::AfterQuote, _) => {
                self.mark_bad_quotes();
                State::Plain
            }
            _ => State::Plain,
        };
        // CR, LF and CRLF each end one line.
        self.line += u64::from(byte == b'\r' || (byte == b'\n' && self.last_byte != b'\r'));
        self.last_byte = byte;
        self.row_bytes += 1;
    }

    fn mark_bad_quotes(&mut self) {
        if let Some(row) = self.rows.back_mut() {
            row.is_well_quoted = false;
        }
    }
}

impl<R: Read> Read for QuoteTracker<R> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        let read = self.from.read(into)?;
        for byte in &into[..read] {
            self.track(*byte);
        }
        if read == 0 && self.state == State::Quoted {
            self.mark_bad_quotes();
        }
        if self.row_bytes > ROW_BYTES_MAX
            && let Some(RowStart { line, .. }) = self.rows.back()
        {
            let limit = ROW_BYTES_MAX >> 20;
            let why = format!("the row in line {line} does not end: check its quotes. The limit is {limit} MiB");
            return Err(io::Error::other(why));
        }
        Ok(read)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_text_has_as_many_rows_as_were_tracked() {
        dynamo_test_support::fuzz::with_random_bytes(2000, |rubbish| {
            let text = Vec::from_iter(rubbish.iter().map(|byte| b"a1.,;\"\"\r\n \xff"[usize::from(*byte) % 11]));
            let mut rows = Rows::new(text.as_slice(), b',');
            while let Some(row) = rows.next().transpose() {
                assert!(row.map_or_else(|error| !error.to_string().starts_with("line 0"), |row| row.line != 0));
            }
            assert!(rows.0.get_ref().rows.is_empty());
        });
    }
}
