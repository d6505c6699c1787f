//! The nodes' pods.
//!
//! They meet the Pod Security standard `restricted`. Files that may change without a restart (trusted authorities,
//! tokens) are mounted as whole folders, because the kubelet never updates a file that is mounted by `subPath`.

use std::collections::BTreeMap;

use dynamo_crd::{DynamoDb, TlsMode, names};
use k8s_openapi::{
    api::core::v1::{
        Affinity, ConfigMapKeySelector, ConfigMapVolumeSource, Container, ContainerPort, EnvVar, EnvVarSource,
        ExecAction, HTTPGetAction, Lifecycle, LifecycleHandler, NodeAffinity, NodeSelectorRequirement,
        NodeSelectorTerm, ObjectFieldSelector, PodAffinityTerm, PodAntiAffinity, PodSpec, PodTemplateSpec,
        PreferredSchedulingTerm, Probe, ProjectedVolumeSource, SecretKeySelector, SecretProjection, SecretVolumeSource,
        ServiceAccountTokenProjection, Volume, VolumeMount, VolumeProjection, WeightedPodAffinityTerm,
    },
    apimachinery::pkg::{
        apis::meta::v1::{LabelSelector, ObjectMeta},
        util::intstr::IntOrString,
    },
};

use super::{
    ANNOTATION_PLACEMENT, AUDIENCE, CLIENT_PORT, CONTAINER, CONTEXT_KEY, DATA, HTTP_PORT, LABEL_TEMPLATE, PEER_PORT,
    PlacedZone, RenderInputs, config, overrides, placement, retired, seeds, template,
};

const DATA_DIR: &str = "/var/lib/dynamo";
const CONFIG_DIR: &str = "/etc/dynamo/config";
pub(super) const TRUST_DIR: &str = "/etc/dynamo/trust";
pub(super) const SIGNER_DIR: &str = "/etc/dynamo/signer";
pub(super) const CERTIFICATE_DIR: &str = "/etc/dynamo/tls";
pub(super) const TOKENS_DIR: &str = "/etc/dynamo/tokens";
pub(super) const DYNAMODB_KEYS_DIR: &str = "/etc/dynamo/dynamodb-keys";
pub(super) const DYNAMODB_CERTIFICATE_DIR: &str = "/etc/dynamo/dynamodb-tls";
pub(super) const TOKEN_FILE: &str = "token";

/// The mode of secret files: the pod's fsGroup can read them.
const SECRET_MODE: i32 = 0o440;
/// Time for stopping after the handover: for requests under way, and for the last writes to the disk.
const STOP_S: u32 = 10;
/// The longest handover that a node accepts.
const HAND_OVER_MAX_S: u32 = 3600;
/// How long a token is valid. The kubelet renews it long before.
const TOKEN_S: i64 = 3600;
const PROBE_TIMEOUT_S: i32 = 5;

/// The nodes' image.
pub fn image(inputs: &RenderInputs<'_>) -> String {
    inputs.release.image(&inputs.cluster.spec)
}

/// The pod template of a zone's StatefulSet.
pub(super) fn pods(
    inputs: &RenderInputs<'_>,
    zone: &PlacedZone,
    own_labels: &BTreeMap<String, String>,
) -> PodTemplateSpec {
    let wanted = &inputs.cluster.spec.pod_template;
    let mut labels = wanted.labels.clone();
    labels.extend(own_labels.clone());
    labels.insert(LABEL_TEMPLATE.to_owned(), template(inputs));
    let mut annotations = wanted.annotations.clone();
    annotations.extend(placement(wanted).map(|hash| (ANNOTATION_PLACEMENT.to_owned(), hash)));
    PodTemplateSpec {
        metadata: Some(ObjectMeta {
            labels: Some(labels),
            annotations: non_empty(annotations),
            ..ObjectMeta::default()
        }),
        spec: Some(PodSpec {
            containers: [container(inputs, zone)].into_iter().chain(wanted.containers.clone()).collect(),
            volumes: Some(volumes(inputs)),
            service_account_name: Some(names::node_account(&inputs.resource())),
            automount_service_account_token: Some(false),
            enable_service_links: Some(false),
            security_context: Some(overrides::pod_security(wanted)),
            termination_grace_period_seconds: Some(i64::from(wanted.termination_grace_period_seconds)),
            node_selector: non_empty(node_selector(inputs, zone)),
            affinity: Some(affinity(inputs, zone, own_labels)),
            tolerations: non_empty(wanted.tolerations.clone()),
            topology_spread_constraints: non_empty(overrides::topology_spread(
                wanted,
                &names::selector(&inputs.resource()),
            )),
            priority_class_name: wanted.priority_class_name.clone(),
            image_pull_secrets: non_empty(wanted.image_pull_secrets.clone()),
            ..PodSpec::default()
        }),
    }
}

