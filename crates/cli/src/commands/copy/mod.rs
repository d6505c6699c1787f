//! `dynamo copy`: moves DynamoDB tables from one server to another, while they are in use.

mod report;

use std::{
    path::{Path, PathBuf},
    rc::Rc,
    time::Duration,
};

use clap::Args;
use dynamo_copy_and_trigger::{
    copy::{End, Goal, Move, Phase, Plan, Proof, Role, Run, Settings, TableNames, TableState},
    host::Folder,
};
use dynamo_copy_and_trigger_host::StateFolder;
use dynamo_dynamodb_client::{Client, Error};
use dynamo_dynamodb_http::{HttpTransport, Process, Server, ServerFlags, TIMEOUT, failure};
use dynamo_import_export::checkpoint::Throttle;
use dynamo_process::signals::Stop;
use jiff::Timestamp;

use crate::{
    args, confirm,
    failure::Failure,
    hints,
    moment::{self, time},
    progress::Progress,
    timeout::Timeout,
};

/// The way back's folder has the name of the move's, and this.
const BACK_SUFFIX: &str = "-back";
const PROGRESS_PAUSE: Duration = Duration::from_millis(100);
const UNTOUCHED: &str = "Nothing was changed";

const EXAMPLES: &str = "\
Examples:
  dynamo copy --table Orders --from aws --to http://127.0.0.1:8000 --state move   # once
  dynamo copy --table Orders --from aws --to https://db.example.com --to-profile db \\
    --state move --follow                  # and then its changes, until Ctrl-C
  dynamo copy ... --state move --finish    # after the writers have stopped

It creates the tables with their indexes, copies the items, and compares both sides. The same command resumes after \
a stop or a kill. It changes nothing in the source, except that it asks to switch a stream on or off.

Credentials come from the environment or from AWS's files, as for the AWS CLI. The exit code is 1 if items differed \
without a cause, or if the old table was written after the cut. docs/using/MOVE.md has all steps of a move.";

/// Copies DynamoDB tables and their changes from one server to another
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct Command {
    /// A table, and its name at the target if that differs; may be given often
    #[arg(long = "table", required = true, value_name = "NAME[=NAME]", value_parser = table)]
    tables: Vec<TableNames>,
    /// The source: aws, or the URL of a DynamoDB API, or those of several nodes with commas
    #[arg(long, value_name = "URL")]
    from: String,
    /// The target, in the same way
    #[arg(long, value_name = "URL")]
    to: String,
    /// The folder from which the copy resumes
    #[arg(long, value_name = "DIR", value_parser = args::path())]
    state: PathBuf,
    /// Go on copying the changes, until Ctrl-C or --finish
    #[arg(long)]
    follow: bool,
    /// Cut over: prove that the target has all writes, and make it ready. Stop the writers first
    #[arg(long, conflicts_with = "follow")]
    finish: bool,
    /// Compare all items again, and copy those that differ
    #[arg(long)]
    check: bool,
    /// The target has the items of this time already, so only copy the later changes; 0 if the time is not known
    #[arg(long, value_name = "TIME", value_parser = since_ms)]
    since: Option<u64>,
    /// The most read units to use at the source in a second [default: no limit]
    #[arg(long, value_name = "UNITS", value_parser = clap::value_parser!(u32).range(1..))]
    read_units: Option<u32>,
    /// How many parts of a table to scan or compare at once
    #[arg(long, default_value_t = 8, value_name = "N", value_parser = clap::value_parser!(u8).range(1..))]
    segments: u8,
    /// Do not ask
    #[arg(long, short)]
    yes: bool,
    #[command(flatten)]
    timeout: Timeout,
    #[command(flatten)]
    output: args::Output,
    #[command(flatten)]
    cut: Cut,
    #[command(flatten)]
    ends: Box<Ends>,
}

