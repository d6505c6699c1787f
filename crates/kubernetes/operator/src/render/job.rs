//! The Jobs, and the pods of archivers, replicators and triggers. They run `dynamo` from the nodes' image.
//!
//! Their pods meet the Pod Security standard `restricted`, and have no token for the API server. They lack the label of
//! the cluster and the component `node`. So no Service, disruption budget or cache takes them for nodes, and they reach
//! only the ports that every client reaches.

use std::collections::BTreeMap;

use dynamo_crd::{
    ClientRole, DynamoBackup, DynamoBackupSchedule, DynamoCluster, DynamoTrigger, PodOverrides, Region, RegionLink,
    TlsMode,
    backup::{Coverage, JobSettings, Location, RestoreFrom, S3Location},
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
use kube::{Resource, ResourceExt};

use super::{
    RenderInputs,
    location::{self, authority, url},
    overrides,
    pod::{plain, secret, some},
};
use crate::observe::ANNOTATION_NAME;

/// The name of the container.
pub const CONTAINER: &str = "dynamo";
/// The label with the Job's name, on its pods and its Secret.
pub const LABEL_JOB: &str = "dynamo-k8s.io/job";
/// The label that is `backup`, `restore`, `replicator` or `trigger`.
pub const LABEL_COMPONENT: &str = "app.kubernetes.io/component";
/// The annotation with the place of the backups.
pub const ANNOTATION_LOCATION: &str = "dynamo-k8s.io/location";
/// The annotation with the `restoreFrom` that the Job was made from.
const ANNOTATION_REQUEST: &str = "dynamo-k8s.io/restore-from";
/// The variable with the seconds after which a backup or a restore without progress ends itself.
pub const STALL_TIMEOUT: &str = "DYNAMO_STALL_TIMEOUT";
/// The exit code with which it does.
pub const EXIT_STALLED: i32 = 124;
/// The completion mode of most Jobs.
pub const INDEXED: &str = "Indexed";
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
const KEPT_S: i32 = 86_400;
/// The defaults of `dynamo trigger` for `--timeout` and `--grace`.
const TRIGGER_TIMEOUT_S: u32 = 60;
const TRIGGER_GRACE_S: u32 = 15;
/// How long a trigger gets to save its position after its last call.
const TRIGGER_SAVING_S: i64 = 10;

/// The Secret with which a Job reaches its cluster.
pub fn secret_name(job: &str) -> String {
    format!("{job}-credentials")
}

/// What a Job does.
#[derive(Debug)]
pub struct Task<'a> {
    /// The Job's name.
    pub name: String,
    /// The cluster that it reads or fills.
    pub cluster: &'a DynamoCluster,
    /// The nodes' name for their cluster.
    pub called: String,
    /// The nodes' image.
    pub image: String,
    /// Its rights in the cluster.
    pub role: ClientRole,
    /// Where the backups are. Replicators and triggers have none.
    pub location: Option<&'a Location>,
    /// The user's settings.
    pub settings: &'a JobSettings,
    owner: Option<OwnerReference>,
    request: Option<&'a RestoreFrom>,
    links: &'a [RegionLink],
    trigger: Option<&'a DynamoTrigger>,
    /// Whether the user wants a second pod that stands by.
    pub(super) wants_standby: bool,
    /// The words after the name of the command, without the flags that all Jobs have.
    words: Vec<String>,
}

pub(super) fn flags<T: std::fmt::Display>(flag: &str, values: impl IntoIterator<Item = T>) -> Vec<String> {
    values.into_iter().map(|value| format!("--{flag}={value}")).collect()
}

fn switches(all: &[(&str, bool)]) -> Vec<String> {
    all.iter().filter(|(_, on)| *on).map(|(flag, _)| format!("--{flag}")).collect()
}

