//! Times on the command line, as `date`, `git`, Go's logs and the AWS CLI print them.

use jiff::{SignedDuration, Timestamp, civil};

/// A time, or `None` for the latest one.
#[derive(Debug, Clone, Copy)]
pub struct Moment(pub Option<Timestamp>);

/// A time needs its zone, because the user's and the cluster's may differ.
pub fn parse(text: &str) -> Result<Moment, String> {
    let text = text.trim().to_uppercase();
    if text == "LATEST" {
        return Ok(Moment(None));
    }
    match with_zone(&text).or_else(|| since_1970(&text)) {
        Some(time) => Ok(Moment(Some(time))),
        None if text.parse::<civil::DateTime>().is_ok() => {
            Err("give the time with its zone: add Z for UTC, or an offset such as +01:00".to_owned())
        }
        None => Err("give a time such as 2027-01-15T08:00:00Z, seconds since 1970, or latest".to_owned()),
    }
}

/// A date and a time in capitals, followed by an offset, a name for UTC, or both.
fn with_zone(text: &str) -> Option<Timestamp> {
    let without_utc = [" UTC", " GMT", "UTC", " Z"].iter().find_map(|zone| text.strip_suffix(zone));
    // `git` and Go put a blank before the offset.
    let joined = without_utc.unwrap_or(text).replace(" +", "+").replace(" -", "-");
    match joined.parse() {
        Ok(time) => Some(time),
        Err(_) if without_utc.is_some() => format!("{joined}Z").parse().ok(),
        Err(_) => None,
    }
}

/// Shows milliseconds since 1970, to the second.
pub fn time(ms: u64) -> String {
    format!("{:.0}", Timestamp::from_millisecond(ms as i64).unwrap_or_default())
}

/// Ten digits are seconds, and thirteen are milliseconds. Any other number may be a date.
fn since_1970(text: &str) -> Option<Timestamp> {
    let number = text.trim_start_matches('@');
    let unit = match number.split('.').next()?.len() {
        10 => "s",
        13 => "ms",
        _ => return None,
    };
    Timestamp::from_duration(format!("{number}{unit}").parse::<SignedDuration>().ok()?).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_is_taken_in_each_form_that_has_a_zone() {
        let time = |text: &str| parse(text).map(|Moment(time)| time.map(|time| time.to_string()));
        for text in [
            "2026-01-02T13:10:52Z",
            "2026-01-02 15:10:52 +0200",
            "2026-01-02 08:10:52 -05:00",
            "2026-01-02T15:10:52.000000+02:00",
            "2026-01-02 13:10:52 utc",
            "2026-01-02 13:10:52 +0000 UTC",
            "1767359452",
            "@1767359452.0",
            "1767359452000",
        ] {
            assert_eq!(time(text), Ok(Some("2026-01-02T13:10:52Z".to_owned())), "{text}");
        }
        assert_eq!(time("latest"), Ok(None));
        for text in ["2026-01-02 15:10:52", "2026-01-02 15:10:52 CET", "20260102", "20260102131052", "", "UTC"] {
            assert!(time(text).is_err(), "{text}");
        }
    }
}
