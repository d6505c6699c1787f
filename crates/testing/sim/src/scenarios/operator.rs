//! Scenarios in Kubernetes: the nodes are pods that operators manage.

use super::workload::{Mix, add, faults, fill, five_nodes};
use crate::{
    fault::Fault,
    kubernetes::{KubernetesEvent, KubernetesPlan, TimedKubernetesEvent},
    plan::Plan,
    rng::Rng,
};

/// When the first pods serve clients, milliseconds.
const BEGIN_MS: u32 = 12_000;

/// A cluster that begins with three to five nodes. It can grow to nine nodes in three zones, or to six in one.
pub fn in_kubernetes(seed: u64, shape: &mut Rng, run_ms: u32, operators: u8) -> Plan {
    let mut plan = five_nodes(seed, shape, run_ms);
    let cluster = &mut plan.cluster;
    cluster.zones = *shape.pick(&[1, 3, 3]);
    cluster.nodes = if cluster.zones == 1 { 6 } else { 9 };
    cluster.spares = cluster.nodes - shape.between(3, 5) as u8;
    plan.keys = shape.between(6, 16) as u16;
    plan.settle_ms = 1_500_000;
    add_clients(&mut plan);
    plan.kubernetes = Some(KubernetesPlan { operators, events: Vec::new() });
    plan
}

fn add_clients(plan: &mut Plan) {
    fill(plan, Mix { clients: 3, per_second: 2, anywhere: 0, ..Mix::USUAL });
    for ops in &mut plan.clients {
        ops.retain(|op| op.at_ms >= BEGIN_MS);
    }
}

/// Adds an event to a plan in Kubernetes.
pub fn add_event(plan: &mut Plan, at_ms: u64, event: KubernetesEvent) {
    if let Some(kubernetes) = &mut plan.kubernetes {
        kubernetes.events.push(TimedKubernetesEvent { at_ms: at_ms as u32, event });
    }
}

/// Scales to a number for which there is room with any number of zones.
fn random_scale(rng: &mut Rng) -> KubernetesEvent {
    KubernetesEvent::Scale { replicas: rng.between(3, 6) as u32 }
}

/// The operator dies, or is paused, for up to ten seconds.
fn operator_dies(plan: &mut Plan, rng: &mut Rng, at_ms: u64) {
    let for_s = rng.below(10) as u32;
    let what = if rng.permille(600) {
        KubernetesEvent::OperatorDies { operator: 0, for_s }
    } else {
        KubernetesEvent::OperatorSleeps { operator: 0, for_s }
    };
    add_event(plan, at_ms, what);
}

/// Slow disks make a ring change take longer.
fn slow_disks(plan: &mut Plan, rng: &mut Rng) {
    let times = rng.between(20, 400) as u32;
    for node in 0..plan.cluster.nodes {
        if rng.permille(600) {
            add(plan, 13_000, 110_000, Fault::DiskSlow { node, times });
        }
    }
}

/// One of the nodes that are there from the beginning.
fn founder(plan: &Plan, rng: &mut Rng) -> u8 {
    rng.below(u64::from(plan.cluster.nodes - plan.cluster.spares)) as u8
}

/// Scales up and down, also before the last change is done and while a node is down.
pub fn scale(seed: u64, shape: &mut Rng) -> Plan {
    let mut plan = in_kubernetes(seed, shape, 110_000, 1);
    let mut rng = faults(seed);
    if rng.permille(400) {
        return there_and_back(plan, &mut rng);
    }
    add_event(&mut plan, 1_000, KubernetesEvent::Reclaim { delete: rng.permille(500) });
    slow_disks(&mut plan, &mut rng);
    let mut at = 15_000;
    while at < 100_000 {
        let what = random_scale(&mut rng);
        add_event(&mut plan, at, what);
        if rng.permille(400) {
            let delay_ms = rng.below(30_000);
            operator_dies(&mut plan, &mut rng, at + delay_ms);
        }
        // A change waits for each node that gets a partition by it.
        if rng.permille(350) {
            let node = founder(&plan, &mut rng);
            let delay_ms = rng.between(8_000, 14_000);
            let lasts = rng.between(20_000, 45_000);
            add(&mut plan, at + delay_ms, lasts, Fault::Crash { node, power: true });
        }
        // The next decision comes before there are new pods, or while the ring changes. A change of the ring begins
        // about twelve seconds after a decision.
        at += match rng.below(3) {
            0 => rng.between(500, 15_000),
            1 => rng.between(15_000, 30_000),
            _ => rng.between(30_000, 45_000),
        };
    }
    plan
}

