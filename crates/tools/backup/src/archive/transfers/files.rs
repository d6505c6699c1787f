//! Writes the objects of an export, and the checkpoint from which it resumes.
//!
//! A data file is named after its content, so a late write of a killed archiver can't change one.

use std::{collections::BTreeSet, io::Write, mem, ops::Range};

use dynamo_dynamodb_server::ApiError;
use dynamo_import_export::{
    export::manifests::{CompleteExport, ListedFile},
    header,
};
use dynamo_table_layer::archive::transfer::{Export, Transfer};
use dynamo_wire::v1::DynamoDbTable;
use flate2::{Compression, write::GzEncoder};
use jiff::Timestamp;
use md5::{Digest, Md5};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{
    Job, Stop,
    lines::{Line, LineFormat},
};
use crate::{
    Error, Repository,
    archive::{changes::ReplaySource, timestamp},
    format::Corruption,
    location::bucket::S3Bucket,
    tasks::compute,
};

/// The folder of the checkpoints, in the archive.
pub(super) const CHECKPOINTS: &str = "exports";
/// A file is full with so many bytes of items.
const FILE_BYTES: usize = 32 << 20;
/// What a line takes in memory, besides its items.
const LINE_BYTES: usize = 128;

/// The files have the partitions before `partitions`, and of these the unchanged items of `segments` segments.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct Position {
    pub partitions: Range<u32>,
    pub segments: usize,
}

impl Position {
    /// Refuses a position that no export of a base with so many partitions and segments can have. A checkpoint has no
    /// checksum, so a damaged one may still be valid JSON. The error names the checkpoint's `object` in `archive`.
    fn check(&self, partitions: u32, segments: usize, archive: &Repository, object: &str) -> Result<(), Error> {
        let Range { start, end } = self.partitions;
        // An empty range ends the export. Anywhere but at the end it would leave items out unnoticed.
        let is_finished = start == partitions && end == partitions;
        let is_within = start < end && end <= partitions;
        if (is_finished || is_within) && self.segments <= segments {
            return Ok(());
        }
        Err(archive.unusable(object, Corruption::Malformed, "this export can't go on; start another one"))
    }
}

#[derive(Default, Serialize, Deserialize)]
struct Checkpoint {
    /// The ID of the base, and the export's time. The checkpoint holds only for these.
    source: (String, u64),
    position: Position,
    files: Vec<ListedFile>,
    bytes: u64,
}

/// The data files of one export: those that are written, and the lines for the next one.
pub(super) struct ExportFiles<'a> {
    job: &'a Job,
    export: &'a Export,
    source: &'a ReplaySource,
    bucket: S3Bucket,
    line_format: LineFormat,
    checkpoint: Checkpoint,
    /// The number of files in the stored checkpoint.
    saved_files: usize,
    lines: Vec<Line>,
    line_bytes: usize,
}

impl<'a> ExportFiles<'a> {
    /// Goes on from the export's checkpoint, if it has one that fits.
    pub async fn open(job: &'a Job, export: &'a Export, source: &'a ReplaySource) -> Result<Self, Stop> {
        let bucket = job.open(export.kms_key.clone()).await?;
        let stored = job.archive.inner.get(&checkpoint_object(job)).await?;
        let new = Checkpoint {
            source: (source.base.backup.clone(), source.time_us),
            position: Position { partitions: 0..source.window.partitions, segments: 0 },
            ..Checkpoint::default()
        };
        let stored = stored.and_then(|stored| serde_json::from_slice::<Checkpoint>(&stored).ok());
        let checkpoint = stored.filter(|checkpoint| checkpoint.source == new.source).unwrap_or(new);
        let line_format = LineFormat::new(&source.window.definition, export.has_old_images);
        Ok(Self {
            job,
            export,
            source,
            bucket,
            line_format,
            saved_files: checkpoint.files.len(),
            checkpoint,
            lines: Vec::new(),
            line_bytes: 0,
        })
    }

