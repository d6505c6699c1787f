//! The fields of all requests. The suite `sdk` compares them with the model of AWS's newest SDK.
//!
//! A lookup goes through a list from its beginning, so the most common fields come first.

use super::{
    Field,
    Rule::{Harmless, Map, Obeyed, Object, Refused},
};
use crate::Operation;

// Why a field is harmless.
const BOUGHT_CAPACITY: &str = "it buys capacity at AWS, and is a limit here only if the cluster says so";
const ALWAYS_WARM: &str = "each table can use the whole cluster from its start";
const ONE_CLASS: &str = "it only chooses between two of AWS's prices";
const ALL_INDEXES: &str = "each replica has all indexes";
const ONE_PAGE: &str = "the answer has only one page";
const EMPTY_LIST: &str = "the answer is always empty";

// What to do about a field that is refused.
const NO_VECTORS: &str = "leave the vector indexes out";
const ONE_ACCOUNT: &str = "leave it out, and add regions with ReplicaUpdates";
const NO_WITNESSES: &str = "leave the witnesses out";
const SHARED_THROUGHPUT: &str = "set the throughput of the table or the index, which applies in each region";
const NO_OWNER: &str = "the archiver does not check who owns a bucket, so check that yourself and leave it out";
const NO_FILTER: &str = "export the whole table, or use Scan";

