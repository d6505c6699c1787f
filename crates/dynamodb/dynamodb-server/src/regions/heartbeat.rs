//! Answers the heartbeat of another region's replicator.
//!
//! A heartbeat names each table that the sender shares with this region. For each one, this region creates the table,
//! or merges the sender's membership and settings into its own. It stores the sender's progress in that region's
//! [`Peer`] record, and replies with what it has found under the table's name.

use std::{collections::BTreeSet, sync::Arc};

use dynamo_item::Condition;
use dynamo_table_layer::{
    definition::{Definition, Encryption},
    mailbox,
    regions::{
        Event, Global, Stage, StoredLowWatermarks,
        calls::{Found, Heartbeat, Reply, Shared, SiteIdentity},
        records::{Peer, Progress},
    },
    streams::approximate_now_ms,
};

use super::{
    change, global_of,
    settings::{self, SharedSettings},
};
use crate::{
    Api, Backend,
    definition::Table,
    error::{Result, refuse},
    parameters::check_name,
    tables::template,
};

/// The words by which a sender can recognise that this region has deleted the table. A refusal travels only as text.
pub const TABLE_DELETED: &str = "has deleted this table";

/// Room for about a hundred certificates.
const CERTIFICATES_BYTES_MAX: usize = 64 << 10;

/// Replies to a heartbeat. `audit` gets a sentence for each change of a definition.
pub(super) async fn serve(
    api: &Api,
    backend: &dyn Backend,
    heartbeat: Heartbeat,
    audit: &(dyn Fn(String) + Sync),
) -> Result<Reply> {
    let Some(site) = super::site(backend).await? else {
        refuse!(
            "that cluster is no region yet: nothing was sent; give it a name and a link back, and read the log of its \
             replicator"
        );
    };
    let SiteIdentity { region: from, id: sender_id } = &heartbeat.from;
    let own = &site.region;
    // Only the cluster that this region's own link reaches may speak for a region.
    let tables = match site.link(from) {
        None => Err(format!("{own} has no link back to {from:.32}: nothing was sent; add one there")),
        Some(link) if link.id == Some(*sender_id) => {
            Ok(Exchange { api, backend, own, from, audit }.run(&heartbeat).await?)
        }
        Some(link) => Err(match &link.problem {
            Some(why) if link.id.is_none() => format!("the link back from {own} has not worked yet: {why}"),
            _ => format!(
                "the link back from {own} has last reached another cluster with the name {from}: nothing was sent; \
                 point that link at this cluster, or give this one its own name"
            ),
        }),
    };
    Ok(Reply { from: SiteIdentity { region: site.region, id: site.id }, now_us: backend.wall_clock().us, tables })
}

/// The handling of one heartbeat from a region that is who it claims to be.
struct Exchange<'a> {
    api: &'a Api,
    backend: &'a dyn Backend,
    /// This region's name.
    own: &'a str,
    /// The sender's region.
    from: &'a str,
    audit: &'a (dyn Fn(String) + Sync),
}

