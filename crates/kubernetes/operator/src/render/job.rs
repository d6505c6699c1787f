//! The Jobs, and the pods of archivers, replicators and triggers. They run `dynamo` from the nodes' image.
//!
//! Their pods meet the Pod Security standard `restricted`, and have no token for the API server. They lack the label of
//! the cluster and the component `node`. So no Service, disruption budget or cache takes them for nodes, and they reach
//! only the ports that every client reaches.

mod commands;

use std::collections::BTreeMap;

use dynamo_crd::{
    ClientRole, DynamoCluster, DynamoTrigger, PodOverrides, RegionLink, TlsMode,
    backup::{JobSettings, Location, RestoreFrom},
    declared::Declared,
    names,
};
use k8s_openapi::{
    api::{
        batch::v1::{
            Job, JobSpec, PodFailurePolicy, PodFailurePolicyOnExitCodesRequirement,
            PodFailurePolicyOnPodConditionsPattern, PodFailurePolicyRule,
        },
        core::v1::{
            Affinity, Container, EnvFromSource, EnvVar, EnvVarSource, PodSpec, PodTemplateSpec, ResourceFieldSelector,
            SecretEnvSource, Volume, VolumeMount,
        },
    },
    apimachinery::pkg::{
        api::resource::Quantity,
        apis::meta::v1::{ObjectMeta, OwnerReference},
    },
};
use kube::ResourceExt;

use super::{
    location::{self, authority},
    overrides,
    pod::{escape_variables, non_empty, secret, variable},
};
use crate::observe::ANNOTATION_NAME;

pub use commands::BackupSource;
pub(super) use commands::flags;

/// The name of the container.
pub const CONTAINER: &str = "dynamo";
/// The label with the Job's name, on its pods and its Secret.
pub const LABEL_JOB: &str = "dynamo-k8s.io/job";
/// The label that is `backup`, `restore`, `replicator` or `trigger`.
pub const LABEL_COMPONENT: &str = "app.kubernetes.io/component";
/// The annotation with the location of the backups.
pub const ANNOTATION_LOCATION: &str = "dynamo-k8s.io/location";
/// The annotation with the `restoreFrom` that the Job was made from.
const ANNOTATION_REQUEST: &str = "dynamo-k8s.io/restore-from";
/// The variable with the seconds after which a backup or a restore without progress ends itself.
pub const STALL_TIMEOUT: &str = "DYNAMO_STALL_TIMEOUT";
/// The exit code with which it does.
pub const EXIT_STALLED: i32 = 124;
/// The completion mode of most Jobs.
pub const INDEXED: &str = "Indexed";
/// The longest name of an indexed Job: with `-0` it must be a host name of 63 characters.
const INDEXED_NAME_MAX: usize = 61;
/// The entry of the Job's Secret that `--profile` reads.
pub const PROFILE: &str = "profile.json";
/// The key with the certificates that a replicator tells the other regions.
pub const ANNOUNCED: &str = "announce.crt";

/// Where a pod has its credentials for the cluster.
pub const CLIENT_DIR: &str = "/etc/dynamo/client";
const CA_DIR: &str = "/etc/dynamo/ca";
const HEADERS_DIR: &str = "/etc/dynamo/headers";
const LINKS_DIR: &str = "/etc/dynamo/links";
/// How often a failed attempt is repeated. Each attempt waits through short outages, and resumes the one before.
const RETRIES: i32 = 4;
/// How long a finished Job and its log stay.
const FINISHED_TTL_S: i32 = 86_400;
/// The defaults of `dynamo trigger` for `--timeout` and `--grace`.
const TRIGGER_TIMEOUT_S: u32 = 60;
const TRIGGER_GRACE_S: u32 = 15;
/// How long a trigger gets to save its position after its last call.
const TRIGGER_SAVING_S: i64 = 10;

/// The Secret with which a Job reaches its cluster.
pub fn secret_name(job: &str) -> String {
    format!("{job}-credentials")
}

