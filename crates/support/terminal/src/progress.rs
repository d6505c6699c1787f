//! Shows the progress of a long command on standard error: a bar on a terminal, and elsewhere a line now and then.

use std::{
    fmt::Display,
    io::{self, IsTerminal},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::{Duration, Instant},
};

pub use dynamo_text::counted;
use indicatif::{HumanCount, ProgressBar, ProgressStyle};

use crate::formatting::{bytes_for_people, inert_lines};

/// The time between two lines without a terminal, and between two notes that the command waits.
const LINE_INTERVAL: Duration = Duration::from_secs(10);
const DRAW_INTERVAL: Duration = Duration::from_millis(100);
const SPINNER_INTERVAL: Duration = Duration::from_millis(120);

const WITH_TOTAL: &str = "{bar:20} {percent}% {eta} left  {wide_msg}";
const WITHOUT_TOTAL: &str = "{spinner} {elapsed}  {wide_msg}";

/// The progress of a command, which has one stage at a time. Clones share it.
#[derive(Clone, Default)]
pub struct Progress(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    stage: Option<Stage>,
    /// When the user was last told that the command waits.
    wait_reported_at: Option<Instant>,
}

struct Stage {
    name: String,
    /// Replaces the name and the counts.
    text: Option<String>,
    /// `None` without a terminal.
    bar: Option<ProgressBar>,
    keys: u64,
    bytes: u64,
    percent: Option<u64>,
    started_at: Instant,
    shown_at: Instant,
}

impl Progress {
    /// Begins a stage, such as "exporting carts". Its counts begin at zero. Only notes are shown outside of a stage.
    pub fn stage(&self, name: impl Into<String>) {
        self.finish();
        let name = inert_lines(&name.into());
        let now = Instant::now();
        let bar = if io::stderr().is_terminal() { Some(start_bar(name.clone())) } else { None };
        self.state().stage =
            Some(Stage { name, text: None, bar, keys: 0, bytes: 0, percent: None, started_at: now, shown_at: now });
    }

    /// Says how far the stage is, in any unit.
    pub fn position(&self, done: u64, total: u64) {
        self.update(|stage| {
            if let Some(bar) = &stage.bar {
                if stage.percent.is_none() {
                    bar.set_style(style(WITH_TOTAL));
                }
                bar.set_length(total);
                bar.set_position(done);
            }
            stage.percent = Some(done.min(total).saturating_mul(100) / total.max(1));
        });
    }

    /// Counts more keys, and their bytes.
    pub fn add(&self, keys: u64, bytes: u64) {
        self.update(|stage| {
            stage.keys += keys;
            stage.bytes += bytes;
        });
    }

    /// Replaces the stage's name and counts by this text.
    pub fn describe(&self, text: String) {
        self.update(|stage| stage.text = Some(text));
    }

    /// Prints a line above the bar.
    pub fn note(&self, line: impl Display) {
        let print = || dynamo_output::errln!("{}", inert_lines(&line.to_string()));
        match self.state().stage.as_ref().and_then(|stage| stage.bar.as_ref()) {
            Some(bar) => bar.suspend(print),
            None => print(),
        }
    }

    /// Says why the command waits, unless it has just said so.
    pub fn waiting(&self, why: impl Display) {
        let mut state = self.state();
        if state.wait_reported_at.is_none_or(|at| at.elapsed() >= LINE_INTERVAL) {
            state.wait_reported_at = Some(Instant::now());
            // `note` takes the lock itself.
            drop(state);
            self.note(format_args!("waiting: {why}"));
        }
    }

    /// Ends the stage and removes its bar. Call this before you print a result or ask a question.
    pub fn finish(&self) {
        self.state().stage = None;
    }

    fn update(&self, change: impl FnOnce(&mut Stage)) {
        if let Some(stage) = &mut self.state().stage {
            change(stage);
            stage.show();
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Stage {
    fn show(&mut self) {
        let interval = if self.bar.is_some() { DRAW_INTERVAL } else { LINE_INTERVAL };
        if self.shown_at.elapsed() < interval {
            return;
        }
        self.shown_at = Instant::now();
        let counts = || format!("{}: {}", self.name, amounts(self.keys, self.bytes, self.started_at.elapsed()));
        let text = self.text.clone().unwrap_or_else(counts);
        match (&self.bar, self.percent) {
            (Some(bar), _) => bar.set_message(text),
            (None, Some(percent)) => dynamo_output::errln!("{text}, {percent}% done"),
            (None, None) => dynamo_output::errln!("{text}"),
        }
    }
}

impl Drop for Stage {
    fn drop(&mut self) {
        if let Some(bar) = &self.bar {
            bar.finish_and_clear();
        }
    }
}

/// It is a spinner until the stage has a total.
fn start_bar(message: String) -> ProgressBar {
    let bar = ProgressBar::new_spinner().with_style(style(WITHOUT_TOTAL)).with_message(message);
    bar.enable_steady_tick(DRAW_INTERVAL);
    bar
}

fn style(template: &str) -> ProgressStyle {
    ProgressStyle::with_template(template).expect("the template is checked by a test")
}

fn amounts(keys: u64, bytes: u64, elapsed: Duration) -> String {
    let rate = |amount: u64| (amount as f64 / elapsed.as_secs_f64()) as u64;
    match bytes {
        0 => format!("{}, {}/s", counted(keys, "key"), HumanCount(rate(keys))),
        _ => format!("{}, {}, {}/s", counted(keys, "key"), bytes_for_people(bytes), bytes_for_people(rate(bytes))),
    }
}

/// Shows that the command waits. It draws only on a terminal.
pub fn spinner(message: String) -> ProgressBar {
    let spinner = ProgressBar::new_spinner().with_message(message);
    spinner.enable_steady_tick(SPINNER_INTERVAL);
    spinner
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_templates_of_the_bars_are_valid() {
        assert!([WITH_TOTAL, WITHOUT_TOTAL].iter().all(|template| ProgressStyle::with_template(template).is_ok()));
    }

    #[test]
    fn the_rate_is_in_bytes_if_there_are_any() {
        assert_eq!(amounts(60_000, 0, Duration::from_secs(2)), "60,000 keys, 30,000/s");
        assert_eq!(amounts(1, 4096, Duration::from_secs(2)), "1 key, 4.0 KiB, 2.0 KiB/s");
    }
}
