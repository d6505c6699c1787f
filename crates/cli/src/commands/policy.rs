//! `dynamo policy`: asks whether a caller may do something, and takes a policy off a table that it has locked.

use std::{
    fs,
    path::{Path, PathBuf},
};

use clap::{ArgGroup, Args, Subcommand};
use dynamo_credentials::{
    Folder,
    check::{Question, Verdict, identity_with},
};
use dynamo_policy::{DEFAULT_ACCOUNT, Policy, PolicyKind};
use dynamo_wire::v1::{CheckPolicyRequest, ConditionValue, dynamo_db_call_response};
use serde_json::{Value, json};

use crate::{
    args,
    failure::{Exit, Failure},
    output,
};

const EXAMPLES: &str = "\
Examples:
  dynamo policy check Scan orders --role tenant --tag tenant=acme        # asks a node
  dynamo policy check GetItem orders --role tenant --tag tenant=acme --partition-key 'acme#7'
  dynamo policy check Query orders/index/by-day --access-key reports --keys keys
  dynamo policy check PutItem orders --policy tenant.json --context ReturnValues=ALL_OLD
  dynamo policy check bucket:ReadKey carts --role web
  dynamo policy remove orders

A check ends with 0 if the call is allowed, and with 1 if it is denied. Asking a node needs an administrator.";

/// Says whether a key or a role may make a call, and why
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct Command {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Says whether a key or a role may make a call, and which statement decides that
    Check(Box<Check>),
    /// Takes the policy off a table as an administrator, also if it locks all others out. Prints that policy
    Remove(Box<Remove>),
}

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES, group(ArgGroup::new("caller").required(true)), group(ArgGroup::new("offline")))]
struct Check {
    /// Such as GetItem, PartiQLSelect, sts:AssumeRole or bucket:ReadKey
    action: String,
    /// An ARN, or its end: TABLE, TABLE/index/INDEX, TABLE/stream/LABEL, or the name of a bucket or a role
    resource: Option<String>,
    /// The caller is a session of this role
    #[arg(long, value_name = "NAME", group = "caller")]
    role: Option<String>,
    /// The caller is the access key with this name or id
    #[arg(long, value_name = "NAME", group = "caller")]
    access_key: Option<String>,
    /// The caller has only the policy in this file. No node is asked
    #[arg(long, value_name = "FILE", groups = ["caller", "offline"], value_parser = args::path())]
    policy: Option<PathBuf>,
    /// A tag of the session; may be given often
    #[arg(long = "tag", value_name = "KEY=VALUE", value_parser = pair)]
    tags: Vec<(String, String)>,
    /// A file with the session's policy
    #[arg(long, value_name = "FILE", value_parser = args::path())]
    session_policy: Option<PathBuf>,
    /// The item's partition key, in the table or in the global index
    #[arg(long, value_name = "VALUE")]
    partition_key: Option<String>,
    /// An attribute that the call names, its keys too; may be given often [default: the call is about whole items]
    #[arg(long = "attribute", value_name = "NAME")]
    attributes: Vec<String>,
    /// Another condition key, such as ReturnValues=ALL_OLD; may be given often
    #[arg(long, value_name = "KEY=VALUE", value_parser = pair)]
    context: Vec<(String, String)>,
    /// Find the key or the role in this folder. No node is asked
    #[arg(long, value_name = "DIR", group = "offline", value_parser = args::path())]
    keys: Option<PathBuf>,
    /// The account that the policies may name, if no node is asked
    #[arg(long, default_value = DEFAULT_ACCOUNT)]
    account: String,
    /// A file with the table's policy, if no node is asked
    #[arg(long, value_name = "FILE", requires = "offline", value_parser = args::path())]
    table_policy: Option<PathBuf>,
    #[command(flatten)]
    output: args::Output,
    #[command(flatten)]
    endpoint: args::Endpoint,
}

#[derive(Debug, Args)]
struct Remove {
    /// The table's name
    table: String,
    #[command(flatten)]
    endpoint: args::Endpoint,
}

fn pair(text: &str) -> Result<(String, String), &'static str> {
    text.split_once('=').map(|(key, value)| (key.to_owned(), value.to_owned())).ok_or("expected KEY=VALUE")
}

/// The text of a policy's file.
pub(super) fn read_text(path: &Path) -> Result<String, Failure> {
    let unreadable = |why: String| Failure::usage(format!("can't read {}: {why}", path.display()));
    let bytes = fs::read(path).map_err(|error| unreadable(error.to_string()))?;
    dynamo_text::decode(bytes).map_err(|error| unreadable(error.to_string()))
}

impl Command {
    pub async fn run(self) -> Result<(), Failure> {
        match self.action {
            Action::Check(check) => check.run().await,
            Action::Remove(remove) => remove.run().await,
        }
    }
}