#[derive(Debug, Args)]
#[command(next_help_heading = "The cut and the way back")]
struct Cut {
    /// Prove a cut from AWS by switching its stream off, instead of a whole comparison. That ends it for all readers
    #[arg(long, requires = "finish", conflicts_with = "follow")]
    close_stream: bool,
    /// Cut from AWS without a proof, when its stream shows nothing new. That can lose the last writes
    #[arg(long, requires = "finish", conflicts_with_all = ["follow", "close_stream"])]
    trust_silence: bool,
    /// The writers have stayed stopped since the last --finish began, so go on with its proof
    #[arg(long, requires = "finish", conflicts_with = "follow")]
    still_stopped: bool,
    /// Accept a target whose indexes, stream, TTL or point-in-time recovery differ from the source's
    #[arg(long)]
    keep_definition: bool,
    /// This is the way back of the move with that --state. It stops at writes to the old table after the cut
    #[arg(long, requires = "since", value_name = "DIR", value_parser = args::path())]
    back_from: Option<PathBuf>,
    /// Save such writes in the folder of --state, and overwrite them
    #[arg(long)]
    overwrite_late_writes: bool,
}

#[derive(Debug, Args)]
#[command(next_help_heading = "How to reach each end")]
struct Ends {
    /// The source's profile in AWS's files
    #[arg(long, value_name = "NAME")]
    from_profile: Option<String>,
    /// Its region [default: that of the URL, the environment or the profile]
    #[arg(long, value_name = "NAME")]
    from_region: Option<String>,
    /// The URL of its streams, if they have their own
    #[arg(long, value_name = "URL")]
    from_streams: Option<String>,
    /// Further authorities to trust for it (PEM)
    #[arg(long, value_name = "FILE", value_parser = args::path())]
    from_ca: Option<PathBuf>,
    /// The target's profile
    #[arg(long, value_name = "NAME")]
    to_profile: Option<String>,
    /// Its region
    #[arg(long, value_name = "NAME")]
    to_region: Option<String>,
    /// The URL of its streams
    #[arg(long, value_name = "URL")]
    to_streams: Option<String>,
    /// Further authorities to trust for it
    #[arg(long, value_name = "FILE", value_parser = args::path())]
    to_ca: Option<PathBuf>,
}

/// Why the work on an open folder has ended without a failure.
#[derive(PartialEq, Eq)]
enum Ending {
    GoalReached,
    FolderWanted,
}

fn table(text: &str) -> Result<TableNames, &'static str> {
    let (source, target) = text.split_once('=').unwrap_or((text, text));
    let is_name = |name: &str| {
        (3..=255).contains(&name.len())
            && name.chars().all(|letter| letter.is_ascii_alphanumeric() || "_.-".contains(letter))
    };
    let names = TableNames { source: source.to_owned(), target: target.to_owned() };
    (is_name(source) && is_name(target)).then_some(names).ok_or("a table's name has 3 to 255 letters, digits, _ . or -")
}

fn since_ms(text: &str) -> Result<u64, String> {
    let time = if text == "0" { Some(Timestamp::UNIX_EPOCH) } else { moment::parse(text)?.0 };
    Ok(time.unwrap_or_else(Timestamp::now).as_millisecond().max(0) as u64)
}

/// The flags of an end as arguments, for the role that it has in the way back.
fn arguments(flags: &ServerFlags<'_>, role: Role) -> String {
    let texts = [
        ("", Some(flags.address)),
        ("-profile", flags.profile),
        ("-region", flags.region),
        ("-streams", flags.streams),
    ];
    let texts = texts.into_iter().map(|(name, text)| (name, text.map(hints::shell_quote)));
    let all = texts.chain([("-ca", flags.ca.map(hints::shell_quote))]);
    all.filter_map(|(name, word)| Some(format!(" {}{name} {}", role.flag(), word?))).collect()
}

impl Command {
    pub async fn run(self) -> Result<(), Failure> {
        let mut stop = None;
        while Box::pin(self.work(&mut stop)).await? == Ending::FolderWanted {
            if !until_stopped(&mut stop, StateFolder::is_taken_over(&self.state)).await? {
                dynamo_output::errln!("`dynamo copy --finish` has not taken over, so this copy goes on");
                continue;
            }
            let why = "stopped, because `dynamo copy --finish` takes over";
            if !self.follow {
                return Err(Failure::unavailable(why));
            }
            dynamo_output::errln!("{why}");
            break;
        }
        Ok(())
    }

