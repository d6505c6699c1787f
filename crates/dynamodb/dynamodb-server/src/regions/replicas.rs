//! `UpdateTable` with `ReplicaUpdates`, and the replicas in a table's description. A call only changes this region's
//! definition. The replicators do the rest.

use std::{collections::BTreeMap, sync::Arc};

use dynamo_table_layer::{
    definition::Definition,
    mailbox,
    regions::{Global, REGIONS_MAX, Stage, check_region_name, records::Peer},
    streams::about_now_ms,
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

/// What an `UpdateTable` wants of a table's regions.
pub(crate) struct ReplicaRequests {
    updates: Vec<(Verb, String, Map<String, Json>)>,
    is_protected: Option<bool>,
    /// This region's name, once a `Create` is checked.
    region: String,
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
        for ReplicaUpdate { create, update, delete, disassociate } in
            input.replica_updates.as_deref().unwrap_or_default()
        {
            for (verb, action) in [
                (Verb::Create, create),
                (Verb::Update, update),
                (Verb::Delete, delete),
                (Verb::Disassociate, disassociate),
            ] {
                let Some(action) = action else { continue };
                let region = required(action.region_name.as_deref(), "replicaUpdates.member.regionName")?;
                check_region_name(region)
                    .map_err(|why| ApiError::validation(format!("{INVALID} RegionName: {why}")))?;
                let mode = action.disassociation_mode.as_deref();
                one_of(mode, "replicaUpdates.member.disassociationMode", &["WAIT_FOR_REPLICATION"])?;
                updates.push((verb, region.to_owned(), overrides(action, declared)?));
            }
        }
        let is_protected = input.disassociation_protection_enabled;
        let region = String::new();
        if updates.is_empty() && is_protected.is_none() {
            return Ok(None);
        }
        let members: BTreeMap<String, Option<IgnoredAny>> = parse(body)?;
        let own = if updates.is_empty() { "DisassociationProtectionEnabled" } else { "ReplicaUpdates" };
        let harmless =
            [own, "TableName", "AttributeDefinitions", "MultiRegionConsistency", "GlobalTableWitnessUpdates"];
        if let Some((other, _)) =
            members.iter().find(|(name, value)| value.is_some() && !harmless.contains(&name.as_str()))
        {
            refuse!("{INVALID} {own} can't be combined with {other:.64}: nothing was changed; make two calls");
        }
        if let Some(region) = duplicate(&Vec::from_iter(updates.iter().map(|(_, region, _)| region.as_str()))) {
            refuse!("{INVALID} Only one replica update per region is allowed: {region}");
        }
        Ok(Some(ReplicaRequests { updates, is_protected, region }))
    }

    /// Refuses what the links or the other regions would not carry out.
    pub async fn check(&mut self, backend: &dyn Backend, table: &Arc<Table>) -> Result<()> {
        crate::recovery::check_restored(table)?;
        if let Some(split) = SplitStatus::of(&table.definition).filter(|split| !split.is_open) {
            refuse!("nothing was changed: {}", split.explain(&table.name));
        }
        let others = Vec::from_iter(table.definition.global.iter().flat_map(Global::others));
        let named = |wanted| {
            self.updates.iter().filter(move |(verb, ..)| *verb == wanted).map(|(_, region, _)| region.as_str())
        };
        for region in
            named(Verb::Delete).filter(|region| others.iter().any(|its| its.0 == *region && its.1.stage == Stage::Open))
        {
            check_unprotected(backend, table, region).await?;
        }
        let new = Vec::from_iter(named(Verb::Create).filter(|region| others.iter().all(|its| its.0 != *region)));
        let all = Vec::from_iter(new.iter().copied().chain(others.iter().map(|(region, _)| *region)));
        for waited_ms in (0..=LINK_MS).step_by(PAUSE_MS as usize).filter(|_| !new.is_empty()) {
            match check_links(backend, &new, &all).await? {
                Ok(region) => {
                    self.region = region;
                    break;
                }
                Err((why, is_final)) if is_final || waited_ms == LINK_MS => refuse!("{why}"),
                Err(_) => backend.sleep(PAUSE_MS).await,
            }
        }
        Ok(())
    }

    pub fn apply(&self, definition: &mut Definition, backend: &dyn Backend) -> Result<()> {
        let is_new = |global: &Global| global.is_alone() && global.region != self.region;
        if !self.region.is_empty() && definition.global.as_ref().is_none_or(is_new) {
            let mut first = Global::first(&self.region, backend.random(), backend.losses());
            // Under a new name, the generations of the partitions still have to rise.
            if let Some(Global { membership: mut old, .. }) = definition.global.take() {
                old.members.values_mut().for_each(|member| member.stage = Stage::Left);
                old.join(&self.region, Stage::Open);
                first.membership.members = old.members;
                first.membership.restarts = old.restarts;
            }
            definition.global = Some(first);
            definition.billing.setting_times = None;
        }
        let Some(global) = &mut definition.global else { return Err(not_found()) };
        if !global.is_filled || global.stage() != Stage::Open {
            let message =
                "the table's replica in this region is being created or removed: nothing was changed; try again later";
            return Err(ApiError::new(ErrorKind::InUse, message));
        }
        global.is_protected = self.is_protected.unwrap_or(global.is_protected);
        for (verb, region, overrides) in &self.updates {
            let stage = global.membership.stage_of(region);
            let is_own = *region == global.region;
            match verb {
                Verb::Create if stage == Stage::Left => {
                    ensure!(
                        global.membership.present().count() < REGIONS_MAX,
                        "a table has at most {REGIONS_MAX} regions: nothing was changed"
                    );
                    ensure!(!self.region.is_empty(), "the regions have just changed: nothing was changed; try again");
                    global.membership.join(region, Stage::Joining);
                }
                Verb::Create if stage > Stage::Open => {
                    return Err(ApiError::new(
                        ErrorKind::InUse,
                        format!("the replica in {region} is being removed: try again later"),
                    ));
                }
                Verb::Create => {
                    refuse!("Failed to create a replica of the table, because one already exists in {region}")
                }
                Verb::Delete if global.failures.remove(region).is_some() => {}
                _ if stage == Stage::Left => return Err(not_found()),
                Verb::Update => {}
                Verb::Delete if is_own => {
                    refuse!("{region} is this region: nothing was changed; remove its replica with DeleteTable")
                }
                // Should it have opened meanwhile, it keeps a separate table.
                Verb::Delete if stage == Stage::Joining => global.membership.advance(region, Stage::Left),
                Verb::Delete => global.membership.advance(region, Stage::Deleting),
                Verb::Disassociate => {
                    ensure!(
                        is_own,
                        "only {region} can disassociate its replica: nothing was changed; send the call there"
                    );
                    ensure!(
                        !global.is_protected,
                        "the replica is protected against disassociation: nothing was changed; set \
                         DisassociationProtectionEnabled to false first"
                    );
                    global.membership.advance(region, Stage::Detaching);
                }
            }
            if !overrides.is_empty() {
                global.overrides.entry(region.clone()).or_default().extend(overrides.clone());
            }
        }
        // A client that gives a split table another region has decided to keep it.
        if !global.is_alone() {
            definition.billing.replica.split = None;
        }
        definition.settle_regions(backend);
        Ok(())
    }
}

