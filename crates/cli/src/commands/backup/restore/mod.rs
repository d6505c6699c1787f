//! `dynamo backup restore`: compares a backup with the cluster, asks which state wins, and writes the difference.

mod outcome;
mod preview;
mod to_time;

use std::cell::RefCell;

use clap::{Args, ValueEnum};
use dynamo_backup::{
    Checked, DatasetPlan, Error, Restore, RestoreOptions, Restored, Winner,
    archive::{Newest, Recovery},
};
use dynamo_client::{Client, Records};
use dynamo_output::{errln, outln};
use dynamo_wire::v1::{Coverage, NodeStatus};
use jiff::Timestamp;

use super::{
    Datasets,
    report::{Report, ReportFile},
    session::{Access, Session},
    warn,
};
use crate::{
    args,
    failure::Failure,
    moment::{self, Moment},
    output,
};

const EXAMPLES: &str = "\
Examples:
  dynamo backup restore --from s3://backups/shop --verify        # everything, into a new cluster
  dynamo backup restore --from /mnt/shop --dry-run               # what changed since the backup?
  dynamo backup restore --from /mnt/shop --bucket carts --as old-carts
  dynamo backup restore --from /mnt/shop --bucket carts --winner cluster    # undo only deletions
  dynamo backup restore --from /mnt/shop --winner backup --delete-new       # undo everything
  dynamo backup restore --from /mnt/shop --at 2027-01-15T09:00:00+01:00 --table orders --as old

Without --at and --backup, a cluster that has no DynamoDB table gets the latest state. Any other cluster gets the \
newest backup, and needs one of the two flags if the archive is newer than that.

Missing buckets and tables are created. Where the cluster has data, the command shows how many keys differ, and asks \
which state wins. Without a terminal it needs --winner.

A restore is not atomic. If it is interrupted, run it again: it writes only what still differs.";

const UNTOUCHED: &str = "Nothing was changed";
const UNFINISHED: &str = "Some keys may be restored already. Run the command again with --winner to finish";
const UNVERIFIED: &str = "The restore is complete, but was not verified";

/// Restores a backup into a new or an existing cluster
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct Command {
    /// The location: a folder, s3://BUCKET/PATH, gs://BUCKET/PATH, or a URL in Azure
    #[arg(long, value_name = "URL")]
    from: String,
    /// Which backup; with --at, for what the archive lacks [default: the newest]
    #[arg(long, value_name = "ID")]
    backup: Option<String>,
    /// Restore DynamoDB tables from the archive as they were at this time, which needs a zone. `latest` takes
    /// the newer one of the archive and the newest backup
    #[arg(long, value_name = "TIME", value_parser = moment::parse)]
    #[arg(conflicts_with_all = ["buckets", "skip_damaged"])]
    at: Option<Moment>,
    /// Which history of the archive [default: the newest that has the time]
    #[arg(long, value_name = "NUMBER", requires = "at")]
    history: Option<u32>,
    /// Go on without the buckets and tables that neither the archive nor a backup has for that time
    #[arg(long)]
    allow_partial: bool,
    /// Accept a time at which the cluster's clocks were wrong or did not agree
    #[arg(long, requires = "at")]
    ignore_clocks: bool,
    /// Restore nothing, and succeed, if the location is empty
    #[arg(long)]
    if_any: bool,
    #[command(flatten)]
    datasets: Datasets,
    /// Restore one bucket or table under this name; a new DynamoDB table gets no TTL
    #[arg(long = "as", value_name = "NAME")]
    rename: Option<String>,
    /// Whose value a changed key gets; deleted keys come back with either
    #[arg(long, value_enum)]
    winner: Option<WinnerFlag>,
    /// Also delete the keys that the backup does not have; only if the backup wins
    #[arg(long)]
    delete_new: bool,
    /// Only show what differs
    #[arg(long, conflicts_with_all = ["verify", "report"])]
    dry_run: bool,
    /// Afterwards, compare the cluster with the backup
    #[arg(long)]
    verify: bool,
    /// Create DynamoDB tables with TTL switched off, so that expired items stay
    #[arg(long)]
    no_ttl: bool,
    /// Restore what is left of a damaged backup
    #[arg(long, conflicts_with = "verify")]
    skip_damaged: bool,
    /// Do not ask; a restore over data still needs --winner
    #[arg(short, long)]
    yes: bool,
    #[command(flatten)]
    report: ReportFile,
    #[command(flatten)]
    access: Access,
    #[command(flatten)]
    endpoint: args::Endpoint,
    #[command(flatten)]
    output: args::Output,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum WinnerFlag {
    /// Changed keys get their old values back
    Backup,
    /// Changed keys stay as they are
    Cluster,
}

/// What the steps of one run share.
struct Run<'a> {
    session: &'a Session,
    client: Client,
    records: Records,
    started: Timestamp,
    /// What an interruption leaves behind.
    state: RefCell<String>,
}

