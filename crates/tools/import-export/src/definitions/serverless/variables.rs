//! Finds the values of a service's variables. The header of [`super`] has their grammar.
//!
//! The methods follow that grammar downwards. A value that they find may have variables of its own, so the last one
//! calls the first again:
//!
//! | method | takes |
//! | --- | --- |
//! | `resolve` | a JSON value, with texts at any level |
//! | `interpolate` | a text, with any number of variables |
//! | `first_value` | a variable, with its sources |
//! | `look_up`, `read` | one source |
//! | `at_address` | an address in `serverless.yml` or in an included file |
//!
//! Three limits end this recursion: [`DEPTH_MAX`], [`OPEN_SOURCES_MAX`], and the steps that [`References`] counts. An
//! `Err` means that the whole file is refused. A variable without a value is no `Err`.

use std::{
    cell::{Cell, RefCell},
    collections::BTreeMap,
    env, fs,
    path::{Path, PathBuf},
    rc::Rc,
};

use dynamo_dynamodb_server::DEFAULT_ACCOUNT;
use serde_json::{Map, Value};

use super::syntax::{self, Source, Split};
use crate::definitions::{
    cloudformation::DEFAULT_REGION,
    document, members,
    references::{Missing, References},
    text,
};

/// The most levels of variables and values within each other.
const DEPTH_MAX: u32 = 200;
/// The most sources that wait for each other.
const OPEN_SOURCES_MAX: usize = 64;
/// The stage of a service that names none.
const DEFAULT_STAGE: &str = "dev";

/// What a text or a variable stands for.
enum Resolved {
    /// Its elements and members may still be placeholders.
    Value(Value),
    Missing(Missing),
}

impl Resolved {
    fn of(value: Value) -> Self {
        Missing::at(&value).map_or(Self::Value(value), Self::Missing)
    }

    fn missing(source: &str) -> Self {
        let parameter = syntax::parameter_of(source).to_owned();
        Self::Missing(Missing { reference: format!("the variable ${{{source}}}"), parameter })
    }

    /// The value, or else a placeholder.
    fn into_json(self) -> Value {
        match self {
            Self::Value(value) => value,
            Self::Missing(missing) => missing.to_placeholder(),
        }
    }
}

/// Replaces the variables of one service.
pub struct Resolver<'a> {
    /// The contents of `serverless.yml`.
    service: &'a Value,
    /// The folder of that file. Paths are relative to it, also those in included files.
    folder: &'a Path,
    references: &'a References<'a>,
    /// The sources that are being looked up, the innermost last.
    open_sources: RefCell<Vec<String>>,
    depth: Cell<u32>,
    /// Each file is parsed once.
    included_files: RefCell<BTreeMap<PathBuf, Rc<Value>>>,
}

impl<'a> Resolver<'a> {
    pub fn new(service: &'a Value, folder: &'a Path, references: &'a References<'a>) -> Self {
        Self {
            service,
            folder,
            references,
            open_sources: RefCell::default(),
            depth: Cell::new(0),
            included_files: RefCell::default(),
        }
    }

    /// Replaces the variables at all levels of a value. A text that lacks a value becomes a placeholder.
    pub fn resolve(&self, value: &Value) -> Result<Value, String> {
        let name_bytes = members(value).map(|(name, _)| name.len()).sum();
        self.one_level_deeper(name_bytes, || match value {
            Value::String(text) => self.resolve_text(text),
            Value::Array(elements) => elements.iter().map(|element| self.resolve(element)).collect(),
            // A placeholder quotes its variable, which must not be replaced there.
            Value::Object(members) if Missing::at(value).is_none() => {
                let resolved = members.iter().map(|(name, member)| Ok((name.clone(), self.resolve(member)?)));
                resolved.collect::<Result<Map<_, _>, _>>().map(Value::from)
            }
            _ => Ok(value.clone()),
        })
    }

    /// [`Self::resolve`] for a text.
    pub fn resolve_text(&self, text: &str) -> Result<Value, String> {
        self.interpolate(text).map(Resolved::into_json)
    }

