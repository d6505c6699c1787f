//! Posts a batch to the handler, and judges its response. Status 200 proves nothing: Lambda's emulator also sends it
//! after an exception or a timeout.

use std::{rc::Rc, time::Duration};

use dynamo_dynamodb_client::{
    Rule,
    host::{Host, HttpResponse},
    json::{list, text},
    stream::time_ms,
};
use dynamo_text::escape_controls;
use serde_json::Value;

use crate::host::{HandlerClient, Invocation};

/// Lambda's limit for a request and for a response.
pub const BODY_BYTES_MAX: usize = 6_000_000;
/// A longer message of the handler is cut.
const MESSAGE_CHARS: usize = 300;
/// A gateway has stopped waiting for the handler, which may still work on the call.
const GATEWAY_TIMEOUT: u16 = 504;

/// A record in Lambda's shape. Clones are cheap.
#[derive(Debug, Clone)]
pub struct Event {
    pub(super) sequence: Rc<str>,
    pub(super) time_ms: u64,
    /// The whole record.
    pub json: Rc<str>,
}

impl Event {
    /// Changes a record of `GetRecords` to Lambda's shape, which filters see too. `region` is that of the cluster.
    pub(super) fn reshape(record: &mut Value, stream: &str, region: Option<&str>) {
        let mut arn = Vec::from_iter(stream.splitn(5, ':'));
        if let Some((region, signed_for)) = region.zip(arn.get_mut(3)) {
            *signed_for = region;
            record["awsRegion"] = region.into();
        }
        record["eventSourceARN"] = arn.join(":").into();
        if let Some(identity) = record.get_mut("userIdentity").and_then(Value::as_object_mut) {
            for (api, lambda) in [("Type", "type"), ("PrincipalId", "principalId")] {
                if let Some(value) = identity.remove(api) {
                    identity.insert(lambda.to_owned(), value);
                }
            }
        }
    }

    /// A record without a time is new.
    pub(super) fn of(record: &Value, now_ms: u64) -> Self {
        let sequence = text(&record["dynamodb"]["SequenceNumber"]).into();
        Self { sequence, time_ms: time_ms(record).unwrap_or(now_ms), json: record.to_string().into() }
    }
}

/// How many of these fit into one request. The first one does in any case.
pub(super) fn fitting(events: &[Event]) -> usize {
    let mut bytes = r#"{"Records":[]}"#.len();
    let fits = |event: &&Event| {
        bytes += event.json.len() + 1;
        bytes <= BODY_BYTES_MAX
    };
    events.iter().take_while(fits).count().max(events.len().min(1))
}

/// What has become of a batch.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    Handled,
    /// The handler has not got it, so this uses up no attempt.
    Away(String),
    /// Only its first records are handled.
    Failed {
        handled: usize,
        why: String,
    },
}

impl Verdict {
    fn failed(why: impl Into<String>) -> Self {
        Self::Failed { handled: 0, why: why.into() }
    }

    pub fn handled_of(&self, count: usize) -> usize {
        match *self {
            Self::Handled => count,
            Self::Away(_) => 0,
            Self::Failed { handled, .. } => {
                assert!(handled < count, "a failed batch has a record that is not handled");
                handled
            }
        }
    }
}

/// The handler of one trigger.
pub struct Handler {
    /// How it is reached.
    pub client: Box<dyn HandlerClient>,
    /// A call that takes longer has failed.
    pub timeout_ms: u64,
    /// How long a call gets to end after its timeout, or after its process was lost.
    pub grace_ms: u64,
    /// Lambda's `ReportBatchItemFailures`.
    pub reports_items: bool,
}

