//! The audit log: one line of JSON on standard error for each change and each refused caller
//! (docs/operating/SECURITY.md#the-audit-log).
//!
//! A line has the shape of the node's JSON log, whatever `log.format` and `log.level` are. It has only printable ASCII,
//! so a caller's text can neither end the line nor steer a terminal.

use std::fmt::Write;

use dynamo_admission::{Intent, Repeats};
use jiff::Timestamp;
use metrics::{Counter, counter, describe_counter};
use parking_lot::Mutex;
use serde::Serialize;

use super::Principal;
use crate::config::Config;

const TARGET: &str = "dynamo_node::audit";
/// Longer texts are cut.
const NAME_CHARS: usize = 300;
const DETAIL_CHARS: usize = 4000;
/// How many different lines of each kind the log takes in a minute.
const UNAUTHENTICATED_LINES_MAX: usize = 20;
const REFUSED_LINES_MAX: usize = 60;
const BULK_LINES_MAX: usize = 1000;
const SESSION_LINES_MAX: usize = 1000;
/// These results leave open whether a change has happened, so each gets its line.
const MAY_HAVE_CHANGED: [&str; 7] =
    ["ok", "unknown", "InternalServerError", "Internal", "Unavailable", "Aborted", "ServiceUnavailable"];

/// The kinds of lines.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Event {
    /// A call to change the ring, a bucket, a table or a backup.
    Change,
    /// A caller was turned away for its credentials.
    Denied,
    /// A listing, an export, a backup, an import or a restore.
    Bulk,
    /// A call about the items of a table that asks for this.
    Data,
    /// A caller has got temporary credentials.
    Session,
}

pub(super) struct Entry<'a> {
    pub event: Event,
    pub principal: &'a Principal,
    pub operation: &'a str,
    pub dataset: &'a str,
    pub detail: &'a str,
    pub result: &'a str,
    pub request_id: Option<&'a str>,
}

#[derive(Serialize)]
struct Line<'a> {
    timestamp: Timestamp,
    level: &'static str,
    fields: Fields<'a>,
    target: &'static str,
}

#[derive(Serialize)]
struct Fields<'a> {
    message: &'static str,
    event: Event,
    node: &'a str,
    caller: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    session: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    subject: Option<&'a str>,
    from: Option<String>,
    door: super::ListenerKind,
    operation: &'a str,
    dataset: &'a str,
    #[serde(skip_serializing_if = "str::is_empty")]
    detail: &'a str,
    result: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    request_id: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    skipped: Option<u64>,
}

pub(super) struct Audit {
    /// `None` if the log is off.
    node: Option<String>,
    // Each kind of line has its own filter for repeats, so that a flood of one kind hides no other.
    unauthenticated: Mutex<Repeats>,
    /// For the refused calls of known callers.
    refused: Mutex<Repeats>,
    bulk: Mutex<Repeats>,
    sessions: Mutex<Repeats>,
    skipped: Counter,
    lost: Counter,
}

impl Audit {
    pub fn new(config: &Config) -> Self {
        const SKIPPED: &str = "dynamo_audit_lines_skipped_total";
        describe_counter!(
            SKIPPED,
            "Lines left out of the audit log: repeated refusals, or for a slow reader of the log"
        );
        Self {
            node: config.log.audit.then(|| config.node.name.clone()),
            unauthenticated: Mutex::new(Repeats::new(UNAUTHENTICATED_LINES_MAX)),
            refused: Mutex::new(Repeats::new(REFUSED_LINES_MAX)),
            bulk: Mutex::new(Repeats::new(BULK_LINES_MAX)),
            sessions: Mutex::new(Repeats::new(SESSION_LINES_MAX)),
            skipped: counter!(SKIPPED, "reason" => "repeated"),
            lost: counter!(SKIPPED, "reason" => "slow-reader"),
        }
    }

    /// A caller was turned away before it had a permit.
    pub fn denied(&self, now_us: u64, principal: &Principal, intent: &Intent<'_>, result: &str) {
        let &Intent { operation, dataset, .. } = intent;
        self.note(
            now_us,
            &Entry { event: Event::Denied, principal, operation, dataset, detail: "", result, request_id: None },
        );
    }

    /// Writes the entry's line, unless it repeats a recent one.
    #[cold]
    pub fn note(&self, now_us: u64, entry: &Entry<'_>) {
        let Some(node) = &self.node else { return };
        let &Entry { event, principal, operation, dataset, result, .. } = entry;
        let caller = &**principal.caller.name();
        let host = principal.from.map(|from| from.ip().to_string()).unwrap_or_default();
        // `None` leaves the line out. A number says how many lines were left out before this one.
        let skipped = match event {
            Event::Data => Some(0),
            Event::Change if MAY_HAVE_CHANGED.contains(&result) => Some(0),
            Event::Denied if principal.caller.rights.are_none() => {
                self.unauthenticated.lock().admit(now_us, &[&host, caller])
            }
            Event::Denied | Event::Change => {
                self.refused.lock().admit(now_us, &[&host, caller, operation, dataset, result])
            }
            Event::Session => self.sessions.lock().admit(now_us, &[&host, caller, entry.detail]),
            Event::Bulk => {
                // One listing or backup makes many calls. They share one line, and do not count as left out.
                if self.bulk.lock().admit(now_us, &[&host, caller, operation, dataset]).is_none() {
                    return;
                }
                Some(0)
            }
        };
        match skipped {
            None => self.skipped.increment(1),
            // A flood of other lines must not push out that of a change.
            Some(_) if event != Event::Change && !dynamo_output::has_room() => self.lost.increment(1),
            Some(skipped) => dynamo_output::errln!("{}", line(node, entry, skipped)),
        }
    }
}

fn line(node: &str, entry: &Entry<'_>, skipped: u64) -> String {
    let &Entry { event, principal, operation, dataset, detail, result, request_id } = entry;
    let session = principal.caller.session.as_deref();
    let fields = Fields {
        message: "audit",
        event,
        node,
        caller: truncate(principal.caller.name(), NAME_CHARS),
        session: session.and_then(|session| session.name.as_deref()),
        subject: session.map(|session| session.subject.as_str()),
        from: principal.from.map(|from| std::net::SocketAddr::new(from.ip().to_canonical(), from.port()).to_string()),
        door: principal.listener,
        operation,
        dataset: truncate(dataset, NAME_CHARS),
        detail: truncate(detail, DETAIL_CHARS),
        result,
        request_id,
        skipped: (skipped > 0).then_some(skipped),
    };
    let json = serde_json::to_string(&Line { timestamp: Timestamp::now(), level: "INFO", fields, target: TARGET });
    escape_to_ascii(&json.expect("it has only texts and numbers"))
}

/// Writes each character of `json` that is no printable ASCII as an escape of JSON.
fn escape_to_ascii(json: &str) -> String {
    let mut escaped = String::new();
    for unit in json.encode_utf16() {
        match u8::try_from(unit) {
            Ok(byte @ b' '..=b'~') => escaped.push(byte.into()),
            _ => write!(escaped, "\\u{unit:04x}").expect("a string takes any text"),
        }
    }
    escaped
}

fn truncate(text: &str, chars: usize) -> &str {
    text.char_indices().nth(chars).map_or(text, |(at, _)| &text[..at])
}
