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

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

use crate::names::listed;

/// How long a table outlives the deletion of its resource. Tools that rename a resource may delete the old one first.
pub const GRACE_S: u64 = 120;

/// An attribute of a key, in the API's words.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeyAttribute {
    /// Its name.
    pub name: String,
    /// `S`, `N` or `B`.
    pub attribute_type: String,
    /// `HASH` or `RANGE`.
    pub key_type: String,
}

/// A local or a global index.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Index {
    /// Its keys.
    pub keys: Vec<KeyAttribute>,
    /// The attributes that it holds beside the keys. `None`: all.
    pub projected: Option<BTreeSet<String>>,
}

/// All that a spec says of a table.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Definition {
    /// The table's keys.
    pub keys: Vec<KeyAttribute>,
    /// The local indexes by name.
    pub local: BTreeMap<String, Index>,
    /// The global indexes by name.
    pub global: BTreeMap<String, Index>,
    /// The attribute by which items expire.
    pub ttl: Option<String>,
    /// The view type of the stream.
    pub stream: Option<String>,
    /// For how many days the table's history is kept.
    pub recovery_days: Option<u64>,
    /// The most read units and write units in a second.
    pub limits: [Option<u64>; 2],
    /// The tags, without the operator's own.
    pub tags: BTreeMap<String, String>,
    /// Whether the table is protected from deletion.
    pub protected: bool,
    /// The other regions. `None`: they stay as they are.
    pub replicas: Option<BTreeSet<String>>,
}

/// A DynamoTable.
#[derive(Debug, Clone)]
pub struct Declared {
    /// The resource's name.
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

/// A table that exists.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Found {
    /// What it is like.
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
    Protect(bool),
    Untag(Vec<String>),
    Tag(BTreeMap<String, String>),
    Limit([Option<u64>; 2]),
    EndTtl(String),
    StartTtl(String),
    EndStream,
    StartStream(String),
    RemoveIndex(String),
    AddIndex(String),
    SetRecovery(Option<u64>),
    RemoveReplica(String),
    AddReplica(String),
}

/// Why a table is not as its spec says.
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
    /// Report this, and look again later.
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
    let owner = found.and_then(|found| found.owner.as_ref());
    if declared.is_deleted {
        let other = declared.claimants.iter().find(|name| **name != declared.name);
        return match found.filter(|found| owner == Some(&declared.name) && found.status != "DELETING") {
            None => Next::Release,
            // This is how a resource that was renamed in Git looks.
            Some(_) if let Some(other) = other => Next::Wait(Hold::StillDeclared { other: other.clone() }),
            Some(_) if declared.wanted.protected => Next::Wait(Hold::DeletionProtected),
            Some(_) if declared.unchanged_s < GRACE_S => Next::Wait(Hold::GracePeriod),
            Some(found) if found.definition.protected => Next::Make(Change::Protect(false)),
            Some(_) => Next::Make(Change::Delete),
        };
    }
    let mut staying = declared.claimants.iter().filter(|name| !declared.leaving.contains(name));
    let manager = staying.clone().find(|name| owner == Some(name)).or_else(|| staying.next());
    let inherits = owner.is_some_and(|owner| declared.leaving.contains(owner));
    if let Some(other) = manager.filter(|manager| **manager != declared.name) {
        return Next::Wait(Hold::Conflict { other: other.clone() });
    }
    let Some(found) = found else {
        // A cluster that was built again gets the table from its other regions. An empty one would be in their way.
        if !declared.unheard.is_empty() {
            return Next::Wait(Hold::LinkMissing { regions: declared.unheard.clone() });
        }
        return match declared.creation_held_until.clone() {
            Some(annotation) => Next::Wait(Hold::TableMissing { resource: declared.name.clone(), annotation }),
            None => Next::Make(Change::Create),
        };
    };
    let wanted = &declared.wanted;
    let has = &found.definition;
    let is_own = owner == Some(&declared.name);
    let split = found.split.clone().map(|why| Hold::Split { why });
    if found.status != "ACTIVE" {
        return Next::Wait(split.unwrap_or(Hold::Updating { status: found.status.clone() }));
    }
    let is_global = |table: &Definition| table.replicas.as_ref().is_some_and(|regions| !regions.is_empty());
    let has_come_back = owner.is_none() && is_global(wanted) && is_global(has);
    if !is_own && !declared.adopts && !inherits && !has_come_back {
        return Next::Wait(split.unwrap_or(Hold::TableExists));
    }
    if wanted.keys != has.keys || wanted.local != has.local {
        return Next::Wait(Hold::KeysDiffer);
    }
    let mut changes = changes(wanted, has);
    if !is_own {
        changes.retain(|change| change.removes_from(has));
        return if changes.is_empty() { Next::Make(Change::Adopt) } else { Next::Wait(Hold::WouldRemove(changes)) };
    }
    let held = declared.ttl_held_until.clone().filter(|_| wanted.ttl.is_some() && has.ttl.is_none());
    changes.retain(|change| held.is_none() || !matches!(change, Change::StartTtl(_)));
    // A restored table reports its split only once the links work.
    let awaited = Vec::from_iter(
        declared.unheard.iter().filter(|its| changes.contains(&Change::AddReplica(its.to_string()))).cloned(),
    );
    let removal = replica_removal(declared, found);
    changes.retain(|change| match change {
        Change::AddReplica(_) => found.moving.is_empty() && split.is_none() && awaited.is_empty(),
        Change::RemoveReplica(region) => !found.leaving.contains(region) && removal.is_none(),
        _ => true,
    });
    match (changes.into_iter().next(), held) {
        (Some(change), _) => Next::Make(change),
        _ if let Some(split) = split.filter(|_| is_global(wanted)) => Next::Wait(split),
        _ if let Some(hold) = removal => Next::Wait(hold),
        _ if !awaited.is_empty() => Next::Wait(Hold::LinkMissing { regions: awaited }),
        _ if let Some(why) = found.failure.clone() => Next::Wait(Hold::ReplicaFailed { why }),
        _ if !found.moving.is_empty() => Next::Wait(Hold::Replicating { regions: found.moving.clone() }),
        _ if !found.filling.is_empty() => Next::Wait(Hold::Backfilling { indexes: found.filling.clone() }),
        (None, Some(annotation)) => Next::Wait(Hold::TtlHeld { resource: declared.name.clone(), annotation }),
        (None, None) => Next::Ready,
    }
}

