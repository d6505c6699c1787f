//! The replicator's calls, and their responses. Regions of different releases exchange the calls of links, so these
//! never change: add a variant, or a field with a default to the parts in JSON.

use bytes::Bytes;
use dynamo_item::{
    Key, TableId,
    codec::Codec,
    enum_codec,
    region::{Generation, Round, Version},
    struct_codec,
};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use serde_json::Value;

use super::{
    Event, Global, Membership, SettingTimes,
    records::{Peer, Progress, Relay, Site},
};
use crate::streams::View;

/// A part of a message that travels as JSON.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Json<T>(pub T);

impl<T: Serialize + DeserializeOwned> Codec for Json<T> {
    fn put(&self, out: &mut Vec<u8>) {
        Bytes::from(serde_json::to_vec(&self.0).expect("keys are strings or numbers")).put(out);
    }

    fn take(input: &mut Bytes) -> Option<Self> {
        serde_json::from_slice(&<Bytes as Codec>::take(input)?).ok().map(Json)
    }
}

/// A table in all its regions: its name, and its [`Membership::id`].
pub type GlobalName = (String, u64);

/// A call to the replicator's own cluster. Each may be repeated.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LocalCall {
    /// Reports, and gets a [`Survey`] as JSON.
    Survey {
        /// The node sets its id and its time.
        site: Json<Site>,
        /// A new replicator first learns what its predecessor has reported.
        is_first: bool,
    },
    /// Changes a table's regions.
    Decide {
        /// By the name and the id that all its regions share.
        table: GlobalName,
        /// What has happened to the table's regions.
        event: Json<Event>,
    },
    /// Stores the response of a relayed call.
    Response(Json<Relay>),
    /// Gets a [`RoundResponse`](dynamo_item::region::RoundResponse), and the closed timestamp that was made. An old
    /// lock lowers that.
    Round {
        /// By its id in this region.
        table: TableId,
        /// By its number in this region's ring.
        partition: u16,
        /// The write that the partition replicates.
        round: Round,
    },
    /// Waits until a log grows that the node leads, or for a second. Gets the next `since`, and a list of [`Grown`].
    Watch {
        /// The tables of the logs.
        tables: Vec<TableId>,
        /// From this node's last response.
        since: (u64, u64),
    },
    /// Gets an optional [`Run`] for each. There is none if the response is full, or the partition has failed.
    Read(Vec<MissingEntries>),
    /// Gets a page of versions, and whether it is the last one.
    Scan {
        /// By its id in this region.
        table: TableId,
        /// By its number in this region's ring.
        partition: u16,
        /// Whether it reads the tombstones, and not the items.
        of_tombstones: bool,
        /// The page begins after this key.
        after: Option<Key>,
    },
    /// The same as at another region.
    Inspect(Inspection),
    /// Waits until the present locks have ended, and gets the log's last position.
    OutlastLocks {
        /// By its id in this region.
        table: TableId,
        /// By its number in this region's ring.
        partition: u16,
    },
}

/// A call to another region. Each may be repeated, and may arrive late.
#[derive(Debug, Clone)]
pub enum LinkCall {
    /// Gets a [`Reply`] as JSON.
    Heartbeat(Json<Heartbeat>),
    /// Gets for each batch whether the region has it now, or why not.
    Receive(Vec<Batch>),
    /// Reads for a comparison. Each [`Inspection`] names its response.
    Inspect(Inspection),
    /// Gets [`Relay::response`].
    Relay(Json<Relay>),
}

impl LinkCall {
    /// The tables whose items it reads or writes.
    pub fn tables_of_items(&self) -> Vec<&str> {
        match self {
            LinkCall::Receive(batches) => batches.iter().map(|batch| batch.table.0.as_str()).collect(),
            LinkCall::Inspect(inspection) => vec![&inspection.table().0],
            LinkCall::Heartbeat(_) | LinkCall::Relay(_) => Vec::new(),
        }
    }
}

/// A read for a comparison. A *digest* stands for an item's value and write timestamp.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Inspection {
    /// Gets the keys and digests of a page, and where the next one begins.
    List {
        /// By the name and the id that all its regions share.
        table: GlobalName,
        /// A partition, and the key after which the page begins.
        from: (u16, Option<Key>),
    },
    /// Gets the digests of those of the items that exist.
    Lookup {
        /// By the name and the id that all its regions share.
        table: GlobalName,
        /// The keys of the items, as they are stored.
        keys: Vec<Key>,
    },
    /// Gets the keys as people write them.
    Show {
        /// By the name and the id that all its regions share.
        table: GlobalName,
        /// The keys of the items, as they are stored.
        keys: Vec<Key>,
    },
}

