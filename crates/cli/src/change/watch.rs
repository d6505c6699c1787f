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

use super::tracker::{Heard, Over, Tracker, UnderWay};
use crate::{
    failure::{Exit, Failure},
    hints,
};

/// The pause between two questions.
const EVERY: Duration = Duration::from_millis(300);
/// The command gives up if no node answers for this long.
const TIMEOUT: Duration = Duration::from_secs(60);
/// The length of the progress bar, which stands for the whole change.
const WHOLE: u64 = 1000;
const BAR: &str = "{spinner} {prefix}\n  [{bar:40}] {percent:>3}%  {msg}";

/// Why the command stopped waiting.
pub enum Waited {
    Over(Over),
    /// The user pressed Ctrl-C. The change continues.
    Stopped,
}

/// Waits for the end of a change. 0: of the change under way.
///
/// # Errors
/// No node answered for a minute.
pub async fn until_over(client: &Client, change: u64) -> Result<Waited, Failure> {
    let mut show = Show::new();
    let mut tracker = Tracker::new(change);
    let began = Instant::now();
    let waited = poll(client, |response| {
        let heard = match response {
            Ok(response) => tracker.hear(began.elapsed(), response),
            Err(error) => {
                show.error(error);
                return None;
            }
        };
        match heard {
            Heard::Nothing => None,
            Heard::UnderWay(under_way) => {
                show.under_way(&under_way);
                None
            }
            Heard::Over(over) => Some(over),
        }
    })
    .await;
    show.end();
    Ok(waited?.map_or(Waited::Stopped, Waited::Over))
}

/// Asks for the progress again and again, until `look` returns a value. Returns `None` if the user pressed Ctrl-C
/// before.
///
/// # Errors
/// No node answered for a minute.
pub async fn poll<T>(
    client: &Client,
    mut look: impl FnMut(Result<&ProgressResponse, &dynamo_client::Error>) -> Option<T>,
) -> Result<Option<T>, Failure> {
    let looking = async {
        let mut answered = Instant::now();
        loop {
            let response = client.ring_changes().progress().await;
            if let Some(seen) = look(response.as_ref()) {
                return Ok(seen);
            }
            match response {
                Ok(_) => answered = Instant::now(),
                Err(error) if answered.elapsed() > TIMEOUT => return Err(given_up(&error)),
                Err(_) => {}
            }
            sleep(EVERY).await;
        }
    };
    tokio::select! {
        seen = looking => seen.map(Some),
        _ = tokio::signal::ctrl_c() => Ok(None),
    }
}

fn given_up(error: &dynamo_client::Error) -> Failure {
    Failure::unavailable(format!(
        "no node has answered for {} s, so this command stops waiting ({error}). The change goes on by itself once \
         they are back: see `{} ring status`",
        TIMEOUT.as_secs(),
        hints::program()
    ))
}

/// Tells a user who has pressed Ctrl-C how to follow or cancel the change.
pub fn stopped() -> Failure {
    dynamo_output::errln!(
        "\nStopped waiting. The change goes on by itself:\n  \
         {dynamo} ring status --watch   # how far it is\n  \
         {dynamo} ring cancel           # takes it back",
        dynamo = hints::program()
    );
    Failure::Silent(Exit::Unavailable)
}

/// The same for a node that has not begun to join.
pub fn stopped_before(id: &str) -> Failure {
    dynamo_output::errln!("\nStopped: {id} runs and has not joined. Go on with the same command.");
    Failure::Silent(Exit::Unavailable)
}

/// Shows the progress.
struct Show {
    bar: Option<ProgressBar>,
    /// The last line that was printed, if there is no progress bar.
    told: String,
}

impl Show {
    fn new() -> Self {
        let bar = io::stderr().is_terminal().then(|| {
            let style = ProgressStyle::with_template(BAR).expect("the template is valid").progress_chars("=> ");
            let bar = ProgressBar::new(WHOLE).with_style(style).with_prefix("waiting for the first news");
            bar.enable_steady_tick(Duration::from_millis(100));
            bar
        });
        Self { bar, told: String::new() }
    }

    fn under_way(&mut self, under_way: &UnderWay) {
        let blocked = &under_way.change.blocked_by;
        let blocked: String = blocked.iter().map(|why| format!("\n  waits: {why}")).collect();
        match &self.bar {
            Some(bar) => {
                bar.set_prefix(format!("{}: {}", under_way.what(), under_way.phase()));
                bar.set_position((under_way.done * WHOLE as f64) as u64);
                bar.set_message(format!("{}{blocked}", under_way.figures()));
            }
            None => self.tell(format!("{}: {}{blocked}", under_way.what(), under_way.phase())),
        }
    }

    fn error(&mut self, error: &dynamo_client::Error) {
        match &self.bar {
            Some(bar) => bar.set_message(format!("no news: {error}")),
            None => self.tell(format!("no news: {error}")),
        }
    }

    /// Prints a line, unless it is the same as the last one.
    fn tell(&mut self, line: String) {
        if self.told != line {
            dynamo_output::errln!("{line}");
            self.told = line;
        }
    }

    fn end(self) {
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
