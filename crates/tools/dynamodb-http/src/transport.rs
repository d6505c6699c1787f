//! Builds the typed [`Client`] on top of an [`Api`]. The client repeats calls, so the transport makes each one once.

use std::time::Duration;

use dynamo_dynamodb_client::{
    Client, Error,
    host::{HttpResponse, LocalBoxFuture, Transport},
};
use dynamo_dynamodb_server::Operation;
use dynamo_terminal::progress::Progress;
use serde_json::Value;

use crate::{Api, Process, TIMEOUT};

/// The way to a server of the DynamoDB API.
pub struct HttpTransport {
    /// For tables and items.
    pub tables: Api,
    /// For DynamoDB Streams.
    pub streams: Api,
    /// How long it waits for one response. The next call then goes to another node.
    pub attempt: Duration,
}

impl Transport for HttpTransport {
    fn send<'a>(
        &'a self,
        operation: Operation,
        parameters: &'a Value,
    ) -> LocalBoxFuture<'a, Result<HttpResponse, Error>> {
        let api = if operation.is_of_streams() { &self.streams } else { &self.tables };
        Box::pin(api.exchange_within(self.attempt, operation, parameters))
    }

    fn can_renew(&self) -> bool {
        self.tables.can_renew()
    }
}

/// A client of our own cluster, for a command whose user waits.
pub fn client(api: &Api, progress: &Progress) -> Client {
    let transport = HttpTransport { tables: api.clone(), streams: api.clone(), attempt: TIMEOUT };
    client_with(Box::new(transport), progress)
}

/// The same over any transport.
pub fn client_with(transport: Box<dyn Transport>, progress: &Progress) -> Client {
    let host = Process::of_command(progress);
    let progress = progress.clone();
    let on_wait = Box::new(move |why: &str| progress.waiting(why));
    Client { host, transport, timeout_ms: TIMEOUT.as_millis() as u64, on_wait }
}
