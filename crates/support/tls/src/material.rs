//! Loads a certificate with its chain, its key, and the trusted authorities from files.
//!
//! Mounted files can change while they are read: the certificate may still be the old one and the key already the new
//! one. So [`Material::load`] checks that all of them fit together. Until they do, callers keep what they loaded
//! before.

use std::{
    fmt, fs, io,
    net::IpAddr,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use aws_lc_rs::digest;
use rustls::{
    RootCertStore,
    client::verify_server_cert_signed_by_trust_anchor,
    pki_types::{CertificateDer, PrivateKeyDer, UnixTime, pem::PemObject},
    server::ParsedCertificate,
    sign::CertifiedKey,
};
use x509_parser::{extensions::GeneralName, parse_x509_certificate};

use crate::{Name, names_of, provider};

/// A larger file is a wrong file.
const FILE_BYTES_MAX: u64 = 1 << 20;

/// The files to load.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Files {
    /// PEM: the certificate first, then the intermediate ones up to the trusted authority.
    pub certificate: PathBuf,
    /// PEM: the private key. It may be in the same file.
    pub key: PathBuf,
    /// PEM: the certificates of the trusted authorities.
    pub trust: PathBuf,
}

/// Why files can't be used. What was loaded before stays in use.
#[derive(Debug, thiserror::Error)]
pub enum LoadError {
    /// The file is missing or not readable.
    #[error("{}: {error}", .file.display())]
    Io {
        /// Its path, as it was configured.
        file: PathBuf,
        /// The error of the system.
        error: io::Error,
    },
    /// The contents are wrong.
    #[error("{}: {what}", .file.display())]
    Bad {
        /// Its path, as it was configured.
        file: PathBuf,
        /// What is wrong with it.
        what: String,
    },
    /// Certificate and key do not belong together. Either only one of them was replaced so far, or the files are
    /// wrong.
    #[error("{}: is not the key of the certificate in {}: {error}", .key.display(), .certificate.display())]
    Mismatch {
        /// The certificate's file.
        certificate: PathBuf,
        /// The key's file.
        key: PathBuf,
        /// The error of rustls.
        error: rustls::Error,
    },
}

/// The trusted authorities.
#[derive(Clone)]
pub struct Trust {
    /// As rustls takes it.
    pub roots: Arc<RootCertStore>,
    /// SHA-256 of each authority's certificate, in hex, sorted.
    pub fingerprints: Vec<String>,
    /// In the order of the file.
    authorities: Vec<Authority>,
}

/// One trusted authority.
#[derive(Clone)]
struct Authority {
    fingerprint: String,
    /// Trusts only this authority.
    roots: RootCertStore,
}

/// When a certificate is valid, in seconds since the Unix epoch.
#[derive(Clone, Copy)]
pub(crate) struct Validity {
    pub not_before_s: i64,
    pub not_after_s: i64,
}

impl Trust {
    /// Reads a PEM bundle.
    ///
    /// # Errors
    /// It has no certificate, or one that can't be used.
    pub fn read(file: &Path, pem: &[u8]) -> Result<Self, LoadError> {
        let bad = |what: String| LoadError::Bad { file: file.to_owned(), what };
        let mut roots = RootCertStore::empty();
        let mut authorities = Vec::new();
        for certificate in certificates(file, pem)? {
            let mut alone = RootCertStore::empty();
            let fingerprint = fingerprint(&certificate);
            alone.add(certificate).map_err(|error| bad(format!("a certificate that can't be trusted: {error}")))?;
            roots.roots.extend(alone.roots.iter().cloned());
            authorities.push(Authority { fingerprint, roots: alone });
        }

        let mut fingerprints = Vec::from_iter(authorities.iter().map(|authority| authority.fingerprint.clone()));
        fingerprints.sort();
        fingerprints.dedup();
        Ok(Self { roots: Arc::new(roots), fingerprints, authorities })
    }

    /// The fingerprint of the authority that signed a chain, or an empty string if none of these did. The check uses
    /// the middle of the certificate's validity, so that it also works for an expired one.
    fn signer_of(&self, chain: &[CertificateDer<'static>], validity: Validity) -> String {
        let Some((leaf, intermediates)) = chain.split_first() else { return String::new() };
        let Ok(parsed) = ParsedCertificate::try_from(leaf) else { return String::new() };
        let middle = u64::try_from(validity.not_before_s / 2 + validity.not_after_s / 2).unwrap_or_default();
        let at = UnixTime::since_unix_epoch(Duration::from_secs(middle));
        let algorithms = provider().signature_verification_algorithms.all;
        let has_signed = |authority: &&Authority| {
            verify_server_cert_signed_by_trust_anchor(&parsed, &authority.roots, intermediates, at, algorithms).is_ok()
        };
        self.authorities.iter().find(has_signed).map(|authority| authority.fingerprint.clone()).unwrap_or_default()
    }

    /// The fingerprint of the first authority in the file. If several are trusted, this is the one that signs now.
    pub fn first(&self) -> &str {
        self.authorities.first().map_or("", |authority| &authority.fingerprint)
    }
}

/// The contents of the files, which fit together.
pub struct Material {
    /// The certificate and its chain.
    pub chain: Vec<CertificateDer<'static>>,
    /// The private key of the chain's first certificate.
    pub(crate) key: PrivateKeyDer<'static>,
    /// The trusted authorities.
    pub trust: Trust,
    /// The names in the certificate.
    pub names: Vec<Name>,
    /// SHA-256 of the certificate, in hex.
    pub fingerprint: String,
    /// SHA-256 of the certificate of the authority that signed it, in hex. Empty if no trusted authority did.
    pub signed_by: String,
    /// Start of its validity, in seconds since the Unix epoch.
    pub not_before_s: i64,
    /// End of its validity.
    pub not_after_s: i64,
    /// Digest of all files, to detect changes.
    digest: [u8; 32],
}

/// Leaves out the key.
impl fmt::Debug for Material {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Material")
            .field("names", &self.names)
            .field("fingerprint", &self.fingerprint)
            .field("trust", &self.trust.fingerprints)
            .finish_non_exhaustive()
    }
}

