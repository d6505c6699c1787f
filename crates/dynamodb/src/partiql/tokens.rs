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

/// A statement does not parse.
pub(super) fn malformed(detail: &str) -> ApiError {
    ApiError::validation(format!("Statement wasn't well formed, can't be processed: {detail}"))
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
    let (mut tokens, mut rest) = (Vec::<Token<'_>>::new(), text);
    loop {
        // DynamoDB does not say what is wrong with a token.
        rest = skip_blanks(rest).ok_or_else(|| malformed(""))?;
        let (kind, length) = measure(rest.as_bytes()).ok_or_else(|| malformed(""))?;
        tokens.push(Token { kind, text: &rest[..length], offset: text.len() - rest.len() });
        if kind == TokenKind::End {
            return Ok(tokens);
        }
        rest = &rest[length..];
    }
}

/// `None` if a comment does not end.
fn skip_blanks(mut rest: &str) -> Option<&str> {
    loop {
        rest = rest.trim_ascii_start();
        rest = match rest.split_at_checked(2) {
            Some(("--", comment)) => comment.split_once(['\n', '\r']).map_or("", |(_, behind)| behind),
            Some(("/*", comment)) => comment.split_once("*/")?.1,
            _ => return Some(rest),
        };
    }
}

/// The kind and the length of the first token.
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
        [sign, ..] => (TokenKind::Sign, b"{}[](),:*?+-.;=<>".contains(sign).then_some(1)?),
    })
}

/// Inside, the quote is written twice.
fn quoted_length(rest: &[u8]) -> Option<usize> {
    let mut length = 0;
    while rest.get(length) == Some(&rest[0]) {
        length += memchr::memchr(rest[0], &rest[length + 1..])? + 2;
    }
    Some(length)
}

fn number_length(rest: &[u8]) -> Option<usize> {
    let behind_digits = |from: usize| from + rest[from..].iter().take_while(|byte| byte.is_ascii_digit()).count();
    let whole = behind_digits(0);
    let mantissa = if rest.get(whole) == Some(&b'.') { behind_digits(whole + 1) } else { whole };
    let exponent = match rest[mantissa..] {
        [b'e' | b'E', b'+' | b'-', ..] => mantissa + 2,
        [b'e' | b'E', ..] => mantissa + 1,
        _ => return Some(mantissa),
    };
    Some(behind_digits(exponent)).filter(|end| *end > exponent)
}
