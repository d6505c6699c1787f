//! The JSON of buckets, keys, values and updates. The HTTP API, the command line, exports and the console share it.
//!
//! Bytes are a string if they are UTF-8, and `{"base64": "..."}` otherwise. A counter is a string, because JavaScript
//! rounds large numbers.

#![forbid(unsafe_code)]
#![deny(missing_docs)]

mod chunks;
mod data;
mod types;

use std::num::NonZero;

use bytes::Bytes;
use dynamo_version::text;
use dynamo_wire::v1::Bucket;
use serde_json::{Value, json};

pub use self::{
    chunks::found_in_chunks,
    data::{Data, bytes_to_json, from_base64},
    types::{Changes, Whole, fetched, typed},
};

/// A bucket's settings. An R or W of `null` stands for a majority of N.
pub fn bucket(bucket: &Bucket) -> Value {
    let r = NonZero::new(bucket.r);
    let w = NonZero::new(bucket.w);
    json!({ "name": bucket.name, "mode": bucket.mode_name(), "r": r, "w": w, "strict": bucket.strict })
}

/// What a get has found.
pub fn found(key: &[u8], bucket: &str, values: &[Bytes], context: &[u8]) -> Value {
    read_result(key, bucket, ("values", values.iter().map(|value| bytes_to_json(value)).collect()), context)
}

/// The object that all reads return. `content` is its member with the data.
fn read_result(key: &[u8], bucket: &str, content: (&str, Value), context: &[u8]) -> Value {
    let context = text::encode(context).into();
    Value::from_iter([("key", bytes_to_json(key)), ("bucket", bucket.into()), content, ("context", context)])
}

#[cfg(test)]
mod tests {
    use dynamo_wire::v1::BucketMode;

    use super::*;

    #[test]
    fn a_get_has_text_as_text_and_other_bytes_as_base64() {
        let values = [Bytes::from_static(b"tea"), Bytes::from_static(&[0xff])];
        let expected = json!({"key": "k", "bucket": "default", "values": ["tea", {"base64": "/w=="}], "context": ""});
        assert_eq!(found(b"k", "default", &values, &[]), expected);
    }

    #[test]
    fn a_bucket_has_null_for_a_quorum_that_was_not_chosen() {
        let settings = Bucket { name: "b".into(), mode: BucketMode::LastWriteWins.into(), r: 0, w: 2, strict: true };
        let expected = json!({"name": "b", "mode": "last-write-wins", "r": null, "w": 2, "strict": true});
        assert_eq!(bucket(&settings), expected);
    }
}
