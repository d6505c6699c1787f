//! Asks the operator for a backup, and shows the backups and schedules of a cluster.

use std::{ffi::OsString, time::Duration};

use clap::Args;
use dynamo_crd::{
    backup::{
        DynamoBackup, DynamoBackupSchedule, DynamoBackupSpec, LABEL_SCHEDULE, Location, PAUSED, Phase, S3Location,
    },
    status::ConditionExt,
};
use kube::{Api, ResourceExt, api::PostParams};
use serde_json::json;

use crate::{
    args::Output,
    failure::{CONFLICT, Failure, NOT_FOUND, UNPROCESSABLE},
    freshness,
    show::{print, print_json, stale_warning, table},
    target::Target,
};

const LISTING_SCHEDULES: &str = "listing DynamoBackupSchedules";
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The command gives up after this many polls in a row have failed.
const FAILED_POLLS_MAX: u32 = 30;

/// The flags of `kubectl dynamo backup`.
#[derive(Debug, Args)]
pub struct Backup {
    /// Use the destination and the settings of this schedule [default: the cluster's only one]
    #[arg(long, value_name = "NAME", conflicts_with = "to")]
    schedule: Option<String>,
    /// Back up to s3://BUCKET/PATH instead
    #[arg(long, value_name = "URL", requires = "s3_secret")]
    to: Option<String>,
    /// The Secret with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY
    #[arg(long, value_name = "NAME", requires = "to")]
    s3_secret: Option<String>,
    /// The address of a store other than AWS
    #[arg(long, value_name = "URL", requires = "to")]
    s3_endpoint: Option<String>,
    /// The region of the S3 bucket
    #[arg(long, value_name = "REGION", requires = "to")]
    s3_region: Option<String>,
    /// The name of the DynamoBackup [default: the cluster's, with a suffix]
    #[arg(long)]
    name: Option<String>,
    /// Write all records, and share nothing with earlier backups
    #[arg(long)]
    full: bool,
    /// Return at once
    #[arg(long)]
    no_wait: bool,
    #[command(flatten)]
    output: Output,
    /// A command of `dynamo backup`, with its arguments.
    #[arg(skip)]
    pub arguments: Vec<OsString>,
}

impl Backup {
    pub async fn run(&self, target: &Target) -> Result<(), Failure> {
        let schedules = if self.to.is_some() { Ok(Vec::new()) } else { schedules(target).await };
        let schedules = schedules.map_err(|error| failure(LISTING_SCHEDULES, &error))?;
        let backups = Api::namespaced(target.client.clone(), &target.namespace);
        let created = backups.create(&PostParams::default(), &self.resource(&target.name, schedules)?).await;
        let mut backup = created.map_err(|error| failure("creating a DynamoBackup", &error))?;

        let name = backup.name_any();
        if !self.no_wait {
            dynamo_output::errln!("created DynamoBackup {name}; it goes on if you press Ctrl-C");
            backup = wait(&backups, &name).await?;
        }
        if self.output.json() {
            print_json(&backup)?;
        }
        match backup.phase() {
            Phase::Failed => Err(Failure::Unavailable(format!("DynamoBackup {name} failed: {}", progress(&backup)))),
            _ if self.output.json() => Ok(()),
            Phase::Completed => print(&format!("{}\n", progress(&backup))),
            _ => print(&format!("created DynamoBackup {name}: `{} backups` says how far it is\n", target.command_line)),
        }
    }

    /// The DynamoBackup to create. It has no retention rules, so asking for a backup never removes another one.
    fn resource(&self, cluster: &str, schedules: Vec<DynamoBackupSchedule>) -> Result<DynamoBackup, Failure> {
        let mut backup = DynamoBackup::new("", DynamoBackupSpec { cluster: cluster.to_owned(), ..Default::default() });
        if let Some((url, credentials_secret_name)) = self.to.clone().zip(self.s3_secret.clone()) {
            let s3 = S3Location {
                url,
                endpoint: self.s3_endpoint.clone(),
                region: self.s3_region.clone(),
                credentials_secret_name,
                ..S3Location::default()
            };
            backup.spec.destination = Location { s3: Some(s3), ..Location::default() };
        } else {
            let schedule = self.choose(cluster, schedules)?;
            backup.spec = DynamoBackupSpec { retention: None, ..schedule.spec.backup() };
            backup.labels_mut().insert(LABEL_SCHEDULE.to_owned(), schedule.name_any());
        }
        backup.spec.full = self.full;
        match &self.name {
            Some(name) => backup.metadata.name = Some(name.clone()),
            None => {
                backup.metadata.name = None;
                backup.metadata.generate_name = Some(format!("{cluster}-"));
            }
        }
        Ok(backup)
    }

