//! The entry point: runs a call, and runs it again if it has used an outdated definition of a table.
//!
//! A listener has already checked the signature and admitted the call. The operations get a [`Context`], through which
//! they find tables, check rights, and report what they have used.

use std::sync::Arc;

use bytes::Bytes;
use dynamo_admission::{Demand, Direction, Rights, Usage};
use dynamo_item::TableId;
use dynamo_table_layer::indexes::OwnWrites;
use futures_util::{FutureExt, future::BoxFuture};
use parking_lot::Mutex;
use serde::de::DeserializeOwned;

use crate::{
    Backend, DEFAULT_ACCOUNT, LimitKind, Meter, Operation,
    access::ItemAccess,
    arn::{self, ArnScope},
    attempt::CallAttempt,
    definition::{Catalog, Database, Table},
    error::{ApiError, ErrorKind, Result},
    fields, items,
    limits::{Need, WRITE_UNIT_BYTES},
    parameters,
    program::Touch,
    recovery, regions, streams, tables,
};

/// How long a read waits for the delivery of logs, if all reads do. Only a node in trouble needs this long.
const DELIVERY_MS: u64 = 60_000;

/// The tag that puts the calls about a table's items into the audit log: `writes`, or `all`.
pub(crate) const AUDIT_TAG: &str = "dynamo:audit";

/// One node's DynamoDB API.
#[derive(Default)]
pub struct Api {
    /// What it runs its calls on.
    pub database: Arc<Database>,
    /// What the cluster's owner has declared.
    pub declared: Declarations,
    /// See [`Context::delivery_ms`].
    delivery_ms: Option<u64>,
}

/// What a node can't find out about its cluster by itself.
pub struct Declarations {
    /// The account in ARNs.
    pub account: String,
    /// Whether the volumes are encrypted. Otherwise no table can ask for encryption.
    pub volumes_encrypted: bool,
    /// Whether the cluster stands in for AWS in tests, and so accepts the name of a KMS key that it does not use.
    pub accept_kms_keys: bool,
}

impl Default for Declarations {
    fn default() -> Self {
        Self { account: DEFAULT_ACCOUNT.to_owned(), volumes_encrypted: false, accept_kms_keys: false }
    }
}

/// An admitted request.
pub struct Call<'a> {
    /// What to do.
    pub operation: Operation,
    /// The parameters, as JSON.
    pub body: Bytes,
    /// The rights of the caller.
    pub rights: &'a Rights,
    /// Counts the units, if the call may meet a limit.
    pub meter: Option<&'a dyn Meter>,
    /// What the listener knows about the call besides its body.
    pub setting: &'a CallEnvironment<'a>,
}

/// What a listener knows about a call from its headers and from the node's configuration.
pub struct CallEnvironment<'a> {
    /// The region for which the client has signed. It appears in ARNs.
    pub region: &'a str,
    /// Whether the call may be meant for another region of its table: the region is from a signature, and the call
    /// lacks [`NO_RELAY_HEADER`](regions::NO_RELAY_HEADER).
    pub may_relay: bool,
    /// The `Host` header, for `DescribeEndpoints`.
    pub host: &'a str,
    /// Whether `CreateTable` drops the definitions of attributes that are no key, instead of refusing them.
    pub allow_unused_attributes: bool,
    /// Set if the client may repeat the call.
    pub attempt: Option<CallAttempt>,
    /// [`Backend::now_ms`] when the call reached the node, if it may have waited since then.
    pub arrived_ms: Option<u64>,
}

impl<'a> CallEnvironment<'a> {
    /// For a call that does not come over HTTP.
    pub fn of_region(region: &'a str) -> Self {
        Self { region, may_relay: false, host: "", allow_unused_attributes: false, attempt: None, arrived_ms: None }
    }
}

/// The result of a call.
#[derive(Debug)]
pub struct CallOutcome {
    /// The response as JSON, or the error. Pass a long response through [`whole_json`](crate::whole_json).
    pub result: Result<Bytes, ApiError>,
    /// The existing tables that the call has used.
    pub tables: Vec<Arc<str>>,
    /// What limits, metrics and the audit log need to know.
    pub report: Report,
}

