//! One end of a copy: a server of the DynamoDB API. Its descriptions and tags may be stale, as those of AWS are.

use std::{cell::Cell, fmt};

use dynamo_dynamodb_client::{
    Client, DynamoDb, Error, Result,
    json::item_bytes,
    retry::Backoff,
    types::{BatchGetItem, DescribeStream, DescribeTable, Scan, TableDescription, UpdateTable},
};
use dynamo_dynamodb_server::Operation;
use serde_json::Value;
use tokio::sync::Mutex;

use super::{TAG, state::Segment};

/// What a consistent read gets for one unit.
pub(super) const UNIT_BYTES: usize = 4096;
/// The most read units of one page of a scan.
const PAGE_UNITS: f64 = 256.0;
/// For how long a description may show the state before a change.
pub(super) const STALE_MS: u64 = 5000;
const STALE_PAUSE_MS: u64 = 500;

/// Which end it is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    /// The copy reads it.
    Source,
    /// The copy writes it.
    Target,
}

impl Role {
    /// The start of its flags.
    pub fn flag(self) -> &'static str {
        match self {
            Self::Source => "--from",
            Self::Target => "--to",
        }
    }
}

impl fmt::Display for Role {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(if *self == Self::Source { "source" } else { "target" })
    }
}

/// The source or the target.
pub struct End {
    role: Role,
    pub(super) client: Client,
    /// AWS gets none of our own parameters. Other servers ignore those that they do not know.
    pub(super) is_aws: bool,
    /// The budget. A read is paid for in advance, by an estimate that is corrected afterwards.
    pub(super) units_per_s: Option<f64>,
    paid_until_ms: Cell<f64>,
    payment: Mutex<()>,
}

/// One segment of a consistent scan.
pub(super) struct Pages {
    request: Scan,
    pub progress: Segment,
    /// With a budget, a page has only as many items as one portion pays for.
    limit: f64,
}

impl Pages {
    pub fn new(table: &str, segments: &[Segment], number: usize) -> Self {
        let request = Scan { return_consumed_capacity: Some("TOTAL"), ..Scan::segment(table, number, segments.len()) };
        Self { request, progress: segments[number].clone(), limit: 1.0 }
    }
}

impl DynamoDb for End {
    type Error = Error;

    async fn call(&self, operation: Operation, parameters: &Value) -> Result<Value> {
        self.client.call(operation, parameters).await.map_err(|error| self.explain(operation.name(), error))
    }
}

impl End {
    /// It uses at most `read_units` in a second.
    pub fn new(role: Role, client: Client, is_aws: bool, read_units: Option<u32>) -> Self {
        Self {
            role,
            client,
            is_aws,
            units_per_s: read_units.map(f64::from),
            paid_until_ms: Cell::new(0.0),
            payment: Mutex::new(()),
        }
    }

    /// Says what has failed at which end. An error of the API keeps its name.
    pub(super) fn explain(&self, what: &str, error: Error) -> Error {
        let explained = |why: &str| format!("{what} fails at the {}: {why}", self.role);
        match error {
            _ if error.is_wrong_key() => {
                error.reword(explained).and(&format!("Name its credentials with {}-profile", self.role.flag()))
            }
            _ if error.is_expired() => error.reword(explained).and("Renew the credentials"),
            Error::Api { name, message } if message.contains("of the table's policy denies it") => {
                let advice = "Use credentials that this policy allows, or take it off the table until the cut";
                Error::Api { name, message: format!("{}. {advice}", explained(&message)) }
            }
            Error::Api { name, message } => Error::Api { name, message: explained(&message) },
            _ => error.reword(explained),
        }
    }

    /// Repeats a check of descriptions until it passes, or has failed for longer than they are stale.
    pub(super) async fn despite_staleness<T>(&self, check: impl AsyncFn() -> Result<T>) -> Result<T> {
        let host = &self.client.host;
        let until_ms = host.now_ms() + STALE_MS;
        loop {
            let may_be_stale = host.now_ms() < until_ms;
            match check().await {
                Err(error) if may_be_stale && !error.is_transient() => host.sleep(STALE_PAUSE_MS).await,
                checked => return checked,
            }
        }
    }

    /// `None` if there is no such table.
    pub(super) async fn find(&self, table: &str) -> Result<Option<TableDescription>> {
        let request = if self.is_aws { DescribeTable::new(table) } else { DescribeTable::with_cluster(table) };
        self.find_table(&request).await
    }

    /// The table with this identity. An empty one matches any table.
    pub(super) async fn describe(&self, table: &str, identity: &str) -> Result<TableDescription> {
        let role = self.role;
        let flag = role.flag();
        let missing = || Error::Usage(format!("the {role} has no table {table}. Check {flag} and {flag}-region"));
        let found = match self.find(table).await? {
            Some(found) => found,
            None if identity.is_empty() => return Err(missing()),
            None => self.despite_staleness(async || self.find(table).await?.ok_or_else(missing)).await?,
        };
        if !identity.is_empty() && found.identity() != identity {
            return Err(Error::Usage(format!(
                "the {role}'s table {table} is not the one that this copy began with. Check {flag}, or begin again \
                 with another --state and --since 0"
            )));
        }
        Ok(found)
    }