fn not_found() -> ApiError {
    ApiError::validation(
        "Replica specified in the Replica Update or Replica Delete action of the request was not found",
    )
}

/// The settings of an action, as a description shows them.
fn overrides(action: &ReplicaAction, declared: &Declarations) -> Result<Map<String, Json>> {
    let mut all = Map::new();
    check_kms_key(action.kms_key.as_deref(), declared)?;
    if let Some(key) = &action.kms_key {
        check_text(key, "replicaUpdates.member.kMSMasterKeyId", 0..=2048)?;
        all.insert(KMS_KEY.to_owned(), json!(key));
    }
    let class = action.table_class_override.as_deref();
    if let Some(class) = one_of(class, "replicaUpdates.member.tableClassOverride", &TABLE_CLASSES)? {
        all.insert(CLASS.to_owned(), json!({ "TableClass": class }));
    }
    Ok(all)
}

/// This region's name if all links work that the new regions need. Otherwise the reason, and whether it will stay.
async fn check_links(backend: &dyn Backend, new: &[&str], all: &[&str]) -> Result<Result<String, (String, bool)>> {
    let refusal =
        |why: String, advice: &str, is_final| Ok(Err((format!("{why}: nothing was changed; {advice}"), is_final)));
    let Some(site) = super::site(backend).await?.filter(|site| site.is_alive(about_now_ms(backend))) else {
        let advice = "set spec.region in its DynamoCluster, or run `dynamo replicate`, see docs/operating/REGIONS.md";
        return refusal("a table's replicas need a replicator, and the cluster has none".to_owned(), advice, false);
    };
    let peers = mailbox::list::<Peer>(backend, "").await?;
    for region in new {
        let linked = || Vec::from_iter(site.links.iter().map(|link| link.region.as_str())).join(", ");
        match site.link(region).map(|link| &link.problem) {
            None if *region == site.region => {
                return refusal(format!("{region} is this region"), "name another one", true);
            }
            None => {
                return refusal(
                    format!("this cluster has no link to {region}"),
                    &format!("add one, or choose among: {}", linked()),
                    true,
                );
            }
            Some(Some(why)) => {
                return refusal(format!("the link to {region} fails ({why})"), "see `dynamo region status`", false);
            }
            Some(None) => {}
        }
        for (from, to) in
            all.iter().filter(|other| *other != region).flat_map(|other| [(region, other), (other, region)])
        {
            if !peers.iter().any(|(peer, _)| peer.region == *from && peer.links.iter().any(|link| link == to)) {
                return refusal(
                    format!("{from} has no link to {to}"),
                    "link each region of the table with each other one",
                    false,
                );
            }
        }
    }
    Ok(Ok(site.region))
}

