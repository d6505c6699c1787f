//! Carries out the plan's faults.

use super::{World, event::Event, kernel::say, quota::Quota};
use crate::{fault::Fault, network::Degradation, node::StopOrder};

/// How long a node keeps another node's disk, microseconds.
const WRONG_DISK_US: u64 = 2_000_000;

impl World {
    /// Begins the fault with this number, and schedules its end.
    pub(super) fn fault_begins(&mut self, number: u16) {
        let shape = self.kernel.shape.clone();
        let fault = &shape.plan.faults[usize::from(number)];
        say!(self.kernel, "*** {:?} for {} ms", fault.what, fault.for_ms);
        let ends = (u64::from(fault.at_ms) + u64::from(fault.for_ms)) * 1000;
        self.kernel.at(ends.min(shape.plan.run_us()), Event::FaultEnds { fault: number });
        self.kernel.disturbed(&fault.what, true);
        self.active_faults.push(number);

        match &fault.what {
            Fault::Crash { node, power } => self.hold_down(*node, *power),
            Fault::Restart { node } => {
                self.hosts[usize::from(*node)].held_down += 1;
                self.stop(*node, StopOrder::Shutdown);
            }
            Fault::Pause { node } => {
                self.hosts[usize::from(*node)].paused_until = ends.min(shape.plan.run_us());
            }
            Fault::Cut { from, to, both, flap_ms } => {
                self.cut(from, to, *both);
                if *flap_ms > 0 {
                    let after = u64::from(*flap_ms) * 1000;
                    self.kernel.after(after, Event::CutFlaps { fault: number, cut: false });
                }
            }
            Fault::Bad { from, to, slow_us, loss, duplicate, reorder } => {
                self.degrade(
                    from,
                    to,
                    Degradation { slow_us: *slow_us, loss: *loss, duplicate: *duplicate, reorder: *reorder },
                );
            }
            Fault::Reset { one, other } => {
                for stream in 0..shape.nodes() * shape.nodes() * 2 {
                    let (client, server, _) = self.kernel.network.ends(stream.into());
                    if (client, server) == (*one, *other) || (server, client) == (*one, *other) {
                        self.kernel.break_stream(stream.into());
                    }
                }
            }
            Fault::Starved { node, events } => self.hosts[usize::from(*node)].quota = Some(Quota::new(*events)),
            Fault::Overload { .. } => self.flood(number),
            Fault::BitFlips { node, count } => self.flip_bits(*node, *count),
            Fault::Move { places } => {
                for node in self.moving_nodes(places) {
                    self.hold_down(node, false);
                }
                self.kernel.addresses.clone_from(places);
            }
            _ => self.disk_fault_begins(&fault.what),
        }
    }

    fn disk_fault_begins(&mut self, fault: &Fault) {
        match fault {
            Fault::DiskFull { node } => self.hosts[usize::from(*node)].disk.set_full(true),
            Fault::DiskAtReserve { node } => self.hosts[usize::from(*node)].disk.set_at_reserve(true),
            Fault::DiskFailing { node } => self.hosts[usize::from(*node)].disk.set_failing(true),
            Fault::DiskSlow { node, times } => self.set_disk_speed(*node, *times),
            Fault::SlowSyncs { node, ms } => self.kernel.slow_syncs_us[usize::from(*node)] += u64::from(*ms) * 1000,
            Fault::Wipe { node } => {
                self.hold_down(*node, true);
                self.hosts[usize::from(*node)].wipe();
            }
            Fault::RollBack { node } => {
                let volume = self.hosts[usize::from(*node)].volume();
                self.hold_down(*node, true);
                let host = &mut self.hosts[usize::from(*node)];
                if let Some(old) = host.snapshot.replace(volume) {
                    host.mount_engine(old);
                }
            }
            Fault::PutBack { node } => {
                let volume = self.hosts[usize::from(*node)].volume();
                self.hold_down(*node, true);
                let host = &mut self.hosts[usize::from(*node)];
                if let Some(old) = host.snapshot.replace(volume) {
                    host.mount(old);
                    if let Some(identity) = host.metadata.identity {
                        self.kernel.losses.put_back(*node, identity.incarnation);
                    }
                }
            }
            Fault::Clone { node, of } => {
                let wrong = self.hosts[usize::from(*of)].volume();
                self.hold_down(*node, false);
                let host = &mut self.hosts[usize::from(*node)];
                // A disk without an identity would be accepted by the node.
                if wrong.has_identity() {
                    host.own = Some(host.volume());
                    host.mount(wrong);
                }
            }
            Fault::Clock { node, by_ms } => {
                self.kernel.clock_error_ms[usize::from(*node)] += by_ms;
            }
            _ => unreachable!("all other faults are carried out before"),
        }
    }

