//! Reconciles one DynamoRole: its entry for the nodes, and its ConfigMap for pods.

use dynamo_crd::{
    DynamoCluster, DynamoRole,
    declared::{Declared, DynamoRoleStatus, READY, ROTATED},
    names,
};
use k8s_openapi::api::core::v1::ConfigMap;
use kube::ResourceExt;
use serde_json::json;

use super::{
    callers::Loaded,
    condition_of,
    entries::{Entries, Settings, stem},
    grants::{Reach, account_of},
    pause_s,
    published::{self, Data, ENDPOINT},
    sessions::Sessions,
    unready, warnings,
};
use crate::{
    authority::{DataObject, TRUST},
    context::Context,
    dependent::{self, Conditions},
    status::ReportedError,
};

const ROLE_ARN: &str = "AWS_ROLE_ARN";
/// The file with the pod's token, beside those of the ConfigMap.
const TOKEN: &str = "token";
const TOKEN_FILE: &str = "AWS_WEB_IDENTITY_TOKEN_FILE";
/// The settings of an SDK's profile, each with the variable that has its value.
const PROFILE: [(&str, &str); 7] = [
    ("role_arn", ROLE_ARN),
    ("web_identity_token_file", TOKEN_FILE),
    ("endpoint_url", ENDPOINT),
    ("region", "AWS_REGION"),
    ("ca_bundle", "AWS_CA_BUNDLE"),
    ("retry_mode", "AWS_RETRY_MODE"),
    ("max_attempts", "AWS_MAX_ATTEMPTS"),
];

/// The name that the nodes know the role by.
fn full_name(role: &DynamoRole) -> String {
    format!("{}/{}", role.namespace().unwrap_or_default(), role.name_any())
}

fn arn(role: &DynamoRole, cluster: &DynamoCluster) -> String {
    format!("arn:aws:iam::{}:role/{}", account_of(cluster), full_name(role))
}

/// Adds the role's entry before it waits for anything. So a timeout never takes a role from the nodes.
pub(super) async fn advance(
    context: &Context,
    role: &DynamoRole,
    sessions: &Sessions,
    entries: &mut Entries,
    loaded: &Loaded,
) -> Result<(), ReportedError> {
    let reach = Reach::of(context, role)?;
    let name = stem("role", &role.namespace().unwrap_or_default()) + &role.uid().unwrap_or_default();
    let wanted = head(role, sessions).and_then(|head| Settings::new(head, true, &role.spec.rights, &reach));
    let (settings, chosen) = entries.choose(&name, &reach, wanted);
    let Some(settings) = settings else { return chosen };
    let mut works = sessions.sealing.clone();
    works = works.and_then(|()| loaded.check_revision("the role", settings.revision().unwrap_or_default()));
    if !role.spec.service_accounts.is_empty() {
        works = works.and_then(|()| loaded.check_revision("the API server's public keys", sessions.issuer()?.1));
    }
    entries.insert(name, format!("[role]\n{}", settings.lines), settings);

    let name = role.config_map_name();
    let is_ours = |found: &ConfigMap| found.data().contains_key(ROLE_ARN);
    let mut found = published::find(context, &context.caches.config_maps, role, &name, is_ours).await?;
    // Pods wait for the ConfigMap, so none starts before it can get a session.
    if works.is_ok() || found.is_some() {
        published::ensure(context, role, &name, data(context, role, &reach.cluster)?, &mut found).await?;
    }
    let stale = sessions.stale_issuer.clone().filter(|_| !role.spec.service_accounts.is_empty());
    chosen.and(works).and(stale.map_or(Ok(()), Err))
}

