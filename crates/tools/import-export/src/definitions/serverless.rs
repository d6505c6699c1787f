//! Reads `serverless.yml`. Its resources are a CloudFormation template once the variables `${...}` are replaced.
//!
//! A variable without a value becomes a marker, which counts only if a table needs it.

use std::{
    cell::{Cell, RefCell},
    collections::BTreeMap,
    env, fs,
    path::{Path, PathBuf},
    rc::Rc,
};

use serde_json::{Map, Value, json};

use super::{
    Definitions,
    cloudformation::{self, MISSING, PSEUDO},
    document, list, members,
    references::References,
    text,
};

/// The most levels of variables and values within each other.
const DEPTH_MAX: u32 = 200;
/// The most variables that wait for each other.
const OPEN_MAX: usize = 64;

pub fn add(found: &mut Definitions, root: &Value, path: &Path, references: &References) -> Result<(), String> {
    let folder = path.parent().unwrap_or(Path::new(""));
    let service =
        Service { root, folder, references, open: RefCell::default(), depth: Cell::new(0), files: RefCell::default() };
    let before = found.tables.len();
    let text = |variable: &str| service.interpolate(variable);
    let stack = text("${self:provider.stackName, '${self:service}-${sls:stage}'}")?;
    let pseudo = json!({ "AWS::StackName": stack, "AWS::Region": text("${aws:region}")? });
    let others = text("${self:custom.additionalStacks, null}")?;
    for resources in [&service.resolve(&root["resources"])?].into_iter().chain(members(&others).map(|(_, value)| value))
    {
        cloudformation::add(found, &template(resources)?, references, &pseudo)?;
    }
    add_seeds(found, before, &text("${self:custom.serverless-dynamodb, self:custom.dynamodb, null}")?, &service);
    Ok(())
}

/// Joins the parts of `resources`, and applies their `extensions`.
fn template(resources: &Value) -> Result<Value, String> {
    let mut template = json!({ "Resources": {} });
    for part in resources.as_array().map_or(std::slice::from_ref(resources), Vec::as_slice) {
        let whole = [part, &part["Resources"]].into_iter().chain(members(&part["Resources"]).map(|(_, value)| value));
        for lacking in whole.filter(|value| value.get(MISSING).is_some()) {
            if let Some(file) = lacking[MISSING][1].as_str().filter(|source| source.starts_with("file(")) {
                return Err(format!("its resources need ${{{file}}}, and that is no part of a YAML or JSON file here"));
            }
            template["Resources"][lacking.to_string()] = lacking.clone();
        }
        for (section, entries) in members(part).filter(|(_, entries)| entries.get(MISSING).is_none()) {
            for (name, entry) in members(entries) {
                template[section][name] = entry.clone();
            }
        }
    }
    for (name, extension) in members(&template["extensions"].take()) {
        if let Some(Value::Object(properties)) =
            template["Resources"].get_mut(name).and_then(|value| value.get_mut("Properties"))
        {
            properties.extend(members(&extension["Properties"]).map(|(key, value)| (key.clone(), value.clone())));
        }
    }
    Ok(template)
}

/// The seeds of the plugins for DynamoDB Local, for the tables from the number `first` on.
fn add_seeds(found: &mut Definitions, first: usize, plugin: &Value, service: &Service) {
    let is_chosen = |group: &str| {
        plugin["start"]["seed"]
            .as_str()
            .is_none_or(|names| names == "true" || names.split(',').any(|name| name.trim() == group))
    };
    let groups = Vec::from_iter(members(&plugin["seed"]).filter(|(name, _)| is_chosen(name) || *name == MISSING));
    for (name, group) in groups {
        let sources = || list(&group["sources"]);
        let files =
            |source: &Value| Vec::from_iter(list(&source["sources"]).chain(list(&source["rawsources"])).cloned());
        let parts = [group.clone(), group["sources"].clone()].into_iter().chain(sources().flat_map(files));
        for lacking in
            parts.filter_map(|value| value.get(MISSING).cloned()).chain((name == MISSING).then(|| group.clone()))
        {
            found.notes.push(format!(
                "some seeds are left out, because {} has no value",
                lacking[0].as_str().unwrap_or_default()
            ));
        }
        for source in sources() {
            let paths = files(source).into_iter().filter_map(|file| Some(service.folder.join(file.as_str()?)));
            let (paths, lacking): (Vec<_>, Vec<_>) = paths.partition(|file| file.exists());
            match found.tables[first..].iter_mut().find(|table| source["table"] == table.name) {
                Some(table) => {
                    table.items.extend(paths);
                    if let Some(file) = lacking.first() {
                        table.bad_item = Some(format!("the seed {} does not exist", file.display()));
                    }
                }
                None => {
                    found.notes.push(format!("the seeds of {} are left out: there is no such table", source["table"]))
                }
            }
        }
    }
}

