//! The prompt of `dynamo sql`.

use std::{env, fs, path::PathBuf};

use dynamo_dynamodb_client::DynamoDb;
use dynamo_dynamodb_http::Api;
use rustyline::{Config, DefaultEditor, error::ReadlineError};

use super::{Command, statements};
use crate::{failure::Failure, output};

const HELP: &str = "\
End a statement with a semicolon, as in: SELECT * FROM Users WHERE id = 'alice';
`tables` lists the tables. Ctrl-C ends a statement, and Ctrl-D or `quit` the prompt.";

/// A statement may have secrets, so rustyline lets only the user read this file.
fn history_file() -> Option<PathBuf> {
    let state = env::var_os("XDG_STATE_HOME").filter(|path| !path.is_empty()).map(PathBuf::from);
    let folder = state.or_else(|| Some(env::home_dir()?.join(".local/state")))?.join("dynamo");
    fs::create_dir_all(&folder).ok().map(|()| folder.join("sql_history"))
}

pub async fn run(command: &Command, api: &Api) -> Result<(), Failure> {
    let broken = |error: ReadlineError| Failure::unavailable(format!("can't use the terminal: {error}"));
    let config = Config::builder().history_ignore_space(true).max_history_size(1000).map_err(broken)?.build();
    let mut editor = DefaultEditor::with_config(config).map_err(broken)?;
    let history = history_file();
    // The prompt works without a history.
    let _ = history.as_ref().map(|file| editor.load_history(file));
    let tables = api.table_names().await?.len();
    let url = api.urls().next().map(|url| url.authority());
    dynamo_output::errln!(
        "{} has {}.\n{HELP}",
        url.unwrap_or_default(),
        crate::progress::counted(tables as u64, "table")
    );
    let mut typed = String::new();
    loop {
        match editor.readline(if typed.is_empty() { "sql> " } else { "...> " }) {
            Ok(line) => typed += &line,
            Err(ReadlineError::Interrupted) => typed.clear(),
            Err(ReadlineError::Eof) => return Ok(()),
            Err(error) => return Err(broken(error)),
        }
        let (all, unfinished) = statements::split(&typed);
        let work = async {
            match typed.trim().trim_end_matches(';').to_lowercase().as_str() {
                "quit" | "exit" | "\\q" => return Ok(Next::End),
                "help" | "?" | "\\?" => output::line(HELP)?,
                "tables" | "show tables" | "\\dt" => api.table_names().await?.iter().try_for_each(output::line)?,
                _ if unfinished.is_some() => return Ok(Next::Line),
                _ => {
                    for statement in &all {
                        command.execute(api, statement, true).await?;
                    }
                }
            }
            Ok(Next::Statement)
        };
        let next = tokio::select! {
            next = work => next,
            _ = tokio::signal::ctrl_c() => Err(Failure::usage("interrupted: a write may or may not have happened")),
        };
        match next {
            Ok(Next::End) | Err(Failure::BrokenPipe) => return Ok(()),
            Ok(Next::Line) => typed.push('\n'),
            result => {
                let _ = result.map_err(Failure::report);
                let _ = editor.add_history_entry(std::mem::take(&mut typed));
                let _ = history.as_ref().map(|file| editor.append_history(file));
            }
        }
    }
}

/// What the prompt reads next.
enum Next {
    Line,
    Statement,
    End,
}