    /// Waits until the table takes writes, and its stream records them, if it has one or `needs_stream`.
    pub(super) async fn until_active(&self, table: &str, needs_stream: bool) -> Result<TableDescription> {
        let mut backoff = Backoff::new(&self.client);
        loop {
            if let Some(found) = self.find(table).await?.filter(TableDescription::takes_writes) {
                match found.stream() {
                    Some(stream) if self.is_enabled(stream).await? => return Ok(found),
                    None if !needs_stream && found.view().is_none() => return Ok(found),
                    _ => {}
                }
            }
            let why = format!("the {}'s table {table} or its stream is not active yet", self.role);
            backoff.pause(Error::Unavailable(why), 0).await?;
        }
    }

    pub(super) async fn is_enabled(&self, stream: &str) -> Result<bool> {
        match self.send(&DescribeStream::brief(stream)).await {
            Err(error) if error.is_not_found() => Ok(false),
            response => Ok(response?.stream_description.stream_status == "ENABLED"),
        }
    }

    /// Makes an `UpdateTable` as soon as the table is not busy with another one.
    pub(super) async fn update_table(&self, request: &UpdateTable) -> Result<TableDescription> {
        let mut backoff = Backoff::new(&self.client);
        loop {
            match self.send(request).await {
                Err(error) if error.is("ResourceInUseException") => backoff.pause(error, 0).await?,
                response => return Ok(response?.table_description),
            }
        }
    }

    /// Judges a change. It may be refused because an attempt without a response has made it, or an earlier run.
    pub(super) async fn unless_made<T>(
        &self,
        changed: Result<T>,
        is_made: impl AsyncFn() -> Result<bool>,
    ) -> Result<()> {
        let Err(error) = changed else { return Ok(()) };
        self.despite_staleness(async || if is_made().await? { Ok(()) } else { Err(error.clone()) }).await
    }

    /// The stream may not record yet when this returns.
    pub(super) async fn switch_stream_on(&self, table: &str, view: &str) -> Result<()> {
        let request = UpdateTable::set_stream(table, Some(view));
        let has_stream = async || Ok(self.describe(table, "").await?.view().is_some());
        self.unless_made(self.update_table(&request).await, has_stream).await
    }

    /// The attribute by which its items expire.
    pub(super) async fn ttl(&self, table: &str) -> Result<Option<String>> {
        Ok(self.time_to_live(table).await?.attribute())
    }

    /// The mark of the copy that fills a table.
    pub(super) async fn mark(&self, arn: &str) -> Result<Option<String>> {
        Ok(self.tags(arn).await?.into_iter().find(|tag| tag.key == TAG).map(|tag| tag.value))
    }

    /// The items of the next page. `None` behind the last one.
    pub(super) async fn scan(&self, pages: &mut Pages) -> Result<Option<Vec<Value>>> {
        match &pages.progress {
            Segment::New => {}
            Segment::After(key) => pages.request.exclusive_start_key = Some(key.clone()),
            Segment::Done => return Ok(None),
        }
        let portion = self.portion();
        if portion < PAGE_UNITS {
            pages.request.limit = Some(pages.limit as u64);
        }
        self.pay(portion).await;
        let page = self.send(&pages.request).await?;
        let items = page.items;
        let estimate = items.iter().map(item_bytes).sum::<usize>().div_ceil(UNIT_BYTES);
        let used = units(page.consumed_capacity.capacity_units, estimate);
        self.charge(used - portion);
        pages.limit = (items.len() as f64 * portion / used).clamp(1.0, 1e6).min(8.0 * pages.limit);
        pages.progress = page.last_evaluated_key.map_or(Segment::Done, Segment::After);
        Ok(Some(items))
    }

    /// Those of the items that exist, read consistently.
    pub(super) async fn get(&self, table: &str, keys: &[Value]) -> Result<Vec<Value>> {
        let mut items = Vec::new();
        for keys in keys.chunks(self.portion() as usize) {
            let attempt = async |left: &mut Vec<Value>| {
                let paid = left.len() as f64;
                self.pay(paid).await;
                let mut response = self.client.send(&BatchGetItem::consistent(table, left)).await?;
                let found = response.responses.remove(table).unwrap_or_default();
                let estimate = found.iter().map(|item| item_bytes(item).div_ceil(UNIT_BYTES)).sum();
                let reported = response.consumed_capacity.first().map_or(0.0, |consumed| consumed.capacity_units);
                self.charge(units(reported, estimate) - paid);
                items.extend(found);
                *left = response.unprocessed_keys.remove(table).unwrap_or_default().keys;
                Ok(())
            };
            let read = self.client.until_processed(&mut keys.to_vec(), attempt).await;
            read.map_err(|error| self.explain("BatchGetItem", error))?;
        }
        Ok(items)
    }

    /// What one call should cost at most.
    fn portion(&self) -> f64 {
        self.units_per_s.map_or(PAGE_UNITS, |units| (units / 4.0).clamp(1.0, PAGE_UNITS))
    }

    /// Waits until the budget has room, and charges it. Readers take turns, so a comparison starves no refresh.
    async fn pay(&self, units: f64) {
        let host = &self.client.host;
        let _payment = self.payment.lock().await;
        // Another call may be corrected meanwhile.
        while self.paid_until_ms.get() as u64 > host.now_ms() {
            host.sleep_until(self.paid_until_ms.get() as u64).await;
        }
        self.paid_until_ms.update(|paid_ms| paid_ms.max(host.now_ms() as f64));
        self.charge(units);
    }

    fn charge(&self, units: f64) {
        if let Some(per_s) = self.units_per_s {
            self.paid_until_ms.update(|paid_ms| paid_ms + 1000.0 * units / per_s);
        }
    }
}

/// Emulators report too few units, or none.
fn units(reported: f64, estimate: usize) -> f64 {
    reported.max(estimate.max(1) as f64).min(1e6)
}
