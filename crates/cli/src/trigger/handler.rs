//! Posts a batch to the handler, and judges its answer. Status 200 proves nothing: Lambda's emulator also sends it
//! after an exception or a timeout.

use std::time::Duration;

use reqwest::{Client, StatusCode, Url, redirect::Policy};
use serde_json::Value;
use tokio::{sync::Semaphore, time::timeout};

use crate::{
    failure::Failure,
    tables::{api::cause, cells::inert, description::text, reading::time_ms},
};

/// Lambda's limit for a request and for an answer.
const BODY_BYTES_MAX: usize = 6_000_000;
/// A longer message of the handler is cut.
const MESSAGE_CHARS: usize = 300;

/// A record in Lambda's shape.
#[derive(Debug)]
pub struct Event {
    pub sequence: String,
    pub time_ms: u64,
    pub json: String,
}

impl Event {
    /// Changes a record of `GetRecords` to Lambda's shape, which filters see too.
    pub fn reshape(record: &mut Value, stream: &str) {
        record["eventSourceARN"] = stream.into();
        if let Some(identity) = record.get_mut("userIdentity").and_then(Value::as_object_mut) {
            for (api, lambda) in [("Type", "type"), ("PrincipalId", "principalId")] {
                let value = identity.remove(api);
                identity.extend(value.map(|value| (lambda.to_owned(), value)));
            }
        }
    }

    pub fn of(record: &Value) -> Self {
        let sequence = text(&record["dynamodb"]["SequenceNumber"]).to_owned();
        Self { sequence, time_ms: time_ms(record), json: record.to_string() }
    }
}

/// How many of these fit into one request: at most `most`, and the first one in any case.
pub fn fitting(events: &[Event], most: usize) -> usize {
    let mut bytes = r#"{"Records":[]}"#.len();
    let fits = |event: &&Event| {
        bytes += event.json.len() + 1;
        bytes <= BODY_BYTES_MAX
    };
    events.iter().take(most).take_while(fits).count().max(events.len().min(1))
}

/// What has become of a batch.
#[derive(Debug, PartialEq, Eq)]
pub enum Verdict {
    Handled,
    /// The handler has not looked at it, so this uses up no attempt.
    Away(String),
    /// Only so many of its first records are handled.
    Failed(usize, String),
}

/// The handler of one trigger.
pub struct Handler {
    url: Url,
    client: Client,
    timeout: Duration,
    turns: Semaphore,
    reports_items: bool,
}

impl Handler {
    /// `reports_items` is Lambda's `ReportBatchItemFailures`.
    pub fn new(url: Url, timeout: Duration, concurrency: usize, reports_items: bool) -> Result<Self, Failure> {
        // A connection that the handler closes for idleness would cost a batch an attempt.
        let builder = Client::builder().no_proxy().redirect(Policy::none()).pool_idle_timeout(Duration::from_secs(1));
        let builder = builder.connect_timeout(Duration::from_secs(5).min(timeout / 2));
        let client = if url.scheme() == "http" { builder.tls_certs_only([]) } else { builder }.build();
        let client = client.map_err(|error| Failure::usage(format!("can't use TLS: {}", cause(&error))))?;
        Ok(Self { url, client, timeout, turns: Semaphore::new(concurrency), reports_items })
    }

    /// Its URL, without the parts that may be secret.
    pub fn shown(&self) -> String {
        self.url.origin().ascii_serialization()
    }

