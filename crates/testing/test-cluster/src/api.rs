//! Calls the DynamoDB API without an SDK.

use serde_json::Value;

use crate::{cluster::Cluster, http};

/// Calls the DynamoDB API of node-1 about the table `things`. Returns the response, with its status line.
pub fn call(cluster: &Cluster, operation: &str, mut parameters: Value) -> String {
    if parameters.get("RequestItems").is_none() {
        parameters["TableName"] = "things".into();
    }
    let url = cluster.described()["nodes"][0]["dynamodb"].as_str().unwrap().to_owned();
    call_at(url.strip_prefix("http://").unwrap(), operation, &parameters)
}

/// Calls the DynamoDB API of a node that takes any signature of the right form.
pub fn call_at(address: &str, operation: &str, parameters: &Value) -> String {
    http::post(address, &headers(operation), &parameters.to_string()).unwrap()
}

pub fn headers(operation: &str) -> String {
    let is_of_streams = ["ListStreams", "DescribeStream", "GetShardIterator", "GetRecords"].contains(&operation);
    let service = if is_of_streams { "DynamoDBStreams" } else { "DynamoDB" };
    format!(
        "X-Amz-Target: {service}_20120810.{operation}\r\nX-Amz-Date: 20260101T000000Z\r\nAuthorization: \
         AWS4-HMAC-SHA256 Credential=local/20260101/us-east-1/dynamodb/aws4_request, \
         SignedHeaders=host;x-amz-date;x-amz-target, Signature={:064}\r\n",
        0
    )
}
