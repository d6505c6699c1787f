//! Finds the caller for the credentials of a request.

use std::{
    collections::{BTreeMap, HashMap},
    sync::Arc,
};

use aws_lc_rs::digest::{SHA256, digest};
use dynamo_admission::{Caller, Rights, SessionInfo};
use dynamo_dynamodb_server::{ApiError, signature::Secret};
use dynamo_policy::Action;
use quick_cache::{Weighter, sync::Cache};

use crate::{
    AccessKey, EXPIRY_LEEWAY_S, Entry, EntryKind, Role,
    issuer::{self, Issuer, TokenProblem, WebIdentity},
    sealing::SealingKey,
    session::{Session, TOKEN_BYTES_MAX},
    settings::ID_BYTES_MAX,
};

/// The memory for sessions that were opened lately. It holds about 4,000 without a policy of their own.
const SESSIONS_BYTES: u64 = 8 << 20;
const SESSIONS: usize = 4096;
const WEB_CALLERS: usize = 1024;

/// The entries of a folder at one time.
pub struct Directory {
    entries: Vec<Entry>,
    /// There are two keys with one id while its secret is replaced.
    keys: HashMap<String, Arc<[AccessKey]>>,
    /// A name with several roles has none, because no session could tell which one it means.
    roles: BTreeMap<String, Vec<Arc<Role>>>,
    issuers: Vec<Arc<Issuer>>,
    /// The first one seals. Each opens what it has sealed.
    sealing_keys: Vec<Arc<SealingKey>>,
    sessions: Cache<String, OpenSession, SessionWeight>,
    /// By the digest of the token.
    web_callers: Cache<Vec<u8>, WebCaller>,
}

#[derive(Clone)]
struct OpenSession {
    key: Arc<[AccessKey]>,
    end_s: u64,
}

#[derive(Clone)]
struct SessionWeight;

impl Weighter<String, OpenSession> for SessionWeight {
    /// A parsed policy is much larger than its text.
    fn weight(&self, token: &String, _: &OpenSession) -> u64 {
        1024 + 8 * token.len() as u64
    }
}

/// What a request's key id stands for, before its signature is checked.
pub enum Claim {
    /// The port checks no keys.
    Open(Caller),
    /// The caller is that of the key which has signed.
    Keys(Arc<[AccessKey]>),
}

impl Claim {
    /// The claim at a port that gives each key these rights. The id is the caller's own text.
    pub fn open(key_id: &str, rights: Arc<Rights>) -> Self {
        Self::Open(Caller::new(["key:", &key_id[..key_id.floor_char_boundary(ID_BYTES_MAX)]].concat(), rights))
    }

    /// The caller with the first key whose secret `verify` accepts.
    ///
    /// # Errors
    /// That of `verify`.
    pub fn prove(self, verify: impl Fn(&Secret) -> Result<(), ApiError>) -> Result<Caller, ApiError> {
        let keys = match self {
            Self::Open(caller) => return Ok(caller),
            Self::Keys(keys) => keys,
        };
        let mut refusal = None;
        for key in keys.iter() {
            match verify(&key.secret) {
                Ok(()) => return Ok(key.caller.clone()),
                Err(error) => refusal = Some(error),
            }
        }
        Err(refusal.expect("a claim has a key"))
    }

    /// The name that the request claims.
    pub fn name(&self) -> &str {
        match self {
            Self::Open(caller) => caller.name(),
            Self::Keys(keys) => keys[0].caller.name(),
        }
    }
}

/// A web identity on the clients' port.
#[derive(Clone)]
pub struct WebCaller {
    /// It has an identity for each role that trusts the token, and has rights to buckets.
    pub caller: Caller,
    /// When its token ends, in seconds since 1970.
    pub end_s: u64,
}

impl Default for Directory {
    fn default() -> Self {
        Self::new(Vec::new())
    }
}

impl Directory {
    pub(crate) fn new(entries: Vec<Entry>) -> Self {
        let mut keys: HashMap<String, Vec<AccessKey>> = HashMap::new();
        let mut roles: BTreeMap<String, Vec<Arc<Role>>> = BTreeMap::new();
        let mut issuers = Vec::new();
        let mut sealing_keys = Vec::new();
        for entry in &entries {
            match entry.kind.clone() {
                EntryKind::Key(key, _) => keys.entry(key.id.clone()).or_default().push(key),
                EntryKind::Role(role) => roles.entry(role.name.clone()).or_default().push(role),
                EntryKind::Issuer(issuer) => issuers.push(issuer),
                EntryKind::SealingKeys(more) => sealing_keys.extend(more),
            }
        }
        Self {
            entries,
            keys: keys.into_iter().map(|(id, keys)| (id, keys.into())).collect(),
            roles,
            issuers,
            sealing_keys,
            sessions: Cache::with_weighter(SESSIONS, SESSIONS_BYTES, SessionWeight),
            web_callers: Cache::new(WEB_CALLERS),
        }
    }

    /// All entries, in the order of their files.
    pub fn entries(&self) -> &[Entry] {
        &self.entries
    }

    /// A sentence for each name that several roles have.
    pub(crate) fn conflicts(&self) -> impl Iterator<Item = String> {
        let names = self.roles.iter().filter(|(_, roles)| roles.len() > 1).map(|(name, _)| name);
        names.map(|name| format!("several sections have the role {name}, so it has no sessions: keep only one"))
    }

