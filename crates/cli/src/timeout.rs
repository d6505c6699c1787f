//! Durations on the command line, and how long a command waits for a cluster that can't answer.

use std::time::{Duration, Instant};

use clap::Args;
use dynamo_client::{Client, Error, Records};

use crate::progress::Progress;

const UNITS_MS: [(&str, u64); 6] =
    [("ms", 1), ("s", 1000), ("m", 60_000), ("h", 3_600_000), ("d", 86_400_000), ("w", 7 * 86_400_000)];
/// A hundred years. Much more could not be added to a point in time.
const LONGEST_MS: u64 = 36_525 * 86_400_000;
const PAUSE: Duration = Duration::from_millis(200);
/// A shorter wait is not worth a note.
const SILENT: Duration = Duration::from_secs(1);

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
        loop {
            let error = match call().await {
                Err(error) if error.is_transient() && began.elapsed() < self.patience => error,
                ended => return ended,
            };
            if began.elapsed() >= SILENT {
                progress.waiting(error);
            }
            tokio::time::sleep(PAUSE).await;
        }
    }
}

/// Parses a duration such as `90s`, `1.5h`, `1h30m` or `30d`. Only 0 needs no unit.
pub fn duration(text: &str) -> Result<Duration, String> {
    match milliseconds(text.trim()) {
        Some(ms) if ms <= LONGEST_MS as f64 => Ok(Duration::from_micros((ms * 1000.0).round() as u64)),
        Some(_) => Err("that is more than 100 years".to_owned()),
        None => Err("give a number and a unit (ms, s, m for minutes, h, d, w), such as 90s or 1h30m".to_owned()),
    }
}

/// The same for the length of a measurement, where a number without a unit means seconds.
pub fn seconds(text: &str) -> Result<Duration, String> {
    duration(text).or_else(|why| text.parse::<f64>().map_or(Err(why), |number| duration(&format!("{number}s"))))
}

fn milliseconds(text: &str) -> Option<f64> {
    if text == "0" {
        return Some(0.0);
    }
    let mut rest = text;
    let mut sum = 0.0;
    loop {
        let (number, tail) = rest.split_at(rest.find(|c: char| !c.is_ascii_digit() && c != '.')?);
        let (unit, ms) = UNITS_MS.iter().find(|(unit, _)| tail.starts_with(unit))?;
        sum += number.parse::<f64>().ok()? * *ms as f64;
        rest = &tail[unit.len()..];
        if rest.is_empty() {
            return Some(sum);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_duration_is_a_sum_of_numbers_with_units() {
        for (text, ms) in
            [("0", 0), ("250ms", 250), (" 90s", 90_000), ("1.5m", 90_000), ("1h30m", 5_400_000), ("1w1d", 691_200_000)]
        {
            assert_eq!(duration(text), Ok(Duration::from_millis(ms)), "{text}");
        }
        for text in ["", "30", "s", "1.5.h", "NaN", "-1s", "1h30", "6months", "1M", "1é", "9999999999999999999w"] {
            assert!(duration(text).is_err(), "{text}");
            assert_eq!(seconds(text).ok(), (text == "30").then_some(Duration::from_secs(30)), "{text}");
        }
    }
}
