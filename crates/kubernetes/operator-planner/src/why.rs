//! The reasons why work waits. Each has a name for programs and a sentence for people. The status and `kubectl dynamo
//! why` show both.
//!
//! A variant's name is its reason, which users see and alerts match. So it must not be renamed, and a new one needs an
//! entry in docs/reference/CONDITIONS.md.

use std::fmt;

use crate::{
    names::{PodId, listed, pluralize},
    room::FULL_PERCENT,
    words::{about, quantity, within},
};

/// Why something does not go on. Each sentence says what is waited for, and what a person has to do, if anything.
#[derive(Debug, Clone, PartialEq, Eq)]
#[allow(missing_docs, reason = "the sentence of each stands below")]
pub enum Why {
    NoZone,
    NoHostIn { zone: String },
    ZoneClosed { zone: String },
    NewZone { zone: String },
    VolumesElsewhere { pods: Vec<PodId> },
    FoundersLost,
    NoNodeAnswers,
    PossibleLoss { id: String, summary: String },
    RingNotConfirmed,
    PodsNotReady { pods: Vec<PodId> },
    ChangeUnderWay { id: u64, what: &'static str },
    ChangeBlocked { id: u64, reason: String },
    DiskLeft { pod: PodId },
    DiskGoes { pod: PodId },
    LeaverIsDown { pod: PodId },
    TooFewWouldStay { members: usize, n: u32 },
    DataWouldNotFit { pods: Vec<PodId> },
    RemovalWouldLose { pod: PodId },
    StillMember { pod: PodId },
    HandsOver { pod: PodId },
    NoReceipt { pod: PodId, missing: Vec<String> },
    PodsGo { pods: Vec<PodId> },
    MachineGone { pod: PodId, host: String, left_s: u64 },
    OnlyCopies { pod: PodId },
    ReplacementWouldBreakQuorum { pod: PodId },
    ReplacementWouldBreakMajority { pod: PodId, absent: Vec<PodId> },
    Refilling { pods: Vec<PodId> },
    HintsUndelivered { hints: u64 },
    NodesBehind { pods: Vec<PodId> },
    UpdatedNotReady { pods: Vec<PodId> },
    UpdatedOutOfMemory { pods: Vec<PodId> },
    RestartWouldBreakQuorum { pod: PodId, down: Vec<PodId> },
    TurnBegins { what: String },
    InTurn { what: String },
    SuccessorStarts { pod: PodId, because: &'static str, successor: PodId },
    NodeMoves { pod: PodId, successor: PodId },
    RoomIsTested { pod: PodId, scout: PodId },
    RestartWouldStrand { pod: PodId, host: String },
    PodStranded { pod: PodId },
    MachineDown { host: String, pods: Vec<PodId> },
    NodeSilent { pod: PodId, host: String },
    RequestWaits { request: String, first: String, undo: &'static str },
    VolumesCannotGrow { pods: Vec<PodId> },
    VolumesAtLimit { pods: Vec<PodId>, max_bytes: u64 },
    VolumesResize { pods: Vec<PodId> },
    VolumesGrow { pods: Vec<PodId> },
    GrowthWaitsForRollout { set: String },
    DiskRefuses { pods: Vec<PodId> },
    CertificatesNotLoaded { pods: Vec<PodId>, what: &'static str },
    SigningKeyLost,
    EvictionsHeld { because: &'static str },
    MemoryShort { limit_bytes: u64, needed_bytes: u64 },
    HibernationWaits { first: String },
    Hibernating,
    Hibernated,
    Paused,
    PlanOnly,
    SetEdited { set: String, restart: bool },
    Refused { reason: String, action: String, message: String, others: usize },
}

impl Why {
    /// The CamelCase name that conditions and events show.
    pub fn name(&self) -> String {
        if let Why::Refused { reason, .. } = self {
            return reason.clone();
        }
        let text = format!("{self:?}");
        text.split([' ', '{']).next().unwrap_or_default().to_owned()
    }

    /// Whether this is only a notice: it holds nothing up, or another wait says what does.
    pub fn is_notice(&self) -> bool {
        matches!(
            self,
            Why::NewZone { .. }
                | Why::VolumesElsewhere { .. }
                | Why::EvictionsHeld { .. }
                | Why::MemoryShort { .. }
                | Why::SetEdited { .. }
                | Why::MachineDown { .. }
                | Why::NodeSilent { .. }
                | Why::RequestWaits { .. }
                | Why::VolumesResize { .. }
        )
    }

    /// Whether a person has to do something, rather than wait.
    pub fn wants_a_person(&self) -> bool {
        matches!(
            self,
            Why::NoZone
                | Why::NoHostIn { .. }
                | Why::ZoneClosed { .. }
                | Why::FoundersLost
                | Why::PossibleLoss { .. }
                | Why::LeaverIsDown { .. }
                | Why::DataWouldNotFit { .. }
                | Why::RemovalWouldLose { .. }
                | Why::OnlyCopies { .. }
                | Why::UpdatedNotReady { .. }
                | Why::UpdatedOutOfMemory { .. }
                | Why::RestartWouldStrand { .. }
                | Why::VolumesCannotGrow { .. }
                | Why::VolumesAtLimit { .. }
                | Why::DiskRefuses { .. }
                | Why::Refused { .. }
        )
    }
}

impl fmt::Display for Why {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Why::NoZone => f.write_str(
                "no zone is known: label machines with topology.kubernetes.io/zone, or name the \
                zones in spec.zones (an operator without rights on machines needs them named)",
            ),
            Why::NoHostIn { zone } => write!(
                f,
                "zone {zone} has no machine: unless an autoscaler adds one, label one, or take the zone out of \
                spec.zones"
            ),
            Why::ZoneClosed { zone } => write!(
                f,
                "no machine in zone {zone} takes this cluster's pods (each is \
                cordoned, not ready, or has taints or labels that do not fit): unless an autoscaler adds one, \
                uncordon one, correct spec.podTemplate, or list only other zones in spec.zones"
            ),
            Why::NewZone { zone } => write!(
                f,
                "there are machines in zone {zone}, which this cluster does not use: \
                name it in spec.zones to have nodes there"
            ),
            Why::VolumesElsewhere { pods } => {
                let runs = pluralize(pods.len(), "runs", "run");
                let volumes_are = pluralize(pods.len(), "its volume is", "their volumes are");
                let moves = pluralize(pods.len(), "it", "each of them");
                write!(
                    f,
                    "{} {runs} outside of the zone, since {volumes_are} there: `kubectl dynamo move` hands the data \
                    of {moves} to a new node in the zone",
                    listed(pods)
                )
            }
            Why::FoundersLost => f.write_str(
                "there are volumes, but the ConfigMap that names the members of the first \
                ring is gone, and it can't be rebuilt from the present spec: restore <cluster>-founders from a \
                backup, or set spec.identity if no pod runs (docs/operating/FAILURES.md)",
            ),
            Why::NoNodeAnswers => f.write_str("no node answers: the ring is unknown, so nothing that needs it is done"),
            Why::PossibleLoss { id, summary } => {
                write!(f, "{summary}; restore what you need, then run `kubectl dynamo accept-loss {id}`")
            }
            Why::RingNotConfirmed => {
                f.write_str("no majority of the members confirms the ring: nothing that depends on its members is done")
            }
            Why::PodsNotReady { pods } => {
                write!(f, "waiting for {} to be ready, to let all new nodes join at once", listed(pods))
            }
            Why::ChangeUnderWay { id, what } => {
                write!(f, "change {id} of the ring is under way: {what} waits for its end")
            }
            Why::ChangeBlocked { id, reason } => write!(f, "change {id} of the ring does not go on: {reason}"),
            Why::DiskLeft { pod } => {
                write!(f, "{pod} has the disk that left the ring with it: it joins once it runs on an empty one")
            }
            Why::DiskGoes { pod } => {
                write!(f, "the volume of the earlier {pod} is being deleted before there is another {pod}")
            }
            Why::LeaverIsDown { pod } => write!(
                f,
                "{pod} is to leave and does not answer: start it, so that it hands over what it has; if its machine is \
                 off for good, give that the out-of-service taint; if only its disk is lost, run `kubectl dynamo \
                 replace {pod}`"
            ),
            Why::TooFewWouldStay { members, n } => write!(
                f,
                "{members} {} would stay, and each key has {n} replicas: \
                leaving waits for those that are to join",
                pluralize(*members, "node", "nodes")
            ),
            Why::DataWouldNotFit { pods } => write!(
                f,
                "no node leaves, because the data would fill more than {FULL_PERCENT} % of {}: take the edit back, \
                 raise spec.storage.size, or delete data",
                listed(pods)
            ),
            Why::RemovalWouldLose { pod } => write!(
                f,
                "{pod} is gone for good, but without it too few complete replicas \
                of some ranges are left: waiting for the others; if they will not return, accept the loss with `dynamo \
                node remove {pod} --accept-loss`, as docs/operating/FAILURES.md shows"
            ),
            Why::StillMember { pod } => write!(f, "{pod} is still in the ring"),
            Why::HandsOver { pod } => write!(f, "{pod} has left the ring and still hands over what it has"),
            Why::NoReceipt { pod, missing } => write!(f, "{pod} has no receipt yet: {}", listed(missing)),
            Why::PodsGo { pods } => write!(f, "waiting for {} to be gone", listed(pods)),
            Why::MachineGone { pod, host, left_s } => write!(
                f,
                "the volume of {pod} is on machine {host}, which is gone: its disk is given up within {}",
                within(*left_s)
            ),
            Why::OnlyCopies { pod } => write!(
                f,
                "the disk of {pod} is lost or to be given up, but too few complete replicas of some ranges are \
                 elsewhere: waiting for the others"
            ),
            Why::ReplacementWouldBreakQuorum { pod } => write!(
                f,
                "giving {pod} an empty disk now would leave ranges \
                without their quorum: waiting for the others"
            ),
            Why::ReplacementWouldBreakMajority { pod, absent } if absent.is_empty() => write!(
                f,
                "{pod} keeps its disk, because the ring would have no majority without it: raise spec.replicas to 3"
            ),
            Why::ReplacementWouldBreakMajority { pod, absent } => write!(
                f,
                "{pod} keeps its disk, because the ring would have no majority without it: waiting for {}; replace a \
                 node that stays down first",
                listed(absent)
            ),
            Why::Refilling { pods } => {
                let is_filled = pluralize(pods.len(), "is being filled from its", "are being filled from their");
                write!(f, "{} {is_filled} replicas", listed(pods))
            }
            Why::HintsUndelivered { hints } => {
                write!(f, "{} hints are not delivered yet: restarts wait for them", about(*hints))
            }
            Why::NodesBehind { pods } => write!(
                f,
                "{} {} not heard of the present ring yet: restarts wait for {}",
                listed(pods),
                pluralize(pods.len(), "has", "have"),
                pluralize(pods.len(), "it", "them")
            ),
            Why::UpdatedNotReady { pods } => {
                let were = pluralize(pods.len(), "was", "were");
                let are = pluralize(pods.len(), "is", "are");
                write!(
                    f,
                    "{} {were} restarted for the present template and {are} not ready: no other node is \
                    restarted; look at {} logs, and correct or revert the spec",
                    listed(pods),
                    pluralize(pods.len(), "its", "their")
                )
            }
            Why::UpdatedOutOfMemory { pods } => {
                let were = pluralize(pods.len(), "was", "were");
                let they = pluralize(pods.len(), "it was", "they were");
                write!(
                    f,
                    "{} {were} killed for lack of memory since {they} restarted for the present template: no \
                    other node is restarted; raise spec.resources.limits.memory",
                    listed(pods)
                )
            }
            Why::RestartWouldBreakQuorum { pod, down } if down.is_empty() => {
                write!(f, "restarting {pod} would leave ranges to a sick node or a bad link: see the condition Healthy")
            }
            Why::RestartWouldBreakQuorum { pod, down } => {
                write!(
                    f,
                    "restarting {pod} would leave ranges without their quorum while {} can't serve: bring {} back, \
                     or accept that with `kubectl dynamo restart --anyway`",
                    listed(down),
                    pluralize(down.len(), "it", "them")
                )
            }
            Why::TurnBegins { what } => {
                write!(f, "{what}: begins in some seconds, once nothing of an earlier turn can be under way any more")
            }
            Why::InTurn { what } => write!(f, "{what}"),
            Why::SuccessorStarts { pod, because, successor } => write!(
                f,
                "{pod} has to move, because {because}: no node stops before {successor} is ready; if it stays \
                 Pending, `kubectl describe pod {successor}` says what it lacks: add that, or take the request back"
            ),
            Why::NodeMoves { pod, successor } => {
                write!(f, "{successor} takes over from {pod}: `kubectl dynamo ring` says how far the data is")
            }
            Why::RoomIsTested { pod, scout } => write!(
                f,
                "{pod} restarts on another machine when {scout} has shown that there is room; if that stays \
                 Pending, `kubectl describe pod {scout}` says what it lacks: add that, or take the edit back"
            ),
            Why::RestartWouldStrand { pod, host } => write!(
                f,
                "{pod} does not restart, because no machine would take it back: run `kubectl uncordon {host}`, or \
                 move it with `kubectl dynamo move {pod}`"
            ),
            Why::PodStranded { pod } => write!(
                f,
                "{pod} can't start, because spec.podTemplate excludes the machine of its volume: let it in by the \
                 machine's labels and taints, or give the disk up with `kubectl dynamo replace {pod}`"
            ),
            Why::MachineDown { host, pods } => write!(
                f,
                "machine {host} is down, and with it {}: start it; if it is off for good, run `kubectl taint node \
                 {host} node.kubernetes.io/out-of-service=nodeshutdown:NoExecute`, and its pods start elsewhere",
                listed(pods)
            ),
            Why::NodeSilent { pod, host } => write!(
                f,
                "{pod} does not answer, although its pod counts as ready: machine {host} may be down or cut off, \
                 which `kubectl get node {host}` shows within a minute"
            ),
            Why::RequestWaits { request, first, undo } => write!(f, "{request} waits for {first}; {undo}"),
            Why::VolumesCannotGrow { pods } => write!(
                f,
                "the storage class does not allow the {} of {} to grow: set allowVolumeExpansion in the class, set \
                 spec.storage.size or maxSize back, or get new volumes, as with `kubectl dynamo move {}`",
                pluralize(pods.len(), "volume", "volumes"),
                listed(pods),
                listed(pods.first())
            ),
            Why::VolumesAtLimit { pods, max_bytes } => write!(
                f,
                "the {} of {} {} short of space, and may not grow beyond {}: raise spec.storage.maxSize or \
                 spec.replicas, or delete data",
                pluralize(pods.len(), "volume", "volumes"),
                listed(pods),
                pluralize(pods.len(), "is", "are"),
                quantity(*max_bytes)
            ),
            Why::VolumesResize { pods } => write!(
                f,
                "the storage has not resized the {} of {} yet: `kubectl describe pvc data-{first}` says how far it \
                 is; if it says FileSystemResizePending, run `kubectl dynamo restart`; if the driver can't expand \
                 volumes, get a new one with `kubectl dynamo move {first}`",
                pluralize(pods.len(), "volume", "volumes"),
                listed(pods),
                first = listed(pods.first())
            ),
            Why::VolumesGrow { pods } => {
                let volumes = pluralize(pods.len(), "volume", "volumes");
                let are = pluralize(pods.len(), "is", "are");
                write!(f, "the {volumes} of {} {are} asked to grow", listed(pods))
            }
            Why::GrowthWaitsForRollout { set } => write!(
                f,
                "StatefulSet {set} is recreated for other claims once its rollout is done and \
                 nothing else is under way"
            ),
            Why::DiskRefuses { pods } => {
                let disks = pluralize(pods.len(), "disk", "disks");
                let take = pluralize(pods.len(), "takes", "take");
                write!(
                    f,
                    "the {disks} of {} {take} no writes (full or failing): raise spec.storage.size, or replace the \
                     disk",
                    listed(pods)
                )
            }
            Why::CertificatesNotLoaded { pods, what } => {
                write!(f, "{} {} not loaded {what} yet", listed(pods), pluralize(pods.len(), "has", "have"))
            }
            Why::SigningKeyLost => f.write_str(
                "the key of the certificate authority is gone from the Secret <cluster>-ca: nodes with an empty disk \
                 start when a new authority signs, which all running nodes have to load first",
            ),
            Why::MemoryShort { limit_bytes, needed_bytes } => write!(
                f,
                "spec.resources.limits.memory is {}, and under load a node with these settings takes up to {}: raise \
                 the limit, or it is killed",
                quantity(*limit_bytes),
                quantity(*needed_bytes)
            ),
            Why::EvictionsHeld { because } => write!(f, "no pod may be evicted now: {because}"),
            Why::HibernationWaits { first } => write!(f, "the cluster hibernates after {first}"),
            Why::Hibernating => f.write_str("all pods stop for hibernation, and their volumes stay"),
            Why::Hibernated => f.write_str(
                "all pods are stopped, and their volumes stay: set spec.maintenance.hibernate to false to wake them",
            ),
            Why::Paused => f.write_str(
                "spec.maintenance.pause is set: nothing that stops a pod or moves data is done until `kubectl dynamo \
                 resume`",
            ),
            Why::SetEdited { set, restart: true } => write!(
                f,
                "`kubectl rollout restart` of StatefulSet {set} \
                restarts no node: use `kubectl dynamo restart`, which restarts only those at a time that the others \
                can do without"
            ),
            Why::SetEdited { set, .. } => write!(
                f,
                "StatefulSet {set} was edited by hand, which changes no node and is undone: \
                 edit the DynamoCluster instead"
            ),
            Why::Refused { action, message, others, .. } => {
                write!(f, "{action}: {message}")?;
                match others {
                    0 => Ok(()),
                    1 => f.write_str("; another one was refused like it"),
                    others => write!(f, "; {others} others were refused like it"),
                }
            }
            Why::PlanOnly => f.write_str(
                "spec.maintenance.planOnly is set: nothing is done, except that harmful evictions are held back",
            ),
        }
    }
}
