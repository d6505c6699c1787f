//! Reads the tables of a `serverless.yml`, which describes a *service* of the Serverless Framework. It runs no scripts.
//!
//! The service's `resources` are a CloudFormation template once their variables are replaced. A variable has this form:
//!
//! ```text
//! text     = { characters | variable }
//! variable = "${" source { "," source } "}"    the first source that has a value counts
//! source   = "self:" address                   a part of serverless.yml
//!          | "file(" path ")" [ ":" address ]  a part of a YAML or JSON file
//!          | "opt:" name | "param:" name | "env:" name
//!          | "sls:stage" | "aws:region" | "aws:accountId"
//!          | "strToBool(" word ")"
//!          | kind ":" name                     such as `ssm:/shop/table`, which only `--param` can supply
//!          | "'" text "'" | '"' text '"' | JSON | variable
//! address  = name { "." name }                 a number selects an element of a list
//! ```
//!
//! A source may itself contain variables, as in `${self:custom.${sls:stage}.name}`. These are replaced first.
//!
//! A variable without a value is no error yet, because most variables belong to functions and queues. A [`Missing`]
//! takes its place, and the user hears of it only if a table needs it.
//!
//! | module | subject |
//! | --- | --- |
//! | `syntax` | splits a text into variables and sources |
//! | `variables` | finds their values |
//! | `seeds` | the files of items that the plugins for DynamoDB Local name |

mod seeds;
mod syntax;
mod variables;

use std::path::Path;

use serde_json::{Value, json};

use self::variables::Resolver;
use super::{
    Definitions,
    cloudformation::{self, REGION},
    error::ReadError,
    members, one_or_many,
    references::{Missing, References},
};

/// Adds the tables of the service in the file `path`, with their seeds.
pub fn add(found: &mut Definitions, service: &Value, path: &Path, references: &References) -> Result<(), ReadError> {
    let folder = path.parent().unwrap_or(Path::new(""));
    let resolver = Resolver::new(service, folder, references);
    let earlier_tables = found.tables.len();

    let pseudo_parameters = json!({
        "AWS::StackName": resolver.resolve_text("${self:provider.stackName, '${self:service}-${sls:stage}'}")?,
        REGION: resolver.resolve_text("${aws:region}")?,
    });
    let additional_stacks = resolver.resolve_text("${self:custom.additionalStacks, null}")?;
    let main_stack = resolver.resolve(&service["resources"])?;
    cloudformation::add(found, &template_of(&main_stack)?, references, &pseudo_parameters)?;
    for (_, stack) in members(&additional_stacks) {
        cloudformation::add(found, &template_of(stack)?, references, &pseudo_parameters)?;
    }

    let plugin = resolver.resolve_text("${self:custom.serverless-dynamodb, self:custom.dynamodb, null}")?;
    seeds::add(&plugin, folder, &mut found.tables[earlier_tables..], &mut found.notes);
    Ok(())
}

/// Makes one template of a stack, which may be a list of partial templates. Its variables are replaced already.
fn template_of(stack: &Value) -> Result<Value, String> {
    let mut template = json!({ "Resources": {} });
    for part in one_or_many(stack) {
        for missing in missing_resources(part) {
            if missing.parameter.starts_with(syntax::FILE) {
                let source = missing.parameter;
                return Err(format!(
                    "its resources need ${{{source}}}, and that is no part of a YAML or JSON file here"
                ));
            }
            // It may stand for tables, so it has to be reported. `cloudformation` does that for each resource that is
            // missing. The name only has to differ from those of the real resources.
            template["Resources"][&missing.reference] = missing.to_placeholder();
        }
        if Missing::at(part).is_none() {
            merge_sections(part, &mut template);
        }
    }
    apply_extensions(&mut template);
    Ok(template)
}

/// The variables without a value that stand for a whole partial template, for its `Resources`, or for one of those.
fn missing_resources(part: &Value) -> Vec<Missing> {
    let resources = &part["Resources"];
    let mut candidates = vec![part, resources];
    candidates.extend(members(resources).map(|(_, resource)| resource));
    candidates.into_iter().filter_map(Missing::at).collect()
}

/// Copies the entries of each section, such as `Resources` or `Conditions`. They replace earlier ones of their names.
fn merge_sections(part: &Value, template: &mut Value) {
    for (section, entries) in members(part).filter(|(_, entries)| Missing::at(entries).is_none()) {
        for (name, entry) in members(entries) {
            template[section][name] = entry.clone();
        }
    }
}

/// The section `extensions` adds properties to resources, or replaces them.
fn apply_extensions(template: &mut Value) {
    let extensions = template["extensions"].take();
    for (name, extension) in members(&extensions) {
        let properties = template["Resources"].get_mut(name).and_then(|resource| resource.get_mut("Properties"));
        if let Some(Value::Object(properties)) = properties {
            properties.extend(members(&extension["Properties"]).map(|(key, value)| (key.clone(), value.clone())));
        }
    }
}