    pub(super) fn fault_ends(&mut self, number: u16) {
        let Some(at) = self.active_faults.iter().position(|fault| *fault == number) else { return };
        let shape = self.kernel.shape.clone();
        let fault = &shape.plan.faults[usize::from(number)].what;
        if let Fault::Clone { node, .. } = fault
            && self.hosts[usize::from(*node)].own.is_some()
        {
            return self.mount_own(*node, number);
        }

        self.active_faults.remove(at);
        say!(self.kernel, "*** end of {fault:?}");
        self.kernel.disturbed(fault, false);
        match fault {
            Fault::Crash { node, .. }
            | Fault::Restart { node }
            | Fault::Wipe { node }
            | Fault::RollBack { node }
            | Fault::PutBack { node }
            | Fault::Clone { node, .. } => self.release_node(*node),
            Fault::Move { .. } => {
                for node in std::mem::take(&mut self.moved) {
                    self.release_node(node);
                }
            }
            Fault::Cut { from, to, both, flap_ms } => {
                if *flap_ms == 0 || self.end_flapping(number) {
                    self.mend(from, to, *both);
                }
            }
            Fault::Bad { from, to, .. } => self.degrade(from, to, Degradation::default()),
            Fault::DiskFull { node } => self.hosts[usize::from(*node)].disk.set_full(false),
            Fault::DiskAtReserve { node } => self.hosts[usize::from(*node)].disk.set_at_reserve(false),
            Fault::DiskFailing { node } => self.hosts[usize::from(*node)].disk.set_failing(false),
            Fault::DiskSlow { node, .. } => self.set_disk_speed(*node, 1),
            Fault::SlowSyncs { node, ms } => self.kernel.slow_syncs_us[usize::from(*node)] -= u64::from(*ms) * 1000,
            Fault::Starved { node, .. } => self.hosts[usize::from(*node)].quota = None,
            Fault::Clock { node, by_ms } => self.kernel.clock_error_ms[usize::from(*node)] -= by_ms,
            Fault::Overload { doors: listeners, .. } => self.flood_ends(listeners),
            Fault::Pause { .. } | Fault::Reset { .. } | Fault::BitFlips { .. } => {}
        }
    }

    /// The node first tries to start on the wrong disk. Then it gets its own back.
    fn mount_own(&mut self, node: u8, fault: u16) {
        self.hosts[usize::from(node)].held_down -= 1;
        self.start(node);
        let host = &mut self.hosts[usize::from(node)];
        assert!(host.node.is_none(), "a node starts on a disk of another");
        host.held_down += 1;
        if let Some(own) = host.own.take() {
            host.mount(own);
        }
        self.kernel.after(WRONG_DISK_US, Event::FaultEnds { fault });
    }

    /// A flapping cut closes or opens its paths, and schedules the opposite.
    pub(super) fn cut_flaps(&mut self, number: u16, cut: bool) {
        if !self.active_faults.contains(&number) {
            return;
        }
        let shape = self.kernel.shape.clone();
        let Fault::Cut { from, to, both, flap_ms } = &shape.plan.faults[usize::from(number)].what else { return };
        if cut {
            self.cut(from, to, *both);
            self.flapping_open.retain(|open| *open != number);
        } else {
            self.mend(from, to, *both);
            self.flapping_open.push(number);
        }
        let after = u64::from(*flap_ms) * 1000;
        self.kernel.after(after, Event::CutFlaps { fault: number, cut: !cut });
    }

    /// Forgets the state of a flapping cut that ends. Returns whether its paths are cut at this moment.
    fn end_flapping(&mut self, number: u16) -> bool {
        let before = self.flapping_open.len();
        self.flapping_open.retain(|open| *open != number);
        before == self.flapping_open.len()
    }

    /// The nodes whose address changes. They are recorded, because each has to be started again once.
    fn moving_nodes(&mut self, addresses: &[u8]) -> Vec<u8> {
        let before = self.kernel.addresses.clone();
        let moving_nodes = (0..addresses.len()).filter(|node| addresses[*node] != before[*node]).map(|node| node as u8);
        let moving_nodes: Vec<u8> = moving_nodes.collect();
        self.moved.extend(&moving_nodes);
        moving_nodes
    }

    /// Crashes a node, and keeps it from starting until the fault ends.
    fn hold_down(&mut self, node: u8, power: bool) {
        self.hosts[usize::from(node)].held_down += 1;
        self.crash(node, power);
    }

    /// Starts a node again, unless another fault still keeps it down.
    fn release_node(&mut self, node: u8) {
        let host = &mut self.hosts[usize::from(node)];
        host.held_down -= 1;
        if host.held_down == 0 {
            host.is_start_due = host.node.is_some();
            self.power_on(node);
        }
    }

    fn cut(&mut self, from: &[u8], to: &[u8], both: bool) {
        for (one, other) in paths_between(from, to, both) {
            self.kernel.network.cut(one, other);
        }
        let nodes = self.kernel.shape.nodes();
        let concerned = paths_between(from, to, both);
        let within = |client, server| concerned.contains(&(client, server)) || concerned.contains(&(server, client));
        self.kernel
            .watch_streams(|client, server| client < nodes && server < nodes && within(client, server), &mut self.rng);
    }

    fn mend(&mut self, from: &[u8], to: &[u8], both: bool) {
        for (one, other) in paths_between(from, to, both) {
            if self.kernel.network.mend(one, other) {
                self.kernel.flush_streams(one, other);
            }
        }
    }

    fn degrade(&mut self, from: &[u8], to: &[u8], bad: Degradation) {
        for (one, other) in paths_between(from, to, false) {
            self.kernel.network.degrade(one, other, bad);
        }
    }

    fn set_disk_speed(&mut self, node: u8, times: u32) {
        let host = &mut self.hosts[usize::from(node)];
        host.slow_disk = times;
        if let Some(node) = &mut host.node {
            node.set_disk_speed(times);
        }
    }

    fn flip_bits(&mut self, node: u8, count: u32) {
        let host = &mut self.hosts[usize::from(node)];
        for _ in 0..count {
            if let Some(key) = host.disk.flip_bit(&mut host.rng) {
                say!(self.kernel, "a bit flips on node-{node} in {}", key.escape_ascii());
            }
        }
    }
}

/// All paths from one group to the other, and also back if `both` is set.
fn paths_between(from: &[u8], to: &[u8], both: bool) -> Vec<(u8, u8)> {
    let mut paths = Vec::new();
    for &sender in from {
        paths.extend(to.iter().filter(|receiver| **receiver != sender).map(|receiver| (sender, *receiver)));
    }
    if both {
        let back: Vec<(u8, u8)> = paths.iter().map(|&(sender, receiver)| (receiver, sender)).collect();
        paths.extend(back);
    }
    paths
}