/// A list or map, or `None` if it is empty. The API server does not store empty ones, so an empty one would count as
/// a difference.
pub(super) fn non_empty<C: IntoIterator + Default + PartialEq>(all: C) -> Option<C> {
    (all != C::default()).then_some(all)
}

fn container(inputs: &RenderInputs<'_>, zone: &PlacedZone) -> Container {
    Container {
        name: CONTAINER.to_owned(),
        image: Some(image(inputs)),
        args: non_empty(arguments(inputs)),
        env: Some(environment(inputs, zone)),
        ports: Some(ports(inputs)),
        resources: inputs.cluster.spec.resources.clone(),
        volume_mounts: Some(mounts(inputs)),
        // The node may have to read a long log before it answers. A restart would not make that shorter.
        startup_probe: Some(probe("/healthz", Tolerance { period_s: 2, failures: 900 })),
        liveness_probe: Some(probe("/healthz", Tolerance { period_s: 10, failures: 6 })),
        readiness_probe: Some(probe("/readyz", Tolerance { period_s: 2, failures: 2 })),
        lifecycle: Some(before_stop(inputs)),
        termination_message_policy: Some("FallbackToLogsOnError".to_owned()),
        security_context: Some(overrides::container_security(&inputs.cluster.spec.pod_template)),
        ..Container::default()
    }
}

/// What differs from node to node. It is in the environment, so that the command that runs before a pod stops gets
/// it, too. Kubernetes fills in the pod's name.
fn environment(inputs: &RenderInputs<'_>, zone: &PlacedZone) -> Vec<EnvVar> {
    let pod = "$(POD_NAME)";
    let mut pattern = inputs.cluster.spec.clients.clone();
    pattern.advertise = pattern.advertise.as_deref().map(escape_variables);
    let clients = pattern.advertised(pod, &zone.name).unwrap_or_else(|| inputs.address(pod, CLIENT_PORT));

    // `POD_NAME` comes first, because a variable can only refer to earlier ones.
    let mut env = vec![
        pod_name(),
        context_key(inputs),
        retired_incarnations(inputs),
        founded(inputs),
        variable("DYNAMO_NODE_CONFIG", format!("{CONFIG_DIR}/{}", config::FILE)),
        variable("DYNAMO_NODE__NODE__NAME", pod.to_owned()),
        variable("DYNAMO_NODE__NODE__ZONE", zone.name.clone()),
        seeds::variable(inputs),
        variable("DYNAMO_NODE__NODE__ADVERTISE_PEER", inputs.address(pod, PEER_PORT)),
        variable("DYNAMO_NODE__NODE__ADVERTISE_CLIENT", clients),
    ];
    env.extend(inputs.cluster.spec.pod_template.env.clone());
    env
}

pub(super) fn variable(name: &str, value: String) -> EnvVar {
    EnvVar { name: name.to_owned(), value: Some(value), value_from: None }
}

/// Further settings of `spec.config`, as flags. For a wrong flag, the node's error suggests what was meant.
fn arguments(inputs: &RenderInputs<'_>) -> Vec<String> {
    let config = inputs.cluster.spec.config.iter();
    config.map(|(key, value)| format!("--set={}={}", escape_variables(key), escape_variables(value))).collect()
}

