//! The settings of a section, and the forms of their values.
//!
//! An error names the line and never repeats any of it, because a secret may be in the wrong place.

use std::ops::RangeInclusive;

use dynamo_admission::is_s3_folder;
use dynamo_policy::Tags;
use dynamo_text::ini::unquoted;

use crate::session::check_tag;

/// A shorter secret could be guessed.
const SECRET_BYTES_MIN: usize = 16;
/// Those of a namespace and of a Kubernetes resource in it.
const NAME_BYTES_MAX: usize = 63 + 1 + 253;
pub(crate) const ID_BYTES_MAX: usize = 128;

pub(crate) type Parsed<T> = Result<T, String>;

/// One `name = value`.
pub(crate) struct Setting<'a> {
    pub line: usize,
    /// In lower case.
    pub name: String,
    pub value: &'a str,
}

/// The settings from one heading to the next.
pub(crate) struct Section<'a> {
    pub line: usize,
    pub settings: Vec<Setting<'a>>,
}

impl Section<'_> {
    pub fn has(&self, name: &str) -> bool {
        self.settings.iter().any(|setting| setting.name == name)
    }

    /// Refuses a setting that is not among these.
    pub fn check_names(&self, known: &[&str]) -> Parsed<()> {
        match self.settings.iter().find(|setting| !known.contains(&setting.name.as_str())) {
            Some(unknown) => {
                Err(format!("line {}: unknown setting: expected one of {}", unknown.line, known.join(", ")))
            }
            None => Ok(()),
        }
    }

    /// The value of each line with this setting.
    pub fn each<T>(&self, name: &str, parse: impl Fn(&str) -> Parsed<T>) -> Parsed<Vec<T>> {
        let named = self.settings.iter().filter(|setting| setting.name == name);
        named.map(|setting| parse(setting.value).map_err(|why| format!("line {}: {why}", setting.line))).collect()
    }

    /// A list, which may go on in further lines. Blanks do not separate its elements: the slip `catalog- *` would give
    /// a right to all tables.
    pub fn list<T>(&self, name: &str, parse: impl Fn(&str) -> Parsed<T>) -> Parsed<Vec<T>> {
        let line = |value: &str| -> Parsed<Vec<T>> {
            let elements = value.split(',').map(|element| element.trim().trim_matches(['"', '\'']));
            elements.filter(|element| !element.is_empty()).map(&parse).collect()
        };
        Ok(self.each(name, line)?.into_iter().flatten().collect())
    }

    /// The last value of a setting that may be repeated.
    pub fn last<T>(&self, name: &str, parse: impl Fn(&str) -> Parsed<T>) -> Parsed<Option<T>> {
        Ok(self.each(name, |value| parse(unquoted(value)))?.pop())
    }

    /// A value that the section must have, and only once.
    pub fn only<T>(&self, name: &str, parse: impl Fn(&str) -> Parsed<T>) -> Parsed<T> {
        if let Some(second) = self.settings.iter().filter(|setting| setting.name == name).nth(1) {
            return Err(format!(
                "line {}: a section has one {name}: begin another `[section]` for the next",
                second.line
            ));
        }
        self.last(name, parse)?.ok_or_else(|| format!("line {}: the section that begins here has no {name}", self.line))
    }

    pub fn tags(&self) -> Parsed<Tags> {
        let mut tags = Tags::new();
        for (key, value) in self.list("tags", tag)? {
            tags.retain(|(other, _)| !other.eq_ignore_ascii_case(&key));
            tags.push((key, value));
        }
        Ok(tags)
    }
}

fn checked(value: &str, is_valid: bool, why: &str) -> Parsed<String> {
    if is_valid { Ok(value.to_owned()) } else { Err(why.to_owned()) }
}

fn is_made_of(text: &str, signs: &str) -> bool {
    text.chars().all(|character| character.is_ascii_alphanumeric() || signs.contains(character))
}

