//! The operations that list, describe, change, restore and delete tables.
//!
//! `CreateTable` has no type. Its parameters come from a user's file or from another server's description, and pass
//! through as JSON.

use serde::{Deserialize, Serialize, de::IgnoredAny};

use super::{
    AttributeDefinition, KeySchemaElement, OnDemandThroughput, Projection, ProvisionedThroughput, StreamSpecification,
    TableDescription, description::with_json,
};
use crate::definition::{Index, KeyAttribute, Throughput};

/// The limit that stands for none.
const UNLIMITED: i64 = -1;

#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct ListTables {
    pub exclusive_start_table_name: Option<String>,
}

request!(ListTables -> ListTablesResponse);

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct ListTablesResponse {
    pub table_names: Vec<String>,
    pub last_evaluated_table_name: Option<String>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct DescribeTable {
    table_name: String,
    return_cluster: Option<bool>,
}

request!(DescribeTable -> DescribeTableResponse);

impl DescribeTable {
    pub fn new(table: &str) -> Self {
        Self { table_name: table.to_owned(), return_cluster: None }
    }

    /// Also asks for [`TableDescription::cluster`]. The parameter is ours, so do not send it to AWS.
    pub fn with_cluster(table: &str) -> Self {
        Self { return_cluster: Some(true), ..Self::new(table) }
    }
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct DescribeTableResponse {
    #[serde(deserialize_with = "with_json")]
    pub table: TableDescription,
}

/// The response of an operation that changes a table.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct ChangedTable {
    #[serde(deserialize_with = "with_json")]
    pub table_description: TableDescription,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct DeleteTable {
    pub table_name: String,
}

request!(DeleteTable -> IgnoredAny);

#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct RestoreTableToPointInTime {
    pub source_table_name: String,
    pub target_table_name: String,
    pub restore_date_time: Option<f64>,
    pub use_latest_restorable_time: Option<bool>,
}

request!(RestoreTableToPointInTime -> ChangedTable);

/// One change of a table. AWS refuses most combinations, so each constructor makes one kind.
#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct UpdateTable {
    table_name: String,
    attribute_definitions: Option<Vec<AttributeDefinition>>,
    billing_mode: Option<&'static str>,
    #[serde(flatten)]
    throughput: Option<ThroughputUpdate>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    global_secondary_index_updates: Vec<IndexUpdate>,
    stream_specification: Option<StreamSpecification>,
    deletion_protection_enabled: Option<bool>,
    table_class: Option<String>,
    replica_updates: Option<[ReplicaUpdate; 1]>,
}

request!(UpdateTable -> ChangedTable);

#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "PascalCase")]
struct ThroughputUpdate {
    provisioned_throughput: Option<ProvisionedThroughput>,
    on_demand_throughput: Option<OnDemandThroughput>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all_fields = "PascalCase")]
enum IndexUpdate {
    Create {
        index_name: String,
        key_schema: Vec<KeySchemaElement>,
        projection: Projection,
        #[serde(flatten)]
        throughput: ThroughputUpdate,
    },
    Update {
        index_name: String,
        #[serde(flatten)]
        throughput: ThroughputUpdate,
    },
    Delete {
        index_name: String,
    },
}

#[derive(Debug, Serialize)]
#[serde(rename_all_fields = "PascalCase")]
enum ReplicaUpdate {
    Create { region_name: String },
    Delete { region_name: String },
}

impl ThroughputUpdate {
    /// `no_limit` is what a missing limit is sent as. A change has to remove the old limit, and a new index has none.
    fn new(throughput: Throughput, no_limit: Option<i64>) -> Self {
        match throughput {
            Throughput::Provisioned { read, write } => {
                let units = ProvisionedThroughput { read_capacity_units: read, write_capacity_units: write };
                Self { provisioned_throughput: Some(units), on_demand_throughput: None }
            }
            Throughput::OnDemand { read: None, write: None } if no_limit.is_none() => Self::default(),
            Throughput::OnDemand { read, write } => {
                let limit = |units: Option<u64>| units.map(|units| units.try_into().unwrap_or(i64::MAX)).or(no_limit);
                let limits =
                    OnDemandThroughput { max_read_request_units: limit(read), max_write_request_units: limit(write) };
                Self { provisioned_throughput: None, on_demand_throughput: Some(limits) }
            }
        }
    }
}

impl UpdateTable {
    fn of(table: &str) -> Self {
        Self { table_name: table.to_owned(), ..Self::default() }
    }

    /// Adds a global index. It has to be [billed like](Throughput::billed_like) its table.
    pub fn create_index(table: &str, index: &Index) -> Self {
        let attribute = |key: &KeyAttribute| AttributeDefinition {
            attribute_name: key.name.clone(),
            attribute_type: key.attribute_type.clone(),
        };
        let element =
            |key: &KeyAttribute| KeySchemaElement { attribute_name: key.name.clone(), key_type: key.key_type.clone() };
        let create = IndexUpdate::Create {
            index_name: index.name.clone(),
            key_schema: index.key.0.iter().map(element).collect(),
            projection: index.projection.clone(),
            throughput: ThroughputUpdate::new(index.throughput, None),
        };
        Self {
            attribute_definitions: Some(index.key.0.iter().map(attribute).collect()),
            global_secondary_index_updates: vec![create],
            ..Self::of(table)
        }
    }

    pub fn delete_index(table: &str, index: &str) -> Self {
        let delete = IndexUpdate::Delete { index_name: index.to_owned() };
        Self { global_secondary_index_updates: vec![delete], ..Self::of(table) }
    }

    /// Sets the billing mode, and the throughput of the table.
    pub fn set_throughput(table: &str, throughput: Throughput) -> Self {
        Self {
            billing_mode: Some(if throughput.is_provisioned() { "PROVISIONED" } else { "PAY_PER_REQUEST" }),
            throughput: Some(ThroughputUpdate::new(throughput, Some(UNLIMITED))),
            ..Self::of(table)
        }
    }

    /// Also sets the throughput of a global index. A table and its indexes change their billing mode in one call.
    pub fn add_index_throughput(&mut self, index: &str, throughput: Throughput) {
        let throughput = ThroughputUpdate::new(throughput, Some(UNLIMITED));
        self.global_secondary_index_updates.push(IndexUpdate::Update { index_name: index.to_owned(), throughput });
    }

    /// Switches a stream with this view type on, or the present one off.
    pub fn set_stream(table: &str, view: Option<&str>) -> Self {
        let stream = StreamSpecification { stream_enabled: view.is_some(), stream_view_type: view.map(str::to_owned) };
        Self { stream_specification: Some(stream), ..Self::of(table) }
    }

    pub fn set_deletion_protection(table: &str, is_on: bool) -> Self {
        Self { deletion_protection_enabled: Some(is_on), ..Self::of(table) }
    }

    pub fn set_class(table: &str, class: &str) -> Self {
        Self { table_class: Some(class.to_owned()), ..Self::of(table) }
    }

    pub fn create_replica(table: &str, region: &str) -> Self {
        Self { replica_updates: Some([ReplicaUpdate::Create { region_name: region.to_owned() }]), ..Self::of(table) }
    }

    pub fn delete_replica(table: &str, region: &str) -> Self {
        Self { replica_updates: Some([ReplicaUpdate::Delete { region_name: region.to_owned() }]), ..Self::of(table) }
    }
}
