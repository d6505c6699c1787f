//! Carries out the calls of the HTTP API.

use std::{pin::pin, sync::Arc, time::Duration};

use bytes::Bytes;
use dynamo_admission::{Intent, Kind, Right};
use dynamo_bucket_requests::{
    ClientRequest, ClientResponse, ClientResult, memory::BUFFERED_BYTES, types::MERGED_TIMES,
};
use dynamo_json::{Changes, bytes_to_json};
use dynamo_version::text;
use dynamo_wire::v1::{
    DeleteRequest, ErrorCode, FetchRequest, GetRequest, GetResponse, ListKeysRequest, PutRequest, UpdateRequest,
};
use futures_util::TryStreamExt;
use http::{
    HeaderMap, StatusCode,
    header::{CONTENT_ENCODING, CONTENT_RANGE, IF_MATCH, IF_NONE_MATCH},
    request::Parts,
};
use serde_json::{Value, json};
use tokio::time::Instant;

use super::{
    HttpApi, OPENAPI,
    guard::Line,
    problem::Problem,
    route::{self, Named, Operation},
    transport::Upload,
};
use crate::{
    front::{self, Principal, RequestIds},
    records::Listing,
    requests,
};

/// A listing answers once it has this many keys, or after this time.
const LISTED_KEYS: usize = 1000;
const LISTING_TIME: Duration = Duration::from_secs(5);

type Served = Result<(StatusCode, Content), Problem>;

/// The caller of a request, and the request's ids.
#[derive(Clone, Copy)]
struct HttpCaller<'a> {
    principal: &'a Arc<Principal>,
    ids: &'a RequestIds,
}

/// What a response says.
pub(super) enum Content {
    Document(Value),
    /// Large values, which become JSON while they are sent.
    Values {
        key: Bytes,
        bucket: String,
        found: GetResponse,
    },
}

impl HttpApi {
    pub(super) async fn call(&self, head: &Parts, line: &Line, body: &mut Upload, ids: &RequestIds) -> Served {
        let (operation, named) = route::parse(&head.method, &head.uri)?;
        let asker = HttpCaller { principal: &self.check(head, line, operation, &named.bucket)?, ids };
        let context = if operation.right() == Right::Write { context_of(&head.headers)? } else { Bytes::new() };
        let document = match operation {
            Operation::DescribeApi => serde_yaml::from_str(OPENAPI).expect("a test reads it"),
            Operation::ListBuckets => {
                let buckets =
                    self.node.buckets.list().into_iter().map(|settings| dynamo_json::bucket(&settings.to_wire()));
                json!({ "buckets": Value::from_iter(buckets) })
            }
            Operation::DescribeBucket => dynamo_json::bucket(&self.node.buckets.get(&named.bucket)?.to_wire()),
            Operation::ListKeys => Box::pin(self.list(named, asker.principal)).await?,
            Operation::GetKey => return self.get(named, asker).await,
            Operation::PutKey => self.put(named, context, body, asker).await?,
            Operation::UpdateKey => self.update(named, context, body, asker).await?,
            Operation::DeleteKey => self.delete(named, context, body, asker).await?,
        };
        Ok((StatusCode::OK, Content::Document(document)))
    }

    async fn request(&self, request: ClientRequest, HttpCaller { principal, ids }: HttpCaller<'_>) -> ClientResult {
        let began_us = self.node.clock.now_us();
        let permit = front::admit_request(&self.node, principal, &request).await?;
        permit.note_arrival(began_us, ids.clone());
        requests::call(&self.node, permit, request).await
    }

    fn is_typed(&self, bucket: &str) -> bool {
        self.node.buckets.get(bucket).is_ok_and(|bucket| bucket.data_type.is_some())
    }

    async fn get(&self, Named { bucket, key, r, .. }: Named, asker: HttpCaller<'_>) -> Served {
        let request = match self.is_typed(&bucket) {
            true => ClientRequest::Fetch(FetchRequest { bucket: bucket.clone(), key: key.clone(), r }),
            false => ClientRequest::Get(GetRequest { bucket: bucket.clone(), key: key.clone(), r }),
        };
        Ok(match self.request(request, asker).await? {
            ClientResponse::Get(found) if found.values.iter().map(Bytes::len).sum::<usize>() > BUFFERED_BYTES => {
                (StatusCode::OK, Content::Values { key, bucket, found })
            }
            ClientResponse::Get(found) => {
                let status = if found.values.is_empty() { StatusCode::NOT_FOUND } else { StatusCode::OK };
                (status, Content::Document(dynamo_json::found(&key, &bucket, &found.values, &found.context)))
            }
            ClientResponse::Fetched(fetched) => {
                (StatusCode::OK, Content::Document(dynamo_json::fetched(&key, &bucket, &fetched)))
            }
            ClientResponse::Written { .. } => unreachable!("a read is answered as a read"),
        })
    }

