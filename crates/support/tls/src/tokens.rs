//! Bearer tokens. A file has one per line, so a new token can be accepted before the old one is removed.
//!
//! Only digests of the tokens are kept. Comparing a token takes the same time wherever it differs.

use aws_lc_rs::{constant_time::verify_slices_are_equal, digest};

/// A shorter token could be guessed.
pub const TOKEN_BYTES_MIN: usize = 16;

/// The digest of a token.
#[derive(Clone, Copy)]
pub struct Token([u8; 32]);

impl Token {
    /// The digest of a token that a caller has sent.
    pub fn of(token: &[u8]) -> Self {
        Self(digest::digest(&digest::SHA256, token).as_ref().try_into().expect("SHA-256 has 32 bytes"))
    }
}

/// The accepted tokens.
#[derive(Clone, Default)]
pub struct Tokens(Vec<Token>);

/// Why a file of tokens can't be used. The messages never repeat a line.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum TokensError {
    /// The file has no token.
    #[error("holds no token: expected one a line, `#` begins a comment")]
    Empty,
    /// A token is too short.
    #[error(
        "the token in line {line} has fewer than {} bytes, and could be guessed: make one with `openssl rand -base64 \
         32`",
        TOKEN_BYTES_MIN
    )]
    Short {
        /// Number of the line, from 1.
        line: usize,
    },
    /// A token has characters that can't be sent.
    #[error("the token in line {line} has spaces or other characters that no request can carry")]
    Unsendable {
        /// Number of the line, from 1.
        line: usize,
    },
}

impl Tokens {
    /// Reads one token per line. Empty lines and lines that begin with `#` are skipped.
    ///
    /// # Errors
    /// There is no token, or an invalid one.
    pub fn parse(text: &str) -> Result<Self, TokensError> {
        let mut tokens = Vec::new();
        for (line, token) in (1..).zip(text.lines().map(str::trim)) {
            if token.is_empty() || token.starts_with('#') {
                continue;
            }
            if token.len() < TOKEN_BYTES_MIN {
                return Err(TokensError::Short { line });
            }
            if !token.bytes().all(|byte| byte.is_ascii_graphic()) {
                return Err(TokensError::Unsendable { line });
            }
            tokens.push(Token::of(token.as_bytes()));
        }
        if tokens.is_empty() { Err(TokensError::Empty) } else { Ok(Self(tokens)) }
    }

    /// Whether both have the same tokens.
    pub fn is_same_as(&self, other: &Self) -> bool {
        self.0.len() == other.0.len() && self.0.iter().zip(&other.0).all(|(one, other)| one.0 == other.0)
    }

    /// Whether the token is accepted.
    pub fn contains(&self, token: &Token) -> bool {
        // Compares all tokens, so that the time reveals nothing.
        self.0.iter().fold(false, |found, known| found | verify_slices_are_equal(&known.0, &token.0).is_ok())
    }
}

/// The token in an `authorization` header.
pub fn bearer(header: &[u8]) -> Option<&[u8]> {
    let (scheme, token) = header.split_at_checked("Bearer ".len())?;
    if scheme.eq_ignore_ascii_case(b"Bearer ") { Some(token.trim_ascii()) } else { None }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ONE: &str = "one-token-of-many-bytes";
    const OTHER: &str = "another-token-of-many-bytes";

    #[test]
    fn each_line_is_a_token_and_nothing_else_is() {
        let tokens = Tokens::parse(&format!("# old\n{ONE}\r\n\n  {OTHER}  \n")).unwrap();
        for (shown, taken) in [(ONE, true), (OTHER, true), ("# old", false), ("", false), (&ONE[1..], false)] {
            assert_eq!(tokens.contains(&Token::of(shown.as_bytes())), taken, "{shown}");
        }
        assert!(!Tokens::default().contains(&Token::of(b"")));
    }

    #[test]
    fn a_file_without_good_tokens_is_refused_and_not_repeated() {
        assert_eq!(Tokens::parse("\n# none\n").err(), Some(TokensError::Empty));
        assert_eq!(Tokens::parse("hunter2").err(), Some(TokensError::Short { line: 1 }));
        let error = Tokens::parse(&format!("{ONE}\nwith spaces in between\n")).err().unwrap();
        assert_eq!(error, TokensError::Unsendable { line: 2 });
        assert!(!error.to_string().contains("between"));
    }

    #[test]
    fn the_scheme_is_taken_in_any_case_and_no_other() {
        for header in ["Bearer abc", "bearer abc", "BEARER  abc "] {
            assert_eq!(bearer(header.as_bytes()), Some(&b"abc"[..]), "{header}");
        }
        for header in ["", "Bearer", "Basic abc", "abc", "Bearerabc"] {
            assert_eq!(bearer(header.as_bytes()), None, "{header}");
        }
    }
}
