//! The Secret with which a Job reaches its cluster: a profile, the nodes' authorities, and a certificate or token of
//! the role `backup` or `restore`. A Job never gets the credentials of a node or of an administrator.
//!
//! The Secret exists only while the Job works. It follows the cluster's authority, so a long Job survives a rotation.

use std::collections::BTreeMap;

use dynamo_crd::{ClientRole, DynamoCluster, TlsClient, TlsMode, names};
use k8s_openapi::{ByteString, api::core::v1::Secret, apimachinery::pkg::apis::meta::v1::ObjectMeta};
use kube::{ResourceExt, api::PostParams};
use serde_json::json;

use crate::{
    caches::Kind,
    context::{Context, id_of},
    dependent::{api, delete, is_owned_by, name_is_taken, reported_error, unless_stale},
    render::{
        CLIENT_PORT,
        job::{ANNOUNCED, LABEL_JOB, PROFILE, Task, secret_name},
    },
    status::ReportedError,
};

type Data = BTreeMap<String, String>;

/// How many nodes the profile names. The Job learns the others from the ring.
const ENDPOINTS: usize = 8;

/// Writes the Secret of a Job or a Deployment if it differs.
pub(crate) async fn ensure(context: &Context, task: &Task<'_>, owner: &impl Kind) -> Result<(), ReportedError> {
    let secrets = api::<Secret>(context, owner);
    let name = secret_name(&task.name);
    let found = secrets.get_opt(&name).await?;
    if found.as_ref().is_some_and(|found| found.labels().get(LABEL_JOB) != Some(&task.name)) {
        return Err(name_is_taken::<Secret>(&name));
    }
    let present = found.as_ref().filter(|found| is_owned_by(*found, owner)).map(texts).unwrap_or_default();
    let wanted = wanted(context, task, &present).await?;
    if wanted == present {
        return Ok(());
    }

    let secret = Secret {
        metadata: ObjectMeta {
            name: Some(name.clone()),
            labels: Some(task.labels()),
            owner_references: Some(owner.owner_ref(&()).into_iter().collect()),
            resource_version: found.as_ref().and_then(ResourceExt::resource_version),
            ..ObjectMeta::default()
        },
        data: Some(wanted.into_iter().map(|(key, text)| (key, ByteString(text.into_bytes()))).collect()),
        ..Secret::default()
    };
    let written = match found {
        Some(_) => secrets.replace(&name, &PostParams::default(), &secret).await,
        None => secrets.create(&PostParams::default(), &secret).await,
    };
    unless_stale(written)?;
    Ok(())
}

/// Deletes the Secret of a task that has ended.
pub(crate) async fn remove(context: &Context, owner: &impl Kind, task: &str) -> Result<(), ReportedError> {
    match api::<Secret>(context, owner).get_opt(&secret_name(task)).await? {
        Some(secret) if is_owned_by(&secret, owner) => delete(context, &secret).await,
        _ => Ok(()),
    }
}

/// What the Secret should contain. A certificate in `present` stays as long as it is good.
pub(crate) async fn wanted(context: &Context, task: &Task<'_>, present: &Data) -> Result<Data, ReportedError> {
    let mut data = match task.cluster.spec.tls.mode {
        TlsMode::Plaintext => Data::new(),
        TlsMode::Secret => of_user(context, task).await?,
        TlsMode::OperatorCA => {
            let client = TlsClient { name: task.name.clone(), role: task.role };
            let signed =
                context.authority.certify(task.cluster, &task.cluster_name, &client, present, context.clock.now_s());
            signed.await.map_err(|error| reported_error("Certificates", error.to_string()))?
        }
    };
    if task.announces() {
        data.insert(ANNOUNCED.to_owned(), announced(context, task.cluster, &data["ca.crt"]));
    }
    data.insert(PROFILE.to_owned(), profile(task.cluster, &data));
    Ok(data)
}

