//! A caller at a listener.

use std::{net::SocketAddr, sync::Arc};

use dynamo_admission::{Caller, Intent, Kind};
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

/// Who calls, from where, and through which listener.
pub struct Principal {
    pub caller: Caller,
    pub from: Option<SocketAddr>,
    pub listener: ListenerKind,
    shown: Option<Shown>,
}

/// The credentials of a caller on the clients' port. A session or a listing checks them again when the tokens change.
#[derive(Clone)]
struct Shown {
    names: Arc<[Name]>,
    token: Option<Token>,
    tokens_number: u64,
}

impl Principal {
    /// For a listener that has identified the caller by itself.
    pub fn new(caller: Caller, from: Option<SocketAddr>, listener: ListenerKind) -> Arc<Self> {
        Arc::new(Self { caller, from, listener, shown: None })
    }
}

impl Front {
    /// Notes a caller whom the DynamoDB API or a TLS handshake has turned away. `name` is what it claims to be.
    pub fn note_unauthenticated_caller(
        &self,
        now_us: u64,
        name: &str,
        from: Option<SocketAddr>,
        listener: ListenerKind,
        (operation, result): (&'static str, &str),
    ) {
        let principal = Principal { caller: Caller::new(name, Arc::default()), from, listener, shown: None };
        self.audit.denied(now_us, &principal, &Intent::new(operation, Kind::Look, ""), result);
    }

    /// Identifies a caller on the clients' port, by its certificate and its token.
    pub fn identify(&self, listener: ListenerKind, tls_peer: &TlsPeer, headers: &HeaderMap) -> Arc<Principal> {
        let token = headers.get(AUTHORIZATION).and_then(|header| bearer(header.as_bytes())).map(Token::of);
        self.principal(listener, tls_peer.address, tls_peer.names.clone(), token)
    }

    /// Identifies the caller again if the tokens have changed.
    pub fn renew(&self, principal: &mut Arc<Principal>) {
        if let (Some(tls), Some(shown)) = (&self.tls, &principal.shown)
            && shown.tokens_number != tls.tokens_number()
        {
            let Shown { names, token, .. } = shown.clone();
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
        let Some(tls) = &self.tls else { return Principal::new(self.anonymous.clone(), from, listener) };
        let shown = Shown { names: names.unwrap_or_default(), token, tokens_number: tls.tokens_number() };
        Arc::new(Principal {
            caller: tls.caller(&shown.names, shown.token.as_ref()),
            from,
            listener,
            shown: Some(shown),
        })
    }
}
