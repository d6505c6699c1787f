//! The command line. Each command has a file of its own.

mod accept_loss;
mod access;
mod backup;
mod bench;
mod bucket;
mod bucket_delete;
mod cart;
mod completion;
mod conditional;
mod console;
mod copy;
mod delete;
mod delete_prefix;
mod explain;
mod export;
mod get;
mod hot;
mod import;
mod items;
mod list;
mod load;
mod local;
mod node;
mod policy;
mod put;
mod region;
mod replicate;
mod ring;
mod sandbox;
mod sql;
mod status;
mod table;
mod tasks;
mod trigger;
mod update;
mod verify;
mod watch;

use std::{ffi::OsString, process::ExitCode};

use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};
use dynamo_output::help;

use crate::{args, failure::Failure};

const EXAMPLES: &str = "\
Examples:
  dynamo local                        # five nodes in three zones, until Ctrl-C
  dynamo sandbox                      # a throw-away DynamoDB API on port 8000, for tests
  dynamo table create --from template.yaml
  dynamo sql 'SELECT * FROM Users'
  dynamo get --table Users alice
  dynamo put greeting hello           # a key of the bucket default
  dynamo status
  dynamo backup create --to backups   # a folder, or s3://BUCKET/PATH
  dynamo help table                   # the flags and examples of a command

Exit codes:
  0  done, or found
  1  not found; a load, import or verify with failures; a damaged backup;
     a node that must not be switched off yet; a `policy check` that denies
  2  wrong usage: flags, a bad key, context or bucket
  3  not enough replicas, nobody reached, timed out; a change of the ring that is not possible now
  4  the condition of a put or delete did not hold";

/// The commands, by what people come for.
const GROUPS: &help::Groups = &[
    ("Run a database on this machine", &["local", "sandbox"]),
    ("Use DynamoDB tables", &["table", "sql", "watch", "trigger"]),
    ("Read and write one item or key", &["get", "put", "delete"]),
    ("Use buckets", &["bucket", "list", "update", "cart"]),
    ("Move and protect data", &["copy", "import", "export", "backup", "load", "verify"]),
    ("Decide who may do what", &["access", "policy"]),
    ("Keep tables in several regions", &["region", "replicate"]),
    ("See what a cluster does", &["status", "console", "tasks", "hot", "bench"]),
    ("Change a cluster", &["node", "ring", "accept-loss"]),
    ("Set up a shell", &["completion"]),
];

/// A DynamoDB-compatible database: runs it on this machine, uses its tables and buckets, and manages a cluster
#[derive(Debug, Parser)]
#[command(name = "dynamo", version, after_help = EXAMPLES, propagate_version = true)]
pub struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    Local(local::Command),
    Sandbox(sandbox::Command),
    Table(table::Command),
    Sql(sql::Command),
    Put(put::Command),
    Get(get::Command),
    Update(update::Command),
    Delete(delete::Command),
    List(list::Command),
    Watch(watch::Command),
    Trigger(trigger::Command),
    Copy(copy::Command),
    Bucket(bucket::Command),
    Ring(ring::Command),
    Node(node::Command),
    Status(status::Command),
    Console(console::Command),
    Hot(hot::Command),
    Tasks(tasks::Command),
    AcceptLoss(accept_loss::Command),
    Load(load::Command),
    Verify(verify::Command),
    Export(export::Command),
    Import(import::Command),
    Backup(backup::Command),
    Access(access::Command),
    Policy(policy::Command),
    Region(region::Command),
    Replicate(replicate::Command),
    Cart(cart::Command),
    Bench(bench::Command),
    Completion(completion::Command),
}

/// The arguments of `dynamo node --config FILE ...`, which runs one storage node like `dynamo-node`. `dynamo local`
/// starts its nodes this way. A node creates its own runtime, by its configuration.
pub fn storage_node(args: impl Iterator<Item = OsString>) -> Option<Vec<OsString>> {
    let args: Vec<OsString> = args.collect();
    let (command, rest) = args.split_first()?;
    let flag = rest.first()?.to_str()?;
    let is_for_this_command = ["--help", "--version"].contains(&flag);
    let is_for_node = (flag.starts_with("--") && !is_for_this_command) || flag == "prestop";
    if command == "node" && is_for_node { Some(rest.to_vec()) } else { None }
}

impl Cli {
    /// Parses the command line. If it is wrong or asks for help, this ends the process.
    pub fn read() -> Self {
        let command = args::without_empty_variables(Self::command());
        let about = |name: &str| command.find_subcommand(name)?.get_about().map(ToString::to_string);
        let template = help::template(GROUPS, |name| about(name).unwrap_or_default());
        let mut command = command.help_template(template);
        let read =
            command.try_get_matches_from_mut(std::env::args_os()).and_then(|found| Self::from_arg_matches(&found));
        read.unwrap_or_else(|error| error.format(&mut command).exit())
    }

    /// Runs the command.
    pub fn run(self) -> ExitCode {
        let runtime = match tokio::runtime::Builder::new_multi_thread().enable_all().build() {
            Ok(runtime) => runtime,
            Err(error) => return Failure::unavailable(format!("can't start threads: {error}")).report(),
        };
        let result = runtime.block_on(self.dispatch());
        // A thread may still be reading standard input, and nothing can interrupt that.
        runtime.shutdown_background();
        match result {
            Ok(()) => ExitCode::SUCCESS,
            Err(failure) => failure.report(),
        }
    }

