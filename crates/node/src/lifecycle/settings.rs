//! Derives the settings of a node's parts from its configuration.

use dynamo_bucket_requests::Durability;
use dynamo_gossip::NodeInfo;
use dynamo_maintenance::start::Start;
use dynamo_ring::NodeId;

use crate::{
    cluster::protocol_version::Versions,
    config::{Config, DurabilityKind, MemberConfig},
    lifecycle::identity::Identity,
};

pub fn request_settings(config: &Config) -> dynamo_bucket_requests::Settings {
    let limits = &config.limits;
    let timeouts = &config.timeouts;
    dynamo_bucket_requests::Settings {
        key_bytes: limits.key_bytes,
        value_bytes: limits.value_bytes,
        entries_max: limits.entries_max,
        in_flight: limits.inflight,
        deadline_us: timeouts.request_ms * 1000,
        replica_us: timeouts.replica_ms * 1000,
        hedge_us: (timeouts.hedge_ms > 0).then_some(timeouts.hedge_ms * 1000),
        slow_us: match config.log.slow_request_ms {
            0 => u64::MAX,
            ms => ms * 1000,
        },
        durability: durability(config),
    }
}

fn durability(config: &Config) -> Durability {
    match config.storage.durability {
        DurabilityKind::Fsync => Durability::AllDurable,
        DurabilityKind::OneFsync => Durability::OneDurable,
        DurabilityKind::Interval => Durability::Buffered,
    }
}

/// The key that seals contexts. It comes from the configured secret, or else from the cluster's name.
pub fn secret(config: &Config) -> [u8; 16] {
    let source = config.cluster.secret.as_deref().unwrap_or(&config.cluster.name);
    xxhash_rust::xxh3::xxh3_128(source.as_bytes()).to_be_bytes()
}

/// The address of a member for its peers. Empty if the configuration does not list the member.
pub fn configured_address(config: &Config, id: NodeId) -> String {
    let has_id = |member: &&MemberConfig| config.cluster.node_id(&member.name) == id;
    config.cluster.members.iter().find(has_id).map(|member| member.address.clone()).unwrap_or_default()
}

/// The addresses of other nodes.
pub fn peer_addresses(config: &Config) -> Vec<String> {
    let members = config.cluster.members.iter().filter(|member| member.name != config.node.name);
    members.map(|member| member.address.clone()).chain(config.cluster.seeds.iter().cloned()).collect()
}

/// What this node publishes about itself at its start.
pub fn my_info(me: &MemberConfig, id: NodeId, identity: &Identity, ring_epoch: u64, ring_version: u64) -> NodeInfo {
    NodeInfo {
        id,
        name: me.name.clone(),
        zone: me.zone.clone(),
        weight: me.weight,
        peer_addr: me.address.clone(),
        client_addr: me.client_address.clone(),
        incarnation: identity.incarnation,
        ring_epoch,
        ring_version,
        protocol: Versions::HERE.highest,
        protocol_lowest: Versions::HERE.lowest,
        ..NodeInfo::default()
    }
}

/// What this node knows of a member before it has heard from it.
pub fn configured_info(config: &Config, member: &MemberConfig) -> NodeInfo {
    NodeInfo {
        id: config.cluster.node_id(&member.name),
        name: member.name.clone(),
        zone: member.zone.clone(),
        weight: member.weight,
        peer_addr: member.address.clone(),
        client_addr: member.advertised_client_address(),
        ..NodeInfo::default()
    }
}

/// The settings of the tables.
pub fn table_settings(config: &Config, me: NodeId, start: &Start) -> dynamo_table_replication::Settings {
    dynamo_table_replication::Settings {
        me,
        incarnation: start.started.incarnation,
        nonce: start.started.nonce,
        deadline_us: config.timeouts.request_ms * 1000,
        clock_jump_us: config.timeouts.clock_jump_ms * 1000,
        shards: config.runtime.shards(),
        in_flight: config.limits.inflight,
        idempotency_record_bytes: (config.limits.request_mib() << 20) as usize / 4,
        evaluate: dynamo_dynamodb_server::evaluate,
        is_deletion: dynamo_dynamodb_server::is_deletion,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    pub fn the_simulator_runs_requests_with_a_nodes_defaults() {
        assert_eq!(request_settings(&Config::default()), dynamo_bucket_requests::Settings::default());
    }
}