    /// Where the export goes on. Its base has `segments` segments.
    pub fn position(&self, segments: usize) -> Result<Position, Error> {
        let position = self.checkpoint.position.clone();
        position.check(
            self.source.window.partitions,
            segments,
            &self.job.archive.inner,
            &checkpoint_object(self.job),
        )?;
        Ok(position)
    }

    pub async fn add(&mut self, line: Line) -> Result<(), Stop> {
        self.line_bytes += line.bytes() + LINE_BYTES;
        self.lines.push(line);
        if self.line_bytes >= FILE_BYTES { self.write().await } else { Ok(()) }
    }

    /// Says that all lines before this position were added. Stores a checkpoint if there are enough new files.
    pub async fn advance_to(&mut self, position: Position) -> Result<(), Stop> {
        if self.line_bytes >= FILE_BYTES / 2 {
            self.write().await?;
        }
        // A checkpoint names all files, so a large export stores fewer.
        if self.checkpoint.files.len() > self.saved_files + self.saved_files / 200 {
            self.write().await?;
            assert!(self.lines.is_empty(), "all lines before a checkpoint's position are in its files");
            self.checkpoint.position = position;
            self.saved_files = self.checkpoint.files.len();
            let json = serde_json::to_vec(&self.checkpoint).expect("a checkpoint is JSON");
            self.job.archive.inner.put(&checkpoint_object(self.job), json.into()).await?;
        }
        Ok(())
    }

    /// How the keys of the data files begin. As on AWS, incremental exports share one folder.
    fn data_prefix(&self) -> String {
        let Transfer { id, prefix, .. } = &self.job.order;
        match self.export.from_us {
            Some(_) => format!("{prefix}data/{id}-"),
            None => format!("{prefix}{id}/data/"),
        }
    }

    /// Writes the waiting lines as one data file. An export without lines gets one empty file.
    async fn write(&mut self) -> Result<(), Stop> {
        if self.lines.is_empty() && !self.checkpoint.files.is_empty() {
            return Ok(());
        }
        let lines = mem::take(&mut self.lines);
        let items = lines.len() as u64;
        let line_format = self.line_format.clone();
        let packed = compute(move || pack(&line_format, &lines)).await;
        let DataFile { content, md5, item_bytes } =
            packed.map_err(|why| Error::Damaged(format!("an item can't be read: {}", why.message())))?;
        let key = format!("{}{:032x}.json.gz", self.data_prefix(), u128::from_be_bytes(md5));
        self.bucket.put(&key, content.into()).await?;
        self.checkpoint.files.push(ListedFile { key, items, md5 });
        self.checkpoint.bytes += item_bytes;
        self.line_bytes = 0;
        self.report();
        Ok(())
    }

    fn report(&self) {
        let mut state = self.job.state.lock();
        state.items = self.checkpoint.files.iter().map(|file| file.items).sum();
        state.bytes = self.checkpoint.bytes;
        state.time_us = Some(self.source.time_us);
    }

    /// Writes the last data file, and then the manifests.
    pub async fn finish(mut self) -> Result<(), Stop> {
        self.write().await?;
        self.report();
        self.check_folder().await?;
        let window = &self.source.window;
        let table = DynamoDbTable {
            name: window.table.clone(),
            id: window.table_id,
            definition: window.definition.clone(),
            ..DynamoDbTable::default()
        };
        let dataset = table.into();
        let started = timestamp(self.job.order.started_ms * 1000);
        let header = header::write(&dataset, &window.cluster, started, b"");
        let export = CompleteExport {
            dataset: &dataset,
            header: &header,
            started,
            bytes: self.checkpoint.bytes,
            files: &self.checkpoint.files,
        };
        for (name, text) in export.manifests(&self.summary(export.summary(Timestamp::now()))) {
            self.bucket.put(&format!("{}{}/{name}", self.job.order.prefix, self.job.order.id), text.into()).await?;
        }
        Ok(())
    }

