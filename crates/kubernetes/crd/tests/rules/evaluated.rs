//! Runs the cases through a CEL evaluator in this process. It checks only the rules: defaults come from the Rust types,
//! and bounds are not checked.

use dynamo_crd::{DynamoCluster, DynamoClusterStatus, definition_yaml_value};
use kube::core::cel::Validator;
use serde_json::Value;

use crate::{applied, cases};

/// As the API server would fill it up.
fn with_defaults(name: &str, spec: &Value, volumes: Option<&str>) -> Value {
    let mut typed: DynamoCluster =
        serde_json::from_value(applied::resource(name, spec)).expect("a case of the right types");
    if let Some(size) = volumes {
        typed.status = Some(DynamoClusterStatus { volume_size: Some(size.to_owned()), ..Default::default() });
    }
    serde_json::to_value(typed).unwrap()
}

#[test]
fn rules_evaluated_here_refuse_what_they_should_and_nothing_else() {
    // This evaluator has no optional `oldSelf`. It gives a new resource's rules null instead.
    let text = definition_yaml_value().to_string();
    let text = text.replace("oldSelf.hasValue()", "(oldSelf != null)").replace("oldSelf.value()", "oldSelf");
    let document: Value = serde_json::from_str(&text).unwrap();
    let schema = &document["spec"]["versions"][0]["schema"]["openAPIV3Schema"];
    let cases = cases::all();
    let mut wrong = vec![];
    for case in &cases {
        let before = case.before.as_ref().map(|before| with_defaults(case.name, before, case.volumes));
        let outcome =
            Validator::new().validate(schema, &with_defaults(case.name, &case.spec, case.volumes), before.as_ref());
        let outcome = outcome.map_err(|errors| errors.to_string());
        wrong.extend(applied::judge("the evaluator", case, &outcome).err());
    }
    applied::conclude(cases.len(), &wrong);
}
