//! Walks through each field of each request in the model of AWS's newest SDK, and asks a node about it.

use std::{collections::BTreeMap, process::Command};

use dynamo_dynamodb_server::{
    Operation,
    fields::{Field, Rule},
};
use dynamo_test_cluster::{
    released::api::Api,
    sdk::{cluster, ok, python},
};
use serde_json::{Value, json};

const PRINT_MODELS: &str = "import json, botocore.loaders
load = botocore.loaders.Loader().load_service_model
print(json.dumps([load(name, 'service-2', '2012-08-10') for name in ['dynamodb', 'dynamodbstreams']]))";
const FOREIGN_ARN: &str = "arn:aws:dynamodb:us-east-1:222222222222:table/things";

/// A step from a request to one of its values.
#[derive(Debug, Clone, Copy)]
enum Step<'a> {
    Member(&'a str),
    Element,
    Entry,
}

/// A text, a number or a boolean in a request.
struct Leaf<'a> {
    path: Vec<Step<'a>>,
    shape: &'a str,
}

/// All leaves below a shape. `parents` ends the recursion of attribute values.
fn leaves<'a>(shapes: &'a Value, shape: &'a str, path: &[Step<'a>], parents: &[&str]) -> Vec<Leaf<'a>> {
    if parents.contains(&shape) {
        return Vec::new();
    }
    let own = &shapes[shape];
    let children = match own["type"].as_str().unwrap() {
        "structure" => own["members"].as_object().unwrap().iter().map(|(name, to)| (Step::Member(name), to)).collect(),
        "list" => vec![(Step::Element, &own["member"])],
        "map" => vec![(Step::Entry, &own["value"])],
        _ => return vec![Leaf { path: path.to_vec(), shape }],
    };
    let parents = [parents, &[shape]].concat();
    let below = |(step, to): (Step<'a>, &'a Value)| {
        leaves(shapes, to["shape"].as_str().unwrap(), &[path, &[step]].concat(), &parents)
    };
    children.into_iter().flat_map(below).collect()
}

impl Leaf<'_> {
    /// A request that has only this value.
    fn request(&self, value: Value) -> Value {
        self.path.iter().rev().fold(value, |inner, step| match step {
            Step::Member(name) => json!({ *name: inner }),
            Step::Element => json!([inner]),
            Step::Entry => json!({ "name": inner }),
        })
    }

    /// The field on its path that decides about it.
    fn field(&self, mut fields: &'static [Field]) -> Option<Field> {
        for step in &self.path {
            let Step::Member(name) = step else { continue };
            match *fields.iter().find(|(known, _)| known == name)? {
                (_, Rule::Object(inner) | Rule::Map(inner)) => fields = inner,
                field => return Some(field),
            }
        }
        None
    }
}

#[test]
fn each_field_of_the_newest_sdk_is_obeyed_or_refused_or_listed_as_harmless() {
    let models: Vec<Value> = serde_json::from_str(&ok(Command::new(python()).args(["-c", PRINT_MODELS]))).unwrap();
    let cluster = cluster(1, &[]);
    let api = Api::of_cluster(&cluster);
    let mut faults = Vec::new();
    let mut seen = BTreeMap::<&str, usize>::new();
    let mut expect = |kind, operation: &str, request: Value, refusal: &str| {
        *seen.entry(kind).or_default() += 1;
        let result = api.try_call(0, operation, &request);
        if !result.as_ref().is_err_and(|error| error.contains(refusal)) {
            faults.push(format!("{operation} {request} is not {kind}: {result:?}"));
        }
    };
    let mut undecided = Vec::new();
    for model in &models {
        for (name, described) in model["operations"].as_object().unwrap() {
            let Some(operation) = Operation::ALL.iter().find(|operation| operation.name() == name) else {
                expect("unknown", name, json!({}), "UnknownOperationException");
                continue;
            };
            for leaf in leaves(&model["shapes"], described["input"]["shape"].as_str().unwrap(), &[], &[]) {
                let is_boolean = model["shapes"][leaf.shape]["type"] == "boolean";
                let of_wrong_type = leaf.request(if is_boolean { json!("text") } else { json!(true) });
                match leaf.field(operation.fields()) {
                    None => undecided.push(format!("{name} {:?}", leaf.path)),
                    Some((_, Rule::Harmless(_))) => {}
                    Some((field, Rule::Refused(_))) => {
                        expect("refused", name, of_wrong_type, &format!("the parameter {field} is not supported"));
                    }
                    // Only an operation that reads a value can notice its type.
                    Some(_) => expect("read", name, of_wrong_type, "SerializationException"),
                }
                // The calls for items check their other parameters first. The server's own tests have them.
                let is_obeyed = matches!(leaf.field(operation.fields()), Some((_, Rule::Obeyed)));
                if is_obeyed && leaf.shape.ends_with("Arn") && *operation > Operation::ExecuteTransaction {
                    expect("checked for its account", name, leaf.request(json!(FOREIGN_ARN)), "AccessDeniedException");
                }
            }
        }
    }
    assert!(
        undecided.is_empty(),
        "crates/dynamodb/dynamodb-server/src/fields/model.rs lacks these fields: {undecided:#?}"
    );
    assert!(faults.is_empty(), "{faults:#?}");
    assert_eq!(seen.len(), 4, "{seen:?}");
    println!("{seen:?}");
}
