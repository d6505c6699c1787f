//! Reads the tables of a CloudFormation or SAM template. It evaluates only the settings that a table keeps, so a
//! reference to a key of KMS or to a queue needs no value.
//!
//! [`Template::evaluate`] walks a value, and replaces each function, such as `{"Ref": "Stage"}`, by its result. A
//! reference that only the user can supply does not end the walk. It is noted in [`References`], and its name stands in
//! for its value, so that one message can name all missing values. An error that follows from such a stand-in is
//! dropped.

use std::cell::Cell;

use dynamo_dynamodb_server::DEFAULT_ACCOUNT;
use serde_json::{Map, Value, json};

use super::{
    Definitions, ENCRYPTION, SETTINGS,
    error::ReadError,
    format::Format,
    global_table, is_known, list, members,
    references::{Missing, References},
    text,
};

const TABLE: &str = "AWS::DynamoDB::Table";
const GLOBAL_TABLE: &str = "AWS::DynamoDB::GlobalTable";
const SIMPLE_TABLE: &str = "AWS::Serverless::SimpleTable";
const TABLE_TYPES: [&str; 3] = [TABLE, GLOBAL_TABLE, SIMPLE_TABLE];
/// The resources that include another template.
const NESTED_STACK_TYPES: [&str; 2] = ["AWS::CloudFormation::Stack", "AWS::Serverless::Application"];
/// What CloudFormation and SAM allow beside a resource's properties.
const OF_RESOURCE: [&str; 11] = [
    "Type",
    "Properties",
    "Condition",
    "DependsOn",
    "Metadata",
    "DeletionPolicy",
    "UpdateReplacePolicy",
    "UpdatePolicy",
    "CreationPolicy",
    "Connectors",
    "IgnoreGlobals",
];
/// The pseudo parameter with the region for which a template is evaluated.
pub const REGION: &str = "AWS::Region";
/// The region of a template, unless the user or the service names one.
pub const DEFAULT_REGION: &str = "us-east-1";
/// Only a circle of references gets so deep.
const DEPTH_MAX: u32 = 64;

type Evaluated = Result<Value, String>;

/// Adds the tables of a template. `pseudo_parameters` has those that the caller knows, such as `AWS::StackName`.
pub fn add(
    found: &mut Definitions,
    document: &Value,
    references: &References,
    pseudo_parameters: &Value,
) -> Result<(), ReadError> {
    let template = Template { document, references, pseudo_parameters, depth: Cell::new(0) };
    for (name, parameter) in members(&document["Parameters"]) {
        if let Some(given) = references.get(name) {
            check_allowed(name, parameter, given)?;
        }
    }

    // The other tables are evaluated after an error too, so that one message names all missing values.
    let mut first_error = Ok(());
    for (name, resource) in members(&document["Resources"]) {
        let kind = resource["Type"].as_str().unwrap_or_default();
        let is_misspelt_table = kind.to_lowercase().contains("::dynamo") && !kind.starts_with("Custom::");
        if TABLE_TYPES.contains(&kind) {
            first_error = first_error.and(template.add_table(found, name, resource));
        } else if is_misspelt_table {
            return Err(format!("the resource {name} has the type {kind}, and not {TABLE}: correct that").into());
        } else if Missing::at(resource).is_some() {
            // It may be a table. The evaluation notes that it is missing.
            template.evaluate(resource)?;
        } else if name.starts_with("Fn::") || NESTED_STACK_TYPES.contains(&kind) {
            found.notes.push(format!("{name} is not expanded, so tables in it are left out"));
        }
    }
    first_error
}

/// Checks a value of `--param` against the parameter's `AllowedValues`. Of a list, each element has to be allowed.
fn check_allowed(name: &str, parameter: &Value, given: &str) -> Result<(), String> {
    let allowed = Vec::from_iter(list(&parameter["AllowedValues"]).filter_map(text));
    let is_allowed = |value: &str| allowed.iter().any(|one| one == value);
    if allowed.is_empty() || is_allowed(given) || given.split(',').all(|element| is_allowed(element.trim())) {
        return Ok(());
    }
    Err(format!("the parameter {name} is one of {}, and not {given}", allowed.join(", ")))
}

