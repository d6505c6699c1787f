//! The cluster as a region of global tables.

use kube::KubeSchema;
use serde::{Deserialize, Serialize};

use crate::{backup::JobSettings, rules};

/// A region's name.
pub(crate) const NAME: &str = "^[a-z0-9]([-a-z0-9]*[a-z0-9])?$";

/// The cluster's name as a region, and its links to the other regions.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = rules::REGIONS_DIFFER)]
pub struct Region {
    /// The region's name, such as eu-west-1: up to 32 characters a-z, 0-9 and -. It cannot change while a table has
    /// other regions.
    #[schemars(length(max = 32), regex(pattern = NAME))]
    pub name: String,
    /// The other regions, up to four. Each of them needs a link back. Changing them restarts the replicator, and no
    /// node.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 4))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["name".into()]))]
    pub links: Vec<RegionLink>,
    /// The settings of the replicator's pod. It has the role `restore`, and timeoutSeconds has no effect.
    #[serde(default)]
    pub replicator: JobSettings,
    /// Whether a second replicator stands by, on another machine if there is one. Default true.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub standby: Option<bool>,
}

/// The way to another region.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = rules::LINK_IS_SECURED)]
pub struct RegionLink {
    /// That cluster's region.name.
    #[schemars(length(max = 32), regex(pattern = NAME))]
    pub name: String,
    /// The clients' port of that cluster, as host:port. Several are separated by commas. The host has to be among its
    /// tls.extraNames, unless the Secret has a `server-name`.
    #[schemars(length(max = 1024), regex(pattern = r"^[^\s,/]+:[0-9]+(,[^\s,/]+:[0-9]+)*$"))]
    pub endpoint: String,
    /// The Secret in this namespace with that cluster's `ca.crt`, and with a `tls.crt` and `tls.key` or a `token` of
    /// the role `link`. The replicator loads changes without a restart.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253), regex(pattern = "^[a-z0-9][-a-z0-9.]*$"))]
    pub secret_name: Option<String>,
    /// Whether that cluster has tls.mode `Plaintext`. The items then travel unencrypted.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub plaintext: bool,
}
