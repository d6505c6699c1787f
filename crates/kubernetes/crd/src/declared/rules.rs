//! The validation rules of tables, access keys, roles and triggers. The nodes check the rest of a table, and its status
//! has their response.

use crate::rules::{Check, always, on_change};

/// The rules of `DynamoTable`, `DynamoAccessKey`, `DynamoRole` and `DynamoTrigger`.
pub const ALL: &[Check] = &[
    CLUSTER_IS_FIXED,
    TABLE_NAME,
    TABLE_NAME_IS_FIXED,
    KEY_SCHEMA,
    KEYS_ARE_DEFINED,
    KEYS_ARE_FIXED,
    TYPE_IS_FIXED,
    LOCAL_INDEXES_ARE_FIXED,
    INDEX_IS_FIXED,
    PROJECTION,
    TAG_OF_OTHERS,
    SECRET_NAME_IS_FIXED,
    TRIGGER_NAME,
    ROLE_NAME,
];

/// The former cluster would keep the table or the key.
pub const CLUSTER_IS_FIXED: Check = on_change(
    "cluster is fixed",
    ".cluster",
    "self.cluster == oldSelf.cluster && (has(self.clusterNamespace) ? self.clusterNamespace : '') == \
     (has(oldSelf.clusterNamespace) ? oldSelf.clusterNamespace : '')",
    "the cluster cannot change: create another resource",
);

/// DynamoDB's shortest name.
pub const TABLE_NAME: Check = always(
    "table name",
    "",
    "has(self.spec.tableName) || size(self.metadata.name) >= 3",
    "a table's name has at least 3 characters: choose a longer metadata.name, or set spec.tableName",
);

/// The API can't rename a table.
pub const TABLE_NAME_IS_FIXED: Check = on_change(
    "table name is fixed",
    ".spec.tableName",
    "(has(self.spec.tableName) ? self.spec.tableName : self.metadata.name) == \
     (has(oldSelf.spec.tableName) ? oldSelf.spec.tableName : self.metadata.name)",
    "a table cannot be renamed: set tableName back, or create another DynamoTable and copy the items",
);

/// As in CreateTable. The keys cannot be corrected later.
pub const KEY_SCHEMA: Check = always(
    "key schema",
    ".keySchema",
    "self.keySchema[0].keyType == 'HASH' && (size(self.keySchema) == 1 || (self.keySchema[1].keyType == 'RANGE' && \
     self.keySchema[1].attributeName != self.keySchema[0].attributeName))",
    "a table has one partition key and at most one sort key: list the HASH key first, and then another attribute as \
     the RANGE key",
);

/// As in CreateTable.
pub const KEYS_ARE_DEFINED: Check = always(
    "keys are defined",
    ".attributeDefinitions",
    "self.keySchema.all(k, self.attributeDefinitions.exists(a, a.attributeName == k.attributeName)) && \
     (!has(self.localSecondaryIndexes) || self.localSecondaryIndexes.all(i, i.keySchema.all(k, \
     self.attributeDefinitions.exists(a, a.attributeName == k.attributeName)))) && \
     (!has(self.globalSecondaryIndexes) || self.globalSecondaryIndexes.all(i, i.keySchema.all(k, \
     self.attributeDefinitions.exists(a, a.attributeName == k.attributeName))))",
    "a key of the table or of an index has no type: list its attribute in attributeDefinitions",
);

/// Items are stored by their keys.
pub const KEYS_ARE_FIXED: Check = on_change(
    "keys are fixed",
    ".keySchema",
    "self.keySchema == oldSelf.keySchema",
    "the keys of a table cannot change: set keySchema back, and add a global index or create another table",
);

/// Keys are stored by their types.
pub const TYPE_IS_FIXED: Check = on_change(
    "type is fixed",
    ".attributeType",
    "self.attributeType == oldSelf.attributeType",
    "the type of a key cannot change: set attributeType back, or first remove the attribute with its global indexes",
);

/// As in DynamoDB.
pub const LOCAL_INDEXES_ARE_FIXED: Check = on_change(
    "local indexes are fixed",
    ".localSecondaryIndexes",
    "(has(self.localSecondaryIndexes) ? size(self.localSecondaryIndexes) : 0) == \
     (has(oldSelf.localSecondaryIndexes) ? size(oldSelf.localSecondaryIndexes) : 0) && \
     (!has(self.localSecondaryIndexes) || self.localSecondaryIndexes.all(i, \
     oldSelf.localSecondaryIndexes.exists(o, o.indexName == i.indexName)))",
    "local indexes are created with their table: set localSecondaryIndexes back, and add a global index instead",
);

/// The operator would have to delete the index while applications query it.
pub const INDEX_IS_FIXED: Check = on_change(
    "index is fixed",
    "",
    "self == oldSelf",
    "the keys and the projection of an index cannot change: add an index with another name, and remove this one \
     when no application uses it",
);

/// As in CreateTable.
pub const PROJECTION: Check = always(
    "projection",
    ".nonKeyAttributes",
    "has(self.nonKeyAttributes) == (self.projectionType == 'INCLUDE')",
    "nonKeyAttributes and projectionType INCLUDE belong together: set both or neither",
);

/// The operator's own tag.
pub const TAG_OF_OTHERS: Check = always(
    "tag of others",
    ".key",
    "!self.key.startsWith('dynamo-k8s.io/')",
    "tags that begin with dynamo-k8s.io/ are reserved for the operator: choose another key",
);

/// The former Secret would keep a valid key.
pub const SECRET_NAME_IS_FIXED: Check = on_change(
    "secret name is fixed",
    ".spec.secretName",
    "(has(self.spec.secretName) ? self.spec.secretName : self.metadata.name) == \
     (has(oldSelf.spec.secretName) ? oldSelf.spec.secretName : self.metadata.name)",
    "the Secret of a key cannot change: set secretName back, or create another DynamoAccessKey",
);

/// The name of its Deployment is the value of a label.
pub const TRIGGER_NAME: Check = always(
    "trigger name",
    "",
    "size(self.metadata.name) <= 55",
    "a trigger's name has at most 55 characters: choose a shorter metadata.name",
);

/// As in IAM.
pub const ROLE_NAME: Check = always(
    "role name",
    "",
    "size(self.metadata.name) <= 64",
    "a role's name has at most 64 characters: choose a shorter metadata.name",
);
