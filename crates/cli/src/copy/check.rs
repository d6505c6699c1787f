//! Compares both sides of a table while it is written. Each side is scanned once, and the digests are sorted on disk.
//!
//! A key that was refreshed meanwhile may differ in the two scans, and is equal afterwards. Any other difference has
//! no cause in the stream. Such a key is refreshed, and then the table is compared again.

use std::cell::Cell;

use futures_util::future::try_join_all;
use serde_json::Value;
use xxhash_rust::xxh3::xxh3_128;

use super::{
    end::{End, Pages},
    keys::Keys,
    table::TableCopy,
};
use crate::{
    failure::Failure,
    progress::counted,
    tables::{description::text, reading::now_ms},
};

/// The last byte of a key of [`Digests`].
const REFRESHED: u8 = 0;
const SOURCE: u8 = 1;
const TARGET: u8 = 2;
/// A value has the item's digest and its time of expiry, and then its key as JSON.
const HEAD_BYTES: usize = 24;
const SEGMENTS: usize = 4;
const COMPARISONS_MAX: usize = 3;
const EXAMPLES: usize = 10;
/// How long a write may take to appear in the stream.
const STREAM_DELAY_MS: u64 = 2000;

/// What one comparison has seen of each key.
pub struct Digests {
    keys: Keys,
    /// How many items it has read at the source.
    items: Cell<u64>,
}

impl Digests {
    pub fn items(&self) -> u64 {
        self.items.get()
    }

    pub fn note_refresh(&self, key: &[u8]) -> fjall::Result<()> {
        self.keys.set([key, &[REFRESHED]].concat(), Some(&[]))
    }
}

/// Returns when a comparison has found no difference.
pub async fn until_equal(table: &TableCopy<'_>) -> Result<(), Failure> {
    let name = &table.name;
    for _ in 0..COMPARISONS_MAX {
        table.catch_up(now_ms()).await;
        let (has_gap, gaps) = (table.state().has_gap, table.gaps.get());
        let compared = compare(table).await;
        let items = table.digests.take().map_or(0, |digests| digests.items());
        let (differences, examples) = compared?;
        table.state();
        let (mut state, has_new_gap) = (table.state.borrow_mut(), table.gaps.get() != gaps);
        state.has_gap = has_new_gap;
        if differences == 0 {
            (state.is_in_doubt, state.compared) = (has_new_gap, Some((now_ms(), items)));
            table.is_compared.set(true);
            return Ok(());
        }
        let (count, examples) = (counted(differences, "item"), examples.join("\n  "));
        table.run.progress.note(match has_gap || has_new_gap {
            true => format!("{name}: copying {count} that the stream did not name"),
            false => {
                table.unexplained.set(table.unexplained.get() + differences);
                format!(
                    "warning: {name} differs in {count} that no change explains. They are copied again:\n  {examples}"
                )
            }
        });
    }
    Err(Failure::not_found(format!(
        "{name} still DIFFERS after {COMPARISONS_MAX} comparisons. Either something else writes to the target, or the \
         source is written and has no stream, which --follow switches on"
    )))
}

/// Returns how many items differ without a cause, and some of their keys. All of these wait to be refreshed.
async fn compare(table: &TableCopy<'_>) -> Result<(u64, Vec<String>), Failure> {
    let (run, target) = (table.run, table.state.borrow().target.clone());
    let keys = Keys::open(&run.folder.scratch(), true).map_err(|why| run.folder.failure(why))?;
    table.digests.replace(Some(Digests { keys: keys.clone(), items: Cell::new(0) }));
    let ttl = run.target.ttl(&target).await?;
    let sides = [(&run.source, &table.name, SOURCE), (&run.target, &target, TARGET)];
    let segments = sides.iter().flat_map(|side| (0..SEGMENTS).map(move |segment| (side, segment)));
    let read = |(&(end, name, side), segment): (&(_, &String, _), _)| {
        digest(table, &keys, (end, side), Pages::new(name, (segment, SEGMENTS), Value::Null), ttl.as_deref())
    };
    try_join_all(segments.map(read)).await?;
    let ended_ms = now_ms();
    let mut differs = false;
    for_differences(table, &keys, |_, _, _| {
        differs = true;
        Ok(())
    })
    .await?;
    if !differs {
        return Ok((0, Vec::new()));
    }
    table.state.borrow_mut().is_in_doubt = true;
    table.catch_up(ended_ms + STREAM_DELAY_MS).await;
    // A source that was deleted and created again would empty the target.
    table.guard().await?;
    let (mut count, mut examples) = (0, Vec::new());
    let mend = |key: &[u8], json: &[u8], how: &str| {
        count += 1;
        if examples.len() < EXAMPLES {
            examples.push(format!("{} {how}", table.show_key(&serde_json::from_slice(json).unwrap_or_default())));
        }
        table.add(key, json)
    };
    for_differences(table, &keys, mend).await?;
    Ok((count, examples))
}

async fn digest(
    table: &TableCopy<'_>,
    keys: &Keys,
    (end, side): (&End, u8),
    mut pages: Pages,
    ttl: Option<&str>,
) -> Result<(), Failure> {
    loop {
        let items = end.scan(&mut pages).await?;
        for item in &items {
            let (key, content) = table.canonical(item)?;
            let expiry_s = ttl.and_then(|name| text(&item[name]["N"]).parse::<f64>().ok()).unwrap_or(f64::INFINITY);
            let json = table.key_of(item).to_string();
            let value = [&xxh3_128(&content).to_be_bytes()[..], &expiry_s.to_be_bytes(), json.as_bytes()].concat();
            keys.set([&key[..], &[side]].concat(), Some(&value)).map_err(|why| table.run.folder.failure(why))?;
        }
        if let Some(digests) = table.digests.borrow().as_ref().filter(|_| side == SOURCE) {
            digests.items.set(digests.items() + items.len() as u64);
        }
        if pages.after().is_null() {
            return Ok(());
        }
    }
}

/// Calls `each` for the keys that differ and were not refreshed: in canonical form, as JSON, and with the difference.
async fn for_differences(
    table: &TableCopy<'_>,
    keys: &Keys,
    mut each: impl FnMut(&[u8], &[u8], &str) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let now_s = now_ms() as f64 / 1000.0;
    let has_expired = |value: &[u8]| value[..HEAD_BYTES].last_chunk().is_some_and(|s| f64::from_be_bytes(*s) < now_s);
    let mut judge = |key: &[u8], seen: [Option<fjall::Slice>; 3]| match seen {
        [Some(_), ..] | [_, None, None] => Ok(()),
        [_, Some(source), Some(target)] if source[..HEAD_BYTES] == target[..HEAD_BYTES] => Ok(()),
        [_, Some(source), Some(_)] => each(key, &source[HEAD_BYTES..], "has other attributes"),
        [_, Some(source), None] if has_expired(&source) => Ok(()),
        [_, Some(source), None] => each(key, &source[HEAD_BYTES..], "is not in the target"),
        [_, None, Some(target)] => each(key, &target[HEAD_BYTES..], "is only in the target"),
    };
    let (mut key, mut seen) = (Vec::new(), Default::default());
    for (number, entry) in keys.space.iter().enumerate() {
        let (stored, value) = entry.into_inner().map_err(|why| table.run.folder.failure(why))?;
        let (side, next) = stored.split_last().expect("a key ends with its side");
        if next != key {
            judge(&key, std::mem::take(&mut seen))?;
            key = next.to_vec();
        }
        seen[usize::from(*side)] = Some(value);
        if number % 4096 == 0 {
            tokio::task::yield_now().await;
        }
    }
    judge(&key, seen)
}
