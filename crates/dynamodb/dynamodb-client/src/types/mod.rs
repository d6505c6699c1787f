//! The requests and responses that we use, with the API's own names. Each has only the members that we read or send.
//!
//! States and kinds are strings, because a server may add new ones. Items and stream records stay JSON.
#![allow(missing_docs, reason = "the API's reference describes its members; only ours have a comment")]

/// Says which operation a request is for, and what its response is. The request has the operation's name.
macro_rules! request {
    ($name:ident -> $response:ty) => {
        impl $crate::types::Request for $name {
            const OPERATION: ::dynamo_dynamodb_server::Operation = ::dynamo_dynamodb_server::Operation::$name;
            type Response = $response;
        }
    };
}

mod description;
mod items;
mod scan;
mod settings;
mod streams;
mod tables;

use dynamo_dynamodb_server::Operation;
pub use dynamo_dynamodb_server::table_status;
use serde::{Serialize, de::DeserializeOwned};
use serde_json::Value;

pub use self::{description::*, items::*, scan::*, settings::*, streams::*, tables::*};
use crate::{Error, Result};

/// The parameters of one operation.
pub trait Request: Serialize {
    const OPERATION: Operation;
    type Response: DeserializeOwned;

    /// The request as JSON, without the members that are `None`.
    fn to_call(&self) -> Call {
        let mut parameters = serde_json::to_value(self).expect("a request is plain data");
        remove_nulls(&mut parameters);
        Call { operation: Self::OPERATION, parameters }
    }

    /// Fails if a member that we know has another type.
    fn read_response(response: Value) -> Result<Self::Response> {
        read(response).map_err(|why| unreadable(Self::OPERATION, &why))
    }
}

/// Any request, for a plan with requests of several types.
#[derive(Debug, Clone, PartialEq)]
pub struct Call {
    pub operation: Operation,
    pub parameters: Value,
}

/// Reads the members of a response that are left after its items were moved out.
fn read_rest<R: Request>(response: Value) -> Result<R::Response> {
    read(response).map_err(|why| unreadable(R::OPERATION, &why))
}

/// Some emulators write null for a member that AWS leaves out.
fn read<T: DeserializeOwned>(mut json: Value) -> serde_json::Result<T> {
    remove_nulls(&mut json);
    serde_json::from_value(json)
}

fn unreadable(operation: Operation, why: &serde_json::Error) -> Error {
    let why = why.to_string();
    Error::Usage(format!("the answer to {} can't be read: {}", operation.name(), dynamo_text::escape_controls(&why)))
}

fn remove_nulls(json: &mut Value) {
    match json {
        Value::Object(members) => {
            members.retain(|_, member| !member.is_null());
            members.values_mut().for_each(remove_nulls);
        }
        Value::Array(elements) => elements.iter_mut().for_each(remove_nulls),
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn unknown_and_null_members_are_ignored_and_one_of_another_type_is_an_error() {
        let table = json!({ "TableName": "t", "Replicas": null, "Future": { "a": 1 }, "ItemCount": 7 });
        let read = DescribeTable::read_response(json!({ "Table": table, "More": [] })).unwrap().table;
        assert_eq!((read.name(), read.item_count, read.is_global()), ("t", 7, false));
        assert_eq!(read.to_json()["Future"], json!({ "a": 1 }));

        let error = DescribeTable::read_response(json!({ "Table": { "KeySchema": "id" } })).unwrap_err();
        assert!(error.to_string().starts_with("the answer to DescribeTable can't be read"), "{error}");
    }

    #[test]
    fn the_identity_of_a_table_is_the_text_that_copies_have_stored() {
        for (created, identity) in [(json!(1800000000.25), "id 1800000000.25"), (json!(18), "id 18")] {
            let table = TableDescription::from_json(json!({ "TableId": "id", "CreationDateTime": created }));
            assert_eq!(table.unwrap().identity(), identity);
        }
        assert_eq!(TableDescription::default().identity(), " null");
    }

    #[test]
    fn a_request_has_only_the_members_that_are_set() {
        assert_eq!(DescribeTable::new("t").to_call().parameters, json!({ "TableName": "t" }));
        assert_eq!(
            UpdateTable::set_stream("t", None).to_call().parameters,
            json!({ "TableName": "t", "StreamSpecification": { "StreamEnabled": false } })
        );
    }
}
