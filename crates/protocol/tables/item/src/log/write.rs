//! How a leader changes a log: it appends the entries of clients' writes, and carries out [`LogAction`]s.

use super::{
    BYTES_MAX, CURSORS, Change, Copying, Cursor, Cursors, Entry, HEAD, Head, LogAction, LogState, archive, decode,
    entry_key,
};
use crate::{
    Draft, Error, IfDamaged, Item, Key, Reader, TableId,
    codec::Codec,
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
        if !table.is_dynamodb() || !table.is_born_with_log() && draft.count(log).items == 0 {
            return Ok(None);
        }
        let head = match draft.get(log, &HEAD, IfDamaged::Fail)? {
            Some(head) => decode(head)?,
            None => load(draft, table)?.head,
        };
        let fence = region::write::fence(draft, table)?;
        Ok((head.is_on || fence.is_some()).then_some(Appender { log, head, fence }))
    }

    /// Whether the table's writes get entries.
    pub fn is_on(&self) -> bool {
        self.head.is_on
    }

    /// Refuses a client's write once the region leaves the table.
    pub fn check_open(&self) -> Result<(), Error> {
        if self.fence.is_some_and(|fence| fence.is_closed) { Err(Error::Dropped) } else { Ok(()) }
    }

    /// Refuses a client's write while an index or a stream is too far behind. The archive and links hold up none.
    pub fn check_room<D: Draft>(&self, draft: &mut D) -> Result<(), D::Failure> {
        let size = draft.count(self.log);
        if size.bytes < BYTES_MAX {
            return Ok(());
        }
        let cursors: Cursors =
            draft.get(self.log, &CURSORS, IfDamaged::Fail)?.map(decode).transpose()?.unwrap_or_default();
        let others = cursors.list.iter().filter(|cursor| cursor.is_fed()).map(|cursor| cursor.position);
        let slowest = others.chain(cursors.is_new.then_some(0)).min().unwrap_or(self.head.last);
        // It takes all entries for equally large, so that it need not read them.
        let behind = self.head.last.saturating_sub(slowest);
        let entries = self.head.last.saturating_sub(cursors.trimmed);
        let is_full = u128::from(behind) * u128::from(size.bytes) >= u128::from(BYTES_MAX) * u128::from(entries.max(1));
        if is_full { Err(Error::Behind.into()) } else { Ok(()) }
    }

    /// Whether the archive reads this log.
    pub fn is_archived<D: Draft>(&self, draft: &mut D) -> Result<bool, D::Failure> {
        let cursors = draft.get(self.log, &CURSORS, IfDamaged::Fail)?.map(decode::<Cursors>).transpose()?;
        Ok(cursors.is_some_and(|cursors| cursors.list.iter().any(|cursor| cursor.consumer.is(Reader::Span))))
    }

    /// The time for a change or a lock: the cluster's time, but above the log's clock and the partition's.
    pub fn next_time<D: Draft>(&self, draft: &mut D) -> Result<u64, D::Failure> {
        let now = draft.clock();
        let round_us = archive::clock(draft)?;
        let time_us = now.us.max(self.head.clock_us.max(round_us).saturating_add(1));
        if !now.vouches_for(time_us) && self.is_archived(draft)? {
            // Wrong clocks may have put the log ahead at any time since the archiver's last round.
            let from_us = if now.is_far_behind(time_us) { round_us } else { time_us };
            archive::begin_uncertainty(draft, from_us.min(now.late_us))?;
        }
        Ok(time_us)
    }

    /// Appends the entry of a write, and raises the log's clock to its time.
    pub fn append_change<D: Draft>(&mut self, draft: &mut D, change: Change) -> Result<(), D::Failure> {
        self.head.clock_us = self.head.clock_us.max(change.time_us);
        self.append(draft, &Entry::Changed(change))
    }

    fn append<D: Draft>(&mut self, draft: &mut D, entry: &Entry) -> Result<(), D::Failure> {
        if draft.count(self.log).items == 0 {
            store(draft, self.log, &CURSORS, &Cursors { is_new: true, ..Cursors::default() })?;
        }
        self.head.last += 1;
        store(draft, self.log, &entry_key(self.head.last), entry)?;
        store(draft, self.log, &HEAD, &self.head)
    }
}

