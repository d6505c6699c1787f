//! Calls the DynamoDB API without an SDK.

use serde_json::Value;

use crate::{
    cluster::Cluster,
    http::{self, Response},
};

/// Calls the DynamoDB API of node-1 about the table `things`.
pub fn call(cluster: &Cluster, operation: &str, mut parameters: Value) -> Response {
    if parameters.get("RequestItems").is_none() {
        parameters["TableName"] = "things".into();
    }
    let url = cluster.described()["nodes"][0]["dynamodb"].as_str().unwrap().to_owned();
    call_at(url.strip_prefix("http://").unwrap(), operation, &parameters)
}

/// Calls the DynamoDB API of a node that takes any signature of the right form.
pub fn call_at(address: &str, operation: &str, parameters: &Value) -> Response {
    http::post(address, headers(operation), parameters.to_string()).unwrap()
}

/// The headers of a call, with a signature of the right form.
pub fn headers(operation: &str) -> Vec<(&'static str, String)> {
    let is_of_streams = ["ListStreams", "DescribeStream", "GetShardIterator", "GetRecords"].contains(&operation);
    let service = if is_of_streams { "DynamoDBStreams" } else { "DynamoDB" };
    let authorization = format!(
        "AWS4-HMAC-SHA256 Credential=local/20260101/us-east-1/dynamodb/aws4_request, \
         SignedHeaders=host;x-amz-date;x-amz-target, Signature={:064}",
        0
    );
    vec![
        ("x-amz-target", format!("{service}_20120810.{operation}")),
        ("x-amz-date", "20260101T000000Z".to_owned()),
        ("authorization", authorization),
    ]
}
