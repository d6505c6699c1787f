//! The typed calls. Each user of the API supplies one untyped call, and gets all of these.

use std::borrow::Borrow;

use dynamo_dynamodb_server::Operation;
use serde_json::Value;

use crate::{
    Error,
    types::{
        DescribeContinuousBackups, DescribeTable, DescribeTimeToLive, GetResourcePolicy, ListStreams, ListTables,
        ListTagsOfResource, Recovery, Request, TableDescription, Tag, TimeToLive,
    },
};

/// A way to call one server of the DynamoDB API.
#[allow(async_fn_in_trait, reason = "the futures are Send if those of the implementation are")]
pub trait DynamoDb {
    /// [`Error`], or a wrapper that converts to the errors of the caller's program.
    type Error: From<Error> + Borrow<Error>;

    /// Makes a call with parameters and a result in JSON. The implementation decides whether it repeats the call.
    async fn call(&self, operation: Operation, parameters: &Value) -> Result<Value, Self::Error>;

    /// Makes a typed call.
    async fn send<R: Request>(&self, request: &R) -> Result<R::Response, Self::Error> {
        let call = request.to_call();
        let response = self.call(call.operation, &call.parameters).await?;
        Ok(R::read_response(response)?)
    }

    /// The names of all tables that the caller may see.
    async fn table_names(&self) -> Result<Vec<String>, Self::Error> {
        let mut request = ListTables::default();
        let mut names = Vec::new();
        loop {
            let page = self.send(&request).await?;
            names.extend(page.table_names);
            request.exclusive_start_table_name = page.last_evaluated_table_name;
            if request.exclusive_start_table_name.is_none() {
                return Ok(names);
            }
        }
    }

    /// Fails if there is no such table.
    async fn describe_table(&self, table: &str) -> Result<TableDescription, Self::Error> {
        Ok(self.send(&DescribeTable::new(table)).await?.table)
    }

    /// `None` if there is no such table.
    async fn find_table(&self, request: &DescribeTable) -> Result<Option<TableDescription>, Self::Error> {
        match self.send(request).await {
            Ok(response) => Ok(Some(response.table)),
            Err(error) if Borrow::<Error>::borrow(&error).is_not_found() => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// The table's TTL. One that is being switched on counts as on.
    async fn time_to_live(&self, table: &str) -> Result<TimeToLive, Self::Error> {
        let response = self.send(&DescribeTimeToLive { table_name: table.to_owned() }).await?;
        let ttl = response.time_to_live_description;
        let enabled = matches!(ttl.time_to_live_status.as_str(), "ENABLED" | "ENABLING");
        Ok(TimeToLive { enabled, attribute_name: ttl.attribute_name })
    }

    /// The table's point-in-time recovery. Fails while the table is being restored or deleted.
    async fn recovery(&self, table: &str) -> Result<Recovery, Self::Error> {
        let response = self.send(&DescribeContinuousBackups { table_name: table.to_owned() }).await?;
        let mut recovery = response.continuous_backups_description.point_in_time_recovery_description;
        recovery.point_in_time_recovery_enabled = recovery.point_in_time_recovery_status.as_deref() == Some("ENABLED");
        Ok(recovery)
    }

    /// All tags of the table with this ARN.
    async fn tags(&self, arn: &str) -> Result<Vec<Tag>, Self::Error> {
        let mut request = ListTagsOfResource { resource_arn: arn.to_owned(), next_token: None };
        let mut tags = Vec::new();
        loop {
            let page = self.send(&request).await?;
            tags.extend(page.tags);
            request.next_token = page.next_token;
            if request.next_token.is_none() {
                return Ok(tags);
            }
        }
    }

    /// Adds the TTL and the tags to a description. `DescribeTable` gives neither.
    async fn add_ttl_and_tags(&self, table: &mut TableDescription) -> Result<(), Self::Error> {
        table.time_to_live_specification = Some(self.time_to_live(&table.table_name).await?);
        table.tags = Some(self.tags(&table.table_arn).await?);
        Ok(())
    }

    /// Adds the point-in-time recovery to a description.
    async fn add_recovery(&self, table: &mut TableDescription) -> Result<(), Self::Error> {
        table.point_in_time_recovery_specification = Some(self.recovery(&table.table_name).await?);
        Ok(())
    }

    /// Adds the table's policy to a description, if it has one. An emulator may not know the call.
    async fn add_policy(&self, table: &mut TableDescription) -> Result<(), Self::Error> {
        let is_absent = |error: &Error| error.is("PolicyNotFoundException") || error.is("UnknownOperationException");
        table.resource_policy = match self.send(&GetResourcePolicy { resource_arn: table.table_arn.clone() }).await {
            Err(error) if is_absent(error.borrow()) => None,
            response => response?.policy,
        };
        Ok(())
    }

    /// The ARN of the table's newest stream, which may have ended. Only calls of DynamoDB Streams are made.
    async fn newest_stream(&self, table: &str) -> Result<Option<String>, Self::Error> {
        let mut request = ListStreams { table_name: table.to_owned(), exclusive_start_stream_arn: None };
        let mut newest = None;
        loop {
            // Our clusters list a table's streams from the oldest to the newest.
            let mut page = self.send(&request).await?;
            if let Some(stream) = page.streams.pop() {
                newest = Some(stream.stream_arn);
            }
            request.exclusive_start_stream_arn = page.last_evaluated_stream_arn;
            if request.exclusive_start_stream_arn.is_none() {
                return Ok(newest);
            }
        }
    }
}
