//! Simulates that the connection to the API server breaks at a write: before it is carried out, or before its response
//! arrives.

use std::{
    future::Future,
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    task::{Context, Poll},
};

use http::{Method, Request, Response};
use kube::client::Body;
use tokio::sync::Notify;
use tower::{BoxError, Layer, Service};

/// Which writes fail.
#[derive(Debug, Default)]
pub struct Faults {
    writes: AtomicU64,
    /// Every write with a multiple of this number fails. 0: none does.
    pub each: AtomicU64,
    /// Notified when a write has failed. The test then lets the operator die.
    pub lost: Notify,
}

impl Faults {
    /// Lets every `count`th write fail, before and after it is carried out in turn.
    pub fn each(count: u64) -> Arc<Faults> {
        let faults = Faults::default();
        faults.each.store(count, Ordering::SeqCst);
        Arc::new(faults)
    }

    /// What happens to the next write.
    fn next(&self) -> Fault {
        let number = self.writes.fetch_add(1, Ordering::SeqCst) + 1;
        let each = self.each.load(Ordering::SeqCst);
        if each == 0 || !number.is_multiple_of(each) {
            return Fault::None;
        }
        if (number / each).is_multiple_of(2) { Fault::Before } else { Fault::After }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Fault {
    None,
    Before,
    After,
}

#[derive(Clone)]
pub struct FaultLayer(pub Arc<Faults>);

impl<S> Layer<S> for FaultLayer {
    type Service = Faulty<S>;

    fn layer(&self, inner: S) -> Faulty<S> {
        Faulty { inner, faults: Arc::clone(&self.0) }
    }
}

#[derive(Clone)]
pub struct Faulty<S> {
    inner: S,
    faults: Arc<Faults>,
}

impl<S, B> Service<Request<Body>> for Faulty<S>
where
    S: Service<Request<Body>, Response = Response<B>, Error = BoxError>,
    S::Future: Send + 'static,
    B: Send + 'static,
{
    type Response = Response<B>;
    type Error = BoxError;
    type Future = Pin<Box<dyn Future<Output = Result<Response<B>, BoxError>> + Send>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), BoxError>> {
        self.inner.poll_ready(context)
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        // A dry run writes nothing.
        let is_dry = request.uri().query().is_some_and(|query| query.contains("dryRun="));
        let writes = request.method() != Method::GET && !is_dry && !request.uri().path().contains("/leases");
        let fault = if writes { self.faults.next() } else { Fault::None };
        let faults = Arc::clone(&self.faults);
        let sent = (fault != Fault::Before).then(|| self.inner.call(request));
        Box::pin(async move {
            let response = match sent {
                Some(sent) => Some(sent.await),
                None => None,
            };
            match (response, fault) {
                (Some(response), Fault::None) => response,
                _ => {
                    faults.lost.notify_one();
                    // The operator that waits for this response is about to die.
                    std::future::pending().await
                }
            }
        })
    }
}
