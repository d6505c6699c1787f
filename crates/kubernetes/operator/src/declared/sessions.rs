//! What the sessions of a cluster's roles need: the key that seals their tokens, and the public keys with which nodes
//! check the tokens of ServiceAccounts. The nodes keep both while the operator or the API server is down.
//!
//! The sealing key is rotated like an access key. All nodes can open with a new key before any seals with it, and the
//! previous one stays until its last session has ended.

use std::sync::Arc;

use dynamo_crd::{DynamoCluster, DynamoRole, names};
use dynamo_credentials::{EXPIRY_LEEWAY_S, PUBLIC_KEYS_SUFFIX, SESSION_SECONDS, check_file};
use dynamo_operator_planner::access_keys::{self, KeyStep, KeysView};
use serde::Deserialize;

use super::{
    callers::{Loaded, check_mounted},
    entries::{Entries, digest, name_for, setting},
    grants::Reach,
    key_file::{KeyPair, KeyRecord},
};
use crate::{
    api_errors::api_message,
    authority::DECLARED,
    context::{Context, id_of},
    dependent::{reported_error, with_timeout},
    events::Notice,
    old_release,
    status::{ReportedError, time},
};

const SEALING_FILE: &str = "declared-sealing-keys";
const ISSUER_FILE: &str = "declared-issuer";
const ISSUER_UNKNOWN: &str = "IssuerUnknown";
/// A node goes on sealing with the previous key until its kubelet has brought the new order.
const LOADING_S: u64 = 120;

/// The state of both, after one reconcile.
pub(super) struct Sessions {
    /// The file of the issuer of ServiceAccounts' tokens.
    issuer: Result<String, ReportedError>,
    /// Why the nodes keep the public keys that they have, if a person has to act.
    pub stale_issuer: Option<ReportedError>,
    /// Whether all nodes can seal.
    pub sealing: Result<(), ReportedError>,
    /// What a rotation waits for.
    pub rotation: Option<ReportedError>,
    /// The events for the cluster.
    pub notices: Vec<Notice>,
}

impl Sessions {
    /// Adds both entries, as far as any role needs them.
    pub async fn advance(
        context: &Context,
        cluster: Option<&DynamoCluster>,
        roles: &[Arc<DynamoRole>],
        entries: &mut Entries,
        loaded: &Loaded,
    ) -> Sessions {
        let waiting = reported_error("ClusterNotReady", "waiting until the cluster has started");
        let issuer = Err(waiting.clone());
        let sealing = Err(waiting);
        let mut sessions = Sessions { issuer, stale_issuer: None, sealing, rotation: None, notices: Vec::new() };
        let Some(cluster) = cluster else { return sessions };
        let roles = Vec::from_iter(roles.iter().filter(|role| Reach::of(context, &***role).is_ok()));
        let has_unlisted = entries.after.keys().any(|name| name.starts_with(&format!("{DECLARED}role.")));
        // The operator does not know the roles in the user's own Secret, whose sessions its key may have sealed.
        let has_own_secret = cluster.spec.dynamodb.iter().any(|api| api.keys_secret_name.is_some());
        let keeps_key =
            has_own_secret && entries.before.contains_key(SEALING_FILE) && !old_release::asks_for_0_5(cluster);
        if roles.is_empty() && !has_unlisted && !keeps_key {
            return sessions;
        }
        let usable = check_mounted(context, cluster).and_then(|()| old_release::check_has_policies(cluster));

        let mut record = entries.before.get(SEALING_FILE).and_then(|text| KeyRecord::parse(text)).unwrap_or_default();
        let seconds = roles.iter().map(|role| role.spec.max_session_seconds.into());
        let unknown_s = (has_unlisted || has_own_secret).then_some(*SESSION_SECONDS.end());
        let longest_s = seconds.chain(unknown_s).chain(record.longest_session_s).max();
        let overlap_s = longest_s.unwrap_or_default() + EXPIRY_LEEWAY_S + LOADING_S;
        sessions.sealing = usable.clone().and_then(|()| sessions.rotate(&mut record, cluster, overlap_s, loaded));
        if record != KeyRecord::default() {
            record.longest_session_s = longest_s;
            entries.after.insert(SEALING_FILE.to_owned(), sealing_file(&record));
        }

        if has_unlisted || roles.iter().any(|role| !role.spec.service_accounts.is_empty()) {
            let fetched = with_timeout(async {
                usable?;
                fetch_issuer(context, cluster).await
            })
            .await;
            sessions.stale_issuer = fetched.clone().err().filter(|why| why.reason == ISSUER_UNKNOWN);
            sessions.issuer = fetched.or_else(|why| stored_issuer(entries).ok_or(why)).map(|(file, public_keys)| {
                entries.after.insert(name_for(&public_keys, PUBLIC_KEYS_SUFFIX), public_keys);
                entries.after.insert(ISSUER_FILE.to_owned(), file.clone());
                file
            });
        }
        sessions
    }

