//! Merges the sources of the configuration. Later sources override earlier ones, and each error names its source.

use std::collections::{BTreeMap, BTreeSet};

use serde_yaml::{Mapping, Value};

use super::{Config, ConfigError, check::Problem, keys};

/// Environment variables that begin with this are configuration.
pub const ENV_PREFIX: &str = "DYNAMO_NODE__";

/// Another name of the variable for `cluster.founded_ms`. The operator's pods have it.
const FOUNDED: &str = "DYNAMO_FOUNDED_MS";

/// Whether an environment variable is meant for the node.
pub fn is_setting(name: &std::ffi::OsStr) -> bool {
    name == FOUNDED || name.as_encoded_bytes().starts_with(ENV_PREFIX.as_bytes())
}

/// The key whose value is shown nowhere.
const SECRET: &str = "cluster.secret";

/// A value for one key as the user typed it, with its source.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Setting {
    /// The flag or variable, for error messages.
    pub source: String,
    /// `section.key`
    pub key: String,
    /// Used literally if the key is a string, and parsed as YAML otherwise.
    pub value: String,
}

impl Setting {
    /// `section.key=value`, as `--set` takes it.
    ///
    /// # Errors
    /// There is no `=`.
    pub fn from_flag(flag: &str) -> Result<Self, ConfigError> {
        match flag.split_once('=') {
            // The value is not repeated: it may be the secret.
            Some((key, value)) => Ok(Self { source: format!("--set {key}"), key: key.into(), value: value.into() }),
            None => Err(format!("--set {flag}: expected section.key=value").into()),
        }
    }

    /// An empty variable counts as not set, as templates and `NAME= command` intend. For an optional key, it also
    /// clears the value from the file.
    fn from_variable(name: &str, value: &str) -> Option<Self> {
        let key = if name == FOUNDED { "cluster.founded_ms" } else { name.strip_prefix(ENV_PREFIX)? };
        let key = key.to_lowercase().replace("__", ".");
        let is_optional =
            |key| keys::split(key).is_ok_and(|(section, name)| check_type(section, name, &Value::Null).is_ok());
        if value.is_empty() && !is_optional(&key) {
            return None;
        }
        Some(Self { source: format!("environment variable {name}"), key, value: value.into() })
    }
}

/// Reads the configuration from its sources. `file` is the file's name, for messages, and its text. `env` has all
/// variables, including those of other programs. Of several `flags` for one key, the last wins.
///
/// # Errors
/// The error of the first source that can't be read. Otherwise all problems that [`Config::check`] finds, with their
/// sources.
pub fn load(
    file: Option<(&str, &str)>,
    env: impl IntoIterator<Item = (String, String)>,
    flags: &[Setting],
) -> Result<Config, ConfigError> {
    // Sorted by name, so that the same environment always gives the same result.
    let variables: BTreeSet<_> = env.into_iter().collect();
    let variables = variables.iter().filter_map(|(name, value)| Setting::from_variable(name, value));
    let from_file = match file {
        Some((name, text)) => read_file(name, text)?,
        None => Config::default(),
    };

    let mut merged = serde_yaml::to_value(from_file).expect("plain data can be converted");
    let mut origins = origins(&merged, file.map(|(name, _)| name));
    for setting in variables.chain(flags.iter().cloned()) {
        set(&mut merged, &setting).map_err(|error| format!("{}: {error}", setting.source))?;
        origins.insert(setting.key, setting.source);
    }

    let config: Config =
        serde_yaml::from_value(merged.clone()).map_err(|error| ConfigError::from(error.to_string()))?;
    let problems = config.problems();
    if problems.is_empty() {
        return Ok(config);
    }
    let with_origin = |problem: &Problem| with_origin(problem, &merged, &origins);
    Err(ConfigError { problems: problems.iter().map(with_origin).collect() })
}

fn read_file(name: &str, text: &str) -> Result<Config, ConfigError> {
    serde_yaml::from_str(text).map_err(|error| {
        let message = error.to_string();
        let (key, _) = message.split_once(": ").unwrap_or_default();
        // The parser omits the position if it is the start of the file.
        let position = match error.location() {
            Some(at) if !message.contains(" at line ") => format!(" at line {} column {}", at.line(), at.column()),
            _ => String::new(),
        };
        let whitespace_hint = whitespace_hint(text).unwrap_or_default();
        format!("{name}: {}{whitespace_hint}", explain(key, &message, &position)).into()
    })
}

