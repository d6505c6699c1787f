//! One page of a parallel scan.

use dynamo_dynamodb_server::Operation;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{Request, items::take_items, read_rest};
use crate::Result;

#[derive(Debug, Clone, Default, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct Scan {
    pub table_name: String,
    pub consistent_read: bool,
    pub segment: usize,
    pub total_segments: usize,
    pub exclusive_start_key: Option<Value>,
    pub limit: Option<u64>,
    pub attributes_to_get: Option<Vec<String>>,
    pub return_consumed_capacity: Option<&'static str>,
}

impl Scan {
    /// The first page of one segment, read consistently.
    pub fn segment(table: &str, segment: usize, total_segments: usize) -> Self {
        Self { table_name: table.to_owned(), consistent_read: true, segment, total_segments, ..Self::default() }
    }
}

impl Request for Scan {
    const OPERATION: Operation = Operation::Scan;
    type Response = ScanPage;

    /// Moves the items out of the response, because serde would build each of them again.
    fn read_response(mut response: Value) -> Result<ScanPage> {
        let items = take_items(&mut response);
        Ok(ScanPage { items, ..read_rest::<Self>(response)? })
    }
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct ScanPage {
    pub items: Vec<Value>,
    /// `None` on the segment's last page.
    pub last_evaluated_key: Option<Value>,
    pub consumed_capacity: ConsumedCapacity,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct ConsumedCapacity {
    pub capacity_units: f64,
}