pub(super) fn of(operation: Operation) -> &'static [Field] {
    use Operation::*;
    match operation {
        GetItem => &[
            ("TableName", Obeyed),
            ("Key", Obeyed),
            ("ConsistentRead", Obeyed),
            ("ProjectionExpression", Obeyed),
            ("ExpressionAttributeNames", Obeyed),
            ("ReturnConsumedCapacity", Obeyed),
            ("AttributesToGet", Obeyed),
        ],
        PutItem => &[
            ("TableName", Obeyed),
            ("Item", Obeyed),
            ("ConditionExpression", Obeyed),
            ("ExpressionAttributeNames", Obeyed),
            ("ExpressionAttributeValues", Obeyed),
            ("ReturnValues", Obeyed),
            ("ReturnConsumedCapacity", Obeyed),
            ("ReturnItemCollectionMetrics", Obeyed),
            ("ReturnValuesOnConditionCheckFailure", Obeyed),
            ("Expected", Map(EXPECTED)),
            ("ConditionalOperator", Obeyed),
        ],
        UpdateItem => &[
            ("TableName", Obeyed),
            ("Key", Obeyed),
            ("UpdateExpression", Obeyed),
            ("ConditionExpression", Obeyed),
            ("ExpressionAttributeNames", Obeyed),
            ("ExpressionAttributeValues", Obeyed),
            ("ReturnValues", Obeyed),
            ("ReturnConsumedCapacity", Obeyed),
            ("ReturnItemCollectionMetrics", Obeyed),
            ("ReturnValuesOnConditionCheckFailure", Obeyed),
            ("Expected", Map(EXPECTED)),
            ("ConditionalOperator", Obeyed),
            ("AttributeUpdates", Map(ATTRIBUTE_UPDATE)),
        ],
        DeleteItem => &[
            ("TableName", Obeyed),
            ("Key", Obeyed),
            ("ConditionExpression", Obeyed),
            ("ExpressionAttributeNames", Obeyed),
            ("ExpressionAttributeValues", Obeyed),
            ("ReturnValues", Obeyed),
            ("ReturnConsumedCapacity", Obeyed),
            ("ReturnItemCollectionMetrics", Obeyed),
            ("ReturnValuesOnConditionCheckFailure", Obeyed),
            ("Expected", Map(EXPECTED)),
            ("ConditionalOperator", Obeyed),
        ],
        Query => &[
            ("TableName", Obeyed),
            ("IndexName", Obeyed),
            ("KeyConditionExpression", Obeyed),
            ("ScanIndexForward", Obeyed),
            ("FilterExpression", Obeyed),
            ("ProjectionExpression", Obeyed),
            ("ExpressionAttributeNames", Obeyed),
            ("ExpressionAttributeValues", Obeyed),
            ("Select", Obeyed),
            ("Limit", Obeyed),
            ("ConsistentRead", Obeyed),
            ("ExclusiveStartKey", Obeyed),
            ("ReturnConsumedCapacity", Obeyed),
            ("AttributesToGet", Obeyed),
            ("ConditionalOperator", Obeyed),
            ("KeyConditions", Map(CONDITION)),
            ("QueryFilter", Map(CONDITION)),
        ],
        Scan => &[
            ("TableName", Obeyed),
            ("IndexName", Obeyed),
            ("Segment", Obeyed),
            ("TotalSegments", Obeyed),
            ("FilterExpression", Obeyed),
            ("ProjectionExpression", Obeyed),
            ("ExpressionAttributeNames", Obeyed),
            ("ExpressionAttributeValues", Obeyed),
            ("Select", Obeyed),
            ("Limit", Obeyed),
            ("ConsistentRead", Obeyed),
            ("ExclusiveStartKey", Obeyed),
            ("ReturnConsumedCapacity", Obeyed),
            ("AttributesToGet", Obeyed),
            ("ConditionalOperator", Obeyed),
            ("ScanFilter", Map(CONDITION)),
        ],
        BatchGetItem => &[("RequestItems", Map(BATCH_GET)), ("ReturnConsumedCapacity", Obeyed)],
        BatchWriteItem => &[
            ("RequestItems", Map(BATCH_WRITE)),
            ("ReturnConsumedCapacity", Obeyed),
            ("ReturnItemCollectionMetrics", Obeyed),
            ("AllowIndexKeyViolations", Obeyed),
        ],
        TransactGetItems => &[("TransactItems", Object(TRANSACT_READ)), ("ReturnConsumedCapacity", Obeyed)],
        TransactWriteItems => &[
            ("TransactItems", Object(TRANSACT_WRITE)),
            ("ClientRequestToken", Obeyed),
            ("ReturnConsumedCapacity", Obeyed),
            ("ReturnItemCollectionMetrics", Obeyed),
        ],
        ExecuteStatement => &[
            ("Statement", Obeyed),
            ("Parameters", Obeyed),
            ("ConsistentRead", Obeyed),
            ("Limit", Obeyed),
            ("NextToken", Obeyed),
            ("ReturnConsumedCapacity", Obeyed),
            ("ReturnValuesOnConditionCheckFailure", Obeyed),
        ],
        BatchExecuteStatement => &[("Statements", Object(BATCH_STATEMENT)), ("ReturnConsumedCapacity", Obeyed)],
        ExecuteTransaction => &[
            ("TransactStatements", Object(TRANSACT_STATEMENT)),
            ("ClientRequestToken", Obeyed),
            ("ReturnConsumedCapacity", Obeyed),
        ],
        CreateTable => &[
            ("TableName", Obeyed),
            ("AttributeDefinitions", Object(ATTRIBUTE)),
            ("KeySchema", Object(KEY)),
            ("LocalSecondaryIndexes", Object(LOCAL_INDEX)),
            ("GlobalSecondaryIndexes", Object(GLOBAL_INDEX)),
            ("BillingMode", Obeyed),
            ("ProvisionedThroughput", Object(PROVISIONED)),
            ("OnDemandThroughput", Object(ON_DEMAND)),
            ("WarmThroughput", Object(WARM)),
            ("TableClass", Harmless(ONE_CLASS)),
            ("StreamSpecification", Object(STREAM)),
            ("SSESpecification", Object(ENCRYPTION)),
            ("DeletionProtectionEnabled", Obeyed),
            ("Tags", Object(TAG)),
            ("ResourcePolicy", Obeyed),
            ("VectorIndexes", Refused(NO_VECTORS)),
            ("GlobalTableSourceArn", Refused(ONE_ACCOUNT)),
            ("GlobalTableSettingsReplicationMode", Refused(ONE_ACCOUNT)),
        ],
        UpdateTable => &[
            ("TableName", Obeyed),
            ("AttributeDefinitions", Object(ATTRIBUTE)),
            ("GlobalSecondaryIndexUpdates", Object(INDEX_UPDATE)),
            ("BillingMode", Obeyed),
            ("ProvisionedThroughput", Object(PROVISIONED)),
            ("OnDemandThroughput", Object(ON_DEMAND)),
            ("WarmThroughput", Object(WARM)),
            ("TableClass", Harmless(ONE_CLASS)),
            ("StreamSpecification", Object(STREAM)),
            ("SSESpecification", Object(ENCRYPTION)),
            ("DeletionProtectionEnabled", Obeyed),
            ("ReplicaUpdates", Object(REPLICA_UPDATE)),
            ("MultiRegionConsistency", Obeyed),
            ("DisassociationProtectionEnabled", Obeyed),
            ("GlobalTableWitnessUpdates", Refused(NO_WITNESSES)),
            ("VectorIndexUpdates", Refused(NO_VECTORS)),
            ("GlobalTableSettingsReplicationMode", Refused(ONE_ACCOUNT)),
        ],
        DescribeTable => &[("TableName", Obeyed), ("ReturnCluster", Obeyed)],
        DeleteTable
        | DescribeTimeToLive
        | DescribeContinuousBackups
        | DescribeKinesisStreamingDestination
        | DescribeTableReplicaAutoScaling => &[("TableName", Obeyed)],
        ListTables => &[("ExclusiveStartTableName", Obeyed), ("Limit", Obeyed)],
        UpdateTimeToLive => &[("TableName", Obeyed), ("TimeToLiveSpecification", Object(TIME_TO_LIVE))],
        TagResource => &[("ResourceArn", Obeyed), ("Tags", Object(TAG))],
        UntagResource => &[("ResourceArn", Obeyed), ("TagKeys", Obeyed)],
        ListTagsOfResource => &[("ResourceArn", Obeyed), ("NextToken", Harmless(ONE_PAGE))],
        DescribeLimits | DescribeEndpoints => &[],
        DescribeContributorInsights => &[("TableName", Obeyed), ("IndexName", Obeyed)],
        ListContributorInsights => {
            &[("TableName", Obeyed), ("NextToken", Harmless(EMPTY_LIST)), ("MaxResults", Harmless(EMPTY_LIST))]
        }
        GetResourcePolicy => &[("ResourceArn", Obeyed)],
        PutResourcePolicy => &[
            ("ResourceArn", Obeyed),
            ("Policy", Obeyed),
            ("ExpectedRevisionId", Obeyed),
            ("ConfirmRemoveSelfResourceAccess", Obeyed),
        ],
        DeleteResourcePolicy => &[("ResourceArn", Obeyed), ("ExpectedRevisionId", Obeyed)],
        ListGlobalTables => &[
            ("ExclusiveStartGlobalTableName", Harmless(EMPTY_LIST)),
            ("Limit", Harmless(EMPTY_LIST)),
            ("RegionName", Harmless(EMPTY_LIST)),
        ],
        DescribeGlobalTable | DescribeGlobalTableSettings => &[("GlobalTableName", Obeyed)],
        UpdateContinuousBackups => &[("TableName", Obeyed), ("PointInTimeRecoverySpecification", Object(RECOVERY))],
        RestoreTableToPointInTime => &[
            ("SourceTableName", Obeyed),
            ("SourceTableArn", Obeyed),
            ("TargetTableName", Obeyed),
            ("UseLatestRestorableTime", Obeyed),
            ("RestoreDateTime", Obeyed),
            ("BillingModeOverride", Obeyed),
            ("ProvisionedThroughputOverride", Object(PROVISIONED)),
            ("OnDemandThroughputOverride", Object(ON_DEMAND)),
            ("GlobalSecondaryIndexOverride", Object(GLOBAL_INDEX)),
            ("LocalSecondaryIndexOverride", Object(LOCAL_INDEX)),
            ("SSESpecificationOverride", Object(ENCRYPTION)),
            ("VectorIndexOverride", Refused(NO_VECTORS)),
        ],
        RestoreTableFromBackup => &[
            ("BackupArn", Obeyed),
            ("TargetTableName", Obeyed),
            ("BillingModeOverride", Obeyed),
            ("ProvisionedThroughputOverride", Object(PROVISIONED)),
            ("OnDemandThroughputOverride", Object(ON_DEMAND)),
            ("GlobalSecondaryIndexOverride", Object(GLOBAL_INDEX)),
            ("LocalSecondaryIndexOverride", Object(LOCAL_INDEX)),
            ("SSESpecificationOverride", Object(ENCRYPTION)),
            ("VectorIndexOverride", Refused(NO_VECTORS)),
        ],
        CreateBackup => &[("TableName", Obeyed), ("BackupName", Obeyed)],
        DescribeBackup | DeleteBackup => &[("BackupArn", Obeyed)],
        ListBackups => &[
            ("TableName", Obeyed),
            ("BackupType", Obeyed),
            ("TimeRangeLowerBound", Obeyed),
            ("TimeRangeUpperBound", Obeyed),
            ("ExclusiveStartBackupArn", Obeyed),
            ("Limit", Obeyed),
        ],
        ExportTableToPointInTime => &[
            ("TableArn", Obeyed),
            ("ClientToken", Obeyed),
            ("ExportTime", Obeyed),
            ("ExportFormat", Obeyed),
            ("ExportType", Obeyed),
            ("IncrementalExportSpecification", Object(INCREMENTAL_EXPORT)),
            ("S3Bucket", Obeyed),
            ("S3Prefix", Obeyed),
            ("S3SseAlgorithm", Obeyed),
            ("S3SseKmsKeyId", Obeyed),
            ("S3BucketOwner", Refused(NO_OWNER)),
            ("FilterSpecification", Refused(NO_FILTER)),
        ],
        DescribeExport => &[("ExportArn", Obeyed)],
        ListExports => &[("TableArn", Obeyed), ("MaxResults", Obeyed), ("NextToken", Obeyed)],
        ImportTable => &[
            ("ClientToken", Obeyed),
            ("S3BucketSource", Object(IMPORT_SOURCE)),
            ("InputFormat", Obeyed),
            ("InputFormatOptions", Object(IMPORT_OPTIONS)),
            ("InputCompressionType", Obeyed),
            ("TableCreationParameters", Object(IMPORTED_TABLE)),
        ],
        DescribeImport => &[("ImportArn", Obeyed)],
        ListImports => &[("TableArn", Obeyed), ("PageSize", Obeyed), ("NextToken", Obeyed)],
        ListStreams => &[("TableName", Obeyed), ("ExclusiveStartStreamArn", Obeyed), ("Limit", Obeyed)],
        DescribeStream => &[
            ("StreamArn", Obeyed),
            ("ExclusiveStartShardId", Obeyed),
            ("ShardFilter", Object(SHARD_FILTER)),
            ("Limit", Obeyed),
            ("ReturnWatermark", Obeyed),
        ],
        GetShardIterator => &[
            ("StreamArn", Obeyed),
            ("ShardId", Obeyed),
            ("ShardIteratorType", Obeyed),
            ("SequenceNumber", Obeyed),
            ("Timestamp", Obeyed),
        ],
        GetRecords => &[("ShardIterator", Obeyed), ("Limit", Obeyed)],
    }
}

