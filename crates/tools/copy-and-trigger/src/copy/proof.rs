//! Shows that the target has each write that the source has acknowledged. Silence does not: a record may lie in a log
//! without a leader, behind empty pages, or in a shard that is not listed yet.
//!
//! The user has stopped the writers before the run began. So all that begins in this run begins after the last write,
//! and no clock is compared. A write or a gap that shows up anyway voids the proof.

use dynamo_dynamodb_client::{
    Error, Result, Rule,
    host::POLL_MS,
    retry::Backoff,
    stream::{CaughtUp, Search, StreamReader, label},
    types::UpdateTable,
};
use futures_util::future::{join_all, try_join_all};
use jiff::SignedDuration;

use super::{Move, Proof, QUIET_MS, TableCopy, beside, definition, end::UNIT_BYTES, late::LateWrites};

/// Returns the proof of each table. All hold at that moment, and no write to the target is under way.
pub(super) async fn prove(copy: &Move<'_>) -> Result<Vec<Proof>> {
    let attempts = async {
        loop {
            if let Some(proofs) = attempt(copy).await? {
                return Ok(proofs);
            }
        }
    };
    beside(refuse_live_writers(copy), attempts).await
}

/// `None` if something has voided a proof.
async fn attempt(Move { run, tables }: &Move<'_>) -> Result<Option<Vec<Proof>>> {
    let methods = try_join_all(tables.iter().map(choose)).await?;
    try_join_all(tables.iter().map(definition::until_indexed)).await?;
    run.host.until(|| tables.iter().all(is_ready)).await;

    let changes = || Vec::from_iter(tables.iter().map(|table| table.changes.get()));
    let before = changes();
    let proofs = try_join_all(tables.iter().zip(methods).map(|(table, method)| prove_table(table, method))).await?;

    // Items go on expiring, and such a deletion must not arrive after a write of the application.
    join_all(tables.iter().map(|table| table.queue.pause())).await;
    let is_defined = async |table: &TableCopy<'_>| {
        let is_settled = run.host.now_ms() >= table.indexes_settle_ms.get();
        Ok::<_, Error>(table.check_ends().await?.pending_index(table).is_none() && is_settled)
    };
    let are_defined = try_join_all(tables.iter().map(is_defined)).await?;
    let holds = !are_defined.contains(&false) && tables.iter().all(is_ready) && changes() == before;
    if holds && let Some(proofs) = Option::from_iter(proofs) {
        return Ok(Some(proofs));
    }
    for table in tables {
        table.queue.resume();
    }
    Ok(None)
}

fn reader_of<'a>(table: &'a TableCopy<'a>) -> &'a StreamReader<'a> {
    table.reader.as_ref().expect("a cut follows the stream")
}

/// The quickest proof that the source and the user allow.
async fn choose(table: &TableCopy<'_>) -> Result<Proof> {
    let run = table.run;
    if !run.host.keeps(Rule::CutNeedsProof) {
        return Ok(Proof::Watermark);
    }
    if table.is_closed() {
        return Ok(Proof::ClosedStream);
    }
    if reader_of(table).watermark().await.map_err(|error| run.source.explain("a watermark", error))?.is_some() {
        return Ok(Proof::Watermark);
    }
    if run.settings.fallback == Proof::Comparison && !table.needs_final_comparison.replace(true) {
        let advice = if table.needs_its_stream { "" } else { ". --close-stream is quicker for a large table" };
        run.host.note(&format!(
            "note: the source can't say when the stream of {} is complete, so a whole comparison proves the cut. \
             {}{advice}",
            table.name,
            cost_of_comparison(table)
        ));
    }
    Ok(run.settings.fallback)
}

/// A sentence for the user, who may choose another proof.
fn cost_of_comparison(table: &TableCopy<'_>) -> String {
    let state = table.state();
    let units = state.compared_bytes.max(table.expected_bytes).div_ceil(UNIT_BYTES as u64);
    let by_budget_ms = table.run.source.units_per_s.map_or(0, |per_s| (1000.0 * units as f64 / per_s) as u64);
    let time = |ms: u64| SignedDuration::from_secs(ms.div_ceil(1000) as i64);
    match state.compared_in_ms {
        last_ms if by_budget_ms > last_ms => {
            format!("That takes about {:#} with these --read-units", time(by_budget_ms))
        }
        0 => "That takes about as long as a scan".to_owned(),
        last_ms => format!("That takes about {:#}, as the last one did", time(last_ms)),
    }
}

