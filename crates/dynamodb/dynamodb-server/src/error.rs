//! Errors with DynamoDB's types and HTTP statuses. Where DynamoDB has the same error, the text is DynamoDB's too,
//! because applications compare texts.

use std::fmt;

use bytes::Bytes;
use dynamo_item::Error;
use dynamo_table_layer::DatabaseError;

use crate::{
    LimitKind,
    value::{Document, JsonWriter},
};

pub(crate) type Result<T, E = ApiError> = std::result::Result<T, E>;

/// Messages quote the request, which may be large.
const MESSAGE_BYTES_MAX: usize = 2048;
/// The prefix of DynamoDB's message about one wrong parameter.
const DETECTED: &str = "1 validation error detected: ";

/// Returns a `ValidationException` with the formatted message.
macro_rules! refuse {
    ($($message:tt)+) => { return Err($crate::ApiError::formatted(format_args!($($message)+))) };
}

/// Refuses the call unless the condition holds.
macro_rules! ensure {
    ($holds:expr, $($message:tt)+) => {{
        let holds: bool = $holds;
        if !holds {
            $crate::error::refuse!($($message)+);
        }
    }};
}

pub(crate) use {ensure, refuse};

/// The beginning of many of DynamoDB's messages.
pub(crate) const INVALID: &str = "One or more parameter values were invalid:";

/// A failed call, as its client sees it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ApiError {
    pub(crate) kind: ErrorKind,
    pub(crate) message: String,
    pub(crate) extra: Option<Box<Extra>>,
    /// The write units of the item for which a condition has failed, if its leader has reported them.
    pub(crate) item_units: u32,
}

/// What some errors show besides their message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Extra {
    /// The item for which a condition failed, if the client has asked for it.
    Item(Document),
    /// For each item of a cancelled transaction, the error that a plain write would have got.
    Reasons(Vec<Option<ApiError>>),
    /// Marks a fault for which DynamoDB refuses a transaction instead of cancelling it.
    NeverValid,
    /// The limit that is used up, and the ARN of the table or the index.
    Throttled { reason: String, resource: String },
}

/// Decides an error's name and HTTP status. See [`ApiError::namespace_and_name`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ErrorKind {
    Validation,
    Serialization,
    UnknownOperation,
    TooLarge,
    MissingToken,
    IncompleteSignature,
    InvalidSignature,
    UnknownKey,
    ExpiredToken,
    AccessDenied,
    Forbidden,
    ConditionFailed,
    DuplicateItem,
    Cancelled,
    /// A transaction is cancelled before it has asked a partition, perhaps because of an outdated definition.
    Unfit,
    /// A transaction's token was used with other parameters.
    OtherRequest,
    NotFound,
    TableNotFound,
    GlobalTableNotFound,
    PolicyNotFound,
    InUse,
    ExpiredIterator,
    Trimmed,
    /// An error of the calls about backups, with its name.
    Recovery(&'static str),
    LimitExceeded,
    Throttling,
    Exceeded(LimitKind),
    Unavailable,
    Internal,
}

impl ApiError {
    pub(crate) fn new(kind: ErrorKind, message: impl Into<String>) -> Self {
        let mut message = message.into();
        message.truncate(message.floor_char_boundary(MESSAGE_BYTES_MAX));
        Self { kind, message, extra: None, item_units: 0 }
    }

    /// The request is wrong, and repeating it will not help.
    pub fn validation(message: impl Into<String>) -> Self {
        Self::new(ErrorKind::Validation, message)
    }

    /// The node is too busy. SDKs repeat the call after a pause.
    pub fn throttling(message: impl Into<String>) -> Self {
        Self::new(ErrorKind::Throttling, message)
    }

    /// The node can't serve the call at present, and has written nothing. SDKs repeat the call.
    pub fn unavailable(message: impl Into<String>) -> Self {
        Self::new(ErrorKind::Unavailable, message)
    }

    /// The request's body is over the limit.
    pub fn too_large() -> Self {
        Self::new(ErrorKind::TooLarge, "the request is too large: nothing was read or written; send less in one call")
    }

    /// The request's body can't be read.
    pub fn serialization(message: impl Into<String>) -> Self {
        Self::new(ErrorKind::Serialization, message)
    }