    /// Makes one call, if `may_begin` when it has its turn.
    pub async fn post(&self, events: &[Event], may_begin: impl Fn() -> bool) -> Verdict {
        let _turn = self.turns.acquire().await;
        if !may_begin() {
            return Verdict::Away("the lease has run out".to_owned());
        }
        let body = format!(r#"{{"Records":[{}]}}"#, Vec::from_iter(events.iter().map(|its| &its.json[..])).join(","));
        let exchange = async {
            let request = self.client.post(self.url.clone()).header("content-type", "application/json").body(body);
            let (mut answer, mut body) = (request.send().await?, Vec::new());
            while let Some(chunk) = answer.chunk().await? {
                body.extend_from_slice(&chunk);
                if body.len() > BODY_BYTES_MAX {
                    return Ok(Verdict::Failed(0, "the handler's answer is longer than 6 MB".to_owned()));
                }
            }
            let is_error = answer.headers().contains_key("x-amz-function-error");
            Ok::<_, reqwest::Error>(self.judge(events, answer.status(), is_error, &String::from_utf8_lossy(&body)))
        };
        match timeout(self.timeout, exchange).await {
            Ok(Ok(verdict)) => verdict,
            Ok(Err(error)) if error.is_connect() => {
                Verdict::Away(format!("the handler can't be reached: {}", cause(&error)))
            }
            Ok(Err(error)) => Verdict::Failed(0, format!("the handler has broken off: {}", cause(&error))),
            Err(_) => Verdict::Failed(0, format!("the handler has not answered within {:?}", self.timeout)),
        }
    }

    fn judge(&self, events: &[Event], status: StatusCode, is_error: bool, body: &str) -> Verdict {
        let failed = |why: &str| Verdict::Failed(0, format!("the handler {why}"));
        let parsed = serde_json::from_str::<Value>(body).ok().or(body.trim().is_empty().then_some(Value::Null));
        let answer = parsed.as_ref().unwrap_or(&Value::Null);
        let failures = answer.get("batchItemFailures").filter(|list| !list.is_null() && **list != Value::Array(vec![]));
        if status == StatusCode::TOO_MANY_REQUESTS {
            return Verdict::Away("the handler is busy: it answers with the status 429".to_owned());
        } else if let Some(message) = answer.get("errorMessage").filter(|message| !message.is_null()) {
            let message: String = text(message).chars().take(MESSAGE_CHARS).collect();
            return failed(&format!("has failed: {}", inert(&message)));
        } else if status.is_redirection() {
            return failed(&format!("answers with the status {status}, and no redirect is followed"));
        } else if !status.is_success() {
            return failed(&format!("answers with the status {status}"));
        } else if is_error {
            return failed("answers with X-Amz-Function-Error");
        } else if !answer.is_object() && body.contains("Task timed out") {
            return failed("has timed out");
        }
        match failures {
            None if self.reports_items && parsed.is_none() => {
                failed("answers with no JSON, which ReportBatchItemFailures needs")
            }
            None => Verdict::Handled,
            // Lambda would ignore them, and the records would be lost.
            Some(_) if !self.reports_items => failed("names failed records, which needs ReportBatchItemFailures"),
            Some(failures) => {
                let place = |failure: &Value| events.iter().position(|its| failure["itemIdentifier"] == its.sequence);
                // An unknown one is `None`, which is the lowest.
                match failures.as_array().and_then(|failures| failures.iter().map(place).min()?) {
                    Some(first) => Verdict::Failed(first, format!("the handler fails on {}", events[first].sequence)),
                    None => failed("names a failed record that is not in the batch"),
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn event(sequence: &str, bytes: usize) -> Event {
        Event { sequence: sequence.to_owned(), time_ms: 0, json: "1".repeat(bytes) }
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
            (200, true, "{}", [0, 0]),
            (307, false, "", [0, 0]),
            (503, false, "", [0, 0]),
        ] {
            let judged = [false, true].map(|reports_items| {
                let handler = Handler::new("http://a".parse().unwrap(), Duration::MAX, 1, reports_items).unwrap();
                let events = ["10", "11", "12"].map(|sequence| event(sequence, 1));
                match handler.judge(&events, status.try_into().unwrap(), is_error, body) {
                    Verdict::Failed(handled, _) => handled,
                    verdict => 3 * usize::from(verdict == Verdict::Handled),
                }
            });
            assert_eq!(judged, handled, "{status} {body}");
        }
    }

    #[test]
    fn a_batch_has_at_most_6_mb_and_at_least_one_record() {
        let events = [7_000_000, 2_000_000, 2_000_000, 2_000_000].map(|bytes| event("1", bytes));
        assert_eq!(
            [fitting(&events, 9), fitting(&events[1..], 9), fitting(&events[1..], 1), fitting(&[], 9)],
            [1, 2, 1, 0]
        );
    }
}
