//! The datasets that a restore writes to, and the checks that they can take the backup.

use dynamo_dynamodb_server::portable::{ItemFormat, without_ttl};
use dynamo_wire::v1::{Dataset, DescribeDatasetsResponse, NodeStatus, Record};
use jiff::Timestamp;
use serde_json::Value as Json;

use crate::{
    Counts, DatasetPlan, DatasetSummary, Label, RestoreOptions, Settings, Summary,
    dataset::{item_format, list_labels},
    error::{Result, mebibytes, refuse},
};

/// A dataset of the cluster that a restore writes to.
#[derive(Clone)]
pub(super) struct Target {
    /// The dataset in the backup.
    pub source: DatasetSummary,
    /// As it is in the cluster, or as it is to be created.
    pub dataset: Dataset,
    pub exists: bool,
}

impl Target {
    /// The targets of the selected datasets. Refuses if one of them can't take its source.
    pub fn all(
        backup: &Summary,
        cluster: &DescribeDatasetsResponse,
        options: &RestoreOptions,
        warnings: &mut Vec<String>,
    ) -> Result<Vec<Self>> {
        let sources =
            Vec::from_iter(backup.datasets.iter().filter(|dataset| options.selection.includes(&dataset.label())));
        if options.rename.is_some() && sources.len() != 1 {
            let has = list_labels(&backup.labels());
            refuse!(
                BadOption,
                "--as needs exactly one --bucket or --table: nothing was restored; the backup has {has}"
            );
        }
        sources.into_iter().map(|source| Self::of(source, cluster, options, warnings)).collect()
    }

    fn of(
        source: &DatasetSummary,
        cluster: &DescribeDatasetsResponse,
        options: &RestoreOptions,
        warnings: &mut Vec<String>,
    ) -> Result<Self> {
        let wanted = wanted(source, options)?;
        let label = wanted.label();
        if cluster.closed.iter().any(|dataset| Label::of(dataset) == label) {
            refuse!(
                Conflict,
                "this region has closed the {label}: nothing was restored; see `dynamo region status`, or restore \
                     it under another name with --as"
            );
        }

        let existing = cluster.datasets.iter().find(|dataset| Label::of(dataset) == label);
        if let Some(existing) = existing {
            warnings.extend(check_fit(&wanted, existing)?);
        } else if wanted.name == source.name && !source.regions().is_empty() {
            warnings.push(format!(
                "the {label} was a global table in {}, and is restored without its other regions: if one of them \
                     still has it, run `dynamo region rejoin` before clients use it",
                source.regions().join(", ")
            ));
        }

        let dataset = existing.cloned().unwrap_or_else(|| wanted.to_dataset());
        if options.no_ttl && Expiry::of(&dataset).is_some() {
            refuse!(
                Conflict,
                "the {label} exists with TTL switched on, and --no-ttl applies only to new tables: nothing was \
                     restored; switch its TTL off, or restore under another name with --as"
            );
        }
        Ok(Self { source: source.clone(), dataset, exists: existing.is_some() })
    }

    pub fn plan(&self, counts: Counts) -> DatasetPlan {
        let source = self.source.label();
        let target = Label::of(&self.dataset);
        DatasetPlan { source, target, exists: self.exists, expires: Expiry::of(&self.dataset).is_some(), counts }
    }
}

/// The dataset as the restore would create it.
fn wanted(source: &DatasetSummary, options: &RestoreOptions) -> Result<DatasetSummary> {
    let mut wanted = source.clone();
    if let Some(name) = &options.rename {
        let (shortest, longest) = if source.label().dynamodb { (3, 255) } else { (1, 64) };
        let is_plain = name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte));
        if !is_plain || !(shortest..=longest).contains(&name.len()) {
            refuse!(BadOption, "--as {name:?} is invalid: use {shortest} to {longest} characters of a-z A-Z 0-9 . _ -");
        }
        wanted.name = name.clone();
    }
    // A copy is made to rescue items, and TTL would delete the old ones within seconds. A table under its own name
    // takes the place of its source, whose clients rely on TTL.
    let drops_ttl = options.no_ttl || wanted.name != source.name;
    if let Settings::DynamoDb { definition, .. } = &mut wanted.settings {
        match without_ttl(definition) {
            Ok(changed) if drops_ttl => *definition = changed,
            Ok(_) => {}
            Err(error) => refuse!(
                NewerFormat,
                "the definition of the {} can't be read ({}): nothing was restored; upgrade this program",
                source.label(),
                error.message()
            ),
        }
    }
    Ok(wanted)
}

