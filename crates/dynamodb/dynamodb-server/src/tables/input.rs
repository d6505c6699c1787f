//! The parameters of the operations on tables. They share one structure, so that its parser is compiled once.

use dynamo_table_layer::{definition::Units, streams::View};
use serde::Deserialize;

use super::encryption::SseSpecification;
use crate::{
    Declarations, Operation,
    arn::name_in_arn,
    error::{INVALID, Result, ensure, refuse},
    parameters::{List, check_text, duplicate, one_of, required, table_name},
    streams::names::{VIEWS, parse_arn},
};

/// Its limit is above that of any valid list, so that the checks can name the real one.
type ShortList<T> = Option<List<T, 256>>;

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Input {
    pub table_name: Option<String>,
    resource_arn: Option<String>,
    pub index_name: Option<String>,
    pub global_table_name: Option<String>,
    pub attribute_definitions: ShortList<Attribute>,
    pub key_schema: ShortList<Attribute>,
    pub local_secondary_indexes: ShortList<IndexInput>,
    pub global_secondary_indexes: ShortList<IndexInput>,
    pub global_secondary_index_updates: ShortList<IndexUpdate>,

    pub billing_mode: Option<String>,
    pub provisioned_throughput: Option<Throughput>,
    pub on_demand_throughput: Option<Throughput>,
    pub warm_throughput: Option<Throughput>,
    pub table_class: Option<String>,
    pub deletion_protection_enabled: Option<bool>,
    #[serde(rename = "SSESpecification")]
    pub sse_specification: Option<SseSpecification>,
    pub stream_specification: Option<Switch>,
    pub time_to_live_specification: Option<Switch>,
    pub tags: ShortList<Tag>,
    pub tag_keys: ShortList<String>,
    resource_policy: Option<String>,
    pub policy: Option<String>,
    pub expected_revision_id: Option<String>,
    pub confirm_remove_self_resource_access: Option<bool>,

    pub exclusive_start_table_name: Option<String>,
    pub limit: Option<i64>,
    /// Our own parameter of `DescribeTable`, for copies and triggers.
    pub return_cluster: Option<bool>,
}

/// An element of `AttributeDefinitions` or `KeySchema`.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Attribute {
    pub attribute_name: Option<String>,
    pub attribute_type: Option<String>,
    pub key_type: Option<String>,
}