/// Why the copies that the spec has dropped stay for now.
fn replica_removal(declared: &Declared, found: &Found) -> Option<Hold> {
    let dropped = found.definition.replicas.as_ref()?.difference(declared.wanted.replicas.as_ref()?);
    let regions = Vec::from_iter(dropped.filter(|region| !found.leaving.contains(region)).cloned());
    // A region that could not be added has no copy to lose.
    let has_no_copy = |region| found.failed.contains(region);
    if regions.iter().all(has_no_copy) {
        None
    } else if declared.wanted.protected {
        Some(Hold::ReplicaProtected { regions })
    } else {
        (declared.unchanged_s < GRACE_S).then_some(Hold::ReplicaGracePeriod { regions })
    }
}

/// The calls that turn `has` into `wanted`. Those that the cluster may refuse come last, and so hold up no others.
fn changes(wanted: &Definition, has: &Definition) -> Vec<Change> {
    let mut all = Vec::new();
    all.extend((wanted.protected != has.protected).then_some(Change::Protect(wanted.protected)));
    let spare: Vec<String> = has.tags.keys().filter(|key| !wanted.tags.contains_key(*key)).cloned().collect();
    all.extend((!spare.is_empty()).then_some(Change::Untag(spare)));
    let mut lacking = wanted.tags.clone();
    lacking.retain(|key, value| has.tags.get(key) != Some(value));
    all.extend((!lacking.is_empty()).then_some(Change::Tag(lacking)));
    all.extend((wanted.limits != has.limits).then_some(Change::Limit(wanted.limits)));
    if wanted.ttl != has.ttl {
        all.extend(has.ttl.clone().map(Change::EndTtl));
        all.extend(wanted.ttl.clone().map(Change::StartTtl));
    }
    if wanted.stream != has.stream {
        all.extend(has.stream.as_ref().map(|_| Change::EndStream));
        all.extend(wanted.stream.clone().map(Change::StartStream));
    }
    let only_in = |one: &Definition, other: &Definition| -> Vec<String> {
        let differs = one.global.iter().filter(|(name, index)| other.global.get(*name) != Some(index));
        differs.map(|(name, _)| name.clone()).collect()
    };
    all.extend(only_in(has, wanted).into_iter().map(Change::RemoveIndex));
    all.extend(only_in(wanted, has).into_iter().map(Change::AddIndex));
    if let (Some(wanted), Some(has)) = (&wanted.replicas, &has.replicas) {
        all.extend(has.difference(wanted).cloned().map(Change::RemoveReplica));
        all.extend(wanted.difference(has).cloned().map(Change::AddReplica));
    }
    all.extend((wanted.recovery_days != has.recovery_days).then_some(Change::SetRecovery(wanted.recovery_days)));
    all
}

impl Change {
    fn removes_from(&self, has: &Definition) -> bool {
        match self {
            Change::SetRecovery(days) => *days < has.recovery_days,
            Change::Protect(is_on) => !is_on,
            Change::RemoveReplica(_) => true,
            _ => matches!(self, Change::Untag(_) | Change::EndTtl(_) | Change::EndStream | Change::RemoveIndex(_)),
        }
    }
}

impl fmt::Display for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Change::Create => f.write_str("create the table"),
            Change::Adopt => f.write_str("adopt the table"),
            Change::Delete => f.write_str("delete the table with its items"),
            Change::Protect(is_on) => write!(f, "switch deletion protection {}", if *is_on { "on" } else { "off" }),
            Change::Untag(keys) => write!(f, "remove the tags {}", listed(keys)),
            Change::Tag(tags) => write!(f, "set the tags {}", listed(tags.keys())),
            Change::Limit(limits) => {
                let [read, write] = limits.map(|units| units.map_or("unlimited".to_owned(), |units| units.to_string()));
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
