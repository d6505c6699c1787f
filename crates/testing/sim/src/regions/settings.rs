//! People change the shared settings in all regions. Each setting has to end with the value of its own last change.

use dynamo_dynamodb_server::Operation;
use parking_lot::Mutex;
use serde_json::{Value as Json, json};

use super::{
    acts::{History, attribute, index},
    check::CLOCK_ERROR_US,
    wire::{CallError, RegionClient},
};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Setting {
    /// 1 if the index `by_h` exists.
    Index,
    /// 1 if TTL is on.
    Ttl,
    /// `MaxReadRequestUnits`, or 0.
    Limit,
}

/// A call that was not refused.
#[derive(Debug)]
pub struct SettingChange {
    setting: Setting,
    value: u64,
    began_us: u64,
    /// `None` if its result is unknown.
    ended_us: Option<u64>,
}

impl Setting {
    pub const ALL: [Self; 3] = [Self::Index, Self::Ttl, Self::Limit];

    pub async fn read(self, client: &RegionClient) -> Result<u64, CallError> {
        let operation = if self == Self::Ttl { Operation::DescribeTimeToLive } else { Operation::DescribeTable };
        let response = client.api(operation, json!({})).await?;
        let mut indexes = response["Table"]["GlobalSecondaryIndexes"].as_array().into_iter().flatten();
        Ok(match self {
            Self::Index => indexes.any(|index| index["IndexName"] == "by_h").into(),
            Self::Ttl => (response["TimeToLiveDescription"]["TimeToLiveStatus"] == "ENABLED").into(),
            Self::Limit => response["Table"]["OnDemandThroughput"]["MaxReadRequestUnits"].as_u64().unwrap_or(0),
        })
    }

    /// Switches the setting on.
    pub async fn enable(self, client: &RegionClient, history: &Mutex<History>) {
        self.set(1, client, history).await;
    }

    /// Switches the setting off if it is on, and otherwise on.
    pub async fn switch(self, client: &RegionClient, history: &Mutex<History>) {
        let is_on = self.read(client).await == Ok(1);
        self.set((!is_on).into(), client, history).await;
    }

    /// Changes the setting, and records the change unless it was surely refused.
    pub async fn set(self, value: u64, client: &RegionClient, history: &Mutex<History>) {
        let operation = if self == Self::Ttl { Operation::UpdateTimeToLive } else { Operation::UpdateTable };
        let began_us = client.now_us();
        let ended_us = match client.api(operation, self.parameters(value)).await {
            Ok(_) => Some(client.now_us()),
            Err(error) if error.is_invalid() || error.is_not_found() => return,
            Err(_) => None,
        };
        history.lock().settings.push(SettingChange { setting: self, value, began_us, ended_us });
    }

    fn parameters(self, value: u64) -> Json {
        match self {
            Self::Index if value == 0 => {
                json!({ "GlobalSecondaryIndexUpdates": [{ "Delete": { "IndexName": "by_h" } }] })
            }
            Self::Index => {
                let update = json!({ "Create": index("h", "KEYS_ONLY") });
                json!({ "AttributeDefinitions": [attribute("h")], "GlobalSecondaryIndexUpdates": [update] })
            }
            Self::Ttl => json!({ "TimeToLiveSpecification": { "Enabled": value == 1, "AttributeName": "until" } }),
            Self::Limit => json!({ "OnDemandThroughput": { "MaxReadRequestUnits": value } }),
        }
    }

    /// Why the setting can't end with this value, if all clocks are right and no region has lost a change.
    pub fn wrong_end(self, value: u64, changes: &[SettingChange]) -> Option<String> {
        let own = || changes.iter().filter(|change| change.setting == self);
        let last = own().filter(|change| change.ended_us.is_some()).max_by_key(|change| change.began_us)?;
        let may_win = |change: &SettingChange| change.ended_us.is_none_or(|us| us + CLOCK_ERROR_US >= last.began_us);
        let is_explained = own().any(|change| change.value == value && may_win(change));
        (!is_explained).then(|| format!("a setting ends with the value {value}, after {last:?}"))
    }
}
