//! Reconciles a DynamoTrigger. It owns a DynamoAccessKey that reaches only its table, and a Deployment that runs
//! `dynamo trigger` with that key. The status comes from the item in which that command keeps its position.

use dynamo_copy_and_trigger::trigger::State;
use dynamo_crd::{
    DynamoAccessKey, DynamoCluster, DynamoTrigger,
    backup::JobSettings,
    declared::{DELIVERING, Declared, DynamoTriggerStatus, READY},
    names,
    status::{ConditionExt, readiness::STALLED},
};
use dynamo_wire::TRIGGERS_SUFFIX;
use kube::{Resource, ResourceExt, api::PostParams};
use serde_json::{Value, json};

use super::{condition_of, gauge_of, grants::Reach, pause_s, serving, unready, warnings};
use crate::{
    authority::wall_s,
    context::{Context, id_of},
    dependent::{
        self, Conditions, api, delete, find, is_owned_by, name_is_taken, reported_error, unless_stale, with_timeout,
    },
    old_release,
    render::job::{CLIENT_DIR, Task},
    ring::CallError,
    status::{ReportedError, time},
    workloads::deployment::{self, Health, Reports},
};

/// The longest pause between two reconciles.
const RECONCILE_S: u64 = 10;
/// A record that has waited for less would change the status at each reconcile.
const SHOWN_S: u64 = 10;
/// A trigger reports every two seconds, and its standby takes over after ten.
const SILENCE_MS: u64 = 20_000;
/// The pod's annotation with the id of its key. So a new key replaces the pod.
const ANNOTATION_KEY: &str = "dynamo-k8s.io/access-key";
const MISSED: &str = "RecordsMissed";

/// Returns the seconds until the next reconcile.
pub(super) async fn reconcile(context: &Context, trigger: &DynamoTrigger) -> u64 {
    let mut stored = None;
    let outcome = with_timeout(advance(context, trigger, &mut stored)).await;
    with_timeout(report(context, trigger, outcome, stored)).await.unwrap_or_else(|why| {
        tracing::warn!(namespace = trigger.namespace(), trigger = trigger.name_any(), "{}", why.message);
        RECONCILE_S
    })
}

/// Ensures the key and the Deployment. `stored` gets the trigger's state in the cluster, even if a later step fails.
async fn advance(context: &Context, trigger: &DynamoTrigger, stored: &mut Option<State>) -> Result<(), ReportedError> {
    let spec = &trigger.spec;
    let name = names::trigger(&trigger.name_any());
    let reach = Reach::of_table(context, trigger, &spec.table);
    if reach.is_err() && trigger.is_guest() {
        deployment::remove(context, trigger, &name).await?;
    }
    let cluster = reach?.cluster;
    old_release::check_status(&cluster)?;
    if cluster.spec.maintenance.hibernate {
        deployment::remove(context, trigger, &name).await?;
    }
    serving(&cluster)?;

    // The key is ensured even if the state can't be read. That error comes afterwards.
    let is_running = read(context, trigger, &cluster).await.map(|state| {
        let state = stored.insert(state);
        state.seen_ms.saturating_add(SILENCE_MS) > wall_s() * 1000
    });
    let key_id = ensure_key(context, trigger, &name).await?;

    let mut annotations = spec.pod_annotations.clone();
    annotations.insert(ANNOTATION_KEY.to_owned(), key_id);
    let settings = JobSettings {
        resources: spec.resources.clone(),
        labels: spec.pod_labels.clone(),
        annotations,
        ..JobSettings::default()
    };
    let image = cluster.status.as_ref().and_then(|status| status.image.as_deref()).unwrap_or_default();
    let task = Task::trigger(trigger, &settings, &cluster, image);

    let is_running = is_running?;
    if !is_running {
        check_stream(context, &cluster, &spec.table).await?;
    }
    let reports = if is_running { Reports::Progress } else { Reports::Nothing };
    match deployment::ensure(context, &task, trigger, reports).await? {
        Health::Working => Ok(()),
        Health::Silent(advice) => {
            Err(reported_error("TriggerSilent", format!("it does not report, and records wait: {advice}")))
        }
        Health::Failed(why) => {
            Err(reported_error("TriggerFailed", format!("its pod has failed, and records wait: {why}")))
        }
        Health::Starting => Err(reported_error("Starting", format!("waiting for the pod of Deployment {name}"))),
    }
}

