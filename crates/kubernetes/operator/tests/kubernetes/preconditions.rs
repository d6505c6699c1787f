//! Tests that the API server refuses each write of a plan if its object has changed since the observation, and that
//! nothing is done then.

use std::{collections::BTreeSet, sync::Arc, time::Instant};

use dynamo_crd::DynamoCluster;
use dynamo_operator::{
    act::{self, Dropped, Execution},
    apply,
    caches::{Caches, Watches},
    context::{Clock, Context},
    observe::{self, Observation},
};
use dynamo_operator_planner::{Action, Memory, Plan, plan};
use k8s_openapi::api::{
    apps::v1::StatefulSet,
    core::v1::{ConfigMap, PersistentVolumeClaim, Pod},
};
use kube::{
    Resource, ResourceExt,
    api::{Patch, PatchParams},
    core::NamespaceResourceScope,
};
use serde::de::DeserializeOwned;
use serde_json::json;

use crate::support::{
    OPERATOR, World,
    faults::Faults,
    plane::{SPEED, TIMEOUT},
};

/// An operator that the test leads step by step, from observing to acting.
struct Led<'a> {
    world: &'a World,
    context: Context,
    memory: Memory,
    /// The kinds of writes that have met a changed object.
    met: BTreeSet<&'static str>,
    _watches: Watches,
}

/// The object that a write depends on.
enum Object {
    Set(String),
    Pod(String),
    Claim(String),
    Map(String),
}

/// The kind of a write, and the object that it depends on. `None`: it depends on none.
fn of(action: &Action) -> Option<(&'static str, Object)> {
    let claim = |pod: &dyn ToString| Object::Claim(format!("data-{}", pod.to_string()));
    Some(match action {
        Action::RaiseSet { set, .. } => ("RaiseSet", Object::Set(set.clone())),
        Action::ShrinkSet { set, .. } => ("ShrinkSet", Object::Set(set.clone())),
        Action::DeleteSet { set, .. } => ("DeleteSet", Object::Set(set.clone())),
        Action::SetTemplate { set, .. } => ("SetTemplate", Object::Set(set.clone())),
        Action::LowerPartition { set, .. } => ("LowerPartition", Object::Set(set.clone())),
        Action::ParkPartition { set, .. } => ("ParkPartition", Object::Set(set.clone())),
        Action::DeletePod { pod, .. } => ("DeletePod", Object::Pod(pod.to_string())),
        Action::MarkClaim { pod, .. } => ("MarkClaim", claim(pod)),
        Action::DeleteClaim { pod, .. } => ("DeleteClaim", claim(pod)),
        Action::GrowClaim { pod, .. } => ("GrowClaim", claim(pod)),
        Action::TakeSlot { version: Some(_), .. } => ("TakeSlot", Object::Map("c-turn".to_owned())),
        Action::ReleaseSlot { .. } => ("ReleaseSlot", Object::Map("c-turn".to_owned())),
        _ => return None,
    })
}

/// The same write with the uid of another object of the same name.
fn with_another_uid(action: &Action) -> Option<Action> {
    let mut other = action.clone();
    match &mut other {
        Action::DeleteSet { uid, .. } | Action::DeletePod { uid, .. } | Action::DeleteClaim { uid, .. } => {
            "another-life".clone_into(uid);
        }
        _ => return None,
    }
    Some(other)
}

