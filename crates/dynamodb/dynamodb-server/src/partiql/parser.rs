//! What the grammars of statements share: tokens, names, paths and limits.

use super::tokens::{MALFORMED, Token, TokenKind, fault, line_and_column, split};
use crate::{
    error::{ApiError, Result, ensure, refuse},
    expression::{Budget, Path, Segment},
    value::Literal,
};

/// Words that are names only in quotes, or after a dot.
const KEYWORDS: [&str; 20] = [
    "AS",
    "ASC",
    "BY",
    "DELETE",
    "DESC",
    "EXISTS",
    "FALSE",
    "FROM",
    "INSERT",
    "INTO",
    "MISSING",
    "NULL",
    "ORDER",
    "REMOVE",
    "RETURNING",
    "SELECT",
    "SET",
    "TRUE",
    "UPDATE",
    "WHERE",
];
const OPERATORS: [&str; 7] = ["AND", "BETWEEN", "IN", "IS", "LIKE", "NOT", "OR"];
const PARAMETER_COUNT: &str = "Number of parameters in request and statement don't match.";

/// A recursive descent parser. The `parse_` modules add the rules of their grammars.
pub(super) struct Parser<'a> {
    text: &'a str,
    tokens: Vec<Token<'a>>,
    next: usize,
    parameters: std::slice::Iter<'a, Literal>,
    pub budget: Budget,
}

impl<'a> Parser<'a> {
    pub fn new(text: &'a str, parameters: &'a [Literal]) -> Result<Self> {
        Ok(Parser { text, tokens: split(text)?, next: 0, parameters: parameters.iter(), budget: Budget::default() })
    }

