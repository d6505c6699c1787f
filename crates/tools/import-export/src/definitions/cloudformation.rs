//! Reads the tables of a CloudFormation or SAM template. It evaluates only the settings that a table keeps, so a
//! reference to a key of KMS or to a queue needs no value.

use std::cell::Cell;

use dynamo_dynamodb_client::definition::Setting;
use serde_json::{Map, Value, json};

use super::{Definitions, GUARDS, SETTINGS, global_table, is_known, list, members, references::References, text};

const TABLE_TYPES: [&str; 3] = ["AWS::DynamoDB::Table", GLOBAL, SIMPLE];
const GLOBAL: &str = "AWS::DynamoDB::GlobalTable";
const SIMPLE: &str = "AWS::Serverless::SimpleTable";
/// The settings for which a simple table has no properties.
const NOT_IN_SIMPLE: [Setting; 7] = [
    Setting::GlobalIndexes,
    Setting::LocalIndexes,
    Setting::Limits,
    Setting::Stream,
    Setting::Ttl,
    Setting::DeletionProtection,
    Setting::Class,
];
/// A global table that is billed by capacity has rules for auto scaling, and no units.
const NOT_IN_PROVISIONED_GLOBAL: [Setting; 2] = [Setting::Provisioning, Setting::IndexThroughput];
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
/// Stands for a variable of the Serverless Framework that has no value: its text, and the parameter that supplies it.
pub const MISSING: &str = "Fn::Missing";
/// The pseudo parameter with the region for which a template is evaluated.
pub const REGION: &str = "AWS::Region";
/// The values that the nodes' ARNs have.
pub const PSEUDO: [(&str, &str); 4] = [
    (REGION, "us-east-1"),
    ("AWS::AccountId", "000000000000"),
    ("AWS::Partition", "aws"),
    ("AWS::URLSuffix", "amazonaws.com"),
];
/// Only a circle of references gets so deep.
const DEPTH_MAX: u32 = 64;

type Evaluated = Result<Value, String>;

/// `pseudo` has the values of pseudo parameters that the caller knows.
pub fn add(found: &mut Definitions, document: &Value, references: &References, pseudo: &Value) -> Result<(), String> {
    let template = Template { document, references, pseudo, depth: Cell::new(0) };
    for (name, parameter) in members(&document["Parameters"]) {
        let allowed = Vec::from_iter(list(&parameter["AllowedValues"]).filter_map(text));
        let is_wrong = |given: &&str| {
            !allowed.is_empty()
                && given.split(',').any(|part| !allowed.iter().any(|one| one == part.trim() || one == given))
        };
        if let Some(given) = references.get(name).filter(is_wrong) {
            return Err(format!("the parameter {name} is one of {}, and not {given}", allowed.join(", ")));
        }
    }
    // The other tables are evaluated after an error too, so that one message names all missing values.
    let mut first_error = Ok(());
    for (name, resource) in members(&document["Resources"]) {
        let kind = resource["Type"].as_str().unwrap_or_default();
        if TABLE_TYPES.contains(&kind) {
            first_error = first_error.and(template.add_table(found, name, resource));
        } else if kind.to_lowercase().contains("::dynamo") && !kind.starts_with("Custom::") {
            return Err(format!("the resource {name} has the type {kind}, and not {}: correct that", TABLE_TYPES[0]));
        } else if resource.get(MISSING).is_some() {
            template.evaluate(resource)?;
        } else if name.starts_with("Fn::")
            || ["AWS::CloudFormation::Stack", "AWS::Serverless::Application"].contains(&kind)
        {
            found.notes.push(format!("{name} is not expanded, so tables in it are left out"));
        }
    }
    first_error
}

pub struct Template<'a> {
    document: &'a Value,
    references: &'a References<'a>,
    pseudo: &'a Value,
    depth: Cell<u32>,
}

