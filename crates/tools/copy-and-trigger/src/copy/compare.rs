//! Compares both sides of a table while it is written. Each side is scanned once, and the folder sorts the digests. It
//! also has each segment's progress, so a comparison resumes.
//!
//! A key that was refreshed meanwhile may differ in the two scans, and is equal afterwards. Any other difference has
//! no cause in the stream. Such a key is refreshed, and then the table is compared again.

use dynamo_dynamodb_client::{
    BATCH_ITEMS, Error, Result,
    host::{POLL_MS, unless},
    json::item_bytes,
    stream::Search,
};
use dynamo_text::counted;
use futures_util::future::try_join_all;

use super::{
    Goal, Move, Role, TableCopy,
    end::Pages,
    export::Export,
    items::{Digest, ItemKey},
    state::{Compared, Comparison, Segment, damaged},
};
use crate::host::Entry;

/// The last byte of the key of a sighting. Its value is the comparison's id, and then for a scan the digest and the key
/// as JSON. For a refresh, one byte says whether the item exists.
const REFRESHED: u8 = 0;
const IN_SOURCE: u8 = 1;
const IN_TARGET: u8 = 2;
const PAGE_SIGHTINGS: usize = 4096;
const COMPARISONS_MAX: usize = 3;
const EXAMPLES: usize = 10;
/// A final comparison begins only when the stream has shown no write for this long.
const LULL_MS: u64 = 1000;

/// What a comparison has found for one key.
enum Finding {
    /// Both sides have the same item.
    Equal,
    /// Neither has one.
    Absent,
    /// Its TTL has removed it from one side, and will remove it from the other.
    Expired,
    Differs(Difference),
}

struct Difference {
    key: ItemKey,
    how: &'static str,
}

#[derive(Default)]
struct Tally {
    equal: u64,
    expired: u64,
    different: u64,
}

fn is_needed(table: &TableCopy<'_>) -> bool {
    table.is_in_doubt() || table.needs_final_comparison.get() && !table.state().is_compared_finally
}

/// Compares the tables that need it, one at a time. The quiet seconds before a cut are enough to compare small tables,
/// too. That finds what no stream of the source shows, such as another writer at the target.
pub(super) async fn keep_compared(Move { run, tables }: &Move<'_>) -> Result<!> {
    let mut is_wanted = vec![run.settings.goal == Goal::Finish; tables.len()];
    loop {
        let Some(next) =
            tables.iter().position(is_needed).or_else(|| is_wanted.iter().position(|is_wanted| *is_wanted))
        else {
            run.host.sleep(POLL_MS).await;
            continue;
        };
        // A comparison that is only wanted gives way to one that is needed.
        let is_in_the_way = || !is_needed(&tables[next]) && tables.iter().any(is_needed);
        if unless(run.host.until(is_in_the_way), until_equal(&tables[next])).await.transpose()?.is_some() {
            is_wanted[next] = false;
        }
    }
}

/// Returns when a comparison has found no difference.
async fn until_equal(table: &TableCopy<'_>) -> Result<()> {
    let mut failures = 0;
    while failures < COMPARISONS_MAX {
        let id = match current(table) {
            Some(id) => id,
            None => begin(table).await?,
        };
        let is_void = || current(table) != Some(id);
        let compared = unless(table.run.host.until(is_void), compare(table, id)).await.transpose()?;
        let Some(tally) = compared else { continue };
        if is_void() {
            continue;
        }

        let mut state = table.state.borrow_mut();
        let comparison = state.comparison.take().expect("it is not void");
        state.has_gap = false;
        state.compared_in_ms = comparison.worked_ms;
        state.compared_bytes = comparison.bytes;
        if tally.different == 0 {
            state.is_in_doubt = false;
            state.is_compared_finally = comparison.is_final;
            state.compared = Some(Compared { time_ms: table.run.host.wall_ms(), items: tally.equal });
            state.expired = tally.expired;
            return Ok(());
        }
        assert!(state.is_in_doubt, "a difference puts the table in doubt");
        failures += 1;
    }
    Err(Error::Differs(format!(
        "{} still DIFFERS after {COMPARISONS_MAX} comparisons. Either something else writes to the target, or the \
         source is written and has no stream, which --follow switches on",
        table.name
    )))
}

/// The id of the comparison under way, if that is still of use.
fn current(table: &TableCopy<'_>) -> Option<u64> {
    let is_of_use = |comparison: &&Comparison| comparison.is_final || !table.needs_final_comparison.get();
    table.state().comparison.as_ref().filter(is_of_use).map(|comparison| comparison.id)
}