// Items
const EXPECTED: &[Field] =
    &[("Value", Obeyed), ("Exists", Obeyed), ("ComparisonOperator", Obeyed), ("AttributeValueList", Obeyed)];
const CONDITION: &[Field] = &[("ComparisonOperator", Obeyed), ("AttributeValueList", Obeyed)];
const ATTRIBUTE_UPDATE: &[Field] = &[("Action", Obeyed), ("Value", Obeyed)];
const BATCH_GET: &[Field] = &[
    ("Keys", Obeyed),
    ("ConsistentRead", Obeyed),
    ("ProjectionExpression", Obeyed),
    ("ExpressionAttributeNames", Obeyed),
    ("AttributesToGet", Obeyed),
];
const BATCH_WRITE: &[Field] =
    &[("PutRequest", Object(&[("Item", Obeyed)])), ("DeleteRequest", Object(&[("Key", Obeyed)]))];
const TRANSACT_READ: &[Field] = &[("Get", Object(TRANSACT_GET))];
const TRANSACT_GET: &[Field] =
    &[("TableName", Obeyed), ("Key", Obeyed), ("ProjectionExpression", Obeyed), ("ExpressionAttributeNames", Obeyed)];
const TRANSACT_WRITE: &[Field] = &[
    ("Put", Object(TRANSACT_PUT)),
    ("Update", Object(TRANSACT_UPDATE)),
    ("Delete", Object(TRANSACT_KEY)),
    ("ConditionCheck", Object(TRANSACT_KEY)),
];
const TRANSACT_PUT: &[Field] = &[
    ("TableName", Obeyed),
    ("Item", Obeyed),
    ("ConditionExpression", Obeyed),
    ("ExpressionAttributeNames", Obeyed),
    ("ExpressionAttributeValues", Obeyed),
    ("ReturnValuesOnConditionCheckFailure", Obeyed),
];
const TRANSACT_UPDATE: &[Field] = &[
    ("TableName", Obeyed),
    ("Key", Obeyed),
    ("UpdateExpression", Obeyed),
    ("ConditionExpression", Obeyed),
    ("ExpressionAttributeNames", Obeyed),
    ("ExpressionAttributeValues", Obeyed),
    ("ReturnValuesOnConditionCheckFailure", Obeyed),
];
const TRANSACT_KEY: &[Field] = &[
    ("TableName", Obeyed),
    ("Key", Obeyed),
    ("ConditionExpression", Obeyed),
    ("ExpressionAttributeNames", Obeyed),
    ("ExpressionAttributeValues", Obeyed),
    ("ReturnValuesOnConditionCheckFailure", Obeyed),
];
const BATCH_STATEMENT: &[Field] = &[
    ("Statement", Obeyed),
    ("Parameters", Obeyed),
    ("ConsistentRead", Obeyed),
    ("ReturnValuesOnConditionCheckFailure", Obeyed),
];
const TRANSACT_STATEMENT: &[Field] =
    &[("Statement", Obeyed), ("Parameters", Obeyed), ("ReturnValuesOnConditionCheckFailure", Obeyed)];