impl Inspection {
    /// The table that it reads.
    pub fn table(&self) -> &GlobalName {
        let (Self::List { table, .. } | Self::Lookup { table, .. } | Self::Show { table, .. }) = self;
        table
    }
}

/// The response to [`Inspection::List`].
pub type Listed = (Vec<(Key, u64)>, Option<(u16, Option<Key>)>);

/// A log, its partition, and its last chosen position.
pub type Grown = ((TableId, u16), u64);

/// Entries of a log that a link has not sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MissingEntries {
    /// The log's table.
    pub table: TableId,
    /// The partition that has the log.
    pub partition: u16,
    /// The link's cursor.
    pub link: TableId,
    /// They begin after this position.
    pub after: u64,
    /// They end here.
    pub last: u64,
    /// For the entries up to here, the node reads the present state of their items. See
    /// [`Fence::start_position`](dynamo_item::region::Fence::start_position).
    pub noted: u64,
    /// Whether it leaves these out, because the copy waits.
    pub skips_noted: bool,
}

/// This region's own writes among the first [`MissingEntries`] entries.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Run {
    /// The last position that it covers.
    pub last: u64,
    /// In order.
    pub versions: Vec<Version>,
    /// The age of the first one.
    pub age_ms: u64,
    /// Whether the log lacks entries that the link needs.
    pub has_gap: bool,
}

/// Writes of one table.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Batch {
    /// By the name and the id that all its regions share.
    pub table: GlobalName,
    /// The generation under which they were read.
    pub generation: Generation,
    /// Those of one item are in order.
    pub versions: Vec<Version>,
}

/// What the replicator needs to know about its cluster.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Survey {
    /// What is stored now.
    pub site: Site,
    /// The ring's number of partitions.
    pub partitions: u32,
    /// The cluster's time.
    pub now_us: u64,
    /// The closed timestamp that a round may store now.
    #[serde(rename = "promise_us")]
    pub closed_timestamp_us: u64,
    /// The tables that have other regions.
    pub tables: Vec<Surveyed>,
    /// What these have reported.
    pub peers: Vec<Peer>,
    /// The calls that wait.
    pub relays: Vec<Relay>,
}

/// A table with other regions.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Surveyed {
    /// The table's name, which is the same in all its regions.
    pub name: String,
    /// The number in its [`TableId`].
    pub id: u64,
    /// Its regions, and this region's state among them.
    pub global: Global,
    /// The part of its definition that all regions share.
    pub template: String,
    /// When each of these settings has changed.
    pub setting_times: SettingTimes,
    /// The view of its stream.
    pub view: Option<View>,
    /// Whether a client has asked for its encryption.
    #[serde(default)]
    pub wants_encryption: bool,
    /// Whether the cluster reports a possible loss that is not accepted.
    pub awaits_acceptance: bool,
    /// How far its disks may go back.
    pub age_rule: AgeRule,
}

/// What the replicator needs to judge the age of a table's disks (REGIONS.md, rule 9, "Old disks").
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct AgeRule {
    /// A partition may go back this far.
    pub margin_us: u64,
    /// When this region has created the table.
    pub created_us: u64,
    /// The partition that holds the definition.
    pub catalog_partition: u16,
}

/// Which cluster is at one end of a link. It travels as a pair.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(from = "(String, u64)", into = "(String, u64)")]
pub struct SiteIdentity {
    /// See [`Site::region`].
    pub region: String,
    /// See [`Site::id`].
    pub id: u64,
}

impl From<(String, u64)> for SiteIdentity {
    fn from((region, id): (String, u64)) -> Self {
        Self { region, id }
    }
}

impl From<SiteIdentity> for (String, u64) {
    fn from(site: SiteIdentity) -> Self {
        (site.region, site.id)
    }
}

/// A table's shared settings, with the time of their last change. It travels as a pair.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(from = "(u64, String)", into = "(u64, String)")]
pub struct DatedTemplate {
    /// See [`Global::settings_us`].
    pub time_us: u64,
    /// See [`Surveyed::template`].
    pub template: String,
}

impl From<(u64, String)> for DatedTemplate {
    fn from((time_us, template): (u64, String)) -> Self {
        Self { time_us, template }
    }
}

impl From<DatedTemplate> for (u64, String) {
    fn from(dated: DatedTemplate) -> Self {
        (dated.time_us, dated.template)
    }
}

