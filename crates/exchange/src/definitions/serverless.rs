//! Reads `serverless.yml`. Its resources are a CloudFormation template once the variables `${...}` are replaced.
//!
//! A variable without a value becomes a marker, which counts only if a table needs it.

use std::{cell::RefCell, env, path::Path};

use serde_json::{Map, Value, json};

use super::{
    Definitions,
    cloudformation::{self, MISSING, PSEUDO},
    document, list, members,
    references::References,
    text,
};

pub fn add(found: &mut Definitions, root: &Value, path: &Path, references: &References) -> Result<(), String> {
    let folder = path.parent().unwrap_or(Path::new(""));
    let service = Service { root, folder, references, open: RefCell::default() };
    let resources = service.resolve(&root["resources"])?;
    let mut template = json!({});
    for part in resources.as_array().map_or(std::slice::from_ref(&resources), Vec::as_slice) {
        if part.get(MISSING).is_some() {
            template["Resources"][part.to_string()] = part.clone();
        }
        for (section, entries) in members(part) {
            members(entries).for_each(|(name, entry)| template[section][name] = entry.clone());
        }
    }
    let stack = service.resolve(&"${self:provider.stackName, '${self:service}-${sls:stage}'}".into())?;
    let before = found.tables.len();
    cloudformation::add(found, &template, references, stack.as_str())?;
    // The seeds of the plugins for DynamoDB Local.
    let seeds = service.resolve(&"${self:custom.serverless-dynamodb.seed, self:custom.dynamodb.seed, null}".into())?;
    for source in members(&seeds).flat_map(|(_, group)| list(&group["sources"])) {
        let files = list(&source["sources"]).chain(list(&source["rawsources"])).filter_map(Value::as_str);
        let (files, lacking): (Vec<_>, Vec<_>) = files.map(|file| folder.join(file)).partition(|file| file.exists());
        found.notes.extend(lacking.iter().map(|file| format!("the seed {} does not exist", file.display())));
        match found.tables[before..].iter_mut().find(|table| source["table"] == table.name) {
            Some(table) => table.items.extend(files),
            None => found.notes.push(format!("the seeds of {} are left out: there is no such table", source["table"])),
        }
    }
    Ok(())
}

struct Service<'a> {
    root: &'a Value,
    folder: &'a Path,
    references: &'a References<'a>,
    /// The variables that are being resolved.
    open: RefCell<Vec<String>>,
}

type Found = Result<Option<Value>, String>;

