//! The decisions about a DynamoTable: which resource manages a table, and which call brings it closer to the spec.
//!
//! A tag on the table names its resource, so the operator remembers nothing. It makes one call, reads the table
//! again, and decides again.
//!
//! *Invariants:*
//! - Only the resource that the tag names changes or deletes a table.
//! - A table is deleted only while its resource is being deleted with the policy `Delete`, and no other resource
//!   has declared it for [`GRACE_S`].
//! - A region's copy is deleted only while the table is not protected, and its spec has been so for [`GRACE_S`].
//! - Another resource takes over from one that is being deleted, as if it adopted the table.
//! - A table that is gone is created again only on request. An empty one would hide the loss, and hinder a restore.
//! - Adopting a table removes nothing from it.
//! - A table with other regions is created only if none of them has it. One that they have brought back is adopted.
//! - A split table gets no other region. That would spread its outdated items.
//! - Items that a restore has rescued from their TTL stay until a user releases them.

use std::{collections::BTreeMap, fmt};

use dynamo_dynamodb_client::{
    definition::{Changed, Definition, Diff, Index, Setting, Throughput, diff},
    types::table_status::{ACTIVE, DELETING},
};

use crate::names::listed;

/// How long a table outlives the deletion of its resource. Tools that rename a resource may delete the old one first.
pub const GRACE_S: u64 = 120;

/// A DynamoTable.
#[derive(Debug, Clone)]
pub struct Declared {
    /// The resource's name. That of a resource in a granted namespace is `NAMESPACE/NAME`.
    pub name: String,
    /// The names of all resources for this table, the oldest first. This one is among them.
    pub claimants: Vec<String>,
    /// Those of them that are being deleted.
    pub leaving: Vec<String>,
    /// For how many seconds this operator has seen the resource, the claimants and the cluster as they are.
    pub unchanged_s: u64,
    /// Whether it may take over a table.
    pub adopts: bool,
    /// Whether it is being deleted, and [`Finalizer::Keep`] holds it until its table is deleted.
    pub is_deleted: bool,
    /// Set while the table may have items that were rescued from their TTL: the annotation that releases them.
    pub ttl_held_until: Option<String>,
    /// Set if the resource has had a table: the annotation that asks for an empty one in its place.
    pub creation_held_until: Option<String>,
    /// Those of its other regions that have never told the cluster their tables.
    pub unheard: Vec<String>,
    /// The table that it asks for.
    pub wanted: Definition,
}

impl Declared {
    fn name_for_kubectl(&self) -> String {
        self.name.split_once('/').map_or(self.name.clone(), |(namespace, name)| format!("-n {namespace} {name}"))
    }
}

/// A table that exists.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Found {
    /// What it is like. Its tags are without those of the operator and of copies.
    pub definition: Definition,
    /// The resource that its tag names.
    pub owner: Option<String>,
    /// Its `TableStatus`.
    pub status: String,
    /// The global indexes that do not serve yet.
    pub filling: Vec<String>,
    /// The other regions that are being added or removed.
    pub moving: Vec<String>,
    /// Those of them that are being removed.
    pub leaving: Vec<String>,
    /// The regions that could not be added.
    pub failed: Vec<String>,
    /// Why a region could not be added.
    pub failure: Option<String>,
    /// Why it is split from its other regions, and the ways out.
    pub split: Option<String>,
}

/// One call to the cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
#[allow(missing_docs, reason = "the sentence of each stands below")]
pub enum Change {
    Create,
    Adopt,
    Delete,
    SetDeletionProtection(bool),
    Untag(Vec<String>),
    Tag(BTreeMap<String, String>),
    Limit(Throughput),
    EndTtl(String),
    StartTtl(String),
    EndStream,
    StartStream(String),
    RemoveIndex(String),
    AddIndex(String),
    SetRecovery(Option<u64>),
    SetPolicy(Option<String>),
    RemoveReplica(String),
    AddReplica(String),
}

