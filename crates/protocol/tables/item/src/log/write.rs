//! How a leader changes a log: it appends the entries of clients' writes, and carries out [`LogAction`]s.

use super::{
    BYTES_MAX, CURSORS, Change, Copying, Cursor, Cursors, Entry, HEAD, Head, LogAction, LogState, archive, entry_key,
};
use crate::{
    ConsumerKind, Draft, Error, IfDamaged, TableId,
    draft::DraftExt,
    region::{self, Fence},
};

/// The entries that one write deletes, and about the bytes that it reads for this. Other writes wait meanwhile.
const TRIM_ENTRIES_MAX: u64 = 512;
const TRIM_BYTES: u64 = 4 << 20;
/// The keys in one copy entry. A target takes their items in one write, however large these have become.
const LISTED_MAX: usize = 32;

/// The end of a log, during one write.
pub(crate) struct Appender {
    log: TableId,
    head: Head,
    /// Set if the table has had several regions.
    pub fence: Option<Fence>,
}

impl Appender {
    /// `None` if the table's writes get neither entries nor write timestamps. Without a log that costs one lookup in
    /// memory.
    pub fn open<D: Draft>(draft: &mut D, table: TableId) -> Result<Option<Appender>, D::Failure> {
        let log = table.log();
        let may_have_log = table.is_dynamodb() && (table.is_born_with_log() || draft.has_items(log));
        if !may_have_log {
            return Ok(None);
        }

        let head = match draft.load(log, &HEAD)? {
            Some(head) => head,
            None => load_state(draft, table)?.head,
        };
        let fence = region::write::load_fence(draft, table)?;
        Ok((head.is_on || fence.is_some()).then_some(Appender { log, head, fence }))
    }

    /// Whether the table's writes get entries.
    pub fn is_on(&self) -> bool {
        self.head.is_on
    }

    /// Refuses a client's write once the region leaves the table.
    pub fn check_open(&self) -> Result<(), Error> {
        if self.fence.is_some_and(|fence| fence.is_closed) {
            return Err(Error::Dropped);
        }
        Ok(())
    }

    /// Refuses a client's write while an index or a stream is too far behind. The archive and links hold up none.
    pub fn check_room<D: Draft>(&self, draft: &mut D) -> Result<(), D::Failure> {
        let size = draft.count(self.log);
        if size.bytes < BYTES_MAX {
            return Ok(());
        }

        let cursors: Cursors = draft.load(self.log, &CURSORS)?.unwrap_or_default();
        let fed_positions = cursors.list.iter().filter(|cursor| cursor.is_fed()).map(|cursor| cursor.position);
        let slowest = if cursors.is_new { 0 } else { fed_positions.min().unwrap_or(self.head.last) };
        let entries_behind = self.head.last.saturating_sub(slowest);
        let entries = self.head.last.saturating_sub(cursors.trimmed).max(1);

        // The estimate takes all entries for equally large, so that it need not read them.
        let bytes_behind = u128::from(entries_behind) * u128::from(size.bytes) / u128::from(entries);
        if bytes_behind >= u128::from(BYTES_MAX) {
            return Err(Error::Behind.into());
        }
        Ok(())
    }

    /// Whether the archive reads this log.
    pub fn is_archived<D: Draft>(&self, draft: &mut D) -> Result<bool, D::Failure> {
        let cursors: Option<Cursors> = draft.load(self.log, &CURSORS)?;
        Ok(cursors
            .is_some_and(|cursors| cursors.list.iter().any(|cursor| cursor.consumer.is(ConsumerKind::RecoveryWindow))))
    }

    /// The time for a change or a lock: the cluster's time, but above the log's clock and the partition's.
    pub fn next_time<D: Draft>(&self, draft: &mut D) -> Result<u64, D::Failure> {
        let now = draft.clock();
        let partition_clock_us = archive::partition_clock_us(draft)?;
        let time_us = now.us.max(self.head.clock_us.max(partition_clock_us).saturating_add(1));
        if !now.vouches_for(time_us) && self.is_archived(draft)? {
            // Wrong clocks may have put the log ahead at any time since the archiver's last round.
            let from_us = if now.is_far_behind(time_us) { partition_clock_us } else { time_us };
            archive::begin_uncertainty(draft, from_us.min(now.late_us))?;
        }
        Ok(time_us)
    }

    /// Appends the entry of a write, and raises the log's clock to its time.
    pub fn append_change<D: Draft>(&mut self, draft: &mut D, change: Change) -> Result<(), D::Failure> {
        self.head.clock_us = self.head.clock_us.max(change.time_us);
        append(draft, self.log, &mut self.head, &Entry::Changed(change))
    }
}