/// What a link tells the other region, about once a second.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Heartbeat {
    /// The cluster that sends it.
    pub from: SiteIdentity,
    /// The regions to which the sender has links.
    pub links: Vec<String>,
    /// The tables that both have. `None` until the link has found the right cluster.
    pub tables: Option<Vec<Shared>>,
    /// In PEM: the authorities of the sender's cluster, and the present certificates of the links to it. No key.
    pub certificates: Option<String>,
}

/// A table, as one of its regions has it.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Shared {
    /// The table's name, which is the same in all its regions.
    pub name: String,
    /// The table's regions, as far as the sender knows them.
    pub membership: Membership,
    /// See [`Global::is_filled`].
    pub is_filled: bool,
    /// The settings that all regions share, as the sender has them.
    pub settings: DatedTemplate,
    /// When each setting has changed. `None` shows a region before release 0.5, which gets [`Found::too_old`].
    pub setting_times: Option<SettingTimes>,
    /// A new region begins with such a stream.
    pub view: Option<View>,
    /// A new region must have encrypted volumes.
    #[serde(default)]
    pub wants_encryption: bool,
    /// How far the sender's links are.
    pub progress: Progress,
}

/// The response to a [`Heartbeat`].
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Reply {
    /// The cluster that answers.
    pub from: SiteIdentity,
    /// Its cluster's time.
    pub now_us: u64,
    /// One for each table of the heartbeat, or why the region does not listen.
    pub tables: Result<Vec<Found>, String>,
}

impl Reply {
    /// Reads a reply, and refuses each table that a node before release 0.5 has reported. Such a node
    /// shows itself by a report without low watermarks.
    pub fn read(json: &Value) -> Option<Self> {
        let mut reply = Self::deserialize(json).ok()?;
        for (index, found) in reply.tables.iter_mut().flatten().enumerate() {
            let report = &json["tables"]["Ok"][index]["Member"][1];
            if report.is_object() && report.get("floors").is_none() {
                *found = Found::too_old(&reply.from.region);
            }
        }
        Some(reply)
    }
}

/// What a region has under a table's name.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Found {
    /// The table, with this membership. Before the heartbeat, it held this report of the sender.
    Member(Membership, Progress),
    /// No table.
    Nothing,
    /// Another table of this name, or one that the region can't create. The text says which.
    #[serde(rename = "Stranger")]
    SeparateTable(String),
    /// It can't tell at present, for this reason.
    Failure(String),
}

impl Found {
    /// The refusal to share a table with a region before release 0.5. Its old disks could bring deleted items back.
    pub fn too_old(region: &str) -> Self {
        Self::Failure(format!(
            "{region:.32} runs a release before 0.5: no writes are exchanged, and both regions keep theirs; upgrade \
             the nodes and the replicator of {region:.32} to 0.5, and the regions catch up by themselves"
        ))
    }
}

struct_codec!(MissingEntries { table, partition, link, after, last, noted, skips_noted });
struct_codec!(Run { last, versions, age_ms, has_gap });
struct_codec!(Batch { table, generation, versions });
enum_codec!(LocalCall {
    1 => Survey { site, is_first },
    2 => Decide { table, event },
    3 => Response(relay),
    4 => Round { table, partition, round },
    5 => Watch { tables, since },
    6 => Read(wanted),
    7 => Scan { table, partition, of_tombstones, after },
    8 => Inspect(inspection),
    9 => OutlastLocks { table, partition },
});
enum_codec!(LinkCall { 1 => Heartbeat(heartbeat), 2 => Receive(batches), 3 => Inspect(inspection), 4 => Relay(relay) });
enum_codec!(Inspection { 1 => List { table, from }, 2 => Lookup { table, keys }, 3 => Show { table, keys } });

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn found_in(report: Value) -> Found {
        let member = json!({ "Member": [{ "id": 1, "members": {}, "restarts": [] }, report] });
        let json = json!({ "from": ["us", 7], "now_us": 1, "tables": { "Ok": ["Nothing", member] } });
        let mut found = Reply::read(&json).unwrap().tables.unwrap();
        assert!(matches!(found[0], Found::Nothing));
        found.remove(1)
    }

    #[test]
    fn a_report_of_a_release_before_0_5_is_refused_with_advice() {
        let of_0_4_0 = json!({ "generation": 1, "promised_us": 2, "delivered_us": {}, "greetings": 3 });
        let Found::Failure(why) = found_in(of_0_4_0) else { panic!("it is taken") };
        assert!(why.contains("upgrade the nodes and the replicator of us to 0.5"), "{why}");
        assert!(matches!(found_in(json!(Progress::default())), Found::Member(..)));
    }
}