    /// The role with this name.
    pub fn role(&self, name: &str) -> Option<&Role> {
        if let [role] = &self.roles.get(name)?[..] { Some(role) } else { None }
    }

    /// The caller of an access key, by the key's name or id.
    pub fn key_named(&self, name: &str) -> Option<&Caller> {
        let is_named = |key: &&AccessKey| key.id == name || key.caller.name().strip_prefix("key:") == Some(name);
        let mut keys = self
            .entries
            .iter()
            .filter_map(|entry| if let EntryKind::Key(key, _) = &entry.kind { Some(key) } else { None });
        keys.find(is_named).map(|key| &key.caller)
    }

    pub(crate) fn sealing_key(&self) -> Option<&SealingKey> {
        self.sealing_keys.first().map(|key| &**key)
    }

    /// Looks up the credentials of a signed request. Its signature is checked later, because that needs the body.
    ///
    /// # Errors
    /// The key is unknown, or the token is not that of a session which lasts.
    pub fn claim(&self, key_id: &str, token: Option<&str>, now_s: u64) -> Result<Claim, ApiError> {
        let Some(token) = token else {
            return self.keys.get(key_id).cloned().map(Claim::Keys).ok_or_else(ApiError::unknown_key);
        };
        let session = match self.sessions.get(token) {
            Some(session) => session,
            None => self.open_session(token)?,
        };
        if session.key[0].id != key_id {
            return Err(ApiError::invalid_token("it belongs to another access key"));
        }
        if now_s >= session.end_s + EXPIRY_LEEWAY_S {
            return Err(ApiError::expired_token());
        }
        Ok(Claim::Keys(session.key))
    }

    fn open_session(&self, token: &str) -> Result<OpenSession, ApiError> {
        let foreign = || {
            ApiError::invalid_token(
                "no present sealing key of this cluster has made it. A key from a file needs no token, so unset \
                 AWS_SESSION_TOKEN",
            )
        };
        if token.len() > TOKEN_BYTES_MAX {
            return Err(foreign());
        }
        let (key, content) = self.sealing_keys.iter().find_map(|key| key.open(token)).ok_or_else(foreign)?;
        let newer = || ApiError::invalid_token("a later release has made it");
        let session: Session = serde_json::from_slice(&content).map_err(|_| newer())?;
        let Some(role) = self.role(&session.role).filter(|role| role.id == session.role_id) else {
            return Err(ApiError::invalid_token(&format!("its role {} was deleted", session.role)));
        };
        let end_s = session.end_s;
        let caller = session.into_caller(role).map_err(|_| newer())?;
        let access_key = AccessKey { id: key.id, secret: Arc::new(Secret::new(key.secret)), caller };
        let session = OpenSession { key: Arc::new([access_key]), end_s };
        self.sessions.insert(key.token, session.clone());
        Ok(session)
    }

    pub(crate) fn web_identity(&self, token: &str) -> Result<WebIdentity, TokenProblem> {
        issuer::verify(&self.issuers, token)
    }

    /// The roles that may give a web identity rights to buckets.
    fn roles_with_buckets(&self) -> impl Iterator<Item = &Role> {
        let has_buckets = |role: &&Role| {
            let policies = &role.identity().policies;
            policies.iter().any(|policy| Action::OF_BUCKETS.into_iter().any(|action| policy.may_allow(action)))
        };
        self.roles
            .keys()
            .filter_map(|name| self.role(name))
            .filter(|role| role.trusted_issuer.is_some())
            .filter(has_buckets)
    }

    /// Whether the clients' port has to admit callers that show only a token.
    pub fn opens_buckets(&self) -> bool {
        self.roles_with_buckets().next().is_some()
    }

    /// The caller that shows this token on the clients' port.
    ///
    /// # Errors
    /// Why the token gives no rights there.
    pub fn web_caller(&self, token: &str, now_s: u64) -> Result<WebCaller, String> {
        let token_digest = digest(&SHA256, token.as_bytes());
        if let Some(known) = self.web_callers.get(token_digest.as_ref()).filter(|known| now_s < known.end_s) {
            return Ok(known);
        }
        let WebIdentity { issuer, subject, tags, end_s, .. } =
            self.web_identity(token).map_err(|problem| problem.message().to_owned())?;

        let info = || SessionInfo { name: None, role_id: String::new(), subject: subject.clone(), tags: tags.clone() };
        let mut names = Vec::new();
        let mut identities = Vec::new();
        for role in self.roles_with_buckets() {
            if role.trusts_subject(&issuer, &subject) && role.refused_tag(&tags).is_none() {
                names.push(&**role.caller.name());
                identities.extend(role.session(info(), None)?.rights.identities.iter().cloned());
            }
        }
        if identities.is_empty() {
            return Err(format!("no role with rights to buckets trusts {subject}"));
        }
        let mut caller = Caller::new(names.join("+"), Arc::new(Rights { identities, ..Rights::default() }));
        caller.session = Some(Arc::new(info()));
        let web_caller = WebCaller { caller, end_s };
        self.web_callers.insert(token_digest.as_ref().to_vec(), web_caller.clone());
        Ok(web_caller)
    }
}