// Tables
const ATTRIBUTE: &[Field] = &[("AttributeName", Obeyed), ("AttributeType", Obeyed)];
const KEY: &[Field] = &[("AttributeName", Obeyed), ("KeyType", Obeyed)];
const PROJECTION: &[Field] = &[("ProjectionType", Obeyed), ("NonKeyAttributes", Obeyed)];
const LOCAL_INDEX: &[Field] = &[("IndexName", Obeyed), ("KeySchema", Object(KEY)), ("Projection", Object(PROJECTION))];
const GLOBAL_INDEX: &[Field] = &[
    ("IndexName", Obeyed),
    ("KeySchema", Object(KEY)),
    ("Projection", Object(PROJECTION)),
    ("ProvisionedThroughput", Object(PROVISIONED)),
    ("OnDemandThroughput", Object(ON_DEMAND)),
    ("WarmThroughput", Object(WARM)),
];
const INDEX_UPDATE: &[Field] = &[
    ("Create", Object(GLOBAL_INDEX)),
    ("Update", Object(INDEX_THROUGHPUT)),
    ("Delete", Object(&[("IndexName", Obeyed)])),
];
const INDEX_THROUGHPUT: &[Field] = &[
    ("IndexName", Obeyed),
    ("ProvisionedThroughput", Object(PROVISIONED)),
    ("OnDemandThroughput", Object(ON_DEMAND)),
    ("WarmThroughput", Object(WARM)),
];
const PROVISIONED: &[Field] =
    &[("ReadCapacityUnits", Harmless(BOUGHT_CAPACITY)), ("WriteCapacityUnits", Harmless(BOUGHT_CAPACITY))];
