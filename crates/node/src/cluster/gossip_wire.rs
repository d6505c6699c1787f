//! Converts gossip's messages to and from protocol buffers. Invalid parts of received messages are dropped.

use bytes::Bytes;
use dynamo_gossip::{
    Bucket, BucketMode, BucketState, COMPLAINTS_MAX, Complaint, Digest, Disk, Load, Message, NodeInfo, Phase, Slowness,
    Symptom, Version,
};
use dynamo_ring::NodeId;
use dynamo_wire::v1::{
    GossipAck, GossipBucket, GossipBuckets, GossipComplaint, GossipDelta, GossipDigest, GossipMessage, GossipNode,
    GossipPing, GossipPingReply, GossipPingRequest, GossipSlowness, GossipVersion,
    gossip_complaint::Symptom as WireSymptom, gossip_digest::Entry, gossip_message::Message as Wire,
};

/// A node id as 16 bytes.
pub fn id_to_wire(id: NodeId) -> Bytes {
    Bytes::copy_from_slice(&id.0.to_be_bytes())
}

/// A node id from 16 bytes.
pub fn id_from_wire(bytes: &[u8]) -> Option<NodeId> {
    Some(NodeId(u128::from_be_bytes(bytes.try_into().ok()?)))
}

/// Encodes a message for a peer.
pub fn to_wire(message: Message) -> GossipMessage {
    let message = match message {
        Message::Digest(digest) => Wire::Digest(digest_to_wire(digest)),
        Message::Delta { nodes, digest } => Wire::Delta(GossipDelta {
            nodes: nodes.into_iter().map(node_to_wire).collect(),
            digest: digest.map(digest_to_wire),
        }),
        Message::Ping { seq } => Wire::Ping(GossipPing { seq }),
        Message::Ack { seq } => Wire::Ack(GossipAck { seq }),
        Message::PingRequest { target, seq } => {
            Wire::PingRequest(GossipPingRequest { target: id_to_wire(target), seq })
        }
        Message::PingReply { target, seq } => {
            Wire::PingReply(GossipPingReply { target: id_to_wire(target), seq, reached: true })
        }
        Message::Buckets(buckets) => {
            Wire::Buckets(GossipBuckets { buckets: buckets.iter().map(bucket_to_wire).collect() })
        }
    };
    GossipMessage { message: Some(message) }
}

/// Decodes a message from a peer.
pub fn from_wire(message: Wire) -> Option<Message> {
    Some(match message {
        Wire::Digest(digest) => Message::Digest(digest_from_wire(digest)),
        Wire::Delta(delta) => Message::Delta {
            nodes: delta.nodes.into_iter().filter_map(node_from_wire).collect(),
            digest: delta.digest.map(digest_from_wire),
        },
        Wire::Ping(ping) => Message::Ping { seq: ping.seq },
        Wire::Ack(ack) => Message::Ack { seq: ack.seq },
        Wire::PingRequest(request) => Message::PingRequest { target: id_from_wire(&request.target)?, seq: request.seq },
        Wire::PingReply(reply) if reply.reached => {
            Message::PingReply { target: id_from_wire(&reply.target)?, seq: reply.seq }
        }
        Wire::PingReply(_) => return None,
        Wire::Buckets(buckets) => Message::Buckets(buckets.buckets.into_iter().filter_map(bucket_from_wire).collect()),
    })
}

fn digest_to_wire(digest: Digest) -> GossipDigest {
    let entry = |(id, version)| Entry { id: id_to_wire(id), version: Some(version_to_wire(version)) };
    GossipDigest {
        entries: digest.entries.into_iter().map(entry).collect(),
        others: digest.others,
        buckets: digest.buckets,
        answer: true,
    }
}

fn digest_from_wire(digest: GossipDigest) -> Digest {
    let entry = |entry: Entry| Some((id_from_wire(&entry.id)?, version_from_wire(entry.version)));
    Digest {
        entries: digest.entries.into_iter().filter_map(entry).collect(),
        others: digest.others,
        buckets: digest.buckets,
    }
}

fn version_to_wire(Version { boot: generation, number }: Version) -> GossipVersion {
    GossipVersion { generation, number }
}

fn version_from_wire(version: Option<GossipVersion>) -> Version {
    version.map(|GossipVersion { generation, number }| Version { boot: generation, number }).unwrap_or_default()
}