/// Scales down, keeps the disks, and scales up again on the same disks.
fn there_and_back(mut plan: Plan, rng: &mut Rng) -> Plan {
    add_event(&mut plan, 1_000, KubernetesEvent::Reclaim { delete: false });
    add_event(&mut plan, rng.between(15_000, 25_000), KubernetesEvent::Scale { replicas: 3 });
    add_event(&mut plan, rng.between(65_000, 100_000), KubernetesEvent::Scale { replicas: 6 });
    let dies = rng.between(15_000, 100_000);
    operator_dies(&mut plan, rng, dies);
    plan
}

/// Disks are lost or given up, one at a time. The node is filled again each time.
pub fn replace(seed: u64, shape: &mut Rng) -> Plan {
    let mut plan = in_kubernetes(seed, shape, 110_000, 1);
    let mut rng = faults(seed);
    for at in [16_000, 70_000] {
        let node = founder(&plan, &mut rng);
        let at = at + rng.below(10_000);
        let what = match rng.below(4) {
            0 => KubernetesEvent::GiveUp { node },
            1 => KubernetesEvent::LoseMachine { node },
            _ => KubernetesEvent::DeleteClaim { node, pod: rng.permille(500) },
        };
        add_event(&mut plan, at, what);
        if rng.permille(400) {
            let delay_ms = rng.below(30_000);
            operator_dies(&mut plan, &mut rng, at + delay_ms);
        }
        if rng.permille(300) {
            let node = founder(&plan, &mut rng);
            let delay_ms = rng.below(20_000);
            add(&mut plan, at + delay_ms, rng.between(200, 6_000), Fault::Crash { node, power: false });
        }
    }
    plan
}

/// A zone loses its machines and volumes. Mostly that is the zone with two of four nodes.
pub fn zone(seed: u64, shape: &mut Rng) -> Plan {
    let mut plan = in_kubernetes(seed, shape, 90_000, 1);
    let mut rng = faults(seed);
    let cluster = &mut plan.cluster;
    cluster.zones = 3;
    cluster.nodes = 9;
    cluster.spares = cluster.nodes - *shape.pick(&[3, 4, 4, 4, 5, 7]);
    cluster.knows_founding = true;
    let at = rng.between(20_000, 30_000);
    add_event(&mut plan, at, KubernetesEvent::LoseZone { node: *rng.pick(&[0, 0, 0, 1, 2]) });
    if rng.permille(400) {
        let delay_ms = rng.below(60_000);
        operator_dies(&mut plan, &mut rng, at + delay_ms);
    }
    plan
}

/// Rolls out a new pod template, sometimes before all pods have the last one.
pub fn rollout(seed: u64, shape: &mut Rng) -> Plan {
    let mut plan = in_kubernetes(seed, shape, 120_000, 1);
    let mut rng = faults(seed);
    let mut at = 15_000 + rng.below(5_000);
    for template in ["two", "three", "four"] {
        let template = if rng.permille(250) { "bad" } else { template }.to_owned();
        add_event(&mut plan, at, KubernetesEvent::Roll { template });
        if rng.permille(300) {
            let delay_ms = rng.below(30_000);
            operator_dies(&mut plan, &mut rng, at + delay_ms);
        }
        if rng.permille(300) {
            let node = founder(&plan, &mut rng);
            let delay_ms = rng.between(5_000, 30_000);
            let what = if rng.permille(500) {
                KubernetesEvent::DeletePod { node }
            } else {
                KubernetesEvent::HoldUp { node, for_s: 25 }
            };
            add_event(&mut plan, at + delay_ms, what);
        }
        at += rng.between(10_000, 50_000);
    }
    if rng.permille(300) {
        add_event(&mut plan, rng.between(20_000, 100_000), KubernetesEvent::Grow);
    }
    plan
}