    /// The schedule that `--schedule` names, or the cluster's only one.
    fn choose(&self, cluster: &str, mut schedules: Vec<DynamoBackupSchedule>) -> Result<DynamoBackupSchedule, Failure> {
        let names = schedules.iter().map(ResourceExt::name_any).collect::<Vec<_>>().join(", ");
        schedules.retain(|schedule| self.schedule.as_ref().is_none_or(|name| *name == schedule.name_any()));
        let why = match schedules.len() {
            1 => return Ok(schedules.remove(0)),
            _ if names.is_empty() => "has no DynamoBackupSchedule: name a place with --to and --s3-secret".to_owned(),
            _ => format!("has the schedules {names}: choose one of them with --schedule"),
        };
        Err(Failure::Usage(format!("no backup was started, because {cluster} {why}")))
    }
}

/// Prints the cluster's schedules, and its DynamoBackups with the oldest first.
pub async fn list(target: &Target, as_json: bool) -> Result<(), Failure> {
    let schedules = schedules(target).await.map_err(|error| failure(LISTING_SCHEDULES, &error))?;
    let backups = backups(target).await.map_err(|error| failure("listing DynamoBackups", &error))?;
    let stale = freshness::why_stale(target).await;
    if as_json {
        return print_json(&json!({ "schedules": schedules, "backups": backups, "stale": stale }));
    }
    let mut parts: Vec<String> = schedules.iter().map(schedule_text).collect();
    if backups.is_empty() {
        parts.push(format!("{} has no DynamoBackup: `{} backup` starts one\n", target.name, target.command_line));
    } else {
        parts.push(table(&["BACKUP", "PHASE", "STARTED", "MESSAGE"], backups.iter().map(row).collect()));
    }
    print(&(stale_warning(target, stale.as_deref()) + &parts.join("\n")))
}

/// What has failed or waits among the cluster's schedules and backups, a sentence each.
pub async fn problems(target: &Target) -> Vec<String> {
    match tokio::try_join!(schedules(target), backups(target)) {
        Ok((schedules, backups)) => problems_of(&schedules, &backups),
        // The definitions are not installed, so there are no backups.
        Err(kube::Error::Api(status)) if status.is_not_found() => Vec::new(),
        Err(error) => {
            let why = if let kube::Error::Api(status) = &error { status.message.clone() } else { error.to_string() };
            dynamo_output::errln!("note: the state of the backups is unknown: {why}");
            Vec::new()
        }
    }
}

fn problems_of(schedules: &[DynamoBackupSchedule], backups: &[DynamoBackup]) -> Vec<String> {
    let mut problems = Vec::new();
    for schedule in schedules {
        let conditions = schedule.status.iter().flat_map(|status| &status.conditions);
        for bad in conditions.filter(|condition| condition.is_false() || condition.reason == PAUSED) {
            let kind = &bad.type_;
            let name = schedule.name_any();
            problems.push(format!("{kind} of schedule {name} is {}: {}", bad.status, bad.message));
        }
    }

    // A schedule reports the end of each backup with its label, and what keeps its own ones from starting.
    let has_schedule = |backup: &DynamoBackup| {
        schedules.iter().any(|schedule| backup.labels().get(LABEL_SCHEDULE) == schedule.metadata.name.as_ref())
    };
    let last = backups.iter().rfind(|backup| backup.phase().is_final());
    if let Some(last) = last.filter(|last| last.phase() == Phase::Failed && !has_schedule(last)) {
        problems.push(format!("the last backup, {}, has failed: {}", last.name_any(), progress(last)));
    }
    let waits = |backup: &&DynamoBackup| backup.phase() == Phase::Pending && backup.owner_references().is_empty();
    let waiting = backups.iter().filter(waits);
    problems.extend(waiting.map(|backup| format!("the backup {} waits: {}", backup.name_any(), progress(backup))));
    problems
}

fn schedule_text(schedule: &DynamoBackupSchedule) -> String {
    let name = schedule.name_any();
    let spec = &schedule.spec;
    let conditions = schedule.status.iter().flat_map(|status| status.conditions.clone());
    let rows = conditions
        .map(|condition| vec![condition.type_, condition.status, condition.reason, condition.message])
        .collect();
    let conditions = table(&["CONDITION", "STATUS", "REASON", "MESSAGE"], rows);
    format!("schedule {name}: {} ({}) to {}\n{conditions}", spec.schedule, spec.time_zone, spec.destination)
}

