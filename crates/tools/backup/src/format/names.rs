//! The names of objects. Each has the random number of the run that made it, so no name is used twice.
//!
//! The parsers are strict: a file with any other name is foreign, and no command reads or deletes it.

use crate::error::{Result, refuse};

pub const MARKER: &str = "FORMAT";
pub const MANIFESTS: &str = "manifests";
pub const PARTS: &str = "parts";
pub const RUNS: &str = "runs";
pub const LOCKS: &str = "locks";
pub const DAMAGED: &str = "damaged";
pub const LEDGER: &str = "ledger";

/// Checks that a text can be the ID of a backup.
pub fn check_id(id: &str) -> Result<()> {
    if !is_id(id) {
        refuse!(BadOption, "{id:?} is no ID for a backup: use 1 to 100 of a-z A-Z 0-9 . _ - and no dot at the start");
    }
    Ok(())
}

fn is_id(text: &str) -> bool {
    let is_plain = text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte));
    // Copies tend to lack hidden files, and macOS adds hidden files of its own.
    is_plain && (1..=100).contains(&text.len()) && !text.starts_with('.')
}

pub fn new_run() -> String {
    format!("{:016x}", rand::random::<u64>())
}

fn is_run(text: &str) -> bool {
    text.len() == 16 && text.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'))
}

/// The name of an object in this folder, without its ending. `None` unless it has one of these endings.
fn stem<'a>(object: &'a str, folder: &str, endings: &[&str]) -> Option<&'a str> {
    let (stem, ending) = object.strip_prefix(folder)?.strip_prefix('/')?.rsplit_once('.')?;
    endings.contains(&ending).then_some(stem)
}

/// The name of a part, or the stem of a checkpoint.
pub fn numbered(run: &str, number: u64) -> String {
    format!("{run}-{number}")
}

/// The run in a [`numbered`] name.
pub fn run_of(name: &str) -> Option<&str> {
    let (run, number) = name.split_once('-')?;
    (is_run(run) && number.parse::<u64>().is_ok()).then_some(run)
}

pub fn manifest(id: &str, run: &str) -> String {
    format!("{MANIFESTS}/{id}.{run}.manifest")
}

/// The ID and the run.
pub fn parse_manifest(object: &str) -> Option<(&str, &str)> {
    stem(object, MANIFESTS, &["manifest"])?.rsplit_once('.').filter(|(id, run)| is_id(id) && is_run(run))
}

/// The name of an empty object that says that a backup has finished.
pub fn receipt(id: &str, run: &str, sequence: u64) -> String {
    format!("{LEDGER}/{id}.{}.finished", numbered(run, sequence))
}

/// What the name of a [`receipt`] says about its backup.
pub struct ReceiptName<'a> {
    pub id: &'a str,
    pub run: &'a str,
    pub sequence: u64,
}

pub fn parse_receipt(object: &str) -> Option<ReceiptName<'_>> {
    let (id, numbered) = stem(object, LEDGER, &["finished"])?.rsplit_once('.').filter(|(id, _)| is_id(id))?;
    let (_, sequence) = numbered.split_once('-')?;
    Some(ReceiptName { id, run: run_of(numbered)?, sequence: sequence.parse().ok()? })
}

pub fn new_release() -> String {
    format!("{LEDGER}/{}.released", new_run())
}

pub fn is_release(object: &str) -> bool {
    stem(object, LEDGER, &["released"]).is_some_and(is_run)
}

pub fn values(part: &str) -> String {
    format!("{PARTS}/{part}.values")
}

pub fn index(part: &str) -> String {
    format!("{PARTS}/{part}.index")
}

/// The mark that says that one of a part's objects is damaged.
pub fn mark(object: &str) -> String {
    object.replacen(PARTS, DAMAGED, 1)
}

/// The part that values, an index or a mark belong to.
pub fn part_of(object: &str) -> Option<&str> {
    let part = [PARTS, DAMAGED].iter().find_map(|folder| stem(object, folder, &["values", "index"]));
    part.filter(|part| run_of(part).is_some())
}

pub fn checkpoint(run: &str, number: u64) -> String {
    format!("{RUNS}/{}.checkpoint", numbered(run, number))
}

pub fn run_of_checkpoint(object: &str) -> Option<&str> {
    run_of(stem(object, RUNS, &["checkpoint"])?)
}

pub fn commit(run: &str) -> String {
    format!("{RUNS}/{run}.commit")
}

pub fn run_of_commit(object: &str) -> Option<&str> {
    stem(object, RUNS, &["commit"]).filter(|run| is_run(run))
}

pub fn lock(run: &str) -> String {
    format!("{LOCKS}/{run}.lock")
}

pub fn heartbeat(run: &str) -> String {
    format!("{LOCKS}/{run}.heartbeat")
}

/// The run of a lock or a heartbeat.
pub fn run_of_lock(object: &str) -> Option<&str> {
    stem(object, LOCKS, &["lock", "heartbeat"]).filter(|run| is_run(run))
}
