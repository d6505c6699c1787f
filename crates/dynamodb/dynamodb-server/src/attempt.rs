//! Tells the attempts of one call from other calls, by the headers that AWS's SDKs send.
//!
//! A partition's leader keeps an idempotency record under the resulting id, so that a retry does not write twice. See
//! docs/internals/TABLES.md, "Replication", rule 13.

use dynamo_item::{Invocation, Key, TableId};
use http::{HeaderMap, HeaderName, header::USER_AGENT};
use xxhash_rust::xxh3::xxh3_128_with_seed;

use crate::{Operation, signature::Signed};

/// The same random text in each attempt of a call.
pub static INVOCATION_HEADER: HeaderName = HeaderName::from_static("amz-sdk-invocation-id");
/// Such as `attempt=2; max=10`.
pub static ATTEMPT_HEADER: HeaderName = HeaderName::from_static("amz-sdk-request");
/// A page in a browser can't set `User-Agent`, so the JavaScript SDK names itself here.
static SDK_AGENT_HEADER: HeaderName = HeaderName::from_static("x-amz-user-agent");

/// The prefixes in `User-Agent` of the SDKs whose invocation ids come from the system's random source.
///
/// The SDKs for C++, Java and Rust seed a generator once, so the clones of a process send the same ids. The idempotency
/// record of one clone's write would then swallow the other's.
const SDKS_WITH_UNIQUE_IDS: [&str; 7] = [
    // `uuid.uuid4`, in boto3, aiobotocore and the AWS CLI
    "Botocore/",
    "botocore/",
    "aws-cli/",
    // `crypto.randomUUID`
    "aws-sdk-js/3.",
    // `crypto/rand`
    "aws-sdk-go-v2/",
    // `Guid.NewGuid`
    "aws-sdk-dotnet-",
    // `SecureRandom.uuid`
    "aws-sdk-ruby3/",
];

/// One attempt of a call that writes single items.
#[derive(Debug, Clone, Copy)]
pub struct CallAttempt {
    /// A hash that all attempts of the call share.
    call: u128,
    is_retry: bool,
    /// When the client has signed the attempt, in seconds since 1970.
    signed_s: u32,
}

impl CallAttempt {
    /// `None` for other operations, and for a client that is not known to give each call an id of its own.
    pub fn of(operation: Operation, headers: &HeaderMap, signed: &Signed, caller: &str, body: &[u8]) -> Option<Self> {
        use Operation::{BatchExecuteStatement, DeleteItem, ExecuteStatement, PutItem, UpdateItem};
        if !matches!(operation, PutItem | UpdateItem | DeleteItem | ExecuteStatement | BatchExecuteStatement) {
            return None;
        }
        let id = headers.get(&INVOCATION_HEADER).filter(|id| !id.is_empty())?;
        if !has_unique_ids(headers) {
            return None;
        }
        // The body comes first, because a long text is hashed faster with the seed 0.
        let call = hash(0, &[body, id.as_bytes(), caller.as_bytes(), operation.name().as_bytes()]);
        let signed_s = signed.seconds()?.try_into().ok()?;
        Some(Self { call, is_retry: attempt_number(headers).is_some_and(|number| number > 1), signed_s })
    }

    /// The call's write to this item.
    pub(crate) fn write_to(self, table: TableId, key: &Key) -> Invocation {
        let id = hash(self.call, &[&table.0.to_be_bytes(), &key.partition_key, &key.sort_key]);
        Invocation::new(id, self.is_retry, self.signed_s)
    }
}

fn has_unique_ids(headers: &HeaderMap) -> bool {
    let agents = [&USER_AGENT, &SDK_AGENT_HEADER].into_iter().filter_map(|name| headers.get(name));
    let mut words = agents.flat_map(|agent| agent.as_bytes().split(|byte| *byte == b' '));
    words.any(|word| SDKS_WITH_UNIQUE_IDS.iter().any(|sdk| word.starts_with(sdk.as_bytes())))
}

fn attempt_number(headers: &HeaderMap) -> Option<u32> {
    let mut pairs = headers.get(&ATTEMPT_HEADER)?.to_str().ok()?.split(';');
    pairs.find_map(|pair| pair.trim().strip_prefix("attempt="))?.parse().ok()
}

/// Chains the hashes of the parts, so that the borders between them count too.
fn hash(start: u128, parts: &[&[u8]]) -> u128 {
    parts.iter().fold(start, |sum, part| sum.rotate_left(64) ^ xxh3_128_with_seed(part, sum as u64))
}