fn node_to_wire((info, version): (NodeInfo, Version)) -> GossipNode {
    GossipNode {
        id: id_to_wire(info.id),
        version: Some(version_to_wire(version)),
        name: info.name,
        zone: info.zone,
        weight: info.weight,
        incarnation: info.incarnation,
        peer_address: info.peer_addr,
        client_address: info.client_addr,
        phase: info.phase as u32,
        disk: info.disk as u32,
        keys: info.load.keys,
        tombstones: info.load.tombstones,
        bytes: info.load.bytes,
        hints: info.load.hints_held,
        disk_free: info.load.disk_free,
        clock_skew_s: info.load.clock_skew_s,
        ring_epoch: info.ring_epoch,
        ring_version: info.ring_version,
        leftovers: info.handed_off,
        refilling: info.refilling,
        is_strained: info.is_strained,
        complaints: info.complaints.into_iter().map(complaint_to_wire).collect(),
        has_new_disk: info.has_new_disk,
        protocol: info.protocol,
        protocol_lowest: info.protocol_lowest,
        certificate_problem: info.certificate_problem,
        certificate: info.certificate,
        certificate_until_s: info.certificate_until_s,
        trusted: info.trusted,
        certificate_signed_by: info.certificate_signed_by,
    }
}

fn node_from_wire(node: GossipNode) -> Option<(NodeInfo, Version)> {
    let info = NodeInfo {
        id: id_from_wire(&node.id)?,
        name: node.name,
        zone: node.zone,
        weight: node.weight,
        incarnation: node.incarnation,
        peer_addr: node.peer_address,
        client_addr: node.client_address,
        phase: match node.phase {
            0 => Phase::Starting,
            1 => Phase::Serving,
            _ => Phase::Draining,
        },
        disk: match node.disk {
            0 => Disk::Ok,
            1 => Disk::Full,
            _ => Disk::Failing,
        },
        load: Load {
            keys: node.keys,
            tombstones: node.tombstones,
            bytes: node.bytes,
            hints_held: node.hints,
            disk_free: node.disk_free,
            clock_skew_s: node.clock_skew_s,
        },
        ring_epoch: node.ring_epoch,
        ring_version: node.ring_version,
        handed_off: node.leftovers,
        refilling: node.refilling,
        is_strained: node.is_strained,
        complaints: node.complaints.into_iter().filter_map(complaint_from_wire).take(COMPLAINTS_MAX).collect(),
        has_new_disk: node.has_new_disk,
        protocol: node.protocol,
        protocol_lowest: node.protocol_lowest,
        certificate_problem: node.certificate_problem,
        certificate: node.certificate,
        certificate_until_s: node.certificate_until_s,
        trusted: node.trusted,
        certificate_signed_by: node.certificate_signed_by,
    };
    Some((info, version_from_wire(node.version)))
}

fn complaint_to_wire(Complaint { peer, symptom }: Complaint) -> GossipComplaint {
    let slowness = |Slowness { took_ms, usual_ms }| GossipSlowness { took_ms, usual_ms };
    let symptom = match symptom {
        Symptom::SlowAnswers(slow) => WireSymptom::SlowAnswers(slowness(slow)),
        Symptom::SlowDisk(slow) => WireSymptom::SlowDisk(slowness(slow)),
        Symptom::Outages { count } => WireSymptom::Outages(count),
        Symptom::Cut => WireSymptom::Cut(true),
    };
    GossipComplaint { peer: id_to_wire(peer), symptom: Some(symptom) }
}

fn complaint_from_wire(complaint: GossipComplaint) -> Option<Complaint> {
    let slowness = |GossipSlowness { took_ms, usual_ms }| Slowness { took_ms, usual_ms };
    let symptom = match complaint.symptom? {
        WireSymptom::SlowAnswers(slow) => Symptom::SlowAnswers(slowness(slow)),
        WireSymptom::SlowDisk(slow) => Symptom::SlowDisk(slowness(slow)),
        WireSymptom::Outages(count) => Symptom::Outages { count },
        WireSymptom::Cut(_) => Symptom::Cut,
    };
    Some(Complaint { peer: id_from_wire(&complaint.peer)?, symptom })
}

/// Encodes a bucket for a peer, or for this node's disk.
pub fn bucket_to_wire(bucket: &Bucket) -> GossipBucket {
    GossipBucket {
        name: bucket.name.clone(),
        mode: match bucket.mode {
            BucketMode::Siblings => 1,
            BucketMode::LastWriteWins => 2,
            BucketMode::Table => 3,
            BucketMode::Set => 4,
            BucketMode::Map => 5,
            BucketMode::Counter => 6,
        },
        r: bucket.r.unwrap_or(0).into(),
        w: bucket.w.unwrap_or(0).into(),
        strict: bucket.strict,
        created_ms: bucket.created.0,
        created_by: id_to_wire(bucket.created.1),
        generation: bucket.generation,
        deleting: bucket.state == BucketState::Deleting,
        deletion: bucket.deletion(),
    }
}

