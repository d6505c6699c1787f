//! Checks the token of a web identity, such as a ServiceAccount's, with the public keys of its issuer. No node asks the
//! issuer, so tokens work while it is down, and stay valid until they expire.

use std::{collections::BTreeMap, sync::Arc};

use dynamo_policy::Tags;
use jsonwebtoken::{
    Algorithm, DecodingKey, Validation,
    errors::{Error, ErrorKind},
    jwk::{AlgorithmParameters, EllipticCurve, JwkSet, PublicKeyUse},
};
use serde::Deserialize;

use crate::session::check_tags;

/// As on AWS.
pub(crate) const TOKEN_BYTES_MAX: usize = 20_000;
const SUBJECT_BYTES_MAX: usize = 512;
/// A token without a key's id is checked with each key.
const KEYS_MAX: usize = 32;
/// By how much the issuer's clock may differ.
const LEEWAY_S: u64 = 60;

/// A signer of tokens that the cluster trusts.
pub struct Issuer {
    url: String,
    audience: String,
    /// The only subjects that may use this audience. Empty: all.
    subjects: Vec<String>,
    keys: Vec<PublicKey>,
}

struct PublicKey {
    id: Option<String>,
    /// They follow from the key, never from the token. So no token can pass a public key off as a shared secret.
    algorithms: Vec<Algorithm>,
    key: DecodingKey,
}

/// The holder of a valid token.
pub(crate) struct WebIdentity {
    pub issuer: String,
    pub audience: String,
    pub subject: String,
    pub tags: Tags,
    /// When the token stops being accepted, in seconds since 1970.
    pub end_s: u64,
}

/// Why a token is refused.
#[derive(Debug)]
pub(crate) enum TokenProblem {
    Expired,
    Invalid(String),
}

impl TokenProblem {
    pub fn message(&self) -> &str {
        match self {
            Self::Expired => "the token has expired",
            Self::Invalid(why) => why,
        }
    }
}

#[derive(Deserialize)]
struct Claims {
    iss: String,
    sub: String,
    exp: f64,
    #[serde(rename = "https://aws.amazon.com/tags", default)]
    tags: TagsClaim,
}

#[derive(Default, Deserialize)]
struct TagsClaim {
    #[serde(default)]
    principal_tags: BTreeMap<String, [String; 1]>,
}

impl Issuer {
    /// `public_keys` is a JSON Web Key Set.
    pub(crate) fn new(url: &str, audience: &str, subjects: &[String], public_keys: &str) -> Result<Self, String> {
        use Algorithm::{ES256, ES384, RS256, RS384, RS512};
        let set: JwkSet =
            serde_json::from_str(public_keys).map_err(|error| format!("it is no JSON Web Key Set: {error}"))?;
        let mut keys = Vec::new();
        for key in set.keys.iter().filter(|key| key.common.public_key_use != Some(PublicKeyUse::Encryption)) {
            let algorithms: &[_] = match &key.algorithm {
                AlgorithmParameters::RSA(_) => &[RS256, RS384, RS512],
                AlgorithmParameters::EllipticCurve(key) if key.curve == EllipticCurve::P256 => &[ES256],
                AlgorithmParameters::EllipticCurve(key) if key.curve == EllipticCurve::P384 => &[ES384],
                _ => continue,
            };
            let is_named = |algorithm: &Algorithm| {
                key.common.key_algorithm.is_none_or(|named| named.to_string().parse().ok() == Some(*algorithm))
            };
            let algorithms = algorithms.iter().copied().filter(is_named).collect();
            let id = key.common.key_id.clone();
            let key = DecodingKey::from_jwk(key).map_err(|error| format!("a key can't be read: {error}"))?;
            keys.push(PublicKey { id, algorithms, key });
        }
        if !(1..=KEYS_MAX).contains(&keys.len()) {
            return Err(format!("expected 1 to {KEYS_MAX} public keys for signatures, of RSA, P-256 or P-384"));
        }
        Ok(Self { url: url.to_owned(), audience: audience.to_owned(), subjects: subjects.to_vec(), keys })
    }

