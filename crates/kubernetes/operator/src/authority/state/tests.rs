//! Runs authorities through their lives. Operators may die after any write or act on an old observation, nodes load
//! certificates late, and people delete objects. No node may ever be cut off from another.

use dynamo_crd::{DynamoCluster, DynamoClusterSpec};
use dynamo_operator_planner::{Action, NodeView, Observed, Plan, PodId, PodView, RingView, certificates};
use dynamo_test_support::random::SeededRng;
use k8s_openapi::{apimachinery::pkg::apis::meta::v1::Time, jiff::Timestamp};

use super::*;

const SIGNER: &str = "the signer's\n";
const NODES: u32 = 3;

#[derive(Default)]
struct Object {
    data: Option<Data>,
    version: u64,
}

impl Object {
    fn of(&self) -> Data {
        self.data.clone().unwrap_or_default()
    }

    fn version(&self) -> Option<String> {
        self.data.as_ref().map(|_| self.version.to_string())
    }

    /// Writes like the API server: a write that was planned on another version is refused.
    fn put(&mut self, on: Option<&String>, entries: BTreeMap<String, Option<String>>) {
        if self.version().as_ref() != on {
            return;
        }
        let data = self.data.get_or_insert_default();
        for (key, text) in entries {
            match text {
                Some(text) => drop(data.insert(key, text)),
                None => drop(data.remove(&key)),
            }
        }
        self.version += 1;
    }

    fn delete(&mut self) {
        self.data = None;
        self.version += 1;
    }
}

/// What a node has loaded: the trusted authorities, and the one that signed its certificate.
#[derive(Clone, Default)]
struct Node {
    trusts: Vec<String>,
    signed_by: Option<String>,
}

struct World {
    cluster: DynamoCluster,
    secret: Object,
    trust: Object,
    nodes: Vec<Node>,
    wall_s: u64,
    writes: usize,
}

impl State {
    fn trusts_of(&self) -> impl Iterator<Item = &String> {
        self.trusted.iter().map(|anchor| &anchor.fingerprint)
    }
}

impl World {
    fn new() -> World {
        let mut cluster = DynamoCluster::new("shop", DynamoClusterSpec::default());
        cluster.metadata.namespace = Some("prod".to_owned());
        let nodes = vec![Node::default(); NODES as usize];
        World { cluster, secret: Object::default(), trust: Object::default(), nodes, wall_s: 1_000_000_000, writes: 0 }
    }

    fn read(&self) -> State {
        let mut state = State::read(&self.secret.of(), &self.trust.of());
        state.secret_version = self.secret.version();
        state.trust_version = self.trust.version();
        state
    }

    fn write(&mut self, state: &State, write: Write) {
        self.writes += 1;
        match write {
            Write::Secret(entries) => self.secret.put(state.secret_version.as_ref(), entries),
            Write::Trust(entries) => {
                let entries = entries.into_iter().map(|(key, text)| (key, Some(text))).collect();
                self.trust.put(state.trust_version.as_ref(), entries);
            }
        }
    }

    /// One reconcile of an operator with this observation. It ends after its first write, because the operator may die
    /// then.
    fn reconcile(&mut self, state: &State) -> bool {
        let write = state.repair_write(SIGNER).or_else(|| {
            let step = self.step(state)?;
            state.write_for_step(&self.cluster, &step, self.wall_s).unwrap_or_default()
        });
        write.map(|write| self.write(state, write)).is_some()
    }

    fn step(&self, state: &State) -> Option<Step> {
        let pods = (0..NODES).map(|number| PodId::new("shop-a", number));
        let mut observed =
            Observed { authorities: Some(state.observed(&self.cluster, self.wall_s)), ..Observed::default() };
        let mut ring = RingView::default();
        for (pod, node) in pods.zip(&self.nodes) {
            let trusts = node.trusts.iter().cloned().collect();
            let signed_by = node.signed_by.clone();
            // A node starts only with a certificate.
            let ready = signed_by.is_some();
            observed.unstarted.extend((!ready).then(|| pod.clone()));
            ring.nodes.insert(pod.clone(), NodeView { up: ready, trusts, signed_by, ..NodeView::default() });
            let view = PodView { uid: String::new(), host: None, ready, template: String::new(), deleting: false };
            observed.pods.insert(pod, view);
        }
        // Nodes answer an operator whose authority they trust. One node is enough, because it reports on all.
        let operator_signer = state.operator_signer(self.wall_s).map(|ca| ca.anchor.fingerprint.clone());
        let mut started = self.nodes.iter().filter(|node| node.signed_by.is_some());
        let responses =
            operator_signer.is_some_and(|operator_signer| started.any(|node| node.trusts.contains(&operator_signer)));
        observed.ring = responses.then_some(ring);
        let mut plan = Plan::default();
        certificates::plan(&observed, &mut plan);
        plan.actions.into_iter().find_map(|action| match action {
            Action::Certificates(step) => Some(step),
            _ => None,
        })
    }

