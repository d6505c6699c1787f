//! The command line of `dynamo-node`. `dynamo local` runs the same for each of its nodes.

use std::{ffi::OsString, path::PathBuf, process::ExitCode, time::Duration};

use anyhow::Context;
use clap::{
    Parser,
    builder::{OsStringValueParser, TypedValueParser},
};
use tokio::{
    runtime::{Builder, Runtime},
    sync::watch,
};

use crate::{
    config::{self, Config, DerivedValue, Setting, is_setting},
    lifecycle::{
        drain, prestop,
        run::{self, Ended},
        signals::Signals,
    },
    system::cgroup_limits::Machine,
    telemetry::log,
};

/// The exit code for wrong usage or configuration.
const EXIT_USAGE: u8 = 2;
/// How long the blocking tasks of a runtime may go on after its node has ended.
const RUNTIME_SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(2);

/// A storage node of a Dynamo cluster.
///
/// Without a command it runs the node.
///
/// Configuration comes from defaults, then the file, then DYNAMO_NODE__SECTION__KEY variables, then flags. See
/// docs/reference/CONFIGURATION.md for every key.
#[derive(Debug, Parser)]
#[command(name = "dynamo-node", version, no_binary_name = true, args_conflicts_with_subcommands = true)]
struct Args {
    #[command(flatten)]
    sources: Sources,
    #[command(subcommand)]
    command: Option<Command>,
    /// Print the configuration that results, without the secret, with what was taken by the limits, and exit
    #[arg(long)]
    print_config: bool,
    /// Check the configuration and exit
    #[arg(long)]
    check: bool,
    /// Stop when standard input is closed: the process that started this one has ended
    #[arg(long, hide = true)]
    exit_with_stdin: bool,
}

/// What is done instead of running a node.
#[derive(Debug, clap::Subcommand)]
enum Command {
    /// Ask the node that runs here to hand over, before it is told to stop
    ///
    /// The node is no longer ready, its peers turn to others, and it delivers the hints that it holds for nodes that
    /// are up. Meanwhile it answers all requests. Give the configuration that the node has. For Kubernetes' preStop:
    /// exit code 0 also when the time was too short, 1 if the node could not be asked.
    Prestop(Prestop),
}

#[derive(Debug, clap::Args)]
struct Prestop {
    #[command(flatten)]
    sources: Sources,
    /// For how long at most; some of the time until it is killed has to be left to stop
    #[arg(long, value_name = "SECONDS", default_value_t = 20)]
    #[arg(value_parser = clap::value_parser!(u64).range(..=drain::TIMEOUT_MAX_S))]
    seconds: u64,
}

/// Where the configuration comes from.
#[derive(Debug, clap::Args)]
struct Sources {
    /// YAML file to read
    #[arg(
        long,
        value_name = "FILE",
        env = "DYNAMO_NODE_CONFIG",
        value_parser = OsStringValueParser::new().map(PathBuf::from)
    )]
    config: Option<PathBuf>,
    /// Set one key, for example --set storage.durability=interval
    #[arg(long = "set", value_name = "SECTION.KEY=VALUE")]
    sets: Vec<String>,
    #[command(flatten)]
    common: CommonKeys,
}

/// Flags of their own for the keys that most nodes are told; they win over --set. Taken as text, like the environment,
/// so that all sources go one way.
#[derive(Debug, clap::Args)]
struct CommonKeys {
    /// This node's name: one of cluster.members', or a new one of a node that is to join (node.name; required)
    #[arg(long)]
    name: Option<String>,
    /// Its zone; a node that is to join has to say it (node.zone) [default: what cluster.members says]
    #[arg(long)]
    zone: Option<String>,
    /// Where data and identity are kept (node.data_dir) [default: /var/lib/dynamo]
    #[arg(long, value_name = "DIR")]
    data_dir: Option<String>,
    /// Where clients connect (node.client_listen) [default: [::]:7400]
    #[arg(long, value_name = "HOST:PORT")]
    client_listen: Option<String>,
    /// Where peers connect (node.peer_listen) [default: [::]:8400]
    #[arg(long, value_name = "HOST:PORT")]
    peer_listen: Option<String>,
    /// Where metrics and probes are served (node.http_listen) [default: [::]:9400]
    #[arg(long, value_name = "HOST:PORT")]
    http_listen: Option<String>,
    /// text or json (log.format) [default: text]
    #[arg(long, value_name = "FORMAT")]
    log_format: Option<String>,
    /// error, warn, info, debug, trace, or a filter (log.level) [default: info]
    #[arg(long, value_name = "LEVEL")]
    log_level: Option<String>,
}

