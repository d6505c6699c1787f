//! `--report`: the result of a backup or restore in a small file. The operator reads it as a Job's termination message.

use std::{fs, path::PathBuf};

use clap::Args;
use serde::Serialize;
use serde_json::json;

use crate::{args, failure::Failure};

/// Kubernetes keeps 4 KiB. JSON may double a text, and the other fields need room, too.
const TEXT_BYTES_MAX: usize = 1500;

/// Where to write the report.
#[derive(Debug, Args)]
pub struct ReportFile {
    /// Also write the result or the error to this file, as JSON of less than 4 KiB
    #[arg(long, value_name = "FILE", value_parser = args::path())]
    report: Option<PathBuf>,
}

/// The report of a success.
#[derive(Debug, Default, Serialize)]
pub struct Report {
    pub backup: String,
    /// The location had nothing to restore.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub empty: bool,
    /// The time to which tables were restored.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub time: Option<String>,
    pub started: String,
    pub finished: String,
    pub keys: u64,
    pub bytes: u64,
    pub stored_bytes: u64,
    pub written_bytes: u64,
    pub pruned: usize,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub warning: Option<String>,
}

impl ReportFile {
    /// Empties the file. So a wrong path is found before the work, and an old success can't be taken for this run's.
    pub fn clear(&self) -> Result<(), Failure> {
        self.save("").map_err(|why| Failure::usage(format!("{why}. Nothing was done. Check --report")))
    }

    /// Writes the report. If that fails, the result of the command still stands.
    pub fn write(&self, result: Result<Report, &Failure>) {
        let document = match result {
            Ok(report) => json!(report),
            Err(Failure::Message(_, message)) => json!({ "error": shortened(message) }),
            Err(Failure::Silent(_) | Failure::BrokenPipe) => json!({ "error": "the command was cancelled" }),
        };
        if let Err(why) = self.save(&format!("{document}\n")) {
            super::warn(&[why]);
        }
    }

    /// Writes in place, because Kubernetes mounts the file itself.
    fn save(&self, text: &str) -> Result<(), String> {
        let Some(path) = &self.report else { return Ok(()) };
        fs::write(path, text).map_err(|error| format!("can't write the report to {}: {error}", path.display()))
    }
}

/// All warnings as one text that fits a report.
pub fn warning(warnings: &[String]) -> Option<String> {
    if warnings.is_empty() { None } else { Some(shortened(&warnings.join("; "))) }
}

fn shortened(text: &str) -> String {
    let (kept, rest) = text.split_at(text.floor_char_boundary(TEXT_BYTES_MAX));
    kept.replace(char::is_control, " ") + if rest.is_empty() { "" } else { "..." }
}
