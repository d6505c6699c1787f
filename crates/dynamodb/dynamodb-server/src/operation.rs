//! The operations that the API has, and how much memory a call of each may need.

use dynamo_policy::Action;

use crate::error::{ApiError, ErrorKind, Result};

const MIB: usize = 1 << 20;

macro_rules! operations {
    ($($name:ident)*) => {
        /// An operation of the API.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum Operation {
            $(#[doc = concat!("`", stringify!($name), "`.")] $name,)*
        }

        impl Operation {
            /// All operations.
            pub const ALL: &[Operation] = &[$(Operation::$name),*];

            /// The name in DynamoDB's API.
            pub fn name(self) -> &'static str {
                match self {
                    $(Operation::$name => stringify!($name),)*
                }
            }
        }
    };
}

// The order counts: `is_of_recovery` and `recovery::run` test ranges of these.
operations! {
    GetItem PutItem UpdateItem DeleteItem Query Scan BatchGetItem BatchWriteItem TransactGetItems TransactWriteItems
    ExecuteStatement BatchExecuteStatement ExecuteTransaction
    CreateTable DescribeTable UpdateTable DeleteTable ListTables
    UpdateTimeToLive DescribeTimeToLive TagResource UntagResource ListTagsOfResource
    GetResourcePolicy PutResourcePolicy DeleteResourcePolicy
    DescribeLimits DescribeEndpoints
    DescribeContributorInsights ListContributorInsights DescribeKinesisStreamingDestination
    ListGlobalTables DescribeGlobalTable DescribeGlobalTableSettings
    DescribeTableReplicaAutoScaling
    DescribeContinuousBackups UpdateContinuousBackups RestoreTableToPointInTime
    CreateBackup DescribeBackup ListBackups DeleteBackup RestoreTableFromBackup
    ExportTableToPointInTime DescribeExport ListExports ImportTable DescribeImport ListImports
    ListStreams DescribeStream GetShardIterator GetRecords
}

impl Operation {
    /// Reads the header `X-Amz-Target`.
    ///
    /// # Errors
    /// `UnknownOperationException`.
    pub fn from_target(target: &str) -> Result<Operation, ApiError> {
        let (service, name) = target.split_once("_20120810.").unwrap_or(("", target));
        let is_target = |operation: &Operation| operation.name() == name && operation.service() == service;
        Self::ALL.iter().copied().find(is_target).ok_or_else(|| {
            let message = format!(
                "the operation \"{name}\" is not supported: nothing was read or written; see \
                 docs/using/DIFFERENCES.md"
            );
            ApiError::new(ErrorKind::UnknownOperation, message)
        })
    }

    /// The action of the same name. Transactions and statements have none, because each of their items has its own.
    pub(crate) fn action(self) -> Action {
        let is_own = |action: &&Action| action.name().strip_prefix("dynamodb:") == Some(self.name());
        *Action::ALL.iter().find(is_own).expect("the call is not about items")
    }

    /// Whether it belongs to DynamoDB Streams. All of these only read.
    pub fn is_of_streams(self) -> bool {
        matches!(self, Self::ListStreams | Self::DescribeStream | Self::GetShardIterator | Self::GetRecords)
    }

    pub(crate) fn is_of_recovery(self) -> bool {
        (Self::DescribeContinuousBackups..=Self::ListImports).contains(&self)
    }

    /// The first word of its `X-Amz-Target`.
    pub fn service(self) -> &'static str {
        if self.is_of_streams() { "DynamoDBStreams" } else { "DynamoDB" }
    }

    /// An upper estimate of the memory that a call needs, with its body and its response. It assumes items of 400 KB of
    /// text or binary data. An item of very many tiny values is larger as JSON.
    pub fn memory_bytes(self, body: &[u8]) -> usize {
        let body_len = body.len();
        let response_mib = match self {
            Self::Query | Self::Scan | Self::GetRecords | Self::GetShardIterator => 6,
            // A key takes at least 16 bytes of the body.
            Self::BatchGetItem => (body_len / 16).clamp(1, 24),
            Self::TransactGetItems => (body_len / 48).clamp(1, 12),
            // All partitions send their items at once, also those that the response has no room for.
            Self::TransactWriteItems | Self::ExecuteTransaction => {
                let requests = requests_for_items(body).clamp(1, 100);
                requests.min(12) + (requests.saturating_sub(12) * 2).div_ceil(5)
            }
            Self::BatchExecuteStatement => requests_for_items(body).clamp(1, 24),
            Self::ExecuteStatement if requests_for_items(body) > 0 => 6,
            Self::BatchWriteItem => 0,
            _ => 1,
        };
        // Parsed lists and expressions are much larger than their text, but most calls have few of them.
        let parsed = match self {
            Self::BatchExecuteStatement | Self::ExecuteTransaction => body_len.saturating_mul(48).min(40 * MIB),
            _ => body_len.saturating_mul(16).min(2 * MIB),
        };
        body_len.saturating_mul(5).saturating_add(parsed + response_mib * MIB)
    }
}

/// An upper bound for the statements and conditions in a body that may return an item. It does not parse the body.
fn requests_for_items(body: &[u8]) -> usize {
    let has_word_at = |start: usize, word: &str| {
        body.get(start..start + word.len()).is_some_and(|text| text.eq_ignore_ascii_case(word.as_bytes()))
    };
    // Both keywords have a T, so one fast search finds the candidates for both.
    let in_statements = memchr::memchr2_iter(b'T', b't', body).filter(|offset| {
        has_word_at(offset.saturating_sub(5), "SELECT") || has_word_at(offset.saturating_sub(2), "RETURNING")
    });
    // A JSON escape of a letter could hide any of these words, so each one counts too.
    let others =
        ["ALL_OLD", r"\u004", r"\u005", r"\u006", r"\u007"].map(|word| memchr::memmem::find_iter(body, word).count());
    in_statements.count() + others.iter().sum::<usize>()
}
