//! The gRPC services of a fake node: large requests by the script, and the other calls that a client needs.

use std::sync::{Arc, atomic::Ordering};

use dynamo_wire::{
    CODE_METADATA,
    v1::{
        BatchGetRequest, BatchGetResponse, BatchPutRequest, BatchPutResponse, Bucket, CreateBucketRequest,
        CreateBucketResponse, DeleteRequest, DeleteResponse, DescribeBucketRequest, DescribeBucketResponse,
        DescribeRingRequest, DescribeRingResponse, GetRequest, GetResponse, ListBucketsRequest, ListBucketsResponse,
        PutRequest, PutResponse, StatusRequest, StatusResponse, admin_server::Admin, kv_server::Kv, session_request,
        session_response,
    },
};
use tonic::{Request, Response, Status};

use super::{node::State, script::Reply};

#[derive(Clone)]
pub struct Service {
    pub name: String,
    pub state: Arc<State>,
}

impl Service {
    /// Records a request, and asks the script for the reaction. `alone`: it came as a call of its own.
    pub fn reply_to(&self, request: &session_request::Request, alone: bool) -> Reply {
        self.state.seen.lock().unwrap().push((request.clone(), alone));
        let script = self.state.script.lock().unwrap().clone();
        script(request)
    }

    /// Handles a request that came as a call of its own.
    async fn call(&self, request: session_request::Request) -> Result<session_response::Response, Status> {
        let response = match self.reply_to(&request, true) {
            Reply::Respond(response) | Reply::Astray(response) | Reply::Twice(response) => response,
            Reply::Late(delay, response) => {
                tokio::time::sleep(delay).await;
                response
            }
            Reply::Empty | Reply::HangUp | Reply::End => return Err(Status::unknown("no answer")),
            Reply::Cut => self.cut().await,
            Reply::Babble => self.babble().await,
            Reply::Never => std::future::pending().await,
        };
        match response {
            session_response::Response::Failure(failure) => {
                let mut status = Status::unavailable(failure.message.clone());
                status.metadata_mut().insert(CODE_METADATA, failure.code().as_str_name().parse().unwrap());
                Err(status)
            }
            response => Ok(response),
        }
    }

    async fn cut(&self) -> session_response::Response {
        self.state.cut();
        std::future::pending().await
    }

    async fn babble(&self) -> session_response::Response {
        self.state.babble();
        std::future::pending().await
    }
}

#[tonic::async_trait]
impl Kv for Service {
    async fn get(&self, request: Request<GetRequest>) -> Result<Response<GetResponse>, Status> {
        match self.call(session_request::Request::Get(request.into_inner())).await? {
            session_response::Response::Get(get) => Ok(Response::new(get)),
            other => panic!("{other:?} to a get"),
        }
    }

    async fn put(&self, request: Request<PutRequest>) -> Result<Response<PutResponse>, Status> {
        match self.call(session_request::Request::Put(request.into_inner())).await? {
            session_response::Response::Put(put) => Ok(Response::new(put)),
            other => panic!("{other:?} to a put"),
        }
    }

    async fn delete(&self, request: Request<DeleteRequest>) -> Result<Response<DeleteResponse>, Status> {
        match self.call(session_request::Request::Delete(request.into_inner())).await? {
            session_response::Response::Delete(delete) => Ok(Response::new(delete)),
            other => panic!("{other:?} to a delete"),
        }
    }

    async fn batch_get(&self, _: Request<BatchGetRequest>) -> Result<Response<BatchGetResponse>, Status> {
        Err(Status::unimplemented("the client makes no batches"))
    }

    async fn batch_put(&self, _: Request<BatchPutRequest>) -> Result<Response<BatchPutResponse>, Status> {
        Err(Status::unimplemented("the client makes no batches"))
    }

    async fn describe_ring(&self, _: Request<DescribeRingRequest>) -> Result<Response<DescribeRingResponse>, Status> {
        self.state.described.fetch_add(1, Ordering::Relaxed);
        self.state.description.lock().unwrap().clone().map(Response::new)
    }
}

impl Service {
    /// The response to an admin call, unless the test has set an error for these.
    fn admin<T>(&self, response: T) -> Result<Response<T>, Status> {
        match self.state.admin.lock().unwrap().clone() {
            Some(status) => Err(status),
            None => Ok(Response::new(response)),
        }
    }
}

#[tonic::async_trait]
impl Admin for Service {
    async fn status(&self, _: Request<StatusRequest>) -> Result<Response<StatusResponse>, Status> {
        let nodes = self.state.nodes.lock().unwrap().clone();
        self.admin(StatusResponse { nodes, asked: self.name.clone(), ..StatusResponse::default() })
    }

    async fn create_bucket(
        &self,
        request: Request<CreateBucketRequest>,
    ) -> Result<Response<CreateBucketResponse>, Status> {
        self.admin(CreateBucketResponse { bucket: request.into_inner().bucket, created: true })
    }

    async fn list_buckets(&self, _: Request<ListBucketsRequest>) -> Result<Response<ListBucketsResponse>, Status> {
        self.admin(ListBucketsResponse { buckets: vec![Bucket { name: self.name.clone(), ..Bucket::default() }] })
    }

    async fn describe_bucket(
        &self,
        request: Request<DescribeBucketRequest>,
    ) -> Result<Response<DescribeBucketResponse>, Status> {
        let bucket = Bucket { name: request.into_inner().name, ..Bucket::default() };
        self.admin(DescribeBucketResponse { bucket: Some(bucket) })
    }
}
