//! Reads the body of a response. It may be a result, an error of the API, or something that a proxy has made.

use dynamo_dynamodb_server::Operation;
use serde_json::{Value, json};

use crate::{Error, Result, host::HttpResponse};

/// The JSON of a response, which may be an error of the API. `server` names its sender in messages.
pub fn parse(operation: Operation, response: &HttpResponse, server: &str) -> Result<Value> {
    let status = response.status;
    let is_success = (200..300).contains(&status);
    let body = response.body.trim_ascii();
    if is_success && body.is_empty() && matches!(operation, Operation::TagResource | Operation::UntagResource) {
        return Ok(json!({}));
    }
    let response: Value = serde_json::from_slice(body).unwrap_or_default();
    let is_of_api = response.is_object() && response.get("error").is_none();
    if is_of_api && (response["__type"].is_string() || is_success && has_content(operation, &response)) {
        return Ok(response);
    }
    let is_cut_short = is_of_api || response.is_null() && matches!(body, [] | [b'{', ..]);
    let message = format!("{server} answers with the status {status}");
    Err(match status {
        429 => Error::Api { name: "ThrottlingException".to_owned(), message },
        408 | 500.. => Error::Unavailable(message),
        _ if is_success && is_cut_short => Error::Unavailable(format!("{server} gives an incomplete answer")),
        _ => Error::Usage(format!("{server} is no DynamoDB API: check the endpoint")),
    })
}

/// Without its content, a response would look like the end of a table or a shard, or like missing items.
fn has_content(operation: Operation, response: &Value) -> bool {
    let has = |member: &str| !response[member].is_null();
    match operation {
        Operation::Scan | Operation::Query => has("Items") || has("Count"),
        Operation::BatchGetItem => has("Responses"),
        Operation::DescribeTable => has("Table"),
        Operation::DescribeTimeToLive => has("TimeToLiveDescription"),
        Operation::DescribeContinuousBackups => has("ContinuousBackupsDescription"),
        Operation::DescribeStream => has("StreamDescription"),
        Operation::GetShardIterator => has("ShardIterator"),
        Operation::GetRecords => has("Records"),
        _ => true,
    }
}

/// Turns a response that is an error of the API into [`Error::Api`].
pub fn success(response: Value) -> Result<Value> {
    let Some(kind) = response["__type"].as_str() else { return Ok(response) };
    let name = kind.rsplit('#').next().unwrap_or(kind);
    let message = response["message"].as_str().or(response["Message"].as_str()).unwrap_or(name);
    Err(Error::Api { name: name.to_owned(), message: message.to_owned() })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(operation: Operation, status: u16, body: &'static str) -> Result<Value> {
        success(parse(operation, &HttpResponse { status, body: body.into() }, "it")?)
    }

    #[test]
    fn only_the_calls_about_tags_succeed_without_content() {
        assert_eq!(read(Operation::TagResource, 200, ""), Ok(json!({})));
        assert_eq!(read(Operation::UntagResource, 200, "\n"), Ok(json!({})));
        for operation in [Operation::Scan, Operation::BatchGetItem, Operation::GetRecords, Operation::GetShardIterator]
        {
            for body in ["", "{}", r#"{"Records": [{"#] {
                assert!(read(operation, 200, body).unwrap_err().is_transient(), "{operation:?} {body}");
            }
        }
        assert!(read(Operation::BatchWriteItem, 200, "").unwrap_err().is_unsure());
        assert!(!read(Operation::TagResource, 404, "").unwrap_err().is_transient());
        assert!(!read(Operation::Scan, 200, "<html>").unwrap_err().is_transient());
    }

    #[test]
    fn a_conflict_between_regions_is_repeated() {
        let error = read(Operation::BatchWriteItem, 400, r#"{"__type": "a#ReplicatedWriteConflictException"}"#);
        assert!(error.is_err_and(|error| error.is_transient() && !error.is_unsure()));
    }
}
