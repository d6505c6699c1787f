//! Hides the objects of other tests from a client. So each test's operator watches all namespaces and all machines,
//! as a default installation does, and still finds only its own.

use http::{Method, Request};
use kube::client::Body;

/// The label of machines and volumes. Its value is the namespace of their test.
pub const LABEL: &str = "test";

/// Adds a selector to a request that lists or watches a kind in the whole Kubernetes cluster.
pub fn narrow(namespace: &str, mut request: Request<Body>) -> Request<Body> {
    let path = request.uri().path();
    let query = request.uri().query().unwrap_or_default();
    let (key, selector) = match path.split('/').collect::<Vec<_>>()[1..] {
        _ if request.method() != Method::GET => return request,
        ["api", _, "nodes" | "persistentvolumes"] => ("labelSelector", LABEL),
        ["apis", _, _, "storageclasses"] => return request,
        ["api", _, _] | ["apis", _, _, _] => ("fieldSelector", "metadata.namespace"),
        _ => return request,
    };
    assert!(!query.contains(key), "{path}?{query} has such a selector already");
    *request.uri_mut() = format!("{path}?{query}&{key}={selector}%3D{namespace}").parse().unwrap();
    request
}