impl Exchange<'_> {
    /// Returns what this region has found for each table of the heartbeat.
    async fn run(&self, heartbeat: &Heartbeat) -> Result<Vec<Found>> {
        let Exchange { api, backend, from, .. } = *self;
        let Some(shared_tables) = &heartbeat.tables else { return Ok(Vec::new()) };
        let (peers, versions): (Vec<Peer>, Vec<_>) = mailbox::list::<Peer>(backend, "").await?.into_iter().unzip();
        let (stored, condition) = match peers.iter().position(|peer| peer.region == from) {
            Some(index) => (peers[index].clone(), Condition::Version(versions[index])),
            None => (Peer::default(), Condition::Absent),
        };
        let is_idle = shared_tables.is_empty() && stored.tables.is_empty();
        let own_tables = if is_idle { Vec::new() } else { api.database.catalog.read_all(backend).await? };

        let mut peer = Peer { region: from.to_owned(), links: heartbeat.links.clone(), ..stored.clone() };
        if let Some(pem) = &heartbeat.certificates
            && pem.len() <= CERTIFICATES_BYTES_MAX
        {
            peer.certificates = Some(pem.clone());
        }
        let mut found = Vec::new();
        for shared in shared_tables {
            let index = own_tables.binary_search_by(|table| (*table.name).cmp(&shared.name)).ok();
            let table = index.map(|index| own_tables[index].clone()).filter(|table| !table.definition.deleting);
            found.push(self.on_table(shared, table, &mut peer, &peers).await);
        }
        self.forget_unshared(&mut peer, &own_tables, shared_tables);

        // A peer's record exists only once all its tables exist here.
        let lacks_tables = stored.region.is_empty() && found.iter().any(|found| matches!(found, Found::Failure(_)));
        if peer != stored && !lacks_tables {
            mailbox::put(backend, &peer, condition).await?;
        }
        Ok(found)
    }

    /// Drops the peer's reports about tables that neither region shares with the other any more.
    ///
    /// The heartbeat alone can't decide that. A late one would undo a newer one, and the sender would then take this
    /// region's disks for older.
    fn forget_unshared(&self, peer: &mut Peer, own_tables: &[Arc<Table>], shared_tables: &[Shared]) {
        let mut ids = BTreeSet::from_iter(shared_tables.iter().map(|shared| shared.membership.id));
        for global in own_tables.iter().filter_map(|table| table.definition.global.as_ref()) {
            if global.membership.stage_of(self.from) != Stage::Left {
                ids.insert(global.membership.id);
            }
        }
        peer.tables.retain(|id, _| ids.contains(id));
    }

    /// Handles one table of the heartbeat. `table` is this region's living table of that name.
    async fn on_table(&self, shared: &Shared, table: Option<Arc<Table>>, peer: &mut Peer, peers: &[Peer]) -> Found {
        let Exchange { own, from, .. } = *self;
        if shared.setting_times.is_none() {
            return Found::too_old(from);
        }
        if table.is_none() && peer.is_outdated(&shared.membership, own) {
            return Found::Failure(format!(
                "{own} {TABLE_DELETED}, after the two regions had parted: nothing was written there; \
                 run `dynamo region remove {own} --table {} --force` in {from}",
                shared.name
            ));
        }
        peer.note_departures(&shared.membership, own);
        let is_new_here = table.is_none() && shared.membership.stage_of(own) == Stage::Joining;
        if is_new_here && shared.wants_encryption && !self.api.declared.volumes_encrypted {
            return Found::SeparateTable(format!(
                "the table asks for encryption, and {own} does not declare that its volumes are encrypted: nothing was \
                 written there; declare that, see docs/using/DYNAMODB.md#encryption-at-rest"
            ));
        }

        let table = match self.synchronize(shared, table).await {
            Ok(Some(table)) => table,
            Ok(None) => return Found::Nothing,
            Err(error) => return Found::Failure(format!("{own}: {}", error.message)),
        };
        match global_of(&table, shared.membership.id) {
            Some(global) if !have_removed_each_other(global, from, shared) => {
                take_report(peer, peers, global, shared, self.backend.wall_clock().us)
            }
            _ => Found::SeparateTable(explain_separate_table(own, &table, shared)),
        }
    }

    /// Brings this region's definition up to date with the sender's. Returns the table that has the name afterwards.
    async fn synchronize(&self, shared: &Shared, table: Option<Arc<Table>>) -> Result<Option<Arc<Table>>> {
        let Some(table) = table else { return self.create_replica(shared).await };
        // Such a table stands in for a replica: it comes from an export or an old backup, or a client has created it.
        let is_stand_in = table.definition.global.is_none()
            && shared.membership.stage_of(self.own) == Stage::Open
            && !has_other_keys(&table, shared);
        if is_stand_in { self.mark_as_split(shared).await } else { self.merge(shared, table).await }
    }

    /// Creates an empty replica, if both regions are members and the sender can fill it.
    async fn create_replica(&self, shared: &Shared) -> Result<Option<Arc<Table>>> {
        let Exchange { api, backend, own, from, audit } = *self;
        let Shared { name, membership, .. } = shared;
        let is_wanted = membership.stage_of(own) <= Stage::Open && membership.stage_of(from) != Stage::Left;
        if !is_wanted || !shared.is_filled {
            return Ok(None);
        }
        check_name(name, "tableName")?;

        let mut global = Global::empty(own, membership.clone(), backend.losses());
        // This region may have had the table before, and have lost its disks.
        global.apply(&Event::Restart(None), backend.random());
        let settings = SharedSettings::sent_in(shared);
        let mut definition = Definition { global: Some(global), ..template::read(&settings.template)? };
        settings.store_times(&mut definition);
        definition.extensions.encryption = shared.wants_encryption.then_some(Encryption { kms_key: None });
        definition.extensions.replica.is_rebuilt = membership.stage_of(own) == Stage::Open;

        let (table, is_new) = api.database.catalog.find_or_create(backend, name, definition, shared.view).await?;
        if is_new {
            audit(format!("create the table {name} for {from}"));
        }
        Ok(Some(table))
    }

    /// Lets a table without regions show as split from the sender's, so that a person can let it rejoin.
    async fn mark_as_split(&self, shared: &Shared) -> Result<Option<Arc<Table>>> {
        let Exchange { api, backend, own, from, audit } = *self;
        let Shared { name, membership, .. } = shared;
        let split = |definition: &mut Definition| {
            if definition.global.is_none() {
                definition.note_restored(membership.members.keys().cloned().collect(), approximate_now_ms(backend));
                definition.split_restored(own, backend);
            }
            Ok(())
        };
        audit(format!("report the table {name} as split from {from}"));
        api.database.catalog.change(backend, name, &split).await
    }

    /// Takes the members and the settings that are newer in the sender's region.
    async fn merge(&self, shared: &Shared, table: Arc<Table>) -> Result<Option<Arc<Table>>> {
        let Exchange { api, backend, from, audit, .. } = *self;
        let Shared { name, membership, .. } = shared;
        let Some(global) = global_of(&table, membership.id).filter(|global| global.listens_to(from, membership)) else {
            return Ok(Some(table));
        };

        // Most heartbeats change nothing. A trial on copies spares them the write to the catalog.
        let event = Event::MergeMembership(from.to_owned(), membership.clone());
        let mut merged = global.clone();
        merged.apply(&event, 0);
        let changed_settings = settings::take_newer(&mut table.definition.clone(), shared, backend)?;
        if merged == *global && changed_settings.is_none() {
            return Ok(Some(table));
        }

        let edit = |definition: &mut Definition| {
            if definition.global.as_ref().is_some_and(|global| global.listens_to(from, membership)) {
                settings::take_newer(definition, shared, backend)?;
            }
            definition.apply_event(&event, backend);
            Ok(())
        };
        let changed = change(&api.database.catalog, backend, name, membership.id, &edit).await?;
        audit(match changed_settings {
            Some(names) => format!("take the settings of the table {name} from {from}: {names:?}"),
            None => format!("take the regions of the table {name} from {from}"),
        });
        Ok(changed)
    }
}

