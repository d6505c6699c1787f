//! What each gRPC call of a client needs, and what sort of work it is.

use dynamo_admission::{Intent, Kind, Right, Scope};

/// With TLS, the metrics are served on the clients' port and nowhere else.
pub(super) const METRICS: &str = "/metrics";
const UNKNOWN: &str = "(unknown)";

/// Each call, with the right that it needs and its kind of work.
const CALLS: &[(&str, Right, Kind)] = &[
    ("Kv/Get", Right::Read, Kind::Read),
    ("Kv/Put", Right::Write, Kind::Write),
    ("Kv/Delete", Right::Write, Kind::Write),
    ("Kv/BatchGet", Right::Read, Kind::Read),
    ("Kv/BatchPut", Right::Write, Kind::Write),
    ("Kv/DescribeRing", Right::Read, Kind::Describe),
    ("Tables/Write", Right::Write, Kind::Write),
    ("Tables/Create", Right::Admin, Kind::Change),
    ("Types/Fetch", Right::Read, Kind::Read),
    ("Types/Update", Right::Write, Kind::Write),
    ("Types/Create", Right::Admin, Kind::Change),
    ("Admin/Status", Right::Read, Kind::Describe),
    ("Admin/ListBuckets", Right::Read, Kind::Describe),
    ("Admin/DescribeBucket", Right::Read, Kind::Describe),
    ("Admin/CreateBucket", Right::Admin, Kind::Change),
    ("Buckets/ListStates", Right::Read, Kind::Describe),
    ("Buckets/PlanDeletion", Right::Admin, Kind::Describe),
    ("Buckets/BeginDeletion", Right::Admin, Kind::Change),
    ("Buckets/FinishDeletion", Right::Admin, Kind::Change),
    ("RingAdmin/Plan", Right::Read, Kind::Describe),
    ("RingAdmin/Progress", Right::Read, Kind::Describe),
    ("RingAdmin/Receipt", Right::Read, Kind::Describe),
    ("RingAdmin/View", Right::Read, Kind::Describe),
    ("RingAdmin/Apply", Right::Admin, Kind::Change),
    ("RingAdmin/Cancel", Right::Admin, Kind::Change),
    ("Losses/Accept", Right::Admin, Kind::Change),
    ("Tasks/List", Right::Read, Kind::Describe),
    ("Insight/HotKeys", Right::Read, Kind::Describe),
    ("Insight/Load", Right::Read, Kind::Describe),
    ("Insight/ExplainGet", Right::Read, Kind::Read),
    ("Insight/ExplainFetch", Right::Read, Kind::Read),
    ("Insight/ExplainPut", Right::Write, Kind::Write),
    ("Insight/ExplainUpdate", Right::Write, Kind::Write),
    ("Records/ListKeys", Right::List, Kind::Bulk),
    ("Records/DescribeDatasets", Right::Backup, Kind::Describe),
    ("Records/Scan", Right::Backup, Kind::Bulk),
    ("Records/ReadStream", Right::Backup, Kind::Bulk),
    ("Records/CreateDataset", Right::Restore, Kind::Change),
    ("Records/Store", Right::Restore, Kind::Bulk),
    ("Records/Archive", Right::Restore, Kind::Bulk),
    ("Regions/Describe", Right::Read, Kind::Describe),
    ("Regions/Order", Right::Admin, Kind::Change),
    ("Regions/Rejoin", Right::Admin, Kind::Bulk),
    ("Regions/Replicate", Right::Restore, Kind::Bulk),
    ("Regions/Link", Right::Link, Kind::Bulk),
    // Its service admits the operation inside, which may be a change.
    ("DynamoDbAdmin/Call", Right::Admin, Kind::Describe),
    ("DynamoDbAdmin/ListAccessKeys", Right::Admin, Kind::Describe),
    ("DynamoDbAdmin/CheckPolicy", Right::Admin, Kind::Describe),
    ("DynamoDbAdmin/DescribeArchiver", Right::Admin, Kind::Describe),
    ("DynamoDbAdmin/Suspend", Right::Admin, Kind::Change),
];

/// The calls that read or change only DynamoDB tables. Those that may also be about buckets check their dataset.
const OF_DYNAMODB_TABLES: &[&str] = &[
    "Records/ReadStream",
    "Records/Archive",
    "Regions/Order",
    "Regions/Rejoin",
    "Regions/Replicate",
    "Regions/Link",
    "DynamoDbAdmin/Call",
];

pub(super) fn is_of_dynamodb_tables(intent: &Intent<'_>) -> bool {
    OF_DYNAMODB_TABLES.contains(&intent.operation)
}

/// An unknown call needs the highest right. So a new call has to be listed here before other callers can use it.
pub(super) fn intent_of(path: &str) -> Intent<'static> {
    let listed = path.strip_prefix("/dynamo.v1.").and_then(|name| CALLS.iter().find(|(known, ..)| *known == name));
    let (operation, right, kind) = match listed {
        Some(listed) => *listed,
        None if path == METRICS => ("metrics", Right::Metrics, Kind::Describe),
        None if path.starts_with("/grpc.health.v1.Health/") => ("health", Right::Read, Kind::Describe),
        None if path.starts_with("/grpc.reflection.") => ("reflection", Right::Read, Kind::Describe),
        None => (UNKNOWN, Right::Admin, Kind::Describe),
    };
    let scope = match operation {
        "Kv/DescribeRing" | "health" | "reflection" => Scope::AnyClient,
        // Their services check again, with the bucket. So does the admission of each request for data.
        "Admin/DescribeBucket" | "Records/ListKeys" => Scope::SomeBucket,
        _ if kind.is_data() => Scope::SomeBucket,
        _ => Scope::Cluster,
    };
    Intent { scope, ..Intent::new(operation, kind, "").needing(right) }
}