impl<'a> Task<'a> {
    /// Writes a backup. `continues`: the cluster was restored from the destination.
    pub fn backup(
        backup: &'a DynamoBackup,
        id: &str,
        (cluster, called): (&'a DynamoCluster, &str),
        image: &str,
        continues: bool,
    ) -> Self {
        let spec = &backup.spec;
        let retention = backup.spec.retention.clone().unwrap_or_default();
        let words = [
            vec!["create".to_owned(), format!("--to={}", url(&spec.destination)), format!("--id={id}")],
            flags("bucket", &spec.buckets),
            flags("table", &spec.tables),
            flags("keep-last", retention.keep_last),
            flags("keep-within", retention.keep_within),
            switches(&[
                ("full", spec.full),
                ("all-nodes", spec.coverage == Coverage::AllNodes),
                ("best-effort", spec.coverage == Coverage::BestEffort),
                ("new-cluster", spec.new_cluster || continues),
            ]),
        ];
        Task {
            name: names::backup_job(&backup.name_any()),
            cluster,
            called: called.to_owned(),
            image: image.to_owned(),
            role: ClientRole::Backup,
            location: Some(&spec.destination),
            settings: &spec.job,
            owner: backup.controller_owner_ref(&()),
            request: None,
            links: &[],
            trigger: None,
            wants_standby: false,
            words: words.concat(),
        }
    }

    /// Fills a new cluster. An earlier attempt may have written a part of another backup, so the backup wins, and keys
    /// that it lacks are deleted.
    pub fn restore(from: &'a RestoreFrom, inputs: &RenderInputs<'a>) -> Self {
        // After an earlier attempt the command would not take the cluster for a new one, and would ask for a time.
        let time = match (&from.time, &from.backup) {
            (None, None) => Some("latest"),
            (time, _) => time.as_deref(),
        };
        let words = [
            vec!["restore".to_owned(), format!("--from={}", url(&from.source)), "--winner=backup".to_owned()],
            flags("backup", &from.backup),
            flags("at", time),
            flags("history", from.history),
            switches(&[("delete-new", true), ("yes", true), ("verify", from.verify), ("no-ttl", from.disable_ttl)]),
            switches(&[
                ("allow-partial", from.allow_partial),
                ("ignore-clocks", from.ignore_clocks),
                ("if-any", from.optional),
            ]),
        ];
        Task {
            name: names::restore_job(&inputs.resource()),
            cluster: inputs.cluster,
            called: inputs.name.to_owned(),
            image: super::image(inputs),
            role: ClientRole::Restore,
            location: Some(&from.source),
            settings: &from.job,
            owner: Some(super::owner(inputs.cluster)),
            request: Some(from),
            links: &[],
            trigger: None,
            wants_standby: false,
            words: words.concat(),
        }
    }

    /// Runs a schedule's archiver, or ends the archive if the schedule has none. It restores tables on the API's
    /// orders, so it has the role for that.
    pub fn archive(
        schedule: &'a DynamoBackupSchedule,
        (cluster, called): (&'a DynamoCluster, &str),
        image: &str,
        continues: bool,
    ) -> Self {
        let spec = &schedule.spec;
        let name = schedule.name_any();
        let words = [
            vec!["archive".to_owned(), format!("--to={}", url(&spec.destination))],
            flags("keep", spec.archive.as_ref().map(|archive| &archive.keep)),
            switches(&[
                ("all-tables", spec.archive.as_ref().is_some_and(|archive| archive.all_tables)),
                ("new-cluster", continues),
                ("end", spec.archive.is_none()),
            ]),
        ];
        Task {
            name: if spec.archive.is_some() { names::archiver(&name) } else { names::archive_end_job(&name) },
            cluster,
            called: called.to_owned(),
            image: image.to_owned(),
            role: ClientRole::Restore,
            location: Some(&spec.destination),
            settings: &spec.job,
            owner: schedule.controller_owner_ref(&()),
            request: None,
            links: &[],
            trigger: None,
            wants_standby: false,
            words: words.concat(),
        }
    }

    /// Runs a region's replicator.
    pub fn replicate(region: &'a Region, (cluster, called): (&'a DynamoCluster, &str), image: &str) -> Self {
        let secured = region.links.iter().filter(|link| link.secret_name.is_some());
        let words = [
            flags("region", [&region.name]),
            flags("link", region.links.iter().map(|link| format!("{}={}", link.name, link.endpoint))),
            flags("credentials", secured.map(|link| format!("{0}={LINKS_DIR}/{0}", link.name))),
        ];
        Task {
            name: names::replicator(&cluster.name_any()),
            cluster,
            called: called.to_owned(),
            image: image.to_owned(),
            role: ClientRole::Restore,
            location: None,
            settings: &region.replicator,
            owner: Some(super::owner(cluster)),
            request: None,
            links: &region.links,
            trigger: None,
            wants_standby: region.standby != Some(false),
            words: words.concat(),
        }
    }

    /// Runs a trigger. It has an access key, and no role in the cluster.
    pub fn trigger(
        trigger: &'a DynamoTrigger,
        settings: &'a JobSettings,
        cluster: &'a DynamoCluster,
        image: &str,
    ) -> Self {
        let spec = &trigger.spec;
        let position = spec.starting_position.map(|position| serde_json::json!(position));
        let words = [
            vec![trigger.name_any(), format!("--table={}", spec.table)],
            flags("starting-position", position.as_ref().and_then(serde_json::Value::as_str)),
            flags("batch-size", spec.batch_size),
            flags("maximum-batching-window-in-seconds", spec.maximum_batching_window_in_seconds),
            flags("maximum-retry-attempts", spec.maximum_retry_attempts),
            flags("maximum-record-age-in-seconds", spec.maximum_record_age_in_seconds),
            switches(&[("bisect-batch-on-function-error", spec.bisect_batch_on_function_error)]),
            flags("function-response-types", &spec.function_response_types),
            flags(
                "filter",
                spec.filter_criteria.iter().flat_map(|criteria| &criteria.filters).map(|filter| &filter.pattern),
            ),
            flags("timeout", spec.timeout_seconds),
            flags("concurrency", spec.concurrency),
            flags("parallelization-factor", spec.parallelization_factor),
            flags("grace", spec.grace_seconds.map(|seconds| format!("{seconds}s"))),
            flags("start-after", &spec.start_after),
        ];
        Task {
            name: names::trigger(&trigger.name_any()),
            cluster,
            called: cluster.name_any(),
            image: image.to_owned(),
            role: ClientRole::Client,
            location: None,
            settings,
            owner: trigger.controller_owner_ref(&()),
            request: None,
            links: &[],
            trigger: Some(trigger),
            wants_standby: spec.standby != Some(false),
            words: words.concat(),
        }
    }

    /// The command of `dynamo` that it runs, and its component.
    fn program(&self) -> (&'static str, &'static str) {
        match (self.location, self.trigger) {
            (Some(_), _) => ("backup", self.role.as_str()),
            (_, Some(_)) => ("trigger", "trigger"),
            _ => ("replicate", "replicator"),
        }
    }

    /// The bucket of its backups.
    pub fn s3(&self) -> Option<&'a S3Location> {
        self.location?.s3.as_ref()
    }

