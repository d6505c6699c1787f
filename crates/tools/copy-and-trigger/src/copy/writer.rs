//! The one way by which a copy writes items to its target.
//!
//! It writes only while it has lately seen its tag there, so a copy that was replaced or suspended does no harm. A
//! write without a response may arrive after a newer one. So its keys are *rechecked*: refreshed once more, later.

use std::cell::{Cell, RefCell};

use dynamo_dynamodb_client::{Result, Rule, retry::Backoff};
use serde_json::{Value, json};
use tokio::sync::Mutex;

use super::{
    Goal, QUIET_MS, Run, TableCopy, definition,
    items::ItemKey,
    state::{KeySpace, SpaceKind, TableState},
};

/// A write begins at most this long after the copy has asked for its tag.
pub(super) const TAG_MS: u64 = 5000;
/// How long after a write without a response its keys are rechecked.
const RECHECK_MS: u64 = 30_000;
/// The keys that a killed run was writing are among so many that the next one refreshes first.
const INHERITED_KEYS: usize = 4000;

pub(super) struct Writer<'a> {
    rechecks: KeySpace<'a>,
    /// When these keys are due. `None` if there are none.
    recheck_ms: Cell<Option<u64>>,
    inherited_keys: Cell<usize>,
    /// When it has last asked for the tag. This is by the wall clock, which also runs while the machine sleeps.
    tag_seen_ms: Mutex<u64>,
    /// Once this is set, no write begins.
    pub is_halted: Cell<bool>,
    pub in_flight: Cell<usize>,
}

impl<'a> Writer<'a> {
    pub fn new(run: &'a Run, table: &str, state: &TableState, is_resumed: bool) -> Self {
        let left_ms = RECHECK_MS.saturating_sub(run.host.wall_ms().saturating_sub(state.lost_write_ms));
        // The application waits for a cut, and the run before it has usually ended its writes.
        let wait_ms = if run.settings.goal == Goal::Finish { left_ms.max(QUIET_MS) } else { RECHECK_MS };
        Self {
            rechecks: KeySpace::new(&*run.folder, SpaceKind::Rechecks, table),
            recheck_ms: Cell::new(is_resumed.then_some(run.began_ms + wait_ms)),
            inherited_keys: Cell::new(if is_resumed { INHERITED_KEYS } else { 0 }),
            tag_seen_ms: Mutex::new(0),
            is_halted: Cell::new(false),
            in_flight: Cell::new(0),
        }
    }

    pub fn awaits_recheck(&self) -> bool {
        self.recheck_ms.get().is_some()
    }

    /// Notes the first keys of a resumed run for a recheck. The run before may still have writes of them on the way.
    pub fn before_refresh(&self, keys: &[ItemKey]) -> Result<()> {
        for key in keys.iter().take(self.inherited_keys.get()) {
            self.rechecks.put(&key.bytes, &key.json_bytes())?;
            self.inherited_keys.update(|left| left - 1);
        }
        Ok(())
    }
}

/// Lets the keys wait for their refresh, if their recheck is due.
pub(super) fn queue_rechecks(table: &TableCopy<'_>) -> Result<()> {
    let TableCopy { writer, run, queue, .. } = table;
    if writer.recheck_ms.get().is_none_or(|due_ms| run.host.now_ms() < due_ms) {
        return Ok(());
    }
    let mut after = Vec::new();
    while let page @ [.., last] = &writer.rechecks.page(&after, INHERITED_KEYS)?[..] {
        after.clone_from(&last.key);
        if run.host.keeps(Rule::LostWriteIsAwaited) {
            for entry in page {
                queue.add(&ItemKey::decode(&entry.key, &entry.value)?)?;
                writer.rechecks.remove(&entry.key)?;
            }
        }
    }
    writer.recheck_ms.set(None);
    writer.inherited_keys.set(0);
    Ok(())
}

/// The item or the key of a request.
fn item_or_key(request: &Value) -> &Value {
    request["PutRequest"].get("Item").unwrap_or(&request["DeleteRequest"]["Key"])
}

/// Notes the key of a write without a response for its recheck.
fn on_lost(table: &TableCopy<'_>, request: &Value) -> Result<()> {
    let TableCopy { writer, run, .. } = table;
    let key = table.items.key(item_or_key(request))?;
    writer.recheck_ms.set(Some(run.host.now_ms() + RECHECK_MS));
    table.state.borrow_mut().lost_write_ms = run.host.wall_ms();
    table.changes.update(|changes| changes + 1);
    writer.rechecks.put(&key.bytes, &key.json_bytes())
}

/// Writes a batch, once the copy has lately seen its tag at the target.
async fn send(table: &TableCopy<'_>, requests: &mut Vec<Value>, parameters: Value) -> Result<()> {
    let TableCopy { writer, run, .. } = table;
    let mut seen_ms = writer.tag_seen_ms.lock().await;
    if run.host.wall_ms().abs_diff(*seen_ms) > TAG_MS {
        let requested_ms = run.host.wall_ms();
        run.target.despite_staleness(async || table.check_tag().await).await?;
        *seen_ms = requested_ms;
    }
    drop(seen_ms);
    run.host.until(|| !writer.is_halted.get()).await;

    let noted = RefCell::new(Ok(()));
    let note = |request: &Value| {
        if let Err(error) = on_lost(table, request) {
            *noted.borrow_mut() = Err(error);
        }
    };
    writer.in_flight.update(|count| count + 1);
    let written = run.target.client.write(&table.target, requests, parameters, &note).await;
    writer.in_flight.update(|count| count - 1);
    noted.into_inner().and(written)
}

/// Makes the requests of one batch.
pub(super) async fn write(table: &TableCopy<'_>, mut requests: Vec<Value>) -> Result<()> {
    let target = &table.run.target;
    let mut written = send(table, &mut requests, json!({})).await;
    let is_invalid = |written: &Result<()>| written.as_ref().is_err_and(|error| error.is("ValidationException"));
    // An item may be older than an index that it does not fit. Our clusters take it if they are told so.
    if is_invalid(&written) && !target.is_aws {
        written = send(table, &mut requests, json!({ "AllowIndexKeyViolations": true })).await;
    }
    if !is_invalid(&written) {
        return written.map_err(|error| target.explain("BatchWriteItem", error));
    }
    // The refusal does not say which item is the cause.
    for request in requests {
        Box::pin(write_alone(table, request)).await?;
    }
    Ok(())
}

/// Writes one request of a batch that the target has refused.
async fn write_alone(table: &TableCopy<'_>, request: Value) -> Result<()> {
    let target = &table.run.target;
    let item = item_or_key(&request);
    let mut backoff = Backoff::new(&target.client);
    loop {
        let written = send(table, &mut vec![request.clone()], json!({})).await;
        let error = match written.map_err(|error| target.explain("BatchWriteItem", error)) {
            Err(error) if error.is("ValidationException") => error,
            written => return written,
        };
        let error = error.and(&format!("Correct or delete the item {} in the source", table.items.show_key(item)));
        if !definition::delete_unfit_index(table, item).await? {
            return Err(error);
        }
        backoff.pause(error, 0).await?;
    }
}
