//! What a resource may reach: a cluster of its own namespace, or the part that a cluster elsewhere has granted.
//!
//! The nodes confine a team's keys and roles to the grant by themselves. But the operator changes tables as an
//! administrator, so for those these checks are the only ones.

use std::sync::Arc;

use dynamo_admission::covers_folder;
use dynamo_crd::{
    DynamoCluster,
    declared::{Declared, Grant, Rights},
};
use dynamo_dynamodb_server::DEFAULT_ACCOUNT;
use kube::ResourceExt;

use crate::{
    caches::Kind,
    context::Context,
    dependent::{cluster_of, reported_error},
    status::ReportedError,
};

/// A resource's cluster.
pub(super) struct Reach {
    pub cluster: Arc<DynamoCluster>,
    /// `None` in the cluster's own namespace, which may do everything.
    pub grant: Option<Grant>,
}

/// The grants of a cluster. One for its own namespace means nothing.
pub(super) fn grants_of(cluster: &DynamoCluster) -> impl Iterator<Item = &Grant> {
    let all = cluster.spec.dynamodb.iter().flat_map(|api| &api.grants);
    all.filter(|grant| Some(&grant.namespace) != cluster.metadata.namespace.as_ref())
}

pub(super) fn account_of(cluster: &DynamoCluster) -> &str {
    cluster.spec.dynamodb.as_ref().and_then(|api| api.account.as_deref()).unwrap_or(DEFAULT_ACCOUNT)
}

pub(super) fn beyond(message: String) -> ReportedError {
    reported_error("BeyondGrant", message)
}

impl Reach {
    /// A namespace without a grant does not learn whether the cluster exists.
    pub fn of(context: &Context, resource: &(impl Declared + Kind)) -> Result<Reach, ReportedError> {
        let (namespace, name) = resource.cluster_id();
        if !resource.is_guest() {
            return Ok(Reach { cluster: cluster_of(context, resource, &name)?, grant: None });
        }
        let own = resource.namespace().unwrap_or_default();
        let cluster = context.caches.clusters.get(&namespace, &name);
        let granted = cluster.filter(|cluster| cluster.metadata.deletion_timestamp.is_none()).and_then(|cluster| {
            let grant = grants_of(&cluster).find(|grant| grant.namespace == own)?.clone();
            Some(Reach { cluster, grant: Some(grant) })
        });
        granted.ok_or_else(|| {
            let message = format!(
                "no DynamoCluster {name} in namespace {namespace} has a grant for {own}, so this resource has no \
                 effect: ask the cluster's owner for an entry in its spec.dynamodb.grants"
            );
            reported_error("NotGranted", message)
        })
    }

    /// The same for a resource that is about one table.
    pub fn of_table(context: &Context, resource: &(impl Declared + Kind), table: &str) -> Result<Reach, ReportedError> {
        let reach = Reach::of(context, resource)?;
        reach.check_table(table).map(|()| reach)
    }

    /// A name with a trailing `*` passes if it matches some table of the grant.
    fn check_table(&self, name: &str) -> Result<(), ReportedError> {
        let Some(Grant { prefix, .. }) = &self.grant else { return Ok(()) };
        if name.starts_with(prefix) || name.strip_suffix('*').is_some_and(|start| prefix.starts_with(start)) {
            return Ok(());
        }
        Err(beyond(format!("this namespace has only the tables that begin with {prefix}, and not {name}")))
    }

    /// Checks the lists of a key or a role.
    pub fn check_rights(&self, rights: &Rights) -> Result<(), ReportedError> {
        let Some(grant) = &self.grant else { return Ok(()) };
        rights.read.iter().chain(&rights.write).chain(&rights.manage).try_for_each(|name| self.check_table(name))?;
        for (field, wanted, granted) in
            [("exportTo", &rights.export_to, &grant.export_to), ("importFrom", &rights.import_from, &grant.import_from)]
        {
            if let Some(folder) = wanted.iter().find(|folder| !covers_folder(granted, folder)) {
                return Err(beyond(format!("{folder} is not within the {field} of this namespace's grant")));
            }
        }
        Ok(())
    }
}