    /// `stop` is set only after the first questions, so that Ctrl-C ends those.
    async fn work(&self, stop: &mut Option<Stop>) -> Result<Ending, Failure> {
        let progress = Progress::default();
        let host = Process::of_command(&progress);
        let untouched = |failure: Failure| failure.and(UNTOUCHED);
        let source = self.open(Role::Source, &host, &progress).map_err(untouched)?;
        let target = self.open(Role::Target, &host, &progress).map_err(untouched)?;
        let folder = Rc::new(StateFolder::open(&self.state, self.finish).await.map_err(untouched)?);
        let run = Run::new(source, target, folder.clone(), self.settings());
        let plans = until_stopped(stop, self.plan(&run, &folder)).await??;
        folder.end_other_copy();

        if stop.is_none() {
            *stop = Some(Stop::listen().map_err(|error| Failure::file("can't listen for signals", &error))?);
        }
        let advice = self.advice(plans.iter().all(Plan::is_finished));
        let stopped = |failure: Failure| failure.and(advice);
        let failed = |error: Error| failure(error.and(advice));
        let copy = until_stopped(stop, run.prepare(plans)).await.map_err(stopped)?.map_err(failed)?;
        progress.stage("copying");
        let work = async {
            // Its parts are polled in a fixed order, so tokio's budget would starve the last ones.
            let running = tokio::task::unconstrained(copy.run());
            tokio::select! {
                reached = running => reached.map(|()| Ending::GoalReached).map_err(failed),
                wanted = self.show(&copy, &folder, &progress) => wanted.map(|()| Ending::FolderWanted),
            }
        };
        let ended = until_stopped(stop, work).await;
        progress.finish();
        let saved = copy.save();
        let ending = ended.map_err(stopped)??;
        saved.map_err(failed)?;
        if ending == Ending::GoalReached {
            self.report(&copy)?;
        }
        Ok(ending)
    }