/// Why a table is not as its spec says.
///
/// A variant's name is the condition's reason. If it passes by itself, list it in the crate `crd`'s `needs_a_person`.
#[derive(Debug, Clone, PartialEq, Eq)]
#[allow(missing_docs, reason = "the sentence of each stands below")]
pub enum Hold {
    Conflict { other: String },
    TableExists,
    TableMissing { resource: String, annotation: String },
    KeysDiffer,
    WouldRemove(Vec<Change>),
    TtlHeld { resource: String, annotation: String },
    DeletionProtected,
    GracePeriod,
    ReplicaProtected { regions: Vec<String> },
    ReplicaGracePeriod { regions: Vec<String> },
    StillDeclared { other: String },
    Updating { status: String },
    Backfilling { indexes: Vec<String> },
    LinkMissing { regions: Vec<String> },
    Replicating { regions: Vec<String> },
    ReplicaFailed { why: String },
    Split { why: String },
}

/// What to do about a table.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Next {
    /// Make this call.
    Make(Change),
    /// Report this, and reconcile again later.
    Wait(Hold),
    /// Nothing: the table is as its spec says.
    Ready,
    /// Remove the finalizer: the table is deleted, or belongs to another resource.
    Release,
}

/// What to do about a resource's finalizer, before the cluster is asked.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Finalizer {
    /// Add it.
    Add,
    /// Remove it. The table stays.
    Remove,
    /// Leave it as it is, and go on with [`next`].
    Keep,
    /// Leave the resource alone: it is being deleted, and its table stays.
    Ignore,
}

/// A resource has the finalizer only while its policy `deletes` the table, and never waits for a cluster that is gone.
pub fn finalizer(has_it: bool, deletes: bool, is_deleted: bool, cluster_is_gone: bool) -> Finalizer {
    match (has_it, is_deleted) {
        (false, true) => Finalizer::Ignore,
        (false, false) if deletes => Finalizer::Add,
        (true, _) if !deletes || (is_deleted && cluster_is_gone) => Finalizer::Remove,
        _ => Finalizer::Keep,
    }
}

/// The next step for a table. `found` is `None` if it does not exist.
pub fn next(declared: &Declared, found: Option<&Found>) -> Next {
    if declared.is_deleted {
        return next_for_deleted(declared, found);
    }
    let owner = found.and_then(|found| found.owner.as_ref());
    if let Some(other) = manager(declared, owner).filter(|manager| **manager != declared.name) {
        return Next::Wait(Hold::Conflict { other: other.clone() });
    }
    let Some(found) = found else { return next_for_missing(declared) };

    if found.status != ACTIVE {
        return Next::Wait(split_hold(found).unwrap_or(Hold::Updating { status: found.status.clone() }));
    }
    let is_own = owner == Some(&declared.name);
    if !is_own && !may_adopt(declared, found) {
        return Next::Wait(split_hold(found).unwrap_or(Hold::TableExists));
    }

    let mut wanted = declared.wanted.clone();
    // An adopted table keeps the settings that no spec can state.
    wanted.inherit(&found.definition, &Setting::NOT_IN_DYNAMO_TABLE);
    let diff = diff(&found.definition, &wanted);
    if diff.key.is_some() || diff.changes_local_indexes() {
        return Next::Wait(Hold::KeysDiffer);
    }
    let mut changes = changes(diff);
    if is_own {
        return next_for_own(declared, found, changes);
    }
    changes.retain(|change| change.removes_from(&found.definition));
    if changes.is_empty() { Next::Make(Change::Adopt) } else { Next::Wait(Hold::WouldRemove(changes)) }
}

/// For a resource that is being deleted with the policy `Delete`.
fn next_for_deleted(declared: &Declared, found: Option<&Found>) -> Next {
    let is_left = |found: &&Found| found.owner.as_ref() == Some(&declared.name) && found.status != DELETING;
    let Some(found) = found.filter(is_left) else { return Next::Release };
    if let Some(other) = declared.claimants.iter().find(|name| **name != declared.name) {
        // This is how a resource that was renamed in Git looks.
        Next::Wait(Hold::StillDeclared { other: other.clone() })
    } else if declared.wanted.deletion_protection_enabled {
        Next::Wait(Hold::DeletionProtected)
    } else if declared.unchanged_s < GRACE_S {
        Next::Wait(Hold::GracePeriod)
    } else if found.definition.deletion_protection_enabled {
        Next::Make(Change::SetDeletionProtection(false))
    } else {
        Next::Make(Change::Delete)
    }
}