/// Finds characters that look like spaces in an editor but are not spaces in YAML. The parser's errors do not name
/// them.
fn whitespace_hint(text: &str) -> Option<String> {
    let begins_with_tab = |line: &str| line.trim_start_matches([' ', '-']).starts_with('\t');
    if let Some(index) = text.lines().position(begins_with_tab) {
        return Some(format!("; line {} begins with a tab: indent with blanks", index + 1));
    }
    let index = text.lines().position(|line| line.contains('\u{a0}'))?;
    Some(format!("; line {} has a non-breaking space: write a blank", index + 1))
}

/// Records the file as the source of each value that differs from its default.
fn origins(merged: &Value, file: Option<&str>) -> BTreeMap<String, String> {
    let Some(file) = file else { return BTreeMap::new() };
    let differing = keys::all().into_iter().filter(|(key, default)| value_of(merged, key) != Some(default));
    differing.map(|(key, _)| (key, file.to_owned())).collect()
}

fn value_of<'a>(merged: &'a Value, key: &str) -> Option<&'a Value> {
    let (section, name) = key.split_once('.')?;
    merged.get(section)?.get(name)
}

/// Adds the value and its source to a problem, unless the value is a default.
fn with_origin(problem: &Problem, merged: &Value, origins: &BTreeMap<String, String>) -> String {
    let Some(origin) = origins.get(problem.key) else { return problem.to_string() };
    match value_of(merged, problem.key) {
        Some(Value::String(text)) if problem.key != SECRET => format!("{problem} ({text:?} is from {origin})"),
        Some(Value::Number(number)) => format!("{problem} ({number} is from {origin})"),
        _ => format!("{problem} (from {origin})"),
    }
}

fn set(merged: &mut Value, setting: &Setting) -> Result<(), String> {
    let (section, name) = keys::split(&setting.key)?;
    let value = read_value(section, name, &setting.value)?;
    let section = merged.get_mut(section).and_then(Value::as_mapping_mut).expect("all sections are there");
    section.insert(name.into(), value);
    Ok(())
}

/// Parses a value by the type of its key, so that a node named 7 gets the string "7". Strings are used literally.
/// Numbers and lists are parsed as YAML.
fn read_value(section: &str, name: &str, text: &str) -> Result<Value, String> {
    // An empty text clears an optional key, as an empty variable of a template intends.
    if text.is_empty() && check_type(section, name, &Value::Null).is_ok() {
        return Ok(Value::Null);
    }
    // Values from files, such as a mounted secret, often end with a newline.
    let verbatim = Value::String(text.trim_end_matches(['\r', '\n']).to_owned());
    if check_type(section, name, &verbatim).is_ok() {
        return Ok(verbatim);
    }
    let value = serde_yaml::from_str(text).map_err(|error| error.to_string())?;
    check_type(section, name, &value)?;
    Ok(value)
}

/// Checks that the key can have this value, by parsing a configuration that has nothing else.
fn check_type(section: &str, name: &str, value: &Value) -> Result<(), String> {
    let mapping_of = |key: &str, value: Value| Value::Mapping(Mapping::from_iter([(key.into(), value)]));
    match serde_yaml::from_value::<Config>(mapping_of(section, mapping_of(name, value.clone()))) {
        Ok(_) => Ok(()),
        Err(error) => Err(explain(&format!("{section}.{name}"), &error.to_string(), "")),
    }
}

/// The unexpected text that a parser error quotes.
fn quoted(error: &str) -> Option<&str> {
    Some(error.split_once("invalid type: string \"")?.1.split_once('"')?.0)
}

/// Rewords a parser error for users, and adds a suggestion.
fn explain(key: &str, error: &str, position: &str) -> String {
    const EXPECTED_NUMBER: &str = "expected a whole number";

    // The parser's errors have no kinds, so their text is all that tells them apart.
    let mut message = error.to_owned();
    // The parser names the Rust type of a number. Users need its bounds.
    for (_, _, bounds) in Config::default().numbers().into_iter().filter(|(bounded, ..)| *bounded == key) {
        let expected = format!("{EXPECTED_NUMBER} from {} to {}", bounds.start(), bounds.end());
        for number in ["expected u8", "expected u32", "expected u64", "expected usize"] {
            message = message.replace(number, &expected);
        }
    }
    let hint = if error.contains("expected a sequence") {
        Some("a list is written [a, b]".to_owned())
    } else if error.contains("expected a string") {
        Some("put it in quotes".to_owned())
    } else if quoted(error).is_some_and(|text| text.parse::<u64>().is_ok()) && message.contains(EXPECTED_NUMBER) {
        Some("a number has no quotes".to_owned())
    } else {
        keys::hint(error)
    };
    let hint = hint.map(|hint| format!("; {hint}")).unwrap_or_default();
    format!("{message}{position}{hint}")
}