#[cfg(test)]
mod tests {
    use prost::Message;

    use super::*;

    /// The parts of the compiled descriptors that this test needs.
    #[derive(Clone, PartialEq, Message)]
    struct Set {
        #[prost(message, repeated, tag = "1")]
        file: Vec<File>,
    }

    #[derive(Clone, PartialEq, Message)]
    struct File {
        #[prost(string, tag = "2")]
        package: String,
        #[prost(message, repeated, tag = "6")]
        service: Vec<Service>,
    }

    #[derive(Clone, PartialEq, Message)]
    struct Service {
        #[prost(string, tag = "1")]
        name: String,
        #[prost(message, repeated, tag = "2")]
        method: Vec<Method>,
    }

    #[derive(Clone, PartialEq, Message)]
    struct Method {
        #[prost(string, tag = "1")]
        name: String,
    }

    /// The paths of all calls that a node serves.
    fn served() -> Vec<String> {
        let set = Set::decode(dynamo_wire::FILE_DESCRIPTOR_SET).unwrap();
        let mut paths = Vec::new();
        for file in &set.file {
            for service in &file.service {
                let path = |method: &Method| format!("/{}.{}/{}", file.package, service.name, method.name);
                paths.extend(service.method.iter().map(path));
            }
        }
        paths
    }

    #[test]
    fn every_call_that_there_is_takes_what_it_should_and_an_unknown_one_the_most() {
        let served = served();
        let changing = [
            "/dynamo.v1.Tables/Create",
            "/dynamo.v1.Types/Create",
            "/dynamo.v1.Admin/CreateBucket",
            "/dynamo.v1.Buckets/PlanDeletion",
            "/dynamo.v1.Buckets/BeginDeletion",
            "/dynamo.v1.Buckets/FinishDeletion",
            "/dynamo.v1.RingAdmin/Apply",
            "/dynamo.v1.RingAdmin/Cancel",
            "/dynamo.v1.Losses/Accept",
            "/dynamo.v1.Regions/Order",
            "/dynamo.v1.Regions/Rejoin",
            "/dynamo.v1.DynamoDbAdmin/Call",
            "/dynamo.v1.DynamoDbAdmin/ListAccessKeys",
            "/dynamo.v1.DynamoDbAdmin/CheckPolicy",
            "/dynamo.v1.DynamoDbAdmin/DescribeArchiver",
            "/dynamo.v1.DynamoDbAdmin/Suspend",
        ];
        let writing = [
            "/dynamo.v1.Kv/Put",
            "/dynamo.v1.Kv/Delete",
            "/dynamo.v1.Kv/BatchPut",
            "/dynamo.v1.Tables/Write",
            "/dynamo.v1.Insight/ExplainPut",
            "/dynamo.v1.Insight/ExplainUpdate",
            "/dynamo.v1.Types/Update",
        ];
        let is_served = |path: &&str| served.iter().any(|served| served == path);
        assert!(served.len() > 10 && changing.iter().chain(&writing).all(is_served));
        for path in &served {
            let services =
                [".Gossip/", ".BucketSync/", ".ScanPeer/", ".CompactionTurns/", ".InsightPeer/", ".DoorPeer/"];
            let of_peers = services.iter().any(|service| path.contains(service));
            let expected = match path.as_str() {
                path if of_peers || changing.contains(&path) => Right::Admin,
                path if writing.contains(&path) => Right::Write,
                "/dynamo.v1.Records/ListKeys" => Right::List,
                "/dynamo.v1.Records/DescribeDatasets" | "/dynamo.v1.Records/Scan" => Right::Backup,
                "/dynamo.v1.Records/ReadStream" => Right::Backup,
                "/dynamo.v1.Regions/Replicate" => Right::Restore,
                "/dynamo.v1.Regions/Link" => Right::Link,
                path if path.starts_with("/dynamo.v1.Records/") => Right::Restore,
                _ => Right::Read,
            };
            assert_eq!(intent_of(path).needs.unwrap(), expected, "{path}");
            assert_eq!(intent_of(path).operation == UNKNOWN, of_peers, "{path}");
        }
        for path in ["", "/", "/metrics/", "/dynamo.v1.Kv", "/dynamo.v2.Kv/Get", "/dynamo.v1.Admin/status"] {
            assert_eq!(intent_of(path).needs.unwrap(), Right::Admin, "{path}");
        }
        assert_eq!(intent_of("/metrics").needs.unwrap(), Right::Metrics);
        assert!(OF_DYNAMODB_TABLES.iter().all(|name| is_of_dynamodb_tables(&intent_of(&format!("/dynamo.v1.{name}")))));
    }
}