    /// Lets a node read its mounted trust bundle, or ask for a certificate.
    fn node(&mut self, number: usize, loads: bool) {
        let bundle = self.trust.data.as_ref().and_then(|data| data.get(TRUST_KEY)).cloned();
        let state = self.read();
        let node = &mut self.nodes[number];
        match bundle {
            // If the object is gone, the kubelet leaves the mounted files as they are.
            Some(bundle) if loads => {
                node.trusts = Anchor::all_of(&bundle).into_iter().map(|anchor| anchor.fingerprint).collect();
            }
            _ => {
                let signer = state.signer().map(|ca| ca.anchor.fingerprint.clone());
                let due = node.signed_by.as_ref() != node.trusts.first();
                if let Some(signer) = signer.filter(|signer| due && node.trusts.contains(signer)) {
                    node.signed_by = Some(signer);
                }
            }
        }
    }

    /// One reconcile, after which all nodes catch up. Returns whether the operator wrote.
    fn round(&mut self) -> bool {
        let wrote = self.reconcile(&self.read());
        for number in 0..self.nodes.len() {
            self.node(number, true);
            self.node(number, false);
        }
        wrote
    }

    fn settle(&mut self) {
        for _ in 0..60 {
            if !self.round() && self.step(&self.read()).is_none() {
                return;
            }
        }
        panic!("it does not settle: {:?}", self.read());
    }

    /// Whether the authorities of the nodes' certificates are also known elsewhere. What is lost from both objects
    /// can't be restored.
    fn is_kept(&self, known: impl Fn(&State) -> Vec<&String>) -> bool {
        let state = self.read();
        let known = known(&state);
        self.nodes.iter().filter_map(|node| node.signed_by.as_ref()).all(|shown| known.contains(&shown))
    }

    /// Checks that each node accepts the certificate of every other.
    fn judge(&self, seed: u64) {
        for shown in self.nodes.iter().filter_map(|node| node.signed_by.as_ref()) {
            let trusted =
                self.nodes.iter().filter(|node| !node.trusts.is_empty()).all(|node| node.trusts.contains(shown));
            assert!(trusted, "seed {seed}, after write {}: a node is cut off: {:?}", self.writes, self.read());
        }
    }

    /// Checks that there is exactly one authority, which all nodes trust and use.
    fn is_whole(&self) -> String {
        let state = self.read();
        let signer = state.signer().expect("somebody signs").anchor.fingerprint.clone();
        assert_eq!((state.keys.len(), state.trusted.len()), (1, 1), "{state:?}");
        assert!(self.nodes.iter().all(|node| node.signed_by.as_ref() == Some(&signer)), "{state:?}");
        assert_eq!(self.trust.of()[SIGNER_KEY], SIGNER);
        signer
    }

    fn ask(&mut self) {
        self.wall_s += 10;
        let second = i64::try_from(self.wall_s).unwrap();
        self.cluster.spec.maintenance.ca_requested_at = Some(Time(Timestamp::from_second(second).unwrap()));
        self.wall_s += 10;
    }
}

#[test]
fn an_authority_is_made_once_and_a_settled_cluster_is_not_written_to() {
    let mut world = World::new();
    world.settle();
    let first = world.is_whole();
    let writes = world.writes;
    assert_eq!(writes, 4, "whom to trust as the signer, its keys, the bundle, and that it signs");
    world.settle();
    assert_eq!((world.writes, world.is_whole()), (writes, first));
}

