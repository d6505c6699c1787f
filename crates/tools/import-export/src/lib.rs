//! The work behind `dynamo export`, `import`, `load` and `verify`. docs/using/IMPORT.md describes the formats.
//!
//! - `header`, `line`: the JSON lines
//! - `manifest`: the folder of DynamoDB's export format
//! - `input`: the records of a file or a stream
//! - `checkpoint`: the file from which an interrupted command resumes
//! - `export`, `import`: the two directions
//! - `store`: their two ways to a cluster
//! - `load`: any JSON documents as the values of a bucket
//! - `plain`, `typed_csv`: items as plain JSON, and as CSV
//! - `definitions`: the tables in templates, data models and manifests, for `dynamo table create` and `--seed`

pub mod checkpoint;
pub mod definitions;
pub mod export;
#[cfg(test)]
mod fuzz;
pub mod header;
pub mod import;
pub mod input;
mod line;
pub mod load;
mod manifest;
pub mod plain;
pub mod store;
pub mod typed_csv;

use std::{fmt, path::Path};

use dynamo_dynamodb_server::portable::ItemFormat;
use dynamo_terminal::failure::Failure;
use dynamo_wire::{
    DataType,
    v1::{Dataset, DescribeDatasetsResponse},
};

/// The name of a bucket or of a DynamoDB table.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Name {
    /// A bucket, of any mode.
    Bucket(String),
    /// A DynamoDB table.
    Table(String),
}

impl Name {
    /// From the flags `--bucket` and `--table`.
    pub fn given(bucket: Option<String>, table: Option<String>) -> Option<Self> {
        bucket.map(Self::Bucket).or(table.map(Self::Table))
    }

    fn of(dataset: &Dataset) -> Self {
        let name = dataset.name().to_owned();
        if dataset.bucket().is_some() { Self::Bucket(name) } else { Self::Table(name) }
    }

    fn find<'a>(&self, datasets: &'a [Dataset]) -> Option<&'a Dataset> {
        datasets.iter().find(|dataset| Self::of(dataset) == *self)
    }

    /// The kind, as flags and JSON output call it, and the name.
    pub fn parts(&self) -> (&'static str, &str) {
        match self {
            Self::Bucket(name) => ("bucket", name),
            Self::Table(name) => ("table", name),
        }
    }

    /// Refuses a table that is still being restored or imported. An export would have only some of its items, and a
    /// failure of the API's import would delete new ones.
    fn check_filled(&self, cluster: &DescribeDatasetsResponse) -> Result<(), Failure> {
        match self {
            Self::Table(name) if cluster.unfilled.contains(name) => Err(Failure::usage(format!(
                "the {self} is not restored or imported yet. Nothing was written. Wait until it is active"
            ))),
            _ => Ok(()),
        }
    }

    /// The refusal if the cluster lacks this name. A bucket of mode `table` is easily taken for a DynamoDB table.
    fn missing(&self, datasets: &[Dataset], advice: &str) -> Failure {
        let advice = match datasets.iter().find(|dataset| dataset.name() == self.parts().1).map(Self::of) {
            Some(other) => format!("If you mean the {other}, use --{}. {advice}", other.parts().0),
            None => advice.to_owned(),
        };
        Failure::usage(format!("the cluster has no {self}. Nothing was written. {advice}"))
    }
}

impl Default for Name {
    fn default() -> Self {
        Self::Bucket(dynamo_wire::DEFAULT_BUCKET.to_owned())
    }
}

impl fmt::Display for Name {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Bucket(name) => write!(formatter, "bucket {name}"),
            Self::Table(name) => write!(formatter, "DynamoDB table {name}"),
        }
    }
}

fn keeps_siblings(dataset: &Dataset) -> bool {
    dataset.bucket().is_some_and(|bucket| bucket.mode_name() == "siblings")
}

fn data_type(dataset: &Dataset) -> Option<DataType> {
    dataset.bucket()?.data_type()
}

/// The format of the items, if the dataset is a DynamoDB table.
pub fn item_format(dataset: &Dataset) -> Result<Option<ItemFormat>, Failure> {
    let format = dataset.dynamodb_table().map(|table| ItemFormat::of_definition(&table.definition));
    format.transpose().map_err(|error| {
        let name = Name::of(dataset);
        let why = error.message();
        Failure::usage(format!("the definition of the {name} can't be used: {why}. Nothing was written"))
    })
}

fn check_prefix(prefix: &[u8], format: Option<&ItemFormat>) -> Result<(), Failure> {
    if prefix.is_empty() || format.is_none_or(ItemFormat::has_prefixes) {
        return Ok(());
    }
    Err(Failure::usage("--prefix can't select partition keys that are numbers. Nothing was written. Filter with jq"))
}

/// Refuses a URL, which would otherwise be taken for a folder called `s3:`.
fn check_local(path: &Path) -> Result<(), Failure> {
    if !path.to_string_lossy().contains("://") {
        return Ok(());
    }
    Err(Failure::usage(format!(
        "{} is a URL, but exports are local files. Nothing was written. Give a path, and copy from or to S3 with `aws \
         s3 sync`. `dynamo backup` uses S3 directly",
        path.display()
    )))
}
