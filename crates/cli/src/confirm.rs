//! Asks the user before a change. It asks only on a terminal. Scripts use `--yes`.

use std::io::{self, BufRead, IsTerminal, Write};

use crate::failure::{Exit, Failure};

/// Asks a question to which the answer has to be yes, unless `yes` is set.
pub fn ask(question: &str, yes: bool) -> Result<(), Failure> {
    let agreed = yes || is_yes(&answer(&format!("{question} [y/N] "), "Confirm with --yes")?);
    if agreed { Ok(()) } else { Err(declined()) }
}

/// Shows the prompt, and returns the line that the user types, trimmed. Without a terminal it fails with `advice`.
pub fn answer(prompt: &str, advice: &str) -> Result<String, Failure> {
    if !io::stdin().is_terminal() {
        return Err(Failure::usage(format!("nothing was changed: there is no terminal to ask on. {advice}")));
    }
    let mut answer = String::new();
    let read = io::stderr().write_all(prompt.as_bytes()).and_then(|()| io::stdin().lock().read_line(&mut answer));
    read.map_err(|error| Failure::file("nothing was changed: the answer can't be read", &error))?;
    Ok(answer.trim().to_owned())
}

/// Whether an answer means yes.
pub fn is_yes(answer: &str) -> bool {
    ["y", "yes"].contains(&answer.trim().to_lowercase().as_str())
}

/// Ends a command to which the user has not agreed.
pub fn declined() -> Failure {
    dynamo_output::errln!("Nothing was changed.");
    Failure::Silent(Exit::Usage)
}