    async fn dispatch(self) -> Result<(), Failure> {
        match self.command {
            Command::Local(command) => command.run().await,
            Command::Sandbox(command) => command.run().await,
            Command::Table(command) => command.run().await,
            Command::Sql(command) => command.run().await,
            Command::Put(command) => command.run().await,
            Command::Get(command) => command.run().await,
            Command::Update(command) => command.run().await,
            Command::Delete(command) => command.run().await,
            Command::List(command) => command.run().await,
            Command::Watch(command) => command.run().await,
            Command::Trigger(command) => command.run().await,
            Command::Copy(command) => command.run().await,
            Command::Bucket(command) => command.run().await,
            Command::Ring(command) => command.run().await,
            Command::Node(command) => command.run().await,
            Command::Status(command) => command.run().await,
            Command::Console(command) => command.run().await,
            Command::Hot(command) => command.run().await,
            Command::Tasks(command) => command.run().await,
            Command::AcceptLoss(command) => command.run().await,
            Command::Load(command) => command.run().await,
            Command::Verify(command) => command.run().await,
            Command::Export(command) => command.run().await,
            Command::Import(command) => command.run().await,
            Command::Backup(command) => command.run().await,
            Command::Access(command) => command.run(),
            Command::Policy(command) => command.run().await,
            Command::Region(command) => command.run().await,
            Command::Replicate(command) => command.run().await,
            Command::Cart(command) => command.run().await,
            Command::Bench(command) => command.run().await,
            Command::Completion(command) => command.run(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_command_line_is_consistent() {
        Cli::command().debug_assert();
        let mut grouped = Vec::from_iter(GROUPS.iter().flat_map(|(_, names)| *names).map(ToString::to_string));
        let mut all = Vec::from_iter(Cli::command().get_subcommands().map(|command| command.get_name().to_owned()));
        grouped.sort();
        all.sort();
        assert_eq!(grouped, all);
    }

    fn helps(command: &clap::Command, found: &mut Vec<String>) {
        found.extend(command.get_after_help().map(ToString::to_string));
        command.get_subcommands().for_each(|command| helps(command, found));
    }

    #[test]
    fn every_variable_is_documented() {
        fn variables(command: &clap::Command, found: &mut Vec<String>) {
            let names = command.get_arguments().filter_map(clap::Arg::get_env);
            found.extend(names.map(|name| name.to_string_lossy().into_owned()));
            command.get_subcommands().for_each(|command| variables(command, found));
        }
        let page = include_str!("../../../../docs/reference/COMMANDS.md");
        let mut found = Vec::new();
        variables(&Cli::command(), &mut found);
        assert!(found.len() > 8);
        for name in found {
            assert!(page.contains(&format!("| `{name}` |")), "docs/reference/COMMANDS.md lacks {name}");
        }
    }

    /// clap breaks lines at 100 columns. A longer example, or a paragraph with manual line breaks, would look torn.
    #[test]
    fn examples_fit_their_lines_and_paragraphs_are_broken_by_nobody_else() {
        let mut found = Vec::new();
        helps(&Cli::command(), &mut found);
        assert!(found.len() > 15);
        for help in found {
            let lines: Vec<&str> = help.lines().collect();
            let is_prose = |line: &str| !line.is_empty() && !line.starts_with(' ') && !line.ends_with(':');
            for pair in lines.windows(2) {
                assert!(!(is_prose(pair[0]) && is_prose(pair[1])), "broken by hand:\n{help}");
            }
            for line in lines.into_iter().filter(|line| line.starts_with(' ')) {
                assert!(line.len() <= 100, "{line}");
            }
        }
    }

    #[test]
    fn a_storage_node_gets_every_flag_and_the_other_commands_theirs() {
        let storage_node = |line: &str| storage_node(line.split(' ').map(OsString::from));
        let args = storage_node("node --config x.yaml --exit-with-stdin --help").unwrap();
        assert_eq!(args, ["--config", "x.yaml", "--exit-with-stdin", "--help"]);
        assert_eq!(storage_node("node prestop --config x.yaml").unwrap(), ["prestop", "--config", "x.yaml"]);
        for line in ["node", "node --help", "node --version", "node join a --yes", "ring --key x", "get node"] {
            assert_eq!(storage_node(line), None, "{line}");
        }
        assert!(Cli::try_parse_from("dynamo node join a b:2 --yes --no-wait".split(' ')).is_ok());
    }

    #[test]
    fn the_ring_is_shown_or_changed_but_not_both() {
        assert!(Cli::try_parse_from("dynamo ring --key x -o json".split(' ')).is_ok());
        assert!(Cli::try_parse_from("dynamo ring --key x plan --join a".split(' ')).is_err());
        assert!(Cli::try_parse_from("dynamo ring apply --plan f --join a".split(' ')).is_err());
        assert!(Cli::try_parse_from("dynamo ring apply --plan f --yes".split(' ')).is_ok());
        assert!(Cli::try_parse_from("dynamo ring apply --join a --wait --no-wait".split(' ')).is_ok());
    }

    #[test]
    fn a_value_may_be_a_negative_number() {
        assert!(Cli::try_parse_from(["dynamo", "put", "temperature", "-5"]).is_ok());
        assert!(Cli::try_parse_from(["dynamo", "put", "k", "v", "-w", "2"]).is_ok());
    }
}