pub(crate) fn id(value: &str) -> Parsed<String> {
    let is_valid = (1..=ID_BYTES_MAX).contains(&value.len()) && is_made_of(value, "_.-");
    checked(value, is_valid, "an id has 1 to 128 ASCII letters, digits, `_`, `.` and `-`")
}

pub(crate) fn name(value: &str) -> Parsed<String> {
    let is_valid = (1..=NAME_BYTES_MAX).contains(&value.len()) && is_made_of(value, "_.-/");
    checked(value, is_valid, "a name has 1 to 317 ASCII letters, digits, `_`, `.`, `-` and `/`")
}

pub(crate) fn secret(value: &str) -> Parsed<String> {
    let is_valid = value.len() >= SECRET_BYTES_MIN && value.bytes().all(|byte| byte.is_ascii_graphic());
    let why = "a secret has at least 16 ASCII characters and no blanks: make one with `openssl rand -base64 30`";
    checked(value, is_valid, why)
}

/// Any text that is not empty.
pub(crate) fn text(value: &str) -> Parsed<String> {
    checked(value, !value.is_empty(), "the setting has no value")
}

pub(crate) fn number(range: RangeInclusive<u64>, unit: &str) -> impl Fn(&str) -> Parsed<u64> {
    move |value| {
        let why = || format!("expected a whole number of {unit}, from {} to {}", range.start(), range.end());
        value.parse().ok().filter(|number| range.contains(number)).ok_or_else(why)
    }
}

pub(crate) fn units(value: &str) -> Parsed<u64> {
    number(1..=1_000_000_000, "units a second")(value).map_err(|why| format!("{why}. Leave the line out for no limit"))
}

pub(crate) fn folder(value: &str) -> Parsed<String> {
    checked(value, is_s3_folder(value), "expected folders such as s3://BUCKET/FOLDER, with commas between them")
}

pub(crate) fn table(value: &str) -> Parsed<String> {
    let why = "expected table names with commas between them. A name has ASCII letters, digits, `_`, `.` and `-`, and \
               may end with `*`";
    checked(value, is_made_of(value.strip_suffix('*').unwrap_or(value), "_.-"), why)
}

/// With a dot at its end, `shop.` would cover `shop.triggers`, which has records of the table `shop`.
pub(crate) fn prefix(value: &str) -> Parsed<String> {
    let why = "a prefix has ASCII letters, digits, `_`, `.` and `-`, and ends with `-` or `_`";
    checked(value, value.ends_with(['-', '_']) && is_made_of(value, "_.-"), why)
}

pub(crate) fn subject(value: &str) -> Parsed<String> {
    let is_valid = !value.strip_suffix('*').unwrap_or(value).contains(['*', ' ']);
    checked(value, is_valid, "expected subjects with commas between them. A subject may end with `*`")
}

pub(crate) fn caller(value: &str) -> Parsed<String> {
    let is_valid = matches!(value.split_once(':'), Some(("key" | "role", rest)) if name(rest).is_ok());
    checked(value, is_valid, "expected callers such as key:NAME and role:NAME, with commas between them")
}

pub(crate) fn tag_key(value: &str) -> Parsed<String> {
    check_tag(value, "").map(|()| value.to_owned())
}

fn tag(pair: &str) -> Parsed<(String, String)> {
    let (key, value) = pair.split_once('=').ok_or("expected tags such as KEY=VALUE, with commas between them")?;
    check_tag(key.trim(), value.trim()).map(|()| (key.trim().to_owned(), value.trim().to_owned()))
}

/// The name of another file in the same folder.
pub(crate) fn file_name(suffix: &str) -> impl Fn(&str) -> Parsed<String> {
    move |value| {
        let why = format!("expected the name of a file in this folder, which ends with {suffix}");
        checked(value, value.ends_with(suffix) && !value.starts_with('.') && is_made_of(value, "_.-"), &why)
    }
}
