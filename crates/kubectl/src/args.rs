//! The command line.

use std::{env, ffi::OsString, path::PathBuf};

use clap::{Args, CommandFactory, FromArgMatches, Parser, Subcommand, ValueEnum};
use clap_complete::Shell;
use dynamo_output::help;

use crate::backup::Backup;

const EXAMPLES: &str = "\
Examples:
  kubectl dynamo status                    # the only DynamoCluster of the current namespace
  kubectl dynamo -n shop -c carts why      # what it waits for, and what to do
  kubectl dynamo sql 'SELECT * FROM Users'
  kubectl dynamo table restore Users --to UsersBefore --at 2027-01-15T08:00:00Z
  kubectl dynamo backup                    # now, to the place of its schedule
  kubectl dynamo restart
  kubectl dynamo replace carts-a-1         # gives it an empty disk, filled from the other replicas

Exit codes:
  0  done, or found
  1  there is no such cluster, node or key
  2  wrong usage
  3  Kubernetes or the nodes can't be reached, or refuse";

/// The commands, by what people come for.
const GROUPS: &help::Groups = &[
    ("See what a cluster does", &["status", "why", "plan", "nodes", "ring", "tasks", "hot", "console", "bench"]),
    ("Use DynamoDB tables", &["table", "sql", "watch", "region", "tables", "triggers"]),
    ("Give access", &["roles", "keys", "policy"]),
    ("Read and write one item or key", &["get", "put", "delete"]),
    ("Use buckets", &["bucket", "list"]),
    ("Move and protect data", &["backup", "backups", "import", "export"]),
    (
        "Ask the operator",
        &[
            "restart",
            "replace",
            "move",
            "drain",
            "cancel",
            "rotate",
            "pause",
            "resume",
            "hibernate",
            "wake",
            "accept-loss",
        ],
    ),
    ("Set up this machine", &["forward", "completion"]),
];

/// Shows and operates a DynamoCluster, and uses its tables and buckets
#[derive(Debug, Parser)]
#[command(name = "kubectl-dynamo", bin_name = "kubectl dynamo", version, after_help = EXAMPLES)]
pub struct Cli {
    #[command(flatten)]
    pub target: TargetArgs,
    #[command(subcommand)]
    pub command: Command,
}

/// Which cluster.
#[derive(Debug, Clone, Default, Args)]
pub struct TargetArgs {
    /// Namespace of the DynamoCluster [default: that of the context]
    #[arg(short, long, global = true)]
    pub namespace: Option<String>,
    /// Name of the DynamoCluster [default: the only one of the namespace]
    #[arg(short, long, global = true, env = "DYNAMO_CLUSTER", value_name = "NAME")]
    pub cluster: Option<String>,
    /// Context of the kubeconfig [default: the current one]
    #[arg(long, global = true)]
    pub context: Option<String>,
    /// The kubeconfig [default: as kubectl finds it]
    #[arg(long, global = true, value_name = "FILE", value_hint = clap::ValueHint::FilePath)]
    pub kubeconfig: Option<PathBuf>,
}

impl TargetArgs {
    /// The command `kubectl dynamo` with these flags.
    pub fn command_line(&self) -> String {
        let mut command_line = "kubectl dynamo".to_owned();
        let kubeconfig = self.kubeconfig.as_ref().map(|file| file.display().to_string());
        let flags = [("--kubeconfig", &kubeconfig), ("--context", &self.context), ("-n", &self.namespace)];
        for (flag, value) in flags.into_iter().chain([("-c", &self.cluster)]) {
            let Some(value) = value else { continue };
            let needs_no_quotes = |c: char| c.is_alphanumeric() || "_-.:/@".contains(c);
            if value.chars().all(needs_no_quotes) {
                command_line += &format!(" {flag} {value}");
            } else {
                command_line += &format!(" {flag} '{}'", value.replace('\'', "'\\''"));
            }
        }
        command_line
    }
}