impl Check {
    async fn run(self) -> Result<(), Failure> {
        let resource = self.resource.clone().unwrap_or_default();
        let keys = self.partition_key.iter().map(|key| ("LeadingKeys".to_owned(), key.clone()));
        let attributes = self.attributes.iter().map(|name| ("Attributes".to_owned(), name.clone()));
        let context = Vec::from_iter(keys.chain(attributes).chain(self.context.iter().cloned()));
        let question = Question::new(&self.action, &resource, &context).map_err(Failure::usage)?;
        let session_policy = self.session_policy.as_deref().map(read_text).transpose()?;

        let Verdict { is_allowed, reason } = if self.policy.is_some() || self.keys.is_some() {
            self.judge_here(&question, session_policy.as_deref())?
        } else {
            let request = CheckPolicyRequest {
                caller: self.caller(),
                tags: self.tags.iter().cloned().collect(),
                session_policy: session_policy.unwrap_or_default(),
                action: self.action.clone(),
                resource,
                context: context.into_iter().map(|(key, value)| ConditionValue { key, value }).collect(),
            };
            let response = self.endpoint.connect().await?.check_policy(&request).await?;
            Verdict { is_allowed: response.allowed, reason: response.reason }
        };

        if self.output.json() {
            output::document(&json!({ "allowed": is_allowed, "reason": reason }))?;
        } else {
            let verdict = if is_allowed { "allowed" } else { "denied" };
            output::line(format!("{verdict}: {}", dynamo_text::escape_controls(&reason)))?;
        }
        if is_allowed { Ok(()) } else { Err(Failure::Silent(Exit::General)) }
    }

    fn caller(&self) -> String {
        match (&self.role, &self.access_key) {
            (Some(role), _) => format!("role:{role}"),
            (_, key) => format!("key:{}", key.as_deref().unwrap_or_default()),
        }
    }

    fn judge_here(&self, question: &Question, session_policy: Option<&str>) -> Result<Verdict, Failure> {
        let mut folder = self.keys.clone().map(|dir| Folder::new(dir, &self.account));
        if let Some(problem) = folder.as_mut().and_then(|folder| folder.reread().problems.pop()) {
            return Err(Failure::usage(problem));
        }
        let directory = folder.as_ref().map(|folder| &**folder.directory());
        let identity = match (directory, &self.policy) {
            (Some(directory), _) => directory.identity(&self.caller(), &self.tags, session_policy),
            (None, file) => {
                let policy = self.read_policy(file.as_ref().expect("clap needs one"), PolicyKind::Identity, None)?;
                identity_with(policy, &self.tags, session_policy)
            }
        };
        let identity = identity.map_err(Failure::usage)?;
        let Some(path) = question.table_path() else { return Ok(question.judge(&identity, directory)) };
        let table = path.split('/').next();
        let attached = self.table_policy.as_ref().map(|file| self.read_policy(file, PolicyKind::Table, table));
        Ok(question.judge_in(None, &identity, attached.transpose()?.as_ref()))
    }

    /// Refuses what a node would refuse.
    fn read_policy(&self, file: &Path, kind: PolicyKind, table: Option<&str>) -> Result<Policy, Failure> {
        let policy = Policy::parse(&read_text(file)?, kind);
        let checked = policy.and_then(|policy| policy.check(&self.account, table).map(|()| policy));
        checked.map_err(|why| Failure::usage(format!("the policy in {}: {why}", file.display())))
    }
}

impl Remove {
    async fn run(self) -> Result<(), Failure> {
        let client = self.endpoint.connect().await?;
        let call = async |operation: &str, parameters: &Value| match client
            .call_as_administrator(operation, &parameters.to_string())
            .await?
            .result
        {
            Some(dynamo_db_call_response::Result::Json(json)) => {
                Ok(serde_json::from_str::<Value>(&json).unwrap_or_default())
            }
            Some(dynamo_db_call_response::Result::Error(error)) if !error.may_pass => {
                Err(Failure::general(error.message))
            }
            Some(dynamo_db_call_response::Result::Error(error)) => Err(Failure::unavailable(error.message)),
            None => Err(Failure::unavailable("the node's answer is empty")),
        };
        let mut parameters = json!({ "ResourceArn": format!("arn:aws:dynamodb:local::table/{}", self.table) });
        let found = call("GetResourcePolicy", &parameters).await?;
        // It is printed first, so that a failure after the removal does not lose it.
        output::line(found["Policy"].as_str().unwrap_or_default())?;
        parameters["ExpectedRevisionId"] = found["RevisionId"].clone();
        call("DeleteResourcePolicy", &parameters).await?;
        dynamo_output::errln!("removed this policy from the table {}", self.table);
        Ok(())
    }
}