/// What a call has done, besides answering. Of a call that ran twice, it has the second run.
#[derive(Debug, Default)]
pub struct Report {
    /// The capacity units that it has used. A write whose condition failed has used some, too.
    pub usage: Vec<Usage>,
    /// A table for which a limit has refused the call, or a part of a batch.
    pub exceeded: Option<(Arc<str>, LimitKind)>,
    /// A table to which the caller lacks a right.
    pub denied: Option<String>,
    /// The action that was refused, and the reason.
    pub denial: String,
    /// The tables that it has tried to create or change, or whose backups it has. They need not exist.
    pub managed: Vec<String>,
    /// Whether it is about the items of a table whose tag asks for an audit.
    pub is_audited: bool,
    /// The error of a part that has failed, in a batch that has succeeded. A denial goes before other errors.
    pub failed_part: Option<&'static str>,
    /// Set for a `Query`, a `Scan` and a `SELECT` of a range.
    pub page: Option<PageReport>,
    /// The least units of the writes that it has tried.
    attempted: Vec<Usage>,
}

/// What a call has done for its page.
#[derive(Debug, Clone, Default)]
pub struct PageReport {
    /// The name of the index that it has read, local or global.
    pub index: Option<Bytes>,
    /// The items before the filter. `None` if the call has failed.
    pub scanned: Option<usize>,
    /// The time for which the items have kept a thread busy, if the call has a filter.
    pub filter_ms: u64,
}

impl CallOutcome {
    /// Of a call that was not begun.
    pub fn refused(error: ApiError) -> Self {
        Self { result: Err(error), tables: Vec::new(), report: Report::default() }
    }
}

impl Api {
    /// With `delivers_before_reads`, global indexes and streams show each acknowledged write at once. Each read of
    /// them then asks all partitions first.
    pub fn new(database: Arc<Database>, delivers_before_reads: bool) -> Self {
        Self { database, declared: Declarations::default(), delivery_ms: delivers_before_reads.then_some(DELIVERY_MS) }
    }

    /// Runs a call. Dropping the future is safe, but a write may still happen.
    pub fn call<'a>(&'a self, backend: &'a dyn Backend, call: Call<'a>) -> BoxFuture<'a, CallOutcome> {
        Box::pin(async move {
            let mut context = Context {
                backend,
                catalog: &self.database.catalog,
                own_writes: &self.database.own_writes,
                declared: &self.declared,
                delivery_ms: self.delivery_ms,
                arrived_ms: call.setting.arrived_ms.unwrap_or_else(|| backend.now_ms()),
                call,
                used_tables: Vec::new(),
                report: Mutex::default(),
                cached: Vec::new(),
            };
            let mut result = context.run().await;
            if let Err(error) = &result
                && error.may_be_outdated()
            {
                let is_not_found = error.kind == ErrorKind::NotFound;
                match context.refresh().boxed().await {
                    Ok(true) => result = context.run().await,
                    // The table may have been created again, so "not found" could be wrong.
                    Err(error) if is_not_found => result = Err(error),
                    Ok(false) | Err(_) => {}
                }
            }

            let mut report = context.report.into_inner();
            if result.as_ref().is_err_and(ApiError::has_used_units) && report.usage.is_empty() {
                report.usage = std::mem::take(&mut report.attempted);
            }
            CallOutcome { result, tables: context.used_tables, report }
        })
    }
}

/// A running call.
pub(crate) struct Context<'a> {
    pub backend: &'a dyn Backend,
    pub catalog: &'a Catalog,
    pub own_writes: &'a OwnWrites,
    pub declared: &'a Declarations,
    /// Set if each read of a global index or a stream first delivers the logs, for at most this long.
    pub delivery_ms: Option<u64>,
    pub call: Call<'a>,
    /// When the call reached the node. A transaction's token has to be valid only then.
    pub arrived_ms: u64,
    /// See [`CallOutcome::tables`].
    pub used_tables: Vec<Arc<str>>,
    pub report: Mutex<Report>,
    /// The definitions that came from the cache.
    cached: Vec<Arc<Table>>,
}