/// Of the resources that stay, the one that the tag names manages the table. If there is none, the oldest does.
fn manager<'a>(declared: &'a Declared, owner: Option<&String>) -> Option<&'a String> {
    let mut staying = declared.claimants.iter().filter(|name| !declared.leaving.contains(name));
    staying.clone().find(|name| owner == Some(name)).or_else(|| staying.next())
}

fn next_for_missing(declared: &Declared) -> Next {
    // A cluster that was built again gets the table from its other regions. An empty one would be in their way.
    if !declared.unheard.is_empty() {
        return Next::Wait(Hold::LinkMissing { regions: declared.unheard.clone() });
    }
    match declared.creation_held_until.clone() {
        Some(annotation) => Next::Wait(Hold::TableMissing { resource: declared.name_for_kubectl(), annotation }),
        None => Next::Make(Change::Create),
    }
}

fn may_adopt(declared: &Declared, found: &Found) -> bool {
    let inherits = found.owner.as_ref().is_some_and(|owner| declared.leaving.contains(owner));
    // A table that its other regions have brought back has no tag.
    let has_come_back = found.owner.is_none() && is_global(&declared.wanted) && is_global(&found.definition);
    declared.adopts || inherits || has_come_back
}

/// Makes the first change that nothing holds up. Without one, it reports the most urgent hold.
fn next_for_own(declared: &Declared, found: &Found, changes: Vec<Change>) -> Next {
    let starts_ttl = declared.wanted.ttl.is_some() && found.definition.ttl.is_none();
    let ttl_annotation = if starts_ttl { declared.ttl_held_until.clone() } else { None };
    // A restored table reports its split only once the links work.
    let is_added = |region: &&String| changes.contains(&Change::AddReplica((*region).clone()));
    let unlinked = Vec::from_iter(declared.unheard.iter().filter(is_added).cloned());
    let removal_hold = replica_removal(declared, found);

    let is_allowed = |change: &Change| match change {
        Change::StartTtl(_) => ttl_annotation.is_none(),
        Change::AddReplica(_) => found.moving.is_empty() && found.split.is_none() && unlinked.is_empty(),
        Change::RemoveReplica(region) => !found.leaving.contains(region) && removal_hold.is_none(),
        _ => true,
    };
    if let Some(change) = changes.into_iter().find(is_allowed) {
        return Next::Make(change);
    }

    let hold = if let Some(split) = split_hold(found)
        && is_global(&declared.wanted)
    {
        split
    } else if let Some(hold) = removal_hold {
        hold
    } else if !unlinked.is_empty() {
        Hold::LinkMissing { regions: unlinked }
    } else if let Some(why) = found.failure.clone() {
        Hold::ReplicaFailed { why }
    } else if !found.moving.is_empty() {
        Hold::Replicating { regions: found.moving.clone() }
    } else if !found.filling.is_empty() {
        Hold::Backfilling { indexes: found.filling.clone() }
    } else if let Some(annotation) = ttl_annotation {
        Hold::TtlHeld { resource: declared.name_for_kubectl(), annotation }
    } else {
        return Next::Ready;
    };
    Next::Wait(hold)
}

fn split_hold(found: &Found) -> Option<Hold> {
    found.split.clone().map(|why| Hold::Split { why })
}

fn is_global(table: &Definition) -> bool {
    table.replicas.as_ref().is_some_and(|regions| !regions.is_empty())
}

/// Why the copies that the spec has dropped stay for now.
fn replica_removal(declared: &Declared, found: &Found) -> Option<Hold> {
    let dropped = found.definition.replicas.as_ref()?.difference(declared.wanted.replicas.as_ref()?);
    let regions = Vec::from_iter(dropped.filter(|region| !found.leaving.contains(region)).cloned());
    // A region that could not be added has no copy to lose.
    let has_no_copy = |region| found.failed.contains(region);
    if regions.iter().all(has_no_copy) {
        None
    } else if declared.wanted.deletion_protection_enabled {
        Some(Hold::ReplicaProtected { regions })
    } else {
        (declared.unchanged_s < GRACE_S).then_some(Hold::ReplicaGracePeriod { regions })
    }
}