    /// A text that is one variable gets that variable's value, of any type. Within a longer text, each variable needs
    /// a string, a number or a boolean. Otherwise the whole text is missing.
    fn interpolate(&self, whole: &str) -> Result<Resolved, String> {
        self.references.spend(whole.len())?;
        let mut result = String::new();
        let mut rest = whole;
        while let Some(Split { before, variable, after }) = syntax::split_at_variable(rest) {
            let as_written = format!("${{{variable}}}");
            result += before;
            rest = after;
            if syntax::is_for_cloudformation(variable) {
                result += &as_written;
                continue;
            }

            let value = match self.one_level_deeper(0, || self.first_value(variable))? {
                Resolved::Value(value) if whole != as_written => value,
                whole_or_missing => return Ok(whole_or_missing),
            };
            match text(&value) {
                Some(text) => result += &text,
                // Only blanks are lost, such as the newline that ends a block of YAML.
                None if whole.trim() == as_written => return Ok(Resolved::Value(value)),
                None => return self.missing_text(whole, variable).map(Resolved::Missing),
            }
        }
        Ok(Resolved::Value((result + rest).into()))
    }

    /// For a text with a variable that is null, a list or an object. The user can supply the variable's first source.
    fn missing_text(&self, whole: &str, variable: &str) -> Result<Missing, String> {
        let first = syntax::sources_of(variable)[0];
        let source = text(&self.resolve_text(first)?).unwrap_or_else(|| first.to_owned());
        Ok(Missing {
            reference: format!("the text {whole:?}, in which ${{{variable}}} is no text,"),
            parameter: syntax::parameter_of(&source).to_owned(),
        })
    }

    /// The value of the first source that has one. If none has, it is the first source that is reported as missing.
    fn first_value(&self, variable: &str) -> Result<Resolved, String> {
        let mut first_missing = None;
        for written in syntax::sources_of(variable) {
            let resolved = match syntax::as_value(written) {
                Some(text) => self.interpolate(text)?,
                None => match self.interpolate(written)? {
                    Resolved::Value(Value::String(source)) => match self.look_up(&source)? {
                        Some(resolved) => resolved,
                        // A script would have a value, so the next source is not the one that is meant.
                        None if self.is_script(&source) => return Ok(Resolved::missing(&source)),
                        None => Resolved::missing(&source),
                    },
                    other => other,
                },
            };
            if let Resolved::Value(_) = resolved {
                return Ok(resolved);
            }
            first_missing.get_or_insert(resolved);
        }
        Ok(first_missing.expect("a variable has at least one source"))
    }

    /// For a source that is short for a list of others. If they all lack a value, the user hears only of the short one.
    fn first_known(&self, variable: &str) -> Result<Option<Resolved>, String> {
        Ok(match self.first_value(variable)? {
            Resolved::Missing(_) => None,
            known => Some(known),
        })
    }

    /// `None` if the source has nothing. [`Resolved::Missing`] if it has a text that needs another, missing source.
    fn look_up(&self, source: &str) -> Result<Option<Resolved>, String> {
        if let Some(given) = self.references.get(syntax::parameter_of(source)) {
            return Ok(Some(Resolved::Value(given.into())));
        }
        // A source that needs itself has nothing, and is no error. So the variable's next source counts, and a circle
        // that no table needs does no harm. A chain beyond the limit is taken for a circle.
        let is_circle = self.open_sources.borrow().iter().any(|open| open == source);
        if is_circle || self.open_sources.borrow().len() > OPEN_SOURCES_MAX {
            return Ok(None);
        }
        self.open_sources.borrow_mut().push(source.to_owned());
        let found = self.read(&Source::parse(source));
        self.open_sources.borrow_mut().pop();
        found
    }

    fn read(&self, source: &Source) -> Result<Option<Resolved>, String> {
        let value = match *source {
            Source::Service { address } => return self.in_service(address),
            Source::File { path, address } => return self.in_file(&self.folder.join(path), address),
            Source::Stage => return self.first_known(&format!("opt:stage, self:provider.stage, '{DEFAULT_STAGE}'")),
            Source::Region => return self.first_known("opt:region, self:provider.region"),
            Source::Parameter { name } => {
                return self.first_known(&format!(
                    "self:stages.${{sls:stage}}.params.{name}, self:params.${{sls:stage}}.{name}, \
                     self:stages.default.params.{name}, self:params.default.{name}"
                ));
            }
            Source::Environment { name } => env::var(name).ok().or_else(|| self.in_dotenv(name)).map(Value::from),
            Source::AccountId => Some(DEFAULT_ACCOUNT.into()),
            Source::Boolean(value) => Some(value.into()),
            Source::Json(json) => json.parse().ok(),
            Source::External => None,
        };
        Ok(value.map(Resolved::Value))
    }

