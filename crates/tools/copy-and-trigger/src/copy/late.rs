//! Finds *late writes*: those that a forgotten writer makes to the old table of a move after its cut. Only that table
//! has them, and a way back would destroy them.
//!
//! It reads the old table's stream from the cut on. A record is late if the way back has never written its key. For
//! the other keys, the way back remembers what it has left there, and checks that before each write and after each
//! record. A late write does no harm once both tables have the same item.

use std::{cell::Cell, future::pending};

use dynamo_dynamodb_client::{
    BATCH_ITEMS, Error, Result,
    host::unless,
    stream::{CaughtUp, Search, Shard, Start, StreamReader, time_ms},
};
use dynamo_text::counted;
use serde_json::Value;

use super::{
    End, Run, TableCopy, beside,
    expiry::Expiries,
    export::Export,
    items::{Digest, ItemKey},
    state::{KeySpace, OldTable, SpaceKind},
    table::{RETENTION_MS, STREAM_PAUSE_MS},
};
use crate::host::Entry;

/// The most late writes that a message names.
const EXAMPLES: usize = 50;

/// A table at one end.
struct TableAt<'a> {
    end: &'a End,
    table: String,
}

/// A key that may have had a late write.
struct Suspect {
    key: ItemKey,
    old_item: Option<Value>,
    old_digest: Digest,
    /// Whether the new table has another item. Only then has the write done harm.
    differs: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    /// There may be late writes that are not judged yet. The way back begins no write.
    Suspicious,
    Clear,
}

pub(super) struct LateWrites<'a> {
    run: &'a Run,
    old: TableAt<'a>,
    new: TableAt<'a>,
    /// Those of the old table.
    expiries: Expiries,
    reader: StreamReader<'a>,
    stage: Cell<Stage>,
    /// Counts the calls of [`LateWrites::suspect`].
    suspicions: Cell<u64>,
    has_gap: Cell<bool>,
    stopped_ms: u64,
    is_stream_off: Cell<bool>,
    suspects: KeySpace<'a>,
    /// For each key that the way back has refreshed: the digests before and after its write. `None` after a cut.
    written: Option<KeySpace<'a>>,
    /// Each item before the way back first replaces it. The stream may not have shown a late write to it yet.
    originals: Export<'a>,
}

impl<'a> LateWrites<'a> {
    fn new(run: &'a Run, name: &str, old: TableAt<'a>, new: TableAt<'a>, expiries: Expiries, stored: OldTable) -> Self {
        let is_too_old = stored.position.complete_ms + RETENTION_MS < run.host.wall_ms();
        let late_writes = Self {
            run,
            reader: StreamReader::new(&old.end.client, stored.position, None),
            stage: Cell::new(Stage::Suspicious),
            suspicions: Cell::new(0),
            has_gap: Cell::new(stored.has_gap),
            stopped_ms: stored.stopped_ms,
            is_stream_off: Cell::new(false),
            suspects: KeySpace::new(&*run.folder, SpaceKind::Late, name),
            written: None,
            originals: Export::new(run, &old.table, "original"),
            old,
            new,
            expiries,
        };
        if is_too_old {
            late_writes.on_gap("its records are kept only for a day");
        }
        late_writes
    }

    pub fn in_way_back(run: &'a Run, source: &str, target: &str, expiries: Expiries, stored: OldTable) -> Self {
        let old = TableAt { end: &run.target, table: target.to_owned() };
        let new = TableAt { end: &run.source, table: source.to_owned() };
        let written = Some(KeySpace::new(&*run.folder, SpaceKind::Written, source));
        Self { written, ..Self::new(run, source, old, new, expiries, stored) }
    }

    /// Fails if the source of a finished copy has late writes, or if its stream can't tell.
    pub async fn check_after_cut(table: &TableCopy<'a>) -> Result<()> {
        let TableCopy { run, name, .. } = table;
        let old = TableAt { end: &run.source, table: name.clone() };
        let new = TableAt { end: &run.target, table: table.target.clone() };
        let stored = table.state().as_old_table();
        let late_writes = Self::new(run, name, old, new, table.expiries.clone(), stored);
        let caught_up = beside(late_writes.read(table), late_writes.catch_up(Search::Thorough)).await?;
        let has_gap = late_writes.has_gap();
        let judged = late_writes.judge_suspects(table).await;
        judged.map_err(|error| error.and("If the application has moved back already, ignore this"))?;
        if has_gap {
            return Err(Error::Usage(format!(
                "{name} was cut over, but its stream can't show whether the old table was written since. The way back \
                 compares both tables"
            )));
        }
        // The late writes so far are in the new table, where the application may change their items again.
        table.state.borrow_mut().position = late_writes.reader.position();
        if caught_up != CaughtUp::Proven {
            run.host.note(&format!("note: the stream of {name} shows no write after the cut, which is no proof"));
        }
        Ok(())
    }

