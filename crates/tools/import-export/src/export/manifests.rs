//! Writes the manifests of a new export in DynamoDB's format. `crate::manifest` shows the folder, and reads it.

use std::{io, path::Path};

use base64::{Engine, engine::general_purpose::STANDARD};
use dynamo_dynamodb_server::DEFAULT_ACCOUNT;
use dynamo_files::{Readers, sync_name, write_atomically};
use dynamo_wire::v1::Dataset;
use jiff::Timestamp;
use md5::{Digest, Md5};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::manifest::{Checksum, FILES, JSON_FORMAT, ROOT, SETTINGS, SUMMARY, export_id, hex};

/// A file of items, as the manifests list it.
#[derive(Serialize, Deserialize)]
pub struct ListedFile {
    /// Its key in S3.
    pub key: String,
    /// The number of its lines.
    pub items: u64,
    /// The checksum of its bytes.
    pub md5: Checksum,
}

/// An export whose data files are complete.
pub struct CompleteExport<'a> {
    /// The exported table.
    pub dataset: &'a Dataset,
    /// The line from [`crate::header::write`]. DynamoDB's manifests lack the table's keys and indexes, so it is saved
    /// beside them for an import.
    pub header: &'a str,
    /// When the export began. Its ID is made of this time.
    pub started: Timestamp,
    /// The size of its items, as DynamoDB bills them.
    pub bytes: u64,
    /// In the order in which the manifest lists them.
    pub files: &'a [ListedFile],
}

impl CompleteExport<'_> {
    /// Completes the export in `folder`, which is `AWSDynamoDB/ID`.
    pub(crate) fn save(&self, folder: &Path) -> io::Result<()> {
        for (name, text) in self.manifests(&self.summary(Timestamp::now())) {
            write_atomically(&folder.join(name), text.as_bytes(), Readers::All)?;
        }
        // Each of these names is new, and a crash that loses one of them hides the export.
        let summary = folder.join(SUMMARY);
        let root = folder.parent();
        for path in [summary.as_path(), folder].into_iter().chain(root) {
            sync_name(path)?;
        }
        Ok(())
    }

    /// The names and texts of the remaining files, in the order in which to write them. The summary comes last, because
    /// a reader takes it for the sign that the export is complete.
    pub fn manifests(&self, summary: &Value) -> Vec<(String, String)> {
        let line = |ListedFile { key, items, md5 }: &ListedFile| {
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

    /// The summary of a full export to a local folder, which has `ended` at that time.
    pub fn summary(&self, ended: Timestamp) -> Value {
        let id = export_id(self.started);
        // The format has an ARN and a UUID for the table. An export knows no region and no account, so it takes the
        // defaults. The UUID holds the two halves of our 64-bit ID.
        let arn = format!("arn:aws:dynamodb:us-east-1:{DEFAULT_ACCOUNT}:table/{}", self.dataset.name());
        let table_id = self.dataset.dynamodb_table().map_or(0, |table| table.id);
        json!({
            "version": "2020-06-30",
            "exportArn": format!("{arn}/export/{id}"),
            "startTime": format!("{:.3}", self.started),
            "endTime": format!("{ended:.3}"),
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
