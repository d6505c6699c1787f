//! Splits a statement into tokens, and drops its white space and comments.

use crate::error::{ApiError, Result};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum TokenKind {
    Word,
    /// A name in double quotes.
    Quoted,
    String,
    Number,
    Sign,
    End,
}

#[derive(Clone, Copy)]
pub(super) struct Token<'a> {
    pub kind: TokenKind,
    /// As it is written, with its quotes.
    pub text: &'a str,
    /// The bytes before it.
    pub offset: usize,
}

/// The beginning of DynamoDB's messages for a statement that does not parse.
pub(super) const MALFORMED: &str = "Statement wasn't well formed, can't be processed:";

/// The line and the column of a byte of the statement, from 1.
pub(super) fn line_and_column(statement: &str, offset: usize) -> (usize, usize) {
    let before = &statement[..offset];
    let line = before.split('\n').count();
    let column = before.chars().rev().take_while(|character| *character != '\n').count() + 1;
    (line, column)
}

/// Adds what DynamoDB's `message` leaves out: what stands at this byte of the statement, and where that is.
pub(super) fn fault(message: &str, statement: &str, offset: usize, found: &str, advice: Option<&str>) -> ApiError {
    let (line, column) = line_and_column(statement, offset);
    let advice = advice.map(|advice| format!(": {advice}")).unwrap_or_default();
    ApiError::validation(format!("{message} (found {found:.40} at line {line}, column {column}){advice}"))
}

impl Token<'_> {
    /// Whether it is this sign or keyword.
    pub fn is(&self, text: &str) -> bool {
        self.text.eq_ignore_ascii_case(text)
    }

    pub fn unquoted(&self) -> String {
        match self.kind {
            TokenKind::Quoted => self.text[1..self.text.len() - 1].replace("\"\"", "\""),
            TokenKind::String => self.text[1..self.text.len() - 1].replace("''", "'"),
            _ => self.text.to_owned(),
        }
    }
}

/// The last token is [`TokenKind::End`].
pub(super) fn split(text: &str) -> Result<Vec<Token<'_>>> {
    let mut tokens = Vec::<Token<'_>>::new();
    let mut rest = text;
    loop {
        rest = skip_blanks(rest);
        let offset = text.len() - rest.len();
        let Some((kind, length)) = measure(rest.as_bytes()) else {
            let found = rest.split_ascii_whitespace().next().unwrap_or_default();
            let is_open = rest.starts_with(['"', '\'']) || rest.starts_with("/*");
            return Err(fault(MALFORMED, text, offset, found, is_open.then_some("it is not closed")));
        };
        tokens.push(Token { kind, text: &rest[..length], offset });
        if kind == TokenKind::End {
            return Ok(tokens);
        }
        rest = &rest[length..];
    }
}

/// Skips white space and comments. It stops at a comment that does not end.
fn skip_blanks(mut rest: &str) -> &str {
    loop {
        rest = rest.trim_ascii_start();
        rest = match rest.split_at_checked(2) {
            Some(("--", comment)) => comment.split_once(['\n', '\r']).map_or("", |(_, after)| after),
            Some(("/*", comment)) => match comment.split_once("*/") {
                Some((_, after)) => after,
                None => return rest,
            },
            _ => return rest,
        };
    }
}

/// The kind and the length of the first token. `None` if no token begins like this, or it does not end.
fn measure(rest: &[u8]) -> Option<(TokenKind, usize)> {
    Some(match rest {
        [] => (TokenKind::End, 0),
        [b'"', ..] => (TokenKind::Quoted, quoted_length(rest)?),
        [b'\'', ..] => (TokenKind::String, quoted_length(rest)?),
        [b'0'..=b'9', ..] | [b'.', b'0'..=b'9', ..] => (TokenKind::Number, number_length(rest)?),
        [b'a'..=b'z' | b'A'..=b'Z' | b'_', ..] => {
            (TokenKind::Word, rest.iter().take_while(|byte| byte.is_ascii_alphanumeric() || **byte == b'_').count())
        }
        [b'<', b'<' | b'=' | b'>', ..] | [b'>', b'>' | b'=', ..] | [b'!', b'=', ..] => (TokenKind::Sign, 2),
        [sign, ..] if b"{}[](),:*?+-.;=<>".contains(sign) => (TokenKind::Sign, 1),
        _ => return None,
    })
}

/// The length of a text in quotes. Inside, the quote is written twice, so it reads like several texts in a row.
fn quoted_length(rest: &[u8]) -> Option<usize> {
    let quote = rest[0];
    let mut length = 0;
    while rest.get(length) == Some(&quote) {
        length += memchr::memchr(quote, &rest[length + 1..])? + 2;
    }
    Some(length)
}

/// `None` if its exponent has no digits.
fn number_length(rest: &[u8]) -> Option<usize> {
    let end_of_digits = |from: usize| from + rest[from..].iter().take_while(|byte| byte.is_ascii_digit()).count();
    let whole = end_of_digits(0);
    let mantissa = if rest.get(whole) == Some(&b'.') { end_of_digits(whole + 1) } else { whole };
    let exponent = match rest[mantissa..] {
        [b'e' | b'E', b'+' | b'-', ..] => mantissa + 2,
        [b'e' | b'E', ..] => mantissa + 1,
        _ => return Some(mantissa),
    };
    Some(end_of_digits(exponent)).filter(|end| *end > exponent)
}