impl Material {
    /// Reads all files.
    ///
    /// # Errors
    /// One of them can't be used, or they don't fit together.
    pub fn load(files: &Files) -> Result<Self, LoadError> {
        let certificate = read(&files.certificate)?;
        let key = read(&files.key)?;
        let trust = read(&files.trust)?;
        let digest = digest_of(&[&certificate, &key, &trust]);

        let chain = certificates(&files.certificate, &certificate)?;
        let key = private_key(&files.key, &key)?;
        // This fails if the key does not belong to the certificate.
        CertifiedKey::from_der(chain.clone(), key.clone_key(), &provider()).map_err(|error| LoadError::Mismatch {
            certificate: files.certificate.clone(),
            key: files.key.clone(),
            error,
        })?;
        let validity = validity(&chain[0]).ok_or_else(|| LoadError::Bad {
            file: files.certificate.clone(),
            what: "the first certificate can't be read".to_owned(),
        })?;
        let trust = Trust::read(&files.trust, &trust)?;
        Ok(Self {
            names: names_of(&chain[0]),
            fingerprint: fingerprint(&chain[0]),
            signed_by: trust.signer_of(&chain, validity),
            trust,
            chain,
            key,
            not_before_s: validity.not_before_s,
            not_after_s: validity.not_after_s,
            digest,
        })
    }

    /// Whether the certificate lists this very host name or IP address. A wildcard matches only itself.
    pub fn lists_host(&self, host: &str) -> bool {
        let Ok((_, parsed)) = parse_x509_certificate(&self.chain[0]) else { return false };
        let Ok(Some(names)) = parsed.subject_alternative_name() else { return false };
        names.value.general_names.iter().any(|name| match (name, host.parse()) {
            (GeneralName::DNSName(name), Err(_)) => name.eq_ignore_ascii_case(host),
            (GeneralName::IPAddress(bytes), Ok(IpAddr::V4(address))) => *bytes == address.octets(),
            (GeneralName::IPAddress(bytes), Ok(IpAddr::V6(address))) => *bytes == address.octets(),
            _ => false,
        })
    }

    /// Whether both were loaded from the same contents.
    pub fn is_same_as(&self, other: &Self) -> bool {
        self.digest == other.digest
    }
}

/// SHA-256 of a certificate, in hex. `openssl x509 -fingerprint -sha256` shows the same, with colons.
pub fn fingerprint(certificate: &CertificateDer<'_>) -> String {
    digest::digest(&digest::SHA256, certificate).as_ref().iter().map(|byte| format!("{byte:02x}")).collect()
}

/// The text of a file, as UTF-8.
pub(crate) fn read(file: &Path) -> Result<Vec<u8>, LoadError> {
    let failed = |error| LoadError::Io { file: file.to_owned(), error };
    if fs::metadata(file).map_err(failed)?.len() > FILE_BYTES_MAX {
        let what = format!("has more than {FILE_BYTES_MAX} bytes: is it the right file?");
        return Err(LoadError::Bad { file: file.to_owned(), what });
    }
    let bytes = fs::read(file).map_err(failed)?;
    let text = dynamo_text::decode(bytes);
    text.map(String::into_bytes).map_err(|error| LoadError::Bad { file: file.to_owned(), what: error.to_string() })
}

/// The certificates of a PEM text, which must have at least one.
pub(crate) fn certificates(file: &Path, pem: &[u8]) -> Result<Vec<CertificateDer<'static>>, LoadError> {
    let bad = |what: String| LoadError::Bad { file: file.to_owned(), what };
    let parsed: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(pem).collect();
    let certificates = parsed.map_err(|error| bad(format!("is no PEM: {error}")))?;
    if certificates.is_empty() {
        return Err(bad("holds no certificate (BEGIN CERTIFICATE)".to_owned()));
    }
    Ok(certificates)
}

pub(crate) fn private_key(file: &Path, pem: &[u8]) -> Result<PrivateKeyDer<'static>, LoadError> {
    PrivateKeyDer::from_pem_slice(pem).map_err(|error| LoadError::Bad {
        file: file.to_owned(),
        // The message does not repeat the contents.
        what: format!("holds no private key (BEGIN PRIVATE KEY): {error}"),
    })
}

pub(crate) fn digest_of(parts: &[&[u8]]) -> [u8; 32] {
    let mut context = digest::Context::new(&digest::SHA256);
    for part in parts {
        // With the lengths, bytes that move from one part to the next change the digest.
        context.update(&(part.len() as u64).to_be_bytes());
        context.update(part);
    }
    context.finish().as_ref().try_into().expect("SHA-256 has 32 bytes")
}

pub(crate) fn validity(certificate: &CertificateDer<'_>) -> Option<Validity> {
    let (_, parsed) = parse_x509_certificate(certificate).ok()?;
    let validity = parsed.validity();
    Some(Validity { not_before_s: validity.not_before.timestamp(), not_after_s: validity.not_after.timestamp() })
}