const ON_DEMAND: &[Field] = &[("MaxReadRequestUnits", Obeyed), ("MaxWriteRequestUnits", Obeyed)];
const WARM: &[Field] = &[("ReadUnitsPerSecond", Harmless(ALWAYS_WARM)), ("WriteUnitsPerSecond", Harmless(ALWAYS_WARM))];
const STREAM: &[Field] = &[("StreamEnabled", Obeyed), ("StreamViewType", Obeyed)];
const ENCRYPTION: &[Field] = &[("Enabled", Obeyed), ("SSEType", Obeyed), ("KMSMasterKeyId", Obeyed)];
const TIME_TO_LIVE: &[Field] = &[("Enabled", Obeyed), ("AttributeName", Obeyed)];
const TAG: &[Field] = &[("Key", Obeyed), ("Value", Obeyed)];

// Regions
const REPLICA_UPDATE: &[Field] = &[
    ("Create", Object(REPLICA)),
    ("Update", Object(REPLICA)),
    ("Delete", Object(&[("RegionName", Obeyed)])),
    ("Disassociate", Object(DISASSOCIATION)),
];
const REPLICA: &[Field] = &[
    ("RegionName", Obeyed),
    ("KMSMasterKeyId", Obeyed),
    ("TableClassOverride", Harmless(ONE_CLASS)),
    ("GlobalSecondaryIndexes", Object(REPLICA_INDEX)),
    ("ProvisionedThroughputOverride", Refused(SHARED_THROUGHPUT)),
    ("OnDemandThroughputOverride", Refused(SHARED_THROUGHPUT)),
];
const REPLICA_INDEX: &[Field] = &[
    ("IndexName", Harmless(ALL_INDEXES)),
    ("ProvisionedThroughputOverride", Refused(SHARED_THROUGHPUT)),
    ("OnDemandThroughputOverride", Refused(SHARED_THROUGHPUT)),
];
const DISASSOCIATION: &[Field] = &[("RegionName", Obeyed), ("DisassociationMode", Obeyed)];

