//! Writes a bucket or table to a stream, a file or a folder.

pub mod manifests;
mod pages;
mod part;
mod sink;

use std::path::PathBuf;

use bytes::Bytes;
use dynamo_terminal::{
    failure::Failure,
    formatting::display_key,
    hints,
    progress::{Progress, counted},
};
use dynamo_wire::v1::{Coverage, Dataset, ScanRequest};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use self::{
    pages::{Pages, Position},
    part::Part,
    sink::Sink,
};
use super::{
    Name, check_prefix, data_type, header, import::ending, item_format, keeps_siblings, line::Encoding, store::Stores,
};

/// The form of an export.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, clap::ValueEnum)]
pub enum Format {
    /// One file of JSON lines
    #[default]
    Jsonl,
    /// A folder, as DynamoDB exports a table to S3
    Dynamodb,
}

/// What the user has asked for.
pub struct Export {
    /// What to export.
    pub name: Name,
    /// False if `name` is the default. The user may then have given a name where the path belongs.
    pub is_name_given: bool,
    /// Only the keys that begin like this.
    pub prefix: Bytes,
    /// The form of the output.
    pub format: Format,
    /// `None` is standard output.
    pub path: Option<PathBuf>,
    /// Goes on where an earlier run has stopped.
    pub resume: bool,
    /// Replaces an existing file.
    pub force: bool,
    /// False if a progress bar would be mixed up with the lines, or with the output of the next command in a pipe.
    pub shows_progress: bool,
    /// How many partitions it reads at once.
    pub concurrency: usize,
}

/// What an export holds, with the part that an earlier run has written.
#[derive(Clone, Copy, Default, Serialize, Deserialize)]
pub struct Counts {
    /// All keys.
    pub keys: u64,
    /// Those with several values.
    pub keys_with_siblings: u64,
    /// The size of keys and values.
    pub bytes: u64,
    /// The size for DynamoDB's manifest.
    billed_bytes: u64,
}

/// A finished export.
pub struct Exported {
    /// What it holds.
    pub counts: Counts,
    /// The keys that an earlier run has written.
    pub resumed_keys: u64,
    /// Where it is. `None` is standard output.
    pub path: Option<PathBuf>,
}

/// All that an interrupted export needs to go on.
#[derive(Serialize, Deserialize)]
struct State {
    /// What is exported, in words. Another export does not resume from this state.
    subject: String,
    started: Timestamp,
    header: String,
    position: Position,
    counts: Counts,
    /// The files, as far as they are on disk.
    parts: Vec<Part>,
}

impl Export {
    /// Writes the export.
    pub async fn run(&self, stores: &dyn Stores, progress: &Progress) -> Result<Exported, Failure> {
        let started = Timestamp::now();
        let store = stores.open(&self.name).await?;
        let mut cluster = store.describe(&self.name, Coverage::BestEffort).await?;
        // A partial answer may lack a new bucket, or have outdated settings of a table.
        if cluster.partial && self.name.find(&cluster.datasets).and_then(Dataset::bucket).is_none() {
            cluster = store.describe(&self.name, Coverage::Unspecified).await?;
        }
        self.name.check_filled(&cluster)?;
        self.check_path(&cluster.datasets)?;

        if let Some(closed) = self.name.find(&cluster.closed) {
            progress.note(format!(
                "warning: this region has closed the {}, so the export may lack items or have outdated ones. See \
                 `dynamo region status`",
                self.name
            ));
            cluster.datasets.push(closed.clone());
        }
        let advice = "`dynamo bucket list` and `dynamo table list` show the names";
        let dataset = self.name.find(&cluster.datasets).ok_or_else(|| self.name.missing(&cluster.datasets, advice))?;
        let encoding = self.encoding(dataset)?;

        let mut state = State {
            subject: self.subject(dataset, &cluster.cluster),
            started,
            header: header::write(dataset, &cluster.cluster, started, &self.prefix),
            position: Position::new(cluster.partitions),
            counts: Counts::default(),
            parts: Vec::new(),
        };
        let sink = sink::open(self, dataset, &mut state)?;
        let resumed_keys = state.counts.keys;
        // The sink has replaced the state by a saved one.
        if state.started != started {
            progress.note(format!(
                "resuming the export of {:.0} after {}",
                state.started,
                counted(resumed_keys, "key")
            ));
        }

        let datasets = vec![dataset.clone()];
        let prefix = self.prefix.clone();
        let request = ScanRequest { scan: rand::random(), datasets, prefix, ..ScanRequest::default() };
        let pages = Pages::new(store, request, encoding, self.concurrency);
        let advice = sink.advice();
        if self.shows_progress {
            progress.stage(format!("exporting {}", dataset.name()));
        }
        let path = copy(pages, sink, &mut state, progress).await.map_err(|failure| failure.and(advice))?;
        Ok(Exported { counts: state.counts, resumed_keys, path })
    }