pub(crate) fn store<D: Draft>(draft: &mut D, table: TableId, key: &Key, value: &impl Codec) -> Result<(), D::Failure> {
    draft.set(table, key, Some(Item::new(draft.position(), value.encode())))
}

pub(crate) fn load<D: Draft>(draft: &mut D, table: TableId) -> Result<LogState, D::Failure> {
    let head = draft.get(table.log(), &HEAD, IfDamaged::Fail)?;
    Ok(LogState::of(table, head, draft.get(table.log(), &CURSORS, IfDamaged::Fail)?)?)
}

pub(crate) fn act<D: Draft>(draft: &mut D, table: TableId, action: &LogAction) -> Result<LogState, D::Failure> {
    let before = load(draft, table)?;
    let mut state = before.clone();
    let log = table.log();
    match action {
        LogAction::Subscribe(consumers) => subscribe(&mut state, consumers, draft.count(table).items > 0),
        LogAction::Unsubscribe(gone) => {
            state.cursors.list.retain(|cursor| !gone.contains(&cursor.consumer));
            state.head.is_on = state.cursors.is_new || !state.cursors.list.is_empty();
        }
        LogAction::Advance(positions) => advance(draft, log, &mut state, positions)?,
        LogAction::Copy { consumer, after, keys, end } => {
            let expected = Copying::After(after.clone());
            let mut cursors = state.cursors.list.iter_mut();
            if let Some(cursor) = cursors.find(|cursor| cursor.consumer == *consumer && cursor.copying == expected) {
                let mut appender = Appender { log, head: state.head, fence: None };
                for keys in keys.chunks(LISTED_MAX) {
                    appender.append(draft, &Entry::Listed { consumer: *consumer, keys: keys.to_vec() })?;
                    cursor.copying = Copying::After(keys.last().cloned());
                }
                if *end {
                    cursor.copying = Copying::Ended(appender.head.last);
                }
                state.head = appender.head;
            }
        }
        LogAction::Repair { consumer, key, suspect } if state.cursor(*consumer).is_some() => {
            let value = draft.get(table, key, IfDamaged::Fail)?.map(|item| item.value);
            let entry = Entry::Copied { consumer: *consumer, key: key.clone(), value, suspect: Some(suspect.clone()) };
            let mut appender = Appender { log, head: state.head, fence: None };
            appender.append(draft, &entry)?;
            state.head = appender.head;
        }
        LogAction::Repair { .. } => {}
    }
    if state.cursors != before.cursors {
        store(draft, log, &CURSORS, &state.cursors)?;
    }
    if state.head != before.head || state != before && matches!(action, LogAction::Subscribe(_)) {
        store(draft, log, &HEAD, &state.head)?;
    }
    Ok(state)
}

fn subscribe(state: &mut LogState, consumers: &[(TableId, bool)], has_items: bool) {
    let last = state.highest_position();
    for &(consumer, is_as_old) in consumers {
        let (position, copying) = match (is_as_old && state.cursors.is_new, has_items) {
            _ if state.cursor(consumer).is_some() => continue,
            (true, _) => (0, Copying::Ended(0)),
            (false, true) if !consumer.is(Reader::Stream) => (last, Copying::After(None)),
            (false, _) => (last, Copying::Ended(last)),
        };
        state.cursors.list.push(Cursor { consumer, position, copying });
    }
    state.cursors.is_new = false;
    state.head = Head { last, is_on: !state.cursors.list.is_empty(), ..state.head };
}

pub(crate) fn advance<D: Draft>(
    draft: &mut D,
    log: TableId,
    state: &mut LogState,
    positions: &[(TableId, u64)],
) -> Result<(), D::Failure> {
    for cursor in &mut state.cursors.list {
        let reached = positions.iter().find(|(consumer, _)| *consumer == cursor.consumer);
        cursor.position = cursor.position.max(reached.map_or(0, |(_, position)| state.head.last.min(*position)));
    }
    let size = draft.count(log);
    let entries = (TRIM_BYTES * size.items / size.bytes.max(1)).clamp(1, TRIM_ENTRIES_MAX);
    for position in state.cursors.trimmed + 1..=state.passed().min(state.cursors.trimmed + entries) {
        draft.set(log, &entry_key(position), None)?;
        state.cursors.trimmed = position;
    }
    Ok(())
}
