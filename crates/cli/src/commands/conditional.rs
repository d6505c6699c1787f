//! What `put`, `get` and `delete` print about an item of a table.

use dynamo_client::{Conditional, Version};
use serde_json::{Value, json};

use crate::{
    args,
    failure::{Exit, Failure},
    output,
};

/// A version as JSON. It is `null` if the item does not exist.
pub fn version_to_json(version: Option<&Version>) -> Value {
    version.map(Version::to_string).into()
}

/// Prints the result of a conditional put or delete. Fails if the condition did not hold.
pub fn report(result: &Conditional, bucket: &str, key: &[u8], format: args::Output) -> Result<(), Failure> {
    let version = result.version.as_ref();
    let shown = args::display_key(key);
    let printed = match version {
        _ if format.json() => output::document(&json!({
            "key": output::bytes_to_json(key),
            "bucket": bucket,
            "applied": result.applied,
            "version": version_to_json(version),
        })),
        _ if !result.applied => Ok(()),
        Some(version) => output::line(version.to_string()),
        None => output::line(format!("deleted {shown}")),
    };
    if result.applied {
        return printed;
    }
    // The condition decides the exit code, even if the output could not be written.
    let state = version.map_or_else(|| "is not there".to_owned(), |version| format!("exists with version {version}"));
    let message = format!("the condition does not hold, because the key {shown} {state}: nothing was changed");
    Err(Failure::Message(Exit::ConditionFailed, message))
}
