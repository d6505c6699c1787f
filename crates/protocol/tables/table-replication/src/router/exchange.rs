//! The exchange with maintenance. The tables get the ring configuration, the verdict on the disk and the background
//! rate. Maintenance learns which items this disk has, and how far a ring change has moved them.

use std::{collections::BTreeSet, sync::Arc};

use dynamo_maintenance::{Maintenance, TableReport};
use dynamo_ring::ring_config::RingConfig;
use dynamo_store::tables::ReplicaState;

use super::{Load, Tables};
use crate::{Fitness, replica::Replica, replica_group::ReplicaGroup};

/// The median clock needs three nodes, also with one replica, or at a node without partitions.
const NEIGHBOURS_MIN: usize = 2;

/// What all shards together tell maintenance.
#[derive(Default)]
pub(crate) struct ItemReport {
    has_blank_replica: bool,
    /// During a ring change: how far it is, and the partitions whose items this disk has.
    change: TableReport,
    filled: BTreeSet<u16>,
}

impl ItemReport {
    pub fn give_to(mut self, maintenance: &mut Maintenance) {
        maintenance.on_items(!self.has_blank_replica);
        if maintenance.ring_config().change().is_some() {
            self.change.caught_up.sort_unstable();
            self.change.handed_over.sort_unstable();
            maintenance.on_tables(self.change, self.filled);
        }
    }
}

impl Tables {
    /// Call this after each [`Maintenance::on_time`], and when maintenance has adopted a configuration with tables.
    /// `loads` are those of all shards.
    pub(crate) fn exchange(
        &mut self,
        maintenance: &mut Maintenance,
        fitness: Fitness,
        loads: &[Load],
        report: &mut ItemReport,
        now: u64,
    ) {
        let config = maintenance.ring_config().clone();
        self.set_time(now);

        let sealing = maintenance.is_sealing();
        let has_changed = self.node.fitness != fitness || self.node.sealing != sealing;
        self.node.fitness = fitness;
        self.node.sealing = sealing;
        self.node.has_logs = config.has_logs();
        self.exchange_verdicts(maintenance);
        self.pace(maintenance, loads);

        let is_new_config = self.adopt(&config);
        if is_new_config || has_changed {
            self.visit_replicas();
        }
        self.report_items(&config, report);
    }

    /// Takes what maintenance knows about old copies and lost disks (RING.md, "Stale disks" and "Possible losses").
    fn exchange_verdicts(&mut self, maintenance: &mut Maintenance) {
        let node = &mut self.node;
        let is_over = maintenance.superseded().is_some() || maintenance.is_to_be_emptied();
        node.verified = maintenance.is_verified() && maintenance.knows_its_ring() && !is_over;
        for peer in std::mem::take(&mut node.disconnected) {
            maintenance.distrust(peer);
        }
        node.doubted = maintenance.doubted().collect();

        node.loss = maintenance.possible_loss().cloned();
        node.had_loss = maintenance.accepted_losses() > 0;
        if node.extent_of_losses != maintenance.extent_of_losses() {
            // Even chosen writes may be gone, so no retry may rely on their records.
            node.idempotency_records.clear();
            node.extent_of_losses = maintenance.extent_of_losses();
        }
    }

    fn pace(&mut self, maintenance: &mut Maintenance, loads: &[Load]) {
        let now = self.node.now;
        let copying = loads.iter().filter(|load| load.is_copying).count();
        let cleaning_up = loads.iter().filter(|load| load.is_cleaning_up).count();
        self.node.copies.budget.pace(now, copying, |bytes| maintenance.items_moved(bytes, now));
        self.cleanup_budget.pace(now, cleaning_up, |bytes| maintenance.items_deleted(bytes, now));
        self.scrubber.pace(maintenance, loads.len(), now);
    }

    fn report_items(&self, config: &RingConfig, report: &mut ItemReport) {
        report.has_blank_replica |= self.replicas.values().any(|replica| replica.is_blank_replica(&self.node));
        if config.change().is_none() {
            return;
        }
        for (partition, replica) in &self.replicas {
            replica.report(&mut report.change, &self.node);
            if replica.is_voter(&self.node) {
                report.filled.insert(*partition);
            }
        }
    }

    /// Gives each replica its group in this configuration. Returns whether the configuration is a new one.
    fn adopt(&mut self, config: &Arc<RingConfig>) -> bool {
        if self.config.replace(config.clone()).is_some_and(|before| Arc::ptr_eq(&before, config)) {
            return false;
        }

        let me = self.node.me();
        let next_ring = config.next_ring();
        // Those of the whole node, so that all shards take the cluster's time from the same clocks.
        let mut neighbours = BTreeSet::new();
        for partition in config.ring().partitions().iter() {
            let group = ReplicaGroup::new(config, next_ring.as_ref(), partition);
            if group.keeps(me) {
                neighbours.extend(group.participants().filter(|node| *node != me));
            }
            if group.keeps(me) && self.node.has(partition.0) {
                self.replicas.entry(partition.0).or_insert_with(|| Replica::new(partition.0, ReplicaState::default()));
            }
            if let Some(replica) = self.replicas.get_mut(&partition.0) {
                replica.adopt(group, &mut self.node);
            }
        }

        for member in config.ring().members().iter().filter(|member| member.id != me) {
            if neighbours.len() < NEIGHBOURS_MIN {
                neighbours.insert(member.id);
            }
        }
        self.node.clocks.update_median(&neighbours);
        self.node.peers.set_neighbours(neighbours, self.node.now);
        true
    }
}
