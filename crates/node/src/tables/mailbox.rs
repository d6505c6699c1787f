//! Carries the work of tables between the runtime and an applying thread of the store, many pieces at a time.
//!
//! A thread that is woken for the first piece of a burst takes only that one, and pays a sync or a write to a socket
//! for it. So the applying thread posts the results of a whole batch, and a task gives them to the driver. That task
//! also wakes the applying thread, after the tasks before it have submitted their operations.

use std::sync::Arc;

use dynamo_store::{OpOutcome, StoreError, tables::TableOutcome};
use parking_lot::Mutex;

use super::host::drive;
use crate::local_node::LocalNode;

/// What has happened to an operation, which the driver knows by its I/O id.
pub enum StoreEvent {
    /// The operating system has it. It is not durable yet.
    Applied(u64, Box<TableOutcome>),
    /// It is durable, or has failed.
    Stored(u64, Result<OpOutcome, StoreError>),
}

/// The mailbox of one shard.
#[derive(Default)]
pub(super) struct Mailbox(Mutex<State>);

#[derive(Default)]
struct State {
    events: Vec<StoreEvent>,
    /// At most one task empties the mailbox, which keeps the events in order.
    has_task: bool,
}

/// Gives these events to the driver soon, and then wakes the shard's applying thread if operations wait for it.
pub fn post(node: &Arc<LocalNode>, shard: usize, events: impl IntoIterator<Item = StoreEvent>) {
    let mut state = node.tables.mailboxes[shard].0.lock();
    state.events.extend(events);
    let had_task = std::mem::replace(&mut state.has_task, true);
    drop(state);
    if !had_task {
        node.runtime.spawn(empty(node.clone(), shard));
    }
}

async fn empty(node: Arc<LocalNode>, shard: usize) {
    let mailbox = &node.tables.mailboxes[shard].0;
    loop {
        let mut events = std::mem::take(&mut mailbox.lock().events);
        drive(&node, |driver, host| {
            for event in events.drain(..) {
                match event {
                    StoreEvent::Applied(io_id, outcome) => driver.on_applied(io_id, &outcome, host),
                    StoreEvent::Stored(io_id, result) => driver.on_stored(io_id, result, host),
                }
            }
        });

        let has_more = {
            let mut state = mailbox.lock();
            state.has_task = !state.events.is_empty();
            if !state.has_task {
                state.events = events;
            }
            state.has_task
        };
        // Only now, because an operation that was submitted until now has started no other task.
        node.store.wake(shard);
        if !has_more {
            return;
        }
        tokio::task::yield_now().await;
    }
}
