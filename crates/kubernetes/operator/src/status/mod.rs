//! The status of a cluster, which is what people see. It is made from what was observed and what the planner says.
//!
//! The status is coarse, so that a settled cluster is never written to. Numbers that change all the time are metrics
//! instead. The status is written only if it differs from the present one.
//!
//! - `nodes`: each node.
//! - `steps`: the plan.
//! - `conditions`: the planner's conditions, with the operator's own problems and the transition times.
//! - `ready`: their sum, for tools such as helm.
//! - `certificates`: how far a rotation is.
//! - `pod_problems`: why pods do not start.
//! - `refused_pods`: why pods do not exist.
//!
//! # Adding a condition
//!
//! - **If it follows from the observed state and the plan,** like `Available` and `DataSafe`:
//!   1. Add its type to `ConditionKind` and to `ConditionKind::ALL`, in `crd/src/status/condition.rs`.
//!   2. Add a field to `ClusterConditions` in `operator-planner/src/status.rs`. The compiler then asks for its value,
//!      also in hibernation, for its kind in `planned_conditions`, and whether `controller::is_healthy` needs it. It
//!      now reaches the status and the gauge `dynamo_cluster_condition`.
//!   3. Describe it at the field `conditions` in `crd/src/status/mod.rs`, and run `cargo run -p xtask -- generate`.
//!   4. For events, add a row to `TRANSITIONS` in `events.rs`.
//!   5. `kubectl dynamo status` takes `False` for a problem, unless `is_bad` in `kubectl/src/show.rs` says otherwise.
//!      If the end-to-end tests should wait for it, add it to `is_settled` in `e2e/lib/operator.sh`.
//! - **If it needs other requests, or only some clusters have it,** like `Replicated`: write a module like
//!   `replicated.rs`, and add its condition to the optional ones in `report::reconciled`.
//! - **If it is only another reason for `Degraded`:** add a [`ReportedError`] to the errors in `report::reconciled`.
//! - **If it belongs to a backup, a table, a key or a trigger:** their modules in `backups` and `declared` build their
//!   conditions with `dependent::Conditions`.
//!
//! `ready` says which conditions count for `Ready`. Describe each new type and reason in docs/reference/CONDITIONS.md.

mod certificates;
mod conditions;
mod nodes;
pub mod pod_problems;
mod ready;
pub mod refused_pods;
mod steps;

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use dynamo_crd::{
    DynamoCluster, DynamoClusterStatus, GROUP, VERSION, names,
    status::{ConditionKind, DiskState, PossibleLoss, RingChange, RingStatus, ZoneStatus, readiness::STALLED},
};
use dynamo_operator_planner::{LossView, Observed, Plan, PodId, Wanted, quantity};
use k8s_openapi::{
    apimachinery::pkg::apis::meta::v1::{Condition, Time},
    jiff::Timestamp,
};
use kube::{
    Api, ResourceExt,
    api::{Patch, PatchParams},
};
use serde_json::json;

use crate::{act::ActError, render::PlacedZone};
pub use conditions::STARTING;
pub(crate) use conditions::planned_conditions;
pub use ready::sum_up;

/// The reason and the summary of a cluster about which there is nothing to say.
pub(crate) const SETTLED: &str = "settled";
// The limits of the resource's schema, in characters.
pub(crate) const SUMMARY_MAX: usize = 256;
const NAME_MAX: usize = 64;
const MESSAGE_MAX: usize = 1024;
const WAIT_MAX: usize = 512;
/// How many causes are listed for a blocked ring change.
const WAITS_MAX: usize = 8;

/// What the status says of a node that the planner does not need.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct NodeFacts {
    /// Its id in the ring.
    pub id: Option<String>,
    /// Whether some nodes reach it and others do not.
    pub suspect: bool,
    /// The number of partitions that it owns.
    pub tokens: u32,
    /// The state of its disk, by its own account.
    pub disk: DiskState,
    /// How full its volume is.
    pub disk_used_percent: Option<u32>,
    /// The image that its pod runs.
    pub image: Option<String>,
    /// When its certificate expires, in seconds.
    pub certificate_until_s: Option<u64>,
}

/// How far the ring change that is under way has come.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct ChangeFacts {
    /// The number of its steps.
    pub steps: u32,
    /// The number of steps that are done.
    pub steps_done: u32,
}

/// A problem that the planner knows nothing of. Examples are a missing right, an object that belongs to something
/// else, and a bucket with other settings.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReportedError {
    /// The reason, in one CamelCase word.
    pub reason: String,
    /// What happened and what to do.
    pub message: String,
}

impl From<&ActError> for ReportedError {
    fn from(error: &ActError) -> ReportedError {
        ReportedError { reason: error.reason().to_owned(), message: error.to_string() }
    }
}