/// For whom the output is.
#[derive(Debug, Clone, Copy, Args)]
pub struct Output {
    /// For people or for programs
    #[arg(short, long, value_enum, default_value_t, value_name = "FORMAT")]
    output: Format,
}

impl Output {
    /// Whether a program reads the output.
    pub fn json(self) -> bool {
        self.output == Format::Json
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, ValueEnum)]
enum Format {
    /// Tables and sentences
    #[default]
    Text,
    /// One JSON document
    Json,
}

/// Whether somebody was asked.
#[derive(Debug, Clone, Copy, Args)]
pub struct Sure {
    /// Don't ask
    #[arg(short, long)]
    pub yes: bool,
}

#[derive(Debug, Subcommand)]
pub enum Command {
    /// Shows the cluster's conditions, nodes and current work
    Status(Output),
    /// What the operator does next, step by step
    Plan(Output),
    /// What does not go on, why, and what to do
    Why(Output),
    /// Restarts all nodes, a safe set at a time
    Restart {
        /// Continue a waiting restart, one node at a time, even if keys lose their quorum
        #[arg(long)]
        anyway: bool,
        #[command(flatten)]
        sure: Sure,
    },
    /// Gives nodes with lost or broken disks empty ones, filled from the other replicas
    Replace {
        /// The nodes, which are called as their pods
        #[arg(required = true, value_name = "NODE")]
        nodes: Vec<String>,
        #[command(flatten)]
        sure: Sure,
    },
    /// Hands the data of nodes to new ones, which get new volumes and the next pod numbers
    Move {
        /// The nodes, which are called as their pods
        #[arg(required = true, value_name = "NODE")]
        nodes: Vec<String>,
        #[command(flatten)]
        sure: Sure,
    },
    /// Moves all nodes off a cordoned machine. A node that is down gets an empty disk elsewhere
    Drain {
        /// The machine
        machine: String,
        #[command(flatten)]
        sure: Sure,
    },
    /// Accepts that writes may be lost, so that backups and ring changes go on
    AcceptLoss {
        /// The loss, as `why` names it [default: the one that is reported now]
        id: Option<String>,
        #[command(flatten)]
        sure: Sure,
    },
    /// Takes back a replace, move, drain or restart --anyway that has not begun
    Cancel,
    /// Gives all nodes certificates of a new authority, without a restart
    Rotate {
        /// Replace the certificate authority (rotate also does so without this flag)
        #[arg(long)]
        authority: bool,
        /// Replace the key that seals the sessions of roles, and no certificate
        #[arg(long, conflicts_with = "authority")]
        sealing_key: bool,
        #[command(flatten)]
        sure: Sure,
    },
    /// Keeps the operator from stopping pods and moving data, until resume
    Pause {
        /// The operator only reports what it would do (`kubectl dynamo plan`)
        #[arg(long)]
        plan_only: bool,
    },
    /// Lets the operator work again after pause
    Resume,
    /// Stops all pods and keeps the volumes, until wake
    Hibernate(Sure),
    /// Starts the pods again after hibernate
    Wake,
    /// Shows the cluster's DynamoTables
    Tables(Output),
    /// Shows the cluster's DynamoAccessKeys
    Keys(Output),
    /// Shows the cluster's DynamoRoles
    Roles(Output),
    /// Shows the cluster's DynamoTriggers
    Triggers(Output),
    /// Backs up the cluster now, in a Job, and waits for the result
    #[command(after_help = "With create, list, verify, prune or restore as its first word, this runs `dynamo backup` \
        on your machine instead.")]
    Backup(Box<Backup>),
    /// Shows the cluster's backup schedules, drills and recent backups
    Backups(Output),
    /// Forwards a port of this machine to the nodes, until Ctrl-C
    Forward {
        /// The port here; 0 for any that is free
        #[arg(short, long, default_value_t = 7400)]
        port: u16,
    },
    /// The ring as the nodes see it (`dynamo ring`); only the operator changes it
    #[command(disable_help_flag = true)]
    Ring {
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<OsString>,
    },
    /// The nodes as they see each other (`dynamo status`)
    #[command(disable_help_flag = true)]
    Nodes {
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<OsString>,
    },
    /// The background work of the node that answers (`dynamo tasks`)
    #[command(disable_help_flag = true)]
    Tasks {
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<OsString>,
    },
    /// Shows the cluster and its data in a browser (`dynamo console`)
    #[command(disable_help_flag = true)]
    Console {
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<OsString>,
    },
    /// Names the busiest keys (`dynamo hot`)
    #[command(disable_help_flag = true)]
    Hot {
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<OsString>,
    },
    /// Lists, creates, changes, restores and deletes tables (`dynamo table`)
    #[command(disable_help_flag = true)]
    Table {
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<OsString>,
    },
    /// Runs PartiQL, or opens a prompt (`dynamo sql`)
    #[command(disable_help_flag = true)]
    Sql {
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<OsString>,
    },
    /// Says whether a key or a role may make a call, and why (`dynamo policy`)
    #[command(disable_help_flag = true)]
    Policy {
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<OsString>,
    },
    /// Adds, compares and removes the regions of global tables (`dynamo region`)
    #[command(disable_help_flag = true)]
    Region {
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<OsString>,
    },
    /// Prints a table's changes (`dynamo watch`)
    #[command(disable_help_flag = true)]
    Watch {
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<OsString>,
    },
    /// Reads an item or a key (`dynamo get`)
    #[command(disable_help_flag = true)]
    Get {
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<OsString>,
    },
    /// Writes an item or a key (`dynamo put`)
    #[command(disable_help_flag = true)]
    Put {
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<OsString>,
    },
    /// Deletes an item or a key (`dynamo delete`)
    #[command(disable_help_flag = true)]
    Delete {
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<OsString>,
    },
    /// Lists the keys of a bucket (`dynamo list`)
    #[command(disable_help_flag = true)]
    List {
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<OsString>,
    },
    /// Writes a bucket or table to a file (`dynamo export`)
    #[command(disable_help_flag = true)]
    Export {
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<OsString>,
    },
    /// Reads an export into the cluster (`dynamo import`)
    #[command(disable_help_flag = true)]
    Import {
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<OsString>,
    },
    /// Buckets (`dynamo bucket`)
    #[command(disable_help_flag = true)]
    Bucket {
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<OsString>,
    },
    /// Measures, through the forwarded port (`dynamo bench`)
    #[command(disable_help_flag = true)]
    Bench {
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<OsString>,
    },
    /// Prints a completion script for a shell, for the program `kubectl-dynamo`
    ///
    /// kubectl completes `kubectl dynamo` by itself once `kubectl_complete-dynamo` is on the PATH
    Completion {
        /// The shell
        #[arg(value_enum)]
        shell: Shell,
    },
    /// Prints the completions of the last word, for kubectl
    #[command(name = "__complete", hide = true, disable_help_flag = true)]
    Complete {
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<OsString>,
    },
}

