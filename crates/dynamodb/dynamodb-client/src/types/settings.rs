//! The settings of a table that have operations of their own: TTL, point-in-time recovery, tags and its policy.

use serde::{Deserialize, Serialize, de::IgnoredAny};

use super::description::seconds;

/// A `TimeToLiveSpecification`.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct TimeToLive {
    pub enabled: bool,
    pub attribute_name: Option<String>,
}

impl TimeToLive {
    /// The attribute by which items expire, if they do.
    pub fn attribute(&self) -> Option<String> {
        self.enabled.then(|| self.attribute_name.clone().unwrap_or_default())
    }
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct DescribeTimeToLive {
    pub table_name: String,
}

request!(DescribeTimeToLive -> DescribeTimeToLiveResponse);

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct DescribeTimeToLiveResponse {
    pub time_to_live_description: TimeToLiveDescription,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct TimeToLiveDescription {
    pub time_to_live_status: String,
    pub attribute_name: Option<String>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct UpdateTimeToLive {
    table_name: String,
    time_to_live_specification: TimeToLive,
}

request!(UpdateTimeToLive -> IgnoredAny);

impl UpdateTimeToLive {
    /// The TTL has to be off.
    pub fn enable(table: &str, attribute: &str) -> Self {
        Self::new(table, attribute, true)
    }

    /// The API wants the name of the present attribute.
    pub fn disable(table: &str, attribute: &str) -> Self {
        Self::new(table, attribute, false)
    }

    fn new(table: &str, attribute: &str, enabled: bool) -> Self {
        let ttl = TimeToLive { enabled, attribute_name: Some(attribute.to_owned()) };
        Self { table_name: table.to_owned(), time_to_live_specification: ttl }
    }
}

/// A `PointInTimeRecoverySpecification`, with the members of a `PointInTimeRecoveryDescription`.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Recovery {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub point_in_time_recovery_status: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub recovery_period_in_days: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none", deserialize_with = "seconds")]
    pub earliest_restorable_date_time: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none", deserialize_with = "seconds")]
    pub latest_restorable_date_time: Option<f64>,
    pub point_in_time_recovery_enabled: bool,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct DescribeContinuousBackups {
    pub table_name: String,
}

request!(DescribeContinuousBackups -> DescribeContinuousBackupsResponse);

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct DescribeContinuousBackupsResponse {
    pub continuous_backups_description: ContinuousBackupsDescription,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct ContinuousBackupsDescription {
    pub point_in_time_recovery_description: Recovery,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct UpdateContinuousBackups {
    table_name: String,
    point_in_time_recovery_specification: Recovery,
}

request!(UpdateContinuousBackups -> IgnoredAny);

impl UpdateContinuousBackups {
    /// Without `days`, the server chooses the period.
    pub fn enable(table: &str, days: Option<u64>) -> Self {
        let recovery =
            Recovery { point_in_time_recovery_enabled: true, recovery_period_in_days: days, ..Recovery::default() };
        Self { table_name: table.to_owned(), point_in_time_recovery_specification: recovery }
    }

    pub fn disable(table: &str) -> Self {
        Self { table_name: table.to_owned(), point_in_time_recovery_specification: Recovery::default() }
    }

    /// Keeps the table's history for so many days. `None` switches recovery off.
    pub fn set_days(table: &str, days: Option<u64>) -> Self {
        if days.is_some() { Self::enable(table, days) } else { Self::disable(table) }
    }
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Tag {
    pub key: String,
    pub value: String,
}

impl Tag {
    pub fn new(key: &str, value: &str) -> Self {
        Self { key: key.to_owned(), value: value.to_owned() }
    }
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct ListTagsOfResource {
    pub resource_arn: String,
    pub next_token: Option<String>,
}

request!(ListTagsOfResource -> ListTagsOfResourceResponse);

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct ListTagsOfResourceResponse {
    pub tags: Vec<Tag>,
    pub next_token: Option<String>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct TagResource {
    pub resource_arn: String,
    pub tags: Vec<Tag>,
}

request!(TagResource -> IgnoredAny);

#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct UntagResource {
    pub resource_arn: String,
    pub tag_keys: Vec<String>,
}

request!(UntagResource -> IgnoredAny);

#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct GetResourcePolicy {
    pub resource_arn: String,
}

request!(GetResourcePolicy -> GetResourcePolicyResponse);

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct GetResourcePolicyResponse {
    pub policy: Option<String>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct PutResourcePolicy {
    pub resource_arn: String,
    pub policy: String,
}

request!(PutResourcePolicy -> IgnoredAny);

#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct DeleteResourcePolicy {
    pub resource_arn: String,
}

request!(DeleteResourcePolicy -> IgnoredAny);