/// The values that the nodes' ARNs have.
fn default_of_pseudo_parameter(name: &str) -> Option<&'static str> {
    match name {
        REGION => Some(DEFAULT_REGION),
        "AWS::AccountId" => Some(DEFAULT_ACCOUNT),
        "AWS::Partition" => Some("aws"),
        "AWS::URLSuffix" => Some("amazonaws.com"),
        _ => None,
    }
}

/// Evaluates the parts of one template.
pub struct Template<'a> {
    document: &'a Value,
    references: &'a References<'a>,
    pseudo_parameters: &'a Value,
    /// The calls of [`Self::evaluate`] that are under way.
    depth: Cell<u32>,
}

/// A resource of a template, as a table.
struct EvaluatedTable {
    /// With the members of `CreateTable`.
    settings: Value,
    format: Format,
    /// The regions of a global table that have other settings.
    other_regions: Vec<String>,
}

impl Template<'_> {
    fn add_table(&self, found: &mut Definitions, name: &str, resource: &Value) -> Result<(), ReadError> {
        let place = format!("the resource {name}");
        if let Some(condition) = resource["Condition"].as_str()
            && self.is_known_to_fail(condition).map_err(|why| format!("{place}: {why}"))?
        {
            found.notes.push(format!("{name} is left out, because its condition {condition} does not hold"));
            return Ok(());
        }
        let table = self.evaluate_table(resource).map_err(|error| error.within(&place))?;
        found.add_table(&table.settings, Some(name), table.format)?.other_regions = table.other_regions;
        Ok(())
    }

    /// A condition that rests on a missing value may hold once the user gives it.
    fn is_known_to_fail(&self, condition: &str) -> Result<bool, String> {
        let misses = self.references.misses();
        Ok(!self.holds(condition)? && self.references.misses() == misses)
    }

    fn evaluate_table(&self, resource: &Value) -> Result<EvaluatedTable, ReadError> {
        if let Some((key, _)) = members(resource).find(|(key, _)| !OF_RESOURCE.contains(&key.as_str())) {
            return Err(format!("{key} stands beside its Properties: move it there, or correct it").into());
        }
        let properties = self.take_branch(&resource["Properties"])?;
        let mut settings = json!({});
        for (key, value) in members(&properties) {
            settings[key] = self.evaluate_property(key, value)?;
        }

        let mut format = Format::Template;
        let mut other_regions = Vec::new();
        if resource["Type"] == SIMPLE_TABLE {
            expand_primary_key(&mut settings)?;
            format = Format::SimpleTable;
        } else if resource["Type"] == GLOBAL_TABLE || !properties["Replicas"].is_null() {
            other_regions = global_table::add_replica(self, &properties, &mut settings)?;
            if settings["BillingMode"] == "PROVISIONED" || settings.get("WriteProvisionedThroughputSettings").is_some()
            {
                format = Format::ProvisionedGlobalTable;
            }
        }
        Ok(EvaluatedTable { settings, format, other_regions })
    }

    /// The region for which the template is evaluated.
    pub fn region(&self) -> Result<String, String> {
        self.text(&json!({ "Ref": REGION }))
    }

    /// Whether the user has named that region.
    pub fn is_region_given(&self) -> bool {
        self.references.get(REGION).is_some()
    }

    /// Evaluates as much of a property as the table needs.
    pub fn evaluate_property(&self, key: &str, value: &Value) -> Evaluated {
        if SETTINGS.contains(&key) || key == "PrimaryKey" {
            self.evaluate(value)
        } else if ENCRYPTION.contains(&key) {
            self.evaluate_encryption(value)
        } else if is_known(key) {
            Ok(Value::Null)
        } else {
            // It is refused, unless a condition removes it.
            Ok(self.evaluate(value).unwrap_or_else(|_| value.clone()))
        }
    }

    /// Replaces a function by its result. The branch that `Fn::If` takes keeps the references within it.
    fn take_branch(&self, mut value: &Value) -> Evaluated {
        while let Some(("Fn::If", arguments)) = function_in(value) {
            value = self.branch(arguments)?;
        }
        if function_in(value).is_some() { self.evaluate(value) } else { Ok(value.clone()) }
    }

    /// The objects of a list. Conditions may choose the list, and each of its elements.
    pub fn objects_in(&self, value: &Value, name: &str) -> Result<Vec<Value>, String> {
        let elements = self.take_branch(value)?;
        let mut objects = list(&elements).map(|element| self.take_branch(element)).collect::<Result<Vec<_>, _>>()?;
        objects.retain(|object| !object.is_null());
        if !(elements.is_null() || elements.is_array()) || !objects.iter().all(Value::is_object) {
            return Err(format!("{name} is no list of objects"));
        }
        Ok(objects)
    }

    /// The second or the third argument of `Fn::If`.
    fn branch<'v>(&self, arguments: &'v Value) -> Result<&'v Value, String> {
        Ok(if self.holds(&self.text(&arguments[0])?)? { &arguments[1] } else { &arguments[2] })
    }

    /// Finds out only whether encryption is on. Its keys exist only at AWS.
    fn evaluate_encryption(&self, section: &Value) -> Evaluated {
        let mut section = self.take_branch(section)?;
        if let Some(switch) = section.get_mut("SSEEnabled") {
            *switch = self.evaluate(switch)?;
        }
        Ok(section)
    }

    /// Replaces the functions at all levels of a value. `AWS::NoValue` gives null, and leaves a list.
    pub fn evaluate(&self, value: &Value) -> Evaluated {
        if self.depth.get() >= DEPTH_MAX {
            return Err(format!("its references go round in a circle, or have over {DEPTH_MAX} levels"));
        }
        self.references.spend(0)?;
        self.depth.update(|depth| depth + 1);
        let misses = self.references.misses();
        let result = match value {
            _ if let Some(missing) = Missing::at(value) => Ok(self.stand_in_for(missing)),
            _ if let Some((name, argument)) = function_in(value) => {
                self.call(name.trim_start_matches("Fn::"), argument)
            }
            Value::Object(members) => {
                let evaluated = members.iter().map(|(key, value)| Ok((key.clone(), self.evaluate(value)?)));
                evaluated.collect::<Result<Map<_, _>, _>>().map(Value::from)
            }
            Value::Array(elements) => elements
                .iter()
                .map(|value| self.evaluate(value))
                .filter(|element| *element != Ok(Value::Null))
                .collect(),
            Value::String(text) => Ok(self.replace_dynamic_references(text)),
            scalar => Ok(scalar.clone()),
        };
        self.depth.update(|depth| depth - 1);
        self.references.spend(result.as_ref().ok().and_then(Value::as_str).map_or(0, str::len))?;
        // What fails for lack of a value is no error of the template.
        result.or_else(|why| if self.references.misses() > misses { Ok(Value::Null) } else { Err(why) })
    }

    fn text(&self, value: &Value) -> Result<String, String> {
        self.evaluate(value).and_then(|found| text(&found).ok_or_else(|| format!("{value} is no text")))
    }

    /// Evaluates a list. Elements that are no texts are left out.
    fn texts(&self, value: &Value) -> Result<Vec<String>, String> {
        Ok(list(&self.evaluate(value)?).filter_map(text).collect())
    }

    /// The result of a function, whose name is given without `Fn::`.
    fn call(&self, function: &str, argument: &Value) -> Evaluated {
        let is_true = |word: &String| word == "true";
        Ok(match function {
            "Ref" => self.reference(&self.text(argument)?)?,
            "Sub" => match argument {
                Value::Array(_) => self.substitute(&self.text(&argument[0])?, &argument[1])?,
                Value::String(pattern) => self.substitute(pattern, &Value::Null)?,
                _ => self.substitute(&self.text(argument)?, &Value::Null)?,
            },
            "Join" => self.join(&argument[0], &argument[1])?,
            "Split" => self.list_of(self.text(&argument[1])?.split(&self.text(&argument[0])?))?,
            "Select" => self.select(&argument[0], &argument[1])?,
            "FindInMap" => self.find_in_map(argument)?,
            "If" => self.evaluate(self.branch(argument)?)?,
            "Condition" => self.holds(&self.text(argument)?)?.into(),
            "Equals" => (text(&self.evaluate(&argument[0])?) == text(&self.evaluate(&argument[1])?)).into(),
            "And" => self.texts(argument)?.iter().all(is_true).into(),
            "Or" => self.texts(argument)?.iter().any(is_true).into(),
            "Not" => (!self.texts(argument)?.iter().any(is_true)).into(),
            "GetAtt" if argument.is_array() => self.supplied("the attribute", &self.texts(argument)?.join(".")),
            "GetAtt" => self.supplied("the attribute", &self.text(argument)?),
            "ImportValue" => self.import_value(argument)?,
            other => return Err(format!("this command can't evaluate Fn::{other}: write its result into the file")),
        })
    }

    fn join(&self, separator: &Value, parts: &Value) -> Evaluated {
        let parts = self.texts(parts)?;
        let separator = self.text(separator)?;
        self.references.spend(parts.len() * separator.len())?;
        Ok(parts.join(&separator).into())
    }

    fn select(&self, index: &Value, elements: &Value) -> Evaluated {
        let index = self.text(index)?;
        let elements = self.evaluate(elements)?;
        let element = index.parse().ok().and_then(|index: usize| elements.get(index));
        element.cloned().ok_or_else(|| format!("{elements} has no element {index}"))
    }

    /// The arguments are the name of a mapping, two keys, and perhaps an object with a `DefaultValue`.
    fn find_in_map(&self, arguments: &Value) -> Evaluated {
        let map = self.text(&arguments[0])?;
        let first = self.text(&arguments[1])?;
        let second = self.text(&arguments[2])?;
        let found = self.document["Mappings"][&map][&first].get(&second).or(arguments[3].get("DefaultValue"));
        self.evaluate(found.ok_or(format!("the mapping {map} has no {first}.{second}"))?)
    }

    fn import_value(&self, name: &Value) -> Evaluated {
        let misses = self.references.misses();
        let name = self.text(name)?;
        // A name that rests on a missing value is not the export's real name, so the user is not asked for it yet.
        Ok(if self.references.misses() > misses { name.into() } else { self.supplied("the export", &name) })
    }

    /// Collects a list. Each element counts as a step.
    fn list_of<'a>(&self, parts: impl Iterator<Item = &'a str>) -> Evaluated {
        parts.map(|part| self.references.spend(0).map(|()| part)).collect()
    }

    fn holds(&self, condition: &str) -> Result<bool, String> {
        let defined = self.document["Conditions"].get(condition).ok_or(format!("there is no condition {condition}"))?;
        Ok(text(&self.evaluate(defined)?).as_deref() == Some("true"))
    }

    /// The result of `Ref`: the value of a parameter, or the name of a table.
    fn reference(&self, name: &str) -> Evaluated {
        let parameter = &self.document["Parameters"][name];
        let resource = &self.document["Resources"][name];
        let kind = parameter["Type"].as_str().unwrap_or_default();
        // The default of a parameter from SSM is the name of its value.
        let default = if kind.starts_with("AWS::SSM::Parameter::Value") { None } else { parameter.get("Default") };
        let pseudo = self.pseudo_parameters[name].as_str().or(default_of_pseudo_parameter(name));
        let given = self.references.get(name).or(pseudo);

        let value = if name == "AWS::NoValue" {
            Value::Null
        } else if let Some(given) = given {
            given.into()
        } else if let Some(default) = default {
            self.evaluate(default)?
        } else if TABLE_TYPES.iter().any(|kind| resource["Type"] == *kind) {
            resource["Properties"].get("TableName").map_or(Ok(name.into()), |table| self.evaluate(table))?
        } else {
            self.supplied(if resource.is_null() { "the parameter" } else { "the resource" }, name)
        };
        // A parameter of a type such as `CommaDelimitedList` is given as one text.
        Ok(match value.as_str() {
            Some(joined) if kind.contains("List") => self.list_of(joined.split(',').map(str::trim))?,
            _ => value,
        })
    }

    /// The result of `Fn::Sub`. `${NAME}` is one of its `variables`, an attribute or a reference. `${!NAME}` stays.
    fn substitute(&self, pattern: &str, variables: &Value) -> Evaluated {
        self.references.spend(pattern.len())?;
        let mut parts = pattern.split("${");
        let mut result = parts.next().unwrap_or_default().to_owned();
        for part in parts {
            let (name, rest) = part.split_once('}').ok_or(format!("a brace is missing in {pattern:?}"))?;
            result += &match (name.strip_prefix('!'), variables.get(name.trim())) {
                (Some(literal), _) => format!("${{{literal}}}"),
                (None, Some(value)) => self.text(value)?,
                _ if name.contains('.') => self.text(&json!({ "Fn::GetAtt": name.trim() }))?,
                _ => self.text(&json!({ "Ref": name.trim() }))?,
            };
            result += rest;
        }
        Ok(self.replace_dynamic_references(&result))
    }

    /// Replaces each `{{resolve:ssm:NAME}}`, unless a `Fn::Sub` has yet to complete it.
    fn replace_dynamic_references(&self, text: &str) -> Value {
        let mut parts = text.split("{{resolve:");
        let first = parts.next().unwrap_or_default().to_owned();
        let replaced = parts.map(|part| match part.split_once("}}") {
            Some((name, rest)) if !part.contains("${") => {
                self.supplied("the dynamic reference", name).as_str().unwrap_or_default().to_owned() + rest
            }
            _ => format!("{{{{resolve:{part}"),
        });
        String::from_iter([first].into_iter().chain(replaced)).into()
    }

    /// A value that only the user knows. `what` says what kind of thing has this name.
    fn supplied(&self, what: &str, name: &str) -> Value {
        match self.references.get(name) {
            Some(given) => given.into(),
            None => self.stand_in_for(Missing { reference: format!("{what} {name}"), parameter: name.to_owned() }),
        }
    }

    /// Notes a missing value. The evaluation goes on with its name, to find all others.
    fn stand_in_for(&self, missing: Missing) -> Value {
        let stand_in = missing.parameter.as_str().into();
        self.references.note_missing(missing);
        stand_in
    }
}