/// Returns the id of the key, once the nodes accept it.
async fn ensure_key(context: &Context, trigger: &DynamoTrigger, name: &str) -> Result<String, ReportedError> {
    let spec = &trigger.spec;
    let state_table = format!("{}{TRIGGERS_SUFFIX}", trigger.spec.table);
    let rights = json!({
        "cluster": spec.cluster, "read": [spec.table, state_table], "write": [state_table], "manage": [state_table],
        "clusterNamespace": spec.cluster_namespace, "mountPath": CLIENT_DIR,
    });
    let mut wanted = DynamoAccessKey::new(name, serde_json::from_value(rights).expect("that is the spec of a key"));
    wanted.owner_references_mut().extend(trigger.controller_owner_ref(&()));

    let keys = api::<DynamoAccessKey>(context, trigger);
    let loading = format!("waiting for DynamoAccessKey {name}");
    let Some(found) = context.caches.keys.get(&trigger.namespace().unwrap_or_default(), name) else {
        unless_stale(keys.create(&PostParams::default(), &wanted).await)?;
        return Err(reported_error("Loading", loading));
    };
    // Tools that restore objects remove their owners.
    let is_orphan = found.owner_references().is_empty() && found.spec.mount_path == CLIENT_DIR;
    if !is_owned_by(&*found, trigger) && !is_orphan {
        return Err(name_is_taken::<DynamoAccessKey>(name));
    }
    if is_orphan || found.spec.rights.read != wanted.spec.rights.read {
        delete(context, &*found).await?;
        return Err(reported_error("Loading", loading));
    }

    match (found.status.as_ref().and_then(|status| status.access_key_id.clone()), find(found.conditions(), READY)) {
        (Some(id), Some(ready)) if ready.is_true() => Ok(id),
        (_, Some(ready)) if ready.is_false() => {
            Err(reported_error(&ready.reason, format!("{loading}: {}", ready.message)))
        }
        _ => Err(reported_error("Loading", loading)),
    }
}

/// `None` if the table does not exist.
async fn call(
    context: &Context,
    cluster: &DynamoCluster,
    operation: &str,
    call: Value,
) -> Result<Option<Value>, ReportedError> {
    match context.rings.last_seen(id_of(cluster)).call(operation, &call).await {
        Err(CallError::Api(error)) if error.name == "ResourceNotFoundException" => Ok(None),
        response => Ok(Some(response?)),
    }
}

/// Without this, the pod would fail, and Kubernetes would start it again only minutes later.
async fn check_stream(context: &Context, cluster: &DynamoCluster, table: &str) -> Result<(), ReportedError> {
    match call(context, cluster, "DescribeTable", json!({"TableName": table})).await? {
        Some(found) if found["Table"]["StreamSpecification"]["StreamEnabled"] == true => Ok(()),
        Some(_) => Err(reported_error("NoStream", format!("the table {table} has no stream: switch one on"))),
        None => Err(reported_error("TableNotFound", format!("waiting for the table {table}, which does not exist"))),
    }
}

/// The default state, until the command has a place in the stream.
async fn read(context: &Context, trigger: &DynamoTrigger, cluster: &DynamoCluster) -> Result<State, ReportedError> {
    let get = json!({
        "TableName": format!("{}{TRIGGERS_SUFFIX}", trigger.spec.table), "ConsistentRead": true,
        "Key": State::key(&trigger.name_any()),
    });
    let response = call(context, cluster, "GetItem", get).await?.unwrap_or_default();
    let state = State::of(&response["Item"]).map_err(|error| reported_error("TriggerFailed", error.to_string()))?;
    Ok(if state.position.is_some() { state } else { State::default() })
}