/// What the status is made from.
#[derive(Debug, Clone, Copy)]
pub struct StatusInputs<'a> {
    /// The resource, with its present status.
    pub cluster: &'a DynamoCluster,
    /// The name of this operator's installation.
    pub operator: &'a str,
    /// The nodes' name for their cluster. `None`: it is not founded yet.
    pub cluster_name: Option<&'a str>,
    /// What the resource asks for.
    pub wanted: &'a Wanted,
    /// What was observed.
    pub observed: &'a Observed,
    /// What the planner has made of `wanted` and `observed`.
    pub plan: &'a Plan,
    /// The zones, each with where its pods run.
    pub zones: &'a [PlacedZone],
    /// Facts about each node.
    pub nodes: &'a BTreeMap<PodId, NodeFacts>,
    /// Facts about the ring change that is under way.
    pub change: Option<&'a ChangeFacts>,
    /// Problems that the planner knows nothing of.
    pub errors: &'a [ReportedError],
    /// What hinders pods.
    pub pod_problems: &'a [ReportedError],
    /// The buckets of the spec that exist. `None`: no node was asked.
    pub buckets: Option<&'a BTreeSet<String>>,
    /// The smallest size of the volumes in use. `None`: there are none yet.
    pub volume_bytes: Option<u64>,
    /// The wall clock, in seconds.
    pub wall_s: u64,
}

/// The status that the resource should have.
pub fn status(inputs: &StatusInputs<'_>) -> DynamoClusterStatus {
    let before = inputs.cluster.status.clone().unwrap_or_default();
    let conditions = conditions::conditions(inputs, &before.conditions);
    let nodes = nodes::nodes(inputs);
    let image = nodes::common_image(&nodes).or(before.image.clone());
    let name = inputs.cluster.name_any();
    let Summary { reason, sentence } = summary(inputs, &conditions);
    let buckets = inputs.buckets.map(|found| found.iter().cloned().collect());
    DynamoClusterStatus {
        observed_generation: inputs.cluster.metadata.generation,
        reason: Some(cut(&reason, NAME_MAX)),
        summary: cut(&sentence, SUMMARY_MAX),
        conditions,
        replicas: number(inputs.observed.pods.len()),
        ready_replicas: number(nodes::serving(&nodes)),
        selector: names::selector_text(&name),
        version: image.as_deref().and_then(tag_of).or(before.version.clone()),
        image,
        template: Some(inputs.wanted.template.clone()),
        cluster_name: inputs.cluster_name.map(str::to_owned).or(before.cluster_name.clone()),
        balance: nodes::balance(inputs),
        operator: Some(inputs.operator.to_owned()),
        volume_size: inputs.volume_bytes.map(quantity),
        // While no node answers, the status keeps what was known of the ring.
        ring: ring(inputs).or(before.ring.clone()),
        possible_loss: inputs.observed.ring.as_ref().map_or(before.possible_loss, |ring| ring.loss.as_ref().map(loss)),
        zones: zones(inputs, &nodes),
        // An empty plan would be applied as null if there were steps before, and the API server refuses that.
        plan: Some(steps::plan(inputs)).filter(|plan| !plan.steps.is_empty()),
        tls: certificates::tls(inputs),
        buckets: buckets.unwrap_or(before.buckets),
        access: Some(inputs.cluster.access()),
        // The caller fills these two in.
        restore: None,
        region: None,
        nodes,
    }
}

/// The status if the cluster could not be observed: what was known before, and why nothing newer is.
pub fn failed(cluster: &DynamoCluster, operator: &str, error: &ReportedError, wall_s: u64) -> DynamoClusterStatus {
    let mut status = cluster.status.clone().unwrap_or_default();
    status.operator = Some(operator.to_owned());
    status.reason = Some(cut(&error.reason, NAME_MAX));
    status.summary = cut(&error.message, SUMMARY_MAX);
    status.selector = names::selector_text(&cluster.name_any());
    conditions::degrade(cluster, &mut status.conditions, error, wall_s);
    sum_up(cluster, &mut status, None, wall_s);
    // Tools heed `Stalled` only for the present generation. Before that, scripts must not take the rest for new.
    if status.conditions.iter().any(|condition| condition.type_ == STALLED) {
        status.observed_generation = cluster.metadata.generation;
    }
    status
}

/// Writes the status if it differs from the present one. Returns whether it did.
///
/// # Errors
/// The API server refuses.
pub async fn patch(
    client: &kube::Client,
    cluster: &DynamoCluster,
    status: &DynamoClusterStatus,
) -> Result<bool, kube::Error> {
    if cluster.status.as_ref() == Some(status) {
        return Ok(false);
    }
    let clusters: Api<DynamoCluster> = Api::namespaced(client.clone(), &cluster.namespace().unwrap_or_default());
    let name = cluster.name_any();
    let document = json!({
        "apiVersion": format!("{GROUP}/{VERSION}"),
        "kind": "DynamoCluster",
        // The uid makes sure that this is still the same resource.
        "metadata": { "name": name, "uid": cluster.uid() },
        "status": status,
    });
    let params = PatchParams::apply(names::FIELD_MANAGER).force();
    clusters.patch_status(&name, &params, &Patch::Apply(document)).await?;
    Ok(true)
}

