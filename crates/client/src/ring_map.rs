//! What a client knows about its cluster: the ring, and the addresses of its members.

use std::{sync::Arc, time::Duration};

use dynamo_ring::{Partition, Position, Ring};
use dynamo_wire::v1::{DescribeRingRequest, DescribeRingResponse, kv_client::KvClient};
use tokio::time::{Instant, timeout};
use tonic::Status;

use crate::{
    channel::NodeChannel,
    connect::{Connector, unreachable, untrusted},
    error::{Code, Error, cause_of, not_a_node_message},
};

/// After this time the client reads the map again, so that it also learns of changes that cause no errors.
const AGE_MAX: Duration = Duration::from_secs(60);
/// The same for a map that lacks addresses, as in a cluster that has just started.
const AGE_INCOMPLETE: Duration = Duration::from_secs(1);
/// The same for a map with a demoted node, so that the client soon uses that node again when it is well.
const AGE_DEMOTED: Duration = Duration::from_secs(5);
/// The description of any possible ring is smaller than this.
const DESCRIPTION_BYTES: usize = 64 << 20;

/// The ring, and the addresses of its members.
pub(crate) struct RingMap {
    pub(crate) ring: Arc<Ring>,
    /// Clients' addresses, by the index of the ring's members. Empty if not known.
    addresses: Vec<Arc<str>>,
    /// The addresses of the members that are sick, and that the cluster does without.
    demoted: Vec<String>,
    fetched_at: Instant,
    /// How long the map is used.
    age_max: Duration,
}

impl RingMap {
    /// The map that a node describes.
    pub(crate) fn of(description: &DescribeRingResponse) -> Result<Self, Error> {
        let ring = Ring::decode(&description.ring).map_err(|error| {
            let message = format!(
                "the ring of cluster {:?} can't be read ({error}): nothing was read or written; is this client older \
                 than the cluster?",
                description.cluster
            );
            Error::new(Code::Internal, message)
        })?;

        let address = |id: String| {
            let described = description.members.iter().find(|member| member.id == id);
            described.map_or("", |member| member.client_address.as_str()).into()
        };
        let addresses = ring.members().iter().map(|member| address(member.id.to_string())).collect();
        let demoted = description.members.iter().filter(|member| member.demoted);
        let demoted = demoted.map(|member| member.client_address.clone()).collect();
        let map = Self { ring: Arc::new(ring), addresses, demoted, fetched_at: Instant::now(), age_max: AGE_MAX };
        Ok(map.with_age_max())
    }

    /// Replaces this map by a newer one of the same cluster. Fails if the other one is older, because its node lags
    /// behind. Addresses that the newer map lacks are kept.
    pub(crate) fn followed_by(&self, mut newer: Self) -> Result<Self, Error> {
        let theirs = newer.ring.epoch();
        let ours = self.ring.epoch();
        if theirs < ours {
            return Err(Error::new(Code::NotReady, format!("the node has ring {theirs}, and ours is {ours}")));
        }

        for (member, address) in newer.ring.members().iter().zip(&mut newer.addresses) {
            if address.is_empty()
                && let Some(known) = self.ring.members().iter().position(|known| known.id == member.id)
            {
                *address = self.addresses[known].clone();
            }
        }
        Ok(newer.with_age_max())
    }

    fn with_age_max(mut self) -> Self {
        let complete = self.addresses.iter().all(|address| !address.is_empty());
        self.age_max = match (complete, self.demoted.is_empty()) {
            (false, _) => AGE_INCOMPLETE,
            (true, false) => AGE_DEMOTED,
            (true, true) => AGE_MAX,
        };
        self
    }

    /// Whether the node at this address is demoted. It still answers, so it is the last resort.
    pub(crate) fn is_demoted(&self, address: &str) -> bool {
        self.demoted.iter().any(|demoted| demoted == address)
    }

    /// Whether it is time to read the map again.
    pub(crate) fn is_old(&self) -> bool {
        self.fetched_at.elapsed() > self.age_max
    }

    /// The known addresses of the nodes for a key: its replicas in the order of preference, then the fallbacks.
    pub(crate) fn walk(&self, key: &[u8]) -> impl Iterator<Item = &Arc<str>> {
        self.walk_partition(self.ring.partitions().partition_of(Position::of(key)))
    }

    /// The known address of a key's first replica in a zone.
    pub(crate) fn replica_in(&self, zone: &str, key: &[u8]) -> Option<&Arc<str>> {
        let walk = self.ring.walk_ids(self.ring.partitions().partition_of(Position::of(key)));
        let mut replicas = walk[..self.ring.replicas()].iter().map(|index| usize::from(*index));
        let index_in_zone = replicas.find(|index| self.ring.members()[*index].zone == zone)?;
        Some(&self.addresses[index_in_zone]).filter(|address| !address.is_empty())
    }

    /// The known addresses of the nodes for a partition, in the order of [`RingMap::walk`].
    pub(crate) fn walk_partition(&self, partition: Partition) -> impl Iterator<Item = &Arc<str>> {
        let walk = self.ring.walk_ids(partition).iter().map(|index| &self.addresses[usize::from(*index)]);
        walk.filter(|address| !address.is_empty())
    }

    /// All known addresses.
    pub(crate) fn addresses(&self) -> impl Iterator<Item = &Arc<str>> {
        self.addresses.iter().filter(|address| !address.is_empty())
    }
}

