//! Reads an export into a bucket or table. A file is read twice: first to check all of it, then to write it. A stream
//! can be read only once, so its import stops at the first bad line.

mod csv_reader;
mod csv_rows;
mod declared;
mod decode;
mod documents;
mod files;
pub mod object;
mod resume;
#[cfg(test)]
mod round_trips;
mod source;
mod target;
mod type_inference;
mod writer;

use std::{collections::BTreeSet, path::PathBuf};

use bytes::Bytes;
use dynamo_dynamodb_server::portable;
use dynamo_terminal::{
    failure::Failure,
    progress::{Progress, counted},
};
use dynamo_wire::v1::{Coverage, DescribeDatasetsResponse, DynamoDbTable};
use serde::{Deserialize, Serialize};

pub use self::{csv_rows::TYPES, declared::TypedName};
pub(crate) use self::{
    csv_rows::{COLUMNS_MAX, HEAD_BYTES},
    files::ending,
};
use self::{
    decode::{Decoder, Entry},
    resume::Resume,
    source::{Batches, Source},
    target::Target,
    writer::Writer,
};
use super::{Name, definitions::TableDefinition, store::Stores};

/// The check of a file lists this many bad lines.
const LISTED_MAX: usize = 20;
/// After this many bad lines and no good one, the rest of a file is not read.
const BAD_LINES_MAX: u64 = 10_000;

/// Which value stays if a key has different ones in the file and in the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum, Serialize, Deserialize)]
pub enum Winner {
    /// Replace the cluster's values
    File,
    /// Keep the cluster's values
    Cluster,
}

/// What the user has asked for.
#[derive(Clone)]
pub struct Import {
    /// Files, folders, or `-` for standard input.
    pub paths: Vec<PathBuf>,
    /// Where the records go. `None` takes what the input names.
    pub name: Option<Name>,
    /// The partition key of a new table, and perhaps its sort key. Empty if the input or the cluster has the table.
    pub keys: Vec<TypedName>,
    /// The columns of CSV to which the user has given a type.
    pub types: Vec<TypedName>,
    /// Removes the apostrophes before formulas also from CSV whose header does not announce them.
    pub strips_apostrophes: bool,
    /// An item is a bad line if a global index would leave it out.
    pub refuses_misfits: bool,
    /// The input has requests to several tables, and this import takes those to its own.
    pub is_one_of_several: bool,
    /// Only the keys that begin like this.
    pub prefix: Bytes,
    /// Which values stay if the cluster has a key already.
    pub winner: Option<Winner>,
    /// Goes on behind a line that is no record.
    pub skip_bad_lines: bool,
    /// Checks the input, and writes nothing.
    pub dry_run: bool,
    /// Goes on where an earlier run has stopped.
    pub resume: bool,
    /// How many batches it writes at once.
    pub concurrency: usize,
}

/// What has become of the lines, also in an earlier run.
#[derive(Clone, Copy, Default, Serialize, Deserialize)]
pub struct Counts {
    /// Keys that now have the file's values.
    pub keys: u64,
    /// Those with several values.
    pub keys_with_siblings: u64,
    /// The size of the keys and values that were written.
    pub bytes: u64,
    /// Lines whose key has kept other values.
    pub kept: u64,
    /// Lines with the key of an earlier line. They do not count as keys.
    #[serde(default)]
    pub repeated: u64,
    /// Bad lines, and records that the cluster has refused.
    pub failures: u64,
}

/// An import that has begun to write, or a dry run.
pub struct Imported {
    /// Where the records went.
    pub name: Name,
    /// Whether the import has created that.
    pub created: bool,
    /// What has become of the lines.
    pub counts: Counts,
    /// The keys that an earlier run has written.
    pub resumed_keys: u64,
    /// Whether it has reached the end of a whole input.
    pub result: Result<(), Failure>,
}

impl Import {
    /// The import of a seed. It keeps the values that the cluster has.
    pub fn of_seed(paths: Vec<PathBuf>, name: Option<Name>) -> Self {
        Self {
            paths,
            name,
            keys: Vec::new(),
            types: Vec::new(),
            strips_apostrophes: false,
            refuses_misfits: false,
            is_one_of_several: false,
            prefix: Bytes::new(),
            winner: Some(Winner::Cluster),
            skip_bad_lines: false,
            dry_run: false,
            resume: false,
            concurrency: 4,
        }
    }