/// The `spec.config` that a node's container was rendered from.
pub fn config_in(node: &Container) -> BTreeMap<String, String> {
    let flags = node.args.iter().flatten().filter_map(|flag| flag.strip_prefix("--set=")?.split_once('='));
    flags.map(|(key, value)| (key.replace("$$", "$"), value.replace("$$", "$"))).collect()
}

/// Escapes a text, so that Kubernetes replaces nothing in it.
pub(super) fn escape_variables(text: &str) -> String {
    text.replace('$', "$$")
}

fn pod_name() -> EnvVar {
    let field = ObjectFieldSelector { api_version: Some("v1".to_owned()), field_path: "metadata.name".to_owned() };
    EnvVar {
        name: "POD_NAME".to_owned(),
        value_from: Some(EnvVarSource { field_ref: Some(field), ..EnvVarSource::default() }),
        ..EnvVar::default()
    }
}

/// The key that seals contexts. Without it a node does not start, because the other nodes would refuse the contexts
/// that it seals with another key.
fn context_key(inputs: &RenderInputs<'_>) -> EnvVar {
    let name = names::context_key(&inputs.resource());
    let key = SecretKeySelector { name, key: CONTEXT_KEY.to_owned(), optional: None };
    EnvVar {
        name: "DYNAMO_NODE__CLUSTER__SECRET".to_owned(),
        value_from: Some(EnvVarSource { secret_key_ref: Some(key), ..EnvVarSource::default() }),
        ..EnvVar::default()
    }
}

/// The incarnations that left, as they are listed when the node starts. The node empties a disk that has one of them.
/// The list does not exist before the first node has left.
fn retired_incarnations(inputs: &RenderInputs<'_>) -> EnvVar {
    let name = retired::config_map_name(&inputs.resource());
    let key = retired::NODES_KEY.to_owned();
    let incarnations = ConfigMapKeySelector { name, key, optional: Some(true) };
    EnvVar {
        name: "DYNAMO_NODE__CLUSTER__RETIRED".to_owned(),
        value_from: Some(EnvVarSource { config_map_key_ref: Some(incarnations), ..EnvVarSource::default() }),
        ..EnvVar::default()
    }
}

/// When the cluster was founded. The ConfigMap does not exist before that.
fn founded(inputs: &RenderInputs<'_>) -> EnvVar {
    let name = names::founded(&inputs.resource());
    let key = crate::losses::founded_key(inputs.name);
    let time = ConfigMapKeySelector { name, key, optional: Some(true) };
    EnvVar {
        name: "DYNAMO_FOUNDED_MS".to_owned(),
        value_from: Some(EnvVarSource { config_map_key_ref: Some(time), ..EnvVarSource::default() }),
        ..EnvVar::default()
    }
}

/// Lets a node hand over while it still serves. The rest of the grace period is for stopping.
fn before_stop(inputs: &RenderInputs<'_>) -> Lifecycle {
    let seconds = inputs.cluster.spec.pod_template.termination_grace_period_seconds.saturating_sub(STOP_S);
    let seconds = seconds.clamp(1, HAND_OVER_MAX_S);
    let command = ["dynamo-node", "prestop", &format!("--seconds={seconds}")].map(str::to_owned);
    let exec = Some(ExecAction { command: Some(command.into()) });
    Lifecycle { pre_stop: Some(LifecycleHandler { exec, ..LifecycleHandler::default() }), ..Lifecycle::default() }
}

fn ports(inputs: &RenderInputs<'_>) -> Vec<ContainerPort> {
    let mut ports = vec![port("client", CLIENT_PORT), port("peer", PEER_PORT), port("http", HTTP_PORT)];
    ports.extend(inputs.dynamodb_port().map(|number| port("dynamodb", number)));
    ports
}

fn port(name: &str, number: i32) -> ContainerPort {
    ContainerPort {
        name: Some(name.to_owned()),
        container_port: number,
        protocol: Some("TCP".to_owned()),
        ..ContainerPort::default()
    }
}