fn append<D: Draft>(draft: &mut D, log: TableId, head: &mut Head, entry: &Entry) -> Result<(), D::Failure> {
    // A log without records counts as new. Once it has a head, only its cursors can say so.
    if !draft.has_items(log) {
        draft.store(log, &CURSORS, &Cursors { is_new: true, ..Cursors::default() })?;
    }
    head.last += 1;
    draft.store(log, &entry_key(head.last), entry)?;
    draft.store(log, &HEAD, head)
}

/// The head and the cursors of a table's log.
pub(crate) fn load_state<D: Draft>(draft: &mut D, table: TableId) -> Result<LogState, D::Failure> {
    let head = draft.get(table.log(), &HEAD, IfDamaged::Fail)?;
    let cursors = draft.get(table.log(), &CURSORS, IfDamaged::Fail)?;
    Ok(LogState::of(table, head, cursors)?)
}

/// Carries out an action on a table's log, and returns the log's new state.
pub(crate) fn execute<D: Draft>(draft: &mut D, table: TableId, action: &LogAction) -> Result<LogState, D::Failure> {
    let log = table.log();
    let before = load_state(draft, table)?;
    let mut state = before.clone();
    match action {
        LogAction::Subscribe(consumers) => subscribe(&mut state, consumers, draft.has_items(table)),
        LogAction::Unsubscribe(consumers) => {
            state.cursors.list.retain(|cursor| !consumers.contains(&cursor.consumer));
            state.head.is_on = state.cursors.need_entries();
        }
        LogAction::Advance(positions) => advance(draft, log, &mut state, positions)?,
        LogAction::Copy { consumer, after, keys, end } => {
            // A late or repeated request finds the copy at another key, and does nothing.
            let expected = Copying::After(after.clone());
            let is_expected = |cursor: &&mut Cursor| cursor.consumer == *consumer && cursor.copying == expected;
            if let Some(cursor) = state.cursors.list.iter_mut().find(is_expected) {
                for keys in keys.chunks(LISTED_MAX) {
                    append(draft, log, &mut state.head, &Entry::Listed { consumer: *consumer, keys: keys.to_vec() })?;
                    cursor.copying = Copying::After(keys.last().cloned());
                }
                if *end {
                    cursor.copying = Copying::Ended(state.head.last);
                }
            }
        }
        LogAction::Repair { consumer, key, suspect } => {
            if state.cursor(*consumer).is_some() {
                let value = draft.get(table, key, IfDamaged::Fail)?.map(|item| item.value);
                let entry =
                    Entry::Copied { consumer: *consumer, key: key.clone(), value, suspect: Some(suspect.clone()) };
                append(draft, log, &mut state.head, &entry)?;
            }
        }
    }

    let have_cursors_changed = state.cursors != before.cursors;
    if have_cursors_changed {
        draft.store(log, &CURSORS, &state.cursors)?;
    }
    // Before its first subscription, a new log may have no record of its head.
    let has_subscribed = have_cursors_changed && matches!(action, LogAction::Subscribe(_));
    if state.head != before.head || has_subscribed {
        draft.store(log, &HEAD, &state.head)?;
    }
    Ok(state)
}

fn subscribe(state: &mut LogState, consumers: &[(TableId, bool)], table_has_items: bool) {
    let last = state.highest_position();
    for &(consumer, is_as_old_as_table) in consumers {
        if state.cursor(consumer).is_some() {
            continue;
        }
        let cursor = if is_as_old_as_table && state.cursors.is_new {
            // The log has every write of the table, so the consumer needs no copy.
            Cursor { consumer, position: 0, copying: Copying::Ended(0) }
        } else if table_has_items && !consumer.is(ConsumerKind::Stream) {
            Cursor { consumer, position: last, copying: Copying::After(None) }
        } else {
            // There is nothing to copy, or the consumer is a stream, which shows only later changes.
            Cursor { consumer, position: last, copying: Copying::Ended(last) }
        };
        state.cursors.list.push(cursor);
    }

    state.cursors.is_new = false;
    state.head.last = last;
    state.head.is_on = state.cursors.need_entries();
}

/// Moves cursors to these `positions`, and deletes a batch of the entries that all cursors have passed.
pub(crate) fn advance<D: Draft>(
    draft: &mut D,
    log: TableId,
    state: &mut LogState,
    positions: &[(TableId, u64)],
) -> Result<(), D::Failure> {
    for cursor in &mut state.cursors.list {
        if let Some(&(_, position)) = positions.iter().find(|(consumer, _)| *consumer == cursor.consumer) {
            cursor.advance_to(position.min(state.head.last));
        }
    }

    // So many entries of the average size make up `TRIM_BYTES`.
    let size = draft.count(log);
    let entries_max = (TRIM_BYTES * size.items / size.bytes.max(1)).clamp(1, TRIM_ENTRIES_MAX);
    let trim_until = state.passed().min(state.cursors.trimmed + entries_max);
    for position in state.cursors.trimmed + 1..=trim_until {
        draft.delete(log, &entry_key(position))?;
        state.cursors.trimmed = position;
    }
    Ok(())
}
