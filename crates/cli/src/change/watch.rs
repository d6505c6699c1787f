//! Waits for a ring change. On a terminal it shows a progress bar, elsewhere it prints a line at each step. If the
//! user stops waiting, the change continues.

use std::{
    io::{self, IsTerminal},
    time::Duration,
};

use dynamo_client::Client;
use dynamo_wire::v1::ProgressResponse;
use indicatif::{ProgressBar, ProgressStyle};
use tokio::time::{Instant, sleep};

use super::tracker::{ChangeEnd, Observation, Tracker, UnderWay};
use crate::{
    failure::{Exit, Failure},
    hints,
};

/// In the place of the number of a change: whichever is under way.
pub const CURRENT_CHANGE: u64 = 0;
/// The pause between two requests.
const POLL_INTERVAL: Duration = Duration::from_millis(300);
/// The command gives up if no node answers for this long.
const TIMEOUT: Duration = Duration::from_secs(60);
/// The length of the progress bar, which stands for the whole change.
const BAR_LENGTH: u64 = 1000;
const BAR: &str = "{spinner} {prefix}\n  [{bar:40}] {percent:>3}%  {msg}";

/// Why the command stopped waiting.
pub enum WaitResult {
    Ended(ChangeEnd),
    /// The user pressed Ctrl-C. The change continues.
    Interrupted,
}

/// Waits for the end of the change with this number, which may be [`CURRENT_CHANGE`].
///
/// # Errors
/// No node answered for a minute.
pub async fn until_ended(client: &Client, change: u64) -> Result<WaitResult, Failure> {
    let mut display = ProgressDisplay::new();
    let mut tracker = Tracker::new(change);
    let began = Instant::now();
    let end = poll(client, |response| {
        match response.map(|response| tracker.observe(began.elapsed(), response)) {
            Ok(Observation::Ended(end)) => return Some(end),
            Ok(Observation::UnderWay(under_way)) => display.under_way(&under_way),
            Ok(Observation::Stale) => {}
            Err(error) => display.error(error),
        }
        None
    })
    .await;
    display.finish();
    Ok(end?.map_or(WaitResult::Interrupted, WaitResult::Ended))
}

/// Asks for the progress again and again, until `check` returns a value. Returns `None` if the user pressed Ctrl-C
/// before.
///
/// # Errors
/// No node answered for a minute.
pub async fn poll<T>(
    client: &Client,
    mut check: impl FnMut(Result<&ProgressResponse, &dynamo_client::Error>) -> Option<T>,
) -> Result<Option<T>, Failure> {
    let polling = async {
        let mut last_response_at = Instant::now();
        loop {
            let response = client.ring_changes().progress().await;
            if let Some(result) = check(response.as_ref()) {
                return Ok(result);
            }
            match response {
                Ok(_) => last_response_at = Instant::now(),
                Err(error) if last_response_at.elapsed() > TIMEOUT => return Err(timed_out(&error)),
                Err(_) => {}
            }
            sleep(POLL_INTERVAL).await;
        }
    };
    tokio::select! {
        result = polling => result.map(Some),
        _ = tokio::signal::ctrl_c() => Ok(None),
    }
}

fn timed_out(error: &dynamo_client::Error) -> Failure {
    Failure::unavailable(format!(
        "no node has answered for {} s, so this command stops waiting ({error}). The change goes on by itself once \
         they are back: see `{} ring status`",
        TIMEOUT.as_secs(),
        hints::program()
    ))
}

/// Tells a user who has pressed Ctrl-C how to follow or cancel the change.
pub fn interrupted() -> Failure {
    dynamo_output::errln!(
        "\nStopped waiting. The change goes on by itself:\n  \
         {dynamo} ring status --watch   # how far it is\n  \
         {dynamo} ring cancel           # takes it back",
        dynamo = hints::program()
    );
    Failure::Silent(Exit::Unavailable)
}

/// The same for a node that has not begun to join.
pub fn interrupted_before_join(id: &str) -> Failure {
    dynamo_output::errln!("\nStopped: {id} runs and has not joined. Go on with the same command.");
    Failure::Silent(Exit::Unavailable)
}

/// A bar on a terminal, and else a line for each new state.
struct ProgressDisplay {
    bar: Option<ProgressBar>,
    /// The last line that was printed, if there is no progress bar.
    last_line: String,
}

impl ProgressDisplay {
    fn new() -> Self {
        if !io::stderr().is_terminal() {
            return Self { bar: None, last_line: String::new() };
        }
        let style = ProgressStyle::with_template(BAR).expect("the template is valid").progress_chars("=> ");
        let bar = ProgressBar::new(BAR_LENGTH).with_style(style).with_prefix("waiting for the first news");
        bar.enable_steady_tick(Duration::from_millis(100));
        Self { bar: Some(bar), last_line: String::new() }
    }

    fn under_way(&mut self, under_way: &UnderWay) {
        let blocked = &under_way.change.blocked_by;
        let blocked: String = blocked.iter().map(|why| format!("\n  waits: {why}")).collect();
        match &self.bar {
            Some(bar) => {
                bar.set_prefix(format!("{}: {}", under_way.what(), under_way.phase()));
                bar.set_position((under_way.done * BAR_LENGTH as f64) as u64);
                bar.set_message(format!("{}{blocked}", under_way.statistics()));
            }
            None => self.print_once(format!("{}: {}{blocked}", under_way.what(), under_way.phase())),
        }
    }

    fn error(&mut self, error: &dynamo_client::Error) {
        match &self.bar {
            Some(bar) => bar.set_message(format!("no news: {error}")),
            None => self.print_once(format!("no news: {error}")),
        }
    }

    /// Prints a line, unless it is the same as the last one.
    fn print_once(&mut self, line: String) {
        if self.last_line != line {
            dynamo_output::errln!("{line}");
            self.last_line = line;
        }
    }

    fn finish(self) {
        if let Some(bar) = self.bar {
            bar.finish_and_clear();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_template_of_the_bar_is_valid() {
        assert!(ProgressStyle::with_template(BAR).is_ok());
    }
}
