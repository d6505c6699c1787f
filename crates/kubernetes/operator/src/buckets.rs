//! Creates the buckets of the spec, through any node. The settings of a bucket can't change later.
//!
//! Each pass asks a node which buckets exist, because they may be gone with the disks.

use std::{collections::BTreeSet, fmt, time::Duration};

use dynamo_crd::{BucketMode, BucketSettings, DynamoCluster};
use dynamo_wire::{
    DataType,
    v1::{
        self, CreateBucketRequest, CreateBucketResponse, CreateTableRequest, ListBucketsRequest,
        admin_client::AdminClient, tables_client::TablesClient, types_client::TypesClient,
    },
};

use crate::{ring::Line, status::ReportedError};

/// The timeout of one request.
const TIMEOUT: Duration = Duration::from_secs(5);

/// The result of one pass.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Kept {
    /// The buckets that exist with the settings of the spec.
    pub there: BTreeSet<String>,
    /// The buckets that were created now.
    pub created: Vec<String>,
    /// The buckets that exist with other settings, or could not be created.
    pub errors: Vec<ReportedError>,
}

/// Creates the missing buckets, through the first of these nodes that answers. `None`: no node answers.
pub async fn keep(cluster: &DynamoCluster, nodes: &[Line]) -> Option<Kept> {
    for node in nodes {
        let mut admin = AdminClient::new(node.clone());
        let Ok(Ok(found)) = tokio::time::timeout(TIMEOUT, admin.list_buckets(ListBucketsRequest {})).await else {
            continue;
        };
        return Some(create(cluster, node, &found.into_inner().buckets).await);
    }
    None
}

async fn create(cluster: &DynamoCluster, node: &Line, found: &[v1::Bucket]) -> Kept {
    let mut kept = Kept::default();
    // A refusal may take seconds. Waiting for one per bucket would hold up an upgrade or a repair.
    let mut refused = BTreeSet::new();
    for bucket in &cluster.spec.buckets {
        let wanted = of(&bucket.name, cluster.spec.bucket_settings(bucket));
        // The first table needs all nodes, and another bucket only a majority.
        let is_table = wanted.is_table();
        match found.iter().find(|other| other.name == bucket.name) {
            Some(other) if *other == wanted => drop(kept.there.insert(bucket.name.clone())),
            Some(other) => kept.errors.push(conflict(&wanted, Some(other))),
            None if refused.contains(&is_table) => {}
            None => {
                let response = tokio::time::timeout(TIMEOUT, create_one(node, wanted.clone())).await;
                if !matches!(response, Ok(Ok(_))) {
                    refused.insert(is_table);
                }
                match response {
                    Ok(Ok(response)) => {
                        kept.there.insert(bucket.name.clone());
                        if response.into_inner().created {
                            kept.created.push(bucket.name.clone());
                        }
                    }
                    Ok(Err(status)) if status.code() == tonic::Code::AlreadyExists => {
                        kept.errors.push(conflict(&wanted, None));
                    }
                    // There may be no majority, or a node may not be upgraded yet. The next reconcile tries again.
                    Ok(Err(status)) => {
                        tracing::warn!(bucket = bucket.name, "a bucket was not created: {}", status.message())
                    }
                    Err(_) => tracing::warn!(bucket = bucket.name, "a bucket was not created in time"),
                }
            }
        }
    }
    kept
}

async fn create_one(node: &Line, bucket: v1::Bucket) -> Result<tonic::Response<CreateBucketResponse>, tonic::Status> {
    if bucket.is_table() {
        return TablesClient::new(node.clone()).create(CreateTableRequest { name: bucket.name }).await;
    }
    if bucket.data_type().is_some() {
        return TypesClient::new(node.clone()).create(CreateBucketRequest { bucket: Some(bucket) }).await;
    }
    AdminClient::new(node.clone()).create_bucket(CreateBucketRequest { bucket: Some(bucket) }).await
}

/// A bucket in the form that the nodes use.
fn of(name: &str, settings: BucketSettings) -> v1::Bucket {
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
struct Words<'a>(&'a v1::Bucket);

impl fmt::Display for Words<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0.is_table() {
            return f.write_str("table");
        }
        let mode = self.0.mode_name();
        let sloppy = if self.0.strict { "strict" } else { "sloppy" };
        write!(f, "{mode}, r {}, w {}, {sloppy}", self.0.r, self.0.w)
    }
}

fn conflict(wanted: &v1::Bucket, found: Option<&v1::Bucket>) -> ReportedError {
    let is = found.map(|found| format!(" ({})", Words(found))).unwrap_or_default();
    let message = format!(
        "bucket {} is there with other settings{is} than the spec has ({}): a bucket's settings cannot change, so it \
         stays as \
         it is; write its settings into spec.buckets, or give the other one another name",
        wanted.name,
        Words(wanted)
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
        let wanted = of("jobs", BucketSettings { mode: BucketMode::Table, r: 1, w: 3, strict: false });
        assert_eq!(wanted, v1::Bucket::table("jobs"));
    }

    #[test]
    fn a_bucket_that_is_another_is_told_with_both_sides_settings() {
        let cluster = cluster();
        let wanted = of("carts", cluster.spec.bucket_settings(&cluster.spec.buckets[0]));
        let found = v1::Bucket { w: 1, strict: true, ..wanted.clone() };
        let told = conflict(&wanted, Some(&found)).message;
        assert!(told.contains("siblings, r 2, w 1, strict") && told.contains("siblings, r 2, w 3, sloppy"), "{told}");
    }
}