    fn verify(&self, token: &str) -> Result<WebIdentity, TokenProblem> {
        let header = jsonwebtoken::decode_header(token).map_err(|error| self.problem(&error))?;
        let mut validation = Validation::new(header.alg);
        validation.set_issuer(&[&self.url]);
        validation.set_audience(&[&self.audience]);
        validation.set_required_spec_claims(&["iss", "aud", "sub", "exp"]);
        validation.validate_nbf = true;
        validation.leeway = LEEWAY_S;

        let fits = |key: &&PublicKey| {
            key.algorithms.contains(&header.alg) && header.kid.as_ref().zip(key.id.as_ref()).is_none_or(|(a, b)| a == b)
        };
        for PublicKey { key, .. } in self.keys.iter().filter(fits) {
            match jsonwebtoken::decode::<Claims>(token, key, &validation) {
                Ok(decoded) => return self.identity(decoded.claims).map_err(TokenProblem::Invalid),
                Err(error) if *error.kind() == ErrorKind::InvalidSignature => {}
                Err(error) => return Err(self.problem(&error)),
            }
        }
        Err(TokenProblem::Invalid("no public key of the token's issuer fits its algorithm and its signature".into()))
    }

    fn identity(&self, Claims { iss, sub, exp, tags }: Claims) -> Result<WebIdentity, String> {
        if !(1..=SUBJECT_BYTES_MAX).contains(&sub.len()) || sub.contains(char::is_control) {
            return Err(format!("the token's subject must have 1 to {SUBJECT_BYTES_MAX} bytes of text"));
        }
        if !self.subjects.is_empty() && !is_listed(&sub, &self.subjects) {
            return Err(format!("the audience {} is not for {sub}", self.audience));
        }
        let tags = Vec::from_iter(tags.principal_tags.into_iter().map(|(key, [value])| (key, value)));
        check_tags(&tags)?;
        let end_s = (exp as u64).saturating_add(LEEWAY_S);
        Ok(WebIdentity { issuer: iss, audience: self.audience.clone(), subject: sub, tags, end_s })
    }

    fn problem(&self, error: &Error) -> TokenProblem {
        TokenProblem::Invalid(match error.kind() {
            ErrorKind::ExpiredSignature => return TokenProblem::Expired,
            ErrorKind::ImmatureSignature => "the token is not valid yet, so check the clocks".to_owned(),
            ErrorKind::InvalidAudience => format!("the token is not for the audience {}", self.audience),
            _ => format!("the token can't be read: {:.200}", error.to_string()),
        })
    }
}

/// A trailing `*` in the list matches any rest.
pub(crate) fn is_listed(subject: &str, list: &[String]) -> bool {
    list.iter().any(|name| name.strip_suffix('*').map_or(name == subject, |start| subject.starts_with(start)))
}

/// Checks a token with the issuers that have the name which it claims. The error is that of the last one.
pub(crate) fn verify(issuers: &[Arc<Issuer>], token: &str) -> Result<WebIdentity, TokenProblem> {
    #[derive(Deserialize)]
    struct Claimed {
        iss: String,
    }

    if token.len() > TOKEN_BYTES_MAX {
        return Err(TokenProblem::Invalid(format!("the token has over {TOKEN_BYTES_MAX} bytes")));
    }
    // A file with a token may end with a line break.
    let token = token.trim();
    let Ok(Claimed { iss }) = jsonwebtoken::dangerous::insecure_decode_claims(token) else {
        return Err(TokenProblem::Invalid("the token is no JSON Web Token with an issuer".to_owned()));
    };
    let mut result = Err(TokenProblem::Invalid(format!("the cluster does not trust the token's issuer {iss:.200?}")));
    for issuer in issuers.iter().filter(|issuer| issuer.url == iss) {
        result = issuer.verify(token);
        if result.is_ok() {
            break;
        }
    }
    result
}
