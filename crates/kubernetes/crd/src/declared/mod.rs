//! The custom resources `DynamoTable`, `DynamoAccessKey`, `DynamoRole` and `DynamoTrigger`.

mod access_key;
mod rights;
mod role;
pub mod rules;
mod table;
mod trigger;

pub use access_key::{DynamoAccessKey, DynamoAccessKeySpec, DynamoAccessKeyStatus};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::{Resource, ResourceExt};
pub use rights::{Grant, Rights};
pub use role::{DynamoRole, DynamoRoleSpec, DynamoRoleStatus};
pub use table::{
    AttributeDefinition, DynamoTable, DynamoTableSpec, DynamoTableStatus, IndexStatus, KeySchemaElement, KeyType,
    OnDemandThroughput, PointInTimeRecovery, Projection, ProjectionType, Replica, SecondaryIndex, StreamSpecification,
    StreamViewType, Tag, TimeToLive,
};
pub use trigger::{DynamoTrigger, DynamoTriggerSpec, DynamoTriggerStatus, Filter, FilterCriteria, StartingPosition};

use crate::status::ConditionExt;
pub use crate::status::readiness::READY;

const NAMESPACE: &str = "^[a-z0-9]([-a-z0-9]*[a-z0-9])?$";
const OBJECT_NAME: &str = r"^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$";
const MOUNT_PATH: &str = "^(/[A-Za-z0-9_.-]+)+$";
const POLICY_BYTES_MAX: u32 = 20 << 10;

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

/// The condition that the last rotation of an access key, or of the key that seals sessions, is over.
pub const ROTATED: &str = "Rotated";
/// The condition that nothing holds a trigger's records up.
pub const DELIVERING: &str = "Delivering";
/// The condition that a cluster or a table exchanges its writes with all its other regions.
pub const REPLICATED: &str = "Replicated";

/// What the four kinds share. Each names a cluster, which may be in another namespace.
pub trait Declared: Resource<DynamicType = ()> + Sized {
    /// The namespace and the name of its cluster.
    fn cluster_id(&self) -> (String, String);

    /// The conditions in its status. There are none before the operator has written one.
    fn conditions(&self) -> &[Condition];

    /// Whether its cluster is in another namespace, so that it needs a grant.
    fn is_guest(&self) -> bool {
        self.meta().namespace.as_ref().is_some_and(|own| *own != self.cluster_id().0)
    }

    /// What its cluster calls a resource of its namespace: a guest's name begins with that namespace.
    fn qualified(&self, name: &str) -> String {
        if self.is_guest() { format!("{}/{name}", self.namespace().unwrap_or_default()) } else { name.to_owned() }
    }

    /// What its cluster calls it.
    fn qualified_name(&self) -> String {
        self.qualified(&self.name_any())
    }
}

macro_rules! declared {
    ($($kind:ty),*) => {$(
        impl Declared for $kind {
            fn cluster_id(&self) -> (String, String) {
                let namespace = self.spec.cluster_namespace.clone().or_else(|| self.namespace());
                (namespace.unwrap_or_default(), self.spec.cluster.clone())
            }

            fn conditions(&self) -> &[Condition] {
                self.status.as_ref().map_or(&[], |status| &status.conditions)
            }
        }
    )*};
}

declared!(DynamoTable, DynamoAccessKey, DynamoRole, DynamoTrigger);

fn default_mount_path() -> String {
    "/etc/dynamo".to_owned()
}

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