/// What a Job or a Deployment does. Each kind of work has a constructor in `commands`.
#[derive(Debug)]
pub struct Task<'a> {
    /// The Job's name.
    pub name: String,
    /// The cluster that it reads or fills.
    pub cluster: &'a DynamoCluster,
    /// The nodes' name for their cluster.
    pub cluster_name: String,
    /// The nodes' image.
    pub image: String,
    /// Its rights in the cluster.
    pub role: ClientRole,
    /// Where the backups are. Replicators and triggers have none.
    pub location: Option<&'a Location>,
    /// The user's settings.
    pub settings: &'a JobSettings,
    owner: Option<OwnerReference>,
    /// What a restore is asked to do.
    request: Option<&'a RestoreFrom>,
    /// A replicator's links to other regions.
    links: &'a [RegionLink],
    trigger: Option<&'a DynamoTrigger>,
    /// Whether the user wants a second pod that stands by.
    pub(super) wants_standby: bool,
    /// The arguments after the name of the command, without the flags that all Jobs have.
    args: Vec<String>,
}

impl Task<'_> {
    /// The command of `dynamo` that it runs.
    fn command(&self) -> &'static str {
        match (self.location, self.trigger) {
            (Some(_), _) => "backup",
            (_, Some(_)) => "trigger",
            _ => "replicate",
        }
    }

    /// The value of [`LABEL_COMPONENT`].
    fn component(&self) -> &'static str {
        match (self.location, self.trigger) {
            (Some(_), _) => self.role.as_str(),
            (_, Some(_)) => "trigger",
            _ => "replicator",
        }
    }

    /// Its location, as text.
    pub fn location_text(&self) -> String {
        self.location.map(Location::to_string).unwrap_or_default()
    }

    /// Whether a restore's Job was made from the present spec. An operator that renders differently restarts no Job.
    pub fn is_run_by(&self, job: &Job) -> bool {
        let made_from = job.annotations().get(ANNOTATION_REQUEST).and_then(|text| serde_json::from_str(text).ok());
        self.request == made_from.as_ref()
    }

    /// The labels of the Job, its pods and its Secret.
    pub fn labels(&self) -> BTreeMap<String, String> {
        let mut labels = names::labels(&self.cluster.name_any());
        labels.remove(names::LABEL_CLUSTER);
        labels.insert(LABEL_COMPONENT.to_owned(), self.component().to_owned());
        labels.insert(LABEL_JOB.to_owned(), self.name.clone());
        labels
    }

    /// Whether its program ends itself when it makes no progress. Its Job then needs no deadline.
    fn watches_itself(&self) -> bool {
        self.location.is_some() && self.args[0] != "archive"
    }

    /// Tells a program that writes backups its memory limit, if it has one.
    fn memory_variable(&self) -> Option<EnvVar> {
        let limits = self.settings.resources.as_ref()?.limits.as_ref()?;
        if self.location.is_none() || !limits.contains_key("memory") {
            return None;
        }
        let divisor = Some(Quantity("1Mi".to_owned()));
        let limit = ResourceFieldSelector { resource: "limits.memory".to_owned(), divisor, container_name: None };
        let value_from = Some(EnvVarSource { resource_field_ref: Some(limit), ..EnvVarSource::default() });
        Some(EnvVar { name: "DYNAMO_BACKUP_MEMORY_MIB".to_owned(), value: None, value_from })
    }

    /// The operator can complete an indexed Job whose pod has a sidecar that never ends. The host name of such a pod
    /// is `JOB-0`, which not each name allows.
    fn is_indexed(&self) -> bool {
        self.name.len() <= INDEXED_NAME_MAX && !self.name.contains('.')
    }

    /// The Job.
    pub fn job(&self) -> Job {
        let request = self.request.map(|from| serde_json::to_string(from).expect("plain data can be written"));
        Job {
            metadata: self.metadata(request.map(|text| (ANNOTATION_REQUEST, text))),
            spec: Some(JobSpec {
                active_deadline_seconds: (!self.watches_itself()).then_some(self.settings.timeout_seconds.into()),
                backoff_limit: Some(RETRIES),
                completion_mode: self.is_indexed().then(|| INDEXED.to_owned()),
                completions: Some(1),
                pod_failure_policy: Some(failure_policy()),
                // A repeated backup takes over its own lock, so the pod before it must have ended.
                pod_replacement_policy: Some("Failed".to_owned()),
                ttl_seconds_after_finished: Some(FINISHED_TTL_S),
                template: self.template("Never"),
                ..JobSpec::default()
            }),
            status: None,
        }
    }

    pub(super) fn metadata(&self, extra_annotation: Option<(&str, String)>) -> ObjectMeta {
        let mut annotations = self.settings.annotations.clone();
        if self.location.is_some() {
            annotations.insert(ANNOTATION_LOCATION.to_owned(), self.location_text());
        }
        annotations.insert(ANNOTATION_NAME.to_owned(), self.cluster_name.clone());
        if let Some((key, text)) = extra_annotation {
            annotations.insert(key.to_owned(), text);
        }
        ObjectMeta {
            name: Some(self.name.clone()),
            annotations: Some(annotations),
            owner_references: self.owner.clone().map(|owner| vec![owner]),
            ..self.labelled()
        }
    }

    fn labelled(&self) -> ObjectMeta {
        // The operator's own come last, so they win.
        let of_identity = self.location.and_then(location::identity_label);
        let labels = of_identity.into_iter().chain(self.settings.labels.clone()).chain(self.labels()).collect();
        ObjectMeta { labels: Some(labels), ..ObjectMeta::default() }
    }

    pub(super) fn template(&self, restart_policy: &str) -> PodTemplateSpec {
        let mut annotations = self.settings.annotations.clone();
        // For `kubectl logs` and `kubectl exec`, if a webhook puts a sidecar first.
        annotations.insert("kubectl.kubernetes.io/default-container".to_owned(), CONTAINER.to_owned());
        PodTemplateSpec {
            metadata: Some(ObjectMeta { annotations: non_empty(annotations), ..self.labelled() }),
            spec: Some(PodSpec { restart_policy: Some(restart_policy.to_owned()), ..self.pod() }),
        }
    }

    fn pod(&self) -> PodSpec {
        let mut nodes = self.cluster.spec.pod_template.clone();
        // A grant gives no right to the nodes' machines, and the cluster's Secrets are in another namespace.
        if self.trigger.is_some_and(Declared::is_guest) {
            nodes.image_pull_secrets.clear();
            nodes = PodOverrides { affinity: None, node_selector: BTreeMap::new(), tolerations: Vec::new(), ..nodes };
        }
        let folders = self.folders();
        // A restore writes to a volume, too: its lock keeps a prune from removing the backup.
        let mount = |(path, volume): &(String, Volume)| VolumeMount {
            name: volume.name.clone(),
            mount_path: path.clone(),
            read_only: Some(volume.secret.is_some()),
            ..VolumeMount::default()
        };
        let (env, env_from) = self.variables();
        let container = Container {
            name: CONTAINER.to_owned(),
            image: Some(self.image.clone()),
            command: Some(vec!["dynamo".to_owned(), self.command().to_owned()]),
            args: Some(self.arguments()),
            env: non_empty(env),
            env_from: non_empty(env_from),
            resources: self.settings.resources.clone(),
            volume_mounts: Some(folders.iter().map(mount).collect()),
            termination_message_policy: Some("FallbackToLogsOnError".to_owned()),
            security_context: Some(overrides::container_security(&PodOverrides::default())),
            ..Container::default()
        };

        // The pod runs on the machines that the nodes may run on, without their affinity to other pods.
        let node_affinity = nodes.affinity.as_ref().and_then(|affinity| affinity.node_affinity.clone());
        PodSpec {
            containers: vec![container],
            volumes: Some(folders.into_iter().map(|(_, volume)| volume).collect()),
            service_account_name: self.settings.service_account_name.clone(),
            priority_class_name: self.settings.priority_class_name.clone(),
            automount_service_account_token: Some(false),
            enable_service_links: Some(false),
            security_context: Some(overrides::pod_security(&nodes)),
            node_selector: non_empty(nodes.node_selector.clone()),
            affinity: Some(Affinity { node_affinity, ..Affinity::default() }),
            tolerations: non_empty(nodes.tolerations.clone()),
            image_pull_secrets: non_empty(nodes.image_pull_secrets.clone()),
            termination_grace_period_seconds: self.termination_grace_s(),
            ..PodSpec::default()
        }
    }

    /// A trigger finishes its calls on SIGTERM.
    fn termination_grace_s(&self) -> Option<i64> {
        let spec = &self.trigger?.spec;
        let timeout_s = spec.timeout_seconds.unwrap_or(TRIGGER_TIMEOUT_S);
        let grace_s = spec.grace_seconds.unwrap_or(TRIGGER_GRACE_S);
        Some(i64::from(timeout_s) + i64::from(grace_s) + TRIGGER_SAVING_S)
    }

    /// Whether it is a replicator whose cluster has its certificates from the operator.
    pub fn announces(&self) -> bool {
        !self.links.is_empty() && self.cluster.spec.tls.mode == TlsMode::OperatorCA
    }

    /// The container's `env` and `envFrom`.
    fn variables(&self) -> (Vec<EnvVar>, Vec<EnvFromSource>) {
        if let Some(trigger) = self.trigger {
            return self.trigger_variables(trigger);
        }
        let mut env = Vec::new();
        if self.announces() {
            env.push(variable("DYNAMO_ANNOUNCE", format!("{CLIENT_DIR}/{ANNOUNCED}")));
        }
        if self.wants_standby {
            env.push(variable("DYNAMO_STANDBY", true.to_string()));
        }
        if self.watches_itself() {
            env.push(variable(STALL_TIMEOUT, self.settings.timeout_seconds.to_string()));
        }
        env.extend(self.memory_variable());
        env.extend(self.settings.env.clone());
        (env, self.settings.env_from.clone())
    }

    /// A trigger has its URL and its key in variables, so that `kubectl exec` can use them.
    fn trigger_variables(&self, trigger: &DynamoTrigger) -> (Vec<EnvVar>, Vec<EnvFromSource>) {
        let spec = &trigger.spec;
        let mut env = vec![
            variable("DYNAMO_TRIGGER_URL", escape_variables(&spec.url)),
            variable("DYNAMO_DYNAMODB_ENDPOINT", "$(AWS_ENDPOINT_URL_DYNAMODB)".to_owned()),
        ];
        if spec.ca_secret_name.is_some() {
            env.push(variable("SSL_CERT_FILE", format!("{CA_DIR}/ca.crt")));
        }
        if spec.headers_secret_name.is_some() {
            env.push(variable("DYNAMO_TRIGGER_HEADERS", HEADERS_DIR.to_owned()));
        }
        let key = SecretEnvSource { name: self.name.clone(), optional: None };
        (env, vec![EnvFromSource { secret_ref: Some(key), ..EnvFromSource::default() }])
    }

    fn arguments(&self) -> Vec<String> {
        let mut args = self.args.clone();
        if self.trigger.is_none() {
            args.push(format!("--profile={CLIENT_DIR}/{PROFILE}"));
            if self.location.is_some() {
                args.push("--report=/dev/termination-log".to_owned());
            }
            // Addresses for clients outside may not work inside.
            if self.cluster.spec.clients.advertise.is_some() {
                args.push("--via-endpoint".to_owned());
            }
            args.extend(self.location.into_iter().flat_map(location::arguments));
        }
        args.iter().map(|arg| escape_variables(arg)).collect()
    }

    /// The mounted folders. Secrets are files and not variables, so that a running Job sees their changes.
    fn folders(&self) -> Vec<(String, Volume)> {
        let client = if self.trigger.is_some() { self.name.clone() } else { secret_name(&self.name) };
        let mut folders = vec![(CLIENT_DIR, secret("client", Some(client)))];
        folders.extend(self.location.into_iter().flat_map(location::folders));
        let trusted = self.trigger.and_then(|trigger| trigger.spec.ca_secret_name.as_ref());
        folders.extend(trusted.map(|name| (CA_DIR, authority("ca", name))));
        let headers = self.trigger.and_then(|trigger| trigger.spec.headers_secret_name.clone());
        folders.extend(headers.map(|name| (HEADERS_DIR, secret("headers", Some(name)))));
        // The pod starts without a link's Secret, because the other links work.
        let links = self.links.iter().filter(|link| link.secret_name.is_some()).map(|link| {
            let mut volume = secret(&format!("link-{}", link.name), link.secret_name.clone());
            volume.secret.get_or_insert_default().optional = Some(true);
            (format!("{LINKS_DIR}/{}", link.name), volume)
        });
        folders.into_iter().map(|(path, volume)| (path.to_owned(), volume)).chain(links).collect()
    }
}

/// An eviction does not count as an attempt. Damage (exit code 1), a refusal (2) and a timeout end the Job at once.
fn failure_policy() -> PodFailurePolicy {
    let evicted =
        PodFailurePolicyOnPodConditionsPattern { type_: "DisruptionTarget".to_owned(), status: "True".to_owned() };
    let fatal = PodFailurePolicyOnExitCodesRequirement {
        container_name: Some(CONTAINER.to_owned()),
        operator: "In".to_owned(),
        values: vec![1, 2, EXIT_STALLED],
    };
    let rules = vec![
        PodFailurePolicyRule {
            action: "Ignore".to_owned(),
            on_exit_codes: None,
            on_pod_conditions: Some(vec![evicted]),
        },
        PodFailurePolicyRule { action: "FailJob".to_owned(), on_exit_codes: Some(fatal), on_pod_conditions: None },
    ];
    PodFailurePolicy { rules }
}