impl Template<'_> {
    fn add_table(&self, found: &mut Definitions, name: &str, resource: &Value) -> Result<(), String> {
        let in_resource = |why| format!("the resource {name}: {why}");
        let misses = self.references.misses();
        if let Some(condition) = resource["Condition"].as_str()
            && !self.holds(condition).map_err(in_resource)?
            && self.references.misses() == misses
        {
            found.notes.push(format!("{name} is left out, because its condition {condition} does not hold"));
            return Ok(());
        }
        if let Some((key, _)) = members(resource).find(|(key, _)| !OF_RESOURCE.contains(&key.as_str())) {
            return Err(in_resource(format!("{key} stands beside its Properties: move it there, or correct it")));
        }

        let properties = self.take_branch(&resource["Properties"]).map_err(in_resource)?;
        let mut settings = json!({});
        for (key, value) in members(&properties) {
            settings[key] = self.evaluate_property(key, value).map_err(in_resource)?;
        }

        let mut lacking: &[Setting] = &[];
        let mut other_regions = Vec::new();
        if resource["Type"] == SIMPLE {
            expand_primary_key(&mut settings).map_err(in_resource)?;
            lacking = &NOT_IN_SIMPLE;
        } else if resource["Type"] == GLOBAL || !properties["Replicas"].is_null() {
            other_regions = global_table::add_replica(self, &properties, &mut settings).map_err(in_resource)?;
            if settings["BillingMode"] == "PROVISIONED" || settings.get("WriteProvisionedThroughputSettings").is_some()
            {
                lacking = &NOT_IN_PROVISIONED_GLOBAL;
            }
        }
        found.add_table(&settings, Some(name), lacking)?.other_regions = other_regions;
        Ok(())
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
        } else if GUARDS.contains(&key) {
            self.evaluate_guard(value)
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

    /// Finds out only whether a policy or an encryption is on. Its keys and roles exist only at AWS.
    fn evaluate_guard(&self, guard: &Value) -> Evaluated {
        let mut guard = self.take_branch(guard)?;
        if let Some(switch) = guard.get_mut("SSEEnabled") {
            *switch = self.evaluate(switch)?;
        }
        Ok(guard)
    }

    /// `AWS::NoValue` gives null.
    pub fn evaluate(&self, value: &Value) -> Evaluated {
        if self.depth.get() >= DEPTH_MAX {
            return Err(format!("its references go round in a circle, or have over {DEPTH_MAX} levels"));
        }
        self.references.spend(0)?;
        self.depth.update(|depth| depth + 1);
        let misses = self.references.misses();
        let result = match value {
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
            Value::String(text) => Ok(self.dynamic(text)),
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

    fn call(&self, function: &str, argument: &Value) -> Evaluated {
        let texts = |value: &Value| Ok::<_, String>(Vec::from_iter(list(&self.evaluate(value)?).filter_map(text)));
        let truths = || texts(argument).map(|all| Vec::from_iter(all.iter().map(|word| word == "true")));
        Ok(match function {
            "Ref" => self.reference(&self.text(argument)?)?,
            "Sub" if argument.is_array() => self.substitute(&self.text(&argument[0])?, &argument[1])?,
            "Sub" => self.substitute(
                argument.as_str().map_or_else(|| self.text(argument), |pattern| Ok(pattern.to_owned()))?.as_str(),
                &Value::Null,
            )?,
            "Join" => {
                let parts = texts(&argument[1])?;
                let separator = self.text(&argument[0])?;
                self.references.spend(parts.len() * separator.len())?;
                parts.join(&separator).into()
            }
            "Split" => self.list_of(self.text(&argument[1])?.split(&self.text(&argument[0])?))?,
            "Select" => {
                let at = self.text(&argument[0])?;
                let all = self.evaluate(&argument[1])?;
                at.parse()
                    .ok()
                    .and_then(|at: usize| all.get(at).cloned())
                    .ok_or(format!("{all} has no element {at}"))?
            }
            "FindInMap" => {
                let [map, first, second] =
                    [self.text(&argument[0])?, self.text(&argument[1])?, self.text(&argument[2])?];
                let found = self.document["Mappings"][&map][&first].get(&second).or(argument[3].get("DefaultValue"));
                self.evaluate(found.ok_or(format!("the mapping {map} has no {first}.{second}"))?)?
            }
            "If" => self.evaluate(self.branch(argument)?)?,
            "Condition" => self.holds(&self.text(argument)?)?.into(),
            "Equals" => (text(&self.evaluate(&argument[0])?) == text(&self.evaluate(&argument[1])?)).into(),
            "And" => truths()?.into_iter().all(|holds| holds).into(),
            "Or" => truths()?.into_iter().any(|holds| holds).into(),
            "Not" => (!truths()?.into_iter().any(|holds| holds)).into(),
            "GetAtt" if argument.is_array() => self.supplied("the attribute", &texts(argument)?.join(".")),
            "GetAtt" => self.supplied("the attribute", &self.text(argument)?),
            "ImportValue" => {
                let misses = self.references.misses();
                let name = self.text(argument)?;
                if self.references.misses() > misses { name.into() } else { self.supplied("the export", &name) }
            }
            "Missing" => {
                let [reference, name] = [0, 1].map(|at| argument[at].as_str().unwrap_or_default());
                self.references.note_missing(reference, name);
                name.into()
            }
            other => return Err(format!("this command can't evaluate Fn::{other}: write its result into the file")),
        })
    }

    fn list_of<'a>(&self, parts: impl Iterator<Item = &'a str>) -> Evaluated {
        parts.map(|part| self.references.spend(0).map(|()| part)).collect()
    }

    fn holds(&self, condition: &str) -> Result<bool, String> {
        let defined = self.document["Conditions"].get(condition).ok_or(format!("there is no condition {condition}"))?;
        Ok(text(&self.evaluate(defined)?).as_deref() == Some("true"))
    }

    fn reference(&self, name: &str) -> Evaluated {
        let parameter = &self.document["Parameters"][name];
        let resource = &self.document["Resources"][name];
        let kind = parameter["Type"].as_str().unwrap_or_default();
        // The default of a parameter from SSM is the name of its value.
        let default = if kind.starts_with("AWS::SSM::Parameter::Value") { None } else { parameter.get("Default") };
        let pseudo =
            self.pseudo[name].as_str().or(PSEUDO.iter().find(|(own, _)| *own == name).map(|(_, value)| *value));
        let value = match (self.references.get(name).or(pseudo), default) {
            _ if name == "AWS::NoValue" => return Ok(Value::Null),
            (Some(given), _) => given.into(),
            (None, Some(default)) => self.evaluate(default)?,
            _ if TABLE_TYPES.iter().any(|kind| resource["Type"] == *kind) => {
                resource["Properties"].get("TableName").map_or(Ok(name.into()), |own| self.evaluate(own))?
            }
            _ => self.supplied(if resource.is_null() { "the parameter" } else { "the resource" }, name),
        };
        Ok(match value.as_str() {
            Some(joined) if kind.contains("List") => self.list_of(joined.split(',').map(str::trim))?,
            _ => value,
        })
    }

    fn substitute(&self, pattern: &str, own: &Value) -> Evaluated {
        self.references.spend(pattern.len())?;
        let mut parts = pattern.split("${");
        let mut result = parts.next().unwrap_or_default().to_owned();
        for part in parts {
            let (name, rest) = part.split_once('}').ok_or(format!("a brace is missing in {pattern:?}"))?;
            result += &match (name.strip_prefix('!'), own.get(name.trim())) {
                (Some(literal), _) => format!("${{{literal}}}"),
                (None, Some(value)) => self.text(value)?,
                _ if name.contains('.') => self.text(&json!({ "Fn::GetAtt": name.trim() }))?,
                _ => self.text(&json!({ "Ref": name.trim() }))?,
            };
            result += rest;
        }
        Ok(self.dynamic(&result))
    }

    /// Replaces each `{{resolve:ssm:NAME}}`, unless a `Fn::Sub` has yet to complete it.
    fn dynamic(&self, text: &str) -> Value {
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

    /// A value that only the user knows. Without one, the evaluation goes on with its name, to find all others.
    fn supplied(&self, what: &str, name: &str) -> Value {
        let given = self.references.get(name);
        if given.is_none() {
            self.references.note_missing(&format!("{what} {name}"), name);
        }
        given.unwrap_or(name).into()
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