    /// Its location, as text.
    pub fn place(&self) -> String {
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
        labels.insert(LABEL_COMPONENT.to_owned(), self.program().1.to_owned());
        labels.insert(LABEL_JOB.to_owned(), self.name.clone());
        labels
    }

    /// Whether its program ends itself when it makes no progress. Its Job then needs no deadline.
    fn watches_itself(&self) -> bool {
        self.location.is_some() && self.words[0] != "archive"
    }

    /// Tells a program that writes backups its memory limit, if it has one.
    fn memory_variable(&self) -> Option<EnvVar> {
        self.location.and(self.settings.resources.as_ref())?.limits.as_ref()?.get("memory")?;
        let divisor = Some(Quantity("1Mi".to_owned()));
        let limit = ResourceFieldSelector { resource: "limits.memory".to_owned(), divisor, container_name: None };
        let value_from = Some(EnvVarSource { resource_field_ref: Some(limit), ..EnvVarSource::default() });
        Some(EnvVar { name: "DYNAMO_BACKUP_MEMORY_MIB".to_owned(), value: None, value_from })
    }

    /// The operator can complete an indexed Job whose pod has a sidecar that never ends. The host name of such a pod
    /// is `JOB-0`, which not each name allows.
    fn is_indexed(&self) -> bool {
        self.name.len() <= 61 && !self.name.contains('.')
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
                ttl_seconds_after_finished: Some(KEPT_S),
                template: self.template("Never"),
                ..JobSpec::default()
            }),
            status: None,
        }
    }

    pub(super) fn metadata(&self, further: Option<(&str, String)>) -> ObjectMeta {
        let place = self.location.map(|_| (ANNOTATION_LOCATION, self.place()));
        let annotations = [place, Some((ANNOTATION_NAME, self.called.clone())), further]
            .into_iter()
            .flatten()
            .map(|(key, text)| (key.to_owned(), text));
        ObjectMeta {
            name: Some(self.name.clone()),
            annotations: Some(self.settings.annotations.clone().into_iter().chain(annotations).collect()),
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
            metadata: Some(ObjectMeta { annotations: some(annotations), ..self.labelled() }),
            spec: Some(PodSpec { restart_policy: Some(restart_policy.to_owned()), ..self.pod() }),
        }
    }

    fn pod(&self) -> PodSpec {
        let nodes = &self.cluster.spec.pod_template;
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
            command: Some(vec!["dynamo".to_owned(), self.program().0.to_owned()]),
            args: Some(self.arguments()),
            env: some(env),
            env_from: some(env_from),
            resources: self.settings.resources.clone(),
            volume_mounts: Some(folders.iter().map(mount).collect()),
            termination_message_policy: Some("FallbackToLogsOnError".to_owned()),
            security_context: Some(overrides::container_security(&PodOverrides::default())),
            ..Container::default()
        };
        let node_affinity = nodes.affinity.as_ref().and_then(|affinity| affinity.node_affinity.clone());
        PodSpec {
            containers: vec![container],
            volumes: Some(folders.into_iter().map(|(_, volume)| volume).collect()),
            service_account_name: self.settings.service_account_name.clone(),
            priority_class_name: self.settings.priority_class_name.clone(),
            automount_service_account_token: Some(false),
            enable_service_links: Some(false),
            security_context: Some(overrides::pod_security(nodes)),
            node_selector: some(nodes.node_selector.clone()),
            affinity: Some(Affinity { node_affinity, ..Affinity::default() }),
            tolerations: some(nodes.tolerations.clone()),
            image_pull_secrets: some(nodes.image_pull_secrets.clone()),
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

    /// A trigger has its URL and its key here, so that `kubectl exec` can use them.
    fn variables(&self) -> (Vec<EnvVar>, Vec<EnvFromSource>) {
        let variable = |name: &str, value| EnvVar { name: name.to_owned(), value: Some(value), value_from: None };
        let Some(DynamoTrigger { spec, .. }) = self.trigger else {
            let announced = self.announces().then(|| variable("DYNAMO_ANNOUNCE", format!("{CLIENT_DIR}/{ANNOUNCED}")));
            let timeout =
                self.watches_itself().then(|| variable(STALL_TIMEOUT, self.settings.timeout_seconds.to_string()));
            let standby = self.wants_standby.then(|| variable("DYNAMO_STANDBY", true.to_string()));
            let own = [announced, standby, timeout, self.memory_variable()].into_iter().flatten();
            return (own.chain(self.settings.env.clone()).collect(), self.settings.env_from.clone());
        };
        let mut env = vec![
            variable("DYNAMO_TRIGGER_URL", plain(&spec.url)),
            variable("DYNAMO_DYNAMODB_ENDPOINT", "$(AWS_ENDPOINT_URL_DYNAMODB)".to_owned()),
        ];
        env.extend(spec.ca_secret_name.as_ref().map(|_| variable("SSL_CERT_FILE", format!("{CA_DIR}/ca.crt"))));
        env.extend(
            spec.headers_secret_name.as_ref().map(|_| variable("DYNAMO_TRIGGER_HEADERS", HEADERS_DIR.to_owned())),
        );
        let key = SecretEnvSource { name: self.name.clone(), optional: None };
        (env, vec![EnvFromSource { secret_ref: Some(key), ..EnvFromSource::default() }])
    }

    fn arguments(&self) -> Vec<String> {
        if self.trigger.is_some() {
            return self.words.iter().map(|word| plain(word)).collect();
        }
        let mut words = self.words.clone();
        words.push(format!("--profile={CLIENT_DIR}/{PROFILE}"));
        words.extend(flags("report", self.location.map(|_| "/dev/termination-log")));
        // Addresses for clients outside may not work inside.
        words.extend(switches(&[("via-endpoint", self.cluster.spec.clients.advertise.is_some())]));
        words.extend(self.location.into_iter().flat_map(location::arguments));
        words.iter().map(|word| plain(word)).collect()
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
    let hopeless = PodFailurePolicyOnExitCodesRequirement {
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
        PodFailurePolicyRule { action: "FailJob".to_owned(), on_exit_codes: Some(hopeless), on_pod_conditions: None },
    ];
    PodFailurePolicy { rules }
}
