//! The custom resource `DynamoCluster` (`dynamo-k8s.io/v1alpha1`).
//!
//! [`DynamoClusterSpec`] is the desired state, and [`DynamoClusterStatus`] the observed one. Write the comments of
//! their fields for users: `kubectl explain dynamocluster` shows them. [`rules`] has the validation rules, and
//! [`definition()`] returns the custom resource definition. [`names`] names the objects of a cluster, and [`quantity`]
//! parses sizes. [`backup`] has the resources for backups, and [`declared`] those for tables, keys and roles.
//!
//! This crate has no Kubernetes client. The operator and the kubectl plugin bring their own.

#![forbid(unsafe_code)]

mod access;
pub mod backup;
mod buckets;
mod clients;
mod cluster;
pub mod declared;
mod definition;
mod dynamodb;
mod maintenance;
pub mod names;
mod pods;
pub mod quantity;
mod region;
mod replication;
pub mod rules;
pub mod status;
mod storage;
mod tls;
mod zones;

pub use access::Access;
pub use backup::{DynamoBackup, DynamoBackupSchedule};
pub use buckets::{Bucket, BucketMode, BucketSettings};
pub use clients::{Clients, ServiceType};
pub use cluster::{Durability, DynamoCluster, DynamoClusterSpec, Slo};
pub use declared::{DynamoAccessKey, DynamoRole, DynamoTable, DynamoTrigger};
pub use definition::{backup_definitions, declared_definitions, definition, definition_yaml_value, sorted};
pub use dynamodb::{DynamoDb, DynamoDbService, TableLimits};
pub use maintenance::{Maintenance, Replacement};
pub use pods::PodOverrides;
pub use region::{Region, RegionLink};
pub use replication::Replication;
pub use status::DynamoClusterStatus;
pub use storage::{Reclaim, ReclaimPolicy, Storage, ZoneStorage};
pub use tls::{ClientAuth, ClientRole, Tls, TlsClient, TlsMode};
pub use zones::Zone;

/// The API group.
pub const GROUP: &str = "dynamo-k8s.io";
/// The version of it that is served and stored.
pub const VERSION: &str = "v1alpha1";