/// How often a probe runs, and how many failures in a row fail it.
struct Tolerance {
    period_s: i32,
    failures: i32,
}

fn probe(path: &str, tolerance: Tolerance) -> Probe {
    Probe {
        http_get: Some(HTTPGetAction {
            path: Some(path.to_owned()),
            port: IntOrString::String("http".to_owned()),
            scheme: Some("HTTP".to_owned()),
            ..HTTPGetAction::default()
        }),
        period_seconds: Some(tolerance.period_s),
        timeout_seconds: Some(PROBE_TIMEOUT_S),
        failure_threshold: Some(tolerance.failures),
        ..Probe::default()
    }
}

/// The mounted folders and their volumes, except for the data.
fn folders(inputs: &RenderInputs<'_>) -> Vec<(&'static str, Volume)> {
    let cluster = inputs.resource();
    let tls = &inputs.cluster.spec.tls;
    let config = config::config_map_name(&cluster, &template(inputs));
    let mut folders = vec![(CONFIG_DIR, config_map("config", config))];
    match tls.mode {
        TlsMode::Plaintext => {}
        TlsMode::OperatorCA => {
            folders.push((TRUST_DIR, config_map("trust", names::trust(&cluster))));
            folders.push((SIGNER_DIR, signer_token()));
        }
        TlsMode::Secret => {
            folders.push((CERTIFICATE_DIR, secret("tls", tls.secret_name.clone())));
        }
    }
    if tls.tokens_secret_name.is_some() {
        folders.push((TOKENS_DIR, secret("tokens", tls.tokens_secret_name.clone())));
    }
    if let Some(dynamodb) = &inputs.cluster.spec.dynamodb {
        folders.push((DYNAMODB_KEYS_DIR, access_keys(&cluster, dynamodb)));
        if dynamodb.certificate_secret_name.is_some() {
            folders.push((DYNAMODB_CERTIFICATE_DIR, secret("dynamodb-tls", dynamodb.certificate_secret_name.clone())));
        }
    }
    folders
}

fn volumes(inputs: &RenderInputs<'_>) -> Vec<Volume> {
    let of_user = inputs.cluster.spec.pod_template.volumes.clone();
    folders(inputs).into_iter().map(|(_, volume)| volume).chain(of_user).collect()
}

fn mounts(inputs: &RenderInputs<'_>) -> Vec<VolumeMount> {
    let data = VolumeMount { name: DATA.to_owned(), mount_path: DATA_DIR.to_owned(), ..VolumeMount::default() };
    let read_only = |(path, volume): (&str, Volume)| VolumeMount {
        name: volume.name,
        mount_path: path.to_owned(),
        read_only: Some(true),
        ..VolumeMount::default()
    };
    let mut mounts = vec![data];
    mounts.extend(folders(inputs).into_iter().map(read_only));
    mounts.extend(inputs.cluster.spec.pod_template.volume_mounts.clone());
    mounts
}

fn config_map(name: &str, source_name: String) -> Volume {
    let source = ConfigMapVolumeSource { name: source_name, ..ConfigMapVolumeSource::default() };
    Volume { name: name.to_owned(), config_map: Some(source), ..Volume::default() }
}

pub(super) fn secret(name: &str, source_name: Option<String>) -> Volume {
    let source = SecretVolumeSource {
        secret_name: source_name,
        default_mode: Some(SECRET_MODE),
        ..SecretVolumeSource::default()
    };
    Volume { name: name.to_owned(), secret: Some(source), ..Volume::default() }
}

/// The generated access keys and the user's own, in one folder.
fn access_keys(cluster: &str, dynamodb: &DynamoDb) -> Volume {
    let source = |name| VolumeProjection {
        secret: Some(SecretProjection { name, ..SecretProjection::default() }),
        ..VolumeProjection::default()
    };
    let sources = [names::generated_keys(cluster)].into_iter().chain(dynamodb.keys_secret_name.clone()).map(source);
    let projected = ProjectedVolumeSource { sources: Some(sources.collect()), default_mode: Some(SECRET_MODE) };
    Volume { name: "dynamodb-keys".to_owned(), projected: Some(projected), ..Volume::default() }
}

