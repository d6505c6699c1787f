//! A run with a copy or a trigger. A *story* plays the application and the person, and runs `dynamo_copy_and_trigger`
//! as it ships. It goes on after the faults have ended.
//!
//! | module | subject |
//! | --- | --- |
//! | `stage` | the clock, the random numbers, and the connection to the cluster |
//! | `aws` | a server in front of the cluster, with the habits of AWS |
//! | `application` | the table and its writers |
//! | `folder` | the folder of a copy, which a kill may cut short |
//! | `copy` | a move and its way back, and the checkers `cut` and `late-writes` |
//! | `handler`, `trigger` | two processes of a trigger, and the checkers `delivery` and `order` |
//! | `watermarks` | the checker `watermark`, which runs beside the trigger |

mod application;
mod aws;
mod copy;
mod folder;
mod handler;
mod stage;
mod trigger;
mod watermarks;

use std::{
    rc::Rc,
    sync::Arc,
    task::{Context, Poll, Waker},
};

use futures_util::{FutureExt, StreamExt, stream::FuturesUnordered};
use parking_lot::Mutex;

use self::stage::Stage;
use crate::{
    Violation,
    consumer_plan::{ConsumerPlan, Story},
    regions::wire::{Arrival, CallError, RegionClient, Wire},
    world::{World, say},
};

const STEP_US: u64 = 2_000;
/// How often an administrator looks for a possible loss to accept, after the faults.
const ACCEPTING_US: u64 = 250_000;
/// A story that takes longer is stuck.
const STORY_MAX_US: u64 = 1_800_000_000;

/// What a story has found wrong.
pub struct Finding {
    pub violation: Violation,
    /// Whether a possible loss explains it. That may take a table, or the items of a cut that was right.
    pub is_excused_by_loss: bool,
}

impl Finding {
    fn new(checker: &str, what: String) -> Self {
        Self { violation: Violation::new(checker, None, what), is_excused_by_loss: true }
    }
}

/// Runs the world until its faults and the story are over.
pub fn run(world: &mut World, plan: ConsumerPlan) -> Option<Finding> {
    let shape = world.kernel.shape.clone();
    let wire = Arc::new(Mutex::new(Wire::new(shape.plan.seed, 0)));
    let client = RegionClient { wire: wire.clone(), region: 0, nodes: shape.nodes().into() };
    let stage = Rc::new(Stage::new(client, &shape.plan, plan, world.kernel.known_bad));
    // `FuturesUnordered` polls only the tasks that were woken. The loop polls it at each step, without a waker.
    let mut tasks = FuturesUnordered::new();
    tasks.push(match plan.story {
        Story::Copy => copy::story(&stage).map(Some).boxed_local(),
        Story::Trigger => trigger::story(&stage).map(Some).boxed_local(),
    });
    world.begin();
    let mut ended = None;
    while ended.is_none() && world.kernel.now < STORY_MAX_US {
        step(world, &mut wire.lock());
        tasks.extend(stage.take_spawned().into_iter().map(|task| task.map(|()| None).boxed_local()));
        while let Poll::Ready(Some(result)) = tasks.poll_next_unpin(&mut Context::from_waker(Waker::noop())) {
            ended = ended.or(result);
        }
        for line in std::mem::take(&mut wire.lock().messages) {
            say!(world.kernel, "*** {line}");
        }
    }
    // The stage owns the tasks that have not begun, and they own the stage. Dropping them breaks this cycle.
    drop(stage.take_spawned());
    world.run_until(shape.plan.run_us().max(world.kernel.now));
    ended.unwrap_or_else(|| Err(Finding::new("settle", "the copy or the trigger never ends".to_owned()))).err()
}

/// Advances the world by one step, and carries calls and responses between the story and the nodes.
fn step(world: &mut World, wire: &mut Wire) {
    wire.now_us = world.kernel.now + STEP_US;
    world.run_until(wire.now_us);
    // A ring change may keep partitions sealed until then.
    if wire.now_us > world.kernel.shape.plan.run_us() && wire.now_us.is_multiple_of(ACCEPTING_US) {
        world.accept_agreed_loss();
    }
    for (number, response) in world.kernel.region_responses.drain(..) {
        wire.on_served(number, response.map_err(CallError::Api));
    }
    while let Some(Arrival { number, via, work, .. }) = wire.next() {
        if !world.give_work(number, via, work) {
            wire.on_served(number, Err(CallError::NoNode));
        }
    }
}
