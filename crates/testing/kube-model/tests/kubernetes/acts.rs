//! The acts of the tests: what an operator, people, kubelets and machines do to a StatefulSet, its pods and its
//! claims.

use dynamo_kube_model::SeededRng;
use dynamo_operator_planner::PARKED;

use crate::model::Model;

/// One act.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Act {
    /// Creates a StatefulSet with a parked partition.
    Create {
        replicas: u32,
        template: &'static str,
        bytes: u64,
    },
    Scale(u32),
    /// Changes the template and parks the partition, in one write.
    Template(&'static str),
    /// Changes the template, and leaves the partition as it is.
    ByHand(&'static str),
    Partition(u32),
    Delete {
        orphan: bool,
    },
    DeletePod(u32),
    /// A pod's process is up and ready.
    Start(u32),
    /// A pod's process is up, but not ready.
    Run(u32),
    /// A pod is not ready any more.
    Fall(u32),
    /// The process of a pod that is being deleted has ended.
    Gone(u32),
    DeleteClaim(u32),
    /// Something else begins to use a claim.
    Hold(u32),
    Release(u32),
    /// From now on, pods find a machine, or find none.
    Machine(bool),
    /// The kubelets do everything they can, until nothing is left to do.
    Kubelets,
}

/// Draws an act that is possible now.
pub fn draw(rng: &mut SeededRng, model: &Model) -> Act {
    loop {
        let act = any(rng);
        if fits(&act, model) {
            return act;
        }
    }
}

fn any(rng: &mut SeededRng) -> Act {
    let ordinal = rng.below(5) as u32;
    let template = rng.pick(&["one", "two", "three", "bad"]).expect("some");
    match rng.below(100) {
        0..8 => Act::Create { replicas: rng.below(5) as u32, template, bytes: 1 + rng.below(3) },
        8..18 => Act::Scale(rng.below(6) as u32),
        18..28 => Act::Template(template),
        28..31 => Act::ByHand(template),
        31..42 => Act::Partition(ordinal),
        42..44 => Act::Partition(PARKED),
        44..47 => Act::Delete { orphan: true },
        47..48 => Act::Delete { orphan: false },
        48..54 => Act::DeletePod(ordinal),
        54..64 => Act::Start(ordinal),
        64..66 => Act::Run(ordinal),
        66..69 => Act::Fall(ordinal),
        69..79 => Act::Gone(ordinal),
        79..83 => Act::DeleteClaim(ordinal),
        83..85 => Act::Hold(ordinal),
        85..88 => Act::Release(ordinal),
        88..90 => Act::Machine(false),
        90..92 => Act::Machine(true),
        _ => Act::Kubelets,
    }
}

/// Whether an act is possible now and changes anything.
pub fn fits(act: &Act, model: &Model) -> bool {
    let set = model.set();
    let pod = |ordinal: &u32| model.pod(*ordinal);
    let claim = |ordinal: &u32| model.claim(*ordinal);
    match act {
        Act::Create { .. } => set.is_none(),
        Act::Scale(to) => set.is_some_and(|set| set.replicas != *to),
        Act::Template(to) | Act::ByHand(to) => set.is_some_and(|set| set.template != *to),
        Act::Partition(to) => set.is_some_and(|set| set.partition != *to),
        Act::Delete { .. } => set.is_some(),
        Act::DeletePod(at) => pod(at).is_some_and(|pod| pod.gone_at.is_none()),
        Act::Start(at) => model.can_start(*at),
        Act::Run(at) => pod(at).is_some_and(|pod| pod.host.is_some() && pod.gone_at.is_none() && !pod.ran),
        Act::Fall(at) => pod(at).is_some_and(|pod| pod.ready),
        Act::Gone(at) => pod(at).is_some_and(|pod| pod.gone_at.is_some()),
        Act::DeleteClaim(at) => claim(at).is_some_and(|claim| !claim.deleting),
        Act::Hold(at) => claim(at).is_some_and(|claim| !claim.deleting && !claim.held),
        Act::Release(at) => claim(at).is_some_and(|claim| claim.held),
        Act::Machine(on) => model.machine() != *on,
        Act::Kubelets => true,
    }
}
