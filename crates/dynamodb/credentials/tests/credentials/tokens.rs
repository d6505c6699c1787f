//! The tokens of web identities.

use aws_lc_rs::{
    hmac,
    rand::SystemRandom,
    signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, KeyPair},
};
use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD as BASE64};
use dynamo_admission::{Right, Scope};
use serde_json::{Value, json};

use crate::support::*;

const FILE: &str = "[i]\nissuer = https://issuer\naudience = cluster\npublic_keys = i.jwks.json\n\
    [r]\nrole = web\nrole_id = 1\npolicy = a.policy.json\ntrusted_issuer = https://issuer\ntrusted_subjects = ns:web\n";
const BUCKETS: &str =
    r#"{"Statement": {"Effect": "Allow", "Action": "bucket:ReadKey", "Resource": "arn:aws:bucket:::carts"}}"#;

struct Signer(EcdsaKeyPair);

impl Signer {
    fn new() -> Signer {
        Signer(EcdsaKeyPair::generate(&ECDSA_P256_SHA256_FIXED_SIGNING).unwrap())
    }

    fn public_keys(&self) -> String {
        let (x, y) = self.0.public_key().as_ref()[1..].split_at(32);
        json!({"keys": [{"kty": "EC", "crv": "P-256", "x": BASE64.encode(x), "y": BASE64.encode(y)}]}).to_string()
    }

    fn keys(&self) -> Keys {
        Keys::with(&[("a", FILE), ("s", SEALING), ("a.policy.json", BUCKETS), ("i.jwks.json", &self.public_keys())])
    }

    /// `changes` replaces claims, and removes those that are null.
    fn token(&self, algorithm: &str, changes: &Value) -> String {
        let mut claims = json!({"iss": "https://issuer", "aud": ["cluster"], "sub": "ns:web", "exp": now_s() + 600});
        claims.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
        claims.as_object_mut().unwrap().retain(|_, value| !value.is_null());
        let signed = [json!({"alg": algorithm}), claims].map(|part| BASE64.encode(part.to_string())).join(".");
        let signature = match algorithm {
            "none" => Vec::new(),
            "HS256" => {
                let key = hmac::Key::new(hmac::HMAC_SHA256, self.0.public_key().as_ref());
                hmac::sign(&key, signed.as_bytes()).as_ref().to_vec()
            }
            _ => self.0.sign(&SystemRandom::new(), signed.as_bytes()).unwrap().as_ref().to_vec(),
        };
        format!("{signed}.{}", BASE64.encode(signature))
    }
}

#[test]
fn a_token_gives_a_session_and_opens_the_buckets_of_its_role() {
    let signer = Signer::new();
    let keys = signer.keys();
    let token = signer.token("ES256", &json!({})) + "\n";
    let session = keys.assume(None, "web", &[("WebIdentityToken", &token)]).unwrap();
    assert_eq!(keys.sign_in(&session, 0).unwrap().session.unwrap().subject, "ns:web");

    let caller = keys.directory().web_caller(&token, now_s()).unwrap().caller;
    assert!(caller.check(Right::Read, Scope::Bucket, "carts").is_ok());
    for (right, scope, bucket) in [
        (Right::Read, Scope::Bucket, "default"),
        (Right::Write, Scope::Bucket, "carts"),
        (Right::List, Scope::Bucket, "carts"),
        (Right::Read, Scope::Cluster, "carts"),
        (Right::Backup, Scope::Bucket, "carts"),
    ] {
        assert!(caller.check(right, scope, bucket).is_err(), "{right:?} {scope:?} {bucket}");
    }
}

#[test]
fn a_wrong_algorithm_issuer_audience_subject_or_time_is_refused() {
    const INVALID: &str = "InvalidIdentityToken";
    let signer = Signer::new();
    let keys = signer.keys();
    let with = |changes: Value| signer.token("ES256", &changes);
    let tags = json!({"https://aws.amazon.com/tags": {"principal_tags": {"admin": ["yes"]}}});
    for (token, code, cause) in [
        (signer.token("none", &json!({})), INVALID, "can't be read"),
        (signer.token("HS256", &json!({})), INVALID, "no public key"),
        (signer.token("ES384", &json!({})), INVALID, "no public key"),
        (signer.token("RS256", &json!({})), INVALID, "no public key"),
        (Signer::new().token("ES256", &json!({})), INVALID, "no public key"),
        (with(json!({"iss": "https://other"})), INVALID, "does not trust the token's issuer"),
        (with(json!({"aud": "https://kubernetes.default.svc"})), INVALID, "not for the audience cluster"),
        (with(json!({"aud": null})), INVALID, "aud"),
        (with(json!({"exp": null})), INVALID, "exp"),
        (with(json!({"nbf": now_s() + 600})), INVALID, "not valid yet"),
        (with(json!({"exp": now_s() - 600})), "ExpiredTokenException", "has expired"),
        (with(json!({"sub": "ns:web2"})), "AccessDenied", "does not trust ns:web2"),
        (with(tags), "AccessDenied", "does not list admin"),
        (with(json!({"long": "x".repeat(20_000)})), INVALID, "over 20000 bytes"),
    ] {
        refused(keys.assume(None, "web", &[("WebIdentityToken", &token)]), code, cause);
        assert!(keys.directory().web_caller(&token, now_s()).is_err(), "{cause}");
    }
    dynamo_test_support::fuzz::with_random_bytes(2000, |bytes| {
        let token = format!("{}.{}.", BASE64.encode(r#"{"alg":"ES256"}"#), BASE64.encode(bytes));
        assert!(keys.directory().web_caller(&token, now_s()).is_err());
    });
}

#[test]
fn an_audience_can_be_kept_for_some_subjects() {
    let signer = Signer::new();
    let mut keys = signer.keys();
    let token = signer.token("ES256", &json!({"aud": "short"}));
    for (subjects, is_accepted) in [("ns:*", true), ("other:*", false)] {
        let issuer =
            format!("issuer = https://issuer\naudience = short\nsubjects = {subjects}\npublic_keys = i.jwks.json");
        assert!(keys.write(&[("short", &issuer)]).is_empty());
        assert_eq!(keys.assume(None, "web", &[("WebIdentityToken", &token)]).is_ok(), is_accepted);
    }
}

#[test]
fn a_role_trusts_its_subjects_only_from_its_own_issuer() {
    let second = Signer::new();
    let mut keys = Signer::new().keys();
    let issuer = "issuer = https://second\naudience = cluster\npublic_keys = second.jwks.json\n";
    assert!(keys.write(&[("second", issuer), ("second.jwks.json", &second.public_keys())]).is_empty());
    let assume = |changes| keys.assume(None, "web", &[("WebIdentityToken", &second.token("ES256", &changes))]);
    refused(assume(json!({"iss": "https://second"})), "AccessDenied", "does not trust");
    refused(assume(json!({})), "InvalidIdentityToken", "no public key");
}
