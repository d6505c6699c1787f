//! The scenarios with a copy or a trigger. Their source is our cluster among faults, or a calm model of AWS.

use super::{
    losses,
    tables::{any_faults, cluster},
    workload::add,
};
use crate::{
    consumer_plan::{ConsumerPlan, Story},
    fault::Fault,
    plan::Plan,
    rng::Rng,
};

/// A move from or to AWS, a move after which two nodes die, one after a loss, or one among any faults.
pub fn copy(seed: u64, shape: &mut Rng) -> Plan {
    let mut consumer = ConsumerPlan { lost_writes: *shape.pick(&[0, 0, 30]), ..of_story(Story::Copy, shape) };
    let plan = match shape.below(10) {
        0..4 => {
            consumer.old_is_aws = shape.permille(850);
            consumer.new_is_aws = !consumer.old_is_aws || shape.permille(200);
            calm(seed, shape)
        }
        4..6 => {
            consumer.has_lull = true;
            two_nodes_die(seed, shape, consumer.stop_ms)
        }
        6 => {
            // The cut comes when the cluster knows of its loss.
            consumer.stop_ms = 41_000;
            let plan = losses::most_disks(seed, shape);
            if plan.table.is_some() { plan } else { calm(seed, shape) }
        }
        _ => any_faults(seed, shape),
    };
    with_consumer(plan, consumer)
}

/// A trigger on a calm cluster, which may lie behind the model of AWS, or on one among faults.
pub fn trigger(seed: u64, shape: &mut Rng) -> Plan {
    let consumer = ConsumerPlan { old_is_aws: shape.permille(400), ..of_story(Story::Trigger, shape) };
    // A calm run is longer, so that it has room for several takeovers.
    let is_calm = consumer.old_is_aws || shape.permille(300);
    with_consumer(
        if is_calm { Plan { run_ms: 70_000, ..calm(seed, shape) } } else { any_faults(seed, shape) },
        consumer,
    )
}

fn of_story(story: Story, shape: &mut Rng) -> ConsumerPlan {
    let stop_ms = shape.between(10_000, 28_000) as u32;
    ConsumerPlan {
        story,
        stop_ms,
        old_is_aws: false,
        new_is_aws: false,
        lost_writes: 0,
        has_long_shards: shape.permille(500),
        has_lull: false,
    }
}

/// A cluster with N = 1 and no faults.
fn calm(seed: u64, shape: &mut Rng) -> Plan {
    cluster(seed, shape, &[1], 1, 0)
}

/// Right after the last write, some partitions lose their majority. Their logs have records that no shard has yet.
fn two_nodes_die(seed: u64, shape: &mut Rng, stop_ms: u32) -> Plan {
    let mut plan = cluster(seed, shape, &[3], 5, 0);
    plan.run_ms = stop_ms + shape.between(12_000, 40_000) as u32;
    for node in shape.some_of(5, 2) {
        add(&mut plan, stop_ms.into(), 40_000, Fault::Crash { node, power: false });
    }
    plan
}

fn with_consumer(mut plan: Plan, consumer: ConsumerPlan) -> Plan {
    plan.clear_table_requests();
    Plan { consumer: Some(consumer), ..plan }
}