    /// Checks the items of a table that need not exist yet, and returns their number. It asks no cluster.
    pub async fn check_seed(table: &TableDefinition, progress: &Progress) -> Result<u64, Failure> {
        let import =
            Self { refuses_misfits: true, ..Self::of_seed(table.items.clone(), Some(Name::Table(table.name.clone()))) };
        let definition = portable::definition_in(&table.settings).map_err(|error| Failure::usage(error.message()))?;
        let dataset = DynamoDbTable { name: table.name.clone(), definition, ..DynamoDbTable::default() };
        let cluster = DescribeDatasetsResponse { datasets: vec![dataset.into()], ..Default::default() };
        let source = Source::open(&import.paths, progress)?;
        let mut batches = source.read(target::declared(&import, &cluster), None);
        let Some(first) = batches.first().await.map_err(Failure::usage)? else { return Ok(0) };
        let target = Target::choose(&import, &source, Some(first), &cluster, progress)?;

        let mut decoder = Decoder::new(&import, &source, &target);
        let mut counts = Counts::default();
        while let Some(batch) = batches.next(progress).await.map_err(Failure::usage)? {
            for (position, text) in batch {
                let decoded = decoder.decode(&position, text).map_err(Failure::usage)?;
                let entry = decoded.map_err(|why| Failure::usage(format!("{}: {position}: {why}", source.name)))?;
                if let Some(entry) = entry {
                    counts.add(&entry);
                }
            }
        }
        decoder.check_whole(&source.name, &batches).map_err(Failure::usage)?;
        Ok(counts.keys)
    }

    /// Whether the files say where their records belong. `None` if they have no records, and name nothing.
    pub async fn names_its_target(&self) -> Result<Option<bool>, Failure> {
        let source = Source::open(&self.paths, &Progress::default())?;
        let mut batches = source.read(None, None);
        let first = batches.first().await.map_err(refusal)?;
        Ok(if source.manifest.is_some() { Some(true) } else { first.map(target::is_named) })
    }

    /// One import for each table that the files have requests to, or else only this one. If there are several, the
    /// input of each has passed its check.
    pub async fn for_each_table(self, stores: &dyn Stores, progress: &Progress) -> Result<Vec<Self>, Failure> {
        let tables = if self.name.is_none() { self.tables_in_requests().await? } else { BTreeSet::new() };
        if tables.len() < 2 {
            return Ok(vec![self]);
        }
        let of_table = |name| Self { name: Some(Name::Table(name)), is_one_of_several: true, ..self.clone() };
        let imports = Vec::from_iter(tables.into_iter().map(of_table));
        for import in &imports {
            Self { dry_run: true, ..import.clone() }.run(stores, progress).await?;
        }
        Ok(imports)
    }

    /// The tables that the requests to BatchWriteItem in the files name.
    async fn tables_in_requests(&self) -> Result<BTreeSet<String>, Failure> {
        let mut tables = BTreeSet::new();
        let silent = Progress::default();
        // A stream can't be read twice.
        if !self.paths.iter().all(|path| path.is_file() && path != "/dev/stdin") {
            return Ok(tables);
        }
        let mut batches = Source::open(&self.paths, &silent)?.read(None, None);
        while let Some(batch) = batches.next(&silent).await.map_err(refusal)? {
            tables.extend(batch.iter().filter_map(|(position, _)| position.table.as_deref().map(str::to_owned)));
            // An input that does not begin with a request is not read to its end.
            if tables.is_empty() {
                break;
            }
        }
        Ok(tables)
    }

    /// Checks the input, and writes its records.
    pub async fn run(&self, stores: &dyn Stores, progress: &Progress) -> Result<Imported, Failure> {
        let source = Source::open(&self.paths, progress)?;
        if self.resume && source.is_stream() {
            return Err(refusal("only the import of a file can resume: repeat a stream without --resume".to_owned()));
        }

        // CSV can be read only with the types of a table, so a target that the flags name is looked up first.
        // Otherwise the first line of the input names it.
        let open = async |name: &Name| {
            let store = stores.open(name).await?;
            store.describe(name, Coverage::Unspecified).await.map(|cluster| (store, cluster))
        };
        let named = match &self.name {
            Some(name) => Some(open(name).await?),
            None => None,
        };
        let declared = named.as_ref().and_then(|(_, cluster)| target::declared(self, cluster));
        let mut batches = source.read(declared.clone(), Some(progress.clone()));
        let (store, cluster) = match named {
            Some(opened) => opened,
            None => {
                let first = batches.first().await.map_err(refusal)?;
                let (name, _) = target::name_and_settings(self, &source, first)?;
                open(&name).await?
            }
        };
        let mut target = Target::choose(self, &source, batches.first().await.map_err(refusal)?, &cluster, progress)?;

        let mut checked_digest = None;
        if self.dry_run || !source.is_stream() {
            let (counts, digest) = self.check(&source, batches, &target, progress).await.map_err(refusal)?;
            if self.dry_run {
                return Ok(Imported { name: target.name, created: false, counts, resumed_keys: 0, result: Ok(()) });
            }
            checked_digest = Some(digest);
            batches = source.read(declared, None);
        }

        let created = target.create(&*store, progress).await?;
        let resume = match checked_digest {
            Some(digest) => Some(Resume::open(self, &source, &target, &cluster.cluster, digest, progress)?),
            None => None,
        };
        let mut writer = Writer::new(self, store, &target, resume, progress);
        let resumed_keys = writer.counts.keys;
        progress.stage(format!("importing {}", target.dataset.name()));
        let ended = self.write(&source, batches, &target, &mut writer, progress).await;
        let counts = writer.counts;
        Ok(Imported { name: target.name, created, counts, resumed_keys, result: ended })
    }

