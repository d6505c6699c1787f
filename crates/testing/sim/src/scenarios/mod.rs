//! The list of scenarios. A scenario is a function that makes a plan from a seed.
//!
//! Each gets the seed and `shape`, the random stream for the cluster's size and settings. Faults and clients draw from
//! streams of their own. All times are in milliseconds. The order of the draws is part of a scenario: another order
//! gives each seed another plan.

mod api;
mod backups;
mod consumers;
mod disks;
pub mod grey;
mod long_life;
mod losses;
mod network;
mod nodes;
mod operator;
mod overload;
mod regions;
mod ring;
mod tables;
mod types;
mod workload;

use crate::scenario::Scenario;

/// The scenarios that take minutes for one seed.
pub const LARGE: &[Scenario] = &[Scenario {
    name: "table-hundred",
    about: "a cluster with a table grows from 3 to 100 nodes, of which some crash",
    plan: tables::hundred,
}];

/// Every other scenario. Seeds go to them in this order.
pub const ALL: &[Scenario] = &[
    Scenario {
        name: "default",
        about: "five nodes, the usual mix of writes, now and then a crash or a cut",
        plan: nodes::usual,
    },
    Scenario {
        name: "crashes",
        about: "nodes crash, with and without their hosts, several at once",
        plan: nodes::crashes,
    },
    Scenario { name: "restarts", about: "nodes are restarted in order, one after the other", plan: nodes::restarts },
    Scenario { name: "pauses", about: "nodes pause for a while, and then resume", plan: nodes::pauses },
    Scenario {
        name: "partitions",
        about: "the cluster is cut in two, one way too, and cuts come and go",
        plan: network::partitions,
    },
    Scenario {
        name: "bad-network",
        about: "slow, lossy links; duplicated and reordered messages; resets",
        plan: network::bad,
    },
    Scenario {
        name: "long-cut",
        about: "nothing changes for long: a client that reaches W nodes must be able to write",
        plan: network::long_cut,
    },
    Scenario {
        name: "hot-keys",
        about: "a few keys that all clients write, with and without context (riak_kv 746, scylladb 4703)",
        plan: workload::hot_keys,
    },
    Scenario {
        name: "deletes",
        about: "deletes race with writes and with hints (scylladb 3560)",
        plan: workload::deletes,
    },
    Scenario {
        name: "deletes-apart",
        about: "the cluster is split for a long time, and either side deletes (scylladb 15243, 23712)",
        plan: workload::deletes_apart,
    },
    Scenario {
        name: "sets",
        about: "a set gets its elements by read, change, write (riak_kv 1754's load)",
        plan: workload::sets,
    },
    Scenario {
        name: "moved",
        about: "every address changes at once, or some are swapped (k8ssandra-operator 1536, casskop 384)",
        plan: nodes::moved,
    },
    Scenario {
        name: "long-away",
        about: "a node comes back after long; keys were deleted and the ring changed meanwhile",
        plan: nodes::long_away,
    },
    Scenario {
        name: "clocks",
        about: "wall clocks are wrong and jump; the latest wins (scylladb 5673)",
        plan: nodes::clocks,
    },
    Scenario {
        name: "one-fsync",
        about: "one durable copy of W, and power cuts of a node at a time (§6.1)",
        plan: disks::one_fsync,
    },
    Scenario { name: "blackouts", about: "slow disks, and power cuts everywhere at once", plan: disks::blackouts },
    Scenario { name: "full-disks", about: "disks without space, slow ones, failing ones", plan: disks::full },
    Scenario {
        name: "hint-flood",
        about: "hints beyond their bound must not refuse healthy writes (scylladb 13383)",
        plan: disks::hint_flood,
    },
    Scenario {
        name: "wiped-disk",
        about: "a node comes back with an empty disk (riak_kv 679, 1643)",
        plan: disks::wiped,
    },
    Scenario {
        name: "cloned-disk",
        about: "a node is given a copy of another's disk, and refuses it",
        plan: disks::cloned,
    },
    Scenario {
        name: "forgetful",
        about: "fallbacks take writes, hand them off, forget them, and take more (riak_kv 679)",
        plan: workload::forgetful,
    },
    Scenario {
        name: "flapping-homes",
        about: "homes come back for a moment and lose power again, with hints for them under way",
        plan: workload::flapping_replicas,
    },
    Scenario {
        name: "slow-ways",
        about: "each link has its own delay, and a few keys are read and written all the time",
        plan: network::slow_ways,
    },
    Scenario {
        name: "ring-changes",
        about: "nodes join and leave while clients go on, and nodes crash now and then",
        plan: ring::changes,
    },
    Scenario {
        name: "ring-strict",
        about: "nodes join and leave under strict clients, over slow links",
        plan: ring::strict,
    },
    Scenario {
        name: "ring-rivals",
        about: "two administrators at once, and one who cancels running changes",
        plan: ring::rivals,
    },
    Scenario {
        name: "ring-split",
        about: "the cluster is cut in two, and both sides want to change the ring",
        plan: ring::split,
    },
    Scenario {
        name: "ring-buckets",
        about: "administrators create the same buckets in two modes and delete them, during a cut and a join",
        plan: ring::buckets,
    },
    Scenario {
        name: "ring-cut-short",
        about: "a proposer is cut off during the vote, or a joining node while the others seal",
        plan: ring::cut_short,
    },
    Scenario {
        name: "ring-dead",
        about: "a dead node is replaced or removed, and comes back in the end",
        plan: ring::dead,
    },
    Scenario {
        name: "ring-left",
        about: "nodes that left or were removed start again, with what they hold for others or with nothing",
        plan: ring::left,
    },
    Scenario {
        name: "ring-refilled",
        about: "a dead node is to be removed while another, whose disk was emptied, is not filled yet",
        plan: ring::refilled,
    },
    Scenario {
        name: "ring-three",
        about: "of three nodes one is dead, and the two that are left replace it",
        plan: ring::three,
    },
    Scenario {
        name: "ring-troubled",
        about: "the ring changes while nodes crash, pause and are cut off",
        plan: ring::troubled,
    },
    Scenario { name: "ring-wiped", about: "a member's disk is emptied while the ring changes", plan: ring::wiped },
    Scenario {
        name: "bit-flips",
        about: "bits flip on a node's disk: requests and the scrub find them, the others have what is lost",
        plan: ring::bit_flips,
    },
    Scenario {
        name: "lost-tail",
        about: "a disk loses what was durable, and is filled again by the others",
        plan: disks::lost_tail,
    },
    Scenario {
        name: "put-back",
        about: "a whole disk goes back to an older copy of itself, from before what was collected since",
        plan: disks::put_back,
    },
    Scenario {
        name: "ring-full-disks",
        about: "the ring changes while disks are full or fail",
        plan: ring::full_disks,
    },
    Scenario {
        name: "operator-scale",
        about: "in Kubernetes: the cluster grows and shrinks, disks go or are kept, and operators crash",
        plan: operator::scale,
    },
    Scenario {
        name: "operator-replace",
        about: "in Kubernetes: machines and claims are lost, and disks are given up",
        plan: operator::replace,
    },
    Scenario {
        name: "operator-zone",
        about: "in Kubernetes: a zone loses all its machines and volumes",
        plan: operator::zone,
    },
    Scenario {
        name: "operator-rollout",
        about: "in Kubernetes: pods are recreated, sometimes from a template that does not start",
        plan: operator::rollout,
    },
    Scenario {
        name: "operator-move",
        about: "in Kubernetes: nodes with local volumes move to another pool or class, which may not exist yet",
        plan: operator::moves,
    },
    Scenario {
        name: "operator-chaos",
        about: "in Kubernetes: all faults, two operators with stale caches, and nodes that crash and are cut \
            off",
        plan: operator::chaos,
    },
    Scenario {
        name: "table-crashes",
        about: "a table: nodes crash and lose power, also all at once",
        plan: tables::crashes,
    },
    Scenario {
        name: "table-takeovers",
        about: "a table: a leader dies with writes half done, and the next one while it takes over",
        plan: tables::takeovers,
    },
    Scenario {
        name: "table-retries",
        about: "a table: single nodes fail, and each repeated write counts once",
        plan: tables::retries,
    },
    Scenario {
        name: "table-retry-faults",
        about: "a table: clients repeat their writes under any faults",
        plan: tables::retries_in_faults,
    },
    Scenario {
        name: "table-transfers",
        about: "a table: writes of two items, among interrupted catch-ups and the other faults of tables",
        plan: tables::transfers,
    },
    Scenario {
        name: "api-faults",
        about: "the DynamoDB API: expressions, expiry, and tables that come and go, among the faults of tables",
        plan: api::faults,
    },
    Scenario {
        name: "index-faults",
        about: "global indexes that come and go under writes, among the faults of tables",
        plan: api::indexes,
    },
    Scenario {
        name: "index-losses",
        about: "global indexes while more disks are lost than the replicas can bear",
        plan: api::indexes_and_losses,
    },
    Scenario {
        name: "stream-faults",
        about: "a stream whose shards roll over and split while it is read, among the faults of tables",
        plan: api::streams,
    },
    Scenario {
        name: "stream-losses",
        about: "a stream while more disks are lost than the replicas can bear",
        plan: api::streams_and_losses,
    },
    Scenario {
        name: "transaction-faults",
        about: "bank transfers, audits, plain writes and reads, among the faults of tables and a wrong clock",
        plan: api::transactions,
    },
    Scenario {
        name: "archive-faults",
        about: "restores of those transfers to any time, with an archiver that crashes and with wrong clocks",
        plan: api::archive,
    },
    Scenario {
        name: "long-life",
        about: "all founders are replaced, disks are lost and all nodes restart, under backups, indexes, an archive \
                or regions",
        plan: long_life::long_life,
    },
    Scenario {
        name: "table-network",
        about: "a table: cuts, also one way; paused leaders, stuck messages, and tombstone barriers",
        plan: tables::network,
    },
    Scenario {
        name: "table-disks",
        about: "a table: disks are full, fail, stand still, or damage items",
        plan: tables::disks,
    },
    Scenario {
        name: "table-lost-disks",
        about: "a table: a disk is emptied or rolled back while another home is behind",
        plan: tables::lost_disks,
    },
    Scenario {
        name: "table-ring",
        about: "a table: nodes join, leave and are removed, amid faults and cancellations",
        plan: tables::ring,
    },
    Scenario {
        name: "table-failover",
        about: "a table: one node or link fails, and the other nodes must soon serve again",
        plan: tables::failover,
    },
    Scenario {
        name: "table-planned",
        about: "a table: rolling restarts and ring changes, in which no request may fail",
        plan: tables::planned,
    },
    Scenario {
        name: "table-operator",
        about: "a table: an operator restarts pods, scales the cluster and replaces disks",
        plan: tables::in_kubernetes,
    },
    Scenario {
        name: "backup-faults",
        about: "backups and restores among crashes, pauses, cuts, wrong clocks and deletes",
        plan: backups::among_faults,
    },
    Scenario {
        name: "backup-hints",
        about: "backups while acknowledged writes exist only as hints",
        plan: backups::hints,
    },
    Scenario {
        name: "backup-lost-disks",
        about: "backups and restores while a disk is emptied or loses data",
        plan: backups::lost_disks,
    },
    Scenario {
        name: "backup-ring",
        about: "backups and restores while nodes join, leave and are removed",
        plan: backups::ring_changes,
    },
    Scenario {
        name: "backup-table",
        about: "backups of a table among faults, lost disks and ring changes",
        plan: backups::of_table,
    },
    Scenario {
        name: "loss-most-disks",
        about: "more disks are lost than the replicas can bear; the loss is accepted, and the ring changes",
        plan: losses::most_disks,
    },
    Scenario {
        name: "loss-after-join",
        about: "all members that know of a join lose their disks, and the new node is away",
        plan: losses::after_join,
    },
    Scenario {
        name: "loss-old-copy",
        about: "an old copy of a disk serves, while the only other home with the last writes is away",
        plan: losses::old_copy,
    },
    Scenario {
        name: "loss-borne",
        about: "a zone's disks are lost, or all disks one after the other: nothing may be reported",
        plan: losses::borne,
    },
    Scenario {
        name: "loss-zone",
        about: "one of three zones loses all disks, also with half of the members: the cluster heals by itself",
        plan: losses::zone,
    },
    Scenario {
        name: "loss-founders-alone",
        about: "most founders are emptied and reach no other node, while an administrator changes their ring",
        plan: losses::founders_alone,
    },
    Scenario {
        name: "types-faults",
        about: "sets, maps and counters among crashes, cuts and wrong clocks",
        plan: types::faults,
    },
    Scenario {
        name: "types-apart",
        about: "sets, maps and counters on both sides of long cuts, and at fallbacks that coordinate",
        plan: types::apart,
    },
    Scenario { name: "types-full", about: "both sides of a cut fill sets and maps to their limit", plan: types::full },
    Scenario {
        name: "types-disks",
        about: "sets, maps and counters on disks that are emptied, rolled back, full or damaged",
        plan: types::lost_disks,
    },
    Scenario {
        name: "types-ring",
        about: "sets, maps and counters while nodes join, leave and are removed",
        plan: types::ring_changes,
    },
    Scenario {
        name: "overload",
        about: "one caller floods the cluster for a while; the others are served, and it ends without a trace",
        plan: overload::buckets,
    },
    Scenario {
        name: "overload-failover",
        about: "a table's leader fails during a flood, and the other nodes must soon serve again",
        plan: overload::failover,
    },
    Scenario {
        name: "overload-transactions",
        about: "transactions among faults and a flood, which gets some of them refused",
        plan: overload::transactions,
    },
    Scenario {
        name: "grey-disks",
        about: "all disks are slow: no leader gives way, and reads of idle items do not wait",
        plan: grey::disks,
    },
    Scenario {
        name: "grey-flushes",
        about: "all disks are slow, and fall behind with their flushes: writes succeed or are throttled",
        plan: grey::flushes,
    },
    Scenario {
        name: "grey-link",
        about: "one link is cut or lossy: no call fails, and indexes and streams keep up",
        plan: grey::link,
    },
    Scenario {
        name: "grey-node",
        about: "one node is starved, has a slow disk, loses packets or flaps: the others do without it",
        plan: grey::node,
    },
    Scenario {
        name: "grey-relapses",
        about: "a node stands still every 20 s, and in the end stays demoted",
        plan: grey::relapses,
    },
    Scenario {
        name: "grey-healthy",
        about: "nothing is wrong, or one node stops once: no node is demoted",
        plan: grey::healthy,
    },
    Scenario {
        name: "grey-faults",
        about: "sick nodes and a cut link among the faults of tables",
        plan: grey::among_faults,
    },
    Scenario {
        name: "sites",
        about: "one ring over three distant sites: no request waits for another one without need",
        plan: regions::sites,
    },
    Scenario {
        name: "sites-apart",
        about: "one of these sites is cut off, and nodes fail",
        plan: regions::sites_apart,
    },
    Scenario {
        name: "region-faults",
        about: "a table in two or three regions, among the faults of tables and of links, with wrong clocks",
        plan: regions::among_faults,
    },
    Scenario {
        name: "region-links",
        about: "its links are cut often, its logs overflow, and its replicators crash",
        plan: regions::links,
    },
    Scenario {
        name: "region-settings",
        about: "people change its TTL, indexes and limits in several regions, also during cuts",
        plan: regions::settings,
    },
    Scenario {
        name: "region-members",
        about: "its regions leave, are removed by force, are destroyed, and come back",
        plan: regions::members,
    },
    Scenario {
        name: "region-losses",
        about: "one of them loses most disks, or goes back to snapshots",
        plan: regions::lost_disks,
    },
    Scenario {
        name: "region-disasters",
        about: "a person removes by force, restores, deletes, keeps and rejoins in any order, and then follows the \
                runbook",
        plan: regions::disasters,
    },
    Scenario {
        name: "copy",
        about: "a table moves and moves back under kills, from a cluster among faults or from a model of AWS",
        plan: consumers::copy,
    },
    Scenario {
        name: "trigger",
        about: "two processes of a trigger read such a source, and are stopped and killed while their handler fails",
        plan: consumers::trigger,
    },
];
