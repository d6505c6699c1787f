//! Compares the model of StatefulSets with the real kube-controller-manager.
//!
//! Each act is done on both. Once both are at rest, they must have the same pods (owner, template, uid kept or new,
//! phase, whether they are being deleted), claims and status. Right after a write to the StatefulSet, both must say
//! that its controller has not seen it yet.
//!
//! The tests do not compare how long anything takes, nor states in between. The scheduler is played by the tests.

mod acts;
mod model;
mod newest;
mod real;
mod snapshots;
mod written;

use acts::{Act, draw, fits};
use dynamo_kube_model::SeededRng;
use dynamo_test_apiserver::{ControlPlane, Controllers};
use kube::Client;
use model::Model;
use real::Real;
use snapshots::Snapshot;
use tokio::task::JoinSet;

/// The seeds of the random cases, and the number of acts in each.
const SEEDS: std::ops::Range<u64> = 0..12;
const ACTS: u32 = 24;

/// Controllers that look after machines. There are no real machines here, so they would find all of them dead.
const WITHOUT: &[&str] = &[
    "node-lifecycle-controller",
    "pod-garbage-collector-controller",
    "taint-eviction-controller",
    "persistentvolume-binder-controller",
    "persistentvolume-attach-detach-controller",
];

/// A client, and whether the controller rolls as in Kubernetes 1.37 and later.
type Server = (Client, bool);

/// One StatefulSet, in the model and in the real API server.
struct Case {
    name: String,
    model: Model,
    real: Real,
    /// The state of both at the last comparison.
    before: (Snapshot, Snapshot),
    done: Vec<Act>,
}

impl Case {
    fn new(name: &str, seed: u64, (client, is_newest): &Server) -> Self {
        let model = Model::new(name, seed, *is_newest);
        let real = Real::new(name, client);
        Self { name: name.to_owned(), model, real, before: Default::default(), done: vec![] }
    }

    async fn act(&mut self, act: Act) {
        self.done.push(act.clone());
        if act != Act::Kubelets {
            return self.all([act].to_vec()).await;
        }
        // A rollout of five pods takes ten rounds.
        for _ in 0..50 {
            let chores = self.model.chores();
            if chores.is_empty() {
                return;
            }
            self.all(chores).await;
        }
        panic!("{}: kubelets have no end of work: {:#?}", self.name, self.done);
    }

    async fn all(&mut self, acts: Vec<Act>) {
        for act in &acts {
            self.model.act(act);
            if let Some(written) = self.real.act(act).await {
                let written = Snapshot { set: Some(written), ..Snapshot::default() };
                let model = self.model.snapshot().since(&self.before.0).set;
                let real = written.since(&self.before.1).set;
                assert_eq!(model, real, "{}: (the model, reality) just after the last of {:?}", self.name, self.done);
            }
        }
        self.model.rest();
        self.compare(&acts).await;
    }

    /// Waits until the real side is like the model. It must still be so after its controller was made to reconcile.
    async fn compare(&mut self, acts: &[Act]) {
        let now = self.model.snapshot();
        let expected = now.since(&self.before.0);
        let mut found = None;
        for polls in 1..real::POLLS_MAX {
            let snapshot = self.real.poll().await;
            let actual = snapshot.since(&self.before.1);
            if actual == expected && found.as_ref() == Some(&snapshot) {
                self.before = (now, snapshot);
                return;
            }
            if actual == expected || polls % 10 == 0 {
                self.real.nudge().await;
            } else {
                real::pause().await;
            }
            found = (actual == expected).then_some(snapshot);
        }
        let actual = self.real.poll().await.since(&self.before.1);
        panic!(
            "{}: after {:?}, the last of these acts: {acts:?}\nthe model: {expected:#?}\nthe real controller: \
             {actual:#?}",
            self.name, self.done
        );
    }

    /// Ends a case: everything that is left to do is done.
    async fn ends(&mut self) {
        for act in self.model.amends() {
            self.act(act).await;
        }
        if self.model.set().is_none() {
            self.act(Act::Create { replicas: 3, template: "two", bytes: 2 }).await;
        }
        self.act(Act::Kubelets).await;
    }
}

async fn at_random(seed: u64, server: Server) {
    let mut case = Case::new(&format!("seed-{seed}"), seed, &server);
    let mut rng = SeededRng(seed);
    for _ in 0..ACTS {
        let act = draw(&mut rng, &case.model);
        case.act(act).await;
    }
    case.ends().await;
}

async fn as_written(name: &'static str, acts: Vec<Act>, server: Server) {
    let mut case = Case::new(name, 0, &server);
    for act in acts {
        // The cases were written for the oldest supported Kubernetes. With a newer controller some acts are already
        // done.
        if !server.1 || fits(&act, &case.model) {
            case.act(act).await;
        }
    }
    case.ends().await;
}

#[test]
fn what_is_written_can_be_done() {
    for (name, acts) in written::all() {
        let mut model = Model::new(name, 0, false);
        for (number, act) in acts.iter().enumerate() {
            assert!(fits(act, &model), "{name}: {act:?}, act {number}, changes nothing: {:#?}", model.snapshot());
            let mut acts = vec![act.clone()];
            while !acts.is_empty() {
                for act in acts.iter().filter(|act| **act != Act::Kubelets) {
                    model.act(act);
                }
                model.rest();
                acts = if *act == Act::Kubelets { model.chores() } else { vec![] };
            }
        }
    }
}

#[tokio::test]
async fn the_model_does_what_the_real_controller_does() {
    let plane = ControlPlane::start(Controllers::AllBut(WITHOUT)).await;
    let version = plane.admin().apiserver_version().await.unwrap();
    let server = (plane.admin(), version.minor.parse::<u32>().unwrap() >= 37);
    let mut cases = JoinSet::new();
    for (name, acts) in written::all() {
        cases.spawn(as_written(name, acts, server.clone()));
    }
    for seed in SEEDS {
        cases.spawn(at_random(seed, server.clone()));
    }
    while let Some(ended) = cases.join_next().await {
        ended.unwrap_or_else(|error| std::panic::resume_unwind(error.into_panic()));
    }
}