    /// The name of the issuer of ServiceAccounts' tokens, and the revision of its entry.
    pub fn issuer(&self) -> Result<(&str, &str), ReportedError> {
        let file = self.issuer.as_ref().map_err(ReportedError::clone)?;
        Ok((setting(file, "issuer").unwrap_or_default(), setting(file, "revision").unwrap_or_default()))
    }

    /// Takes all steps that are possible now. Fails until there is a key that all nodes have.
    fn rotate(
        &mut self,
        record: &mut KeyRecord,
        cluster: &DynamoCluster,
        overlap_s: u64,
        loaded: &Loaded,
    ) -> Result<(), ReportedError> {
        let requested_at = &cluster.spec.maintenance.sealing_key_requested_at;
        self.rotation = loop {
            let is_loaded = loaded.check_revision("the sealing key", &revision(record));
            let view = record.view(|_| is_loaded.is_ok(), overlap_s, requested_at);
            // No pod has a sealing key.
            match access_keys::next(&KeysView { old_pods: Some(Vec::new()), ..view }) {
                KeyStep::Generate => record.generate(requested_at)?,
                KeyStep::Publish => {
                    record.publish();
                    self.notices.push(Notice::normal("SealingKeyPublished", "a new key seals sessions".to_owned()));
                }
                KeyStep::Revoke if is_loaded.is_ok() => {
                    record.previous = None;
                    self.notices
                        .push(Notice::normal("SealingKeyRevoked", "the previous sealing key is revoked".to_owned()));
                }
                KeyStep::AwaitOverlap => {
                    let until = time(record.published_s + overlap_s).0;
                    let message = format!("a new key seals sessions, and the previous one opens its own until {until}");
                    break Some(reported_error("Overlap", message));
                }
                _ => break is_loaded.err(),
            }
        };
        if record.current.is_some() { Ok(()) } else { self.rotation.clone().map_or(Ok(()), Err) }
    }
}

/// The first key seals.
fn in_order(record: &KeyRecord) -> impl Iterator<Item = &KeyPair> {
    [&record.current, &record.previous, &record.next].into_iter().flatten()
}

fn revision(record: &KeyRecord) -> String {
    digest(&String::from_iter(in_order(record).map(|pair| pair.id.as_str())))
}

fn sealing_file(record: &KeyRecord) -> String {
    let keys = String::from_iter(in_order(record).map(|pair| format!("sealing_key = {}\n", pair.secret)));
    format!("{}[sessions]\n{keys}revision = {}\n", record.line(), revision(record))
}

/// The issuer's file and its public keys, as the nodes have them.
fn stored_issuer(entries: &Entries) -> Option<(String, String)> {
    let file = entries.before.get(ISSUER_FILE)?;
    Some((file.clone(), entries.before.get(setting(file, "public_keys")?)?.clone()))
}

/// The same, as the API server has them now.
async fn fetch_issuer(context: &Context, cluster: &DynamoCluster) -> Result<(String, String), ReportedError> {
    #[derive(Deserialize)]
    struct Discovery {
        issuer: String,
    }

    let unknown = |why: String| {
        let advice = "it needs a URL as --service-account-issuer, and the operator needs the ClusterRole \
                      system:service-account-issuer-discovery";
        reported_error(ISSUER_UNKNOWN, format!("the API server does not tell how it signs tokens ({why}): {advice}"))
    };
    let get = |path: &str| http::Request::get(path).body(Vec::new()).expect("the path is valid");
    let refused = |error| match error {
        kube::Error::Api(_) => unknown(api_message(&error)),
        other => other.into(),
    };
    let Discovery { issuer } =
        context.client.request(get("/.well-known/openid-configuration")).await.map_err(refused)?;
    let public_keys = context.client.request_text(get("/openid/v1/jwks")).await.map_err(refused)?;

    let (namespace, name) = id_of(cluster);
    let keys_file = name_for(&public_keys, PUBLIC_KEYS_SUFFIX);
    let section = |namespace: Option<&str>| {
        let audience = names::audience(&name, namespace);
        format!("[kubernetes]\nissuer = {issuer}\naudience = {audience}\npublic_keys = {keys_file}\n")
    };
    // The last section words a refusal, and its audience is right for all pods.
    let mut file =
        format!("{}subjects = system:serviceaccount:{namespace}:*\n{}", section(None), section(Some(&namespace)));
    file += &format!("revision = {}\n", digest(&file));
    check_file(&file, &public_keys, "").map_err(unknown)?;
    Ok((file, public_keys))
}
