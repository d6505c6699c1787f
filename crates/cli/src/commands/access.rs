//! `dynamo access`: makes, lists and removes the access keys and roles in a folder.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use dynamo_credentials::{
    Folder,
    create::{Editor, NewEntry},
};
use dynamo_policy::DEFAULT_ACCOUNT;
use serde_json::json;

use super::policy::read_text;
use crate::{args, failure::Failure, output};

const EXAMPLES: &str = "\
Examples:
  eval \"$(dynamo access add-key dev --read '*' --write '*' --manage '*')\"
  dynamo access add-role tenant --policy tenant.json --trust key:dev --session-tag tenant
  dynamo sandbox --keys keys          # or: dynamo local --keys keys
  dynamo access list
  dynamo access remove tenant         # ends its sessions

The commands only change files. Nodes read their folder every five seconds, so give all nodes the same files. In \
Kubernetes, declare a DynamoAccessKey or a DynamoRole instead.";

/// Makes, lists and removes the access keys and roles in a folder
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct Command {
    #[command(subcommand)]
    action: Action,
    /// The folder, as in the nodes' dynamodb.keys_dir
    #[arg(long, global = true, value_name = "DIR", default_value = "keys", value_parser = args::path())]
    keys: PathBuf,
    /// The cluster's account, if it declares one. Policies may name only that
    #[arg(long, global = true, default_value = DEFAULT_ACCOUNT)]
    account: String,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Makes an access key, and prints the variables for an SDK
    AddKey {
        /// What the audit log, metrics and roles know it by
        name: String,
        #[command(flatten)]
        rights: Rights,
        #[command(flatten)]
        output: args::Output,
    },
    /// Makes a role, and prints its ARN
    AddRole {
        /// The end of its ARN
        name: String,
        #[command(flatten)]
        rights: Rights,
        #[command(flatten)]
        trust: Trust,
        #[command(flatten)]
        output: args::Output,
    },
    /// Shows the keys and roles, and the files that a node could not use
    List(args::Output),
    /// Removes a key or a role that this command has made
    Remove {
        /// Its name
        name: String,
    },
}

#[derive(Debug, Args)]
struct Rights {
    /// A file with its IAM policy. The folder gets a copy, NAME.policy.json
    #[arg(long, value_name = "FILE", value_parser = args::path())]
    policy: Option<PathBuf>,
    /// A table whose items it may read. A trailing * matches any rest; may be given often
    #[arg(long, value_name = "TABLE")]
    read: Vec<String>,
    /// A table whose items it may write and delete; may be given often
    #[arg(long, value_name = "TABLE")]
    write: Vec<String>,
    /// A table that it may create, change and delete; may be given often
    #[arg(long, value_name = "TABLE")]
    manage: Vec<String>,
    /// A value for ${aws:PrincipalTag/KEY}; may be given often
    #[arg(long = "tag", value_name = "KEY=VALUE")]
    tags: Vec<String>,
    /// The most read units that it may use in a second
    #[arg(long, value_name = "UNITS")]
    read_units: Option<u64>,
    /// The most write units that it may use in a second
    #[arg(long, value_name = "UNITS")]
    write_units: Option<u64>,
}

#[derive(Debug, Args)]
struct Trust {
    /// key:NAME or role:NAME, which may assume it; may be given often
    #[arg(long = "trust", value_name = "CALLER", required_unless_present = "subjects")]
    callers: Vec<String>,
    /// The subject of a web identity that may assume it. A trailing * matches any rest; may be given often
    #[arg(long = "trust-subject", value_name = "SUBJECT", requires = "issuer")]
    subjects: Vec<String>,
    /// The issuer of those subjects. A file of the folder must name it, with its public keys
    #[arg(long, value_name = "URL", requires = "subjects")]
    issuer: Option<String>,
    /// The key of a tag that its sessions may get; may be given often
    #[arg(long = "session-tag", value_name = "KEY")]
    session_tags: Vec<String>,
    /// How long a session lasts at most [default: 3600]
    #[arg(long, value_name = "SECONDS")]
    max_session_seconds: Option<u64>,
}

