//! The modelled Kubernetes cluster, with a model of the nodes.

pub use dynamo_kube_model::{wanted, zones};
use dynamo_operator_planner::{Why, plan};

pub type World = dynamo_kube_model::World<dynamo_kube_model::Nodes>;

/// What the first operator waits for now.
pub fn waits(world: &World) -> Vec<Why> {
    plan(&world.wanted, &world.observe(0), &world.operators[0].memory).waits
}

/// Runs until something waits for this reason, and returns its sentence.
pub fn until_waits(world: &mut World, name: &str) -> String {
    for _ in 0..600 {
        world.refresh(0);
        if let Some(why) = waits(world).iter().find(|why| why.name() == name) {
            return why.to_string();
        }
        world.step();
    }
    panic!("nothing waits for {name}: {:?}\n{}", waits(world), world.log.join("\n"));
}