impl Service<'_> {
    fn resolve(&self, value: &Value) -> Result<Value, String> {
        match value {
            Value::String(text) => self.interpolate(text),
            Value::Array(elements) => elements.iter().map(|its| self.resolve(its)).collect(),
            Value::Object(members) => {
                let resolved = members.iter().map(|(name, its)| Ok((name.clone(), self.resolve(its)?)));
                resolved.collect::<Result<Map<_, _>, _>>().map(Value::from)
            }
            scalar => Ok(scalar.clone()),
        }
    }

    /// A text that is one variable gets that variable's value, of any type.
    fn interpolate(&self, whole: &str) -> Result<Value, String> {
        let (mut result, mut rest) = (String::new(), whole);
        while let Some((before, after)) = rest.split_once("${") {
            let Some(end) = outside_brackets(after, '}') else { break };
            let inner = &after[..end];
            // The others belong to Fn::Sub.
            let is_own = inner.trim_start().starts_with("file(") || inner.contains(':') && !inner.starts_with("AWS::");
            let value = if is_own { self.variable(inner)? } else { format!("${{{inner}}}").into() };
            match text(&value).filter(|_| inner.len() + 3 < whole.len()) {
                Some(text) => result += &format!("{before}{text}"),
                None => return Ok(value),
            }
            rest = &after[end + 1..];
        }
        Ok((result + rest).into())
    }

    /// Takes the first of a variable's sources that has a value.
    fn variable(&self, inner: &str) -> Result<Value, String> {
        let (mut rest, mut missing) = (Some(inner), None);
        while let Some(sources) = rest {
            let end = outside_brackets(sources, ',');
            let source = sources[..end.unwrap_or(sources.len())].trim();
            rest = end.map(|end| &sources[end + 1..]);
            let unquoted = ['"', '\''].into_iter().find_map(|quote| source.strip_prefix(quote)?.strip_suffix(quote));
            let is_value = unquoted.is_some()
                || source.starts_with("${") && outside_brackets(&source[2..], '}') == Some(source.len() - 3);
            let found = match self.interpolate(unquoted.unwrap_or(source))? {
                Value::String(source) if !is_value => self.source(&source)?.unwrap_or_else(|| marker(&source)),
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
        if self.open.borrow().iter().any(|open| open == source) || self.open.borrow().len() > 64 {
            return Ok(None);
        }
        self.open.borrow_mut().push(source.to_owned());
        let found = self.look_up(source);
        self.open.borrow_mut().pop();
        found
    }

    fn look_up(&self, source: &str) -> Found {
        let first_of =
            |sources: &str| self.variable(sources).map(|its| Some(its).filter(|its| its.get(MISSING).is_none()));
        if let Some((file, address)) = source.strip_prefix("file(").and_then(|rest| rest.split_once(')')) {
            let path = self.folder.join(file.trim().trim_matches(['"', '\'']));
            let is_data = path.extension().is_some_and(|its| its == "yml" || its == "yaml" || its == "json");
            return if is_data && path.is_file() {
                self.at(&document::read(&path)?, address.trim_start_matches(':'))
            } else {
                Ok(None)
            };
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
            Some(("env", name)) => Ok(env::var(name).ok().map(Value::from)),
            Some(("param", name)) => first_of(&format!(
                "self:stages.${{sls:stage}}.params.{name}, self:params.${{sls:stage}}.{name}, \
                 self:stages.default.params.{name}, self:params.default.{name}"
            )),
            Some(_) => Ok(None),
            None => Ok(source.parse().ok()),
        }
    }

    /// The value at an address such as `custom.tables.0`. A variable may stand for any part on the way.
    fn at(&self, value: &Value, address: &str) -> Found {
        if address.is_empty() {
            return self.resolve(value).map(|found| Some(found).filter(|found| !found.is_null()));
        }
        let resolved = value.as_str().map(|text| self.interpolate(text)).transpose()?;
        let (value, (name, rest)) =
            (resolved.as_ref().unwrap_or(value), address.split_once('.').unwrap_or((address, "")));
        let inner = value.get(name).or_else(|| value.get(name.parse::<usize>().ok()?));
        inner.map_or(Ok(None), |inner| self.at(inner, rest))
    }
}

/// The name for `--param` that supplies a source.
fn parameter_of(source: &str) -> &str {
    ["opt:", "param:", "env:"].into_iter().find_map(|kind| source.strip_prefix(kind)).unwrap_or(source)
}

fn marker(source: &str) -> Value {
    json!({ MISSING: [format!("the variable ${{{source}}}"), parameter_of(source)] })
}

/// The position of the first `wanted` that is in no braces, parentheses or quotes.
fn outside_brackets(text: &str, wanted: char) -> Option<usize> {
    let (mut depth, mut quote) = (0u32, None);
    let is_it = |(_, letter): &(usize, char)| {
        match (*letter, quote) {
            (letter, Some(open)) => quote = Some(open).filter(|_| letter != open),
            (letter, None) if letter == wanted && depth == 0 => return true,
            ('"' | '\'', None) => quote = Some(*letter),
            ('{' | '(', None) => depth += 1,
            ('}' | ')', None) => depth = depth.saturating_sub(1),
            _ => {}
        }
        false
    };
    text.char_indices().find(is_it).map(|(at, _)| at)
}