async fn check_unprotected(backend: &dyn Backend, table: &Arc<Table>, region: &str) -> Result<()> {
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
    definition.billing.replica.is_dismissed = false;
    true
}

/// The status of each region, and of those that could not be added.
pub(super) fn statuses(global: &Global) -> impl Iterator<Item = (&str, &'static str)> {
    let others = global.others().map(|(region, member)| match member.stage {
        Stage::Joining => (region, "CREATING"),
        Stage::Open => (region, "ACTIVE"),
        _ => (region, "DELETING"),
    });
    let own = match global.stage() {
        _ if global.is_deleting() => "DELETING",
        _ if !global.is_filled => "CREATING",
        Stage::Joining | Stage::Open => "ACTIVE",
        _ => "UPDATING",
    };
    let failed = global.failures.keys().map(|region| (region.as_str(), "CREATION_FAILED"));
    [(global.region.as_str(), own)].into_iter().chain(others).chain(failed)
}

/// Adds to the description of a table with other regions. `Replicas` leaves out the region that the call is meant for.
pub(crate) fn describe(table: &Table, context: &Context<'_>, description: &mut Json) {
    let call = &context.call;
    let Some(global) = table.definition.global.as_ref().filter(|_| !table.definition.deleting) else { return };
    let may_mean_other = call.setting.may_relay && call.operation == Operation::DescribeTable;
    let other = global.others().map(|(region, _)| region).find(|its| may_mean_other && *its == call.setting.region);
    let meant = other.unwrap_or(&global.region);
    if let Some((_, status)) = statuses(global).next().filter(|(_, status)| *status != "ACTIVE") {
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
    let replicas = Vec::from_iter(statuses(global).filter(|(region, _)| *region != meant).map(replica));
    if !replicas.is_empty() {
        description["GlobalTableVersion"] = "2019.11.21".into();
        description["DisassociationProtectionEnabled"] = global.is_protected.into();
        description["Replicas"] = replicas.into();
    }
}