/// Whether nothing but the proof is left to wait for.
fn is_ready(table: &TableCopy<'_>) -> bool {
    let is_quiet = table.run.host.now_ms() >= table.last_write_ms.get() + QUIET_MS;
    let is_compared = table.state().is_compared_finally || !table.needs_final_comparison.get();
    let is_certain = !table.is_in_doubt() && !table.writer.awaits_recheck();
    is_quiet && is_compared && is_certain && table.late_writes.iter().all(LateWrites::is_clear)
}

/// `None` if this method has led to no proof.
async fn prove_table(table: &TableCopy<'_>, method: Proof) -> Result<Option<Proof>> {
    let changes = table.changes.get();
    if let Some(late_writes) = &table.late_writes {
        late_writes.catch_up(Search::Usual).await?;
    }
    if matches!(method, Proof::ClosedStream | Proof::Silence) && !table.is_closed() {
        until_children_are_listed(table).await?;
    }
    // Without a watermark this proves nothing, but it shows most writers that were forgotten.
    let caught_up = table.catch_up(Search::Usual).await?;
    let is_proven = caught_up == CaughtUp::Proven || !table.run.host.keeps(Rule::CutNeedsProof);
    let is_compared = table.state().is_compared_finally;
    Ok(match method {
        _ if table.is_closed() => is_proven.then_some(Proof::ClosedStream),
        _ if is_proven => Some(Proof::Watermark),
        _ if is_compared => Some(Proof::Comparison),
        Proof::Watermark | Proof::Comparison => None,
        Proof::ClosedStream => {
            if table.changes.get() == changes && reader_of(table).has_all_children(0) {
                close_stream(table).await?;
            }
            // The next attempt reads the stream to its end.
            None
        }
        Proof::Silence => {
            table.catch_up(Search::Thorough).await?;
            reader_of(table).has_all_children(0).then_some(Proof::Silence)
        }
    })
}

async fn until_children_are_listed(table: &TableCopy<'_>) -> Result<()> {
    let mut backoff = Backoff::new(&table.run.source.client);
    while !reader_of(table).has_all_children(table.last_write_ms.get()) {
        let why = format!("the stream of {} does not list a child for each closed shard yet", table.name);
        backoff.pause(Error::Unavailable(why), 0).await?;
    }
    Ok(())
}

async fn close_stream(table: &TableCopy<'_>) -> Result<()> {
    let TableCopy { run, name, .. } = table;
    let stream = reader_of(table).stream();
    let found = run.source.until_active(name, true).await?;
    // The view type is stored first, so that a run after a crash can switch the same kind of stream on again.
    table.state.borrow_mut().closed_view = found.view().map(str::to_owned);
    table.save()?;

    let closed_ms = run.host.wall_ms();
    let closed = run.source.update_table(&UpdateTable::set_stream(name, None)).await?;
    // A stream that ended before the last write would prove nothing. So only this call's own success counts.
    let closed = closed.latest_stream_arn.as_deref().or(found.stream());
    if closed.map(label) != Some(label(&stream)) || reader_of(table).stream() != stream {
        return Err(Error::Unavailable(format!("the stream of {name} was replaced during the cut")));
    }
    run.host.note(&format!("switched the stream of {name} off at the source, and reading it to its end"));
    table.state.borrow_mut().closed_ms = Some(closed_ms);
    table.save()
}

/// Fails when the writers have had their time to stop, and a table still gets writes.
async fn refuse_live_writers(Move { run, tables }: &Move<'_>) -> Result<!> {
    let host = &run.host;
    let mut since_ms = host.now_ms();
    loop {
        host.sleep(POLL_MS).await;
        // Such a comparison ends although the table is written.
        if tables.iter().any(|table| table.is_in_doubt() && !table.needs_final_comparison.get()) {
            since_ms = host.now_ms();
        }
        let waited_ms = host.now_ms() - since_ms;
        let busy = tables.iter().find(|table| host.now_ms() < table.last_write_ms.get() + QUIET_MS / 2);
        if let Some(TableCopy { name, may_be_expiring, .. }) = busy
            && waited_ms > QUIET_MS
        {
            let why = format!("{name} still gets writes at the source");
            if waited_ms > run.source.client.timeout_ms {
                let advice = if may_be_expiring.get() {
                    "They may be expiries in other regions, which a stream without old images can't show. Stop its \
                     writers, and remove its other regions"
                } else {
                    "Stop its writers"
                };
                return Err(Error::Unavailable(format!("{why}, so nothing was cut over. {advice}")));
            }
            host.waiting(&why);
        }
    }
}
