//! Seals the token of a session, and derives the session's access key from that token.
//!
//! A token is Base64 of a version, the id of its sealing key, a random nonce, and the encrypted content. The token
//! alone signs nothing: each request shows it, and only a holder of the sealing key can derive the secret from it.

use aws_lc_rs::{
    aead::{AES_256_GCM_SIV, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey},
    hmac,
};
use base64::{Engine, engine::general_purpose::STANDARD};
use dynamo_dynamodb_server::signature::SESSION_KEY_PREFIX;

const VERSION: u8 = 1;
const HEADER_BYTES: usize = 1 + 4;

/// A key that seals tokens. It has no `Debug`, so it can't get into a log.
pub struct SealingKey {
    header: [u8; HEADER_BYTES],
    cipher: LessSafeKey,
    secrets: hmac::Key,
}

/// The three texts that a client needs to sign as a session.
pub(crate) struct SessionKey {
    pub id: String,
    pub secret: String,
    pub token: String,
}

impl SealingKey {
    pub(crate) fn new(secret: &str) -> Self {
        let root = hmac::Key::new(hmac::HMAC_SHA256, secret.as_bytes());
        let derived = |purpose: &str| hmac::sign(&root, format!("dynamo sessions: {purpose}").as_bytes());
        let mut header = [VERSION; HEADER_BYTES];
        header[1..].copy_from_slice(&derived("id").as_ref()[..HEADER_BYTES - 1]);
        let cipher = UnboundKey::new(&AES_256_GCM_SIV, derived("cipher").as_ref()).expect("it has 32 bytes");
        let secrets = hmac::Key::new(hmac::HMAC_SHA256, derived("secrets").as_ref());
        Self { header, cipher: LessSafeKey::new(cipher), secrets }
    }

    /// Names the key in the audit log.
    pub(crate) fn id(&self) -> String {
        hex(&self.header[1..])
    }

    pub(crate) fn seal(&self, mut content: Vec<u8>) -> SessionKey {
        let mut nonce = [0; NONCE_LEN];
        aws_lc_rs::rand::fill(&mut nonce).expect("the system has a random source");
        self.cipher
            .seal_in_place_append_tag(Nonce::assume_unique_for_key(nonce), Aad::from(self.header), &mut content)
            .expect("the content is small");
        self.session_key(&nonce, STANDARD.encode([&self.header[..], &nonce, &content].concat()))
    }

    /// The session's key and the content. `None` unless this key has sealed the token.
    pub(crate) fn open(&self, token: &str) -> Option<(SessionKey, Vec<u8>)> {
        let bytes = STANDARD.decode(token).ok()?;
        let (nonce, sealed) = bytes.strip_prefix(&self.header)?.split_first_chunk::<NONCE_LEN>()?;
        let mut sealed = sealed.to_vec();
        let content = self
            .cipher
            .open_in_place(Nonce::assume_unique_for_key(*nonce), Aad::from(self.header), &mut sealed)
            .ok()?;
        Some((self.session_key(nonce, token.to_owned()), content.to_vec()))
    }

    fn session_key(&self, nonce: &[u8; NONCE_LEN], token: String) -> SessionKey {
        // 30 bytes give 40 characters, as AWS's secrets have.
        let secret = STANDARD.encode(&hmac::sign(&self.secrets, token.as_bytes()).as_ref()[..30]);
        SessionKey { id: format!("{SESSION_KEY_PREFIX}{}", hex(&nonce[..8]).to_uppercase()), secret, token }
    }
}

pub(crate) fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}