/// The name and the argument of the function that a value calls.
fn function_in(value: &Value) -> Option<(&str, &Value)> {
    let members = value.as_object().filter(|members| members.len() == 1)?;
    let (name, argument) = members.iter().next()?;
    (name.starts_with("Fn::") || ["Ref", "Condition"].contains(&name.as_str())).then_some((name, argument))
}

/// Replaces the `PrimaryKey` of a simple table by the members of `CreateTable`.
fn expand_primary_key(settings: &mut Value) -> Result<(), String> {
    let key = settings.as_object_mut().and_then(|members| members.remove("PrimaryKey")).unwrap_or_default();
    if let Some((other, _)) = members(&key).find(|(member, _)| !["Name", "Type"].contains(&member.as_str())) {
        return Err(format!("PrimaryKey has a Name and a Type, and no {other}"));
    }
    let name = text(&key["Name"]).unwrap_or("id".to_owned());
    let kind = match text(&key["Type"]).as_deref() {
        None | Some("String" | "S") => "S",
        Some("Number" | "N") => "N",
        Some("Binary" | "B") => "B",
        Some(other) => return Err(format!("its key is a String, Number or Binary, not {other}")),
    };
    settings["AttributeDefinitions"] = json!([{ "AttributeName": name, "AttributeType": kind }]);
    settings["KeySchema"] = json!([{ "AttributeName": name, "KeyType": "HASH" }]);
    Ok(())
}
