//! `dynamo ring` without a subcommand: shows each node's share of the ring, and where a key is stored (§4.2, §4.3).

use std::ffi::OsString;

use clap::Args;
use dynamo_ring::{Position, Ring};
use dynamo_text::counted_ungrouped;
use dynamo_wire::v1;
use serde::Serialize;
use serde_json::{Value, json};

use crate::{args, failure::Failure, output};

#[derive(Debug, Args)]
pub struct Show {
    /// Show the partition and the preference list of this key
    #[arg(long, allow_hyphen_values = true)]
    key: Option<OsString>,
    /// The key is given in base64, for keys that are not text
    #[arg(long, requires = "key")]
    key_base64: bool,
    #[command(flatten)]
    endpoint: args::Endpoint,
    #[command(flatten)]
    output: args::Output,
}

impl Show {
    pub async fn run(self) -> Result<(), Failure> {
        let key = self.key.as_ref().map(|key| args::key_bytes(key, self.key_base64)).transpose()?;
        let mut description = self.endpoint.connect().await?.describe_ring().await?;
        // The ring sorts its members by id. Users look for names.
        description.members.sort_by(|one, other| one.name.cmp(&other.name));
        match &key {
            Some(key) => self.show_key(key, &description),
            None => self.show_ring(&description),
        }
    }

    fn show_ring(&self, description: &v1::DescribeRingResponse) -> Result<(), Failure> {
        if self.output.json() {
            return output::document(&ring_document(description));
        }
        output::line(format!(
            "Cluster {}, ring epoch {}: {}, {} of each",
            description.cluster,
            description.epoch,
            counted_ungrouped(description.partitions, "partition"),
            counted_ungrouped(description.replicas, "replica")
        ))?;
        let rows = description.members.iter().map(|member| member_row(member, description)).collect();
        let header = ["ID", "ZONE", "STATE", "TOKENS", "SHARE", "ENDPOINT"];
        output::print_table(&output::table(&header, &["TOKENS", "SHARE"], rows))
    }

    fn show_key(&self, key: &[u8], description: &v1::DescribeRingResponse) -> Result<(), Failure> {
        let ring = Ring::decode(&description.ring)
            .map_err(|error| Failure::unavailable(format!("the node's ring can't be read: {error}")))?;
        let placement = Placement::of(key, &ring, description);
        if self.output.json() {
            return output::document(&placement.document(key));
        }

        let Placement { position, partition, replicas, fallbacks } = placement;
        output::line(format!(
            "{} is at {position} on the ring, in partition {partition} of {}",
            args::display_key(key),
            description.partitions
        ))?;
        let mut rows = Vec::new();
        for (role, nodes) in [("home", replicas), ("fallback", fallbacks)] {
            for PlacedNode { id, zone, state, endpoint } in nodes {
                rows.push([role, id, zone, state, endpoint].map(str::to_owned).to_vec());
            }
        }
        output::print_table(&output::table(&["ROLE", "ID", "ZONE", "STATE", "ENDPOINT"], &[], rows))
    }
}

fn member_row(member: &v1::RingMember, ring: &v1::DescribeRingResponse) -> Vec<String> {
    vec![
        member.name.clone(),
        member.zone.clone(),
        member.state.clone(),
        member.tokens.to_string(),
        format!("{:.1}%", 100.0 * share(member, ring)),
        member.client_address.clone(),
    ]
}

/// The part of the ring's tokens that the member has.
fn share(member: &v1::RingMember, ring: &v1::DescribeRingResponse) -> f64 {
    f64::from(member.tokens) / f64::from(ring.partitions.max(1))
}

fn ring_document(ring: &v1::DescribeRingResponse) -> Value {
    let members: Vec<Value> = ring
        .members
        .iter()
        .map(|member| {
            json!({
                "id": member.name,
                "node_id": member.id,
                "zone": member.zone,
                "weight": member.weight,
                "state": member.state,
                "tokens": member.tokens,
                "share": share(member, ring),
                "endpoint": member.client_address,
            })
        })
        .collect();
    json!({
        "cluster": ring.cluster, "epoch": ring.epoch, "partitions": ring.partitions, "replicas": ring.replicas,
        "members": members,
    })
}

/// Where a key is stored.
struct Placement<'a> {
    /// The key's hash, in hexadecimal.
    position: String,
    partition: u16,
    replicas: Vec<PlacedNode<'a>>,
    /// The other members, in the order of the preference list.
    fallbacks: Vec<PlacedNode<'a>>,
}

#[derive(Serialize)]
struct PlacedNode<'a> {
    id: &'a str,
    zone: &'a str,
    state: &'a str,
    endpoint: &'a str,
}

impl<'a> Placement<'a> {
    fn of(key: &[u8], ring: &'a Ring, description: &'a v1::DescribeRingResponse) -> Self {
        let position = Position::of(key);
        let partition = ring.partitions().partition_of(position);
        let mut replicas = Vec::new();
        for member in ring.walk(partition) {
            // The ring itself has no states and no addresses.
            let known = description.members.iter().find(|known| known.name == member.name);
            replicas.push(PlacedNode {
                id: &member.name,
                zone: &member.zone,
                state: known.map_or("unknown", |known| known.state.as_str()),
                endpoint: known.map_or("", |known| known.client_address.as_str()),
            });
        }
        let fallbacks = replicas.split_off(ring.replicas().min(replicas.len()));
        Self { position: format!("{:032x}", position.0), partition: partition.0, replicas, fallbacks }
    }

    fn document(&self, key: &[u8]) -> Value {
        json!({
            "key": output::bytes_to_json(key), "position": self.position, "partition": self.partition,
            "preference_list": self.replicas, "fallbacks": self.fallbacks,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use dynamo_ring::{Member, NodeId, PartitionCount};

    #[test]
    fn a_key_shows_its_replicas_first_and_every_other_node_once() {
        let members = ["a", "b", "c", "d", "e"].map(|name| Member {
            id: NodeId::initial("test", name),
            name: name.into(),
            zone: format!("zone-{name}"),
            weight: 1,
        });
        let partitions = PartitionCount::try_from(64).unwrap();
        let ring = Ring::bootstrap(3, partitions, members.to_vec()).unwrap();
        let document = Placement::of(b"cart:alice", &ring, &Default::default()).document(b"cart:alice");
        let replicas = &document["preference_list"];
        let fallbacks = &document["fallbacks"];
        assert_eq!((replicas.as_array().unwrap().len(), fallbacks.as_array().unwrap().len()), (3, 2));
        let partition = partitions.partition_of(Position::of(b"cart:alice"));
        assert_eq!(replicas[0]["id"], ring.walk(partition).next().unwrap().name.as_str());
        assert_eq!(document["partition"], partition.0);
    }
}