    /// What a failure means for the data.
    fn advice(&self, is_finished: bool) -> &'static str {
        if is_finished {
            "No item was changed"
        } else if self.finish {
            "The cut is not made, and no copy follows now. The same command resumes. If no writer has run meanwhile, \
             --still-stopped keeps what was proven"
        } else {
            "The target is not complete. The same command resumes"
        }
    }

    fn settings(&self) -> Settings {
        let goal = match self {
            Self { follow: true, .. } => Goal::Follow,
            Self { finish: true, .. } => Goal::Finish,
            _ => Goal::Once,
        };
        let fallback = match self.cut {
            Cut { close_stream: true, .. } => Proof::ClosedStream,
            Cut { trust_silence: true, .. } => Proof::Silence,
            _ => Proof::Comparison,
        };
        Settings {
            goal,
            fallback,
            is_still_stopped: self.cut.still_stopped,
            compares: self.check,
            since_ms: self.since,
            segments: self.segments.into(),
            keeps_definition: self.cut.keep_definition,
            overwrites_late_writes: self.cut.overwrite_late_writes,
        }
    }

    fn flags(&self, role: Role) -> ServerFlags<'_> {
        let ends = &*self.ends;
        match role {
            Role::Source => ServerFlags {
                flag: role.flag(),
                address: &self.from,
                profile: ends.from_profile.as_deref(),
                region: ends.from_region.as_deref(),
                streams: ends.from_streams.as_deref(),
                ca: ends.from_ca.as_ref(),
            },
            Role::Target => ServerFlags {
                flag: role.flag(),
                address: &self.to,
                profile: ends.to_profile.as_deref(),
                region: ends.to_region.as_deref(),
                streams: ends.to_streams.as_deref(),
                ca: ends.to_ca.as_ref(),
            },
        }
    }

    fn open(&self, role: Role, host: &Rc<Process>, progress: &Progress) -> Result<End, Failure> {
        let Server { api, streams, is_aws } = self.flags(role).open()?;
        let progress = progress.clone();
        let client = Client {
            host: host.clone(),
            transport: Box::new(HttpTransport { tables: api, streams, attempt: TIMEOUT }),
            timeout_ms: self.timeout.patience.as_millis() as u64,
            on_wait: Box::new(move |why| progress.waiting(format_args!("the {role}: {why}"))),
        };
        let read_units = if role == Role::Source { self.read_units } else { None };
        Ok(End::new(role, client, is_aws, read_units))
    }

    /// Inspects both ends, and asks the user what has to be asked.
    async fn plan(&self, run: &Run, folder: &StateFolder) -> Result<Vec<Plan>, Failure> {
        let forward = self.forward_folder(folder).await.map_err(|failure| failure.and(UNTOUCHED))?;
        let plans = run.plan(&self.tables, forward.as_ref().map(|folder| folder as &dyn Folder)).await;
        let plans = plans.map_err(|error| failure(error.and(UNTOUCHED)))?;
        for question in plans.iter().flat_map(|plan| &plan.questions) {
            confirm::ask(question, self.yes).map_err(|failure| match failure {
                Failure::Message(exit, why) => Failure::Message(exit, format!("{question} {why}")),
                declined => declined,
            })?;
        }
        Ok(plans)
    }

    /// The folder of the move whose way back begins now.
    async fn forward_folder(&self, own: &StateFolder) -> Result<Option<StateFolder>, Failure> {
        let state_in = |folder: &StateFolder, table: &str| TableState::load(folder, table).ok().flatten();
        if self.since.is_none() || self.tables.iter().all(|names| state_in(own, &names.source).is_some()) {
            return Ok(None);
        }
        if let Some(path) = &self.cut.back_from {
            if !StateFolder::exists(path) {
                return Err(Failure::usage(format!("--back-from: {} is not the --state of a move", path.display())));
            }
            return StateFolder::open(path, false).await.map(Some);
        }
        // Without the flag a way back would overwrite late writes. The name of its folder still shows its move.
        let beside = self.state.to_str().and_then(|path| path.strip_suffix(BACK_SUFFIX)).map(Path::new);
        let Some(path) = beside.filter(|path| StateFolder::exists(path)) else { return Ok(None) };
        let folder = StateFolder::open(path, false).await?;
        let is_cut =
            |names: &TableNames| state_in(&folder, &names.target).is_some_and(|state| state.finished_ms.is_some());
        Ok(self.tables.iter().all(is_cut).then_some(folder))
    }

    /// Shows how far the tables are. Returns when another process wants to finish.
    async fn show(&self, copy: &Move<'_>, folder: &StateFolder, progress: &Progress) -> Result<(), Failure> {
        let mut pace = Throttle::default();
        let mut is_announced = false;
        while !folder.is_wanted() {
            tokio::time::sleep(PROGRESS_PAUSE).await;
            if copy.is_finished() {
                progress.describe("looking for writes after the cut".to_owned());
            } else {
                progress.describe(Vec::from_iter(copy.tables.iter().map(report::progress)).join("; "));
            }
            if self.follow && self.output.json() && pace.is_due() {
                // A script may kill the copy because of what it reads.
                copy.save().map_err(failure)?;
                report::document(&copy.tables, false)?;
            }
            if self.follow && !is_announced && copy.tables.iter().all(|table| table.phase() == Phase::Following) {
                is_announced = true;
                progress.note(
                    "Both sides are equal, and the changes follow. To cut over, stop the writers, and run this command \
                     with --finish instead of --follow.",
                );
            }
        }
        copy.halt().await;
        Ok(())
    }

    fn report(&self, copy: &Move<'_>) -> Result<(), Failure> {
        match copy.tables.iter().filter_map(|table| table.state().finished_ms).min() {
            Some(cut_ms) => report::cut(&copy.tables, cut_ms, &self.way_back(cut_ms), self.output.json()),
            None => report::equal(&copy.tables, self.output.json()),
        }
    }

    fn way_back(&self, cut_ms: u64) -> String {
        let mut command = format!("{} copy", hints::program());
        for TableNames { source, target } in &self.tables {
            command +=
                &if source == target { format!(" --table {source}") } else { format!(" --table {target}={source}") };
        }
        command += &arguments(&self.flags(Role::Target), Role::Source);
        command += &arguments(&self.flags(Role::Source), Role::Target);
        let mut folder = self.state.components().as_path().as_os_str().to_owned();
        command += &format!(" --back-from {}", hints::shell_quote(&folder));
        if self.cut.keep_definition {
            command += " --keep-definition";
        }
        folder.push(BACK_SUFFIX);
        command + &format!(" --state {} --since {} --follow --yes", hints::shell_quote(folder), time(cut_ms))
    }
}

async fn until_stopped<T>(stop: &mut Option<Stop>, work: impl Future<Output = T>) -> Result<T, Failure> {
    let Some(stop) = stop else { return Ok(work.await) };
    tokio::select! {
        result = work => Ok(result),
        _ = stop.received() => Err(Failure::unavailable("stopped")),
    }
}