/// Three nodes move up to twice, so all founders leave. The second edit may come before the first is carried out.
pub fn moves(seed: u64, shape: &mut Rng) -> Plan {
    let mut plan = in_kubernetes(seed, shape, 120_000, 1 + (seed % 2) as u8);
    // Each move gives each pod a higher number.
    plan.cluster.nodes = 12;
    plan.cluster.spares = 9;
    add_clients(&mut plan);
    let mut rng = faults(seed);
    add_event(&mut plan, 1_000, KubernetesEvent::Reclaim { delete: rng.permille(500) });
    slow_disks(&mut plan, &mut rng);

    let pool = |name: &str, machines| KubernetesEvent::Pool { name: name.to_owned(), machines };
    let at = rng.between(15_000, 25_000);
    let later = at + rng.between(5_000, 70_000);
    let (first, second) = match rng.below(4) {
        0 => (pool("blue", 0), pool("blue", 2)),
        1 => (pool("blue", 2), pool("green", 2)),
        2 => (KubernetesEvent::Class { name: "fast".to_owned() }, pool("blue", 2)),
        _ => (KubernetesEvent::Move { node: founder(&plan, &mut rng) }, pool("blue", 2)),
    };
    add_event(&mut plan, at, first);
    add_event(&mut plan, later, second);

    if rng.permille(500) {
        let delay_ms = rng.below(60_000);
        operator_dies(&mut plan, &mut rng, at + delay_ms);
    }
    if rng.permille(300) {
        add_event(&mut plan, at, KubernetesEvent::RoughWeather { for_s: rng.between(30, 80) as u32 });
    }
    for _ in 0..rng.below(3) {
        let node = rng.below(6) as u8;
        let fault = Fault::Crash { node, power: rng.permille(500) };
        add(&mut plan, at + rng.between(8_000, 70_000), rng.between(200, 20_000), fault);
    }
    plan
}

/// Everything together, with one or two operators at once, which may be slow, see old state and die.
pub fn chaos(seed: u64, shape: &mut Rng) -> Plan {
    let mut plan = in_kubernetes(seed, shape, 120_000, 1 + (seed % 2) as u8);
    let mut rng = faults(seed);
    add_event(&mut plan, 1_000, KubernetesEvent::Reclaim { delete: rng.permille(500) });
    slow_disks(&mut plan, &mut rng);
    add_event(
        &mut plan,
        rng.between(10_000, 40_000),
        KubernetesEvent::RoughWeather { for_s: rng.between(30, 80) as u32 },
    );
    let mut at = 15_000;
    while at < 110_000 {
        let node = founder(&plan, &mut rng);
        let what = match rng.below(14) {
            0..=4 => random_scale(&mut rng),
            5 | 6 => KubernetesEvent::Roll { template: (*rng.pick(&["two", "three", "bad"])).to_owned() },
            7 => KubernetesEvent::DeletePod { node },
            8 => KubernetesEvent::HoldUp { node, for_s: rng.between(10, 40) as u32 },
            9 => KubernetesEvent::DeleteClaim { node, pod: rng.permille(500) },
            10 => KubernetesEvent::LoseMachine { node },
            11 if rng.permille(500) => KubernetesEvent::ScaleByHand { node },
            11 => KubernetesEvent::EditByHand { node },
            12 => KubernetesEvent::Grow,
            _ => KubernetesEvent::OperatorDies { operator: 0, for_s: 5 },
        };
        add_event(&mut plan, at, what);
        at += rng.between(2_000, 25_000);
    }
    if rng.permille(100) {
        add_event(&mut plan, rng.between(20_000, 100_000), KubernetesEvent::DeleteAllPods);
    }
    for _ in 0..rng.below(3) {
        let node = founder(&plan, &mut rng);
        let at = rng.between(15_000, 110_000);
        let what =
            if rng.permille(600) { Fault::Crash { node, power: rng.permille(500) } } else { Fault::Pause { node } };
        add(&mut plan, at, rng.between(200, 10_000), what);
    }
    if rng.permille(300) {
        let from = vec![founder(&plan, &mut rng)];
        let to = (0..plan.cluster.nodes).filter(|node| !from.contains(node)).collect();
        let at = rng.between(15_000, 90_000);
        let lasts = rng.between(1_000, 20_000);
        add(&mut plan, at, lasts, Fault::Cut { from, to, both: rng.permille(700), flap_ms: 0 });
    }
    plan
}