/// A time of the wall clock in Kubernetes' format.
pub(crate) fn time(wall_s: u64) -> Time {
    let second = i64::try_from(wall_s).unwrap_or(i64::MAX);
    Time(Timestamp::from_second(second).unwrap_or(Timestamp::MAX))
}

fn number(count: usize) -> u32 {
    u32::try_from(count).unwrap_or(u32::MAX)
}

/// Shortens a text to at most so many characters. The resource's schema refuses longer ones.
pub(crate) fn cut(text: &str, characters: usize) -> String {
    if text.chars().count() <= characters {
        return text.to_owned();
    }
    let shortened: String = text.chars().take(characters - 1).collect();
    format!("{shortened}…")
}

/// The tag of an image.
pub(crate) fn tag_of(image: &str) -> Option<String> {
    let last = image.rsplit('/').next()?;
    let (name, _) = last.split_once('@').unwrap_or((last, ""));
    name.split_once(':').map(|(_, tag)| tag.to_owned())
}

/// The most important thing about the cluster.
struct Summary {
    reason: String,
    sentence: String,
}

impl Summary {
    fn new(reason: impl Into<String>, sentence: impl Into<String>) -> Summary {
        Summary { reason: reason.into(), sentence: sentence.into() }
    }
}

/// What needs a person comes first, then what waits, and then what is under way.
fn summary(inputs: &StatusInputs<'_>, conditions: &[Condition]) -> Summary {
    let waits = &inputs.plan.waits;
    if let Some(error) = inputs.errors.first() {
        return Summary::new(&error.reason, &error.message);
    }
    if let Some(why) = waits.iter().find(|why| why.wants_a_person()) {
        return Summary::new(why.name(), why.to_string());
    }
    if let Some(problem) = inputs.pod_problems.first() {
        return Summary::new(&problem.reason, &problem.message);
    }
    if conditions.iter().any(|condition| condition.reason == STARTING) {
        return Summary::new(STARTING, "waiting for the first nodes to start");
    }
    if let Some(why) = waits.iter().find(|why| !why.is_notice()) {
        return Summary::new(why.name(), why.to_string());
    }
    if let Some(slot) = &inputs.observed.slot.current {
        return Summary::new("InTurn", slot.work.in_words());
    }
    if let Some(change) = inputs.observed.ring.as_ref().and_then(|ring| ring.change.as_ref()) {
        return Summary::new("RingChanges", change.in_words());
    }
    match unsettled(conditions) {
        Some(condition) => Summary::new(&condition.reason, &condition.message),
        None => Summary::new(SETTLED, SETTLED),
    }
}

/// The most important condition that is not as it should be: no quorum first, then nodes that do not serve, then work
/// under way.
fn unsettled(conditions: &[Condition]) -> Option<&Condition> {
    let bad_states =
        [(ConditionKind::Available, "False"), (ConditionKind::Degraded, "True"), (ConditionKind::Progressing, "True")];
    bad_states.iter().find_map(|(kind, status)| {
        conditions.iter().find(|condition| condition.type_ == kind.as_str() && condition.status == *status)
    })
}

fn ring(inputs: &StatusInputs<'_>) -> Option<RingStatus> {
    let ring = inputs.observed.ring.as_ref()?;
    let change = ring.change.as_ref().map(|change| {
        let facts = inputs.change.cloned().unwrap_or_default();
        RingChange {
            what: cut(&change.in_words(), MESSAGE_MAX),
            cancelled: change.cancelled,
            steps: facts.steps,
            steps_done: coarse(facts.steps_done, facts.steps),
            waits_for: change.blocked_by.iter().take(WAITS_MAX).map(|why| cut(why, WAIT_MAX)).collect(),
        }
    });
    Some(RingStatus { epoch: ring.epoch, members: number(ring.members.len()), change })
}

fn loss(LossView { id, summary, noticed_s, partitions }: &LossView) -> PossibleLoss {
    PossibleLoss {
        id: cut(id, NAME_MAX),
        noticed_at: time(*noticed_s),
        partitions: *partitions,
        message: cut(summary, MESSAGE_MAX),
    }
}

/// Rounds down to tenths, so that a ring change leads to some writes and not one for each partition. The end is
/// always exact.
fn coarse(done: u32, total: u32) -> u32 {
    let step = total.div_ceil(10).max(1);
    if done >= total { total } else { done / step * step }
}

fn zones(inputs: &StatusInputs<'_>, nodes: &[dynamo_crd::status::NodeStatus]) -> Vec<ZoneStatus> {
    let counts = inputs.cluster.spec.nodes_by_zone(inputs.zones.len().max(1));
    let zone = |(placed, replicas): (&PlacedZone, u32)| ZoneStatus {
        name: placed.name.clone(),
        node_label_value: placed.label_value.clone().unwrap_or_default(),
        replicas,
        ready_replicas: number(nodes::serving(nodes.iter().filter(|node| node.zone == placed.name))),
    };
    inputs.zones.iter().zip(counts).map(zone).collect()
}
