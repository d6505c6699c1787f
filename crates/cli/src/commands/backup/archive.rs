//! `dynamo backup archive`: runs the archiver.

use std::{sync::Arc, time::Duration};

use clap::Args;
use dynamo_backup::archive::{ArchiveOptions, Archiver, end_archive};
use dynamo_output::errln;
use dynamo_process::signals::Stop;
use jiff::Timestamp;
use tokio::{sync::watch, time::timeout};

use super::{prune::age, report::ReportFile, session::Access, time};
use crate::{args, failure::Failure, output, progress::Progress, timeout};

/// How long a stopped archiver tries to store the last changes. A second signal ends it at once.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(20);

const EXAMPLES: &str = "\
Examples:
  dynamo backup archive --to s3://backups/shop               # the tables that ask for it
  dynamo backup archive --to s3://backups/shop --all-tables --keep 7d
  dynamo backup archive --end

It runs until it is stopped, and then stores the last changes. A table asks with UpdateContinuousBackups. The \
archiver also carries out the DynamoDB API's calls about backups, exports and imports, and deletes what is too old.

The cluster keeps the changes while the archiver or its storage is away: for 23 hours, or until they take a tenth of a \
disk. After that the archive has a gap, which `dynamo backup list` shows.";

/// Writes the changes of DynamoDB tables to a location, so that they can be restored to any second
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct Command {
    /// The location: a folder, s3://BUCKET/PATH, gs://BUCKET/PATH, or a URL in Azure. It may hold backups, too
    #[arg(long, value_name = "URL", required_unless_present = "end")]
    to: Option<String>,
    /// Also archive the tables that have not asked for it
    #[arg(long)]
    all_tables: bool,
    /// How far back those tables can be restored
    #[arg(long, value_name = "DURATION", default_value = "35d", value_parser = age)]
    keep: Duration,
    /// How often to store the new changes
    #[arg(long, value_name = "DURATION", default_value = "10s", value_parser = period)]
    every: Duration,
    /// How often to back up each table. A restore replays the changes since the last such backup
    #[arg(long, value_name = "DURATION", default_value = "1d", value_parser = period)]
    backup_every: Duration,
    /// Accept a location that holds the archive or backups of another cluster
    #[arg(long)]
    new_cluster: bool,
    /// Stop the cluster's archiver for good, and switch recovery off for all tables. What is stored stays. With --to,
    /// only if the archiver writes there
    #[arg(long, conflicts_with = "all_tables")]
    end: bool,
    #[command(flatten)]
    report: ReportFile,
    #[command(flatten)]
    access: Access,
    #[command(flatten)]
    endpoint: args::Endpoint,
}

fn period(text: &str) -> Result<Duration, String> {
    let period = timeout::duration(text)?;
    if period >= Duration::from_millis(100) { Ok(period) } else { Err("give 100ms or more".to_owned()) }
}

impl Command {
    pub async fn run(self) -> Result<(), Failure> {
        self.report.clear()?;
        self.archive().await.inspect_err(|failure| self.report.write(Err(failure)))
    }

    async fn archive(&self) -> Result<(), Failure> {
        let client = self.endpoint.connect_as_job(self.access.timeout).await?;
        let records = self.access.timeout.records(&client, &Progress::default());
        let url = self.to.as_deref().unwrap_or_default();
        let location = url.trim_end_matches('/').to_owned();
        if self.end {
            end_archive(&records, location).await?;
            return output::line("The cluster keeps no more changes for that archive. What is stored can be restored.");
        }

        dynamo_output::in_background();
        let repository = self.access.create(url).await?.repository.on_progress(drop);
        let options = ArchiveOptions {
            all_tables: self.all_tables,
            keep: self.keep,
            every: self.every,
            base_every: self.backup_every,
            new_cluster: self.new_cluster,
            is_fallback: false,
            s3: self.access.s3(),
            log: Arc::new(|sentence| errln!("{} {sentence}", time(Timestamp::now()))),
        };
        let archiver = Archiver::new(records, location, options);

        // The first signal lets the archiver store the last changes, and end by itself.
        let mut stop = Stop::listen().map_err(|error| Failure::file("can't listen for signals", &error))?;
        let (drain, draining) = watch::channel(false);
        let drain_timeout = async {
            stop.received().await;
            drain.send_replace(true);
            let _ = timeout(DRAIN_TIMEOUT, stop.received()).await;
        };
        tokio::select! {
            result = archiver.run(repository.archive(), draining) => result.map_err(Failure::from),
            () = drain_timeout => {
                errln!("The last changes are not stored. The cluster keeps them for the next archiver.");
                Ok(())
            }
        }
    }
}
