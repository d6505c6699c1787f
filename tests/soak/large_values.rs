//! Large values for tests that fill a disk.

use std::io::Write;

use rand::distr::{Alphanumeric, SampleString};
use serde_json::json;
use tempfile::NamedTempFile;

const VALUE_BYTES: usize = 320_000;

/// A file of random records for `dynamo load`, whose keys are in the field `id`.
pub fn file_of(count: usize) -> NamedTempFile {
    let mut file = NamedTempFile::new().unwrap();
    for id in 0..count {
        let text = Alphanumeric.sample_string(&mut rand::rng(), VALUE_BYTES);
        writeln!(file, "{}", json!({ "id": id, "text": text })).unwrap();
    }
    file
}
