//! Decides who may call: the callers of gRPC, with the same rights, but no web page.
//!
//! A page could use its visitor's browser to reach a cluster. Its writes have an `Origin`. Its reads have none if it
//! points its own host name at the node (DNS rebinding), so a loopback address without TLS takes only loopback names.

use std::net::IpAddr;

use dynamo_request::Refused;
use dynamo_wire::v1::ErrorCode;
use http::{
    StatusCode,
    header::{HOST, ORIGIN},
    request::Parts,
    uri::Authority,
};
use tonic::Code;

use super::{HttpApi, problem::Problem};
use crate::{
    service::cluster_check,
    tls::{Grant, Right, Speaker, allowed},
};

/// What a request's connection says about its caller.
#[derive(Clone)]
pub(super) struct Visitor {
    pub speaker: Speaker,
    pub is_plain_loopback: bool,
}

impl HttpApi {
    pub(super) fn admit(&self, head: &Parts, visitor: &Visitor, needed: Right) -> Result<Option<Grant>, Problem> {
        if head.headers.contains_key(ORIGIN) {
            let what = "the request has an Origin, and web pages may not call a node";
            return Err(Problem::new(ErrorCode::NotAllowed, what, "call it from your server"));
        }
        if visitor.is_plain_loopback && head.headers.get(HOST).is_some_and(|host| !is_loopback(host.as_bytes())) {
            let what = "the request has reached a loopback address under another name";
            return Err(Problem::new(ErrorCode::NotAllowed, what, "send localhost or 127.0.0.1 as its Host"));
        }
        let grant = self.tls.as_ref().map(|tls| allowed(tls, needed, &visitor.speaker, &head.headers)).transpose();
        let grant = grant.map_err(|why| {
            let problem = Problem::from(Refused::new(ErrorCode::NotAllowed, why.message()));
            if why.code() == Code::Unauthenticated { problem.with(StatusCode::UNAUTHORIZED) } else { problem }
        })?;
        cluster_check::check(&self.node.cluster.name, &head.headers)
            .map_err(|why| Refused::new(ErrorCode::OtherCluster, why.message()))?;
        Ok(grant)
    }
}

fn is_loopback(host: &[u8]) -> bool {
    Authority::try_from(host).is_ok_and(|authority| {
        let name = authority.host().trim_matches(['[', ']']);
        name.eq_ignore_ascii_case("localhost") || name.parse().is_ok_and(|ip: IpAddr| ip.to_canonical().is_loopback())
    })
}
