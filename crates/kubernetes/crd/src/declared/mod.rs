//! The custom resources `DynamoTable`, `DynamoAccessKey` and `DynamoTrigger`.

mod access_key;
pub mod rules;
mod table;
mod trigger;

pub use access_key::{DynamoAccessKey, DynamoAccessKeySpec, DynamoAccessKeyStatus};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
pub use table::{
    AttributeDefinition, DynamoTable, DynamoTableSpec, DynamoTableStatus, IndexStatus, KeySchemaElement, KeyType,
    OnDemandThroughput, PointInTimeRecovery, Projection, ProjectionType, Replica, SecondaryIndex, StreamSpecification,
    StreamViewType, Tag, TimeToLive,
};
pub use trigger::{DynamoTrigger, DynamoTriggerSpec, DynamoTriggerStatus, Filter, FilterCriteria, StartingPosition};

use crate::status::ConditionExt;
pub use crate::status::readiness::READY;

/// The tag of a table that names its DynamoTable.
pub const TAG_RESOURCE: &str = "dynamo-k8s.io/resource";
/// The finalizer of a DynamoTable with `deletionPolicy: Delete`.
pub const FINALIZER: &str = "dynamo-k8s.io/delete-table";
/// The annotation of a DynamoTable that lets items expire in a cluster that was restored with `disableTtl`. Its value
/// is that cluster's `status.clusterName`, so it releases nothing after a later restore.
pub const ANNOTATION_RESUME_TTL: &str = "dynamo-k8s.io/resume-ttl";
/// The annotation of a DynamoTable that asks for an empty table in place of one that is gone. Its value is that table's
/// `status.tableId`, so it does not cover a later loss.
pub const ANNOTATION_RECREATE: &str = "dynamo-k8s.io/recreate";

/// The condition that a key's last rotation is over.
pub const ROTATED: &str = "Rotated";
/// The condition that nothing holds a trigger's records up.
pub const DELIVERING: &str = "Delivering";
/// The condition that a cluster or a table exchanges its writes with all its other regions.
pub const REPLICATED: &str = "Replicated";

/// Whether a condition reports a problem that does not pass by itself.
pub fn needs_a_person(condition: &Condition) -> bool {
    let transient_reasons = [
        "Updating",
        "Backfilling",
        "Replicating",
        "Loading",
        "Starting",
        "Overlap",
        "GracePeriod",
        "ReplicaGracePeriod",
        "StillDeclared",
    ];
    condition.is_false() && !transient_reasons.contains(&condition.reason.as_str())
}