/// Connects to a node and asks it for the ring of the client's cluster.
pub(crate) async fn describe(
    connector: &Connector,
    address: &str,
    time_limit: Duration,
) -> Result<DescribeRingResponse, Error> {
    let request = async {
        let channel = connector.unchecked_channel(address).await?;
        describe_over(&channel, connector, address, time_limit).await
    };
    timeout(time_limit, request).await.unwrap_or_else(|_| Err(silent(address)))
}

/// The same over an existing connection.
///
/// # Errors
/// Among others: the node belongs to another cluster than the client.
pub(crate) async fn describe_over(
    channel: &NodeChannel,
    connector: &Connector,
    address: &str,
    time_limit: Duration,
) -> Result<DescribeRingResponse, Error> {
    let mut client = KvClient::new(channel.clone()).max_decoding_message_size(DESCRIPTION_BYTES);
    let described =
        timeout(time_limit, client.describe_ring(DescribeRingRequest {})).await.map_err(|_| silent(address))?;
    let described = described.map_err(|status| not_described(&status, address))?.into_inner();
    connector.check_cluster(address, &described.cluster)?;
    Ok(described)
}

fn silent(address: &str) -> Error {
    let message = format!(
        "{address} does not answer: nothing was read or written; is it a node, and is it running? Try again, or name \
         another endpoint"
    );
    Error::new(Code::Unreachable, message)
}

/// The error if something answers, but does not describe a ring like a node.
fn not_described(status: &Status, address: &str) -> Error {
    use std::error::Error as _;
    if let Some(error) = Error::from_metadata(status, address) {
        return error;
    }
    if let Some(why) = dynamo_tls::refusal(status) {
        return untrusted(address, &why);
    }
    let cause = cause_of(status);
    match status.code() {
        tonic::Code::Unimplemented => Error::new(Code::BadEndpoint, not_a_node_message(address)),
        // The answer is no HTTP/2, or the error of another gRPC server.
        tonic::Code::Internal => not_a_node(address, &cause),
        _ if status.source().is_none() => not_a_node(address, &cause),
        _ => {
            let hint = "does it want TLS (--tls-ca), or a certificate of yours?";
            unreachable(address, &format!("it accepts the connection and ends it: {cause}; {hint}"))
        }
    }
}

fn not_a_node(address: &str, cause: &str) -> Error {
    let message = format!(
        "{address} does not answer as a node of a Dynamo cluster ({cause}): nothing was read or written; check the \
         address, and whether it wants TLS (--tls-ca) or has none"
    );
    Error::new(Code::BadEndpoint, message)
}

#[cfg(test)]
mod tests {
    use dynamo_ring::{Member, NodeId, PartitionCount};
    use dynamo_wire::v1::RingMember;

    use super::*;

    fn description(cluster: &str, addresses: [&str; 2]) -> DescribeRingResponse {
        let member = |name: &str| Member {
            id: NodeId::initial(cluster, name),
            name: name.to_owned(),
            zone: name.to_owned(),
            weight: 1,
        };
        let members = vec![member("one"), member("two")];
        let described = members.iter().zip(addresses).map(|(member, address)| RingMember {
            id: member.id.to_string(),
            client_address: address.to_owned(),
            ..RingMember::default()
        });
        let members_described = described.collect();
        let ring = Ring::bootstrap(2, PartitionCount::try_from(8).unwrap(), members).unwrap();
        DescribeRingResponse {
            cluster: cluster.to_owned(),
            members: members_described,
            ring: ring.encode().into(),
            ..DescribeRingResponse::default()
        }
    }

    fn map(cluster: &str, addresses: [&str; 2]) -> RingMap {
        RingMap::of(&description(cluster, addresses)).unwrap()
    }

    fn addresses(map: &RingMap) -> Vec<&str> {
        let mut addresses: Vec<&str> = map.addresses().map(AsRef::as_ref).collect();
        addresses.sort_unstable();
        addresses
    }

    #[tokio::test(start_paused = true)]
    async fn a_map_that_lacks_addresses_is_old_sooner_than_a_complete_one() {
        let complete = map("shop", ["a:1", "b:1"]);
        let incomplete = map("shop", ["a:1", ""]);
        assert!(!complete.is_old() && !incomplete.is_old());
        tokio::time::advance(AGE_INCOMPLETE * 2).await;
        assert!(!complete.is_old() && incomplete.is_old());
        tokio::time::advance(AGE_MAX).await;
        assert!(complete.is_old());
    }

    #[tokio::test]
    async fn a_newer_map_keeps_the_addresses_that_it_lacks() {
        let newer = map("shop", ["a:1", "b:1"]).followed_by(map("shop", ["a:2", ""])).unwrap();
        assert_eq!(addresses(&newer), ["a:2", "b:1"]);
    }

    #[tokio::test]
    async fn a_ring_that_can_not_be_read_is_an_error_and_no_panic() {
        for ring in [&b""[..], b"ring", &[255; 100]] {
            let described = DescribeRingResponse {
                ring: bytes::Bytes::copy_from_slice(ring),
                ..description("shop", ["a:1", "b:1"])
            };
            assert_eq!(RingMap::of(&described).map(|_| ()).unwrap_err().code, Code::Internal);
        }
    }

    #[tokio::test]
    async fn a_walk_passes_over_members_whose_address_is_unknown() {
        let map = map("shop", ["a:1", ""]);
        assert_eq!(map.walk(b"key").map(AsRef::as_ref).collect::<Vec<&str>>(), ["a:1"]);
    }
}