/// The calls that remove the differences. Those that the cluster may refuse come last, and so hold up no others.
fn changes(diff: Diff) -> Vec<Change> {
    // Without `..`, so that the compiler asks for each new setting.
    let Diff {
        removed_indexes,
        added_indexes,
        throughput,
        stream,
        ttl,
        recovery_days,
        deletion_protection_enabled,
        removed_tags,
        set_tags,
        policy,
        removed_replicas,
        added_replicas,
        // The caller has reported another key.
        key: _,
        // A spec has no fields for these.
        index_throughputs: _,
        class: _,
    } = diff;

    let mut changes = Vec::new();
    if let Some(Changed { to, .. }) = deletion_protection_enabled {
        changes.push(Change::SetDeletionProtection(to));
    }
    // A denial must not wait for a change that the cluster refuses.
    changes.extend(policy.map(|policy| Change::SetPolicy(policy.to)));
    if !removed_tags.is_empty() {
        changes.push(Change::Untag(removed_tags));
    }
    if !set_tags.is_empty() {
        changes.push(Change::Tag(set_tags));
    }
    if let Some(throughput) = throughput {
        changes.push(Change::Limit(throughput.to));
    }
    // The TTL and the stream have to end before they begin with another value.
    if let Some(Changed { from, to }) = ttl {
        changes.extend(from.map(Change::EndTtl));
        changes.extend(to.map(Change::StartTtl));
    }
    if let Some(Changed { from, to }) = stream {
        if from.is_some() {
            changes.push(Change::EndStream);
        }
        changes.extend(to.map(Change::StartStream));
    }
    changes.extend(sorted_names(removed_indexes).map(Change::RemoveIndex));
    changes.extend(sorted_names(added_indexes).map(Change::AddIndex));
    changes.extend(removed_replicas.into_iter().map(Change::RemoveReplica));
    changes.extend(added_replicas.into_iter().map(Change::AddReplica));
    if let Some(days) = recovery_days {
        changes.push(Change::SetRecovery(days.to));
    }
    changes
}

fn sorted_names(indexes: Vec<Index>) -> impl Iterator<Item = String> {
    let mut names = Vec::from_iter(indexes.into_iter().map(|index| index.name));
    names.sort();
    names.into_iter()
}

impl Change {
    /// Whether it takes something from the table, which an adoption must not do.
    fn removes_from(&self, has: &Definition) -> bool {
        match self {
            Change::SetRecovery(days) => *days < has.recovery_days,
            Change::SetDeletionProtection(is_on) => !is_on,
            Change::SetPolicy(_) => has.policy.is_some(),
            Change::Untag(_)
            | Change::EndTtl(_)
            | Change::EndStream
            | Change::RemoveIndex(_)
            | Change::RemoveReplica(_) => true,
            Change::Tag(_)
            | Change::Limit(_)
            | Change::StartTtl(_)
            | Change::StartStream(_)
            | Change::AddIndex(_)
            | Change::AddReplica(_) => false,
            // No difference leads to these.
            Change::Create | Change::Adopt | Change::Delete => false,
        }
    }
}

impl fmt::Display for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Change::Create => f.write_str("create the table"),
            Change::Adopt => f.write_str("adopt the table"),
            Change::Delete => f.write_str("delete the table with its items"),
            Change::SetDeletionProtection(is_on) => {
                write!(f, "switch deletion protection {}", if *is_on { "on" } else { "off" })
            }
            Change::Untag(keys) => write!(f, "remove the tags {}", listed(keys)),
            Change::Tag(tags) => write!(f, "set the tags {}", listed(tags.keys())),
            Change::Limit(Throughput::Provisioned { read, write }) => {
                write!(f, "provision {read} read units and {write} write units a second")
            }
            Change::Limit(Throughput::OnDemand { read, write }) => {
                let [read, write] =
                    [read, write].map(|units| units.map_or("unlimited".to_owned(), |units| units.to_string()));
                write!(f, "allow {read} read units and {write} write units a second")
            }
            Change::EndTtl(attribute) => write!(f, "end expiry by {attribute}"),
            Change::StartTtl(attribute) => write!(f, "let items expire by {attribute}"),
            Change::EndStream => f.write_str("end the stream"),
            Change::StartStream(view) => write!(f, "begin a stream with {view}"),
            Change::RemoveIndex(name) => write!(f, "delete the index {name}"),
            Change::AddIndex(name) => write!(f, "add the index {name}"),
            Change::SetRecovery(None) => f.write_str("switch recovery off"),
            Change::SetRecovery(Some(days)) => write!(f, "keep {days} days for recovery"),
            Change::SetPolicy(None) => f.write_str("remove the table's policy"),
            Change::SetPolicy(Some(_)) => f.write_str("set the table's policy"),
            Change::RemoveReplica(region) => write!(f, "delete the table's copy in {region}"),
            Change::AddReplica(region) => write!(f, "copy the table to {region}"),
        }
    }
}

