//! Before a table rejoins, its region asks the others for an *offer*: the members and the settings of a whole table of
//! that name. The request travels as a [relayed call](super::relay).

use dynamo_table_layer::{
    definition::Definition,
    regions::{Global, Member, Membership, REGIONS_MAX, Stage},
    streams::approximate_now_ms,
};
use futures_util::{FutureExt, future::join_all};
use serde::{Deserialize, Serialize};

use super::{
    relay::{self, RelayRequest, RelayResponse, RelayTimeout},
    settings::SharedSettings,
};
use crate::{
    Backend,
    definition::{Catalog, Table},
    error::{Result, ensure, refuse},
    parameters::{check_name, parse},
    tables::template,
};

/// The operation of the relayed call. Its body is the name of the region that asks.
pub(super) const OPERATION: &str = "OfferTable";

#[derive(Serialize, Deserialize)]
pub(super) struct Offer {
    pub membership: Membership,
    pub settings: SharedSettings,
}

/// Makes an offer to the region `to`. That region learns only of a table that it has belonged to.
pub(super) async fn make(catalog: &Catalog, backend: &dyn Backend, name: &str, to: &str) -> Result<String> {
    check_name(name, "tableName")?;
    let is_linked = super::site(backend).await?.is_some_and(|site| site.link(to).is_some());
    let table = catalog.read(backend, name).await?.filter(|table| is_linked && !table.definition.deleting);
    let has_belonged = |global: &Global| global.membership.members.contains_key(to);
    let (definition, global) = match table.as_ref().map(|table| &table.definition) {
        Some(definition @ Definition { global: Some(global), .. }) if has_belonged(global) => (definition, global),
        _ => refuse!("it has no such table that {to:.32} has belonged to"),
    };

    ensure!(definition.split().is_none(), "its table is split too");
    ensure!(global.is_filled, "its table is not filled");
    ensure!(global.stage() == Stage::Open, "it is leaving the table");
    ensure!(!backend.awaits_acceptance(), "it reports a possible loss that is not accepted");
    let others = global.membership.present().filter(|(region, _)| *region != to);
    ensure!(others.count() < REGIONS_MAX, "its table has {REGIONS_MAX} regions already");
    let offer = Offer { membership: global.membership.clone(), settings: SharedSettings::of(definition) };
    Ok(serde_json::to_string(&offer).expect("its keys are strings"))
}

/// Asks all linked regions, or only `from`. Returns this region's name, and the one table that it can join. `None` if
/// it is a member of that table already.
pub(super) async fn find(backend: &dyn Backend, table: &Table, from: Option<&str>) -> Result<Option<(String, Offer)>> {
    let name = &table.name;
    let Some(site) = super::site(backend).await?.filter(|site| site.is_alive(approximate_now_ms(backend))) else {
        refuse!("this region's replicator does not report: nothing was changed; start it");
    };
    let links = Vec::from_iter(site.links.iter().filter(|link| from.is_none_or(|from| from == link.region)));
    ensure!(!links.is_empty(), "this region has no link to {:.32}: nothing was changed", from.unwrap_or("another one"));
    let requests = links.iter().map(|link| request_offer(backend, table, &site.region, &link.region).boxed());
    let responses = join_all(Vec::from_iter(requests)).await;

    let mut offers = Vec::new();
    let mut refusals = Vec::new();
    for (link, response) in links.iter().zip(responses) {
        match response {
            Ok(offer) => offers.push((&link.region, offer)),
            Err(error) => {
                refusals.push(format!("{}: {}", link.region, link.problem.as_ref().unwrap_or(&error.message)))
            }
        }
    }

    // The newest membership counts, if all offers are of that table.
    offers.sort_by_key(|(_, offer)| offer.membership.generation());
    let Some((source, offer)) = offers.pop() else {
        refuse!(
            "no region can fill {name} ({}): nothing was changed; mend that, or run `dynamo region keep` in the region \
             with the best copy",
            refusals.join("; ")
        );
    };
    let is_separate = |region: &str, theirs: &Membership| {
        theirs.id != offer.membership.id || offer.membership.stage_of(region) == Stage::Left
    };
    if let Some((other, _)) = offers.iter().find(|(region, offer)| is_separate(region, &offer.membership)) {
        refuse!("{source} and {other} have separate tables {name}: nothing was changed; choose one with --from");
    }

    // The source may not know of this region's last rejoin yet.
    let is_member = |own: &Global| {
        let known = offer.membership.members.get(&site.region);
        own.listens_to(source, &offer.membership) && known < Some(&Member { stage: Stage::Left, ..own.own() })
    };
    if table.definition.global.as_ref().is_some_and(is_member) {
        return Ok(None);
    }
    let is_unlinked = |region: &str| region != site.region && site.link(region).is_none();
    if let Some((region, _)) = offer.membership.present().find(|(region, _)| is_unlinked(region)) {
        refuse!("{name} is also in {region}, and this region has no link to it: nothing was changed; add one");
    }
    Ok(Some((site.region.clone(), offer)))
}

async fn request_offer(backend: &dyn Backend, table: &Table, own: &str, region: &str) -> Result<Offer> {
    let request = RelayRequest { table, region, operation: OPERATION, body: own.as_bytes() };
    let offer: Offer = match relay::send(backend, request, RelayTimeout::WhileReachable).await? {
        RelayResponse::Response(response) => parse(response.as_bytes())?,
        RelayResponse::Silence => refuse!("it does not answer"),
        RelayResponse::Refusal(error) => return Err(error),
    };
    ensure!(template::read(&offer.settings.template)?.keys() == table.definition.keys(), "its table has other keys");
    Ok(offer)
}