struct Service<'a> {
    root: &'a Value,
    folder: &'a Path,
    references: &'a References<'a>,
    /// The variables that are being resolved.
    open: RefCell<Vec<String>>,
    depth: Cell<u32>,
    /// The included files.
    files: RefCell<BTreeMap<PathBuf, Rc<Value>>>,
}

type Found = Result<Option<Value>, String>;

impl Service<'_> {
    fn deeper<T>(&self, bytes: usize, work: impl FnOnce() -> Result<T, String>) -> Result<T, String> {
        self.references.spend(bytes)?;
        if self.depth.get() >= DEPTH_MAX {
            return Err(format!("its variables have more than the limit of {DEPTH_MAX} levels"));
        }
        self.depth.update(|depth| depth + 1);
        let result = work();
        self.depth.update(|depth| depth - 1);
        result
    }

    fn included(&self, path: &Path) -> Result<Rc<Value>, String> {
        let path = path.canonicalize().unwrap_or(path.to_owned());
        let mut files = self.files.borrow_mut();
        if !files.contains_key(&path) {
            files.insert(path.clone(), Rc::new(document::read(&path)?));
        }
        Ok(files[&path].clone())
    }

    fn resolve(&self, value: &Value) -> Result<Value, String> {
        self.deeper(members(value).map(|(name, _)| name.len()).sum(), || match value {
            Value::String(text) => self.interpolate(text),
            Value::Array(elements) => elements.iter().map(|value| self.resolve(value)).collect(),
            Value::Object(members) => {
                let resolved = members.iter().map(|(name, value)| Ok((name.clone(), self.resolve(value)?)));
                resolved.collect::<Result<Map<_, _>, _>>().map(Value::from)
            }
            scalar => Ok(scalar.clone()),
        })
    }

    /// A text that is one variable gets that variable's value, of any type.
    fn interpolate(&self, whole: &str) -> Result<Value, String> {
        self.references.spend(whole.len())?;
        let mut result = String::new();
        let mut rest = whole;
        while let Some((before, after)) = rest.split_once("${") {
            let Some(end) = outside_brackets(after, '}') else { break };
            let inner = &after[..end];
            // The others belong to Fn::Sub.
            let is_own = ["file(", "strToBool("].iter().any(|call| inner.trim_start().starts_with(call))
                || inner.contains(':') && !inner.starts_with("AWS::");
            let value = if is_own { self.deeper(0, || self.variable(inner))? } else { format!("${{{inner}}}").into() };
            let is_whole = "${}".len() + inner.len() >= whole.len();
            match text(&value) {
                Some(text) if !is_whole => result += &format!("{before}{text}"),
                _ => return Ok(value),
            }
            rest = &after[end + 1..];
        }
        Ok((result + rest).into())
    }

    /// Takes the first of a variable's sources that has a value.
    fn variable(&self, inner: &str) -> Result<Value, String> {
        let mut rest = Some(inner);
        let mut missing = None;
        while let Some(sources) = rest {
            let end = outside_brackets(sources, ',');
            let source = sources[..end.unwrap_or(sources.len())].trim();
            rest = end.map(|end| &sources[end + 1..]);
            let unquoted = ['"', '\''].into_iter().find_map(|quote| source.strip_prefix(quote)?.strip_suffix(quote));
            let is_value = unquoted.is_some()
                || source.starts_with("${") && outside_brackets(&source[2..], '}') == Some(source.len() - 3);
            let found = match self.interpolate(unquoted.unwrap_or(source))? {
                Value::String(source) if !is_value => match self.source(&source)? {
                    // A script would have a value, so the next source is not the one that is meant.
                    None if source.starts_with("file(") && self.is_script(&source) => return Ok(marker(&source)),
                    found => found.unwrap_or_else(|| marker(&source)),
                },
                value => value,
            };
            if found.get(MISSING).is_none() {
                return Ok(found);
            }
            missing.get_or_insert(found);
        }
        Ok(missing.unwrap_or_default())
    }

    fn source(&self, source: &str) -> Found {
        if let Some(given) = self.references.get(parameter_of(source)) {
            return Ok(Some(given.into()));
        }
        if self.open.borrow().iter().any(|open| open == source) || self.open.borrow().len() > OPEN_MAX {
            return Ok(None);
        }
        self.open.borrow_mut().push(source.to_owned());
        let found = self.look_up(source);
        self.open.borrow_mut().pop();
        found
    }

    fn look_up(&self, source: &str) -> Found {
        let first_of = |sources: &str| self.variable(sources).map(known);
        if let Some((path, address)) = self.file(source) {
            let is_data = path.is_file() && !self.is_script(source);
            return if is_data { self.at(&*self.included(&path)?, address) } else { Ok(None) };
        } else if let Some(word) = source.strip_prefix("strToBool(") {
            return Ok(Some(
                ["true", "1"].contains(&word.trim_matches([')', ' ', '"', '\'']).to_lowercase().as_str()).into(),
            ));
        }
        match source.split_once(':').map(|(kind, address)| (kind.trim(), address.trim())) {
            Some(("self", "service" | "service.name")) => {
                self.at(self.root, if self.root["service"].is_object() { "service.name" } else { "service" })
            }
            Some(("self", "provider.stage")) => Ok(self.at(self.root, "provider.stage")?.or(Some("dev".into()))),
            Some(("self", "provider.region")) => {
                Ok(self.at(self.root, "provider.region")?.or(Some(PSEUDO[0].1.into())))
            }
            Some(("self", address)) => self.at(self.root, address),
            Some(("sls", "stage")) => first_of("opt:stage, self:provider.stage, 'dev'"),
            Some(("aws", "region")) => first_of("opt:region, self:provider.region"),
            Some(("aws", "accountId")) => Ok(Some(PSEUDO[1].1.into())),
            Some(("env", name)) => Ok(env::var(name).ok().or_else(|| self.in_dotenv(name)).map(Value::from)),
            Some(("param", name)) => first_of(&format!(
                "self:stages.${{sls:stage}}.params.{name}, self:params.${{sls:stage}}.{name}, \
                 self:stages.default.params.{name}, self:params.default.{name}"
            )),
            Some(_) => Ok(None),
            None => Ok(source.parse().ok()),
        }
    }

    /// The path and the address of a source such as `file(./tables.yml):Resources`.
    fn file<'a>(&self, source: &'a str) -> Option<(PathBuf, &'a str)> {
        let (file, address) = source.strip_prefix("file(")?.split_once(')')?;
        Some((self.folder.join(file.trim().trim_matches(['"', '\''])), address.trim_start_matches(':')))
    }

    fn is_script(&self, source: &str) -> bool {
        let is_data = |path: &Path| {
            path.extension().is_some_and(|ending| ending == "yml" || ending == "yaml" || ending == "json")
        };
        self.file(source).is_some_and(|(path, _)| path.is_file() && !is_data(&path))
    }

    /// A variable in the file `.env.STAGE`, or else in `.env`.
    fn in_dotenv(&self, name: &str) -> Option<String> {
        let stage = self
            .references
            .get("stage")
            .or(self.root["provider"]["stage"].as_str().filter(|stage| !stage.contains('$')));
        let files = [format!(".env.{}", stage.unwrap_or("dev")), ".env".to_owned()];
        let text = files.iter().find_map(|file| dynamo_text::decode(fs::read(self.folder.join(file)).ok()?).ok())?;
        let mut pairs = text.lines().filter_map(|line| line.trim().trim_start_matches("export ").split_once('='));
        let (_, value) = pairs.rfind(|(own, _)| own.trim() == name)?;
        Some(value.split(" #").next()?.trim().trim_matches(['"', '\'']).to_owned())
    }

    /// The value at an address such as `custom.tables.0`. A variable may stand for any part on the way.
    fn at(&self, value: &Value, address: &str) -> Found {
        if address.is_empty() {
            return self.resolve(value).map(|found| Some(found).filter(|found| !found.is_null()));
        }
        // An included file may refer to itself, so only the part at the address is resolved.
        let inner = value.as_str().and_then(|text| text.strip_prefix("${")?.strip_suffix('}'));
        if let Some(file) = inner.filter(|inner| inner.starts_with("file(") && outside_brackets(inner, ',').is_none()) {
            return self
                .variable(&format!("{file}{}{address}", if file.ends_with(')') { ':' } else { '.' }))
                .map(known);
        }
        let resolved = value.as_str().map(|text| self.interpolate(text)).transpose()?;
        let value = resolved.as_ref().unwrap_or(value);
        let (name, rest) = address.split_once('.').unwrap_or((address, ""));
        let inner = value.get(name).or_else(|| value.get(name.parse::<usize>().ok()?));
        inner.map_or(Ok(None), |inner| self.deeper(0, || self.at(inner, rest)))
    }
}

/// The name for `--param` that supplies a source.
fn parameter_of(source: &str) -> &str {
    ["opt:", "param:", "env:"].into_iter().find_map(|kind| source.strip_prefix(kind)).unwrap_or(source)
}

fn known(value: Value) -> Option<Value> {
    Some(value).filter(|value| value.get(MISSING).is_none())
}

fn marker(source: &str) -> Value {
    json!({ MISSING: [format!("the variable ${{{source}}}"), parameter_of(source)] })
}

/// The position of the first `wanted` that is in no braces, parentheses or quotes.
fn outside_brackets(text: &str, wanted: char) -> Option<usize> {
    let mut depth = 0u32;
    let mut quote = None;
    for (at, letter) in text.char_indices() {
        match letter {
            _ if quote == Some(letter) => quote = None,
            _ if quote.is_some() => {}
            _ if letter == wanted && depth == 0 => return Some(at),
            '"' | '\'' => quote = Some(letter),
            '{' | '(' => depth += 1,
            '}' | ')' => depth = depth.saturating_sub(1),
            _ => {}
        }
    }
    None
}