    /// The port does not serve this sender, whatever its access key is.
    pub fn forbidden(message: impl Into<String>) -> Self {
        Self::new(ErrorKind::Forbidden, message)
    }

    /// The node does not know the access key.
    pub fn unknown_key() -> Self {
        Self::new(ErrorKind::UnknownKey, "The security token included in the request is invalid.")
    }

    /// The request's session token does not stand for a session.
    pub fn invalid_token(why: &str) -> Self {
        Self::new(ErrorKind::UnknownKey, format!("The security token included in the request is invalid: {why}."))
    }

    /// The request's session has ended. SDKs then get a new one.
    pub fn expired_token() -> Self {
        Self::new(ErrorKind::ExpiredToken, "The security token included in the request is expired")
    }

    #[cold]
    #[inline(never)]
    pub(crate) fn formatted(message: fmt::Arguments<'_>) -> Self {
        Self::validation(message.to_string())
    }

    /// DynamoDB's message for a missing table, if it does not name the table. `dynamo sql` then adds the name.
    pub const NOT_FOUND_MESSAGE: &str = "Requested resource not found";

    pub(crate) fn not_found() -> Self {
        Self::new(ErrorKind::NotFound, Self::NOT_FOUND_MESSAGE)
    }

    pub(crate) fn condition_failed(item: Option<Document>) -> Self {
        let extra = item.map(|item| Box::new(Extra::Item(item)));
        Self { extra, ..Self::new(ErrorKind::ConditionFailed, "The conditional request failed") }
    }

    /// See [`Extra::NeverValid`].
    pub(crate) fn never_valid(message: impl Into<String>) -> Self {
        Self { extra: Some(Box::new(Extra::NeverValid)), ..Self::validation(message) }
    }

    /// What a failed condition means for an `INSERT`.
    pub(crate) fn of_insert(self) -> Self {
        if self.kind != ErrorKind::ConditionFailed {
            return self;
        }
        Self {
            item_units: self.item_units,
            ..Self::new(ErrorKind::DuplicateItem, "Duplicate primary key exists in table")
        }
    }

    pub(crate) fn cancelled(reasons: Vec<Option<ApiError>>) -> Self {
        let codes = Vec::from_iter(reasons.iter().map(|reason| reason.as_ref().map_or("None", Self::code))).join(", ");
        let message =
            format!("Transaction cancelled, please refer cancellation reasons for specific reasons [{codes}]");
        Self { kind: ErrorKind::Cancelled, message, extra: Some(Box::new(Extra::Reasons(reasons))), item_units: 0 }
    }

    /// The item for which a condition failed, if the client has asked for it.
    pub(crate) fn item(&self) -> Option<&Document> {
        if let Extra::Item(item) = self.extra.as_deref()? { Some(item) } else { None }
    }

    /// Whether an outdated definition of a table could be the cause. None of these errors has written anything.
    pub(crate) fn may_be_outdated(&self) -> bool {
        matches!(self.kind, ErrorKind::Validation | ErrorKind::Unfit | ErrorKind::NotFound)
    }

    /// Whether the writes of a call with this error have reached their items.
    pub(crate) fn has_used_units(&self) -> bool {
        use ErrorKind::{Cancelled, ConditionFailed, DuplicateItem, Internal};
        matches!(self.kind, ConditionFailed | DuplicateItem | Cancelled | Internal)
    }

    pub(crate) fn strange_response() -> Self {
        DatabaseError::StrangeResponse.into()
    }

    /// Puts a text before the message.
    pub(crate) fn prefixed(mut self, prefix: &str) -> Self {
        self.message.insert_str(0, prefix);
        self
    }

    /// The form in which DynamoDB reports wrong parameters of a write.
    pub(crate) fn detected(self) -> Self {
        let is_bare = self.kind == ErrorKind::Validation && !self.message.starts_with(DETECTED);
        if is_bare { self.prefixed(DETECTED) } else { self }
    }

    /// The opposite of [`Self::detected`].
    pub(crate) fn bare(mut self) -> Self {
        if self.message.starts_with(DETECTED) {
            self.message.drain(..DETECTED.len());
        }
        self
    }

    /// The HTTP status.
    pub fn status(&self) -> u16 {
        match self.kind {
            ErrorKind::Forbidden => 403,
            ErrorKind::TooLarge => 413,
            ErrorKind::Internal => 500,
            ErrorKind::Unavailable => 503,
            _ => 400,
        }
    }

