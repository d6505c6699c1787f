//! Tests cron expressions and time zones.

use dynamo_operator::backups::calendar::Calendar;
use k8s_openapi::jiff::Timestamp;

fn at(time: &str) -> u64 {
    time.parse::<Timestamp>().unwrap().as_second().try_into().unwrap()
}

#[test]
fn a_nightly_backup_runs_once_in_the_nights_when_the_clocks_change() {
    let calendar = Calendar::new("30 2 * * *", "Europe/Berlin").unwrap();
    let spring = ["2026-03-28T01:30Z", "2026-03-29T01:00Z", "2026-03-30T00:30Z"];
    let autumn = ["2026-10-24T00:30Z", "2026-10-25T00:30Z", "2026-10-26T01:30Z"];
    for pair in spring.windows(2).chain(autumn.windows(2)) {
        let (run, next) = (at(pair[0]), at(pair[1]));
        for now in (run..next).step_by(600) {
            assert_eq!((calendar.latest(now), calendar.after(now)), (Some(run), Some(next)), "{pair:?} at {now}");
        }
    }
}

#[test]
fn expressions_mean_what_they_mean_in_a_cron_job() {
    for (expression, next) in [
        ("@daily", "2026-01-02T00:00Z"),
        ("0/15 * * * *", "2026-01-01T00:15Z"),
        ("0 5 * * sun", "2026-01-04T05:00Z"),
        ("0 0 20 * 0", "2026-01-04T00:00Z"),
    ] {
        assert_eq!(Calendar::new(expression, "UTC").unwrap().after(at("2026-01-01T00:00Z")), Some(at(next)));
    }
}

#[test]
fn a_schedule_that_would_never_run_is_refused() {
    for (expression, zone, says) in
        [("61 * * * *", "UTC", "is invalid"), ("0 0 30 2 *", "UTC", "no date"), ("@daily", "Berlin", "is unknown")]
    {
        let message = Calendar::new(expression, zone).unwrap_err().message;
        assert!(message.contains(says), "{message}");
    }
}
