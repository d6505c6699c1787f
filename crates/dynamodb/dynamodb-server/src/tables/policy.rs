//! A table's `ResourcePolicy`: `GetResourcePolicy`, `PutResourcePolicy` and `DeleteResourcePolicy`.
//!
//! The policy is a part of the definition. So each node obeys a change once it has renewed its cache of definitions.

use dynamo_policy::{Action, Policy, PolicyKind};
use dynamo_table_layer::{
    definition::{Definition, TablePolicy},
    streams::approximate_now_ms,
};
use parking_lot::Mutex;
use serde_json::{Value as Json, json};

use super::{change, find, input::Input};
use crate::{
    Declarations,
    api::Context,
    error::{ApiError, ErrorKind, INVALID, Result, ensure},
    parameters::{check_text, required},
    streams,
};

const NOT_FOUND: &str = "Resource-based policy not found for the provided ResourceArn:";
/// As `ExpectedRevisionId`, it asks that the table has no policy.
const NO_POLICY: &str = "NO_POLICY";

fn invalid(why: String) -> ApiError {
    ApiError::validation(format!("{INVALID} Invalid policy document: {why}: nothing was changed"))
}

/// The policy with which a table is created or restored. It may be from another account, and from another table.
pub(super) fn initial(text: &str) -> Result<TablePolicy> {
    Policy::parse(text, PolicyKind::Table).map_err(invalid)?;
    Ok(TablePolicy { text: text.to_owned(), put_ms: 0 })
}

/// The policy that a call wants to give this table.
pub(super) fn checked(text: &str, table: &str, declared: &Declarations) -> Result<Policy> {
    let policy = Policy::parse(text, PolicyKind::Table).map_err(invalid)?;
    policy.check(&declared.account, Some(table)).map_err(invalid)?;
    Ok(policy)
}

/// The `RevisionId`. As on AWS, it is a time in milliseconds.
fn revision(definition: &Definition) -> Option<u64> {
    definition.policy.as_ref().map(|policy| policy.put_ms.max(definition.created_ms))
}

pub(super) async fn get(context: &mut Context<'_>, input: &Input) -> Result<Json> {
    if let Some(arn) = input.stream_arn() {
        streams::find(context, arn, true).await?;
    } else {
        let definition = &find(context, input).await?.definition;
        if let Some((policy, revision)) = definition.policy.as_ref().zip(revision(definition)) {
            return Ok(json!({ "Policy": policy.text, "RevisionId": revision.to_string() }));
        }
    }
    Err(ApiError::new(ErrorKind::PolicyNotFound, format!("{NOT_FOUND} {}", input.resource_arn()?)))
}

pub(super) async fn put(context: &mut Context<'_>, input: &Input) -> Result<Json> {
    let name = table_of(context, input)?;
    let text = required(input.policy.as_deref(), "policy")?;
    let table = find(context, input).await?;
    let policy = checked(text, name, context.declared)?;
    if input.confirm_remove_self_resource_access != Some(true)
        && !context.would_allow(Action::PutResourcePolicy, &table, &policy)
    {
        let message = "The new resource policy will not allow you to update the resource policy in the future: nothing \
                       was changed; set ConfirmRemoveSelfResourceAccess if you want that";
        return Err(ApiError::new(ErrorKind::AccessDenied, message));
    }

    let now_ms = approximate_now_ms(context.backend);
    let edit = |input: &Input, definition: &mut Definition| {
        check_revision(input, name, definition)?;
        if definition.policy.as_ref().is_none_or(|old| old.text != text) {
            let put_ms = now_ms.max(revision(definition).unwrap_or(definition.created_ms) + 1);
            definition.policy = Some(TablePolicy { text: text.to_owned(), put_ms });
        }
        definition.extensions.has_ignored_policy = false;
        Ok(())
    };
    let changed = change(context, input, &edit).await?;
    Ok(revision_json(revision(&changed.definition)))
}

pub(super) async fn delete(context: &mut Context<'_>, input: &Input) -> Result<Json> {
    let name = table_of(context, input)?;
    let deleted = Mutex::new(None);
    let edit = |input: &Input, definition: &mut Definition| {
        check_revision(input, name, definition)?;
        *deleted.lock() = revision(definition);
        definition.policy = None;
        definition.extensions.has_ignored_policy = false;
        Ok(())
    };
    change(context, input, &edit).await?;
    Ok(revision_json(deleted.into_inner()))
}

fn revision_json(revision: Option<u64>) -> Json {
    revision.map_or(json!({}), |revision| json!({ "RevisionId": revision.to_string() }))
}

/// The table whose policy the call changes.
fn table_of<'a>(context: &Context<'_>, input: &'a Input) -> Result<&'a str> {
    ensure!(
        input.stream_arn().is_none(),
        "policies of streams are not supported: nothing was changed; allow the stream in the reader's own policy, or \
         deny it in that of the table"
    );
    if let Some(expected) = &input.expected_revision_id {
        check_text(expected, "expectedRevisionId", 1..=255)?;
    }
    input.name(context.call.operation)
}

/// Refuses a change that expects another revision, in DynamoDB's words.
fn check_revision(input: &Input, table: &str, definition: &Definition) -> Result<()> {
    let problem = match (input.expected_revision_id.as_deref(), revision(definition)) {
        (None, _) | (Some(NO_POLICY), None) => return Ok(()),
        (Some(expected), Some(actual)) if expected == actual.to_string() => return Ok(()),
        (Some(NO_POLICY), Some(actual)) => format!(
            "Requested policy update expecting none to be present for table {table}, but a policy exists with revision \
             id {actual}."
        ),
        (Some(expected), Some(actual)) => format!(
            "Requested update for policy with revision id {expected}, but the policy associated to target table \
             {table} has revision id {actual}."
        ),
        (Some(expected), None) => {
            format!("Requested update for policy with revision id {expected}, but the table {table} has no policy.")
        }
    };
    Err(ApiError::new(ErrorKind::PolicyNotFound, format!("{NOT_FOUND} {problem}")))
}