    /// Whether the caller was turned away for its credentials or its rights, or by the port.
    pub fn is_denial(&self) -> bool {
        use ErrorKind::*;
        matches!(
            self.kind,
            MissingToken
                | IncompleteSignature
                | InvalidSignature
                | UnknownKey
                | ExpiredToken
                | AccessDenied
                | Forbidden
        )
    }

    /// Whether the same call may succeed later.
    pub fn is_retryable(&self) -> bool {
        matches!(
            self.kind,
            ErrorKind::Throttling | ErrorKind::Exceeded(_) | ErrorKind::Unavailable | ErrorKind::Internal
        )
    }

    /// The error's type, for example `ValidationException`.
    pub fn name(&self) -> &'static str {
        self.namespace_and_name().1
    }

    /// What went wrong, without the error's type.
    pub fn message(&self) -> &str {
        &self.message
    }

    /// The error's type as a part of a batch of statements, or of a transaction.
    fn code(&self) -> &'static str {
        match self.kind {
            ErrorKind::ConditionFailed => "ConditionalCheckFailed",
            ErrorKind::DuplicateItem => "DuplicateItem",
            ErrorKind::Cancelled => "TransactionConflict",
            ErrorKind::NotFound => "ResourceNotFound",
            ErrorKind::AccessDenied => "AccessDenied",
            ErrorKind::Throttling | ErrorKind::Exceeded(LimitKind::OnDemand) => "ThrottlingError",
            ErrorKind::Exceeded(LimitKind::Provisioned) => "ProvisionedThroughputExceeded",
            ErrorKind::Exceeded(LimitKind::Key) => "RequestLimitExceeded",
            ErrorKind::Unavailable | ErrorKind::Internal => "InternalServerError",
            _ => "ValidationError",
        }
    }

    /// Writes the error as such a part.
    pub(crate) fn write_part(&self, json: &mut JsonWriter) {
        json.open(b'{').key("Code").string(self.code().as_bytes());
        self.write_members("Message", json);
        json.close(b'}');
    }

    fn namespace_and_name(&self) -> (&'static str, &'static str) {
        const SERVICE: &str = "com.amazon.coral.service";
        const AVAILABILITY: &str = "com.amazon.coral.availability";
        const DYNAMODB: &str = "com.amazonaws.dynamodb.v20120810";
        match self.kind {
            ErrorKind::Validation => ("com.amazon.coral.validate", "ValidationException"),
            ErrorKind::Serialization => (SERVICE, "SerializationException"),
            ErrorKind::UnknownOperation => (SERVICE, "UnknownOperationException"),
            ErrorKind::TooLarge => (SERVICE, "RequestEntityTooLargeException"),
            ErrorKind::MissingToken => (SERVICE, "MissingAuthenticationTokenException"),
            ErrorKind::IncompleteSignature => (SERVICE, "IncompleteSignatureException"),
            ErrorKind::InvalidSignature => (SERVICE, "InvalidSignatureException"),
            ErrorKind::UnknownKey => (SERVICE, "UnrecognizedClientException"),
            ErrorKind::ExpiredToken => (SERVICE, "ExpiredTokenException"),
            ErrorKind::AccessDenied | ErrorKind::Forbidden => (DYNAMODB, "AccessDeniedException"),
            ErrorKind::ConditionFailed => (DYNAMODB, "ConditionalCheckFailedException"),
            ErrorKind::DuplicateItem => (DYNAMODB, "DuplicateItemException"),
            ErrorKind::Cancelled | ErrorKind::Unfit => (DYNAMODB, "TransactionCanceledException"),
            ErrorKind::OtherRequest => (DYNAMODB, "IdempotentParameterMismatchException"),
            ErrorKind::NotFound => (DYNAMODB, "ResourceNotFoundException"),
            ErrorKind::TableNotFound => (DYNAMODB, "TableNotFoundException"),
            ErrorKind::GlobalTableNotFound => (DYNAMODB, "GlobalTableNotFoundException"),
            ErrorKind::PolicyNotFound => (DYNAMODB, "PolicyNotFoundException"),
            ErrorKind::InUse => (DYNAMODB, "ResourceInUseException"),
            ErrorKind::ExpiredIterator => (DYNAMODB, "ExpiredIteratorException"),
            ErrorKind::Trimmed => (DYNAMODB, "TrimmedDataAccessException"),
            ErrorKind::Recovery(name) => (DYNAMODB, name),
            ErrorKind::LimitExceeded => (DYNAMODB, "LimitExceededException"),
            ErrorKind::Throttling | ErrorKind::Exceeded(LimitKind::OnDemand) => (AVAILABILITY, "ThrottlingException"),
            ErrorKind::Exceeded(LimitKind::Provisioned) => (DYNAMODB, "ProvisionedThroughputExceededException"),
            ErrorKind::Exceeded(LimitKind::Key) => (DYNAMODB, "RequestLimitExceeded"),
            ErrorKind::Unavailable => (AVAILABILITY, "ServiceUnavailable"),
            ErrorKind::Internal => (DYNAMODB, "InternalServerError"),
        }
    }

    /// The body of the response, for [`whole_json`](crate::whole_json).
    pub fn to_json(&self) -> Bytes {
        let (namespace, name) = self.namespace_and_name();
        let mut json = JsonWriter::object();
        json.key("__type").string(format!("{namespace}#{name}").as_bytes());
        // DynamoDB is not consistent in the case of these keys, and SDKs expect each as it is.
        let has_capital_key = matches!(
            self.kind,
            ErrorKind::Serialization | ErrorKind::Cancelled | ErrorKind::Unfit | ErrorKind::OtherRequest
        );
        self.write_members(if has_capital_key { "Message" } else { "message" }, &mut json);
        if let Some(Extra::Throttled { reason, resource }) = self.extra.as_deref() {
            let has_small_key = self.kind == ErrorKind::Exceeded(LimitKind::OnDemand);
            json.key(if has_small_key { "throttlingReasons" } else { "ThrottlingReasons" }).open(b'[').open(b'{');
            json.key("reason").string(reason.as_bytes()).key("resource").string(resource.as_bytes());
            json.close(b'}').close(b']');
        }
        json.finish()
    }

    fn write_members(&self, message_key: &'static str, json: &mut JsonWriter) {
        json.key(message_key).string(self.message.as_bytes());
        match self.extra.as_deref() {
            None | Some(Extra::NeverValid | Extra::Throttled { .. }) => {}
            Some(Extra::Item(item)) => {
                json.key("Item").document_or_later(item);
            }
            Some(Extra::Reasons(reasons)) => {
                json.key("CancellationReasons").open(b'[');
                for reason in reasons {
                    match reason {
                        Some(error) => error.write_part(json),
                        None => {
                            json.open(b'{').key("Code").string(b"None").close(b'}');
                        }
                    }
                }
                json.close(b']');
            }
        }
    }
}

