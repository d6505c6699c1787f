//! What `dynamo copy` prints: its progress, and its result.

use dynamo_copy_and_trigger::copy::{Phase, Proof, QUIET_MS, TableCopy, TableState};
use indicatif::HumanCount;
use serde_json::{Value, json};

use crate::{failure::Failure, moment::time, output, progress::counted};

fn phase(table: &TableCopy<'_>) -> &'static str {
    match table.phase() {
        Phase::Scanning => "scanning",
        Phase::Comparing(_) => "comparing",
        Phase::CatchingUp => "catching up",
        Phase::Following => "following",
    }
}

pub fn progress(table: &TableCopy<'_>) -> String {
    let expected = table.expected_items;
    let of_expected = |items| {
        if items < expected {
            format!("{} of about {}", HumanCount(items), counted(expected, "item"))
        } else {
            counted(items, "item")
        }
    };
    let lag = table.lag_ms().map(|ms| format!(", {:.1} s behind", ms as f64 / 1000.0)).unwrap_or_default();
    let amount = match table.phase() {
        Phase::Scanning => of_expected(table.state().scanned),
        Phase::Comparing(items) => of_expected(items),
        Phase::CatchingUp | Phase::Following => format!("{} copied{lag}", counted(table.state().refreshed, "change")),
    };
    format!("{}: {}, {amount}", table.name, phase(table))
}

pub fn document(tables: &[TableCopy<'_>], are_equal: bool) -> Result<(), Failure> {
    let describe = |table: &TableCopy<'_>| {
        let state = table.state();
        json!({
            "table": table.name,
            "target": state.target,
            "phase": if are_equal { "equal" } else { phase(table) },
            "scanned": state.scanned,
            "refreshed": state.refreshed,
            "lag_ms": table.lag_ms(),
            "unexplained": table.unexplained.get(),
            "compared": state.compared.map(|compared| time(compared.time_ms)),
            "items": state.compared.map(|compared| compared.items),
            "expired": state.expired,
        })
    };
    output::document(&json!({ "tables": Value::from_iter(tables.iter().map(describe)) }))
}

/// What the last comparison has counted.
fn items(state: &TableState) -> String {
    let equal = counted(state.compared.unwrap_or_default().items, "item");
    match state.expired {
        0 => equal,
        expired => format!("{equal}, beside {} that only one side still had", counted(expired, "expired item")),
    }
}

pub fn equal(tables: &[TableCopy<'_>], as_json: bool) -> Result<(), Failure> {
    if as_json {
        document(tables, true)?;
    } else {
        for table in tables {
            output::line(format!("{} is equal on both sides: {}", table.name, items(&table.state())))?;
        }
    }
    dynamo_output::errln!("Before you use the target, run this command with --finish. That switches its TTL on.");
    match tables.iter().map(|table| table.unexplained.get()).sum() {
        0 => Ok(()),
        count => Err(Failure::general(format!(
            "{} differed without a cause, and had to be copied again. Find out what else writes to the target",
            counted(count, "item")
        ))),
    }
}

/// Release 0.4.0 has stored no proof, and had none.
fn proof(state: &TableState) -> Proof {
    state.proof.unwrap_or(Proof::Silence)
}

pub fn cut(tables: &[TableCopy<'_>], cut_ms: u64, way_back: &str, as_json: bool) -> Result<(), Failure> {
    for TableCopy { name, .. } in tables.iter().filter(|table| proof(&table.state()) == Proof::Silence) {
        dynamo_output::errln!("warning: the cut of {name} is NOT PROVEN. The target may lack the last writes");
    }
    if as_json {
        let describe = |table: &TableCopy<'_>| {
            let state = table.state();
            let compared = state.compared.unwrap_or_default();
            json!({
                "table": table.name,
                "target": state.target,
                "items": compared.items,
                "expired": state.expired,
                "compared": time(compared.time_ms),
                "proof": proof(&state),
                "start_after": state.trigger_start,
            })
        };
        let tables = Value::from_iter(tables.iter().map(describe));
        return output::document(&json!({ "finished": time(cut_ms), "tables": tables, "way_back": way_back }));
    }
    tables.iter().try_for_each(|table| output::line(cut_of(&table.name, &table.state())))?;
    output::line(format!(
        "\nLet the source's triggers finish, and disable them. Then give the application the new endpoint. This keeps \
         the old tables up to date, as the way back:\n  {way_back}"
    ))
}

fn cut_of(name: &str, state: &TableState) -> String {
    let proof = match proof(state) {
        Proof::Watermark => "the source has confirmed that its stream was read past all writes",
        Proof::ClosedStream => "the stream was switched off, and each shard was read to its end",
        Proof::Comparison => "that comparison began after the last write",
        Proof::Silence => "none",
    };
    let triggers = match &state.trigger_start {
        Some(watermark) => format!("start them with --start-after {watermark}"),
        None => "create new ones at LATEST, and wait until they read before the application writes".to_owned(),
    };
    format!(
        "{name} is cut over. Both sides were last found equal at {}, with {}. The stream's later changes are copied, \
         and it was quiet for {} s.\n  Proof: {proof}.\n  Triggers of {}: {triggers}",
        time(state.compared.unwrap_or_default().time_ms),
        items(state),
        QUIET_MS / 1000,
        state.target
    )
}
