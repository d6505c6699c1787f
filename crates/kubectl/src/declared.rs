//! Shows the DynamoTables, DynamoAccessKeys and DynamoTriggers of a cluster.

use std::fmt::Debug;

use dynamo_crd::{
    DynamoAccessKey, DynamoTable, DynamoTrigger,
    declared::{IndexStatus, needs_a_person},
    status::ConditionExt,
};
use k8s_openapi::{NamespaceResourceScope, apimachinery::pkg::apis::meta::v1::Condition};
use kube::{Api, Resource, ResourceExt};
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
    Resource<DynamicType = (), Scope = NamespaceResourceScope> + Clone + Debug + Serialize + DeserializeOwned
{
    /// The key of the list in JSON.
    const LIST: &str;
    /// The columns between the name and the status.
    const COLUMNS: &[&str];

    /// The name of its cluster.
    fn cluster(&self) -> &str;
    fn conditions(&self) -> &[Condition];
    /// One text for each of [`Self::COLUMNS`].
    fn cells(&self) -> Vec<String>;
}

impl Listed for DynamoTable {
    const LIST: &str = "tables";
    const COLUMNS: &[&str] = &["TABLE", "ITEMS", "BYTES", "GLOBAL INDEXES", "ON DELETE"];

    fn cluster(&self) -> &str {
        &self.spec.cluster
    }

    fn conditions(&self) -> &[Condition] {
        DynamoTable::conditions(self)
    }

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
    const COLUMNS: &[&str] = &["SECRET", "KEY ID", "READ", "WRITE", "MANAGE"];

    fn cluster(&self) -> &str {
        &self.spec.cluster
    }

    fn conditions(&self) -> &[Condition] {
        DynamoAccessKey::conditions(self)
    }

    fn cells(&self) -> Vec<String> {
        let id = cell(self.status.iter().filter_map(|status| status.access_key_id.clone()));
        let rights = [&self.spec.read, &self.spec.write, &self.spec.manage].map(|tables| cell(tables.iter().cloned()));
        [self.secret_name(), id].into_iter().chain(rights).collect()
    }
}

impl Listed for DynamoTrigger {
    const LIST: &str = "triggers";
    const COLUMNS: &[&str] = &["TABLE", "OLDEST WAITING", "DEAD LETTERS"];

    fn cluster(&self) -> &str {
        &self.spec.cluster
    }

    fn conditions(&self) -> &[Condition] {
        DynamoTrigger::conditions(self)
    }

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
        [vec![resource.name_any()], resource.cells(), vec![cell(status.into_iter())]].concat()
    };
    let mut text = if all.is_empty() {
        format!(
            "{} has no {}: docs/using/CONNECT.md#declare-tables-and-access-keys shows one\n",
            target.name,
            K::kind(&())
        )
    } else {
        table(&[&["NAME"], K::COLUMNS, &["STATUS"]].concat(), all.iter().map(row).collect())
    };
    let waits: String = all
        .iter()
        .filter_map(|resource| Some(format!("{}: {}\n", resource.name_any(), unmet(resource)?.message)))
        .collect();
    if !waits.is_empty() {
        text += &format!("\n{waits}");
    }
    print(&(stale_warning(target, stale.as_deref()) + &text))
}

/// The tables, keys and triggers that need a person, a sentence each. Kinds that can't be listed are left out.
pub async fn problems(target: &Target) -> Vec<String> {
    async fn of_kind<K: Listed>(target: &Target) -> Vec<String> {
        let problem = |resource: &K| {
            let condition = resource.conditions().iter().find(|condition| needs_a_person(condition))?;
            Some(format!("{} {}: {}", K::kind(&()), resource.name_any(), condition.message))
        };
        of_cluster::<K>(target).await.unwrap_or_default().iter().filter_map(problem).collect()
    }
    let (tables, keys, triggers) = tokio::join!(
        of_kind::<DynamoTable>(target),
        of_kind::<DynamoAccessKey>(target),
        of_kind::<DynamoTrigger>(target)
    );
    [tables, keys, triggers].concat()
}

/// The first condition that does not hold.
fn unmet(resource: &impl Listed) -> Option<&Condition> {
    resource.conditions().iter().find(|condition| !condition.is_true())
}

async fn of_cluster<K: Listed>(target: &Target) -> Result<Vec<K>, kube::Error> {
    let all = Api::<K>::namespaced(target.client.clone(), &target.namespace).list(&Default::default()).await?;
    Ok(all.into_iter().filter(|resource| resource.cluster() == target.name).collect())
}
