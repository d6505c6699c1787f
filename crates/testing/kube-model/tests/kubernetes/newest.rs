//! How Kubernetes 1.37 and later roll a StatefulSet with podManagementPolicy Parallel and `maxUnavailable: 1`. The
//! model itself behaves like earlier releases, which look at pods from the top down and stop at the first that is not
//! ready.
//!
//! From 1.37 on (`MaxUnavailableStatefulSet`), the controller first counts the pods that are unavailable, also those
//! below the partition. While there is one, it deletes no ready pod. It deletes all outdated pods that are not ready
//! at once.

use dynamo_kube_model::{Kube, Pod, SeededRng, Set};
use dynamo_operator_planner::{PARKED, PodId};

/// Runs one step of everything, with this controller instead of the model's.
pub fn step(kube: &mut Kube, name: &str, now: u64, rng: &mut SeededRng) {
    let Some(partition) = kube.sets.get(name).map(|set| set.partition) else {
        kube.step(now, rng);
        return;
    };
    let before = kube.pods.clone();
    // With a parked partition the model's controller rolls nothing. It also creates new pods from the current
    // revision, which is corrected below.
    kube.sets.get_mut(name).expect("it is there").partition = PARKED;
    kube.step(now, rng);
    let set = kube.sets.get_mut(name).expect("a step deletes none");
    set.partition = partition;
    let set = set.clone();
    for (id, pod) in kube.pods.iter_mut().filter(|(id, _)| id.ordinal >= partition) {
        if before.get(id).is_none_or(|old| old.uid != pod.uid) {
            pod.template.clone_from(&set.template);
        }
    }
    for pod in to_delete(kube, name, &set) {
        kube.delete_pod(&pod, now, rng);
    }
}

fn to_delete(kube: &Kube, name: &str, set: &Set) -> Vec<PodId> {
    let ids = (0..set.replicas).rev().map(|ordinal| PodId::new(name, ordinal));
    let pods: Vec<(PodId, &Pod)> = ids.filter_map(|id| Some((id.clone(), kube.pods.get(&id)?))).collect();
    // Nothing is rolled while a pod can't be created.
    let is_whole = |(id, pod): &(PodId, &Pod)| {
        let claim = kube.claims.get(id).is_some_and(|claim| !claim.deleting);
        pod.owner.as_ref() == Some(&set.uid) && (pod.ran || claim)
    };
    if pods.len() < set.replicas as usize || !pods.iter().all(is_whole) {
        return Vec::new();
    }
    let is_away = |pod: &Pod| !pod.ready || pod.gone_at.is_some();
    let is_old = |pod: &Pod| pod.template != set.template && pod.gone_at.is_none();
    let nobody_is_away = !pods.iter().any(|(_, pod)| is_away(pod));
    let mut old = pods.into_iter().filter(|(id, pod)| id.ordinal >= set.partition && is_old(pod));
    if nobody_is_away {
        old.next().map(|(id, _)| id).into_iter().collect()
    } else {
        old.filter(|(_, pod)| is_away(pod)).map(|(id, _)| id).collect()
    }
}