    pub fn checkpoint(&self) -> OldTable {
        let has_gap = self.has_gap();
        OldTable { position: self.reader.position(), has_gap, stopped_ms: self.stopped_ms }
    }

    fn has_gap(&self) -> bool {
        if let Some(why) = self.reader.take_gap() {
            self.on_gap(why);
        }
        self.has_gap.get()
    }

    fn on_gap(&self, why: &str) {
        if !self.has_gap.replace(true) {
            let table = &self.old.table;
            self.run.host.note(&format!("warning: the stream of the old table {table} may miss late writes: {why}"));
        }
    }

    pub fn is_clear(&self) -> bool {
        self.stage.get() == Stage::Clear
    }

    /// Waits until the stream seems to be read up to a time, and has shown no late write.
    pub async fn until_clear(&self, wall_ms: u64) {
        let is_read = || self.is_stream_off.get() || self.reader.complete_ms() >= wall_ms;
        self.run.host.until(|| is_read() && self.is_clear()).await;
    }

    fn suspect(&self, key: &ItemKey) -> Result<()> {
        self.stage.set(Stage::Suspicious);
        self.suspicions.update(|count| count + 1);
        self.suspects.put(&key.bytes, &key.json_bytes())
    }

    /// Waits until the late writes so far are judged. Returns whether the stream has provably shown them all.
    pub async fn are_all_known(&self) -> Result<bool> {
        let caught_up = self.catch_up(Search::Usual).await?;
        self.until_clear(0).await;
        Ok(caught_up == CaughtUp::Proven && !self.has_gap())
    }

    /// Runs beside a way back, and ends it at a late write.
    pub async fn watch(&self, table: &TableCopy<'_>) -> Result<!> {
        let judge = async {
            let mut search = Search::Thorough;
            loop {
                // So that one message names all of them.
                self.catch_up(search).await?;
                search = Search::Usual;
                let suspicions = self.suspicions.get();
                self.judge_suspects(table).await?;
                // A writer that never stops must not hold up a way back that overwrites it.
                if self.suspicions.get() == suspicions || self.run.settings.overwrites_late_writes {
                    self.stage.set(Stage::Clear);
                    self.run.host.sleep(STREAM_PAUSE_MS).await;
                }
                self.run.host.until(|| self.suspicions.get() != suspicions).await;
            }
        };
        beside(self.read(table), judge).await
    }

    /// Waits until the earlier records of the old table are read, as far as its stream can tell.
    pub async fn catch_up(&self, search: Search) -> Result<CaughtUp> {
        let host = &self.run.host;
        loop {
            match unless(host.until(|| self.is_stream_off.get()), self.reader.catch_up(search)).await.transpose()? {
                Some(CaughtUp::Interrupted) => host.sleep(STREAM_PAUSE_MS).await,
                caught_up => return Ok(caught_up.unwrap_or(CaughtUp::Interrupted)),
            }
        }
    }

    async fn read(&self, table: &TableCopy<'_>) -> Result<!> {
        let TableAt { end, table: name } = &self.old;
        let why = loop {
            match self.reader.run(Start::Oldest, |shard| self.read_shard(table, shard)).await {
                Ok(_) => self.run.host.sleep(STREAM_PAUSE_MS).await,
                Err(error) if error.is("AccessDeniedException") => break error.to_string(),
                Err(error) => return Err(end.explain("reading the stream", error)),
            }
            match end.until_active(name, false).await?.stream() {
                Some(stream) => self.reader.switch_to(stream),
                None => break "it is switched off".to_owned(),
            }
        };
        self.on_gap(&why);
        self.is_stream_off.set(true);
        pending().await
    }

    async fn read_shard(&self, table: &TableCopy<'_>, shard: Shard<'_>) -> Result<()> {
        // A record has whole seconds, so this leaves out the second in which the cut began.
        let is_after_stop = |record: &Value| time_ms(record).is_none_or(|created_ms| created_ms >= self.stopped_ms);
        let is_expiry = |record: &Value| self.expiries.include(record, self.run.host.wall_ms());
        while let Some(records) = shard.next().await? {
            for record in records.iter().filter(|record| !is_expiry(record) && is_after_stop(record)) {
                let key = table.items.key(&record["dynamodb"]["Keys"])?;
                match &self.written {
                    // Most likely the way back's own write. The refresh finds that out.
                    Some(written) if written.get(&key.bytes)?.is_some() => table.queue.add(&key)?,
                    _ => self.suspect(&key)?,
                }
            }
            shard.pass_all();
        }
        Ok(())
    }

