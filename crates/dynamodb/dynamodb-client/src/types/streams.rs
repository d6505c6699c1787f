//! The operations of DynamoDB Streams that list streams and shards. [`crate::stream`] reads the records.

use serde::{Deserialize, Serialize};
use serde_json::Value;

#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct ListStreams {
    pub table_name: String,
    pub exclusive_start_stream_arn: Option<String>,
}

request!(ListStreams -> ListStreamsResponse);

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct ListStreamsResponse {
    pub streams: Vec<ListedStream>,
    pub last_evaluated_stream_arn: Option<String>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct ListedStream {
    pub stream_arn: String,
}

#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct DescribeStream {
    pub stream_arn: String,
    pub limit: Option<u32>,
    pub exclusive_start_shard_id: Option<String>,
    /// Ours: asks for [`StreamDescription::watermark`]. Do not send it to AWS.
    pub return_watermark: Option<bool>,
}

request!(DescribeStream -> DescribeStreamResponse);

impl DescribeStream {
    /// For a caller that needs no shards.
    pub fn brief(stream: &str) -> Self {
        Self { stream_arn: stream.to_owned(), limit: Some(1), ..Self::default() }
    }
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct DescribeStreamResponse {
    pub stream_description: StreamDescription,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct StreamDescription {
    pub stream_status: String,
    /// As a `Bookmark` takes them.
    pub shards: Vec<Value>,
    pub last_evaluated_shard_id: Option<String>,
    /// Ours: the records of all acknowledged writes lie in front of this. Only an enabled stream has one.
    pub watermark: Option<String>,
}
