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
    guard::ConnectionInfo,
    problem::Problem,
    route::{self, Operation, Parameters},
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
/// The room in the body of an update for its context.
const CONTEXT_ROOM_BYTES: usize = 64 << 10;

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
    pub(super) async fn call(
        &self,
        head: &Parts,
        connection: &ConnectionInfo,
        body: &mut Upload,
        ids: &RequestIds,
    ) -> Served {
        let (operation, parameters) = route::parse(&head.method, &head.uri)?;
        let caller = HttpCaller { principal: &self.check(head, connection, operation, &parameters.bucket)?, ids };
        let context = if operation.right() == Right::Write { context_of(&head.headers)? } else { Bytes::new() };
        let document = match operation {
            Operation::DescribeApi => serde_yaml::from_str(OPENAPI).expect("a test reads it"),
            Operation::ListBuckets => {
                let buckets =
                    self.node.buckets.list().into_iter().map(|settings| dynamo_json::bucket(&settings.to_wire()));
                json!({ "buckets": Value::from_iter(buckets) })
            }
            Operation::DescribeBucket => dynamo_json::bucket(&self.node.buckets.get(&parameters.bucket)?.to_wire()),
            Operation::ListKeys => Box::pin(self.list(parameters, caller.principal)).await?,
            Operation::GetKey => return self.get(parameters, caller).await,
            Operation::PutKey => self.put(parameters, context, body, caller).await?,
            Operation::UpdateKey => self.update(parameters, context, body, caller).await?,
            Operation::DeleteKey => self.delete(parameters, context, body, caller).await?,
        };
        Ok((StatusCode::OK, Content::Document(document)))
    }

    async fn request(&self, request: ClientRequest, HttpCaller { principal, ids }: HttpCaller<'_>) -> ClientResult {
        let began_us = self.node.clock.now_us();
        let permit = front::admit_request(&self.node, principal, &request).await?;
        permit.note_arrival(began_us, ids.clone());
        requests::call(&self.node, permit, request).await
    }

    /// Whether the bucket holds sets, maps or counters.
    fn is_typed(&self, bucket: &str) -> bool {
        self.node.buckets.get(bucket).is_ok_and(|bucket| bucket.data_type.is_some())
    }

    async fn get(&self, Parameters { bucket, key, r, .. }: Parameters, caller: HttpCaller<'_>) -> Served {
        let request = if self.is_typed(&bucket) {
            ClientRequest::Fetch(FetchRequest { bucket: bucket.clone(), key: key.clone(), r })
        } else {
            ClientRequest::Get(GetRequest { bucket: bucket.clone(), key: key.clone(), r })
        };
        Ok(match self.request(request, caller).await? {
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
        Parameters { bucket, key, w, .. }: Parameters,
        context: Bytes,
        body: &mut Upload,
        caller: HttpCaller<'_>,
    ) -> Result<Value, Problem> {
        let (value, reservation) = self.receive(body, self.node.limits.value_bytes).await?;
        let put = PutRequest { bucket, key, value: reservation.attach(value), context, w };
        let (context, siblings) = self.write(ClientRequest::Put(put), caller).await?;
        Ok(json!({ "context": context, "siblings": siblings }))
    }

    async fn update(
        &self,
        parameters: Parameters,
        header_context: Bytes,
        body: &mut Upload,
        caller: HttpCaller<'_>,
    ) -> Result<Value, Problem> {
        let Parameters { bucket, key, r, w, .. } = parameters;
        let limits = &self.node.limits;
        // With room for escapes, for the names to remove, and for the context.
        let (json, _reservation) = self.receive(body, 3 * limits.value_bytes + CONTEXT_ROOM_BYTES).await?;
        let changes = Changes::parse(&json, (MERGED_TIMES + 2) * limits.entries_max + 8).map_err(|why| {
            Problem::invalid(format!("the body is no update ({why})"), "send add, put, remove, increment or clear")
        })?;
        drop(json);

        let context = match changes.context.as_deref() {
            Some(body_context) => decode_context(body_context)?,
            None => header_context,
        };
        let update = UpdateRequest { context, r, w, ..changes.into_request(bucket, key) };
        self.write(ClientRequest::Update(Box::new(update)), caller).await?;
        Ok(json!({}))
    }

    async fn delete(
        &self,
        parameters: Parameters,
        context: Bytes,
        body: &mut Upload,
        caller: HttpCaller<'_>,
    ) -> Result<Value, Problem> {
        let Parameters { bucket, key, r, w, .. } = parameters;
        // A body may hold a context or names, and the caller would lose more than it meant to.
        let advice = "send a context in the header Dynamo-Context, and remove single entries with POST";
        self.receive(body, 0).await.map_err(|_| Problem::invalid("a DELETE takes no body", advice))?;
        if self.is_typed(&bucket) {
            let update = UpdateRequest { bucket, key, context, r, w, clear: true, ..UpdateRequest::default() };
            self.write(ClientRequest::Update(Box::new(update)), caller).await?;
            return Ok(json!({}));
        }
        let (context, _) = self.write(ClientRequest::Delete(DeleteRequest { bucket, key, context, w }), caller).await?;
        Ok(json!({ "context": context }))
    }

    /// Returns the new context as text, and the number of siblings.
    async fn write(&self, request: ClientRequest, caller: HttpCaller<'_>) -> Result<(String, u32), Problem> {
        match self.request(request, caller).await? {
            ClientResponse::Written { context, siblings } => Ok((text::encode(&context), siblings)),
            _ => unreachable!("a write is answered as a write"),
        }
    }

    /// Collects pages of a listing into one response, with the cursor from which the next one goes on.
    async fn list(
        &self,
        Parameters { bucket, prefix, cursor, .. }: Parameters,
        principal: &Arc<Principal>,
    ) -> Result<Value, Problem> {
        let intent = Intent::new("list", Kind::Bulk, &bucket).needing_for_bucket(Right::List);
        let permit = front::admit(&self.node, principal, intent).await?;
        let busy = |_| Problem::new(ErrorCode::Overloaded, "the node is busy with other listings", "try again later");
        let _listing_permit = self.listings.try_acquire().map_err(busy)?;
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
    match headers.get("dynamo-context") {
        Some(context) => decode_context(&String::from_utf8_lossy(context.as_ref())),
        None => Ok(Bytes::new()),
    }
}

fn decode_context(context: &str) -> Result<Bytes, Problem> {
    let damaged = || Problem::new(ErrorCode::BadContext, "the context is damaged", "pass it exactly as a get gave it");
    text::decode(context).map(Bytes::from).ok_or_else(damaged)
}
