//! What the grammars of all expressions share: tokens, paths and limits.

use std::sync::LazyLock;

use bytes::Bytes;

use super::{Path, Placeholders, Projection, path::Segment};
use crate::{
    error::{ApiError, Result, ensure},
    value::{Literal, Type},
};

const EXPRESSION_BYTES_MAX: usize = 4096;
/// Also the limit for nesting, because libraries put each operator into parentheses.
const OPERATORS_MAX: usize = 300;

/// DynamoDB's reserved words, sorted.
static RESERVED: LazyLock<Vec<&str>> =
    LazyLock::new(|| include_str!("reserved_words.txt").split_ascii_whitespace().collect());

/// A recursive descent parser. `parse_condition` and `parse_update` add the rules of their grammars.
pub(super) struct Parser<'p, 'a> {
    placeholders: &'p mut Placeholders<'a>,
    /// The next token. It is empty at the end.
    pub token: &'a str,
    /// The text after that token.
    pub rest: &'a str,
    /// The text from the token before it on, for messages.
    from_previous: &'a str,
    text: &'a str,
    pub budget: Budget,
}

/// Bounds the operators and the nesting of an expression or a statement.
#[derive(Default)]
pub(crate) struct Budget {
    depth: usize,
    operators: usize,
}

impl Budget {
    pub fn open(&mut self) -> Result<()> {
        self.depth += 1;
        ensure!(self.depth <= OPERATORS_MAX, "The expression has too many nested parentheses;");
        Ok(())
    }

    pub fn close(&mut self) {
        self.depth -= 1;
    }

    pub fn count_operator(&mut self) -> Result<()> {
        self.operators += 1;
        let count = self.operators;
        ensure!(count <= OPERATORS_MAX, "The expression contains too many operators; operator count: {count}");
        Ok(())
    }
}

pub(super) fn is_word_character(character: char) -> bool {
    character.is_ascii_alphanumeric() || character == '_'
}

/// The first token, and the text after it.
fn split_token(text: &str) -> (&str, &str) {
    let text = text.trim_ascii_start();
    text.split_at(match text.chars().next() {
        None => 0,
        Some(first) if is_word_character(first) || first == '#' || first == ':' => {
            text.len() - text[1..].trim_start_matches(is_word_character).len()
        }
        Some(_) if matches!(text.get(..2), Some("<=" | ">=" | "<>")) => 2,
        Some(first) => first.len_utf8(),
    })
}

impl<'p, 'a> Parser<'p, 'a> {
    pub fn new(text: &'a str, placeholders: &'p mut Placeholders<'a>) -> Result<Self> {
        ensure!(!text.is_empty(), "The expression can not be empty;");
        let size = text.len();
        ensure!(
            size <= EXPRESSION_BYTES_MAX,
            "Expression size has exceeded the maximum allowed size; expression size: {size}"
        );
        let (token, rest) = split_token(text);
        Ok(Parser { placeholders, token, rest, from_previous: text, text, budget: Budget::default() })
    }

    /// Takes the next token.
    pub fn advance(&mut self) -> &'a str {
        let taken = self.token;
        self.from_previous = &self.text[self.text.len() - self.rest.len() - taken.len()..];
        (self.token, self.rest) = split_token(self.rest);
        taken
    }

    /// Takes the next token if it is this sign or keyword.
    pub fn accept(&mut self, token: &str) -> bool {
        let found = self.token.eq_ignore_ascii_case(token);
        if found {
            self.advance();
        }
        found
    }

    pub fn expect(&mut self, token: &str) -> Result<()> {
        if self.accept(token) { Ok(()) } else { Err(self.syntax_error()) }
    }

    pub fn syntax_error(&self) -> ApiError {
        let token = if self.token.is_empty() { "<EOF>" } else { self.token };
        let near = &self.from_previous[..self.from_previous.len() - split_token(self.rest).1.len()];
        ApiError::validation(format!("Syntax error; token: \"{token}\", near: \"{near}\""))
    }

    /// Takes an opening parenthesis. Every recursion of the grammars passes through here.
    pub fn open(&mut self) -> Result<()> {
        self.budget.open()?;
        self.expect("(")
    }

    pub fn close(&mut self) -> Result<()> {
        self.budget.close();
        self.expect(")")
    }

    fn is_at_word(&self) -> bool {
        self.token.starts_with(|first: char| first.is_ascii_alphabetic())
    }

    pub fn is_at_function(&self) -> bool {
        self.is_at_word() && self.rest.trim_ascii_start().starts_with('(')
    }

    pub fn is_at_literal(&self) -> bool {
        self.token.starts_with(':') && self.token.len() > 1
    }

    pub fn literal(&mut self) -> Result<Literal> {
        if !self.is_at_literal() {
            return Err(self.syntax_error());
        }
        let key = self.advance();
        self.placeholders.value(key)
    }

    /// Takes an attribute's name, or a placeholder for one.
    fn name(&mut self) -> Result<Bytes> {
        let word = self.token;
        if word.starts_with('#') && word.len() > 1 {
            self.advance();
            return self.placeholders.name(word);
        }
        let keywords = ["AND", "OR", "NOT", "BETWEEN", "IN", "SET", "ADD", "DELETE"];
        if !self.is_at_word() || keywords.iter().any(|keyword| keyword.eq_ignore_ascii_case(word)) {
            return Err(self.syntax_error());
        }
        let upper = word.bytes().map(|byte| byte.to_ascii_uppercase());
        let is_unreserved = RESERVED.binary_search_by(|reserved| reserved.bytes().cmp(upper.clone())).is_err();
        ensure!(is_unreserved, "Attribute name is a reserved keyword; reserved keyword: {word}");
        Ok(Bytes::copy_from_slice(self.advance().as_bytes()))
    }

    pub fn path(&mut self) -> Result<Path> {
        let mut segments = vec![Segment::Name(self.name()?)];
        loop {
            if self.accept(".") {
                segments.push(Segment::Name(self.name()?));
            } else if self.accept("[") {
                segments.push(Segment::Index(self.token.parse().map_err(|_| self.syntax_error())?));
                self.advance();
                self.expect("]")?;
            } else {
                return Path::new(segments);
            }
        }
    }

    pub fn projection(&mut self) -> Result<Projection> {
        let mut paths = vec![self.path()?];
        while self.accept(",") {
            paths.push(self.path()?);
        }
        Projection::new(paths)
    }
}

pub(super) fn check_parentheses(redundant: bool) -> Result<()> {
    ensure!(!redundant, "The expression has redundant parentheses;");
    Ok(())
}

pub(super) fn check_type(function: &str, kind: Type, fits: bool) -> Result<()> {
    ensure!(
        fits,
        "Incorrect operand type for operator or function; operator or function: {function}, operand type: {kind}"
    );
    Ok(())
}

pub(crate) fn check_operand_count(function: &str, count: usize, expected: usize) -> Result<()> {
    ensure!(
        count == expected,
        "Incorrect number of operands for operator or function; operator or function: {function}, number of operands: \
         {count}"
    );
    Ok(())
}

pub(super) fn check_is_path(function: &str, is_path: bool) -> Result<()> {
    ensure!(is_path, "Operator or function requires a document path; operator or function: {function}");
    Ok(())
}

/// The error for a function that does not exist, or can't stand where it does.
pub(super) fn wrong_function(name: &str) -> ApiError {
    let exists = super::parse_condition::predicate(name).is_some();
    ApiError::validation(if exists || ["size", "if_not_exists", "list_append"].contains(&name) {
        format!("The function is not allowed to be used this way in an expression; function: {name}")
    } else {
        format!("Invalid function name; function: {name}")
    })
}