#[test]
fn an_authority_that_is_asked_for_takes_the_place_of_the_former_one_once() {
    let mut world = World::new();
    world.settle();
    let first = world.is_whole();
    world.ask();
    world.settle();
    let second = world.is_whole();
    assert_ne!(first, second);
    world.settle();
    assert_eq!(world.is_whole(), second);
    // After two thirds of its life, it is replaced without a request.
    world.wall_s += u64::from(world.cluster.spec.tls.ca_days) * DAY_S / 3 * 2;
    world.settle();
    assert_ne!(world.is_whole(), second);
}

#[test]
fn what_is_deleted_by_hand_comes_back_and_lost_keys_are_followed_by_others() {
    let mut world = World::new();
    world.settle();
    let first = world.is_whole();
    world.trust.delete();
    world.settle();
    assert_eq!(world.is_whole(), first, "the bundle is made again of the keys");
    world.secret.delete();
    world.settle();
    let second = world.is_whole();
    assert_ne!(second, first, "keys that are lost can't be made again");
    world.secret.data.as_mut().unwrap().insert(format!("{second}.key"), "nonsense".to_owned());
    world.settle();
    assert_ne!(world.is_whole(), second);
}

#[test]
fn a_new_cluster_starts_whichever_objects_of_the_former_one_are_left() {
    // The former cluster is deleted before a rotation, or after any of its writes. The new one may come years later.
    for (writes, lost_key) in (0..8).flat_map(|writes| [(writes, false), (writes, true)]) {
        for subset in 0..8 {
            let [keys_are_left, bundle_is_left, has_expired] = [1, 2, 4].map(|bit| subset & bit != 0);
            let mut world = World::new();
            world.settle();
            if lost_key {
                world.secret.delete()
            } else {
                world.ask()
            }
            for _ in 0..writes {
                world.round();
            }
            world.nodes.fill(Node::default());
            if !keys_are_left {
                world.secret.delete();
            }
            if !bundle_is_left {
                world.trust.delete();
            }
            world.wall_s += u64::from(has_expired) * u64::from(world.cluster.spec.tls.ca_days + 1) * DAY_S;
            world.settle();
            world.is_whole();
        }
    }
}

#[test]
fn a_lost_key_is_followed_although_a_disk_is_empty_and_running_nodes_keep_their_trust() {
    let mut world = World::new();
    world.settle();
    let first = world.is_whole();
    world.secret.delete();
    world.nodes[0] = Node::default();
    while world.reconcile(&world.read()) {}
    assert_eq!(world.read().signing(), Some(first.clone()), "the running nodes have not loaded the new one");
    for _ in 0..10 {
        world.round();
        world.judge(0);
    }
    assert_ne!(world.is_whole(), first);
}

#[test]
fn one_that_ends_while_its_follower_waits_for_nodes_is_followed_all_the_same() {
    let mut world = World::new();
    world.settle();
    let first = world.is_whole();
    let lifetime_s = u64::from(world.cluster.spec.tls.ca_days) * DAY_S;
    world.wall_s += lifetime_s / 10 * 9;
    while world.reconcile(&world.read()) {}
    assert_eq!(world.read().signing(), Some(first.clone()), "no node has loaded the new one yet");
    world.wall_s += lifetime_s / 5;
    world.settle();
    assert_ne!(world.is_whole(), first);
}

#[test]
fn no_order_of_crashes_old_views_late_nodes_and_deleted_objects_cuts_a_node_off() {
    for seed in 1..=40 {
        let mut rng = SeededRng(seed);
        let mut world = World::new();
        world.settle();
        let mut old = world.read();
        for _ in 0..120 {
            match rng.below(20) {
                0 => world.ask(),
                // An observation without a bundle would say nothing about the bundle that is missing now.
                1 if world.trust.data.is_some() => old = world.read(),
                // An operator slept with a write in hand.
                2 => drop(world.reconcile(&old.clone())),
                3 if rng.below(4) == 0 && world.is_kept(|state| state.keys.keys().collect()) => world.trust.delete(),
                4 if rng.below(8) == 0 && world.is_kept(|state| state.trusts_of().collect()) => world.secret.delete(),
                5..=9 => drop(world.reconcile(&world.read())),
                _ => {
                    let number = rng.below(NODES.into());
                    let loads = rng.below(2) == 0;
                    world.node(usize::try_from(number).unwrap(), loads);
                }
            }
            world.judge(seed);
        }
        world.settle();
        world.judge(seed);
        world.is_whole();
    }
}
