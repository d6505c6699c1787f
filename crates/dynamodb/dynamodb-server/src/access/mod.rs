//! Asks the policies whether a call may run, and words the refusal. `dynamo_policy` gives the verdicts.
//!
//! A call names a table, or a part of one, by a *path*: `orders`, or `orders/stream/LABEL`. Each operation asks before
//! it reports anything about the table, even that it is missing. `items` has the calls about items.

mod items;

use std::sync::Arc;

use dynamo_admission::{Kind, Right};
use dynamo_policy::{Action, Facts, NoFacts, Policy, Request, Resource, ResourceKind};
use dynamo_table_layer::catalog;

pub(crate) use self::items::{ItemAccess, Keys, Shown};
use crate::{
    Api, Backend,
    api::Context,
    definition::Table,
    error::{ApiError, ErrorKind, Result},
    parameters::check_name,
};

fn table_in(path: &str) -> &str {
    path.split_once('/').map_or(path, |(table, _)| table)
}

/// The resource with this path, and the policy that is attached to it. Only a table with other regions has a region.
fn resource_of<'a>(path: &'a str, table: Option<&'a Table>) -> (Resource<'a>, Option<&'a Policy>) {
    let region = table.and_then(|table| table.definition.global.as_ref()).map(|global| global.region.as_str());
    (Resource { kind: ResourceKind::Table, path, region }, table.and_then(|table| table.schema.policy.as_ref()))
}

impl Api {
    /// Gives `judge` the resource with this path and its policy, as a call would meet them now.
    ///
    /// # Errors
    /// The table's definition can't be read.
    pub async fn with_resource<T>(
        &self,
        backend: &dyn Backend,
        path: &str,
        judge: impl FnOnce(Resource<'_>, Option<&Policy>) -> T,
    ) -> Result<T> {
        check_name(table_in(path), "tableName")?;
        let table = self.database.catalog.read(backend, table_in(path)).await?;
        let (resource, attached) = resource_of(path, table.as_deref());
        Ok(judge(resource, attached))
    }
}

impl Context<'_> {
    fn is_administrator(&self) -> bool {
        self.call.rights.have(Right::Admin)
    }

    /// Refuses a caller that may not take this action on the path.
    pub async fn authorize(&self, action: Action, path: &str) -> Result<()> {
        let table = self.table_with_policy(action, table_in(path)).await?;
        self.authorize_with(action, path, table.as_deref())
    }

    /// The newest definition, unless the action is as frequent as those on items.
    async fn table_with_policy(&self, action: Action, name: &str) -> Result<Option<Arc<Table>>> {
        if self.is_administrator() || check_name(name, "").is_err() {
            return Ok(None);
        }
        if matches!(action, Action::GetRecords | Action::GetShardIterator)
            && let Some(table) = self.catalog.cached(name, self.backend.now_ms())
        {
            return Ok(Some(table));
        }
        Ok(self.catalog.read(self.backend, name).await?)
    }

    /// As [`Context::authorize`], for an operation that has read the table's definition.
    pub fn authorize_with(&self, action: Action, path: &str, table: Option<&Table>) -> Result<()> {
        self.note_managed(action, table_in(path));
        let (resource, attached) = resource_of(path, table);
        self.judge(action, resource, &NoFacts, attached)
    }

    /// The same for a call that another region will answer. Only this region knows the caller, so its policy decides.
    pub fn authorize_in(&self, region: &str, action: Action, table: &Table) -> Result<()> {
        self.note_managed(action, &table.name);
        let (resource, attached) = resource_of(&table.name, Some(table));
        self.judge(action, Resource { region: Some(region), ..resource }, &NoFacts, attached)
    }

    /// For a list, and for a call that is about no table. The action is that of the operation.
    pub fn authorize_other(&self, kind: ResourceKind, path: &str) -> Result<()> {
        self.judge(self.call.operation.action(), Resource::new(kind, path), &NoFacts, None)
    }

    /// For an action that creates a table. The caller's grant must also have room for it.
    pub async fn authorize_creation(&self, action: Action, name: &str) -> Result<()> {
        self.authorize_with(action, name, None)?;
        let Some(grant) = &self.call.rights.grant else { return Ok(()) };
        let Some(tables_max) = grant.tables else { return Ok(()) };
        let tables = catalog::names_with_prefix(self.backend, &grant.prefix).await?;
        if (tables.len() as u64) < tables_max || tables.iter().any(|table| table == name) {
            return Ok(());
        }
        let message = format!(
            "the grant of the prefix {} allows {tables_max} tables: nothing was created; delete one, or ask the \
             cluster's owner for more",
            grant.prefix
        );
        Err(ApiError::new(ErrorKind::LimitExceeded, message))
    }

    /// Whether a list may show the path. It asks only the cache for the table's policy.
    pub fn may(&self, action: Action, path: &str) -> bool {
        let table = self.catalog.cached(table_in(path), self.backend.now_ms());
        let (resource, attached) = resource_of(path, table.as_deref());
        self.allows(action, resource, attached)
    }

    /// Whether the caller could take an action on a table that had this policy.
    pub fn would_allow(&self, action: Action, table: &Table, policy: &Policy) -> bool {
        self.allows(action, resource_of(&table.name, Some(table)).0, Some(policy))
    }

    fn allows(&self, action: Action, resource: Resource<'_>, attached: Option<&Policy>) -> bool {
        let request = Request { action, resource, facts: &NoFacts };
        self.is_administrator() || self.call.rights.decide(&request, attached).is_ok()
    }

    /// The audit log names the tables that a call tries to change, but not the source of a restore.
    fn note_managed(&self, action: Action, table: &str) {
        let is_change = self.call.operation.preview(&[]).0 == Kind::Change || action == Action::UpdateTable;
        let is_source = matches!(action, Action::RestoreTableFromBackup | Action::RestoreTableToPointInTime);
        let managed = &mut self.report.lock().managed;
        if is_change && !is_source && !managed.iter().any(|known| known == table) {
            managed.push(table.to_owned());
        }
    }

    fn judge(
        &self,
        action: Action,
        resource: Resource<'_>,
        facts: &dyn Facts,
        attached: Option<&Policy>,
    ) -> Result<()> {
        if self.is_administrator() {
            return Ok(());
        }
        // A link's call was judged where its caller made it.
        let attached = attached.filter(|_| !self.call.rights.have(Right::Link));
        let Err(refusal) = self.call.rights.decide(&Request { action, resource, facts }, attached) else {
            return Ok(());
        };
        let (caller, reason) = match refusal {
            Some((identity, reason)) => (identity.name.as_str(), reason.to_string()),
            None => ("unknown", "it is no access key and no role".to_owned()),
        };
        Err(self.refusal(caller, action, resource, &reason))
    }

    /// It begins as AWS's message does, which tools and people search for.
    #[cold]
    fn refusal(&self, caller: &str, action: Action, resource: Resource<'_>, reason: &str) -> ApiError {
        let scope = self.arn_scope();
        let action = action.name();
        let mut report = self.report.lock();
        report.denied = Some(table_in(resource.path).to_owned());
        report.denial = format!("{action}: {reason}");
        let message = format!(
            "User: arn:aws:iam::{}:{caller} is not authorized to perform: {action} on resource: {:.1024} because \
             {reason}: nothing was read or written",
            scope.account,
            resource.arn(scope.region, scope.account),
        );
        ApiError::new(ErrorKind::AccessDenied, message)
    }
}
