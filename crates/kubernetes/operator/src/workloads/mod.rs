//! What the pods share that run `dynamo` beside a cluster: the Jobs of backups, archivers, replicators and triggers.
//! `render::job` says what their objects look like.
//!
//! - `deployment`: keeps and follows a Deployment.
//! - `credentials`: the Secret with which a pod reaches its cluster.
//! - `pods`: finds the pods, and why one does not run.

pub(crate) mod credentials;
pub(crate) mod deployment;
pub(crate) mod pods;

use kube::ResourceExt;

use crate::{caches::Kind, render::job::LABEL_JOB};

/// Whether the operator created this Job or Deployment, and it has lost its owner. Tools that restore objects remove
/// their owners.
pub(crate) fn is_orphan(object: &impl Kind) -> bool {
    object.owner_references().is_empty() && object.labels().get(LABEL_JOB) == object.meta().name.as_ref()
}