    /// Refuses a path that suggests a mistake: a name for CSV, or the name of another bucket or table.
    fn check_path(&self, datasets: &[Dataset]) -> Result<(), Failure> {
        let Some(path) = &self.path else { return Ok(()) };
        let word = hints::shell_quote(path);
        if self.format == Format::Jsonl && ["csv", "tsv"].contains(&ending(path).as_str()) {
            return Err(Failure::usage(format!(
                "an export has JSON lines, and {word} is a name for CSV. Nothing was written. End the name with \
                 .jsonl, or use `dynamo sql 'SELECT * FROM TABLE' -o csv`"
            )));
        }
        match datasets.iter().find(|dataset| path == dataset.name()).map(Name::of) {
            Some(other) if !self.is_name_given && other != self.name => Err(Failure::usage(format!(
                "{word} would be the file for the {}, but it is the name of a {kind}. Nothing was written. Add \
                 --{kind} {word}, or --bucket default",
                self.name,
                kind = other.parts().0
            ))),
            _ => Ok(()),
        }
    }

    fn encoding(&self, dataset: &Dataset) -> Result<Encoding, Failure> {
        let items = item_format(dataset)?;
        check_prefix(&self.prefix, items.as_ref())?;
        match (items, self.format) {
            (Some(items), _) => Ok(Encoding::Items(items)),
            (None, Format::Jsonl) if data_type(dataset).is_some() => Ok(Encoding::Typed),
            (None, Format::Dynamodb) if data_type(dataset).is_some() => Err(Failure::usage(format!(
                "DynamoDB's format has no place for the mode of the {}. Nothing was written. Leave out --format",
                self.name
            ))),
            (None, Format::Jsonl) => Ok(Encoding::Keys),
            (None, Format::Dynamodb) if keeps_siblings(dataset) => Err(Failure::usage(format!(
                "the {} keeps siblings, and DynamoDB's format has no place for them. Nothing was written. Leave out \
                 --format, or name a table",
                self.name
            ))),
            (None, Format::Dynamodb) => Ok(Encoding::Pairs),
        }
    }

    /// See [`State::subject`].
    fn subject(&self, dataset: &Dataset, cluster: &str) -> String {
        let id = dataset.dynamodb_table().map(|table| format!(" (id {:x})", table.id)).unwrap_or_default();
        let prefix = if self.prefix.is_empty() {
            String::new()
        } else {
            format!(" with the prefix {}", display_key(&self.prefix))
        };
        format!("the {}{id} of the cluster {cluster}{prefix}", self.name)
    }
}

/// Copies all pages to the sink. Writing blocks this thread, while other threads fetch and encode the next pages.
async fn copy(
    mut pages: Pages,
    mut sink: Box<dyn Sink>,
    state: &mut State,
    progress: &Progress,
) -> Result<Option<PathBuf>, Failure> {
    while let Some(page) = pages.next(&mut state.position).await? {
        state.counts.keys += page.counts.keys;
        state.counts.keys_with_siblings += page.counts.keys_with_siblings;
        state.counts.bytes += page.counts.bytes;
        state.counts.billed_bytes += page.counts.billed_bytes;
        sink.write(&page.lines, state).map_err(|error| sink.failure(error))?;
        progress.add(page.counts.keys, page.counts.bytes);
        progress.position(state.position.partitions_done(), state.position.partitions.into());
    }
    sink.finish(state).map_err(|error| sink.failure(error))
}
