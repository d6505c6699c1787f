//! Lists the keys of a bucket. If the stream breaks, the listing goes on behind its last message, at any node.

use bytes::Bytes;
use dynamo_wire::v1::{ListKeysRequest, ListKeysResponse};
use tonic::Streaming;

use super::{Records, attempts::Attempts};
use crate::error::{Code, Error};

/// The keys of a bucket, page by page. Each key that exists from the first page to the last comes exactly once.
pub struct Listing {
    attempts: Attempts,
    /// Has the cursor of the last message.
    request: ListKeysRequest,
    stream: Option<Streaming<ListKeysResponse>>,
    ended: bool,
}

impl Records {
    /// Lists the keys that begin with `prefix`. Nothing is sent before [`Listing::next`].
    pub fn list_keys(&self, bucket: &str, prefix: Bytes) -> Listing {
        let request = ListKeysRequest { bucket: bucket.to_owned(), prefix, cursor: Bytes::new() };
        Listing { attempts: Attempts::new(self, None), request, stream: None, ended: false }
    }
}

impl Listing {
    /// Goes on behind the page with this cursor, which an earlier listing of the same keys has returned.
    #[must_use]
    pub fn behind(self, cursor: Bytes) -> Self {
        Self { request: ListKeysRequest { cursor, ..self.request }, stream: None, ended: false, ..self }
    }

    /// The next page, which may have no keys. `None` after the last one.
    ///
    /// # Errors
    /// The bucket does not exist, or too few nodes answer. Another call goes on at the same place.
    pub async fn next(&mut self) -> Result<Option<ListKeysResponse>, Error> {
        let Self { attempts, request, .. } = self;
        while !self.ended {
            let mut stream = match self.stream.take() {
                Some(stream) => stream,
                None => {
                    attempts.call(&*request, |mut node, request| async move { node.list_keys(request).await }).await?
                }
            };
            match attempts.answer(stream.message()).await.and_then(|page| page.ok_or_else(cut_short)) {
                Ok(page) => {
                    attempts.progressed();
                    request.cursor = page.cursor.clone();
                    self.ended = page.cursor.is_empty();
                    self.stream = Some(stream);
                    return Ok(Some(page));
                }
                Err(error) => attempts.failed(error).await?,
            }
        }
        Ok(None)
    }
}

fn cut_short() -> Error {
    Error::new(Code::CoordinatorLost, "the listing ended before its last page: keys are missing; try again")
}