impl CommonKeys {
    /// Each flag with its key and its value.
    fn each(&self) -> [(&'static str, &'static str, &Option<String>); 8] {
        [
            ("--name", "node.name", &self.name),
            ("--zone", "node.zone", &self.zone),
            ("--data-dir", "node.data_dir", &self.data_dir),
            ("--client-listen", "node.client_listen", &self.client_listen),
            ("--peer-listen", "node.peer_listen", &self.peer_listen),
            ("--http-listen", "node.http_listen", &self.http_listen),
            ("--log-format", "log.format", &self.log_format),
            ("--log-level", "log.level", &self.log_level),
        ]
    }

    fn settings(&self) -> impl Iterator<Item = Setting> {
        self.each().into_iter().filter_map(|(flag, key, value)| {
            Some(Setting { source: flag.to_owned(), key: key.to_owned(), value: value.clone()? })
        })
    }
}

/// Runs a node with these arguments, without the program's name. Exit codes: 0 if it stopped as told, 1 if it failed,
/// 2 for wrong usage or configuration.
pub fn main_with(args: impl IntoIterator<Item = OsString>) -> ExitCode {
    dynamo_process::privacy::create_files_privately();
    let args = match Args::try_parse_from(args) {
        Ok(args) => args,
        Err(error) => {
            let _ = error.print();
            return ExitCode::from(if error.use_stderr() { EXIT_USAGE } else { 0 });
        }
    };
    let sources = match &args.command {
        Some(Command::Prestop(prestop)) => &prestop.sources,
        None => &args.sources,
    };
    let mut config = match load(sources) {
        Ok(config) => config,
        Err(message) => {
            dynamo_output::errln!("error: {message}");
            return ExitCode::from(EXIT_USAGE);
        }
    };
    if let Some(Command::Prestop(prestop)) = &args.command {
        return run_prestop(&config, prestop.seconds);
    }

    let warnings = [config.expand_home(std::env::home_dir().as_deref()), config.addresses_replaced()].concat();
    let derived = config.fit(&Machine::here());
    if args.print_config {
        dynamo_output::out!("{}", config_with_comments(&config, &derived));
        return dynamo_output::finish(ExitCode::SUCCESS);
    }
    if args.check {
        return ExitCode::SUCCESS;
    }

    let code = match start(config, &derived, &warnings, args.exit_with_stdin) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            log::log_fatal(&format!("{error:#}"));
            ExitCode::FAILURE
        }
    };
    dynamo_output::finish(code)
}

fn run_prestop(config: &Config, seconds: u64) -> ExitCode {
    match prestop::ask(&config.node.http_listen, seconds) {
        Ok(response) => {
            dynamo_output::out!("{response}");
            ExitCode::SUCCESS
        }
        Err(error) => {
            dynamo_output::errln!(
                "error: no node could be asked on node.http_listen, {}: {error}",
                config.node.http_listen
            );
            ExitCode::FAILURE
        }
    }
}

/// The configuration as YAML. Values that the node chose by itself follow as comments.
fn config_with_comments(config: &Config, derived: &[DerivedValue]) -> String {
    let comment = |DerivedValue { key, value, why }: &DerivedValue| format!("# {key}: {value} was not set; {why}\n");
    config.to_yaml() + &derived.iter().map(comment).collect::<String>()
}

fn load(args: &Sources) -> Result<Config, String> {
    // An empty variable counts as not set.
    let text = match args.config.as_ref().filter(|path| !path.as_os_str().is_empty()) {
        None => None,
        Some(path) => Some((path.display().to_string(), config::read(path)?)),
    };
    let file = text.as_ref().map(|(name, text)| (name.as_str(), text.as_str()));

    let mut flags = Vec::new();
    for flag in &args.sets {
        flags.push(Setting::from_flag(flag).map_err(|error| error.to_string())?);
    }
    // These come last, so they win over --set.
    flags.extend(args.common.settings());

    let variables = variables().map_err(|error| error.to_string())?;
    config::load(file, variables, &flags).map_err(|error| error.to_string())
}

/// The variables for this program. Those of other programs may have values that are not text.
fn variables() -> Result<Vec<(String, String)>, config::ConfigError> {
    let ours = std::env::vars_os().filter(|(name, _)| is_setting(name));
    let as_text = |(name, value): (OsString, OsString)| match (name.into_string(), value.into_string()) {
        (Ok(name), Ok(value)) => Ok((name, value)),
        (Ok(name), Err(_)) => Err(format!("environment variable {name}: its value is not UTF-8 text").into()),
        (Err(name), _) => Err(format!("environment variable {}: no key", name.display()).into()),
    };
    ours.map(as_text).collect()
}