    /// The next token.
    pub fn token(&self) -> Token<'a> {
        self.tokens[self.next]
    }

    pub fn token_ahead(&self, tokens: usize) -> Token<'a> {
        self.tokens[(self.next + tokens).min(self.tokens.len() - 1)]
    }

    /// Takes the next token. The last one stays.
    pub fn advance(&mut self) -> Token<'a> {
        let taken = self.token();
        if taken.kind != TokenKind::End {
            self.next += 1;
        }
        taken
    }

    /// Takes the next token if it is this sign or keyword.
    pub fn accept(&mut self, text: &str) -> bool {
        let found = self.token().is(text);
        if found {
            self.next += 1;
        }
        found
    }

    /// Takes the next token, which must be this sign or keyword.
    pub fn expect(&mut self, text: &str) -> Result<()> {
        let name = match text {
            ")" => "RIGHT_PAREN",
            "]" => "RIGHT_BRACKET",
            "}" => "RIGHT_CURLY",
            ">>" => "RIGHT_DOUBLE_ANGLE_BRACKET",
            ":" => "COLON",
            "AND" => "AND keyword",
            _ => text,
        };
        if self.accept(text) { Ok(()) } else { Err(self.malformed(&format!("Expected {name}"))) }
    }

    /// The statement does not parse at the next token.
    pub fn malformed(&self, detail: &str) -> ApiError {
        self.malformed_at(self.token(), detail)
    }

    pub fn malformed_at(&self, token: Token<'_>, detail: &str) -> ApiError {
        self.fault_at(token, &format!("{MALFORMED} {detail}"))
    }

    /// As [`Parser::malformed`], for a `detail` of DynamoDB's that does not name the words that may come next.
    pub fn expected(&self, detail: &str, words: &str) -> ApiError {
        self.fault_with_advice(self.token(), &format!("{MALFORMED} {detail}"), Some(&format!("expected {words}")))
    }

    pub fn fault_at(&self, token: Token<'_>, message: &str) -> ApiError {
        self.fault_with_advice(token, message, None)
    }

    /// Names the token, with advice for what people bring from other dialects of SQL, or else with `usual_advice`.
    fn fault_with_advice(&self, token: Token<'_>, message: &str, usual_advice: Option<&str>) -> ApiError {
        let follows_word = self.text[..token.offset].ends_with(|last: char| last.is_ascii_alphanumeric());
        let advice = if token.is("LIMIT") {
            Some("use the call's parameter Limit")
        } else if token.is("LIKE") {
            Some("use begins_with or contains")
        } else if token.is("-") && follows_word {
            Some("put a name with a hyphen in double quotes")
        } else {
            usual_advice
        };
        let found = if token.kind == TokenKind::End { "the end" } else { token.text };
        fault(message, self.text, token.offset, found, advice)
    }

    /// The next token does not begin a name or a value.
    pub fn unexpected(&self) -> ApiError {
        let token = self.token();
        let detail = if OPERATORS.iter().any(|word| token.is(word)) {
            "Unexpected operator"
        } else if token.kind == TokenKind::Word {
            "Unexpected keyword"
        } else {
            "Unexpected term"
        };
        self.malformed(detail)
    }

    /// Line, column and length, for a message.
    pub fn location_of(&self, token: Token<'_>) -> String {
        let (line, column) = line_and_column(self.text, token.offset);
        format!("at {line}:{column}:{}", token.text.chars().count())
    }

    /// The value for the next `?`.
    pub fn parameter(&mut self) -> Result<&'a Literal> {
        let Some(parameter) = self.parameters.next() else {
            refuse!("{PARAMETER_COUNT}");
        };
        Ok(parameter)
    }

    /// Refuses a parameter without a `?`. That may stand in quotes, where it is only a text.
    pub fn check_parameters_are_used(&self) -> Result<()> {
        ensure!(self.parameters.len() == 0, "{PARAMETER_COUNT}");
        Ok(())
    }

    /// One or more of something, with commas between them.
    pub fn list<T>(&mut self, mut element: impl FnMut(&mut Self) -> Result<T>) -> Result<Vec<T>> {
        let mut elements = vec![element(self)?];
        while self.accept(",") {
            elements.push(element(self)?);
        }
        Ok(elements)
    }

    /// Something in parentheses. Every recursion of the grammars passes through here, except that of values.
    pub fn enclosed<T>(&mut self, inner: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        self.budget.open()?;
        self.expect("(")?;
        let inner = inner(self)?;
        self.budget.close();
        self.expect(")")?;
        Ok(inner)
    }

    pub fn is_at_name(&self) -> bool {
        let token = self.token();
        let is_reserved = || KEYWORDS.iter().chain(&OPERATORS).any(|word| token.is(word));
        token.kind == TokenKind::Quoted || (token.kind == TokenKind::Word && !is_reserved())
    }

    /// The name of the function that begins here, in lower case.
    pub fn function_name(&self) -> Option<String> {
        let token = self.token();
        let is_call = token.kind == TokenKind::Word && self.token_ahead(1).is("(");
        let is_function = is_call && (self.is_at_name() || token.is("EXISTS") || token.is("MISSING"));
        is_function.then(|| token.text.to_ascii_lowercase())
    }

    pub fn unknown_function(&self, name: &str) -> ApiError {
        ApiError::validation(format!("Unrecognized function: {name} {}", self.location_of(self.token())))
    }

    pub fn name(&mut self) -> Result<String> {
        if self.is_at_name() { self.component() } else { Err(self.unexpected()) }
    }

    /// A name after a dot.
    pub fn component(&mut self) -> Result<String> {
        if !matches!(self.token().kind, TokenKind::Word | TokenKind::Quoted) {
            return Err(self.malformed("Invalid path dot component"));
        }
        not_empty(self.advance().unquoted())
    }

    pub fn path(&mut self) -> Result<Path> {
        let mut segments = vec![Segment::Name(self.name()?.into())];
        loop {
            if self.accept(".") {
                segments.push(Segment::Name(self.component()?.into()));
            } else if self.accept("[") {
                segments.push(self.subscript()?);
                self.expect("]")?;
            } else {
                return Path::new(segments);
            }
        }
    }

    /// What stands in the brackets of a path: a name in single quotes, or an index.
    fn subscript(&mut self) -> Result<Segment> {
        let token = self.advance();
        if token.kind == TokenKind::String {
            return Ok(Segment::Name(not_empty(token.unquoted())?.into()));
        }
        let index = token.text.parse().map_err(|_| self.malformed_at(token, "Invalid list index"))?;
        Ok(Segment::Index(index))
    }
}

pub(super) fn not_empty(name: String) -> Result<String> {
    ensure!(!name.is_empty(), "Path component cannot be an empty string");
    Ok(name)
}
