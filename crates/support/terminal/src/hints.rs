//! Builds commands that the user can copy. They use the name by which this program was called, and quote each argument
//! for a shell.

use std::{env, ffi::OsStr, fmt::Write, os::unix::ffi::OsStrExt};

/// How the program that runs this one was called. `kubectl dynamo` sets this variable.
const CALLED_AS: &str = "DYNAMO_CALLED_AS";

/// The name by which this program was called: `dynamo`, `target/release/dynamo` or `kubectl dynamo -n shop`.
pub fn program() -> String {
    if let Some(called) = by_kubectl() {
        return called;
    }
    env::args_os().next().map_or_else(|| "dynamo".to_owned(), shell_quote)
}

/// How `kubectl dynamo` was called, if it runs this program. Its commands differ from those of `dynamo`.
pub fn by_kubectl() -> Option<String> {
    env::var(CALLED_AS).ok().filter(|called| !called.is_empty())
}

/// Quotes an argument as one word for a shell.
pub fn shell_quote(argument: impl AsRef<OsStr>) -> String {
    let argument = argument.as_ref();
    let Some(text) = argument.to_str().filter(|text| !text.contains(char::is_control)) else {
        return escaped(argument.as_bytes());
    };
    let is_safe = |c: char| c.is_alphanumeric() || "_-.:/@%+,=".contains(c);
    // zsh expands `=name` to the path of that program.
    let needs_quotes = text.is_empty() || text.starts_with('=') || !text.chars().all(is_safe);
    if needs_quotes { format!("'{}'", text.replace('\'', "'\\''")) } else { text.to_owned() }
}

/// Quotes bytes that are not printable, for bash, zsh and ksh.
pub fn escaped(bytes: &[u8]) -> String {
    let mut word = "$'".to_owned();
    for byte in bytes {
        match byte {
            b'\'' | b'\\' => _ = write!(word, "\\{}", char::from(*byte)),
            b' '..=b'~' => word.push(char::from(*byte)),
            _ => _ = write!(word, "\\x{byte:02x}"),
        }
    }
    word.push('\'');
    word
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    #[test]
    fn a_word_is_what_a_shell_makes_of_it_again() {
        let texts: [&[u8]; 8] =
            [b"cart:alice", "zażółć".as_bytes(), b"two words", b"it's $HOME", b"", b"~", b"a\nb\\", b"\xff\x00'\xfe"];
        for text in texts.map(|text| text.strip_suffix(b"\0").unwrap_or(text)) {
            let text: Vec<u8> = text.iter().copied().filter(|byte| *byte != 0).collect();
            let word = shell_quote(OsStr::from_bytes(&text));
            let printed = Command::new("/bin/bash").args(["-c", &format!("printf %s {word}")]).output().unwrap();
            assert_eq!(printed.stdout, text, "{word}");
        }
        assert_eq!(shell_quote("a/b.c"), "a/b.c");
    }
}
