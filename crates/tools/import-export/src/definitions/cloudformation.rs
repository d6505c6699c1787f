//! Reads the tables of a CloudFormation or SAM template. It evaluates only the settings that a table keeps, so a
//! reference to a key of KMS or to a queue needs no value.

use std::cell::Cell;

use serde_json::{Map, Value, json};

use super::{Definitions, GUARDS, SETTINGS, is_known, list, members, references::References, text};

const TABLE_TYPES: [&str; 3] = ["AWS::DynamoDB::Table", "AWS::DynamoDB::GlobalTable", SIMPLE];
const SIMPLE: &str = "AWS::Serverless::SimpleTable";
const OF_REPLICA: [&str; 4] = ["PointInTimeRecoverySpecification", "DeletionProtectionEnabled", "TableClass", "Tags"];
/// What a replica may have beside those. It concerns only AWS or the other regions.
const OF_REPLICA_AT_AWS: [&str; 8] = [
    "Region",
    "GlobalSecondaryIndexes",
    "ReadOnDemandThroughputSettings",
    "ReadProvisionedThroughputSettings",
    "ContributorInsightsSpecification",
    "GlobalTableSettingsReplicationMode",
    "SSESpecification",
    "Fn::If",
];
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
/// The values that the nodes' ARNs have.
pub const PSEUDO: [(&str, &str); 4] = [
    ("AWS::Region", "us-east-1"),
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
                && given.split(',').any(|its| !allowed.iter().any(|one| one == its.trim() || one == given))
        };
        if let Some(given) = references.get(name).filter(is_wrong) {
            return Err(format!("the parameter {name} is one of {}, and not {given}", allowed.join(", ")));
        }
    }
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

struct Template<'a> {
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
        let mut settings = json!({});
        // A global table has some of its settings in each replica. Unknown ones are refused with those of the table.
        let replicas = &resource["Properties"]["Replicas"];
        let of_replica = members(&replicas[0]).filter(|(key, _)| OF_REPLICA.contains(&key.as_str()));
        let is_unknown = |key: &str| !OF_REPLICA.contains(&key) && !OF_REPLICA_AT_AWS.contains(&key);
        let unknown = list(replicas).flat_map(members).filter(|(key, _)| is_unknown(key));
        for (key, value) in members(&resource["Properties"]).chain(of_replica).chain(unknown) {
            if key.starts_with("Fn::") {
                settings = self.evaluate(&resource["Properties"]).map_err(in_resource)?;
                break;
            }
            let is_kept = SETTINGS.contains(&key.as_str()) || key == "PrimaryKey";
            settings[key] = if is_kept {
                self.evaluate(value).map_err(in_resource)?
            } else if GUARDS.contains(&key.as_str()) {
                self.evaluate_guard(value).map_err(in_resource)?
            } else if is_known(key) {
                Value::Null
            } else {
                // It is refused, unless a condition removes it.
                self.evaluate(value).unwrap_or_else(|_| value.clone())
            };
        }
        if resource["Type"] == TABLE_TYPES[1] && settings.is_object() {
            self.add_global_limits(&resource["Properties"], &mut settings).map_err(in_resource)?;
        }
        if let Some(simple) = settings.as_object_mut().filter(|_| resource["Type"] == SIMPLE) {
            let key = simple.remove("PrimaryKey").unwrap_or_default();
            if let Some((other, _)) = members(&key).find(|(member, _)| !["Name", "Type"].contains(&member.as_str())) {
                return Err(in_resource(format!("PrimaryKey has a Name and a Type, and no {other}")));
            }
            let name = text(&key["Name"]).unwrap_or("id".to_owned());
            let kind = match text(&key["Type"]).as_deref() {
                None | Some("String" | "S") => "S",
                Some("Number" | "N") => "N",
                Some("Binary" | "B") => "B",
                Some(other) => return Err(in_resource(format!("its key is a String, Number or Binary, not {other}"))),
            };
            settings["AttributeDefinitions"] = json!([{ "AttributeName": name, "AttributeType": kind }]);
            settings["KeySchema"] = json!([{ "AttributeName": name, "KeyType": "HASH" }]);
        }
        found.add_table(&settings, Some(name)).map(drop)
    }

    /// Finds out only whether a policy or an encryption is on. Its keys and roles exist only at AWS.
    fn evaluate_guard(&self, guard: &Value) -> Evaluated {
        if guard.get("Fn::If").is_some() {
            return self.evaluate(guard);
        }
        let mut guard = guard.clone();
        if let Some(switch) = guard.get_mut("SSEEnabled") {
            *switch = self.evaluate(switch)?;
        }
        Ok(guard)
    }

    /// A global table has its limit for writes once, and that for reads in each replica.
    fn add_global_limits(&self, properties: &Value, settings: &mut Value) -> Result<(), String> {
        const WRITES: &str = "WriteOnDemandThroughputSettings";
        let limits = self.evaluate(&properties[WRITES])?;
        if let Some((key, _)) = members(&limits).find(|(key, _)| *key != "MaxWriteRequestUnits") {
            return Err(format!("{WRITES} has no setting {key}"));
        }
        let read =
            self.evaluate(&properties["Replicas"][0]["ReadOnDemandThroughputSettings"]["MaxReadRequestUnits"])?;
        let write = &limits["MaxWriteRequestUnits"];
        if !read.is_null() || !write.is_null() {
            settings["OnDemandThroughput"] = json!({ "MaxReadRequestUnits": read, "MaxWriteRequestUnits": write });
        }
        if let Some(settings) = settings.as_object_mut().filter(|_| !write.is_null()) {
            settings.remove(WRITES);
        }
        Ok(())
    }

    /// `AWS::NoValue` gives null.
    fn evaluate(&self, value: &Value) -> Evaluated {
        if self.depth.get() >= DEPTH_MAX {
            return Err(format!("its references go round in a circle, or have over {DEPTH_MAX} levels"));
        }
        self.references.spend(0)?;
        self.depth.update(|depth| depth + 1);
        let misses = self.references.misses();
        let result = match value {
            Value::Object(members) => match members.iter().next().filter(|_| members.len() == 1) {
                Some((name, argument)) if name.starts_with("Fn::") || ["Ref", "Condition"].contains(&name.as_str()) => {
                    self.call(name.trim_start_matches("Fn::"), argument)
                }
                _ => members
                    .iter()
                    .map(|(key, value)| Ok((key.clone(), self.evaluate(value)?)))
                    .collect::<Result<Map<_, _>, _>>()
                    .map(Value::from),
            },
            Value::Array(elements) => {
                elements.iter().map(|value| self.evaluate(value)).filter(|its| *its != Ok(Value::Null)).collect()
            }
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
                argument.as_str().map_or_else(|| self.text(argument), |its| Ok(its.to_owned()))?.as_str(),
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
            "If" => self.evaluate(&argument[if self.holds(&self.text(&argument[0])?)? { 1 } else { 2 }])?,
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
        let default = parameter.get("Default").filter(|_| !kind.starts_with("AWS::SSM::Parameter::Value"));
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
        Ok(match value.as_str().filter(|_| kind.contains("List")) {
            Some(joined) => self.list_of(joined.split(',').map(str::trim))?,
            None => value,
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
        let replaced = parts.map(|part| match part.split_once("}}").filter(|_| !part.contains("${")) {
            Some((name, rest)) => {
                self.supplied("the dynamic reference", name).as_str().unwrap_or_default().to_owned() + rest
            }
            None => format!("{{{{resolve:{part}"),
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
