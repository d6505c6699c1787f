//! Serves `dynamo.v1.Records`, and limits how many of its calls are open.

use std::sync::Arc;

use axum::{
    body::Body,
    extract::State,
    middleware::{Next, from_fn_with_state},
};
use dynamo_wire::v1::{
    ArchiveRequest, ArchiveResponse, CreateDatasetRequest, CreateDatasetResponse, DescribeDatasetsRequest,
    DescribeDatasetsResponse, ListKeysRequest, ListKeysResponse, ReadStreamRequest, ReadStreamResponse, ScanRequest,
    ScanResponse, StoreRequest, StoreResponse,
    records_server::{Records, RecordsServer},
};
use futures_util::{StreamExt, TryStreamExt, stream::BoxStream};
use http_body_util::BodyExt;
use tokio::sync::Semaphore;
use tonic::{Request, Response, Status, service::Routes};

use super::{NodeRecords, listing::Listing, overloaded};
use crate::{front::grpc::admitted, net::link::PEER_MESSAGE_BYTES, requests::reply::status};

/// The most open calls of each kind. Further ones are refused. If they waited, their unread messages would block the
/// connection for the calls that they wait for.
const CALLS: usize = 32;
/// Room for a batch of the client library, or for a scan with the most fingerprints.
const BATCH_BYTES: usize = 2 << 20;

/// Each kind has its own permits, so listings whose readers have paused don't keep a backup out.
struct Permits {
    listings: Arc<Semaphore>,
    stores: Arc<Semaphore>,
    archive: Arc<Semaphore>,
    others: Arc<Semaphore>,
}

/// The service. Its limit does not apply to services that are added later.
pub fn routes(records: Arc<NodeRecords>) -> Routes {
    let limits = &records.node.limits;
    // All siblings of a key come in one message.
    let record_bytes = limits.value_bytes.saturating_mul(limits.siblings_max).min(PEER_MESSAGE_BYTES);
    let message_bytes = limits.message_bytes.max(record_bytes + BATCH_BYTES);
    let service = RecordsServer::new(RecordsService(records)).max_decoding_message_size(message_bytes);
    let semaphore = || Arc::new(Semaphore::new(CALLS));
    let permits = Permits { listings: semaphore(), stores: semaphore(), archive: semaphore(), others: semaphore() };
    Routes::new(service).into_axum_router().route_layer(from_fn_with_state(Arc::new(permits), limit)).into()
}

/// A call has its permit from before its message is read until its response is sent.
async fn limit(State(permits): State<Arc<Permits>>, call: http::Request<Body>, next: Next) -> http::Response<Body> {
    let semaphore = match call.uri().path() {
        "/dynamo.v1.Records/ListKeys" => &permits.listings,
        "/dynamo.v1.Records/Store" => &permits.stores,
        "/dynamo.v1.Records/Archive" => &permits.archive,
        _ => &permits.others,
    };
    let Ok(permit) = semaphore.clone().try_acquire_owned() else { return status(overloaded()).into_http() };
    // The closure owns the permit, and the response's body owns the closure.
    let holding = move |frame| {
        let _held = &permit;
        frame
    };
    next.run(call).await.map(|body| Body::new(body.map_frame(holding)))
}

struct RecordsService(Arc<NodeRecords>);

type RpcResult<T> = Result<Response<T>, Status>;

#[tonic::async_trait]
impl Records for RecordsService {
    type ListKeysStream = BoxStream<'static, Result<ListKeysResponse, Status>>;

    async fn list_keys(&self, request: Request<ListKeysRequest>) -> RpcResult<Self::ListKeysStream> {
        let (permit, request) = admitted(request);
        let listing = Listing::new(self.0.clone(), permit, request).map_err(status)?;
        Ok(Response::new(TryStreamExt::map_err(listing.into_stream(), status).boxed()))
    }

    async fn describe_datasets(
        &self,
        request: Request<DescribeDatasetsRequest>,
    ) -> RpcResult<DescribeDatasetsResponse> {
        let (permit, request) = admitted(request);
        self.0.describe(&permit, request).await.map(Response::new).map_err(status)
    }

    async fn create_dataset(&self, request: Request<CreateDatasetRequest>) -> RpcResult<CreateDatasetResponse> {
        let (permit, request) = admitted(request);
        self.0.create(&permit, request.dataset.unwrap_or_default()).await.map(Response::new).map_err(status)
    }

    async fn scan(&self, request: Request<ScanRequest>) -> RpcResult<ScanResponse> {
        let (permit, request) = admitted(request);
        self.0.page(&permit, request).await.map(Response::new).map_err(status)
    }

    async fn archive(&self, request: Request<ArchiveRequest>) -> RpcResult<ArchiveResponse> {
        let (permit, request) = admitted(request);
        self.0.archive(&permit, request).await.map(Response::new).map_err(status)
    }

    async fn read_stream(&self, request: Request<ReadStreamRequest>) -> RpcResult<ReadStreamResponse> {
        let (permit, request) = admitted(request);
        self.0.read_stream(&permit, request).await.map(Response::new).map_err(status)
    }

    async fn store(&self, request: Request<StoreRequest>) -> RpcResult<StoreResponse> {
        let (permit, request) = admitted(request);
        self.0.store(&permit, request).await.map(Response::new).map_err(status)
    }
}