impl From<Error> for ApiError {
    fn from(error: Error) -> Self {
        let kind = match error {
            Error::Dropped => return Self::not_found(),
            Error::NoMajority | Error::TimedOut | Error::NotReady | Error::DiskFull => ErrorKind::Unavailable,
            Error::MayBeWritten | Error::Damaged | Error::NewerFormat => ErrorKind::Internal,
            Error::Overloaded | Error::Behind | Error::ShardClosed => ErrorKind::Throttling,
            Error::Invalid => ErrorKind::Validation,
            Error::OtherGeneration => ErrorKind::InUse,
        };
        Self::new(kind, error.to_string())
    }
}

impl From<DatabaseError> for ApiError {
    fn from(error: DatabaseError) -> Self {
        let kind = match error {
            DatabaseError::Request(error) => return error.into(),
            DatabaseError::BeingDeleted(name) => {
                let message =
                    format!("Attempt to change a resource which is still in use: Table is being deleted: {name}");
                return Self::new(ErrorKind::InUse, message);
            }
            DatabaseError::Inactive { is_final: true, .. } => ErrorKind::Validation,
            DatabaseError::Inactive { .. } => ErrorKind::Unavailable,
            DatabaseError::StrangeResponse | DatabaseError::TooOld => ErrorKind::Internal,
            DatabaseError::TooManyTables => ErrorKind::LimitExceeded,
            DatabaseError::Contended => ErrorKind::Throttling,
        };
        Self::new(kind, error.to_string())
    }
}

impl fmt::Display for ApiError {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}: {}", self.name(), self.message)
    }
}

impl std::error::Error for ApiError {}