impl Handler {
    /// Makes one call.
    pub(super) async fn invoke(&self, host: &dyn Host, events: &[Event], on_timeout: impl Fn(&str)) -> Verdict {
        assert!(!events.is_empty() && fitting(events) == events.len(), "a batch is one request");
        let records = Vec::from_iter(events.iter().map(|event| &*event.json)).join(",");
        let mut call = self.client.post(format!(r#"{{"Records":[{records}]}}"#));
        let Some(invocation) = host.within(self.timeout_ms, &mut call).await else {
            let why = format!("the handler has not answered within {:?}", Duration::from_millis(self.timeout_ms));
            on_timeout(&why);
            // Lambda would end the handler. Here it goes on, and could overwrite what a later call writes.
            if host.keeps(Rule::GraceAfterTimeout) {
                host.within(self.grace_ms, call).await;
            }
            return Verdict::failed(why);
        };
        match invocation {
            Invocation::Unreachable(why) => Verdict::Away(format!("the handler can't be reached: {why}")),
            Invocation::BrokenOff(why) => Verdict::failed(format!("the handler has broken off: {why}")),
            Invocation::Answered { response, .. } if response.status == GATEWAY_TIMEOUT => {
                let why = format!("the handler has timed out at a gateway, with the status {GATEWAY_TIMEOUT}");
                on_timeout(&why);
                host.sleep(self.grace_ms).await;
                Verdict::failed(why)
            }
            Invocation::Answered { response, is_error } => match judge(events, &response, is_error, self.reports_items)
            {
                Ok(verdict) => verdict,
                // It may name failed records.
                Err(UnreadableJson) if host.keeps(Rule::UnreadResponseFails) => {
                    Verdict::failed("the handler answers with JSON that can't be read")
                }
                Err(UnreadableJson) => Verdict::Handled,
            },
        }
    }
}

/// Why a call has not reached the handler's code, if this status says so. Lambda counts no attempt either for a
/// function that is missing, forbidden or throttled.
fn cause_of_absence(status: u16) -> Option<&'static str> {
    match status {
        300..=399 => Some("the handler has moved, and no redirect is followed"),
        401 | 403 | 407 => Some("the handler refuses the trigger's credentials"),
        404 | 405 | 421 => Some("no handler is at this URL"),
        408 | 429 => Some("the handler is busy"),
        502 | 503 => Some("the handler is not available"),
        _ => None,
    }
}

/// A response with a good status whose body looks like JSON, and can't be parsed.
#[derive(Debug)]
struct UnreadableJson;

fn judge(
    events: &[Event],
    response: &HttpResponse,
    is_error: bool,
    reports_items: bool,
) -> Result<Verdict, UnreadableJson> {
    let failed = |why: &str| Verdict::failed(format!("the handler {why}"));
    let status = response.status;
    if response.body.len() > BODY_BYTES_MAX {
        return Ok(Verdict::failed("the handler's answer is longer than 6 MB"));
    }
    let body = String::from_utf8_lossy(&response.body);
    // Byte order marks and UTF-16 must not hide that it is JSON.
    let body = body.trim_start_matches(|letter: char| letter.is_whitespace() || "\0\u{feff}\u{fffd}".contains(letter));
    let parsed = if body.is_empty() { Some(Value::Null) } else { serde_json::from_str(body).ok() };
    let reply = parsed.as_ref().unwrap_or(&Value::Null);
    // An exception without a message has only its type.
    let error = [&reply["errorMessage"], &reply["errorType"]].into_iter().find(|member| !member.is_null());
    // Lambda's emulator reports a crashed function with 502 and an error.
    let has_run = (is_error || error.is_some()) && status != 429;
    if !has_run && let Some(cause) = cause_of_absence(status) {
        return Ok(Verdict::Away(format!("{cause}: it answers with the status {status}")));
    }
    if let Some(message) = error {
        let message: String = text(message).chars().take(MESSAGE_CHARS).collect();
        return Ok(failed(&format!("has failed: {}", escape_controls(&message))));
    }
    if !(200..300).contains(&status) {
        return Ok(failed(&format!("answers with the status {status}")));
    }
    let is_gzip = response.body.starts_with(&[0x1f, 0x8b]);
    let failures = &reply["batchItemFailures"];
    Ok(match parsed {
        _ if is_error => failed("answers with X-Amz-Function-Error"),
        _ if !reply.is_object() && body.contains("Task timed out") => failed("has timed out"),
        None if body.starts_with(['{', '[', '"']) || is_gzip => return Err(UnreadableJson),
        None if reports_items => failed("answers with no JSON, which ReportBatchItemFailures needs"),
        // Go and C# write this name by default.
        _ if list(&reply["BatchItemFailures"]).next().is_some() => {
            failed("must spell batchItemFailures with a small b")
        }
        _ if failures.is_null() || failures.as_array().is_some_and(Vec::is_empty) => Verdict::Handled,
        // Lambda would ignore them, and the records would be lost.
        _ if !reports_items => failed("names failed records, which needs ReportBatchItemFailures"),
        _ => {
            let position =
                |failure: &Value| events.iter().position(|event| failure["itemIdentifier"] == *event.sequence);
            // An unknown one is `None`, which is the lowest.
            match failures.as_array().and_then(|failures| failures.iter().map(position).min()?) {
                Some(handled) => {
                    Verdict::Failed { handled, why: format!("the handler fails on {}", events[handled].sequence) }
                }
                None => failed("names a failed record that is not in the batch"),
            }
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn event(sequence: &str, bytes: usize) -> Event {
        Event { sequence: sequence.into(), time_ms: 0, json: "1".repeat(bytes).into() }
    }

    #[test]
    fn only_an_answer_without_any_sign_of_failure_is_a_success() {
        let failures = |list: &[&str]| {
            let list = Vec::from_iter(list.iter().map(|id| format!(r#"{{"itemIdentifier": {id}}}"#))).join(",");
            format!(r#"{{"batchItemFailures": [{list}]}}"#)
        };
        // How many of three records are handled: without ReportBatchItemFailures, and with it.
        for (status, is_error, body, handled) in [
            (200, false, "", [3, 3]),
            (204, false, "null", [3, 3]),
            (200, false, "OK", [3, 0]),
            (200, false, r#"{"echo": "Task timed out", "batchItemFailures": null}"#, [3, 3]),
            (200, false, &failures(&[]), [3, 3]),
            (200, false, &failures(&[r#""12""#, r#""11""#]), [0, 1]),
            (200, false, &failures(&[r#""12""#, r#""""#]), [0, 0]),
            (200, false, &failures(&["null"]), [0, 0]),
            (200, false, r#"{"batchItemFailures": "12"}"#, [0, 0]),
            (200, false, r#"{"errorMessage": "", "errorType": "KeyError"}"#, [0, 0]),
            (200, false, "Task timed out after 3.00 seconds", [0, 0]),
            (200, false, r#"{"errorMessage":"\ud83d"}"#, [0, 0]),
            (200, false, r#"{"errorMessage": "cut sho"#, [0, 0]),
            (200, false, r#"{"errorMessage": "x", "rate": NaN}"#, [0, 0]),
            (200, false, "\u{feff}{\"errorMessage\": \"x\"}", [0, 0]),
            (200, false, "\0{\0\"\0e", [0, 0]),
            (200, false, &"[".repeat(200), [0, 0]),
            (200, false, r#"{"errorType": "java.lang.NullPointerException"}"#, [0, 0]),
            (200, false, r#"{"BatchItemFailures": [{"ItemIdentifier": "11"}]}"#, [0, 0]),
            (200, true, "{}", [0, 0]),
            (307, false, "", [0, 0]),
            (503, false, "", [0, 0]),
        ] {
            let events = ["10", "11", "12"].map(|sequence| event(sequence, 1));
            let response = HttpResponse { status, body: body.to_owned().into() };
            let judged = [false, true]
                .map(|reports| judge(&events, &response, is_error, reports).map_or(0, |verdict| verdict.handled_of(3)));
            assert_eq!(judged, handled, "{status} {body}");
        }
    }

    #[test]
    fn a_call_that_has_not_reached_the_handler_uses_up_no_attempt() {
        let is_away = |status, is_error, body: &str| {
            let response = HttpResponse { status, body: body.to_owned().into() };
            matches!(judge(&[event("10", 1)], &response, is_error, true), Ok(Verdict::Away(_)))
        };
        for status in [302, 307, 401, 403, 404, 405, 429, 502, 503] {
            assert!(is_away(status, false, "<h1>no healthy upstream</h1>"), "{status}");
            assert!(is_away(status, false, r#"{"message": "no route"}"#), "{status}");
        }
        for status in [400, 413, 422, 500] {
            assert!(!is_away(status, false, ""), "{status}");
        }
        assert!(!is_away(502, false, r#"{"errorType": "Runtime.ExitError"}"#));
        assert!(!is_away(503, true, ""));
        assert!(is_away(429, false, r#"{"errorMessage": "Rate exceeded"}"#));
    }

    #[test]
    fn a_batch_has_at_most_6_mb_and_at_least_one_record() {
        let events = [7_000_000, 2_000_000, 2_000_000, 2_000_000].map(|bytes| event("1", bytes));
        assert_eq!([fitting(&events), fitting(&events[1..]), fitting(&[])], [1, 2, 0]);
    }
}
