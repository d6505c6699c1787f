//! Durations on the command line, and how long a command waits for a cluster that can't answer.

use std::time::{Duration, Instant};

use backon::{ConstantBuilder, Retryable};
use clap::Args;
use dynamo_client::{Client, Error, Records};
use jiff::{Span, SpanRelativeTo};

use crate::progress::Progress;

/// A hundred years. Much more could not be added to a point in time.
const DURATION_MAX: Duration = Duration::from_hours(36_525 * 24);
const PAUSES: ConstantBuilder = ConstantBuilder::new().with_delay(Duration::from_millis(200)).without_max_times();
/// A shorter wait is not worth a note.
const NOTICEABLE_WAIT: Duration = Duration::from_secs(1);

/// How long to wait.
#[derive(Debug, Clone, Copy, Args)]
pub struct Timeout {
    /// Give up after this long without progress, such as 30s or 10m
    #[arg(long, default_value = "2m", value_name = "DURATION", value_parser = duration)]
    pub patience: Duration,
}

impl Timeout {
    /// The client's calls for many records. They wait this long, and tell the user why.
    pub fn records(self, client: &Client, progress: &Progress) -> Records {
        let progress = progress.clone();
        client.records().with_patience(self.patience).on_wait(move |error| progress.waiting(error))
    }

    /// Repeats another call in the same way.
    pub async fn repeat<T>(self, progress: &Progress, call: impl AsyncFn() -> Result<T, Error>) -> Result<T, Error> {
        let began = Instant::now();
        let may_retry = |error: &Error| error.is_transient() && began.elapsed() < self.patience;
        let report = |error: &Error, _| {
            if began.elapsed() >= NOTICEABLE_WAIT {
                progress.waiting(error);
            }
        };
        (|| call()).retry(PAUSES).when(may_retry).notify(report).await
    }
}

/// Parses a duration such as `90s`, `1.5h`, `1h30m` or `30d`. Only 0 needs no unit.
pub fn duration(text: &str) -> Result<Duration, String> {
    let text = text.trim();
    if text == "0" {
        return Ok(Duration::ZERO);
    }
    // Months and years have no fixed length, so the conversion refuses them.
    let signed = text.parse::<Span>().and_then(|span| span.to_duration(SpanRelativeTo::days_are_24_hours()));
    match signed.and_then(Duration::try_from) {
        Ok(duration) if duration <= DURATION_MAX => Ok(duration),
        Ok(_) => Err("that is more than 100 years".to_owned()),
        Err(_) => Err("give a number and a unit (ms, s, m for minutes, h, d, w), such as 90s or 1h30m".to_owned()),
    }
}

/// The same for the length of a measurement, where a number without a unit means seconds.
pub fn seconds(text: &str) -> Result<Duration, String> {
    match text.parse::<f64>() {
        Ok(number) => duration(&format!("{number}s")),
        Err(_) => duration(text),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_duration_is_a_sum_of_numbers_with_units() {
        for (text, ms) in [
            ("0", 0),
            ("250ms", 250),
            (" 90s", 90_000),
            ("1.5m", 90_000),
            ("1h30m", 5_400_000),
            ("1w1d", 691_200_000),
            ("0h30m", 1_800_000),
            ("1000w", 604_800_000_000),
        ] {
            assert_eq!(duration(text), Ok(Duration::from_millis(ms)), "{text}");
        }
        for text in
            ["", "30", "s", "1.5.h", "NaN", "-1s", "1h30", "6months", "1M", "1é", "6000w", "9999999999999999999w"]
        {
            assert!(duration(text).is_err(), "{text}");
            assert_eq!(seconds(text).ok(), (text == "30").then_some(Duration::from_secs(30)), "{text}");
        }
    }
}
