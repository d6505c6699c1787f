//! Reads a key of a bucket whose mode the caller does not know, and parses the context of such a read.

use bytes::Bytes;
use dynamo_client::{Client, Code, Error, Fetched, Found};
use dynamo_terminal::failure::Failure;
use dynamo_version::text;

/// A key of a bucket of any mode.
pub enum Content {
    /// The values of a plain bucket.
    Plain(Found),
    /// A set, a map or a counter.
    Typed(Fetched),
}

impl Content {
    /// Whether the key has a value.
    pub fn exists(&self) -> bool {
        match self {
            Self::Plain(found) => !found.values.is_empty(),
            Self::Typed(fetched) => fetched.exists,
        }
    }
}

/// Reads a key. A plain bucket takes only one request.
pub async fn read(client: &Client, bucket: &str, key: &Bytes, r: Option<u32>) -> Result<Content, Error> {
    let found = client.get(bucket, key.clone(), r).await;
    if is_refused_as_typed(&found, client, bucket).await {
        return client.fetch(bucket, key.clone(), r).await.map(Content::Typed);
    }
    found.map(Content::Plain)
}

/// Whether a plain request has failed because of the bucket's mode.
pub async fn is_refused_as_typed<T>(result: &Result<T, Error>, client: &Client, bucket: &str) -> bool {
    result.as_ref().is_err_and(|error| error.code == Code::InvalidArgument)
        && client.describe_bucket(bucket).await.is_ok_and(|bucket| bucket.data_type().is_some())
}

/// Decodes a context as it was printed. `None` is the empty context of a write that has read nothing.
pub fn parse_context(printed: Option<&str>) -> Result<Bytes, Failure> {
    let Some(printed) = printed else { return Ok(Bytes::new()) };
    text::decode(printed.trim()).map(Bytes::from).ok_or_else(|| {
        Failure::usage(
            "the context is damaged: it is no base64url. Nothing was written; \
             pass it exactly as `put` or `get -o json` printed it",
        )
    })
}

#[cfg(test)]
mod tests {
    use dynamo_terminal::failure::Exit;

    use super::*;

    #[test]
    fn a_context_comes_back_as_it_was_printed_and_a_damaged_one_is_wrong_usage() {
        let printed = text::encode(&[1, 2, 250, 255]);
        assert_eq!(parse_context(Some(&format!(" {printed}\n"))).unwrap()[..], [1, 2, 250, 255]);
        assert_eq!(parse_context(None).unwrap()[..], [0u8; 0]);
        assert!(matches!(parse_context(Some("not base64!")), Err(Failure::Message(Exit::Usage, _))));
    }
}
