//! Shows the DynamoTables, DynamoAccessKeys, DynamoRoles and DynamoTriggers of a cluster, also those in the namespaces
//! that it has granted.

use std::fmt::Debug;

use dynamo_crd::{
    DynamoAccessKey, DynamoRole, DynamoTable, DynamoTrigger,
    declared::{Declared, IndexStatus, Rights, needs_a_person},
    status::ConditionExt,
};
use k8s_openapi::{NamespaceResourceScope, apimachinery::pkg::apis::meta::v1::Condition};
use kube::{Api, Resource};
use serde::{Serialize, de::DeserializeOwned};
use serde_json::json;

use crate::{
    backup::failure,
    failure::Failure,
    freshness,
    show::{print, print_json, stale_warning, table},
    target::Target,
};

/// A kind that names a cluster, and how it is listed.
pub trait Listed:
    Declared + Resource<Scope = NamespaceResourceScope> + Clone + Debug + Serialize + DeserializeOwned
{
    /// The key of the list in JSON.
    const LIST: &str;
    /// The columns between the name and the status.
    const COLUMNS: &[&str];

    /// One text for each of [`Self::COLUMNS`].
    fn cells(&self) -> Vec<String>;
}

impl Listed for DynamoTable {
    const LIST: &str = "tables";
    const COLUMNS: &[&str] = &["TABLE", "ITEMS", "BYTES", "GLOBAL INDEXES", "ON DELETE"];

    fn cells(&self) -> Vec<String> {
        let status = self.status.clone().unwrap_or_default();
        let index = |index: &IndexStatus| match &status.backfill {
            Some(share) if index.index_status == "CREATING" => format!("{}({share})", index.index_name),
            _ => index.index_name.clone(),
        };
        let items = cell(status.item_count.iter().map(u64::to_string));
        let bytes = cell(status.table_size_bytes.iter().map(u64::to_string));
        let indexes = cell(status.global_secondary_indexes.iter().map(index));
        vec![self.table_name(), items, bytes, indexes, format!("{:?}", self.spec.deletion_policy)]
    }
}

impl Listed for DynamoAccessKey {
    const LIST: &str = "keys";
    const COLUMNS: &[&str] = &["SECRET", "KEY ID", "READ", "WRITE", "MANAGE", "POLICY"];

    fn cells(&self) -> Vec<String> {
        let id = cell(self.status.iter().filter_map(|status| status.access_key_id.clone()));
        [vec![self.secret_name(), id], cells_of(&self.spec.rights)].concat()
    }
}

impl Listed for DynamoRole {
    const LIST: &str = "roles";
    const COLUMNS: &[&str] = &["CONFIGMAP", "SERVICE ACCOUNTS", "READ", "WRITE", "MANAGE", "POLICY"];

    fn cells(&self) -> Vec<String> {
        let accounts = cell(self.spec.service_accounts.iter().cloned());
        [vec![self.config_map_name(), accounts], cells_of(&self.spec.rights)].concat()
    }
}

fn cells_of(rights: &Rights) -> Vec<String> {
    let lists = [&rights.read, &rights.write, &rights.manage].map(|tables| cell(tables.iter().cloned()));
    lists.into_iter().chain([cell(rights.policy.iter().map(|_| "yes".to_owned()))]).collect()
}

impl Listed for DynamoTrigger {
    const LIST: &str = "triggers";
    const COLUMNS: &[&str] = &["TABLE", "OLDEST WAITING", "DEAD LETTERS"];

    fn cells(&self) -> Vec<String> {
        let status = self.status.clone().unwrap_or_default();
        let oldest = cell(status.oldest_waiting.iter().map(|time| time.0.to_string()));
        vec![self.spec.table.clone(), oldest, cell(status.dead_letters.iter().map(u64::to_string))]
    }
}

/// These words with commas, or a dash if there are none.
fn cell(words: impl Iterator<Item = String>) -> String {
    let text = Vec::from_iter(words).join(",");
    if text.is_empty() { "-".to_owned() } else { text }
}

/// Prints the cluster's resources of one kind, and below them what each one waits for.
pub async fn list<K: Listed>(target: &Target, as_json: bool) -> Result<(), Failure> {
    let all = of_cluster::<K>(target).await.map_err(|error| failure(&format!("listing {}s", K::kind(&())), &error))?;
    let stale = freshness::why_stale(target).await;
    if as_json {
        return print_json(&json!({ K::LIST: all, "stale": stale }));
    }

    let row = |resource: &K| {
        let status = unmet(resource).or(resource.conditions().first()).map(|condition| condition.reason.clone());
        [vec![resource.qualified_name()], resource.cells(), vec![cell(status.into_iter())]].concat()
    };
    let mut text = if all.is_empty() {
        format!("{} has no {}: docs/reference/DYNAMOTABLE.md has the fields of one\n", target.name, K::kind(&()))
    } else {
        table(&[&["NAME"], K::COLUMNS, &["STATUS"]].concat(), all.iter().map(row).collect())
    };
    let waits: String = all
        .iter()
        .filter_map(|resource| Some(format!("{}: {}\n", resource.qualified_name(), unmet(resource)?.message)))
        .collect();
    if !waits.is_empty() {
        text += &format!("\n{waits}");
    }
    print(&(stale_warning(target, stale.as_deref()) + &text))
}

/// The tables, keys, roles and triggers that need a person, a sentence each. Kinds that can't be listed are left out.
pub async fn problems(target: &Target) -> Vec<String> {
    async fn of_kind<K: Listed>(target: &Target) -> Vec<String> {
        let problem = |resource: &K| {
            let condition = resource.conditions().iter().find(|condition| needs_a_person(condition))?;
            Some(format!("{} {}: {}", K::kind(&()), resource.qualified_name(), condition.message))
        };
        of_cluster::<K>(target).await.unwrap_or_default().iter().filter_map(problem).collect()
    }
    let (tables, keys, roles, triggers) = tokio::join!(
        of_kind::<DynamoTable>(target),
        of_kind::<DynamoAccessKey>(target),
        of_kind::<DynamoRole>(target),
        of_kind::<DynamoTrigger>(target)
    );
    [tables, keys, roles, triggers].concat()
}

/// The first condition that does not hold.
fn unmet(resource: &impl Listed) -> Option<&Condition> {
    resource.conditions().iter().find(|condition| !condition.is_true())
}

async fn of_cluster<K: Listed>(target: &Target) -> Result<Vec<K>, kube::Error> {
    let list =
        async |namespace: &str| Api::<K>::namespaced(target.client.clone(), namespace).list(&Default::default()).await;
    let mut all = list(&target.namespace).await?.items;
    let grants = target.cluster.spec.dynamodb.iter().flat_map(|api| &api.grants);
    for namespace in grants.map(|grant| &grant.namespace).filter(|namespace| **namespace != target.namespace) {
        match list(namespace).await {
            Err(kube::Error::Api(status)) if status.is_forbidden() => {
                dynamo_output::errln!("note: you may not list the {} of namespace {namespace}", K::plural(&()));
            }
            listed => all.extend(listed?),
        }
    }
    all.retain(|resource| resource.cluster_id() == (target.namespace.clone(), target.name.clone()));
    Ok(all)
}