    async fn put(
        &self,
        Named { bucket, key, w, .. }: Named,
        context: Bytes,
        body: &mut Upload,
        asker: HttpCaller<'_>,
    ) -> Result<Value, Problem> {
        let (value, reservation) = self.receive(body, self.node.limits.value_bytes).await?;
        let put = PutRequest { bucket, key, value: reservation.attach(value), context, w };
        let (context, siblings) = self.write(ClientRequest::Put(put), asker).await?;
        Ok(json!({ "context": context, "siblings": siblings }))
    }

    async fn update(
        &self,
        named: Named,
        in_header: Bytes,
        body: &mut Upload,
        asker: HttpCaller<'_>,
    ) -> Result<Value, Problem> {
        let (Named { bucket, key, r, w, .. }, limits) = (named, &self.node.limits);
        // With room for escapes, for the names to remove, and for the context.
        let (json, _reservation) = self.receive(body, 3 * limits.value_bytes + (64 << 10)).await?;
        let changes = Changes::parse(&json, (MERGED_TIMES + 2) * limits.entries_max + 8).map_err(|why| {
            Problem::invalid(format!("the body is no update ({why})"), "send add, put, remove, increment or clear")
        })?;
        drop(json);
        let context = changes.context.as_deref().map_or(Ok(in_header), opened)?;
        let update = UpdateRequest { context, r, w, ..changes.into_request(bucket, key) };
        self.write(ClientRequest::Update(Box::new(update)), asker).await.map(|_| json!({}))
    }

    async fn delete(
        &self,
        named: Named,
        context: Bytes,
        body: &mut Upload,
        asker: HttpCaller<'_>,
    ) -> Result<Value, Problem> {
        let Named { bucket, key, r, w, .. } = named;
        // A body may hold a context or names, and the caller would lose more than it meant to.
        let advice = "send a context in the header Dynamo-Context, and remove single entries with POST";
        self.receive(body, 0).await.map_err(|_| Problem::invalid("a DELETE takes no body", advice))?;
        if self.is_typed(&bucket) {
            let update = UpdateRequest { bucket, key, context, r, w, clear: true, ..UpdateRequest::default() };
            return self.write(ClientRequest::Update(Box::new(update)), asker).await.map(|_| json!({}));
        }
        let (context, _) = self.write(ClientRequest::Delete(DeleteRequest { bucket, key, context, w }), asker).await?;
        Ok(json!({ "context": context }))
    }

    async fn write(&self, request: ClientRequest, asker: HttpCaller<'_>) -> Result<(String, u32), Problem> {
        match self.request(request, asker).await? {
            ClientResponse::Written { context, siblings } => Ok((text::encode(&context), siblings)),
            _ => unreachable!("a write is answered as a write"),
        }
    }

    async fn list(
        &self,
        Named { bucket, prefix, cursor, .. }: Named,
        principal: &Arc<Principal>,
    ) -> Result<Value, Problem> {
        let intent = Intent::new("list", Kind::Bulk, &bucket).needing(Right::List);
        let permit = front::admit(&self.node, principal, intent).await?;
        let busy = |_| Problem::new(ErrorCode::Overloaded, "the node is busy with other listings", "try again later");
        let _place = self.listings.try_acquire().map_err(busy)?;
        permit.note_result("ok");
        let listing = Listing::new(self.records.clone(), permit, ListKeysRequest { bucket, prefix, cursor })?;
        let mut pages = pin!(listing.into_stream());
        let mut keys = Vec::new();
        let until = Instant::now() + LISTING_TIME;
        loop {
            let page = pages.try_next().await?.unwrap_or_default();
            keys.extend(page.keys.iter().map(|key| bytes_to_json(key)));
            let cursor = (!page.cursor.is_empty()).then(|| text::encode(&page.cursor));
            if cursor.is_none() || keys.len() >= LISTED_KEYS || Instant::now() >= until {
                return Ok(Value::from_iter([("keys", Value::Array(keys)), ("cursor", cursor.into())]));
            }
        }
    }
}

/// The context of a write. Refuses the headers whose meaning the write would ignore.
fn context_of(headers: &HeaderMap) -> Result<Bytes, Problem> {
    if headers.contains_key(IF_MATCH) || headers.contains_key(IF_NONE_MATCH) {
        return Err(Problem::invalid("a write takes no If-Match or If-None-Match", "send Dynamo-Context instead"));
    }
    if headers.contains_key(CONTENT_RANGE) || headers.get(CONTENT_ENCODING).is_some_and(|name| name != "identity") {
        return Err(Problem::invalid(
            "a write takes no Content-Encoding or Content-Range",
            "send the whole body as it is",
        ));
    }
    headers.get("dynamo-context").map_or(Ok(Bytes::new()), |context| opened(&String::from_utf8_lossy(context.as_ref())))
}

fn opened(context: &str) -> Result<Bytes, Problem> {
    let damaged = || Problem::new(ErrorCode::BadContext, "the context is damaged", "pass it exactly as a get gave it");
    text::decode(context).map(Bytes::from).ok_or_else(damaged)
}