impl Hold {
    /// The CamelCase name that conditions and events show.
    pub fn name(&self) -> String {
        format!("{self:?}").split([' ', '(']).next().unwrap_or_default().to_owned()
    }
}

impl fmt::Display for Hold {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Hold::Conflict { other } => write!(
                f,
                "DynamoTable {other} is for the same table, so this one changes nothing: delete this one, or delete \
                 {other} to hand the table over"
            ),
            Hold::TableExists => f.write_str(
                "the table exists, and this resource has not created it: it was left as it is; set spec.adopt to take \
                 it over",
            ),
            Hold::TableMissing { resource, annotation } => write!(
                f,
                "the table is gone, and an empty one would hide that: restore it under its name, or get an empty one \
                 with kubectl annotate --overwrite dynamotable {resource} {annotation}"
            ),
            Hold::KeysDiffer => f.write_str(
                "the table has other keys or local indexes than the spec: it was left as it is; create this resource \
                 again with those of the table",
            ),
            Hold::WouldRemove(changes) => write!(
                f,
                "the table was not adopted, because the operator would {}: write what the table has into the spec",
                listed(changes)
            ),
            Hold::TtlHeld { resource, annotation } => write!(
                f,
                "the table serves, but its TTL stays off, because the cluster was restored with disableTtl: rescue the \
                 expired items that you need, then let them expire with kubectl annotate --overwrite dynamotable \
                 {resource} {annotation}"
            ),
            Hold::DeletionProtected => f.write_str(
                "the table is protected, and stays: set deletionProtectionEnabled to false to delete it, or \
                 deletionPolicy to Retain to keep it",
            ),
            Hold::StillDeclared { other } => write!(
                f,
                "the table stays, and this resource goes when DynamoTable {other} has taken it over: if that takes \
                 long, read the status of {other}"
            ),
            Hold::GracePeriod => write!(
                f,
                "the table is deleted with its items after {GRACE_S} s: to keep it, set deletionPolicy to Retain, or \
                 declare it in a DynamoTable of another name"
            ),
            Hold::ReplicaProtected { regions } => write!(
                f,
                "the table is protected, so its copy in {} stays: set deletionProtectionEnabled to false to delete \
                 that copy, or put the region back into spec.replicas",
                listed(regions)
            ),
            Hold::ReplicaGracePeriod { regions } => write!(
                f,
                "the table's copy in {} is deleted after {GRACE_S} s: to keep it, put the region back into \
                 spec.replicas",
                listed(regions)
            ),
            Hold::Updating { status } => write!(f, "waiting while the table is {status}"),
            Hold::Backfilling { indexes } => write!(f, "the table serves while the nodes fill {}", listed(indexes)),
            Hold::LinkMissing { regions } => write!(
                f,
                "the table waits for {}, which may have another copy: link the regions in spec.region of both \
                 clusters, and see `kubectl dynamo region status`",
                listed(regions)
            ),
            Hold::Replicating { regions } => write!(
                f,
                "the table serves while its replicas in {} change: `kubectl dynamo region status` shows how far",
                listed(regions)
            ),
            Hold::Split { why } => f.write_str(why),
            Hold::ReplicaFailed { why } => {
                write!(f, "{why}. Then remove the region from spec.replicas, and add it again")
            }
        }
    }
}
