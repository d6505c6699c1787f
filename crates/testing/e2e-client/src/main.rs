//! `dynamo-e2e-client`: a test client that writes and reads while parts of a real cluster fail. It records what it did
//! and saw in a history file. The simulator's checkers (`crates/testing/history`) then judge that history.
//!
//! A client does not see deletes, nor the outcome of a write that got no response. The simulator knows both, but the
//! test client has to infer them (`record.rs`). So it may miss a violation, but never reports a false one.

mod line;
mod record;
mod report;
mod settle;
mod work;

use std::{io::ErrorKind, path::PathBuf, process::ExitCode, time::Duration};

use anyhow::Context;
use clap::{Args, Parser, Subcommand, ValueEnum};
use dynamo_client::{CallerFiles, Config};

use crate::{record::Recording, report::Report};

/// A client that writes and reads while things break, and tells what the cluster made of it
#[derive(Debug, Parser)]
#[command(version)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Writes and reads until it is told to stop: by SIGTERM, or by `finish`, after which it waits for SIGTERM
    ///
    /// Begun again with the same file, it goes on with what is in there.
    Run {
        #[command(flatten)]
        endpoint: Endpoint,
        #[command(flatten)]
        load: work::Load,
        /// Where the history is kept
        history: PathBuf,
    },
    /// Stops a running test client, reads every key through every node until all tell the same, and judges
    Finish {
        #[command(flatten)]
        endpoint: Endpoint,
        #[command(flatten)]
        output: Output,
        /// How long it may take until all nodes tell the same of all keys
        #[arg(long, default_value_t = 180, value_name = "SECONDS")]
        settle_within: u64,
        /// The history of the running test client
        history: PathBuf,
    },
    /// Judges a history. Exit code 1: something is wrong, and the report says what
    Check {
        #[command(flatten)]
        output: Output,
        /// The history
        history: PathBuf,
    },
    /// Prints a history, to keep it elsewhere
    Print {
        /// The history
        history: PathBuf,
    },
}

#[derive(Debug, Args)]
struct Endpoint {
    /// Nodes to ask, host:port, comma separated
    #[arg(long, env = "DYNAMO_ENDPOINT", value_name = "HOST:PORT")]
    endpoint: String,
    /// Speak TLS with nodes whose certificates are of these authorities (PEM); read again when it changes
    #[arg(long, env = "DYNAMO_TLS_CA", value_name = "FILE")]
    tls_ca: Option<PathBuf>,
    /// Certificate to show (PEM); read again when it changes
    #[arg(long, env = "DYNAMO_TLS_CERT", value_name = "FILE", requires_all = ["tls_ca", "tls_key"])]
    tls_cert: Option<PathBuf>,
    /// The certificate's key (PEM)
    #[arg(long, env = "DYNAMO_TLS_KEY", value_name = "FILE", requires = "tls_cert")]
    tls_key: Option<PathBuf>,
    /// Bearer token to show
    #[arg(long, env = "DYNAMO_TOKEN_FILE", value_name = "FILE", requires = "tls_ca")]
    token_file: Option<PathBuf>,
}

impl Endpoint {
    /// The client's configuration for these nodes.
    fn config(&self) -> Result<Config, dynamo_client::Error> {
        let mut config = Config::parse(&self.endpoint)?;
        let token = self.token_file.clone();
        let certificate = self.tls_cert.clone().zip(self.tls_key.clone());
        config.tls = self.tls_ca.clone().map(|trust| CallerFiles { trust, certificate, token, server_name: None });
        Ok(config)
    }
}

#[derive(Debug, Args)]
struct Output {
    /// For people or for programs
    #[arg(short, long, value_enum, default_value_t, value_name = "FORMAT")]
    output: Format,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, ValueEnum)]
enum Format {
    #[default]
    Text,
    Json,
}

/// Exit codes: 0 if nothing is wrong, 1 if something is, and 2 if the test client itself failed.
#[tokio::main]
async fn main() -> ExitCode {
    let code = match execute(Cli::parse().command).await {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(error) => {
            dynamo_output::errln!("error: {error:#}");
            ExitCode::from(2)
        }
    };
    dynamo_output::finish(code)
}

/// Returns false if the history shows that something is wrong.
async fn execute(command: Command) -> anyhow::Result<bool> {
    match command {
        Command::Run { endpoint, load, history } => {
            // Logging must not block if no program reads the output.
            dynamo_output::in_background();
            work::run(endpoint.config()?, &load, &history).await?;
            Ok(true)
        }
        Command::Finish { endpoint, output, settle_within, history } => {
            record::stop(&history).await?;
            let recording = Recording::load(&history)?;
            settle::settle(&endpoint.config()?, &recording, &history, Duration::from_secs(settle_within)).await?;
            print_report(&Recording::load(&history)?, output.output)
        }
        Command::Check { output, history } => print_report(&Recording::load(&history)?, output.output),
        Command::Print { history } => {
            let mut file = std::fs::File::open(&history).with_context(|| history.display().to_string())?;
            match std::io::copy(&mut file, &mut std::io::stdout().lock()) {
                // The reader has closed the output.
                Err(error) if error.kind() != ErrorKind::BrokenPipe => {
                    Err(error).context("the history can't be printed")
                }
                _ => Ok(true),
            }
        }
    }
}

fn print_report(recording: &Recording, format: Format) -> anyhow::Result<bool> {
    let report = Report::of(recording);
    match format {
        Format::Text => dynamo_output::out!("{report}"),
        Format::Json => dynamo_output::outln!("{}", serde_json::to_string_pretty(&report)?),
    }
    Ok(report.is_good())
}

#[cfg(test)]
mod tests {
    use clap::{CommandFactory, Parser};

    #[test]
    fn the_command_line_is_consistent() {
        super::Cli::command().debug_assert();
    }

    #[test]
    fn a_bundle_makes_it_speak_tls_and_a_token_is_shown_in_tls_only() {
        let endpoint = |more: &[&str]| {
            let line =
                ["dynamo-e2e-client", "run", "--endpoint", "a:1", "/history"].into_iter().chain(more.iter().copied());
            super::Cli::try_parse_from(line).map(|cli| match cli.command {
                super::Command::Run { endpoint, .. } => endpoint.config().unwrap(),
                other => panic!("{other:?}"),
            })
        };
        assert!(endpoint(&[]).unwrap().tls.is_none());
        let tls = endpoint(&["--tls-ca", "/ca", "--token-file", "/token"]).unwrap().tls.unwrap();
        assert!(tls.trust.as_os_str() == "/ca" && tls.token.unwrap().as_os_str() == "/token");
        assert!(endpoint(&["--token-file", "/token"]).is_err());
        let tls = endpoint(&["--tls-ca", "/ca", "--tls-cert", "/crt", "--tls-key", "/key"]).unwrap().tls.unwrap();
        assert_eq!(tls.certificate, Some(("/crt".into(), "/key".into())));
    }
}