/// This program's flags that take a value.
const WITH_VALUE: [&str; 6] = ["-n", "--namespace", "-c", "--cluster", "--context", "--kubeconfig"];
/// Commands that are passed on to `dynamo`. All words after them belong to `dynamo`, even if this program has a flag
/// of the same name.
const PASSED: [&str; 19] = [
    "table",
    "region",
    "policy",
    "sql",
    "watch",
    "ring",
    "nodes",
    "tasks",
    "console",
    "hot",
    "get",
    "put",
    "delete",
    "list",
    "export",
    "import",
    "bucket",
    "bench",
    "__complete",
];

impl Cli {
    /// Parses a command line.
    ///
    /// # Errors
    /// The command line is wrong.
    pub fn parse_line(line: impl IntoIterator<Item = OsString>) -> Result<Cli, clap::Error> {
        let mut line: Vec<OsString> = line.into_iter().collect();
        // clap must not see the words for `dynamo`, because it would take `-n` or `-c` among them for its own.
        let passed = line.split_off(own_word_count(&line));

        let command = without_empty_variables(Cli::command());
        let about = |name: &str| command.find_subcommand(name)?.get_about().map(ToString::to_string);
        let template = help::template(GROUPS, |name| about(name).unwrap_or_default());
        let found = command.help_template(template).try_get_matches_from(line)?;
        let mut cli = Cli::from_arg_matches(&found)?;

        match &mut cli.command {
            Command::Ring { arguments }
            | Command::Table { arguments }
            | Command::Sql { arguments }
            | Command::Region { arguments }
            | Command::Policy { arguments }
            | Command::Watch { arguments }
            | Command::Nodes { arguments }
            | Command::Tasks { arguments }
            | Command::Console { arguments }
            | Command::Hot { arguments }
            | Command::Get { arguments }
            | Command::Put { arguments }
            | Command::Delete { arguments }
            | Command::List { arguments }
            | Command::Export { arguments }
            | Command::Import { arguments }
            | Command::Bucket { arguments }
            | Command::Bench { arguments }
            | Command::Complete { arguments } => *arguments = passed,
            Command::Backup(backup) => backup.arguments = passed,
            _ => {}
        }
        Ok(cli)
    }
}

