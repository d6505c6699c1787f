//! Builds conditions, and writes the status of backups and schedules.

use dynamo_crd::{backup::Summary, names};
use k8s_openapi::{NamespaceResourceScope, apimachinery::pkg::apis::meta::v1::Condition};
use kube::{
    Resource, ResourceExt,
    api::{Patch, PatchParams},
};
use serde::Serialize;
use serde_json::json;

use super::{api, unless_stale};
use crate::{
    caches::Kind,
    context::Context,
    status::{Trouble, cut, time},
};

/// Builds the conditions of one object. A condition keeps its transition time while its status stays.
pub(super) struct Conditions<'a> {
    pub before: &'a [Condition],
    pub generation: Option<i64>,
    pub now_s: u64,
}

impl Conditions<'_> {
    /// A condition. `holds` is `None` if that is not known yet.
    pub fn make(&self, kind: &str, holds: Option<bool>, reason: &str, message: &str) -> Condition {
        let status = holds.map_or("Unknown", |holds| if holds { "True" } else { "False" });
        let former = find(self.before, kind).filter(|former| former.status == status);
        Condition {
            type_: kind.to_owned(),
            status: status.to_owned(),
            reason: reason.to_owned(),
            message: cut(message, 2048),
            observed_generation: self.generation,
            last_transition_time: former.map_or_else(|| time(self.now_s), |former| former.last_transition_time.clone()),
        }
    }

    /// A condition that does not hold because of this problem.
    pub fn failing(&self, kind: &str, why: &Trouble) -> Condition {
        self.make(kind, Some(false), &why.reason, &why.message)
    }

    /// Whether the condition's reason has changed, so that it deserves an event.
    pub fn is_news(&self, condition: &Condition) -> bool {
        find(self.before, &condition.type_).is_none_or(|former| former.reason != condition.reason)
    }
}

pub(super) fn find<'a>(conditions: &'a [Condition], kind: &str) -> Option<&'a Condition> {
    conditions.iter().find(|condition| condition.type_ == kind)
}

/// A sentence such as "backup ID is complete (keys: 5)".
pub(super) fn sentence(summary: &Summary, happened: &str) -> String {
    let backup = summary.id.as_ref().map_or_else(|| "the backup".to_owned(), |id| format!("backup {id}"));
    let backup = summary.time.as_ref().map_or(backup, |time| format!("the state of {}", time.0));
    let keys = summary.keys.map(|keys| format!(" (keys: {keys})")).unwrap_or_default();
    let warning = summary.warning.as_ref().map(|warning| format!("; warning: {warning}")).unwrap_or_default();
    format!("{backup} {happened}{keys}{warning}")
}

/// Writes a status, unless the object has changed since it was read. So an old cache can't take a result back. Returns
/// whether it was written.
pub(super) async fn write<K>(context: &Context, object: &K, status: &(impl Serialize + Sync)) -> Result<bool, Trouble>
where
    K: Kind + Resource<Scope = NamespaceResourceScope>,
{
    let name = object.name_any();
    let patch = Patch::Apply(json!({
        "apiVersion": K::api_version(&()),
        "kind": K::kind(&()),
        "metadata": {"name": name, "resourceVersion": object.resource_version()},
        "status": status,
    }));
    let params = PatchParams::apply(names::FIELD_MANAGER).force();
    Ok(unless_stale(api::<K>(context, object).patch_status(&name, &params, &patch).await)?.is_some())
}
