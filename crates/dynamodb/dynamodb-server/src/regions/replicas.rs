//! `UpdateTable` with `ReplicaUpdates`, and the replicas in a table's description. A call only changes this region's
//! definition. The replicators do the rest.

use std::{collections::BTreeMap, sync::Arc};

use dynamo_policy::Action;
use dynamo_table_layer::{
    definition::Definition,
    regions::{
        Global, REGIONS_MAX, Stage, check_region_name,
        records::{Peer, Site},
    },
    streams::approximate_now_ms,
};
use serde::{Deserialize, de::IgnoredAny};
use serde_json::{Map, Value as Json, json};

use super::{
    SplitStatus,
    relay::{self, RelayRequest, RelayResponse, RelayTimeout},
};
use crate::{
    Backend, Declarations, Operation,
    api::Context,
    arn::ArnScope,
    definition::Table,
    error::{ApiError, ErrorKind, INVALID, Result, ensure, refuse},
    parameters::{List, check_text, duplicate, one_of, parse, required},
    table_status::{ACTIVE, CREATING, CREATION_FAILED, DELETING, UPDATING},
    tables::{TABLE_CLASSES, encryption::check_kms_key},
};

/// How long a call waits for a replicator or a link that has just begun.
const LINK_MS: u64 = 8000;
const PAUSE_MS: u64 = 250;
/// The members of a replica's description that a call can set.
const KMS_KEY: &str = "KMSMasterKeyId";
const CLASS: &str = "ReplicaTableClassSummary";

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Input {
    replica_updates: Option<List<ReplicaUpdate, 256>>,
    multi_region_consistency: Option<String>,
    disassociation_protection_enabled: Option<bool>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct ReplicaUpdate {
    create: Option<ReplicaAction>,
    update: Option<ReplicaAction>,
    delete: Option<ReplicaAction>,
    disassociate: Option<ReplicaAction>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct ReplicaAction {
    region_name: Option<String>,
    #[serde(rename = "KMSMasterKeyId")]
    kms_key: Option<String>,
    table_class_override: Option<String>,
    disassociation_mode: Option<String>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Verb {
    Create,
    Update,
    Delete,
    Disassociate,
}

/// One action of `ReplicaUpdates`.
struct ReplicaRequest {
    verb: Verb,
    region: String,
    /// See [`Global::overrides`].
    overrides: Map<String, Json>,
}

/// What an `UpdateTable` wants of a table's regions.
pub(crate) struct ReplicaRequests {
    updates: Vec<ReplicaRequest>,
    disassociation_protection_enabled: Option<bool>,
    /// This region's name, once a `Create` is checked.
    own_region: Option<String>,
}

/// Why the links do not allow a new region.
struct LinkProblem {
    message: String,
    /// Whether waiting will not help.
    is_final: bool,
}

impl LinkProblem {
    fn temporary(why: &str, advice: &str) -> Self {
        Self { message: format!("{why}: nothing was changed; {advice}"), is_final: false }
    }

    fn permanent(why: &str, advice: &str) -> Self {
        Self { is_final: true, ..Self::temporary(why, advice) }
    }
}

impl ReplicaRequests {
    /// `None` if the call is not about regions.
    pub fn read(body: &[u8], declared: &Declarations) -> Result<Option<ReplicaRequests>> {
        let input: Input = parse(body)?;
        let consistency =
            one_of(input.multi_region_consistency.as_deref(), "multiRegionConsistency", &["EVENTUAL", "STRONG"])?;
        ensure!(
            consistency != Some("STRONG"),
            "strong consistency across regions is not supported: nothing was changed; leave it out, see \
             docs/operating/REGIONS.md"
        );

        let mut updates = Vec::new();
        for update in input.replica_updates.as_deref().unwrap_or_default() {
            let actions = [
                (Verb::Create, &update.create),
                (Verb::Update, &update.update),
                (Verb::Delete, &update.delete),
                (Verb::Disassociate, &update.disassociate),
            ];
            for (verb, action) in actions {
                if let Some(action) = action {
                    updates.push(ReplicaRequest::read(verb, action, declared)?);
                }
            }
        }
        let disassociation_protection_enabled = input.disassociation_protection_enabled;
        if updates.is_empty() && disassociation_protection_enabled.is_none() {
            return Ok(None);
        }

        check_stands_alone(
            body,
            if updates.is_empty() { "DisassociationProtectionEnabled" } else { "ReplicaUpdates" },
        )?;
        if let Some(region) = duplicate(&Vec::from_iter(updates.iter().map(|update| update.region.as_str()))) {
            refuse!("{INVALID} Only one replica update per region is allowed: {region}");
        }
        Ok(Some(ReplicaRequests { updates, disassociation_protection_enabled, own_region: None }))
    }

    /// The actions that the call needs besides `UpdateTable`.
    pub fn actions(&self) -> Vec<Action> {
        let action = |request: &ReplicaRequest| match request.verb {
            Verb::Create => Some(Action::CreateTableReplica),
            Verb::Delete | Verb::Disassociate => Some(Action::DeleteTableReplica),
            Verb::Update => None,
        };
        self.updates.iter().filter_map(action).collect()
    }

    /// Refuses what the links or the other regions would not carry out.
    pub async fn check(&mut self, backend: &dyn Backend, table: &Arc<Table>) -> Result<()> {
        crate::recovery::check_restored(table)?;
        if let Some(split) = SplitStatus::of(&table.definition).filter(|split| !split.is_open) {
            refuse!("nothing was changed: {}", split.explain(&table.name));
        }

        let others = BTreeMap::from_iter(table.definition.global.iter().flat_map(Global::others));
        let mut new = Vec::new();
        for ReplicaRequest { verb, region, .. } in &self.updates {
            match (verb, others.get(region.as_str())) {
                (Verb::Delete, Some(member)) if member.stage == Stage::Open => {
                    check_no_deletion_protection(backend, table, region).await?
                }
                (Verb::Create, None) => new.push(region.as_str()),
                _ => {}
            }
        }
        if !new.is_empty() {
            let regions = Vec::from_iter(new.iter().chain(others.keys()).copied());
            self.own_region = Some(wait_for_links(backend, &new, &regions).await?);
        }
        Ok(())
    }

    /// Edits the definition. The requests have passed their [check](Self::check).
    pub fn apply(&self, definition: &mut Definition, backend: &dyn Backend) -> Result<()> {
        if let Some(own_region) = &self.own_region {
            make_global(definition, own_region, backend);
        }
        let Some(global) = &mut definition.global else { return Err(not_found()) };
        if !global.is_filled || global.stage() != Stage::Open {
            let message =
                "the table's replica in this region is being created or removed: nothing was changed; try again later";
            return Err(ApiError::new(ErrorKind::InUse, message));
        }

        if let Some(is_on) = self.disassociation_protection_enabled {
            global.disassociation_protection_enabled = is_on;
        }
        for ReplicaRequest { verb, region, overrides } in &self.updates {
            match verb {
                Verb::Create => self.create(global, region)?,
                Verb::Update => check_is_member(global, region)?,
                Verb::Delete => delete(global, region)?,
                Verb::Disassociate => disassociate(global, region)?,
            }
            if !overrides.is_empty() {
                global.overrides.entry(region.clone()).or_default().extend(overrides.clone());
            }
        }

        // A client that gives a split table another region has decided to keep it.
        if !global.is_alone() {
            definition.extensions.replica.split = None;
        }
        definition.settle_regions(backend);
        Ok(())
    }

    fn create(&self, global: &mut Global, region: &str) -> Result<()> {
        match global.membership.stage_of(region) {
            Stage::Left => {}
            Stage::Deleting | Stage::Detaching => {
                let message = format!("the replica in {region} is being removed: try again later");
                return Err(ApiError::new(ErrorKind::InUse, message));
            }
            Stage::Joining | Stage::Open => {
                refuse!("Failed to create a replica of the table, because one already exists in {region}")
            }
        }
        let has_room = global.membership.present().count() < REGIONS_MAX;
        ensure!(has_room, "a table has at most {REGIONS_MAX} regions: nothing was changed");
        // The check has found no new region, so it has not looked at the links.
        ensure!(self.own_region.is_some(), "the regions have just changed: nothing was changed; try again");
        global.membership.join(region, Stage::Joining);
        Ok(())
    }
}

impl ReplicaRequest {
    fn read(verb: Verb, action: &ReplicaAction, declared: &Declarations) -> Result<Self> {
        let region = required(action.region_name.as_deref(), "replicaUpdates.member.regionName")?;
        check_region_name(region).map_err(|why| ApiError::validation(format!("{INVALID} RegionName: {why}")))?;
        let mode = action.disassociation_mode.as_deref();
        one_of(mode, "replicaUpdates.member.disassociationMode", &["WAIT_FOR_REPLICATION"])?;
        Ok(Self { verb, region: region.to_owned(), overrides: overrides(action, declared)? })
    }
}

/// Refuses a call that has other changes besides `parameter`.
fn check_stands_alone(body: &[u8], parameter: &str) -> Result<()> {
    let members: BTreeMap<String, Option<IgnoredAny>> = parse(body)?;
    let harmless =
        [parameter, "TableName", "AttributeDefinitions", "MultiRegionConsistency", "GlobalTableWitnessUpdates"];
    for (name, value) in &members {
        if value.is_some() && !harmless.contains(&name.as_str()) {
            refuse!("{INVALID} {parameter} can't be combined with {name:.64}: nothing was changed; make two calls");
        }
    }
    Ok(())
}

/// Gives a table its first membership, or a new one if it is alone and knows this region under another name.
fn make_global(definition: &mut Definition, own_region: &str, backend: &dyn Backend) {
    if definition.global.as_ref().is_some_and(|global| !global.is_alone() || global.region == own_region) {
        return;
    }
    let mut first = Global::first(own_region, backend.random(), backend.losses());
    // Under a new name, the generations of the partitions still have to rise.
    if let Some(Global { membership: mut old, .. }) = definition.global.take() {
        for member in old.members.values_mut() {
            member.stage = Stage::Left;
        }
        old.join(own_region, Stage::Open);
        first.membership.members = old.members;
        first.membership.restarts = old.restarts;
    }
    definition.global = Some(first);
    definition.extensions.setting_times = None;
}

fn check_is_member(global: &Global, region: &str) -> Result<()> {
    if global.membership.stage_of(region) == Stage::Left { Err(not_found()) } else { Ok(()) }
}

fn delete(global: &mut Global, region: &str) -> Result<()> {
    // Of a region that could not be added, only the note of its failure is left.
    if global.failures.remove(region).is_some() {
        return Ok(());
    }
    check_is_member(global, region)?;
    ensure!(
        region != global.region,
        "{region} is this region: nothing was changed; remove its replica with DeleteTable"
    );
    // A joining region has no writes to send. Should it have opened meanwhile, it keeps a separate table.
    let is_joining = global.membership.stage_of(region) == Stage::Joining;
    global.membership.advance(region, if is_joining { Stage::Left } else { Stage::Deleting });
    Ok(())
}

fn disassociate(global: &mut Global, region: &str) -> Result<()> {
    check_is_member(global, region)?;
    ensure!(
        region == global.region,
        "only {region} can disassociate its replica: nothing was changed; send the call there"
    );
    ensure!(
        !global.disassociation_protection_enabled,
        "the replica is protected against disassociation: nothing was changed; set DisassociationProtectionEnabled to \
         false first"
    );
    global.membership.advance(region, Stage::Detaching);
    Ok(())
}

fn not_found() -> ApiError {
    ApiError::validation(
        "Replica specified in the Replica Update or Replica Delete action of the request was not found",
    )
}

/// The settings of an action, as a description shows them.
fn overrides(action: &ReplicaAction, declared: &Declarations) -> Result<Map<String, Json>> {
    let mut settings = Map::new();
    check_kms_key(action.kms_key.as_deref(), declared)?;
    if let Some(key) = &action.kms_key {
        check_text(key, "replicaUpdates.member.kMSMasterKeyId", 0..=2048)?;
        settings.insert(KMS_KEY.to_owned(), json!(key));
    }
    let class = action.table_class_override.as_deref();
    if let Some(class) = one_of(class, "replicaUpdates.member.tableClassOverride", &TABLE_CLASSES)? {
        settings.insert(CLASS.to_owned(), json!({ "TableClass": class }));
    }
    Ok(settings)
}

/// Waits until all links work that the `new` regions need, and returns this region's name. `regions` are all other
/// regions that the table will have.
async fn wait_for_links(backend: &dyn Backend, new: &[&str], regions: &[&str]) -> Result<String> {
    let mut waited_ms = 0;
    loop {
        match check_links(backend, new, regions).await? {
            Ok(own_region) => return Ok(own_region),
            Err(problem) if problem.is_final || waited_ms >= LINK_MS => refuse!("{}", problem.message),
            Err(_) => backend.sleep(PAUSE_MS).await,
        }
        waited_ms += PAUSE_MS;
    }
}

/// One try of [`wait_for_links`].
async fn check_links(backend: &dyn Backend, new: &[&str], regions: &[&str]) -> Result<Result<String, LinkProblem>> {
    let Some(site) = super::site(backend).await?.filter(|site| site.is_alive(approximate_now_ms(backend))) else {
        let why = "a table's replicas need a replicator, and the cluster has none";
        let advice = "set spec.region in its DynamoCluster, or run `dynamo replicate`, see docs/operating/REGIONS.md";
        return Ok(Err(LinkProblem::temporary(why, advice)));
    };
    let peers = super::peers(backend).await?;
    let problem =
        new.iter().find_map(|region| own_link_problem(&site, region).or_else(|| missing_link(&peers, region, regions)));
    Ok(problem.map_or(Ok(site.region), Err))
}

/// What is wrong with this region's link to a new one.
fn own_link_problem(site: &Site, region: &str) -> Option<LinkProblem> {
    if let Some(link) = site.link(region) {
        let why = link.problem.as_ref()?;
        return Some(LinkProblem::temporary(
            &format!("the link to {region} fails ({why})"),
            "see `dynamo region status`",
        ));
    }
    if region == site.region {
        return Some(LinkProblem::permanent(&format!("{region} is this region"), "name another one"));
    }
    let linked = Vec::from_iter(site.links.iter().map(|link| link.region.as_str())).join(", ");
    let advice = format!("add one, or choose among: {linked}");
    Some(LinkProblem::permanent(&format!("this cluster has no link to {region}"), &advice))
}

/// The first link that is missing between a new region and the others, in either direction.
fn missing_link(peers: &[Peer], region: &str, regions: &[&str]) -> Option<LinkProblem> {
    let has_link =
        |from: &str, to: &str| peers.iter().any(|peer| peer.region == from && peer.links.iter().any(|link| link == to));
    let others = regions.iter().copied().filter(|other| *other != region);
    let (from, to) =
        others.flat_map(|other| [(region, other), (other, region)]).find(|(from, to)| !has_link(from, to))?;
    let advice = "link each region of the table with each other one";
    Some(LinkProblem::temporary(&format!("{from} has no link to {to}"), advice))
}

/// Refuses the deletion of a replica that is protected in its own region, or that does not answer.
async fn check_no_deletion_protection(backend: &dyn Backend, table: &Arc<Table>, region: &str) -> Result<()> {
    let body = json!({ "TableName": *table.name }).to_string();
    let request = RelayRequest { table, region, operation: Operation::DescribeTable.name(), body: body.as_bytes() };
    let described = match relay::send(backend, request, RelayTimeout::Full).await? {
        RelayResponse::Response(described) => parse::<Json>(described.as_bytes())?,
        RelayResponse::Refusal(error) if error.kind == ErrorKind::NotFound => Json::Null,
        RelayResponse::Silence | RelayResponse::Refusal(_) => refuse!(
            "the region {region} does not answer, and has to send its last writes before it leaves: nothing was \
             changed; wait for it, or give these writes up with `dynamo region remove {region} --force`"
        ),
    };
    ensure!(
        described["Table"]["DeletionProtectionEnabled"] != true,
        "The replica in {region} cannot be deleted as it is currently protected against deletion. Disable deletion \
         protection first."
    );
    Ok(())
}

/// `DeleteTable` removes only this region. Returns whether it has to send its last writes first.
pub(crate) fn leave(definition: &mut Definition) -> bool {
    let Some(global) = definition.global.as_mut().filter(|global| !global.is_alone()) else { return false };
    global.membership.advance(&global.region, Stage::Deleting);
    definition.extensions.replica.is_dismissed = false;
    true
}

/// The status of each region, and of those that could not be added. This region comes first.
pub(super) fn statuses(global: &Global) -> impl Iterator<Item = (&str, &'static str)> {
    let others = global.others().map(|(region, member)| match member.stage {
        Stage::Joining => (region, CREATING),
        Stage::Open => (region, ACTIVE),
        _ => (region, DELETING),
    });
    let own = if global.is_deleting() {
        DELETING
    } else if !global.is_filled {
        CREATING
    } else if global.stage() <= Stage::Open {
        ACTIVE
    } else {
        UPDATING
    };
    let failed = global.failures.keys().map(|region| (region.as_str(), CREATION_FAILED));
    [(global.region.as_str(), own)].into_iter().chain(others).chain(failed)
}

/// Adds to the description of a table with other regions. `Replicas` leaves out the region that the call is meant for.
pub(crate) fn describe(table: &Table, context: &Context<'_>, description: &mut Json) {
    let call = &context.call;
    let Some(global) = &table.definition.global else { return };
    if table.definition.deleting {
        return;
    }
    let may_mean_other = call.setting.may_relay && call.operation == Operation::DescribeTable;
    let means_other = may_mean_other && global.others().any(|(region, _)| region == call.setting.region);
    let addressed = if means_other { call.setting.region } else { &global.region };

    if let Some((_, status)) = statuses(global).next()
        && status != ACTIVE
    {
        description["TableStatus"] = status.into();
    }
    if let Some(split) = SplitStatus::of(&table.definition) {
        description["SplitDescription"] = split.explain(&table.name).into();
    }

    let replica = |(region, status): (&str, &str)| {
        let mut settings = global.overrides.get(region).cloned().unwrap_or_default();
        // An earlier release has also stored throughputs and keys, which have no effect.
        settings.retain(|name, _| name == CLASS || (name == KMS_KEY && context.declared.accept_kms_keys));
        let mut replica = Json::from(settings);
        replica["RegionName"] = region.into();
        replica["ReplicaArn"] = ArnScope { region, ..context.arn_scope() }.table_arn(&table.name).into();
        replica["ReplicaStatus"] = status.into();
        if let Some(why) = global.failures.get(region) {
            replica["ReplicaStatusDescription"] = why.as_str().into();
        }
        replica
    };
    let replicas = Vec::from_iter(statuses(global).filter(|(region, _)| *region != addressed).map(replica));
    if !replicas.is_empty() {
        description["GlobalTableVersion"] = "2019.11.21".into();
        description["DisassociationProtectionEnabled"] = global.disassociation_protection_enabled.into();
        description["Replicas"] = replicas.into();
    }
}