    /// Many readers take all files of the folder, so those of an earlier attempt have to go.
    async fn check_folder(&self) -> Result<(), Stop> {
        let mut missing = BTreeSet::from_iter(self.checkpoint.files.iter().map(|file| file.key.clone()));
        let prefix = self.data_prefix();
        let mut listing = self.bucket.list(&prefix);
        while let Some(object) = listing.next().await? {
            if !missing.remove(&object.name) {
                self.bucket.delete(&object.name).await?;
            }
        }
        match missing.first() {
            Some(key) => Err(Stop::Final("S3ObjectsChanged", format!("{key} was deleted"))),
            None => Ok(()),
        }
    }

    /// Adds to the export's summary the fields that AWS has in it.
    fn summary(&self, mut summary: Value) -> Value {
        let Transfer { id, table_arn, bucket, prefix, parameters, .. } = &self.job.order;
        let parameters: Value = parameters.parse().unwrap_or_default();
        let time = |us| Value::from(format!("{:.3}", timestamp(us)));
        summary["exportArn"] = format!("{table_arn}/export/{id}").into();
        summary["tableArn"] = table_arn.as_str().into();
        summary["s3Bucket"] = bucket.as_str().into();
        summary["s3Prefix"] = parameters["S3Prefix"].clone();
        summary["s3SseAlgorithm"] = parameters["S3SseAlgorithm"].clone();
        summary["s3SseKmsKeyId"] = parameters["S3SseKmsKeyId"].clone();
        summary["manifestFilesS3Key"] = format!("{prefix}{id}/manifest-files.json").into();
        summary["exportTime"] = time(self.source.time_us);
        summary["exportType"] = "FULL_EXPORT".into();
        if let Some(from_us) = self.export.from_us {
            summary["version"] = "2023-08-01".into();
            summary["exportType"] = "INCREMENTAL_EXPORT".into();
            summary["exportFromTime"] = time(from_us);
            summary["exportToTime"] = summary.as_object_mut().and_then(|fields| fields.remove("exportTime")).into();
            summary["outputView"] = self.export.view().into();
        }
        summary
    }
}

fn checkpoint_object(job: &Job) -> String {
    format!("{CHECKPOINTS}/{}", job.order.id)
}

struct DataFile {
    content: Vec<u8>,
    md5: [u8; 16],
    /// The size of its items.
    item_bytes: u64,
}

fn pack(line_format: &LineFormat, lines: &[Line]) -> Result<DataFile, ApiError> {
    let mut packer = GzEncoder::new(Vec::new(), Compression::fast());
    let mut text = Vec::new();
    let mut bytes = 0;
    for line in lines {
        text.clear();
        bytes += line_format.write(line, &mut text)? as u64;
        text.push(b'\n');
        packer.write_all(&text).expect("it writes to memory");
    }
    let content = packer.finish().expect("it writes to memory");
    let md5 = Md5::digest(&content).into();
    Ok(DataFile { content, md5, item_bytes: bytes })
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use object_store::memory::InMemory;

    use super::*;
    use crate::location::Location;

    /// Checks a stored position against a base with 8 partitions and 3 segments.
    fn check(start: u32, end: u32, segments: usize) -> Result<(), Error> {
        let archive = Repository::new(Location::of_store(Arc::new(InMemory::new()), "memory"));
        let json = serde_json::json!({ "partitions": { "start": start, "end": end }, "segments": segments });
        serde_json::from_value::<Position>(json).unwrap().check(8, 3, &archive, "exports/the-id")
    }

    #[test]
    fn an_export_goes_on_from_any_position_that_it_can_have_stored() {
        for (start, end, segments) in [(0, 8, 0), (0, 8, 3), (4, 6, 1), (8, 8, 0)] {
            assert!(check(start, end, segments).is_ok(), "{start}..{end}, {segments}");
        }
    }

    #[test]
    fn a_damaged_position_that_is_valid_json_is_an_error_that_names_the_checkpoint() {
        for (start, end, segments) in [(0, 8, 4), (0, 9, 0), (0, u32::MAX, 0), (6, 4, 0), (4, 4, 0), (9, 9, 0)] {
            let Err(Error::Damaged(message)) = check(start, end, segments) else {
                panic!("{start}..{end}, {segments} is taken");
            };
            assert!(message.contains("exports/the-id is damaged"), "{message}");
        }
    }
}
