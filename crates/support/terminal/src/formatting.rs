//! Keys and sizes, as people read them.

use std::{borrow::Cow, ffi::OsStr, os::unix::ffi::OsStrExt};

use crate::hints;

/// A key in a form for users.
pub fn display_key(key: &[u8]) -> String {
    match std::str::from_utf8(key) {
        Ok(text) => text.to_owned(),
        Err(_) => hints::shell_quote(OsStr::from_bytes(key)),
    }
}

/// A key as one line. It is quoted for a shell if it is not printable text, or if it could be taken for a quoted key.
pub fn key_line(key: &[u8]) -> Cow<'_, str> {
    match std::str::from_utf8(key) {
        Ok(text) if !text.contains(char::is_control) && !text.starts_with("$'") => text.into(),
        _ => hints::escaped(key).into(),
    }
}

/// A number of bytes in a form for users.
pub fn bytes_for_people(bytes: u64) -> String {
    const UNITS: [&str; 5] = ["KiB", "MiB", "GiB", "TiB", "PiB"];
    if bytes < 1024 {
        return format!("{bytes} B");
    }
    let mut value = bytes as f64 / 1024.0;
    let mut unit = 0;
    // From here on, the value would be rounded to "1024.0".
    while value >= 1023.95 && unit + 1 < UNITS.len() {
        value /= 1024.0;
        unit += 1;
    }
    format!("{value:.1} {}", UNITS[unit])
}

/// A message that may quote a file or a server. Of its control characters, only the line breaks reach the terminal.
pub(crate) fn inert_lines(message: &str) -> String {
    Vec::from_iter(message.split('\n').map(dynamo_text::escape_controls)).join("\n")
}