/// Refuses another mode or other keys, and warns of other settings.
fn check_fit(wanted: &DatasetSummary, existing: &Dataset) -> Result<Option<String>> {
    let label = wanted.label();
    let dataset = wanted.to_dataset();
    let in_backup = shape(&dataset);
    let in_cluster = shape(existing);
    let is_compatible = match (item_format(&dataset), item_format(existing)) {
        (Some(wanted_format), Some(existing_format)) => wanted_format.is_compatible(&existing_format),
        _ => in_backup == in_cluster,
    };
    if !is_compatible {
        refuse!(
            Conflict,
            "the {label} has {in_cluster} in the cluster, but {in_backup} in the backup: nothing was restored; \
             restore it under another name with --as, or delete it first"
        );
    }
    // Two tables may differ in their ids, so only their definitions count.
    let differs = match (dataset.dynamodb_table(), existing.dynamodb_table()) {
        (Some(wanted_table), Some(existing_table)) => wanted_table.definition != existing_table.definition,
        _ => dataset != *existing,
    };
    Ok(differs.then(|| format!("the {label} keeps its settings, which differ from those in the backup")))
}

/// What a dataset has to share with the backup, in words.
fn shape(dataset: &Dataset) -> String {
    match item_format(dataset) {
        Some(format) => format!("the key {}", format.show_schema()),
        None => format!("the mode {}", dataset.bucket().map_or("of a newer release", |bucket| bucket.mode_name())),
    }
}

/// What the cluster has to accept.
#[derive(Default)]
pub(super) struct Requirements {
    /// The size of the keys that the cluster lacks, with their values.
    pub bytes: u64,
    /// The longest key and the largest value for a bucket. DynamoDB tables have fixed limits.
    pub key_bytes: u64,
    pub value_bytes: u64,
}

impl Requirements {
    /// Notes the sizes of a record that differs in this dataset.
    pub fn add_sizes(&mut self, dataset: &Dataset, key_bytes: u64, largest_value_bytes: u64) {
        let Some(bucket) = dataset.bucket() else { return };
        self.key_bytes = self.key_bytes.max(key_bytes);
        // A merged set or map may be larger than the limit, and the nodes take it back.
        if bucket.data_type().is_none() {
            self.value_bytes = self.value_bytes.max(largest_value_bytes);
        }
    }

    /// Refuses a cluster whose limits or disks are too small.
    pub fn check(&self, cluster: &DescribeDatasetsResponse, nodes: &[NodeStatus]) -> Result<()> {
        let sizes =
            [("key", self.key_bytes, cluster.key_bytes_max), ("value", self.value_bytes, cluster.value_bytes_max)];
        if let Some((what, bytes, limit)) = sizes.into_iter().find(|(_, bytes, limit)| bytes > limit) {
            refuse!(
                Conflict,
                "the backup has a {what} of {bytes} bytes, and the cluster accepts {limit}: nothing was restored; \
                 raise limits.{what}_bytes at all nodes"
            );
        }

        // A node holds each key once at most.
        let share = (self.bytes * u64::from(cluster.replicas) / nodes.len().max(1) as u64).min(self.bytes);
        // A node that has not reported its free space yet shows 0.
        let mut known = nodes.iter().filter(|node| node.disk_free_bytes > 0 || node.disk == "full");
        if let Some(NodeStatus { name, disk_free_bytes, .. }) = known.find(|node| node.disk_free_bytes < share) {
            refuse!(
                NoSpace,
                "the restore needs about {} on each node, and the disk of {name} has {} free: nothing was restored; \
                 enlarge the disks, add nodes, or restore fewer buckets",
                mebibytes(share),
                mebibytes(*disk_free_bytes)
            );
        }
        Ok(())
    }
}

/// Tells the items that a table with TTL may have deleted.
pub(super) struct Expiry {
    format: ItemFormat,
    attribute: String,
}

impl Expiry {
    /// The nodes' clocks may be so far ahead of this one.
    const SKEW_S: i64 = 60;

    pub fn of(dataset: &Dataset) -> Option<Self> {
        let definition: Json = serde_json::from_str(&dataset.dynamodb_table()?.definition).ok()?;
        let attribute = definition["TimeToLiveSpecification"]["AttributeName"].as_str()?.to_owned();
        Some(Self { format: item_format(dataset)?, attribute })
    }

    pub fn has_passed(&self, record: &Record) -> bool {
        self.time_s(record).is_some_and(|time_s| time_s <= (Timestamp::now().as_second() + Self::SKEW_S) as f64)
    }

    fn time_s(&self, record: &Record) -> Option<f64> {
        let mut json = Vec::new();
        self.format.to_json(record.values.first()?, &mut json).ok()?;
        serde_json::from_slice::<Json>(&json).ok()?["Item"][&self.attribute]["N"].as_str()?.parse().ok()
    }
}