async fn begin(table: &TableCopy<'_>) -> Result<u64> {
    let host = &table.run.host;
    table.state.borrow_mut().comparison = None;
    if table.is_in_doubt() {
        table.catch_up(Search::Usual).await?;
    }
    host.until(|| !table.needs_final_comparison.get() || host.now_ms() >= table.last_write_ms.get() + LULL_MS).await;
    // The comparison trusts each refresh that ends after its start. So the earlier ones have to end first.
    let changes = table.changes.get();
    table.queue.until_refreshed().await;
    let id = host.random();
    let is_final = table.run.settings.goal == Goal::Finish && table.changes.get() == changes;
    let segments = vec![Segment::New; table.run.settings.segments];
    let comparison = Comparison { id, is_final, source: segments.clone(), target: segments, ..Comparison::default() };
    table.state.borrow_mut().comparison = Some(comparison);
    Ok(id)
}

/// Afterwards, each key that differs without a cause waits for its refresh.
async fn compare(table: &TableCopy<'_>, id: u64) -> Result<Tally> {
    let host = &table.run.host;
    let begun = table.state().comparison.clone().expect("the caller has begun it");
    if begun.items > 0 {
        host.note(&format!("{}: the comparison resumes behind {}", table.name, counted(begun.items, "item")));
    }
    let numbers = |role| (0..begun.source.len()).map(move |number| (role, number));
    let segments = numbers(Role::Source).chain(numbers(Role::Target));
    try_join_all(segments.map(|(role, number)| scan(table, &begun, role, number))).await?;
    let tally = judge_all(table, id, async |_| Ok(())).await?;
    if tally.different == 0 {
        return Ok(tally);
    }
    table.state.borrow_mut().is_in_doubt = true;
    table.save()?;
    // The records that explain the differences may still be on their way.
    table.catch_up(Search::Usual).await?;
    if !table.state().has_gap && judge_all(table, id, async |_| Ok(())).await?.different > 0 {
        table.catch_up(Search::Thorough).await?;
    }
    // A source that was deleted and created again would empty the target.
    table.check_ends().await?;
    mend(table, id).await
}

/// Stores a sighting for each item of one segment of one side.
async fn scan(table: &TableCopy<'_>, begun: &Comparison, role: Role, number: usize) -> Result<()> {
    let host = &table.run.host;
    let began_ms = host.now_ms();
    let is_source = role == Role::Source;
    let end = if is_source { &table.run.source } else { &table.run.target };
    let side = if is_source { IN_SOURCE } else { IN_TARGET };
    let mut pages = match role {
        Role::Source => Pages::new(&table.name, &begun.source, number),
        Role::Target => Pages::new(&table.target, &begun.target, number),
    };
    while let Some(items) = end.scan(&mut pages).await? {
        for item in &items {
            let (key, digest) = table.items.key_and_digest(item)?;
            let sighting = [&begun.id.to_be_bytes()[..], &digest.encode(), &key.json_bytes()].concat();
            table.sightings.put(&[&key.bytes[..], &[side]].concat(), &sighting)?;
        }
        // After a gap the comparison is void, and its caller is about to drop it.
        if let Some(comparison) = &mut table.state.borrow_mut().comparison {
            assert_eq!(comparison.id, begun.id, "a table has one comparison at a time");
            comparison.worked_ms = begun.worked_ms + host.now_ms() - began_ms;
            if is_source {
                comparison.source[number] = pages.progress.clone();
                comparison.items += items.len() as u64;
                comparison.bytes += items.iter().map(item_bytes).sum::<usize>() as u64;
            } else {
                comparison.target[number] = pages.progress.clone();
            }
        }
    }
    Ok(())
}

/// Tells the comparison under way that a key was just made equal.
pub(super) fn note_refresh(table: &TableCopy<'_>, key: &ItemKey, exists: bool) -> Result<()> {
    let Some(id) = table.state().comparison.as_ref().map(|comparison| comparison.id) else { return Ok(()) };
    table.sightings.put(&[&key.bytes[..], &[REFRESHED]].concat(), &[&id.to_be_bytes()[..], &[exists.into()]].concat())
}