/// The role's own settings. It trusts only its own namespace.
fn head(role: &DynamoRole, sessions: &Sessions) -> Result<String, ReportedError> {
    let spec = &role.spec;
    let namespace = role.namespace().unwrap_or_default();
    // With the uid, a role that is made again under this name revives no session.
    let mut settings = vec![("role", full_name(role)), ("role_id", role.uid().unwrap_or_default())];
    if !spec.service_accounts.is_empty() {
        settings.push(("trusted_issuer", sessions.issuer()?.0.to_owned()));
    }
    let subjects = spec.service_accounts.iter().map(|name| format!("system:serviceaccount:{namespace}:{name}"));
    settings.extend(subjects.map(|subject| ("trusted_subjects", subject)));
    settings.extend(spec.trusted_roles.iter().map(|name| ("trusted_callers", format!("role:{namespace}/{name}"))));
    settings.extend(spec.trusted_keys.iter().map(|name| ("trusted_callers", format!("key:{}", role.qualified(name)))));
    settings.extend(spec.session_tags.iter().map(|key| ("session_tags", key.clone())));
    settings.push(("max_session_seconds", spec.max_session_seconds.to_string()));
    Ok(settings.iter().map(|(name, value)| format!("{name} = {value}\n")).collect())
}

/// The variables for SDKs, the same as a profile for an application that also uses AWS, and the profile with which
/// `dynamo` reaches buckets.
fn data(context: &Context, role: &DynamoRole, cluster: &DynamoCluster) -> Result<Data, ReportedError> {
    let folder = &role.spec.mount_path;
    let mut data = published::variables(context, cluster, folder)?;
    let mut more = vec![
        (ROLE_ARN, arn(role, cluster)),
        (TOKEN_FILE, format!("{folder}/{TOKEN}")),
        ("AWS_ENDPOINT_URL_STS", data[ENDPOINT].clone()),
    ];
    let mut connection = published::connection(context, cluster);
    if let (Some(trust), Some(endpoint)) = (connection.remove(TRUST), connection.get("endpoint")) {
        let profile = json!({"endpoint": endpoint, "tls_ca": TRUST, "token_file": TOKEN});
        more.extend([(TRUST, trust), ("profile.json", format!("{profile}\n"))]);
    }
    data.extend(more.into_iter().map(|(name, text)| (name.to_owned(), text)));
    let setting = |(name, variable): (&str, &str)| Some(format!("{name} = {}\n", data.get(variable)?));
    let profile = String::from_iter(PROFILE.into_iter().filter_map(setting));
    data.insert("aws-config".to_owned(), format!("[profile dynamo]\n{profile}"));
    Ok(data)
}

/// Writes the status, and returns the seconds until the next reconcile.
pub(super) async fn report(
    context: &Context,
    role: &DynamoRole,
    outcome: Result<(), ReportedError>,
    sessions: &Sessions,
) -> Result<u64, ReportedError> {
    let generation = role.metadata.generation;
    let conditions = Conditions { before: role.conditions(), generation, now_s: context.clock.now_s() };
    let condition = |kind, why: Option<&ReportedError>, reason, message| match why {
        Some(why) => condition_of(&conditions, kind, why),
        None => conditions.make(kind, Some(true), reason, message),
    };
    let (namespace, name) = role.cluster_id();
    let mut status = DynamoRoleStatus {
        observed_generation: generation,
        conditions: vec![condition(READY, outcome.as_ref().err(), "Active", "all nodes give its sessions its rights")],
        arn: None,
        audience: Some(names::audience(&name, role.is_guest().then_some(&namespace))),
        config_map_name: Some(role.config_map_name()),
    };
    status.conditions.extend(unready(&conditions, &status.conditions[0]));
    if let Ok(reach) = Reach::of(context, role) {
        status.arn = Some(arn(role, &reach.cluster));
        let why = sessions.rotation.as_ref().or(sessions.sealing.as_ref().err());
        status.conditions.insert(1, condition(ROTATED, why, "Done", "only the newest sealing key is valid"));
    }

    if role.status.as_ref() != Some(&status) {
        if !dependent::write(context, role, &status).await? {
            return Ok(0);
        }
        let mut notices = warnings(&conditions, &status.conditions);
        notices.dedup();
        context.recorder.send(role, notices).await;
    }
    Ok(pause_s(&status.conditions))
}
