//! Turns a test case into the documents to apply.

use serde_json::{Value, json};

use crate::cases::Case;

/// The resource that is applied.
pub fn resource(name: &str, spec: &Value) -> Value {
    json!({
        "apiVersion": format!("{}/{}", dynamo_crd::GROUP, dynamo_crd::VERSION),
        "kind": "DynamoCluster",
        "metadata": { "name": name },
        "spec": spec,
    })
}

/// Whether a case got the expected answer: no error, or the message of the rule that it breaks.
pub fn judge(judge: &str, case: &Case, outcome: &Result<(), String>) -> Result<(), String> {
    let Case { what, spec, before, .. } = case;
    let about = format!("{what}: {spec} over {before:?}");
    match (outcome, case.breaks) {
        (Ok(()), None) => Ok(()),
        (Err(outcome), Some(check)) if outcome.contains(check.message) => Ok(()),
        (Ok(()), Some(check)) => Err(format!("{judge} takes it, although it breaks {:?}: {about}", check.name)),
        (Err(outcome), None) => Err(format!("{judge} refuses it: {about}\n    {outcome}")),
        (Err(outcome), Some(check)) => {
            Err(format!("{judge} refuses it, but not for {:?}: {about}\n    {outcome}", check.name))
        }
    }
}

/// Fails with all that was found.
pub fn conclude(cases: usize, wrong: &[String]) {
    assert!(wrong.is_empty(), "{} of {cases} cases:\n- {}", wrong.len(), wrong.join("\n- "));
}