/// Whether the sender wants this region as a new member, although this one has removed the sender by force.
fn have_removed_each_other(global: &Global, from: &str, shared: &Shared) -> bool {
    let is_added_again = shared.membership.incarnation_of(&global.region) > global.own().incarnation;
    is_added_again && !global.listens_to(from, &shared.membership)
}

/// Puts a member's report into its record. The reply has the report before it, and all low watermarks that this region
/// knows.
fn take_report(peer: &mut Peer, peers: &[Peer], global: &Global, shared: &Shared, now_us: u64) -> Found {
    let membership = &global.membership;
    peer.note_departures(membership, &global.region);
    let held = peer.tables.entry(membership.id).or_default();
    let before = Progress { low_watermarks: StoredLowWatermarks::reported_by(peers, membership), ..held.clone() };
    if global.listens_to(&peer.region, &shared.membership) {
        held.low_watermarks.unite(&shared.progress.low_watermarks, membership);
        if shared.progress.generation == membership.generation().hash {
            held.raise(&shared.progress, now_us);
        }
    }
    Found::Member(membership.clone(), before)
}

fn has_other_keys(table: &Table, shared: &Shared) -> bool {
    let their_template = &shared.settings.template;
    template::read(their_template).is_ok_and(|theirs| theirs.keys() != table.definition.keys())
}

fn explain_separate_table(region: &str, table: &Table, shared: &Shared) -> String {
    let name = &table.name;
    if has_other_keys(table, shared) {
        format!(
            "{region} has a separate table {name}, with other keys: nothing was written there; delete that table first"
        )
    } else {
        format!(
            "{region} has a separate table {name}: nothing was written there; run `dynamo region rejoin --table \
             {name}` in {region}, which saves what only that table has"
        )
    }
}
