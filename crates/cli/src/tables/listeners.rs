//! Chooses the port that an export or an import uses: the DynamoDB API, or the clients' port.

use std::sync::Arc;

use async_trait::async_trait;
use dynamo_import_export::{
    Name,
    store::{Store, Stores},
};
use dynamo_table_admin::store::ApiStore;

use super::find::{self, ApiEndpoint};
use crate::{failure::Failure, progress::Progress, timeout::Timeout};

/// Takes the API for a table if the user has named it, and else the clients' port.
pub struct Listeners<'a> {
    pub endpoint: &'a ApiEndpoint,
    pub timeout: Timeout,
    pub progress: &'a Progress,
}

#[async_trait(?Send)]
impl Stores for Listeners<'_> {
    async fn open(&self, name: &Name) -> Result<Arc<dyn Store>, Failure> {
        let is_table = matches!(name, Name::Table(_));
        if is_table && let Some(api) = self.endpoint.named_api().await? {
            return Ok(Arc::new(ApiStore::new(api, self.timeout.patience, self.progress)));
        }
        if self.endpoint.is_only_api() {
            return Err(Failure::usage(format!(
                "the DynamoDB API has no {name}: nothing was read or written. Add --table, or give --endpoint"
            )));
        }
        let is_url = self.endpoint.cluster.config()?.wants_tls;
        let client = self.endpoint.cluster.connect().await.map_err(|failure| {
            if is_table || !is_url { failure } else { failure.and("For a DynamoDB table, add --table") }
        })?;
        if is_table {
            find::note_unused_key(find::TO_USE_THE_KEY);
        }
        Ok(Arc::new(self.timeout.records(&client, self.progress)))
    }
}
