//! Which servers `--s3-ca` makes trusted: those that an authority in the file has signed, and those whose own
//! certificate is in the file. The usual check refuses the certificate of `openssl req -x509`, which is an authority's.

use std::{path::Path, sync::Arc, time::Duration};

use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, SignatureScheme,
    client::{
        danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
        verify_server_name,
    },
    crypto::aws_lc_rs::default_provider,
    pki_types::{CertificateDer, ServerName, UnixTime, pem::PemObject},
    server::ParsedCertificate,
};
use rustls_platform_verifier::Verifier;
use x509_parser::parse_x509_certificate;

use super::{Error, credentials::read_text};

/// As in the client that `object_store` builds.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// An HTTP client that trusts the system's authorities and the certificates in a PEM file.
pub fn client(path: &Path, allow_http: bool) -> Result<reqwest::Client, Error> {
    let client = builder(path)?.https_only(!allow_http).build();
    client.map_err(|error| Error::refused(format!("{} can't be used: {error}", path.display())))
}

/// The same, for further settings.
pub fn builder(path: &Path) -> Result<reqwest::ClientBuilder, Error> {
    let refused = |why: &str| Error::refused(format!("{} {why}. Give a file in PEM format", path.display()));
    let given = CertificateDer::pem_slice_iter(read_text(path)?.as_bytes()).collect::<Result<Vec<_>, _>>();
    let given = given.ok().filter(|given| !given.is_empty()).ok_or_else(|| refused("holds no certificate"))?;

    let unusable = |error: rustls::Error| refused(&format!("can't be used: {error}"));
    let provider = Arc::new(default_provider());
    let system = Verifier::new_with_extra_roots(given.clone(), provider.clone()).map_err(unusable)?;
    let config =
        ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions().map_err(unusable)?;
    let config = config.dangerous().with_custom_certificate_verifier(Arc::new(Trust { system, given }));
    Ok(reqwest::Client::builder()
        .tls_backend_preconfigured(config.with_no_client_auth())
        .user_agent(concat!("dynamo-backup/", env!("CARGO_PKG_VERSION")))
        .connect_timeout(CONNECT_TIMEOUT)
        .http1_only())
}

/// Accepts a certificate that is in the file. Any other goes to the system's verifier, which also knows the file.
#[derive(Debug)]
struct Trust {
    system: Verifier,
    given: Vec<CertificateDer<'static>>,
}

impl ServerCertVerifier for Trust {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        host: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        if self.given.iter().all(|given| given.as_ref() != certificate.as_ref()) {
            return self.system.verify_server_cert(certificate, intermediates, host, ocsp, now);
        }

        // The user has given this very certificate, so it needs no signer. Its dates and hosts still count.
        let (_, parsed) = parse_x509_certificate(certificate).map_err(|_| CertificateError::BadEncoding)?;
        let now_s = now.as_secs() as i64;
        if now_s < parsed.validity().not_before.timestamp() {
            return Err(CertificateError::NotValidYet.into());
        }
        if now_s > parsed.validity().not_after.timestamp() {
            return Err(CertificateError::Expired.into());
        }
        // Without `-addext`, openssl makes a certificate that lists no hosts.
        if !matches!(parsed.subject_alternative_name(), Ok(None)) {
            verify_server_name(&ParsedCertificate::try_from(certificate)?, host)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.system.verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.system.verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.system.supported_verify_schemes()
    }
}