/// Decodes a bucket from a peer, or from this node's disk.
pub fn bucket_from_wire(bucket: GossipBucket) -> Option<Bucket> {
    dynamo_bucket_requests::buckets::check_name(&bucket.name).ok()?;
    // On the wire, 0 stands for the default. A number that is too large makes the bucket invalid.
    let quorum = |value: u32| u8::try_from(value).ok().map(|value| (value > 0).then_some(value));
    Some(Bucket {
        mode: match bucket.mode {
            1 => BucketMode::Siblings,
            2 => BucketMode::LastWriteWins,
            3 => BucketMode::Table,
            4 => BucketMode::Set,
            5 => BucketMode::Map,
            6 => BucketMode::Counter,
            _ => return None,
        },
        r: quorum(bucket.r)?,
        w: quorum(bucket.w)?,
        strict: bucket.strict,
        created: (bucket.created_ms, id_from_wire(&bucket.created_by)?),
        generation: bucket.generation,
        state: match bucket.deletion {
            Some(number) => BucketState::Deleted(number),
            None if bucket.deleting => BucketState::Deleting,
            None => BucketState::Live,
        },
        name: bucket.name,
    })
}

#[cfg(test)]
mod tests {
    use dynamo_test_support::{
        fuzz::with_random_bytes,
        random::{SeededRng, seed},
    };
    use prost::Message as _;

    use super::*;

    fn decoded(bytes: &[u8]) -> Option<Message> {
        from_wire(GossipMessage::decode(bytes).ok()?.message?)
    }

    /// One message of each kind, with a value in every field.
    fn examples() -> Vec<Message> {
        let slowness = Slowness { took_ms: 26, usual_ms: 27 };
        let symptoms =
            [Symptom::SlowAnswers(slowness), Symptom::SlowDisk(slowness), Symptom::Outages { count: 28 }, Symptom::Cut];
        let info = NodeInfo {
            id: NodeId(7),
            name: "node-1".into(),
            zone: "zone-a".into(),
            weight: 3,
            incarnation: 1_700_000_000_000,
            peer_addr: "node-1:8400".into(),
            client_addr: "node-1:7400".into(),
            phase: Phase::Draining,
            disk: Disk::Failing,
            load: Load { keys: 1, tombstones: 2, bytes: 3, hints_held: 4, disk_free: 5, clock_skew_s: -6 },
            ring_epoch: 6,
            ring_version: 21,
            handed_off: 22,
            refilling: 23,
            is_strained: true,
            complaints: symptoms.map(|symptom| Complaint { peer: NodeId(8), symptom }).into(),
            has_new_disk: true,
            protocol: 24,
            protocol_lowest: 22,
            certificate_problem: "it has expired".into(),
            certificate: "ab".repeat(32),
            certificate_until_s: 25,
            trusted: vec!["cd".repeat(32), "ef".repeat(32)],
            certificate_signed_by: "cd".repeat(32),
        };
        let version = Version { boot: 8, number: 9 };
        let entries = vec![(NodeId(7), version), (NodeId(u128::MAX), Version::default())];
        let digest = Digest { entries, others: Some(0), buckets: 11 };
        let bucket = |mode, r| Bucket {
            name: "carts".into(),
            mode,
            r,
            w: None,
            strict: true,
            created: (12, NodeId(7)),
            generation: 0,
            state: BucketState::Live,
        };
        vec![
            Message::Digest(digest.clone()),
            Message::Delta { nodes: vec![(info, version)], digest: Some(digest) },
            Message::Delta { nodes: vec![], digest: None },
            Message::Ping { seq: 1 },
            Message::Ack { seq: u64::MAX },
            Message::PingRequest { target: NodeId(7), seq: 2 },
            Message::PingReply { target: NodeId(7), seq: 3 },
            Message::Buckets(vec![bucket(BucketMode::Siblings, None), bucket(BucketMode::LastWriteWins, Some(2))]),
            Message::Buckets(
                [BucketMode::Table, BucketMode::Set, BucketMode::Map, BucketMode::Counter]
                    .map(|mode| bucket(mode, None))
                    .into(),
            ),
            Message::Buckets(
                [BucketState::Deleting, BucketState::Deleted(3)]
                    .map(|state| Bucket { generation: 2, state, ..bucket(BucketMode::Table, None) })
                    .into(),
            ),
        ]
    }

    #[test]
    fn every_kind_of_message_comes_back_as_it_was_sent() {
        for message in examples() {
            assert_eq!(decoded(&to_wire(message.clone()).encode_to_vec()), Some(message));
        }
    }

    #[test]
    fn rubbish_is_no_message_or_one_that_can_be_sent_on() {
        let examples: Vec<_> = examples().into_iter().map(|message| to_wire(message).encode_to_vec()).collect();
        let mut rng = SeededRng(seed());
        with_random_bytes(50_000, |tail| {
            let mut bytes = examples.get(rng.index(examples.len() + 1)).cloned().unwrap_or_default();
            for _ in 0..rng.below(4) {
                let place = rng.index(bytes.len());
                bytes.get_mut(place).into_iter().for_each(|byte| *byte ^= rng.draw() as u8);
            }
            bytes.extend_from_slice(tail);
            if let Some(message) = decoded(&bytes) {
                assert_eq!(decoded(&to_wire(message.clone()).encode_to_vec()), Some(message));
            }
        });
    }
}