    /// Reads everything and writes nothing. Returns what the input holds, and its digest.
    async fn check(
        &self,
        source: &Source,
        mut batches: Batches,
        target: &Target,
        progress: &Progress,
    ) -> Result<(Counts, u64), String> {
        progress.stage(format!("checking {}", source.name));
        let mut decoder = Decoder::new(self, source, target);
        let mut counts = Counts::default();
        let mut listed = Vec::new();
        while (decoder.has_understood() || counts.failures < BAD_LINES_MAX)
            && let Some(batch) = batches.next(progress).await?
        {
            let before = counts;
            for (position, text) in batch {
                match decoder.decode(&position, text)? {
                    Ok(None) => {}
                    Ok(Some(entry)) => counts.add(&entry),
                    Err(problem) => {
                        counts.failures += 1;
                        if listed.len() < LISTED_MAX {
                            listed.push(format!("{position}: {problem}"));
                        }
                    }
                }
            }
            progress.add(counts.keys - before.keys, counts.bytes - before.bytes);
        }

        if !decoder.has_understood()
            && let Some(first) = listed.first()
        {
            return Err(format!("{} has no record for the {}: {first}", source.name, target.name));
        }
        if !self.skip_bad_lines {
            for problem in &listed {
                progress.note(problem);
            }
            let advice = "To import an incomplete input, add --skip-bad-lines";
            decoder.check_whole(&source.name, &batches).map_err(|why| format!("{why}. {advice}"))?;
            if counts.failures > 0 {
                let bad = counted(counts.failures, "bad line");
                return Err(format!(
                    "{} has {bad}: correct that, or import the rest with --skip-bad-lines",
                    source.name
                ));
            }
        }
        // A real import shows the warnings after it has written.
        if self.dry_run {
            for warning in decoder.warnings(counts.repeated) {
                progress.note(warning);
            }
        }
        Ok((counts, decoder.digest()))
    }

    /// Writes the records. After a bad line it still stores all lines before that one, and then fails.
    async fn write(
        &self,
        source: &Source,
        mut batches: Batches,
        target: &Target,
        writer: &mut Writer<'_>,
        progress: &Progress,
    ) -> Result<(), Failure> {
        let mut decoder = Decoder::new(self, source, target);
        let mut read = Ok(());
        while read.is_ok()
            && let Some(batch) = batches.next(progress).await.transpose()
        {
            read = batch.and_then(|lines| {
                lines.into_iter().try_for_each(|(position, text)| {
                    let decoded = decoder.decode(&position, text)?;
                    writer.add(position, decoded)
                })
            });
            writer.send().await?;
        }

        writer.drain().await?;
        for warning in decoder.warnings(writer.counts.repeated) {
            progress.note(warning);
        }
        let read = read.and_then(|()| writer.finish(decoder.digest()));
        let whole = read.and_then(|()| decoder.check_whole(&source.name, &batches));
        let advice = "The records up to there are imported. It is safe to run the import again";
        whole.map_err(|why| Failure::general(why).and(advice))
    }
}

impl Counts {
    fn add(&mut self, Entry { record, is_repeat }: &Entry) {
        if *is_repeat {
            self.repeated += 1;
        } else {
            self.keys += 1;
        }
        self.keys_with_siblings += u64::from(record.values.len() > 1 && !is_repeat);
        self.bytes += record.bytes() as u64;
    }
}

fn refusal(why: String) -> Failure {
    Failure::usage(why).and("Nothing was written")
}