impl<'a> Led<'a> {
    async fn start(world: &'a World) -> Led<'a> {
        let client = world.client(OPERATOR, None, &Arc::new(Faults::default())).await;
        let (caches, watches) = Caches::start(&client, &world.settings());
        let context = Context::new(client, caches, world.settings(), Clock::fast(SPEED));
        Led { world, context, memory: Memory::default(), met: BTreeSet::new(), _watches: watches }
    }

    async fn reconcile(&mut self) -> (DynamoCluster, Observation, Plan) {
        loop {
            let cluster = self.world.resource().await;
            let Ok(observation) = observe::observe(&self.context, &cluster).await else {
                tokio::time::sleep(std::time::Duration::from_millis(50)).await;
                continue;
            };
            self.memory.observe(&observation.observed);
            let plan = plan(&observation.wanted, &observation.observed, &self.memory);
            let applied =
                apply::apply_all(&self.context.client, &self.context.caches, &observation.inputs(&cluster)).await;
            assert!(applied.failed.is_empty(), "{:?}", applied.failed);
            return (cluster, observation, plan);
        }
    }

    /// Carries out these actions. The observation counts as new, however long it took on a busy machine.
    async fn act(&self, cluster: &DynamoCluster, observation: &mut Observation, actions: &[Action]) -> Execution {
        observation.started_at = Instant::now();
        let plan = Plan { actions: actions.to_vec(), ..Plan::default() };
        act::carry_out(&self.context, cluster, observation, &plan, true).await.unwrap()
    }

    /// Works until each of these kinds of writes has met a changed object, and nothing is left to do.
    async fn runs_through(&mut self, kinds: &[&'static str]) {
        let began = tokio::time::Instant::now();
        loop {
            let (cluster, mut observation, plan) = self.reconcile().await;
            let rests = plan.actions.is_empty() && observation.observed.slot.current.is_none();
            if rests && kinds.iter().all(|kind| self.met.contains(kind)) {
                return;
            }
            assert!(began.elapsed() < TIMEOUT, "{kinds:?}, met: {:?}, waits: {:?}", self.met, plan.waits);
            // In a rollout, the StatefulSet's controller may delete the same pod first.
            let is_ours = |kind| kind != "DeletePod" || kinds.contains(&kind);
            let new = |action: &Action| of(action).filter(|(kind, _)| !self.met.contains(kind) && is_ours(*kind));
            let first = plan.actions.iter().enumerate().find_map(|(at, action)| Some((at, new(action)?)));
            let Some((at, (kind, object))) = first else {
                self.act(&cluster, &mut observation, &plan.actions).await;
                tokio::time::sleep(std::time::Duration::from_millis(200)).await;
                continue;
            };
            let before = self.act(&cluster, &mut observation, &plan.actions[..at]).await;
            if before.dropped.is_none() {
                self.meets(&cluster, &mut observation, &plan.actions[at], &object).await;
                self.met.insert(kind);
            }
        }
    }

    /// Checks that a write based on an old object is refused, and changes nothing.
    async fn meets(&self, cluster: &DynamoCluster, observation: &mut Observation, action: &Action, object: &Object) {
        if let Some(other) = with_another_uid(action) {
            let before = self.state(object).await;
            let done = self.act(cluster, observation, &[other]).await;
            assert!(matches!(done.dropped, Some(Dropped::Stale(_))), "of another life: {action:?}: {done:?}");
            assert_eq!(self.state(object).await, before, "of another life: {action:?}");
        }
        let touched = self.touch(object).await;
        let done = self.act(cluster, observation, std::slice::from_ref(action)).await;
        assert!(matches!(done.dropped, Some(Dropped::Stale(_))), "{action:?}: {done:?}");
        assert_eq!(self.state(object).await, touched, "{action:?}");
    }

    /// Writes to the object as another client would, and returns its state after that.
    async fn touch(&self, object: &Object) -> String {
        match object {
            Object::Set(name) => self.annotate::<StatefulSet>(name).await,
            Object::Pod(name) => self.annotate::<Pod>(name).await,
            Object::Claim(name) => self.annotate::<PersistentVolumeClaim>(name).await,
            Object::Map(name) => self.annotate::<ConfigMap>(name).await,
        }
        self.state(object).await
    }

    async fn annotate<K>(&self, name: &str)
    where
        K: Resource<DynamicType = (), Scope = NamespaceResourceScope> + Clone + std::fmt::Debug + DeserializeOwned,
    {
        let manager = PatchParams { field_manager: Some("by-hand".into()), ..PatchParams::default() };
        let patch = Patch::Merge(json!({"metadata": {"annotations": {"by-hand": format!("{:?}", Instant::now())}}}));
        self.world.api::<K>().patch(name, &manager, &patch).await.unwrap();
    }

    /// The parts of the object that an operator's write would change, without the controllers' reports.
    async fn state(&self, object: &Object) -> String {
        let fingerprint = |meta: &k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta, spec: String| {
            let left = meta.annotations.iter().flatten().find(|(key, _)| *key == "dynamo-k8s.io/left");
            format!("{:?} {:?} {left:?} {spec}", meta.uid, meta.deletion_timestamp)
        };
        match object {
            Object::Set(name) => {
                let set: StatefulSet = self.world.api().get(name).await.unwrap();
                fingerprint(set.meta(), format!("{:?}", set.spec))
            }
            Object::Pod(name) => fingerprint(self.world.api::<Pod>().get(name).await.unwrap().meta(), String::new()),
            Object::Claim(name) => {
                let claim: PersistentVolumeClaim = self.world.api().get(name).await.unwrap();
                fingerprint(claim.meta(), format!("{:?}", claim.spec))
            }
            Object::Map(name) => {
                let map: ConfigMap = self.world.api().get(name).await.unwrap();
                fingerprint(map.meta(), format!("{:?}", map.data))
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_has_changed_since_it_was_looked_at_is_not_written_to_stopped_or_deleted() {
    let world = World::start().await;
    {
        let _operator = world.operator().await;
        world.create(3, json!({"image": "example.com/node:one"})).await;
        world.settles_at(3).await;
    }
    let mut led = Led::start(&world).await;
    world.edit(json!({"image": "example.com/node:two"})).await;
    led.runs_through(&["SetTemplate", "LowerPartition", "ReleaseSlot"]).await;
    world.edit(json!({"storage": {"size": "2Gi"}})).await;
    led.runs_through(&["GrowClaim", "DeleteSet"]).await;
    world.edit(json!({"replicas": 4})).await;
    led.runs_through(&["RaiseSet", "TakeSlot"]).await;
    world.edit(json!({"replicas": 3})).await;
    led.runs_through(&["MarkClaim", "ShrinkSet", "DeleteClaim"]).await;
    let claim = world.claims().await.into_iter().find(|claim| claim.name_any() == "data-c-b-0").unwrap();
    world.edit(json!({"maintenance": {"replace": [{"node": "c-b-0", "claimUid": claim.uid()}]}})).await;
    led.runs_through(&["DeletePod"]).await;
    let after = world.claims().await.into_iter().find(|claim| claim.name_any() == "data-c-b-0").unwrap();
    assert_ne!(after.uid(), claim.uid(), "the disk was given up all the same");
}
