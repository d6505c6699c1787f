//! Operators that are known to be wrong, to test the judge. Each of them believes something that is not true, and the
//! judge has to notice what it then does.

use dynamo_operator_planner::{Observed, PodId, Wanted};

/// The wrong belief of an operator.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Bad {
    /// Every node that is not wanted any more has left the ring. So this operator waits for no proof of decommission.
    NoProof,
    /// A ring change is finished as soon as it has begun.
    ChangesAreDone,
    /// A range needs none of its replicas. So any number of them may restart at once.
    NoQuorum,
    /// Each pod can start again wherever the spec sends it. So this operator restarts pods that have to move.
    VolumesFollow,
}

impl Bad {
    /// Changes what the operator observes to what it believes.
    pub(crate) fn distort(self, wanted: &Wanted, observed: &mut Observed) {
        let zones = observed.recorded_zones.clone();
        let Some(ring) = &mut observed.ring else { return };
        let gone: Vec<PodId> = match self {
            Bad::NoProof => {
                let all: Vec<PodId> = ring.members.keys().cloned().collect();
                all.into_iter().filter(|pod| !is_wanted(wanted, &zones, pod)).collect()
            }
            Bad::ChangesAreDone => ring.change.take().into_iter().flat_map(|change| change.leaves).collect(),
            Bad::VolumesFollow => {
                observed.misfits.clear();
                Vec::new()
            }
            Bad::NoQuorum => {
                ring.quorum = 0;
                Vec::new()
            }
        };
        for pod in gone {
            ring.members.remove(&pod);
            ring.leavers.remove(&pod);
            ring.nodes.remove(&pod);
        }
    }
}

/// Whether a pod is wanted. Nodes are spread evenly over the zones, and the first zones get what is over.
fn is_wanted(wanted: &Wanted, zones: &[String], pod: &PodId) -> bool {
    let count = zones.len().max(1) as u32;
    let at = zones.iter().position(|zone| pod.set == format!("{}-{zone}", wanted.cluster)).unwrap_or(0) as u32;
    pod.ordinal < wanted.replicas / count + u32::from(at < wanted.replicas % count)
}