/// An index of either kind, or a change to a global one.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct IndexInput {
    pub index_name: Option<String>,
    pub key_schema: ShortList<Attribute>,
    pub projection: Option<IndexProjection>,
    pub provisioned_throughput: Option<Throughput>,
    pub on_demand_throughput: Option<Throughput>,
    pub warm_throughput: Option<Throughput>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct IndexUpdate {
    pub create: Option<IndexInput>,
    pub update: Option<IndexInput>,
    pub delete: Option<IndexInput>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct IndexProjection {
    pub projection_type: Option<String>,
    pub non_key_attributes: ShortList<String>,
}

/// A provisioned, on-demand or warm throughput. `fields` has checked that the names fit the parameter.
#[derive(Deserialize)]
pub(super) struct Throughput {
    #[serde(rename = "ReadCapacityUnits", alias = "MaxReadRequestUnits", alias = "ReadUnitsPerSecond")]
    pub read: Option<i64>,
    #[serde(rename = "WriteCapacityUnits", alias = "MaxWriteRequestUnits", alias = "WriteUnitsPerSecond")]
    pub write: Option<i64>,
}

impl Throughput {
    /// `None` unless the call gives both figures.
    pub fn both(&self) -> Option<Units<i64>> {
        Some(Units { read: self.read?, write: self.write? })
    }
}

/// A `StreamSpecification` or a `TimeToLiveSpecification`.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Switch {
    #[serde(alias = "StreamEnabled")]
    enabled: Option<bool>,
    attribute_name: Option<String>,
    stream_view_type: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Tag {
    pub key: Option<String>,
    pub value: Option<String>,
}

impl Input {
    /// The name of the table that the call is about.
    pub fn name(&self, operation: Operation) -> Result<&str> {
        if !operation.has_field("ResourceArn") {
            return table_name(self.table_name.as_deref());
        }
        let arn = self.resource_arn()?;
        ensure!(
            self.stream_arn().is_none(),
            "tags of streams are not supported: nothing was changed; tag the stream's table instead"
        );
        let is_table = name_in_arn(arn).is_some_and(|name| !name.contains('/'));
        ensure!(is_table, "Invalid TableArn: Invalid ResourceArn provided as input {arn}");
        table_name(Some(arn))
    }

    pub fn resource_arn(&self) -> Result<&str> {
        required(self.resource_arn.as_deref(), "resourceArn")
    }

    /// The policy of a new table. Terraform sends an empty one for none.
    pub fn resource_policy(&self) -> Option<&str> {
        self.resource_policy.as_deref().filter(|text| !text.is_empty())
    }

    /// `ResourceArn`, if it is that of a stream.
    pub fn stream_arn(&self) -> Option<&str> {
        self.resource_arn.as_deref().filter(|arn| parse_arn(arn).is_ok())
    }

    /// Whether to switch expiry on, and its attribute.
    pub fn time_to_live(&self) -> Result<(bool, &str)> {
        let switch = required(self.time_to_live_specification.as_ref(), "timeToLiveSpecification")?;
        let path = "timeToLiveSpecification.attributeName";
        let attribute = required(switch.attribute_name.as_deref(), path)?;
        check_text(attribute, path, 1..=255)?;
        Ok((required(switch.enabled, "timeToLiveSpecification.enabled")?, attribute))
    }

    /// The view of the stream that the call switches on.
    pub fn view(&self) -> Result<Option<View>> {
        // DynamoDB also refuses an empty specification. Here it asks for nothing.
        let is_given = |switch: &&Switch| switch.enabled.is_some() || switch.stream_view_type.is_some();
        let Some(switch) = self.stream_specification.as_ref().filter(is_given) else { return Ok(None) };
        if !required(switch.enabled, "streamSpecification.streamEnabled")? {
            return Ok(None);
        }
        let path = "streamSpecification.streamViewType";
        let name = one_of(switch.stream_view_type.as_deref(), path, &VIEWS.map(|(_, name)| name))?;
        ensure!(name.is_some(), "{INVALID} If Stream is Enabled, StreamViewType must be specified");
        Ok(VIEWS.into_iter().find_map(|(view, view_name)| (name == Some(view_name)).then_some(view)))
    }

    /// Whether the call has anything that `UpdateTable` changes, apart from the regions.
    pub fn has_update(&self) -> bool {
        // Without `..`, so that the compiler asks for each new parameter.
        let Self {
            global_secondary_index_updates,
            billing_mode,
            provisioned_throughput,
            on_demand_throughput,
            warm_throughput,
            table_class,
            deletion_protection_enabled,
            sse_specification,
            stream_specification,
            // This only gives the types for a new index.
            attribute_definitions: _,
            // These name the table, or belong to other operations.
            table_name: _,
            resource_arn: _,
            index_name: _,
            global_table_name: _,
            key_schema: _,
            local_secondary_indexes: _,
            global_secondary_indexes: _,
            time_to_live_specification: _,
            tags: _,
            tag_keys: _,
            resource_policy: _,
            policy: _,
            expected_revision_id: _,
            confirm_remove_self_resource_access: _,
            exclusive_start_table_name: _,
            limit: _,
            return_cluster: _,
        } = self;
        !global_secondary_index_updates.as_deref().unwrap_or_default().is_empty()
            || billing_mode.is_some()
            || provisioned_throughput.is_some()
            || on_demand_throughput.is_some()
            || warm_throughput.is_some()
            || table_class.is_some()
            || deletion_protection_enabled.is_some()
            || sse_specification.is_some()
            || stream_specification.is_some()
    }

    /// Whether the call switches the stream off.
    pub fn ends_stream(&self) -> bool {
        self.stream_specification.as_ref().is_some_and(|switch| switch.enabled == Some(false))
    }

    /// The global indexes that the call creates or changes.
    pub fn global_indexes(&self) -> impl Iterator<Item = &IndexInput> {
        let defined = self.global_secondary_indexes.as_deref().unwrap_or_default();
        let updates = self.global_secondary_index_updates.as_deref().unwrap_or_default();
        let created_or_updated = updates.iter().flat_map(|update| update.create.iter().chain(&update.update));
        defined.iter().chain(created_or_updated)
    }

    /// The checks that only calls have to pass. Backups of earlier releases may hold definitions that fail them.
    pub fn check_call(&self) -> Result<()> {
        check_limits(self.on_demand_throughput.as_ref(), self.warm_throughput.as_ref())?;
        for index in self.local_secondary_indexes.as_deref().unwrap_or_default().iter().chain(self.global_indexes()) {
            check_limits(index.on_demand_throughput.as_ref(), index.warm_throughput.as_ref())?;
            let projected = index.projection.as_ref().and_then(|projection| projection.non_key_attributes.as_deref());
            if let Some(name) = duplicate(&Vec::from_iter(projected.into_iter().flatten().map(String::as_str))) {
                refuse!("{INVALID} Duplicate element in NonKeyAttributes: {name}");
            }
        }
        for key in self.tags.as_deref().unwrap_or_default().iter().filter_map(|tag| tag.key.as_deref()) {
            ensure!(
                !is_reserved_tag(key),
                "the tag {key:.128} begins with aws:, which only AWS may use: nothing was changed; give it another key"
            );
        }
        Ok(())
    }

    /// The same, and the checks that depend on the cluster.
    pub fn check_call_in(&self, declared: &Declarations) -> Result<()> {
        self.check_call()?;
        self.sse_specification.as_ref().map_or(Ok(()), |specification| specification.check(declared))
    }
}

/// Whether only AWS itself may set a tag with this key.
pub(crate) fn is_reserved_tag(key: &str) -> bool {
    key.get(..4).is_some_and(|prefix| prefix.eq_ignore_ascii_case("aws:"))
}

/// Refuses negative units. -1 removes a limit. 0 does too, because some tools send it for a number that they lack.
fn check_limits(on_demand: Option<&Throughput>, warm: Option<&Throughput>) -> Result<()> {
    for (name, throughput, least) in [("OnDemandThroughput", on_demand, -1), ("WarmThroughput", warm, 0)] {
        for units in throughput.iter().flat_map(|throughput| [throughput.read, throughput.write]).flatten() {
            ensure!(units >= least, "{INVALID} Requested units for {name} are outside of valid range: {units}");
        }
    }
    Ok(())
}