impl<'a> Context<'a> {
    /// Runs the call from its start. Each operation is boxed, so that a call's future is only as large as its own one.
    fn run(&mut self) -> BoxFuture<'_, Result<Bytes>> {
        self.used_tables.clear();
        *self.report.get_mut() = Report::default();
        match self.call.operation {
            Operation::GetItem => items::get(self).boxed(),
            Operation::PutItem | Operation::UpdateItem | Operation::DeleteItem => items::write(self).boxed(),
            Operation::Query => items::query(self).boxed(),
            Operation::Scan => items::scan(self).boxed(),
            Operation::BatchGetItem => items::batch_get(self).boxed(),
            Operation::BatchWriteItem => items::batch_write(self).boxed(),
            Operation::TransactGetItems => items::transact_get(self).boxed(),
            Operation::TransactWriteItems => items::transact_write(self).boxed(),
            Operation::ExecuteStatement => items::execute(self).boxed(),
            Operation::BatchExecuteStatement => items::execute_batch(self).boxed(),
            Operation::ExecuteTransaction => items::execute_transaction(self).boxed(),
            _ => self.run_other().boxed(),
        }
    }

    /// Runs a call that is not about items. Its body is small, so each check reads it by itself.
    async fn run_other(&mut self) -> Result<Bytes> {
        let operation = self.call.operation;
        fields::check(operation, &self.call.body)?;
        arn::check_accounts(&self.call.body, &self.declared.account)?;
        if operation.is_of_streams() {
            return streams::run(self).boxed().await;
        }
        match regions::relay::run(self).await? {
            Some(response) => Ok(response),
            None if operation.is_of_recovery() => recovery::run(self).await,
            None => tables::run(self).await,
        }
    }

    /// The parameters of a call about items.
    pub fn input<T: DeserializeOwned>(&self) -> Result<T> {
        fields::parse(self.call.operation, &self.call.body)
    }

    pub fn arn_scope(&self) -> ArnScope<'a> {
        ArnScope { region: self.call.setting.region, account: &self.declared.account }
    }

    /// The table for a call about items, by its name or ARN. Each of the call's `accesses` to it must be allowed.
    pub async fn table<'b>(
        &mut self,
        name: Option<&str>,
        accesses: impl IntoIterator<Item = ItemAccess<'b>>,
    ) -> Result<Arc<Table>> {
        arn::check_account(name.unwrap_or_default(), &self.declared.account)?;
        let name = parameters::table_name(name)?;
        let table = match self.catalog.cached(name, self.backend.now_ms()) {
            Some(table) => {
                if !self.cached.iter().any(|known| known.name == table.name) {
                    self.cached.push(table.clone());
                }
                Some(table)
            }
            None => self.catalog.read(self.backend, name).await?.filter(|table| !table.definition.deleting),
        };

        // Before "not found", so that a caller without rights does not learn which tables exist.
        let mut is_write = false;
        for access in accesses {
            self.authorize_items(name, table.as_deref(), &access)?;
            is_write |= access.is_write();
        }
        let table = table.ok_or_else(ApiError::not_found)?;

        if !self.used_tables.contains(&table.name) {
            self.used_tables.push(table.name.clone());
        }
        self.note_access(&table, is_write);
        recovery::check_restored(&table)?;
        regions::check_open(&table)?;
        Ok(table)
    }

    /// Notes whether the table wants this access to its items in the audit log. Any other value of the tag means `all`.
    pub fn note_access(&self, table: &Table, is_write: bool) {
        let tag = table.definition.tags.get(AUDIT_TAG).map(String::as_str);
        if tag.is_some_and(|tag| tag != "writes" || is_write) {
            self.report.lock().is_audited = true;
        }
    }

    /// Notes the units that the call uses even if it fails.
    pub fn note_attempt(&self, needs: &[Need<'_>]) {
        let mut report = self.report.lock();
        for &Need { table, direction, demand, .. } in needs {
            if let (Direction::Write, Demand::Item(halves)) = (direction, demand) {
                report.attempted.push(Usage { table: table.name.clone(), index: None, direction, halves });
            }
        }
    }

    /// Notes the halves of units that the call has used of a table, or of the global index with this number.
    pub fn charge(&self, table: &Table, global: Option<usize>, direction: Direction, halves: u32) {
        let index = global.map(|number| table.definition.global_indexes[number].name.as_str().into());
        self.report.lock().usage.push(Usage { table: table.name.clone(), index, direction, halves });
    }

    /// Charges a write that has reached its item and has failed: what it brought, or what it found if that is larger.
    pub fn charge_failed(&self, table: &Table, size: usize, error: Option<&ApiError>) {
        let brought_units = size.div_ceil(WRITE_UNIT_BYTES).max(1) as u32;
        let found_units = error.map_or(0, |error| error.item_units);
        self.charge(table, None, Direction::Write, 2 * brought_units.max(found_units));
    }

    /// Remembers what a write to a partition has changed in the table's global indexes.
    pub fn note_touches(&self, table: &Table, partition: u16, touches: Vec<Touch>) {
        for (number, key_hash) in touches {
            if let Some(id) = table.definition.global_indexes.get(usize::from(number)).and_then(|index| index.serving) {
                self.own_writes.note(TableId(id), key_hash, partition, self.backend.now_ms());
            }
        }
    }

    /// Reads the definitions again that came from the cache. Returns whether one of them has changed.
    pub async fn refresh(&mut self) -> Result<bool> {
        let mut outdated = false;
        for old in std::mem::take(&mut self.cached) {
            let new = self.catalog.read(self.backend, &old.name).await?;
            outdated |= new.is_none_or(|new| new.id != old.id || new.version != old.version);
        }
        Ok(outdated)
    }
}