fn start(config: Config, derived: &[DerivedValue], warnings: &[String], exit_with_stdin: bool) -> anyhow::Result<()> {
    log::init(&config.log).map_err(|message| anyhow::anyhow!(message))?;
    raise_file_limit();
    refuse_huge_pages();
    for warning in warnings {
        tracing::warn!("{warning}");
    }
    for DerivedValue { key, value, why } in derived {
        tracing::debug!(key, value, why, "taken by the limits");
    }

    // Signals have a runtime of their own, because the node's runtime may be replaced while this process runs. It
    // needs a worker thread: `block_on` ends before the task does.
    let signal_runtime = build_runtime(Builder::new_multi_thread().worker_threads(1))?;
    let (stop, stopped) = watch::channel(false);
    signal_runtime.block_on(async {
        let signals = Signals::listen(exit_with_stdin).context("signal handlers can't be installed")?;
        tokio::spawn(async move {
            signals.wait_for_second(stop).await;
            tracing::warn!("told to stop twice: stopping at once; nothing acknowledged is lost");
            dynamo_output::flush();
            std::process::exit(1);
        });
        anyhow::Ok(())
    })?;

    // A node whose disk was an old copy runs again, with a new incarnation.
    let outcome = loop {
        let runtime = runtime(config.runtime.threads)?;
        let ended = runtime.block_on(run::run(config.clone(), stopped.clone()));
        // Tasks that still serve connections of the old incarnation end with the runtime's threads.
        runtime.shutdown_timeout(RUNTIME_SHUTDOWN_TIMEOUT);
        match ended {
            Ok(Ended::AsAnOldCopy) => {}
            Ok(Ended::Stopped) => break Ok(()),
            Err(error) => break Err(error),
        }
    };
    // The task that reads standard input can't be cancelled.
    signal_runtime.shutdown_background();
    outcome
}

/// A single thread shares its tasks with no other, and does not need the queues for that.
fn runtime(threads: usize) -> anyhow::Result<Runtime> {
    if threads == 1 {
        return build_runtime(&mut Builder::new_current_thread());
    }
    build_runtime(Builder::new_multi_thread().worker_threads(threads))
}

fn build_runtime(runtime: &mut Builder) -> anyhow::Result<Runtime> {
    runtime.enable_all().build().context("the runtime's threads can't be started")
}

/// Keeps memory in pages of 4 KiB. Huge pages were tried: a node needs a fifth more memory, since a page is only
/// returned when all of it is free, and is not faster.
fn refuse_huge_pages() {
    if let Err(error) = rustix::thread::disable_transparent_huge_pages(true) {
        tracing::debug!(%error, "huge pages could not be turned off");
    }
}

/// Allows as many open files, and so connections, as the system permits.
fn raise_file_limit() {
    use rustix::process::{Resource, getrlimit, setrlimit};
    let mut limit = getrlimit(Resource::Nofile);
    limit.current = limit.maximum;
    match setrlimit(Resource::Nofile, limit) {
        Ok(()) => tracing::debug!(files = ?limit.current, "raised the limit of open files"),
        Err(error) => tracing::warn!(%error, "the limit of open files could not be raised"),
    }
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;

    fn parse(args: &[&str]) -> Args {
        Args::try_parse_from(args).unwrap()
    }

    #[test]
    fn each_common_key_has_a_flag_whose_help_names_key_and_default() {
        let defaults: serde_yaml::Value = serde_yaml::to_value(Config::default()).unwrap();
        let command = Args::command();
        for (flag, key, _) in parse(&[]).sources.common.each() {
            let arg = command.get_arguments().find(|arg| arg.get_long() == flag.strip_prefix("--")).unwrap();
            let help = arg.get_help().unwrap().to_string();
            let (section, name) = key.split_once('.').unwrap();
            let says = match defaults[section][name].as_str().unwrap() {
                "" if key == "node.name" => "required".to_owned(),
                "" => "[default: what cluster.members says]".to_owned(),
                default => format!("[default: {default}]"),
            };
            assert!(help.contains(&format!("({key}")) && help.contains(&says), "{flag}: {help}");
        }
    }

    #[test]
    fn flags_of_their_own_win_over_set_and_are_blamed_by_name() {
        let given = parse(&["--set", "node.name=a", "--name", "7", "--log-level", "x"]);
        let settings: Vec<_> = given.sources.common.settings().collect();
        assert_eq!(settings[0], Setting { source: "--name".into(), key: "node.name".into(), value: "7".into() });
        let error = load(&given.sources).unwrap_err();
        assert!(error.contains("log.level") && error.contains("\"x\" is from --log-level"), "{error}");
    }
}
