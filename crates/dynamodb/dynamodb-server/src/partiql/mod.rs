//! Reads PartiQL statements into the conditions, updates and documents that the other operations use.
//! `items::statements` runs them.
//!
//! | module | subject |
//! | --- | --- |
//! | `tokens` | words, signs and comments |
//! | `parser` | what all grammars share: names, paths and limits |
//! | `parse_statement`, `parse_condition`, `parse_value` | the grammars |
//! | `keys` | what a `WHERE` clause says about keys |

pub(crate) mod keys;
mod parse_condition;
mod parse_statement;
mod parse_value;
mod parser;
mod tokens;

use bytes::Bytes;

use crate::{
    error::{Result, ensure},
    expression::{Condition, Path, Update},
    program::ReturnValues,
    value::{Document, ITEM_SIZE_MAX, Literal, STORED_BYTES_MAX, TOO_LARGE, write_bytes},
};

/// The most characters of a statement.
pub(crate) const STATEMENT_MAX: usize = 8192;

/// A statement with its parameters filled in. It has not been checked against its table yet.
pub(crate) struct Statement {
    pub table: String,
    /// Only a `SELECT` has one.
    pub index: Option<String>,
    /// The whole `WHERE` clause, with its tests of keys.
    pub condition: Condition,
    pub verb: Verb,
    pub returning: ReturnValues,
}

pub(crate) enum Verb {
    Select {
        columns: Option<Columns>,
        order: Vec<OrderTerm>,
    },
    Insert(Document),
    Update(Update),
    Delete,
    /// `EXISTS(SELECT ...)`, a transaction's check of one item.
    Exists,
}

pub(crate) struct OrderTerm {
    pub attribute: Bytes,
    pub is_descending: bool,
}

/// The paths after `SELECT`, sorted by name. Unlike a projection, the result is flat.
pub(crate) struct Columns(Vec<Column>);

struct Column {
    /// The name that the path's value gets.
    name: Vec<u8>,
    path: Path,
}

impl Statement {
    /// The caller has checked the text against [`STATEMENT_MAX`].
    pub fn parse(text: &str, parameters: &[Literal]) -> Result<Statement> {
        parser::Parser::new(text, parameters)?.whole_statement()
    }

    pub fn is_read(&self) -> bool {
        matches!(self.verb, Verb::Select { .. })
    }
}

/// What a client has to know about a statement before it sends it.
#[derive(Debug, PartialEq, Eq)]
pub struct StatementOutline {
    /// The table that it reads or writes.
    pub table: String,
    /// Whether it is a `SELECT`.
    pub is_read: bool,
}

impl StatementOutline {
    /// Parses a statement without parameters. Fails as the API does if the statement is not well formed.
    pub fn of(text: &str) -> Result<Self> {
        ensure!(text.chars().count() <= STATEMENT_MAX, "A statement has at most {STATEMENT_MAX} characters");
        let statement = Statement::parse(text, &[])?;
        Ok(Self { is_read: statement.is_read(), table: statement.table })
    }
}

/// Whether the parser takes a statement for a `SELECT`, which changes nothing. The statement may have parameters.
pub fn is_select(text: &str) -> bool {
    tokens::split(text).is_ok_and(|tokens| tokens[0].is("SELECT"))
}

impl Columns {
    /// Of two paths with one name, the later one counts.
    fn new(paths: Vec<Path>) -> Columns {
        let mut columns = Vec::from_iter(paths.into_iter().rev().map(|path| Column { name: path.last_name(), path }));
        columns.sort_by(|one, other| one.name.cmp(&other.name));
        Columns(columns)
    }

    /// The attribute in which each path begins.
    pub fn attributes(&self) -> impl Iterator<Item = &[u8]> {
        self.0.iter().map(|column| column.path.attribute())
    }

    pub fn apply(&self, item: &Document) -> Result<Document> {
        let mut out = Document::begin(128);
        for same_name in self.0.chunk_by(|one, next| one.name == next.name) {
            if let Some(value) = same_name.iter().find_map(|column| column.path.find(item)) {
                write_bytes(&same_name[0].name, &mut out);
                value.write(&mut out);
                // Paths may lie inside each other, and so repeat a large value.
                ensure!(out.len() <= STORED_BYTES_MAX, "{TOO_LARGE}");
            }
        }
        let row = Document::finish(out)?;
        ensure!(row.size() <= ITEM_SIZE_MAX + STATEMENT_MAX, "{TOO_LARGE}");
        Ok(row)
    }
}
