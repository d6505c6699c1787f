//! Completes words for the shell, in the form in which kubectl asks its plugins. There is one line for each
//! candidate, with its meaning after a tab. The last line tells the shell what else to do.

use std::ffi::OsString;

use clap::{Arg, Command, CommandFactory, ValueHint, builder::StyledStr};

use crate::args::Cli;

/// Tells the shell to offer files.
const FILES: &str = ":0\n";
/// Tells the shell to offer nothing else.
const NOTHING_ELSE: &str = ":4\n";

/// The candidates for the last of the words after `kubectl dynamo`.
pub fn completions(words: &[OsString]) -> String {
    let mut root = Cli::command();
    root.build();
    let words: Vec<String> = words.iter().map(|word| word.to_string_lossy().into_owned()).collect();
    let (last, before) = words.split_last().map_or(("", &[][..]), |(last, before)| (last.as_str(), before));

    // Follow the earlier words to their subcommand, and find out whether the last of them is a flag that needs a value.
    let mut command = &root;
    let mut open_flag = None;
    for word in before {
        if open_flag.take().is_some() {
            continue;
        }
        open_flag = command.get_arguments().find(|flag| is_named(flag, word) && flag.get_action().takes_values());
        command = command.find_subcommand(word).unwrap_or(command);
    }

    if open_flag.is_some_and(|flag| flag.get_value_hint() == ValueHint::FilePath) {
        return FILES.to_owned();
    }
    let found = match open_flag {
        Some(flag) => values(flag),
        None if last.starts_with('-') => flags(command),
        None => commands(command).chain(command.get_positionals().flat_map(values)).collect(),
    };
    let matching = found.into_iter().filter(|(word, _)| word.starts_with(last));
    matching.map(|(word, help)| format!("{word}\t{help}\n")).chain([NOTHING_ELSE.to_owned()]).collect()
}

fn is_named(flag: &Arg, word: &str) -> bool {
    let is_long = flag.get_long().is_some_and(|long| word.strip_prefix("--") == Some(long));
    is_long || flag.get_short().is_some_and(|short| word == format!("-{short}"))
}

/// A word, and its meaning.
type Candidate = (String, String);

fn commands(command: &Command) -> impl Iterator<Item = Candidate> {
    let shown = command.get_subcommands().filter(|command| !command.is_hide_set());
    shown.map(|command| (command.get_name().to_owned(), meaning(command.get_about())))
}

fn flags(command: &Command) -> Vec<Candidate> {
    let flags = command.get_arguments().filter(|flag| !flag.is_hide_set());
    flags.filter_map(|flag| Some((format!("--{}", flag.get_long()?), meaning(flag.get_help())))).collect()
}

fn values(argument: &Arg) -> Vec<Candidate> {
    let values = argument.get_possible_values().into_iter().filter(|value| !value.is_hide_set());
    values.map(|value| (value.get_name().to_owned(), meaning(value.get_help()))).collect()
}

fn meaning(help: Option<&StyledStr>) -> String {
    help.map(ToString::to_string).unwrap_or_default().lines().next().unwrap_or_default().to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn answer_to(words: &str) -> String {
        completions(&words.split(' ').map(OsString::from).collect::<Vec<_>>())
    }

    #[test]
    fn commands_flags_and_values_are_offered_with_their_meaning_and_hidden_ones_are_not() {
        assert_eq!(answer_to("stat"), "status\tShows the cluster's conditions, nodes and current work\n:4\n");
        assert!(answer_to("-n shop re").contains("restart\t") && answer_to("restart --any").starts_with("--anyway\t"));
        assert!(answer_to("status -o ").contains("json\t") && answer_to("completion ba").starts_with("bash\t"));
        assert!(answer_to("status --name").starts_with("--namespace\t"));
        let all = completions(&[]);
        assert!(all.contains("why\t") && all.ends_with("\n:4\n") && !all.contains("__complete"), "{all}");
    }

    #[test]
    fn a_flag_for_a_file_leaves_it_to_the_shell() {
        assert_eq!(answer_to("--kubeconfig "), ":0\n");
    }
}
