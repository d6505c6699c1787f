//! The principal of a call: the caller, its address, and the listener that it has used.
//!
//! This module identifies the callers of the clients' port. The DynamoDB API identifies its own, by their access keys.

use std::{net::SocketAddr, sync::Arc};

use dynamo_admission::Caller;
use dynamo_tls::{Name, Token, bearer};
use http::{HeaderMap, header::AUTHORIZATION};

use super::Front;
use crate::tls::TlsPeer;

/// How a call has reached the node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize)]
#[serde(rename_all = "lowercase")]
pub enum ListenerKind {
    Grpc,
    Frames,
    Http,
    DynamoDb,
    /// It has got no further than the TLS handshake.
    Tls,
    /// Through none: the node works for itself, or for a peer.
    Inside,
}

/// The caller of a call, with its address and its listener.
pub struct Principal {
    pub caller: Caller,
    pub from: Option<SocketAddr>,
    pub listener: ListenerKind,
    credentials: Option<Credentials>,
}

/// The credentials of a caller on the clients' port. A session or a listing checks them again when the tokens change.
#[derive(Clone)]
struct Credentials {
    names: Arc<[Name]>,
    token: Option<Token>,
    tokens_generation: u64,
}

impl Principal {
    /// For a listener that has identified the caller by itself.
    pub fn new(caller: Caller, from: Option<SocketAddr>, listener: ListenerKind) -> Arc<Self> {
        Arc::new(Self { caller, from, listener, credentials: None })
    }

    /// A caller that has proved no identity, for the audit log. It has no rights. `name` is what it claims to be.
    pub fn unauthenticated(name: &str, from: Option<SocketAddr>, listener: ListenerKind) -> Self {
        Self { caller: Caller::new(name, Arc::default()), from, listener, credentials: None }
    }
}

impl Front {
    /// Identifies a caller on the clients' port, by its certificate and its token.
    pub fn identify(&self, listener: ListenerKind, tls_peer: &TlsPeer, headers: &HeaderMap) -> Arc<Principal> {
        let token = headers.get(AUTHORIZATION).and_then(|header| bearer(header.as_bytes())).map(Token::of);
        self.principal(listener, tls_peer.address, tls_peer.names.clone(), token)
    }

    /// Identifies the caller again if the tokens have changed.
    pub fn renew(&self, principal: &mut Arc<Principal>) {
        if let (Some(tls), Some(credentials)) = (&self.tls, &principal.credentials)
            && credentials.tokens_generation != tls.tokens_generation()
        {
            let Credentials { names, token, .. } = credentials.clone();
            *principal = self.principal(principal.listener, principal.from, Some(names), token);
        }
    }

    fn principal(
        &self,
        listener: ListenerKind,
        from: Option<SocketAddr>,
        names: Option<Arc<[Name]>>,
        token: Option<Token>,
    ) -> Arc<Principal> {
        // Without TLS the port takes no credentials, and each caller has all rights.
        let Some(tls) = &self.tls else { return Principal::new(self.anonymous.clone(), from, listener) };
        let credentials =
            Credentials { names: names.unwrap_or_default(), token, tokens_generation: tls.tokens_generation() };
        Arc::new(Principal {
            caller: tls.caller(&credentials.names, credentials.token.as_ref()),
            from,
            listener,
            credentials: Some(credentials),
        })
    }
}