impl Run<'_> {
    /// Without the status, only the check of the nodes' free space is left out.
    async fn nodes(&self) -> Vec<NodeStatus> {
        self.client.status().await.map(|status| status.nodes).unwrap_or_default()
    }

    async fn region_warnings(&self, datasets: &[DatasetPlan]) -> Vec<String> {
        let targets = datasets.iter().map(|dataset| &dataset.target).filter(|target| target.dynamodb);
        let tables = Vec::from_iter(targets.map(|target| target.name.as_str()));
        crate::commands::region::restore_warnings(&self.client, &tables).await
    }

    async fn has_tables(&self) -> Result<bool, Failure> {
        let description = self.records.describe(Coverage::Unspecified).await.map_err(Error::from)?;
        Ok(description.datasets.iter().any(|dataset| dataset.dynamodb_table().is_some()))
    }
}

/// A restore that is ready to write.
#[derive(Clone, Copy)]
enum Planned<'a> {
    Restore(&'a Restore),
    Recovery(&'a Recovery),
}

impl Planned<'_> {
    async fn apply(self, records: &Records, winner: Option<Winner>, delete_new: bool) -> Result<Restored, Error> {
        match self {
            Self::Restore(restore) => restore.apply(records, winner, delete_new).await,
            Self::Recovery(recovery) => recovery.apply(records, winner, delete_new).await,
        }
    }

    async fn check(self, records: &Records, winner: Option<Winner>, delete_new: bool) -> Result<Checked, Error> {
        match self {
            Self::Restore(restore) => restore.check(records, winner, delete_new).await,
            Self::Recovery(recovery) => recovery.check(records, winner, delete_new).await,
        }
    }
}

/// Where the state to restore comes from.
enum Source {
    Backup {
        /// The location has an archive, which ends before the backup.
        replaces_archive: bool,
    },
    /// At this time, or at its latest one.
    Archive(Option<Timestamp>),
}

/// The result of a restore from either source.
enum Outcome {
    Backup(Box<outcome::RestoreReport>),
    Archive(Box<to_time::RecoveryReport>),
}

impl Outcome {
    fn report(&self) -> Report {
        match self {
            Self::Backup(restore) => restore.report(),
            Self::Archive(recovery) => recovery.report(),
        }
    }

    fn print_json(&self) -> Result<(), Failure> {
        match self {
            Self::Backup(restore) => restore.print_json(),
            Self::Archive(recovery) => recovery.print_json(),
        }
    }

    fn print(&self) -> Result<(), Failure> {
        match self {
            Self::Backup(restore) => restore.print(),
            Self::Archive(recovery) => recovery.print(),
        }
    }
}

impl Command {
    pub async fn run(self) -> Result<(), Failure> {
        self.report.clear()?;
        if self.if_any && self.is_blank().await.inspect_err(|failure| self.report.write(Err(failure)))? {
            return self.report_blank();
        }
        let result = self.restore().await;
        self.report.write(result.as_ref().map(Outcome::report));
        if self.output.json() { result?.print_json() } else { result?.print() }
    }

    async fn is_blank(&self) -> Result<bool, Failure> {
        Ok(self.access.open(&self.from).await?.repository.is_blank().await?)
    }

    fn report_blank(&self) -> Result<(), Failure> {
        let now = super::time(Timestamp::now());
        self.report.write(Ok(Report { started: now.clone(), finished: now, empty: true, ..Report::default() }));
        if self.output.json() {
            return output::document(&serde_json::json!({ "empty": true, "restored": null }));
        }
        output::line(format!("{} holds no backup and no archive. Nothing was restored.", self.from))
    }

    async fn restore(&self) -> Result<Outcome, Failure> {
        if self.delete_new && self.winner == Some(WinnerFlag::Cluster) {
            return Err(Failure::usage(format!("--delete-new needs --winner backup. {UNTOUCHED}")));
        }
        let started = Timestamp::now();
        let session = self.access.open(&self.from).await?;
        let client = self.endpoint.connect_as_job(self.access.timeout).await?;
        let records = self.access.timeout.records(&client, &session.progress);
        let run = Run { session: &session, client, records, started, state: RefCell::new(UNTOUCHED.to_owned()) };
        let work = async {
            Ok(match self.source(&run).await? {
                Source::Backup { replaces_archive } => {
                    Outcome::Backup(Box::new(self.restore_backup(&run, replaces_archive).await?))
                }
                Source::Archive(time) => Outcome::Archive(Box::new(self.restore_to(&run, time).await?)),
            })
        };
        session.run(work, || run.state.take()).await
    }

