//! Gives the client of the DynamoDB API, copies and triggers what they lack: the clocks, the terminal, HTTP and the
//! folder of `--state`.

mod folder;
mod handler;
mod keys;

use std::{rc::Rc, sync::LazyLock, time::Duration};

use dynamo_dynamodb_client::{
    Client, Error,
    host::{Host, HttpResponse, LocalBoxFuture, Transport},
};
use dynamo_dynamodb_server::Operation;
use jiff::Timestamp;
use serde_json::Value;
use tokio::time::Instant;

pub use self::{folder::StateFolder, handler::HttpFunction};
use crate::{
    failure::Failure,
    progress::Progress,
    tables::api::{Api, CallError, TIMEOUT},
};

/// A monotonic clock, which starts at its first reading.
pub fn now_ms() -> u64 {
    static BEGAN: LazyLock<Instant> = LazyLock::new(Instant::now);
    BEGAN.elapsed().as_millis() as u64
}

/// The time by this machine's clock.
pub fn wall_ms() -> u64 {
    u64::try_from(Timestamp::now().as_millisecond()).unwrap_or_default()
}

pub fn failure(error: Error) -> Failure {
    CallError(error).into()
}

/// This process.
pub struct Process {
    /// Without it, each line gets the time, as in a log.
    progress: Option<Progress>,
}

impl Process {
    pub fn of_command(progress: &Progress) -> Rc<Self> {
        Rc::new(Self { progress: Some(progress.clone()) })
    }

    pub fn of_server() -> Rc<Self> {
        Rc::new(Self { progress: None })
    }
}

impl Host for Process {
    fn now_ms(&self) -> u64 {
        now_ms()
    }

    fn wall_ms(&self) -> u64 {
        wall_ms()
    }

    fn sleep(&self, ms: u64) -> LocalBoxFuture<'_, ()> {
        match ms {
            0 => Box::pin(tokio::task::yield_now()),
            _ => Box::pin(tokio::time::sleep(Duration::from_millis(ms))),
        }
    }

    fn random(&self) -> u64 {
        rand::random()
    }

    fn tell(&self, line: &str) {
        match &self.progress {
            Some(progress) => progress.note(line),
            None => dynamo_output::errln!("{:.0} {line}", Timestamp::now()),
        }
    }

    fn waiting(&self, why: &str) {
        match &self.progress {
            Some(progress) => progress.waiting(why),
            None => self.tell(why),
        }
    }
}

/// The way to a server of the DynamoDB API.
pub struct HttpTransport {
    pub tables: Api,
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