// Recovery, exports, imports and streams
const RECOVERY: &[Field] = &[("PointInTimeRecoveryEnabled", Obeyed), ("RecoveryPeriodInDays", Obeyed)];
const INCREMENTAL_EXPORT: &[Field] =
    &[("ExportFromTime", Obeyed), ("ExportToTime", Obeyed), ("ExportViewType", Obeyed)];
const IMPORT_SOURCE: &[Field] = &[("S3Bucket", Obeyed), ("S3KeyPrefix", Obeyed), ("S3BucketOwner", Refused(NO_OWNER))];
const IMPORT_OPTIONS: &[Field] = &[("Csv", Object(&[("Delimiter", Obeyed), ("HeaderList", Obeyed)]))];
const IMPORTED_TABLE: &[Field] = &[
    ("TableName", Obeyed),
    ("AttributeDefinitions", Object(ATTRIBUTE)),
    ("KeySchema", Object(KEY)),
    ("GlobalSecondaryIndexes", Object(GLOBAL_INDEX)),
    ("BillingMode", Obeyed),
    ("ProvisionedThroughput", Object(PROVISIONED)),
    ("OnDemandThroughput", Object(ON_DEMAND)),
    ("SSESpecification", Object(ENCRYPTION)),
    ("VectorIndexes", Refused(NO_VECTORS)),
];
const SHARD_FILTER: &[Field] = &[("Type", Obeyed), ("ShardId", Obeyed)];
