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

/// All lines as they are. LF, CRLF and CR each end one.
pub fn raw_lines(text: &str) -> impl Iterator<Item = &str> {
    text.lines().flat_map(|line| line.split('\r'))
}

/// The lines that are not empty, with their numbers from 1.
pub fn lines(text: &str, sign: LeadingSign) -> impl Iterator<Item = (usize, Line<'_>)> {
    let contents = raw_lines(text).map(move |line| without_comment(line, sign));
    let numbered = (1..).zip(contents).filter(|(_, content)| !content.is_empty());
    numbered.map(move |(number, content)| (number, classify(content, sign)))
}

fn classify(content: &str, sign: LeadingSign) -> Line<'_> {
    // In files of other programs, any text may follow a header.
    if let Some((name, rest)) = content.strip_prefix('[').and_then(|header| header.split_once(']'))
        && (rest.is_empty() || sign == LeadingSign::Value)
    {
        return Line::Section(name.trim());
    }
    match content.split_once(['=', ':']) {
        Some((name, value)) => Line::Setting(name.trim(), value.trim()),
        None => Line::Other,
    }
}

/// A comment begins the line, or follows a blank.
fn without_comment(line: &str, sign: LeadingSign) -> &str {
    for (at, _) in line.match_indices(['#', ';']) {
        let before = &line[..at];
        let begins_value =
            sign == LeadingSign::Value && before.split_once('=').is_some_and(|(_, value)| value.trim().is_empty());
        if before.is_empty() || (before.ends_with(char::is_whitespace) && !begins_value) {
            return before.trim();
        }
    }
    line.trim()
}

/// A value without the quotes around it.
pub fn unquoted(value: &str) -> &str {
    ['"', '\''].into_iter().find_map(|quote| value.strip_prefix(quote)?.strip_suffix(quote)).unwrap_or(value)
}