/// Saves what the target has for each key that differs, and lets the key be refreshed.
async fn mend(table: &TableCopy<'_>, id: u64) -> Result<Tally> {
    let TableCopy { name, run, items, .. } = table;
    // In a way back, a difference may be a late write, unless the old table's stream has provably shown them all.
    let may_be_late = match &table.late_writes {
        Some(late_writes) => !late_writes.are_all_known().await?,
        None => false,
    };
    let has_gap = table.state().has_gap || table.late_writes.is_some();
    let stops = may_be_late && !run.settings.overwrites_late_writes;
    let export = Export::new(run, &table.target, "replaced");
    let mut examples = Vec::new();
    let replace = async |differences: &[Difference]| {
        let example = |Difference { key, how }: &Difference| format!("\n  {} {how}", items.show_key(&key.json));
        examples.extend(differences.iter().take(EXAMPLES - examples.len()).map(example));
        let keys = Vec::from_iter(differences.iter().map(|difference| difference.key.clone()));
        export.save_items(items.read(&run.target, &table.target, &keys).await?.iter().flatten())?;
        if !stops {
            for key in &keys {
                table.queue.add(key)?;
            }
        }
        Ok(())
    };
    let tally = judge_all(table, id, replace).await?;
    let count = counted(tally.different, "item");
    let saved = export.whereabouts();
    match tally.different {
        0 => {}
        _ if stops => {
            // The user is about to change these items.
            table.state.borrow_mut().doubt_all();
            return Err(Error::Differs(format!(
                "the old table {} differs in {count} that no stream explains:{}{saved}\nThese are LATE WRITES to the \
                 old table, or writes of the application that the new table's stream lacks. Make the new table right, \
                 and then add --overwrite-late-writes",
                table.target,
                examples.concat()
            )));
        }
        _ if has_gap => run.host.note(&format!("{name}: copying {count} that the stream did not name{saved}")),
        different => {
            table.unexplained.update(|unexplained| unexplained + different);
            run.host.note(&format!(
                "warning: {name} differs in {count} that no change explains. They are copied again:{}{saved}",
                examples.concat()
            ));
        }
    }
    Ok(tally)
}

/// Judges all sightings, and gives the differences to `each` in batches.
async fn judge_all(
    table: &TableCopy<'_>,
    id: u64,
    mut each: impl AsyncFnMut(&[Difference]) -> Result<()>,
) -> Result<Tally> {
    let is_same_key = |one: &Entry, other: &Entry| one.key[..one.key.len() - 1] == other.key[..other.key.len() - 1];
    let mut tally = Tally::default();
    let mut after = Vec::new();
    loop {
        let page = table.sightings.page(&after, PAGE_SIGHTINGS)?;
        let is_last_page = page.len() < PAGE_SIGHTINGS;
        let mut keys = page.chunk_by(is_same_key);
        if !is_last_page {
            // The last key may have more sightings, so the next page begins with it.
            after = keys.next_back().expect("the page is full")[0].key.clone();
            after.pop();
        }
        let mut differences = Vec::new();
        for sightings in keys {
            match judge(table, id, sightings)? {
                Finding::Equal => tally.equal += 1,
                Finding::Absent => {}
                Finding::Expired => tally.expired += 1,
                Finding::Differs(difference) => differences.push(difference),
            }
        }
        tally.different += differences.len() as u64;
        for batch in differences.chunks(BATCH_ITEMS) {
            each(batch).await?;
        }
        if is_last_page {
            return Ok(tally);
        }
        // Judging makes no call, so it has to let the stream and the refreshes run.
        table.run.host.sleep(0).await;
    }
}

/// Judges the sightings of one key, and removes those of earlier comparisons.
fn judge(table: &TableCopy<'_>, id: u64, sightings: &[Entry]) -> Result<Finding> {
    let mut source = Digest::ABSENT;
    let mut target = Digest::ABSENT;
    let mut json = &[][..];
    for Entry { key, value } in sightings {
        let Some(seen) = value.strip_prefix(&id.to_be_bytes()) else {
            table.sightings.remove(key)?;
            continue;
        };
        match key.last() {
            Some(&REFRESHED) => return Ok(if seen == [1] { Finding::Equal } else { Finding::Absent }),
            Some(&IN_SOURCE) => source = Digest::decode(seen)?,
            Some(&IN_TARGET) => target = Digest::decode(seen)?,
            _ => return Err(damaged()),
        }
        json = &seen[Digest::BYTES..];
    }
    let how = match (source.exists(), target.exists()) {
        (false, false) => return Ok(Finding::Absent),
        (true, true) if source.hash == target.hash => return Ok(Finding::Equal),
        (true, true) => "has other attributes",
        _ if [source, target].iter().any(|digest| digest.has_expired(table.run.host.wall_ms())) => {
            return Ok(Finding::Expired);
        }
        (true, false) => "is not in the target",
        (false, true) => "is only in the target",
    };
    let stored = &sightings[0].key;
    Ok(Finding::Differs(Difference { key: ItemKey::decode(&stored[..stored.len() - 1], json)?, how }))
}