    /// Chooses between a backup and the archive, by the flags and by which of the two is newer.
    async fn source(&self, run: &Run<'_>) -> Result<Source, Failure> {
        match self.at {
            Some(Moment(time)) if time.is_some() || self.history.is_some() => return Ok(Source::Archive(time)),
            None if self.backup.is_some() => return Ok(Source::Backup { replaces_archive: false }),
            _ => {}
        }

        let fits_archive = self.datasets.buckets.is_empty() && !self.skip_damaged;
        match run.session.repository.archive().newest(&self.datasets.selection()).await? {
            Newest::NoArchive => Ok(Source::Backup { replaces_archive: false }),
            // Beside `latest`, the named backup is only for what the archive lacks.
            Newest::Backup if self.backup.is_some() => Ok(Source::Archive(None)),
            Newest::Backup => Ok(Source::Backup { replaces_archive: true }),
            Newest::Archive(_) if self.at.is_some() => Ok(Source::Archive(None)),
            Newest::Archive(_) if fits_archive && !run.has_tables().await? => Ok(Source::Archive(None)),
            // After a mistake, the latest state has the mistake. After a loss, the backup lacks writes.
            Newest::Archive(until) => Err(Failure::usage(format!(
                "the archive in {} reaches {until:.0}, and no backup has the tables' changes up to then. {UNTOUCHED}. \
                 Add --at latest, or --at with a time, or choose a backup with --backup",
                self.from
            ))),
        }
    }

    async fn restore_backup(&self, run: &Run<'_>, replaces_archive: bool) -> Result<outcome::RestoreReport, Failure> {
        let options = RestoreOptions {
            backup: self.backup.clone(),
            selection: self.datasets.selection(),
            rename: self.rename.clone(),
            no_ttl: self.no_ttl,
            skip_damaged: self.skip_damaged,
            nodes: run.nodes().await,
        };
        let restore = run.session.repository.plan_restore(&run.records, &options).await?;
        run.session.progress.finish();

        let mut plan = restore.plan().clone();
        plan.warnings.extend(run.region_warnings(&plan.datasets).await);
        self.show(&preview::text(&plan), &plan.datasets);
        warn(&plan.warnings);

        // The restore is closed after a failure, too.
        let restored = self.apply(run, Planned::Restore(&restore), &plan.datasets, UNFINISHED).await;
        restore.close().await;
        Ok(outcome::RestoreReport {
            plan,
            restored: restored?,
            verified: self.verify,
            replaces_archive,
            started: run.started,
            finished: Timestamp::now(),
        })
    }

    /// A reader that closes the pipe must not end the restore with exit code 0, so this can't fail.
    fn show(&self, preview: &str, datasets: &[DatasetPlan]) {
        if !self.output.json() {
            outln!("{preview}\n");
        } else if self.winner.is_none() && !self.dry_run && self.is_over_data(datasets) {
            // Standard output is for the JSON, but a question or a refusal follows.
            errln!("{preview}\n");
        }
    }

    /// Whether the restore would overwrite or delete what the cluster has.
    fn is_over_data(&self, datasets: &[DatasetPlan]) -> bool {
        preview::needs_winner(datasets) || (self.delete_new && preview::total(datasets).new > 0)
    }

    /// Asks the user if need be. `None` if the restore needs no winner.
    async fn winner(&self, datasets: &[DatasetPlan]) -> Result<Option<Winner>, Failure> {
        match self.winner {
            Some(WinnerFlag::Backup) => Ok(Some(Winner::Backup)),
            Some(WinnerFlag::Cluster) => Ok(Some(Winner::Cluster)),
            None if !self.is_over_data(datasets) => Ok(None),
            None if self.yes => Err(preview::undecided(datasets)),
            None => preview::ask(datasets, self.delete_new).await.map(Some),
        }
    }

    /// Returns `None` in a dry run. `unfinished` says what an interruption of the writes leaves behind.
    async fn apply(
        &self,
        run: &Run<'_>,
        planned: Planned<'_>,
        datasets: &[DatasetPlan],
        unfinished: &str,
    ) -> Result<Option<Restored>, Failure> {
        if self.dry_run {
            return Ok(None);
        }
        let winner = self.winner(datasets).await?;
        let delete_new = self.delete_new && matches!(winner, Some(Winner::Backup));
        run.state.replace(unfinished.to_owned());
        let restored = planned.apply(&run.records, winner, delete_new).await;
        let mut restored = restored.map_err(|error| super::with_state(error, unfinished))?;

        if self.verify {
            run.state.replace(UNVERIFIED.to_owned());
            let checked = planned.check(&run.records, winner, delete_new).await;
            let checked = checked.map_err(|error| super::with_state(error, UNVERIFIED))?;
            if !checked.matches {
                let message = format!(
                    "the restore has ended, but the cluster differs from the backup: {}. Clients may have written \
                     meanwhile. Stop them, and restore again",
                    preview::differences(&checked.datasets)
                );
                return Err(Failure::general(message));
            }
            restored.warnings.extend(checked.warnings);
        }
        run.session.progress.finish();
        warn(&restored.warnings);
        Ok(Some(restored))
    }
}
