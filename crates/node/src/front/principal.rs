//! The principal of a call: the caller, its address, and the listener that it has used.
//!
//! This module identifies the callers of the clients' port. The DynamoDB API identifies its own, by their access keys.

use std::{
    net::SocketAddr,
    sync::{Arc, Weak},
};

use dynamo_admission::{Caller, Rights};
use dynamo_credentials::{Directory, WebCaller};
use dynamo_tls::{Name, Token, bearer};
use http::{HeaderMap, header::AUTHORIZATION};

use super::Front;
use crate::{system::clock::Clock, tls::TlsPeer};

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
struct Credentials {
    names: Arc<[Name]>,
    token: Option<Box<[u8]>>,
    tokens_generation: u64,
    web: Option<WebToken>,
}

/// What the rights of a web identity's token depend on.
struct WebToken {
    directory: Weak<Directory>,
    /// When the token ends, in seconds since 1970.
    end_s: u64,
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
        let token = headers.get(AUTHORIZATION).and_then(|header| bearer(header.as_bytes()));
        self.principal(listener, tls_peer.address, tls_peer.names.clone().unwrap_or_default(), token)
    }

    /// Identifies the caller again if the tokens or the roles have changed, or if its token has expired.
    pub fn renew(&self, principal: &mut Arc<Principal>) {
        let (Some(tls), Some(credentials)) = (&self.tls, &principal.credentials) else { return };
        let is_outdated = |web: &WebToken| {
            !std::ptr::eq(web.directory.as_ptr(), &**self.directory.load()) || Clock::wall_ms() / 1000 >= web.end_s
        };
        if credentials.tokens_generation != tls.tokens_generation() || credentials.web.as_ref().is_some_and(is_outdated)
        {
            let Credentials { names, token, .. } = credentials;
            *principal = self.principal(principal.listener, principal.from, names.clone(), token.as_deref());
        }
    }

    fn principal(
        &self,
        listener: ListenerKind,
        from: Option<SocketAddr>,
        names: Arc<[Name]>,
        token: Option<&[u8]>,
    ) -> Arc<Principal> {
        // Without TLS the port takes no credentials, and each caller has all rights.
        let Some(tls) = &self.tls else { return Principal::new(self.anonymous.clone(), from, listener) };
        let tokens_generation = tls.tokens_generation();
        let mut caller = tls.caller(&names, token.map(Token::of).as_ref());
        let mut web = None;
        // A JSON Web Token begins with `{"` in Base64.
        if let Some(text) = token.filter(|token| token.starts_with(b"ey")).and_then(|token| str::from_utf8(token).ok())
        {
            let directory = self.directory.load();
            let found = directory.web_caller(text, Clock::wall_ms() / 1000);
            let end_s = found.as_ref().map_or(u64::MAX, |found| found.end_s);
            web = Some(WebToken { directory: Arc::downgrade(&directory), end_s });
            caller = with_roles(caller, found);
        }
        let credentials = Credentials { names, token: token.map(Box::from), tokens_generation, web };
        Arc::new(Principal { caller, from, listener, credentials: Some(credentials) })
    }
}

/// A caller has the rights of all its credentials together.
fn with_roles(mut caller: Caller, found: Result<WebCaller, String>) -> Caller {
    let roles = match found {
        Ok(found) => found.caller,
        Err(problem) => {
            caller.token_problem = caller.rights.are_none().then(|| problem.into());
            return caller;
        }
    };
    if caller.rights.are_none() {
        return roles;
    }
    let name = match &**caller.name() {
        Caller::UNKNOWN => roles.name().to_string(),
        own => format!("{own}+{}", roles.name()),
    };
    let mut both =
        Caller::new(name, Arc::new(Rights { cluster: caller.rights.cluster.clone(), ..Rights::clone(&roles.rights) }));
    both.session = roles.session;
    both
}
