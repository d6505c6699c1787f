//! The questions before a ring change.

use crate::{confirm, failure::Failure};

/// The question for the user.
#[derive(Debug, Clone)]
pub enum Question {
    /// Yes or no.
    Apply,
    /// The user has to type the names of the nodes whose data may be lost.
    Names(Vec<String>),
}

/// Asks the question, unless `yes` is set.
///
/// # Errors
/// The answer is no, or there is no terminal.
pub fn ask(question: &Question, yes: bool) -> Result<(), Failure> {
    if yes {
        return Ok(());
    }
    let prompt = match question {
        Question::Apply => "Apply this? [y/N] ".to_owned(),
        Question::Names(names) => {
            let what = if names.len() == 1 { "the name of the node" } else { "the names of the nodes" };
            format!("This can't be taken back once it is done. Type {what} to go on ({}): ", names.join(" "))
        }
    };
    let answer = confirm::answer(&prompt, "Look at the plan, and confirm with --yes")?;
    if agrees(question, &answer) { Ok(()) } else { Err(confirm::declined()) }
}

fn agrees(question: &Question, answer: &str) -> bool {
    match question {
        Question::Apply => confirm::is_yes(answer),
        Question::Names(names) => answer.split_whitespace().eq(names.iter().map(String::as_str)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn yes_is_yes_and_all_else_is_no() {
        assert!(["y\n", "Y", " yes \n", "YES"].iter().all(|answer| agrees(&Question::Apply, answer)));
        assert!(["", "\n", "n", "no", "yesterday", "node-1"].iter().all(|answer| !agrees(&Question::Apply, answer)));
    }

    #[test]
    fn only_the_very_names_will_do() {
        let names = Question::Names(vec!["node-1".into(), "node-2".into()]);
        assert!(agrees(&names, "node-1  node-2\n"));
        for answer in ["", "y", "yes", "node-1", "node-2 node-1", "node-1 node-2 node-3", "node-1, node-2"] {
            assert!(!agrees(&names, answer), "{answer}");
        }
    }
}