    /// Says for each key whether the way back has to write its item, and may.
    pub async fn before_writing(
        &self,
        table: &TableCopy<'_>,
        keys: &[ItemKey],
        items: &[Option<Value>],
    ) -> Result<Vec<bool>> {
        let written = self.written.as_ref().expect("only a way back writes");
        let old_items = table.items.read(self.old.end, &self.old.table, keys).await?;
        let mut is_due = vec![false; keys.len()];
        let mut originals = Vec::new();
        let mut digests = Vec::new();
        for (at, key) in keys.iter().enumerate() {
            let found = table.items.digest(old_items[at].as_ref())?;
            let wanted = table.items.digest(items[at].as_ref())?;
            let left = written.get(&key.bytes)?;
            if found.hash != wanted.hash {
                if self.suspects.get(&key.bytes)?.is_some() || !self.is_as_left(found, left.as_deref())? {
                    self.suspect(key)?;
                    continue;
                }
                if left.is_none() {
                    originals.extend(&old_items[at]);
                }
                is_due[at] = true;
            }
            digests.push((key, [found.encode(), wanted.encode()].concat()));
        }
        self.originals.save_items(originals)?;
        for (key, digests) in digests {
            written.put(&key.bytes, &digests)?;
        }
        // Otherwise the way back would take its own write for a late one after a crash.
        if is_due.contains(&true) {
            self.run.folder.commit(Vec::new())?;
        }
        Ok(is_due)
    }

    /// Whether an item is as the way back may have left it, or has expired since.
    fn is_as_left(&self, found: Digest, left: Option<&[u8]>) -> Result<bool> {
        let Some(left) = left else { return Ok(true) };
        let left = left.chunks(Digest::BYTES).map(Digest::decode).collect::<Result<Vec<_>>>()?;
        Ok(left
            .iter()
            .any(|digest| digest.hash == found.hash || !found.exists() && digest.has_expired(self.run.host.wall_ms())))
    }

    /// Saves and names the suspects whose items differ. Fails if there are any, unless it is to overwrite them.
    async fn judge_suspects(&self, table: &TableCopy<'_>) -> Result<()> {
        let Self { run, old, .. } = self;
        let overwrites = run.settings.overwrites_late_writes && self.written.is_some();
        let export = Export::new(run, &old.table, "late");
        let mut examples = Vec::new();
        let mut count = 0;
        let mut after = Vec::new();
        while let page @ [.., last] = &self.suspects.page(&after, BATCH_ITEMS)?[..] {
            after.clone_from(&last.key);
            let suspects = self.read_suspects(table, page).await?;
            let late = || suspects.iter().filter(|suspect| suspect.differs);

            // The items are saved before any key is released, because the way back may then overwrite them.
            export.save_items(late().filter_map(|suspect| suspect.old_item.as_ref()))?;
            export
                .save_deletions(late().filter(|suspect| suspect.old_item.is_none()).map(|suspect| &suspect.key.json))?;
            count += late().count() as u64;
            for suspect in late().take(EXAMPLES - examples.len()) {
                let how = if suspect.old_item.is_some() { "written" } else { "deleted" };
                examples.push(format!("\n  {} was {how}", table.items.show_key(&suspect.key.json)));
            }
            for suspect in suspects.iter().filter(|suspect| overwrites || !suspect.differs) {
                self.release(table, &suspect.key, suspect.old_digest)?;
            }
        }
        if count == 0 {
            return Ok(());
        }
        let message = format!(
            "the old table {} has LATE WRITES to {}, which the new table lacks:{}{}",
            old.table,
            counted(count, "item"),
            examples.concat(),
            export.whereabouts()
        );
        if overwrites {
            run.host.note(&format!("warning: {message}\nThey are overwritten."));
            return Ok(());
        }
        Err(Error::Differs(format!(
            "{message}\nThey were not overwritten. Stop their writer. Then make these changes in the new table, \
             unless it has newer ones for these items. The way back drops the rest with --overwrite-late-writes"
        )))
    }

    /// Reads the items of some stored keys in both tables.
    async fn read_suspects(&self, table: &TableCopy<'_>, entries: &[Entry]) -> Result<Vec<Suspect>> {
        let items = &table.items;
        let keys = entries.iter().map(|entry| ItemKey::decode(&entry.key, &entry.value)).collect::<Result<Vec<_>>>()?;
        let old_items = items.read(self.old.end, &self.old.table, &keys).await?;
        let new_items = items.read(self.new.end, &self.new.table, &keys).await?;
        let mut suspects = Vec::new();
        for ((key, old_item), new_item) in keys.into_iter().zip(old_items).zip(new_items) {
            let old_digest = items.digest(old_item.as_ref())?;
            let differs = old_digest.hash != items.digest(new_item.as_ref())?.hash;
            suspects.push(Suspect { key, old_item, old_digest, differs });
        }
        Ok(suspects)
    }

    /// Lets the way back write a key again, as long as the old table has this item.
    fn release(&self, table: &TableCopy<'_>, key: &ItemKey, found: Digest) -> Result<()> {
        if let Some(written) = &self.written {
            written.put(&key.bytes, &found.encode())?;
            table.queue.add(key)?;
            table.changes.update(|changes| changes + 1);
        }
        self.suspects.remove(&key.bytes)
    }
}
