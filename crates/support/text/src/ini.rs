//! Splits a file in the format of AWS's credentials into its lines, as people type them.

/// A line without its comment and its outer blanks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Line<'a> {
    /// `[name]`.
    Section(&'a str),
    /// `name = value` or `name: value`. The value still has its quotes.
    Setting(&'a str, &'a str),
    /// Anything else.
    Other,
}

/// What `#` or `;` means behind `=` and a blank.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LeadingSign {
    /// It begins a comment, so the value is empty.
    Comment,
    /// It begins the value. Other programs have made the file, and a secret may begin like this.
    Value,
}

/// The lines that are not empty, with their numbers.
pub fn lines(text: &str, sign: LeadingSign) -> impl Iterator<Item = (usize, Line<'_>)> {
    let lines = text.lines().flat_map(|line| line.split('\r')).map(move |line| content(line, sign));
    (1..).zip(lines).filter(|(_, line)| !line.is_empty()).map(move |(number, line)| {
        let section = line.strip_prefix('[').and_then(|line| line.split_once(']'));
        let setting = || line.split_once(['=', ':']).map(|(name, value)| Line::Setting(name.trim(), value.trim()));
        match section {
            Some((name, rest)) if rest.is_empty() || sign == LeadingSign::Value => (number, Line::Section(name.trim())),
            _ => (number, setting().unwrap_or(Line::Other)),
        }
    })
}

/// A comment begins the line, or follows a blank. Files that were joined may have a byte order mark on any line.
fn content(line: &str, sign: LeadingSign) -> &str {
    let line = line.trim_start_matches('\u{feff}');
    let begins_value = |before: &str| {
        sign == LeadingSign::Value && before.split_once('=').is_some_and(|(_, value)| value.trim().is_empty())
    };
    let ends = |before: &&str| before.is_empty() || (before.ends_with(char::is_whitespace) && !begins_value(before));
    line.match_indices(['#', ';']).map(|(at, _)| &line[..at]).find(ends).unwrap_or(line).trim()
}

/// A value without the quotes around it.
pub fn unquoted(value: &str) -> &str {
    ['"', '\''].into_iter().find_map(|quote| value.strip_prefix(quote)?.strip_suffix(quote)).unwrap_or(value)
}