/// Treats empty environment variables like missing ones.
fn without_empty_variables(command: clap::Command) -> clap::Command {
    command.mut_args(|arg| {
        let is_empty = arg.get_env().is_some_and(|name| env::var_os(name).is_some_and(|value| value.is_empty()));
        if is_empty { arg.env(None::<&'static str>) } else { arg }
    })
}

/// How many words of a command line are for this program.
fn own_word_count(line: &[OsString]) -> usize {
    let mut index = 1;
    while let Some(word) = line.get(index).and_then(|word| word.to_str()) {
        index += 1;
        if WITH_VALUE.contains(&word) {
            index += 1;
        } else if !word.starts_with('-') {
            // This is the command. `backup` is passed on only if a command of `dynamo backup` follows.
            let has_subcommand = line.get(index).is_some_and(|next| !next.as_encoded_bytes().starts_with(b"-"));
            let is_passed = PASSED.contains(&word) || (word == "backup" && has_subcommand);
            return if is_passed { index } else { line.len() };
        }
    }
    line.len()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_command_line_is_consistent() {
        Cli::command().debug_assert();
        for command in Cli::command().get_subcommands().filter(|command| !command.is_hide_set()) {
            assert!(GROUPS.iter().any(|(_, names)| names.contains(&command.get_name())), "{command} is in no group");
        }
    }

    fn arguments(line: &str) -> Vec<OsString> {
        match Cli::parse_line(line.split(' ').map(OsString::from)).unwrap().command {
            Command::Get { arguments } | Command::Put { arguments } | Command::Ring { arguments } => arguments,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn flags_of_the_cluster_come_before_and_those_of_dynamo_after_its_command() {
        assert_eq!(arguments("kubectl-dynamo -n shop get k -o json"), ["k", "-o", "json"]);
        assert_eq!(arguments("kubectl-dynamo get --help"), ["--help"]);
        assert_eq!(arguments("kubectl-dynamo put --context abc k v"), ["--context", "abc", "k", "v"]);
        assert_eq!(arguments("kubectl-dynamo ring status --watch"), ["status", "--watch"]);
        assert!(arguments("kubectl-dynamo ring").is_empty());
        assert_eq!(arguments("kubectl-dynamo --context=here -c get put k -- -v"), ["k", "--", "-v"]);
        let cli = Cli::parse_line("kubectl-dynamo status -n shop -c carts".split(' ').map(OsString::from)).unwrap();
        assert_eq!((cli.target.namespace.as_deref(), cli.target.cluster.as_deref()), (Some("shop"), Some("carts")));
        assert_eq!(cli.target.command_line(), "kubectl dynamo -n shop -c carts");
    }
}
