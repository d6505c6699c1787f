//! Writes the objects of an export, and the checkpoint from which it resumes.
//!
//! A data file is named after its content, so a late write of a killed archiver can't change one.

use std::{collections::BTreeSet, io::Write, mem, ops::Range};

use dynamo_dynamodb_server::ApiError;
use dynamo_import_export::{
    header,
    written::{Written, WrittenFile},
};
use dynamo_table_layer::archive::transfer::{Export, Transfer};
use dynamo_wire::v1::DynamoDbTable;
use flate2::{Compression, write::GzEncoder};
use md5::{Digest, Md5};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{
    Job, Stop,
    lines::{Form, Line},
};
use crate::{
    Error,
    archive::{changes::Source, timestamp},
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

#[derive(Default, Serialize, Deserialize)]
struct Checkpoint {
    /// It holds only for this backup and time.
    source: (String, u64),
    position: Position,
    files: Vec<WrittenFile>,
    bytes: u64,
}

pub(super) struct Files<'a> {
    job: &'a Job,
    export: &'a Export,
    source: &'a Source,
    bucket: S3Bucket,
    form: Form,
    written: Checkpoint,
    /// The number of files in the stored checkpoint.
    saved: usize,
    lines: Vec<Line>,
    line_bytes: usize,
}

impl<'a> Files<'a> {
    pub async fn open(job: &'a Job, export: &'a Export, source: &'a Source) -> Result<Self, Stop> {
        let bucket = job.open(export.kms_key.clone()).await?;
        let stored = job.archive.inner.get(&format!("{CHECKPOINTS}/{}", job.order.id)).await?;
        let new = Checkpoint {
            source: (source.base.backup.clone(), source.time_us),
            position: Position { partitions: 0..source.window.partitions, segments: 0 },
            ..Checkpoint::default()
        };
        let stored = stored.and_then(|stored| serde_json::from_slice::<Checkpoint>(&stored).ok());
        let written = stored.filter(|checkpoint| checkpoint.source == new.source).unwrap_or(new);
        let form = Form::new(&source.window.definition, export.has_old_images);
        Ok(Self {
            job,
            export,
            source,
            bucket,
            form,
            saved: written.files.len(),
            written,
            lines: Vec::new(),
            line_bytes: 0,
        })
    }

    pub fn position(&self) -> Position {
        self.written.position.clone()
    }

    pub async fn add(&mut self, line: Line) -> Result<(), Stop> {
        self.line_bytes += line.bytes() + LINE_BYTES;
        self.lines.push(line);
        if self.line_bytes >= FILE_BYTES { self.write().await } else { Ok(()) }
    }

    /// Stores a checkpoint if there is enough for one.
    pub async fn reach(&mut self, position: Position) -> Result<(), Stop> {
        if self.line_bytes >= FILE_BYTES / 2 {
            self.write().await?;
        }
        // A checkpoint names all files, so a large export stores fewer.
        if self.written.files.len() > self.saved + self.saved / 200 {
            self.write().await?;
            self.written.position = position;
            self.saved = self.written.files.len();
            let json = serde_json::to_vec(&self.written).expect("a checkpoint is JSON");
            self.job.archive.inner.put(&format!("{CHECKPOINTS}/{}", self.job.order.id), json.into()).await?;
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

    async fn write(&mut self) -> Result<(), Stop> {
        if self.lines.is_empty() && !self.written.files.is_empty() {
            return Ok(());
        }
        let lines = mem::take(&mut self.lines);
        let items = lines.len() as u64;
        let form = self.form.clone();
        let packed = compute(move || pack(&form, &lines)).await;
        let (content, md5, bytes) =
            packed.map_err(|why| Error::Damaged(format!("an item can't be read: {}", why.message())))?;
        let key = format!("{}{:032x}.json.gz", self.data_prefix(), u128::from_be_bytes(md5));
        self.bucket.put(&key, content.into()).await?;
        self.written.files.push(WrittenFile { key, items, md5 });
        self.written.bytes += bytes;
        self.line_bytes = 0;
        self.report();
        Ok(())
    }

    fn report(&self) {
        let mut state = self.job.state.lock();
        state.items = self.written.files.iter().map(|file| file.items).sum();
        state.bytes = self.written.bytes;
        state.time_us = Some(self.source.time_us);
    }

    pub async fn finish(mut self) -> Result<(), Stop> {
        self.write().await?;
        self.report();
        self.check_folder().await?;
        let window = &self.source.window;
        let dataset = DynamoDbTable {
            name: window.table.clone(),
            id: window.table_id,
            definition: window.definition.clone(),
            ..DynamoDbTable::default()
        }
        .into();
        let started = timestamp(self.job.order.started_ms * 1000);
        let header = header::write(&dataset, &window.cluster, started, b"");
        let written = Written {
            dataset: &dataset,
            header: &header,
            started,
            bytes: self.written.bytes,
            files: &self.written.files,
        };
        for (name, text) in written.manifests(&self.summary(written.summary())) {
            self.bucket.put(&format!("{}{}/{name}", self.job.order.prefix, self.job.order.id), text.into()).await?;
        }
        Ok(())
    }

    /// Many readers take all files of the folder, so those of an earlier attempt have to go.
    async fn check_folder(&self) -> Result<(), Stop> {
        let mut missing = BTreeSet::from_iter(self.written.files.iter().map(|file| file.key.clone()));
        let prefix = self.data_prefix();
        let mut listing = self.bucket.list(&prefix);
        while let Some(object) = listing.next().await? {
            if !missing.remove(&object.name) {
                self.bucket.delete(&object.name).await?;
            }
        }
        missing.first().map_or(Ok(()), |key| Err(Stop::Final("S3ObjectsChanged", format!("{key} was deleted"))))
    }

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
            summary["exportToTime"] = summary.as_object_mut().and_then(|its| its.remove("exportTime")).into();
            summary["outputView"] = self.export.view().into();
        }
        summary
    }
}

/// A data file, its MD5, and the size of its items.
fn pack(form: &Form, lines: &[Line]) -> Result<(Vec<u8>, [u8; 16], u64), ApiError> {
    let mut packer = GzEncoder::new(Vec::new(), Compression::fast());
    let mut text = Vec::new();
    let mut bytes = 0;
    for line in lines {
        text.clear();
        bytes += form.write(line, &mut text)? as u64;
        text.push(b'\n');
        packer.write_all(&text).expect("it writes to memory");
    }
    let content = packer.finish().expect("it writes to memory");
    let md5 = Md5::digest(&content).into();
    Ok((content, md5, bytes))
}