/// What the other regions need to renew their links: the authorities, and the certificates of the role `link`.
fn announced(context: &Context, cluster: &DynamoCluster, authorities: &str) -> String {
    let (namespace, name) = id_of(cluster);
    let links = cluster.spec.tls.clients.iter().filter(|client| client.role == ClientRole::Link);
    let secrets =
        links.filter_map(|client| context.caches.secrets.get(&namespace, &names::client(&name, &client.name)));
    let certificates: String = secrets.filter_map(|secret| texts(&secret).remove("tls.crt")).collect();
    format!("{authorities}{certificates}")
}

/// The profile names nodes, because the clients' Service leads nowhere during a restore.
fn profile(cluster: &DynamoCluster, files: &Data) -> String {
    let (namespace, name) = id_of(cluster);
    let mut nodes: Vec<&String> =
        cluster.status.iter().flat_map(|status| &status.nodes).map(|node| &node.name).collect();
    // The lowest numbers of all zones: a StatefulSet keeps them longest.
    nodes.sort_by_key(|pod| pod.rsplit('-').next().and_then(|number| number.parse::<u32>().ok()));
    let address = |pod: &String| format!("{}:{CLIENT_PORT}", names::host(&name, &namespace, pod));
    let endpoints: Vec<String> = nodes.into_iter().take(ENDPOINTS).map(address).collect();
    let mut profile = json!({"endpoint": endpoints.join(",")});
    for (flag, file) in [("tls_ca", "ca.crt"), ("tls_cert", "tls.crt"), ("tls_key", "tls.key"), ("token_file", "token")]
    {
        if files.contains_key(file) {
            profile[flag] = json!(file);
        }
    }
    profile.to_string()
}

/// The credentials for a cluster whose certificates the user manages.
async fn of_user(context: &Context, task: &Task<'_>) -> Result<Data, ReportedError> {
    let cluster = task.cluster;
    let tls = &task.cluster.spec.tls;
    let role = task.role.as_str();
    let mut data = entries(context, cluster, tls.secret_name.as_deref().unwrap_or_default(), &["ca.crt"]).await?;
    if let Some(name) = &task.settings.certificate_secret_name {
        data.extend(entries(context, cluster, name, &["tls.crt", "tls.key"]).await?);
    } else if let Some(name) = &tls.tokens_secret_name {
        let tokens = entries(context, cluster, name, &[role]).await?;
        let text = dynamo_text::decode(tokens[role].clone().into_bytes()).expect("a string is valid UTF-8");
        let mut lines = text.lines().map(str::trim);
        let token = lines.find(|line| !line.is_empty() && !line.starts_with('#'));
        let missing =
            || reported_error("SecretIncomplete", format!("the key {role} of Secret {name} has no token: add one"));
        data.insert("token".to_owned(), token.ok_or_else(missing)?.to_owned());
    } else {
        let message = format!(
            "with tls.mode Secret the operator can't sign for the Job: name a Secret with a certificate for the URI {} \
             in the certificateSecretName of its settings",
            crate::authority::uri(&task.cluster_name, role, "job")
        );
        return Err(reported_error("NoCredentials", message));
    }
    Ok(data)
}

/// These entries of a user's Secret.
pub(crate) async fn entries(
    context: &Context,
    cluster: &DynamoCluster,
    name: &str,
    keys: &[&str],
) -> Result<Data, ReportedError> {
    let Some(secret) = api::<Secret>(context, cluster).get_opt(name).await? else {
        let message = format!("Secret {name} does not exist: create it with {}", keys.join(" and "));
        return Err(reported_error("SecretNotFound", message));
    };
    let mut data = texts(&secret);
    data.retain(|key, text| keys.contains(&key.as_str()) && !text.trim().is_empty());
    match keys.iter().find(|key| !data.contains_key(**key)) {
        Some(key) => Err(reported_error("SecretIncomplete", format!("Secret {name} lacks the key {key}: add it"))),
        None => Ok(data),
    }
}

fn texts(secret: &Secret) -> Data {
    let entries = secret.data.iter().flatten();
    entries.map(|(key, bytes)| (key.clone(), String::from_utf8_lossy(&bytes.0).into_owned())).collect()
}
