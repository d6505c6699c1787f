//! Decides who may call: the callers of gRPC, with the same rights, but no web page.
//!
//! A page could use its visitor's browser to reach a cluster. Its writes have an `Origin`. Its reads have none if it
//! points its own host name at the node (DNS rebinding), so a loopback address without TLS takes only loopback names.

use std::{net::IpAddr, sync::Arc};

use dynamo_admission::{Intent, Kind, Scope};
use dynamo_wire::v1::ErrorCode;
use http::{
    header::{HOST, ORIGIN},
    request::Parts,
    uri::Authority,
};

use super::{HttpApi, problem::Problem, route::Operation};
use crate::{
    front::{self, ListenerKind, Principal, cluster_check},
    tls::TlsPeer,
};

/// What a request's connection says about its caller.
#[derive(Clone)]
pub(super) struct ConnectionInfo {
    pub tls_peer: TlsPeer,
    pub is_plain_loopback: bool,
}

impl HttpApi {
    /// Checks a request before its body is read.
    pub(super) fn check(
        &self,
        head: &Parts,
        connection: &ConnectionInfo,
        operation: Operation,
        bucket: &str,
    ) -> Result<Arc<Principal>, Problem> {
        if head.headers.contains_key(ORIGIN) {
            let what = "the request has an Origin, and web pages may not call a node";
            return Err(Problem::new(ErrorCode::NotAllowed, what, "call it from your server"));
        }
        if connection.is_plain_loopback && head.headers.get(HOST).is_some_and(|host| !is_loopback(host.as_bytes())) {
            let what = "the request has reached a loopback address under another name";
            return Err(Problem::new(ErrorCode::NotAllowed, what, "send localhost or 127.0.0.1 as its Host"));
        }
        let principal = self.node.front.identify(ListenerKind::Http, &connection.tls_peer, &head.headers);
        let scope = match operation {
            Operation::DescribeApi => Scope::AnyClient,
            Operation::ListBuckets => Scope::Cluster,
            _ => Scope::Bucket,
        };
        let intent = Intent::new(operation.name(), Kind::Describe, bucket).needing(operation.right());
        front::check(&self.node, &principal, &Intent { scope, ..intent })?;
        cluster_check::check(&self.node.cluster.name, &head.headers)?;
        Ok(principal)
    }
}

fn is_loopback(host: &[u8]) -> bool {
    Authority::try_from(host).is_ok_and(|authority| {
        let name = authority.host().trim_matches(['[', ']']);
        name.eq_ignore_ascii_case("localhost") || name.parse().is_ok_and(|ip: IpAddr| ip.to_canonical().is_loopback())
    })
}