fn text_of(value: Option<impl ToString>) -> String {
    value.as_ref().map(ToString::to_string).unwrap_or_default()
}

impl Rights {
    fn settings(&self) -> Vec<(&'static str, String)> {
        vec![
            ("read", self.read.join(", ")),
            ("write", self.write.join(", ")),
            ("manage", self.manage.join(", ")),
            ("tags", self.tags.join(", ")),
            ("read_units", text_of(self.read_units)),
            ("write_units", text_of(self.write_units)),
        ]
    }

    fn policy_text(&self) -> Result<Option<String>, Failure> {
        self.policy.as_deref().map(read_text).transpose()
    }
}

impl Trust {
    fn settings(&self) -> Vec<(&'static str, String)> {
        vec![
            ("trusted_callers", self.callers.join(", ")),
            ("trusted_issuer", text_of(self.issuer.as_ref())),
            ("trusted_subjects", self.subjects.join(", ")),
            ("session_tags", self.session_tags.join(", ")),
            ("max_session_seconds", text_of(self.max_session_seconds)),
        ]
    }
}

impl Command {
    pub fn run(self) -> Result<(), Failure> {
        let editor = Editor { dir: &self.keys, account: &self.account };
        let not_made = |why| Failure::usage(format!("nothing was made: {why}"));
        match &self.action {
            Action::AddKey { name, rights, output } => {
                let policy = rights.policy_text()?;
                let new = NewEntry { name, settings: rights.settings(), policy: policy.as_deref() };
                let key = editor.add_key(new).map_err(not_made)?;
                if output.json() {
                    return output::document(&json!({ "name": name, "id": key.id, "secret": key.secret }));
                }
                output::line(format!("export AWS_ACCESS_KEY_ID={} AWS_SECRET_ACCESS_KEY={}", key.id, key.secret))
            }
            Action::AddRole { name, rights, trust, output } => {
                let policy = rights.policy_text()?;
                let settings = [rights.settings(), trust.settings()].concat();
                editor.add_role(NewEntry { name, settings, policy: policy.as_deref() }).map_err(not_made)?;
                self.note_unknown(&trust.callers);
                let arn = format!("arn:aws:iam::{}:role/{name}", self.account);
                if output.json() { output::document(&json!({ "name": name, "arn": arn })) } else { output::line(arn) }
            }
            Action::List(output) => self.list(output.json()),
            Action::Remove { name } => {
                editor.remove(name).map_err(|why| Failure::not_found(format!("nothing was removed: {why}")))?;
                output::line(format!(
                    "removed {name}. Nodes refuse it once they have read the folder again. The sessions of other \
                     roles that it has assumed last until their end"
                ))
            }
        }
    }

    /// Such a caller may be made later, so this is no error.
    fn note_unknown(&self, callers: &[String]) {
        let mut folder = Folder::new(self.keys.clone(), &self.account);
        folder.reread();
        for why in callers.iter().filter_map(|caller| folder.directory().identity(caller, &Vec::new(), None).err()) {
            dynamo_output::errln!("note: {why}");
        }
    }

    fn list(&self, is_json: bool) -> Result<(), Failure> {
        let mut folder = Folder::new(self.keys.clone(), &self.account);
        let problems = folder.reread().problems;
        let entries = Vec::from_iter(folder.directory().entries().iter().map(|entry| entry.summary.as_str()));
        if is_json {
            output::document(&json!({ "entries": entries, "problems": problems }))?;
        } else {
            entries.iter().try_for_each(|entry| output::line(dynamo_text::escape_controls(entry)))?;
        }
        if problems.is_empty() {
            return Ok(());
        }
        Err(Failure::general(format!("a node would not start with this folder: {}", problems.join("; "))))
    }
}