fn row(backup: &DynamoBackup) -> Vec<String> {
    let started = backup.result().and_then(|result| result.started_at.as_ref());
    let started = started.map_or("-".to_owned(), |time| time.0.to_string());
    vec![backup.name_any(), format!("{:?}", backup.phase()), started, progress(backup).to_owned()]
}

fn progress(backup: &DynamoBackup) -> &str {
    backup.progress().map_or("the operator has not seen it yet", |condition| &condition.message)
}

/// Waits until the backup has ended, and prints each change of its progress.
async fn wait(backups: &Api<DynamoBackup>, name: &str) -> Result<DynamoBackup, Failure> {
    let mut printed = String::new();
    let mut failed_polls = 0;
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        match backups.get_opt(name).await {
            Ok(None) => return Err(Failure::NotFound(format!("DynamoBackup {name} was deleted before it ended"))),
            Ok(Some(backup)) if backup.phase().is_final() => return Ok(backup),
            Ok(Some(backup)) => {
                failed_polls = 0;
                if printed != progress(&backup) {
                    progress(&backup).clone_into(&mut printed);
                    dynamo_output::errln!("{printed}");
                }
            }
            Err(_) if failed_polls < FAILED_POLLS_MAX => failed_polls += 1,
            Err(error) => {
                return Err(Failure::Unavailable(format!("DynamoBackup {name} goes on, but can't be read: {error}")));
            }
        }
    }
}

async fn schedules(target: &Target) -> Result<Vec<DynamoBackupSchedule>, kube::Error> {
    let api: Api<DynamoBackupSchedule> = Api::namespaced(target.client.clone(), &target.namespace);
    let all = api.list(&Default::default()).await?;
    Ok(all.into_iter().filter(|schedule| schedule.spec.cluster == target.name).collect())
}

/// The cluster's DynamoBackups, the oldest first.
async fn backups(target: &Target) -> Result<Vec<DynamoBackup>, kube::Error> {
    let api: Api<DynamoBackup> = Api::namespaced(target.client.clone(), &target.namespace);
    let mut backups = api.list(&Default::default()).await?.items;
    backups.retain(|backup| backup.spec.cluster == target.name);
    backups.sort_by_key(ResourceExt::creation_timestamp);
    Ok(backups)
}

/// Like [`Failure::api`], for a kind that an older operator has not installed.
pub fn failure(doing: &str, error: &kube::Error) -> Failure {
    match error {
        kube::Error::Api(status) if status.code == NOT_FOUND => {
            Failure::Unavailable(format!("{doing}: Kubernetes does not know this resource; upgrade the operator"))
        }
        kube::Error::Api(status) if matches!(status.code, CONFLICT | UNPROCESSABLE) => {
            Failure::Usage(format!("no backup was started: {}", status.message))
        }
        error => Failure::api(doing, error),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::{Cli, Command};

    fn flags(line: &str) -> Box<Backup> {
        let words = ["kubectl-dynamo", "backup"].into_iter().chain(line.split_whitespace());
        let Command::Backup(backup) = Cli::parse_line(words.map(OsString::from)).unwrap().command else {
            panic!("{line}")
        };
        backup
    }

    fn schedule(name: &str) -> DynamoBackupSchedule {
        let destination = json!({ "volume": { "claimName": name } });
        let retention = json!({ "keepLast": 1 });
        let spec =
            json!({ "cluster": "shop", "schedule": "@daily", "destination": destination, "retention": retention });
        DynamoBackupSchedule::new(name, serde_json::from_value(spec).unwrap())
    }

    #[test]
    fn a_backup_goes_where_the_schedule_writes_and_removes_nothing() {
        let backup = flags("").resource("shop", vec![schedule("a")]).unwrap();
        assert_eq!((backup.spec.destination.to_string().as_str(), backup.spec.retention), ("volume a", None));
        let backup = flags("--schedule b").resource("shop", vec![schedule("a"), schedule("b")]).unwrap();
        assert_eq!(backup.labels()[LABEL_SCHEDULE], "b");
    }

    #[test]
    fn the_command_never_guesses_a_place() {
        for (line, names) in [("", &[][..]), ("", &["a", "b"]), ("--schedule c", &["a"])] {
            let refused = flags(line).resource("shop", names.iter().copied().map(schedule).collect());
            assert!(matches!(refused, Err(Failure::Usage(_))), "{line} {names:?}");
        }
    }

    #[test]
    fn a_word_after_backup_is_a_command_of_dynamo() {
        assert_eq!(flags("create --to file:///b").arguments, ["create", "--to", "file:///b"]);
        assert!(flags("--name create").arguments.is_empty());
    }
}