/// The token that tells the signer which pod this is. The API server itself does not accept it.
fn signer_token() -> Volume {
    let token = ServiceAccountTokenProjection {
        audience: Some(AUDIENCE.to_owned()),
        expiration_seconds: Some(TOKEN_S),
        path: TOKEN_FILE.to_owned(),
    };
    let source = VolumeProjection { service_account_token: Some(token), ..VolumeProjection::default() };
    let projected = ProjectedVolumeSource { sources: Some(vec![source]), default_mode: Some(SECRET_MODE) };
    Volume { name: "signer".to_owned(), projected: Some(projected), ..Volume::default() }
}

fn node_selector(inputs: &RenderInputs<'_>, zone: &PlacedZone) -> BTreeMap<String, String> {
    let mut labels = inputs.cluster.spec.pod_template.node_selector.clone();
    if zone.is_tied
        && let Some(value) = &zone.label_value
    {
        labels.insert(names::LABEL_NODE_ZONE.to_owned(), value.clone());
    }
    labels
}

/// Puts the nodes of a zone on different machines. If there are fewer zones than replicas, this is required, because
/// replicas of a key then share a zone. Otherwise it is only preferred.
fn affinity(inputs: &RenderInputs<'_>, zone: &PlacedZone, own_labels: &BTreeMap<String, String>) -> Affinity {
    let spec = &inputs.cluster.spec;
    let mut affinity = spec.pod_template.affinity.clone().unwrap_or_default();
    if !zone.is_tied
        && let Some(value) = &zone.label_value
    {
        prefer_machines_of(value, affinity.node_affinity.get_or_insert_default());
    }

    let anti_affinity = affinity.pod_anti_affinity.get_or_insert_with(PodAntiAffinity::default);
    let of_zone = own_labels.get_key_value(names::LABEL_ZONE).map(|(key, value)| (key.clone(), value.clone()));
    let selector = names::selector(&inputs.resource());
    if inputs.zones.len() < usize::from(spec.replication.n) {
        let terms = anti_affinity.required_during_scheduling_ignored_during_execution.get_or_insert_with(Vec::new);
        terms.push(one_per_machine(selector.into_iter().chain(of_zone).collect()));
        return affinity;
    }

    let terms = anti_affinity.preferred_during_scheduling_ignored_during_execution.get_or_insert_with(Vec::new);
    let mut prefer = |weight, labels| {
        terms.push(WeightedPodAffinityTerm { weight, pod_affinity_term: one_per_machine(labels) });
    };
    if zone.label_value.is_none() {
        // Zones that may be on any machine may also share machines with each other.
        prefer(50, selector.clone());
    }
    prefer(100, selector.into_iter().chain(of_zone).collect());
    affinity
}

/// A pod whose volume is outside of the zone is not tied to the zone. Once it gets another volume, it should run in
/// the zone again.
fn prefer_machines_of(label_value: &str, affinity: &mut NodeAffinity) {
    let rule = NodeSelectorRequirement {
        key: names::LABEL_NODE_ZONE.to_owned(),
        operator: "In".to_owned(),
        values: Some(vec![label_value.to_owned()]),
    };
    let preference = NodeSelectorTerm { match_expressions: Some(vec![rule]), match_fields: None };
    let terms = affinity.preferred_during_scheduling_ignored_during_execution.get_or_insert_default();
    terms.push(PreferredSchedulingTerm { weight: 100, preference });
}

fn one_per_machine(labels: BTreeMap<String, String>) -> PodAffinityTerm {
    PodAffinityTerm {
        topology_key: "kubernetes.io/hostname".to_owned(),
        label_selector: Some(LabelSelector { match_labels: Some(labels), ..LabelSelector::default() }),
        ..PodAffinityTerm::default()
    }
}
