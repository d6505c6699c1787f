//! Splits texts by the grammar in the header of [`super`]. It looks no value up.

/// How a source begins that reads a file.
pub const FILE: &str = "file(";
const STR_TO_BOOL: &str = "strToBool(";
const QUOTES: [char; 2] = ['"', '\''];

/// A text, split at its first `${...}`.
pub struct Split<'a> {
    pub before: &'a str,
    /// What stands between the braces.
    pub variable: &'a str,
    pub after: &'a str,
}

/// `None` if the text has no `${`, or if that brace is never closed.
pub fn split_at_variable(text: &str) -> Option<Split<'_>> {
    let (before, rest) = text.split_once("${")?;
    let end = find_outside_brackets(rest, '}')?;
    Some(Split { before, variable: &rest[..end], after: &rest[end + 1..] })
}

/// Whether a `${...}` is left for CloudFormation's `Fn::Sub`, as `${Stage}` and `${AWS::Region}` are.
pub fn is_for_cloudformation(variable: &str) -> bool {
    let is_call = [FILE, STR_TO_BOOL].iter().any(|call| variable.trim_start().starts_with(call));
    let has_kind = variable.contains(':') && !variable.starts_with("AWS::");
    !is_call && !has_kind
}

/// The sources of a variable, in order. There is at least one.
pub fn sources_of(variable: &str) -> Vec<&str> {
    let mut sources = Vec::new();
    let mut rest = variable;
    while let Some(comma) = find_outside_brackets(rest, ',') {
        sources.push(rest[..comma].trim());
        rest = &rest[comma + 1..];
    }
    sources.push(rest.trim());
    sources
}

/// The text of a source that is a value, and not the name of one: a text in quotes, or one whole variable.
pub fn as_value(source: &str) -> Option<&str> {
    if let Some(unquoted) = QUOTES.into_iter().find_map(|quote| source.strip_prefix(quote)?.strip_suffix(quote)) {
        return Some(unquoted);
    }
    let split = split_at_variable(source)?;
    (split.before.is_empty() && split.after.is_empty()).then_some(source)
}

/// If a text is only `${file(...)}`, the source for an address within that value.
pub fn source_within_file(text: &str, address: &str) -> Option<String> {
    let source = text.strip_prefix("${")?.strip_suffix('}')?;
    if !source.starts_with(FILE) || find_outside_brackets(source, ',').is_some() {
        return None;
    }
    let has_address = !source.ends_with(')');
    Some(if has_address { format!("{source}.{address}") } else { format!("{source}:{address}") })
}

/// The name for `--param` that supplies a source.
pub fn parameter_of(source: &str) -> &str {
    ["opt:", "param:", "env:"].into_iter().find_map(|kind| source.strip_prefix(kind)).unwrap_or(source)
}

/// Where a value comes from.
pub enum Source<'a> {
    /// `self:ADDRESS`
    Service { address: &'a str },
    /// `file(PATH):ADDRESS`. An empty address stands for the whole file.
    File { path: &'a str, address: &'a str },
    /// `param:NAME`
    Parameter { name: &'a str },
    /// `env:NAME`
    Environment { name: &'a str },
    /// `sls:stage`
    Stage,
    /// `aws:region`
    Region,
    /// `aws:accountId`
    AccountId,
    /// The result of `strToBool(WORD)`.
    Boolean(bool),
    /// `opt:NAME`, `ssm:NAME` and any other kind that only `--param` can supply.
    External,
    /// A text without a kind, such as `null` or `5`.
    Json(&'a str),
}

impl<'a> Source<'a> {
    /// Reads a source whose own variables are replaced already.
    pub fn parse(source: &'a str) -> Self {
        if let Some((path, address)) = source.strip_prefix(FILE).and_then(|rest| rest.split_once(')')) {
            return Self::File { path: path.trim().trim_matches(QUOTES), address: address.trim_start_matches(':') };
        }
        if let Some(argument) = source.strip_prefix(STR_TO_BOOL) {
            let word = argument.trim_matches([')', ' ', '"', '\'']).to_lowercase();
            return Self::Boolean(word == "true" || word == "1");
        }
        let Some((kind, name)) = source.split_once(':') else { return Self::Json(source) };
        match (kind.trim(), name.trim()) {
            ("self", address) => Self::Service { address },
            ("param", name) => Self::Parameter { name },
            ("env", name) => Self::Environment { name },
            ("sls", "stage") => Self::Stage,
            ("aws", "region") => Self::Region,
            ("aws", "accountId") => Self::AccountId,
            _ => Self::External,
        }
    }
}

/// The position of the first `wanted` that is in no braces, parentheses or quotes.
fn find_outside_brackets(text: &str, wanted: char) -> Option<usize> {
    let mut depth = 0u32;
    let mut open_quote = None;
    for (at, letter) in text.char_indices() {
        match letter {
            _ if open_quote == Some(letter) => open_quote = None,
            _ if open_quote.is_some() => {}
            _ if letter == wanted && depth == 0 => return Some(at),
            '"' | '\'' => open_quote = Some(letter),
            '{' | '(' => depth += 1,
            '}' | ')' => depth = depth.saturating_sub(1),
            _ => {}
        }
    }
    None
}