/// Writes the status and the gauges, and returns the seconds until the next reconcile.
async fn report(
    context: &Context,
    trigger: &DynamoTrigger,
    outcome: Result<(), ReportedError>,
    stored: Option<State>,
) -> Result<u64, ReportedError> {
    let generation = trigger.metadata.generation;
    let now_s = context.clock.now_s();
    let name = trigger.name_any();
    let conditions = Conditions { before: trigger.conditions(), generation, now_s };
    let mut status =
        DynamoTriggerStatus { observed_generation: generation, ..trigger.status.clone().unwrap_or_default() };
    let delivering = match &stored {
        Some(State { gap: Some(gap), .. }) => {
            let accept =
                format!("deploy/{} -- dynamo trigger {name} --table {}", names::trigger(&name), trigger.spec.table);
            let advice = format!("make up for them from the table, and run `kubectl exec {accept} --accept-gap`");
            Err(reported_error(MISSED, format!("the handler has missed records, because {}: {advice}", gap.why)))
        }
        Some(State { problem, .. }) if outcome.is_ok() && !problem.is_empty() => {
            Err(reported_error("Retrying", problem))
        }
        _ => outcome.clone(),
    };

    let condition = |kind, holds: &Result<(), ReportedError>, reason, message| match holds {
        Ok(()) => conditions.make(kind, Some(true), reason, message),
        Err(why) => condition_of(&conditions, kind, why),
    };
    status.conditions = vec![
        condition(READY, &outcome, "Running", "its pod follows the stream"),
        condition(DELIVERING, &delivering, "Flowing", "nothing holds records up"),
    ];
    // Tools such as Argo CD would show a ready trigger as healthy.
    let missed = delivering.as_ref().err().filter(|why| why.reason == MISSED);
    let stalled = missed.map(|why| conditions.make(STALLED, Some(true), &why.reason, &why.message));
    status.conditions.extend(stalled.or_else(|| unready(&conditions, &status.conditions[0])));

    let mut samples = gauge_of(trigger, &status.conditions[..1]);
    if let Some(stored) = stored {
        let waiting_s = if stored.position.is_some() { stored.waiting_ms(wall_s() * 1000) / 1000 } else { 0 };
        status.oldest_waiting = (waiting_s > SHOWN_S).then(|| time(stored.complete_ms / 1000));
        status.dead_letters = Some(stored.dead_letters);
        let namespace = trigger.namespace().unwrap_or_default();
        let labels = [("namespace", namespace), ("cluster", trigger.spec.cluster.clone()), ("name", name)];
        samples.set("dynamo_trigger_oldest_record_age_seconds", &labels, waiting_s as f64);
        samples.set("dynamo_trigger_dead_letters", &labels, stored.dead_letters as f64);
        samples.set("dynamo_trigger_missed_records", &labels, f64::from(stored.gap.is_some()));
    }
    context.gauges.show(trigger, samples);

    if trigger.status.as_ref() != Some(&status) && dependent::write(context, trigger, &status).await? {
        let mut notices = warnings(&conditions, &status.conditions);
        notices.dedup();
        context.recorder.send(trigger, notices).await;
    }
    // A table or a stream that is declared with the trigger comes within seconds.
    Ok(pause_s(&status.conditions).min(RECONCILE_S))
}

#[cfg(test)]
mod tests {
    use k8s_openapi::api::core::v1::PodSpec;

    use super::*;
    use crate::render::samples;

    fn pod(mut spec: Value) -> PodSpec {
        spec["cluster"] = json!("c");
        spec["table"] = json!("Orders");
        spec["url"] = json!("http://mail/");
        let mut trigger = DynamoTrigger::new("mail", serde_json::from_value(spec).unwrap());
        trigger.metadata.namespace = Some("own".to_owned());
        let mut cluster = samples::all().remove(0).1.cluster;
        cluster.spec.pod_template.node_selector.insert("pool".to_owned(), "storage".to_owned());
        let settings = JobSettings::default();
        let task = Task::trigger(&trigger, &settings, &cluster, "dynamo:0.6.0");
        task.deployment().spec.unwrap().template.spec.unwrap()
    }

    #[test]
    fn a_key_of_the_spec_becomes_a_flag() {
        for (spec, flag) in [
            (json!({"parallelizationFactor": 10}), "--parallelization-factor=10"),
            (json!({"graceSeconds": 0}), "--grace=0s"),
            (json!({"startAfter": "2027-01-01T00:00:00.000/1,2"}), "--start-after=2027-01-01T00:00:00.000/1,2"),
        ] {
            let arguments = pod(spec).containers.remove(0).args.unwrap();
            assert_eq!(arguments, ["mail", "--table=Orders", flag]);
        }
    }

    #[test]
    fn only_a_trigger_of_the_clusters_namespace_runs_on_the_nodes_machines() {
        assert!(pod(json!({})).node_selector.is_some());
        assert!(pod(json!({"clusterNamespace": "elsewhere"})).node_selector.is_none());
    }

    #[test]
    fn a_pod_gets_the_time_to_finish_its_calls() {
        let seconds = |spec| pod(spec).termination_grace_period_seconds;
        assert_eq!(seconds(json!({})), Some(85));
        assert_eq!(seconds(json!({"timeoutSeconds": 900, "graceSeconds": 0})), Some(910));
    }
}