    /// The value at an address of `serverless.yml`, or the framework's default for it.
    fn in_service(&self, address: &str) -> Result<Option<Resolved>, String> {
        let address = match address {
            // A service has its name either directly, or in an object.
            "service" | "service.name" if self.service["service"].is_object() => "service.name",
            "service" | "service.name" => "service",
            other => other,
        };
        let default = match address {
            "provider.stage" => Some(DEFAULT_STAGE),
            "provider.region" => Some(DEFAULT_REGION),
            _ => None,
        };
        Ok(self.at_address(self.service, address)?.or(default.map(|text| Resolved::Value(text.into()))))
    }

    /// `None` also for a script, and for a file that does not exist.
    fn in_file(&self, path: &Path, address: &str) -> Result<Option<Resolved>, String> {
        if !path.is_file() || !is_yaml_or_json(path) {
            return Ok(None);
        }
        let contents = self.included_file(path)?;
        self.at_address(&contents, address)
    }

    fn included_file(&self, path: &Path) -> Result<Rc<Value>, String> {
        let path = path.canonicalize().unwrap_or(path.to_owned());
        let mut files = self.included_files.borrow_mut();
        if !files.contains_key(&path) {
            files.insert(path.clone(), Rc::new(document::read(&path)?));
        }
        Ok(files[&path].clone())
    }

    fn is_script(&self, source: &str) -> bool {
        let Source::File { path, .. } = Source::parse(source) else { return false };
        let path = self.folder.join(path);
        path.is_file() && !is_yaml_or_json(&path)
    }

    /// A variable in the file `.env.STAGE`, or in `.env` if there is no such file. The last line for it counts.
    fn in_dotenv(&self, name: &str) -> Option<String> {
        // The service's stage counts only if it has no variable, which might itself come from this file.
        let fixed_stage = self.service["provider"]["stage"].as_str().filter(|stage| !stage.contains('$'));
        let stage = self.references.get("stage").or(fixed_stage).unwrap_or(DEFAULT_STAGE);
        let files = [format!(".env.{stage}"), ".env".to_owned()];
        let text = files.iter().find_map(|file| dynamo_text::decode(fs::read(self.folder.join(file)).ok()?).ok())?;

        let mut assignments = text.lines().filter_map(|line| line.trim().trim_start_matches("export ").split_once('='));
        let (_, value) = assignments.rfind(|(assigned, _)| assigned.trim() == name)?;
        let uncommented = value.split(" #").next()?;
        Some(uncommented.trim().trim_matches(['"', '\'']).to_owned())
    }

    /// The value at an address such as `custom.tables.0`. A variable may stand for any part on the way. Null counts as
    /// nothing.
    fn at_address(&self, value: &Value, address: &str) -> Result<Option<Resolved>, String> {
        if address.is_empty() {
            let found = self.resolve(value)?;
            return Ok(if found.is_null() { None } else { Some(Resolved::of(found)) });
        }
        // An included file may refer to itself, so only the part at the address is resolved.
        if let Some(source) = value.as_str().and_then(|text| syntax::source_within_file(text, address)) {
            return self.first_known(&source);
        }

        let replaced = value.as_str().map(|text| self.resolve_text(text)).transpose()?;
        let parent = replaced.as_ref().unwrap_or(value);
        let (name, rest) = address.split_once('.').unwrap_or((address, ""));
        match parent.get(name).or_else(|| parent.get(name.parse::<usize>().ok()?)) {
            Some(child) => self.one_level_deeper(0, || self.at_address(child, rest)),
            None => Ok(None),
        }
    }

    /// Runs `work` within the limits. It counts as a step that handles so many `bytes`.
    fn one_level_deeper<T>(&self, bytes: usize, work: impl FnOnce() -> Result<T, String>) -> Result<T, String> {
        self.references.spend(bytes)?;
        if self.depth.get() >= DEPTH_MAX {
            return Err(format!("its variables have more than the limit of {DEPTH_MAX} levels"));
        }
        self.depth.update(|depth| depth + 1);
        let result = work();
        self.depth.update(|depth| depth - 1);
        result
    }
}

fn is_yaml_or_json(path: &Path) -> bool {
    path.extension().is_some_and(|ending| ending == "yml" || ending == "yaml" || ending == "json")
}
