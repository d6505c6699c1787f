//! Creates the buckets of the spec, through any node. The settings of a bucket can't change later.
//!
//! Each reconcile asks a node which buckets exist, because they may be gone with the disks.

use std::{collections::BTreeSet, fmt, time::Duration};

use dynamo_crd::{BucketMode, BucketSettings, DynamoCluster};
use dynamo_wire::{
    DataType,
    v1::{
        self, CreateBucketRequest, CreateBucketResponse, CreateTableRequest, ListBucketsRequest,
        admin_client::AdminClient, tables_client::TablesClient, types_client::TypesClient,
    },
};

use crate::{ring::Connection, status::ReportedError};

/// The timeout of one request.
const TIMEOUT: Duration = Duration::from_secs(5);

/// The result of [`ensure`].
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct BucketsOutcome {
    /// The buckets that exist with the settings of the spec.
    pub existing: BTreeSet<String>,
    /// The buckets that were created now.
    pub created: Vec<String>,
    /// The buckets that exist with other settings, or could not be created.
    pub errors: Vec<ReportedError>,
}

/// Creates the missing buckets, through the first of these nodes that answers. `None`: no node answers.
pub async fn ensure(cluster: &DynamoCluster, nodes: &[Connection]) -> Option<BucketsOutcome> {
    for node in nodes {
        let mut admin = AdminClient::new(node.clone());
        let Ok(Ok(existing)) = tokio::time::timeout(TIMEOUT, admin.list_buckets(ListBucketsRequest {})).await else {
            continue;
        };
        return Some(create(cluster, node, &existing.into_inner().buckets).await);
    }
    None
}

async fn create(cluster: &DynamoCluster, node: &Connection, existing: &[v1::Bucket]) -> BucketsOutcome {
    let mut outcome = BucketsOutcome::default();
    // A refusal may take seconds. Waiting for one per bucket would hold up an upgrade or a repair. Tables count
    // separately: the first table needs all nodes, and another bucket only a majority.
    let mut table_failed = false;
    let mut bucket_failed = false;

    for bucket in &cluster.spec.buckets {
        let wanted = to_wire(&bucket.name, cluster.spec.bucket_settings(bucket));
        if let Some(present) = existing.iter().find(|present| present.name == bucket.name) {
            if *present == wanted {
                outcome.existing.insert(bucket.name.clone());
            } else {
                outcome.errors.push(conflict(&wanted, Some(present)));
            }
            continue;
        }

        let has_failed = if wanted.is_table() { &mut table_failed } else { &mut bucket_failed };
        if *has_failed {
            continue;
        }
        let response = tokio::time::timeout(TIMEOUT, create_one(node, wanted.clone())).await;
        *has_failed = !matches!(response, Ok(Ok(_)));
        match response {
            Ok(Ok(response)) => {
                outcome.existing.insert(bucket.name.clone());
                if response.into_inner().created {
                    outcome.created.push(bucket.name.clone());
                }
            }
            Ok(Err(status)) if status.code() == tonic::Code::AlreadyExists => {
                outcome.errors.push(conflict(&wanted, None));
            }
            // There may be no majority, or a node may not be upgraded yet. The next reconcile tries again.
            Ok(Err(status)) => tracing::warn!(bucket = bucket.name, "a bucket was not created: {}", status.message()),
            Err(_) => tracing::warn!(bucket = bucket.name, "a bucket was not created in time"),
        }
    }
    outcome
}

async fn create_one(
    node: &Connection,
    bucket: v1::Bucket,
) -> Result<tonic::Response<CreateBucketResponse>, tonic::Status> {
    if bucket.is_table() {
        return TablesClient::new(node.clone()).create(CreateTableRequest { name: bucket.name }).await;
    }
    if bucket.data_type().is_some() {
        return TypesClient::new(node.clone()).create(CreateBucketRequest { bucket: Some(bucket) }).await;
    }
    AdminClient::new(node.clone()).create_bucket(CreateBucketRequest { bucket: Some(bucket) }).await
}

/// A bucket in the form that the nodes use.
fn to_wire(name: &str, settings: BucketSettings) -> v1::Bucket {
    let mode = match settings.mode {
        BucketMode::Siblings => v1::BucketMode::Siblings as i32,
        BucketMode::LastWriteWins => v1::BucketMode::LastWriteWins as i32,
        BucketMode::Set => DataType::Set as i32,
        BucketMode::Map => DataType::Map as i32,
        BucketMode::Counter => DataType::Counter as i32,
        BucketMode::Table => return v1::Bucket::table(name),
    };
    v1::Bucket { name: name.to_owned(), mode, r: settings.r.into(), w: settings.w.into(), strict: settings.strict }
}

/// Settings in words.
struct DescribedSettings<'a>(&'a v1::Bucket);

impl fmt::Display for DescribedSettings<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0.is_table() {
            return f.write_str("table");
        }
        let mode = self.0.mode_name();
        let sloppy = if self.0.strict { "strict" } else { "sloppy" };
        write!(f, "{mode}, r {}, w {}, {sloppy}", self.0.r, self.0.w)
    }
}

fn conflict(wanted: &v1::Bucket, existing: Option<&v1::Bucket>) -> ReportedError {
    let present_settings = existing.map(|existing| format!(" ({})", DescribedSettings(existing))).unwrap_or_default();
    let message = format!(
        "bucket {} is there with other settings{present_settings} than the spec has ({}): a bucket's settings \
         cannot change, so it stays as it is; write its settings into spec.buckets, or give the other one another name",
        wanted.name,
        DescribedSettings(wanted)
    );
    ReportedError { reason: "BucketConflict".to_owned(), message }
}

#[cfg(test)]
mod tests {
    use dynamo_crd::{Bucket, DynamoClusterSpec};

    use super::*;

    fn cluster() -> DynamoCluster {
        let bucket = Bucket { name: "carts".to_owned(), mode: BucketMode::Siblings, r: None, w: Some(3), sloppy: None };
        let spec = DynamoClusterSpec { buckets: vec![bucket], ..DynamoClusterSpec::default() };
        DynamoCluster::new("shop", spec)
    }

    #[test]
    fn a_table_takes_no_quorums_from_the_spec() {
        let wanted = to_wire("jobs", BucketSettings { mode: BucketMode::Table, r: 1, w: 3, strict: false });
        assert_eq!(wanted, v1::Bucket::table("jobs"));
    }

    #[test]
    fn a_bucket_that_is_another_is_told_with_both_sides_settings() {
        let cluster = cluster();
        let wanted = to_wire("carts", cluster.spec.bucket_settings(&cluster.spec.buckets[0]));
        let existing = v1::Bucket { w: 1, strict: true, ..wanted.clone() };
        let reported = conflict(&wanted, Some(&existing)).message;
        assert!(
            reported.contains("siblings, r 2, w 1, strict") && reported.contains("siblings, r 2, w 3, sloppy"),
            "{reported}"
        );
    }
}
