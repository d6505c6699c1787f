//! The manifests of a new export in DynamoDB's format.

use std::{io, path::Path};

use base64::{Engine, engine::general_purpose::STANDARD};
use dynamo_files::{Readers, sync_name, write_atomically};
use dynamo_wire::v1::Dataset;
use jiff::Timestamp;
use md5::{Digest, Md5};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::manifest::{Checksum, FILES, JSON_FORMAT, ROOT, SETTINGS, SUMMARY, export_id, hex};

/// A data file.
#[derive(Serialize, Deserialize)]
pub struct WrittenFile {
    /// Its key in S3.
    pub key: String,
    /// The number of its lines.
    pub items: u64,
    /// The checksum of its bytes.
    pub md5: Checksum,
}

/// An export whose data files are complete.
pub struct Written<'a> {
    /// Its table.
    pub dataset: &'a Dataset,
    /// See [`crate::header`].
    pub header: &'a str,
    /// When it began.
    pub started: Timestamp,
    /// The size of its items.
    pub bytes: u64,
    /// Its data files.
    pub files: &'a [WrittenFile],
}

impl Written<'_> {
    /// Completes the export in `folder`.
    pub(crate) fn save(&self, folder: &Path) -> io::Result<()> {
        for (name, text) in self.manifests(&self.summary()) {
            write_atomically(&folder.join(name), text.as_bytes(), Readers::All)?;
        }
        // Syncs the names of the summary, of its folder, and of `AWSDynamoDB`.
        folder.join(SUMMARY).ancestors().take(3).try_for_each(sync_name)
    }

    /// The names and texts of the remaining files, in the order in which to write them.
    pub fn manifests(&self, summary: &Value) -> Vec<(String, String)> {
        let line = |WrittenFile { key, items, md5 }: &WrittenFile| {
            let base64 = STANDARD.encode(md5);
            let line = json!({ "itemCount": items, "md5Checksum": base64, "etag": hex(md5), "dataFileS3Key": key });
            format!("{line}\n")
        };
        let mut all = vec![(SETTINGS.to_owned(), self.header.to_owned())];
        for (name, text) in [(FILES, self.files.iter().map(line).collect()), (SUMMARY, summary.to_string())] {
            all.push((name.replace(".json", ".md5"), STANDARD.encode(Md5::digest(&text))));
            all.push((name.to_owned(), text));
        }
        all
    }

    /// The summary of a full export to a local folder.
    pub fn summary(&self) -> Value {
        let id = export_id(self.started);
        let arn = format!("arn:aws:dynamodb:us-east-1:000000000000:table/{}", self.dataset.name());
        let table_id = self.dataset.dynamodb_table().map_or(0, |table| table.id);
        json!({
            "version": "2020-06-30",
            "exportArn": format!("{arn}/export/{id}"),
            "startTime": format!("{:.3}", self.started),
            "endTime": format!("{:.3}", Timestamp::now()),
            "tableArn": arn,
            "tableId": format!("{:08x}-0000-4000-8000-{:012x}", table_id >> 32, table_id as u32),
            "exportTime": format!("{:.3}", self.started),
            "s3Bucket": "",
            "s3Prefix": null,
            "s3SseAlgorithm": null,
            "s3SseKmsKeyId": null,
            "manifestFilesS3Key": format!("{ROOT}/{id}/{FILES}"),
            "billedSizeBytes": self.bytes,
            "itemCount": self.files.iter().map(|file| file.items).sum::<u64>(),
            "outputFormat": JSON_FORMAT,
        })
    }
}
