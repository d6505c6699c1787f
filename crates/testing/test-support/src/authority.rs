//! A certificate authority for tests and benchmarks. Certificates and keys are PEM text.

use std::{
    fmt::Display,
    time::{Duration, UNIX_EPOCH},
};

use rcgen::{
    BasicConstraints, CertificateParams, CertificateSigningRequestParams, DnType, IsCa, Issuer, KeyPair,
    KeyUsagePurpose, SanType, date_time_ymd,
};

/// Signs certificates.
pub struct Authority {
    /// Its own certificate.
    pub pem: String,
    /// The same in DER.
    pub der: Vec<u8>,
    issuer: Issuer<'static, KeyPair>,
}

/// When a certificate is valid.
#[derive(Clone, Copy, PartialEq)]
pub enum Validity {
    /// For centuries.
    Now,
    /// It has expired.
    Past,
    /// From an hour ago until this many seconds from now.
    Seconds(u64),
}

impl Authority {
    /// A new authority with this common name.
    pub fn new(name: &str) -> Self {
        let mut params = CertificateParams::default();
        params.distinguished_name.push(DnType::CommonName, name);
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::DigitalSignature];
        let key = KeyPair::generate().unwrap();
        let certificate = params.self_signed(&key).unwrap();
        Self { pem: certificate.pem(), der: certificate.der().to_vec(), issuer: Issuer::new(params, key) }
    }

    /// Signs a certificate for loopback that has this URI as its name. Returns the certificate and its key.
    pub fn sign(&self, uri: &impl Display, validity: Validity) -> (String, String) {
        self.sign_with(|params| {
            params.subject_alt_names.push(SanType::URI(uri.to_string().try_into().unwrap()));
            let now = date_time_ymd(1970, 1, 1) + UNIX_EPOCH.elapsed().unwrap();
            (params.not_before, params.not_after) = match validity {
                // These are the defaults.
                Validity::Now => return,
                Validity::Past => (date_time_ymd(2020, 1, 1), date_time_ymd(2021, 1, 1)),
                Validity::Seconds(seconds) => (now - Duration::from_secs(3600), now + Duration::from_secs(seconds)),
            };
        })
    }

    /// The same without a name, for a server that the test runs itself.
    pub fn sign_server(&self) -> (String, String) {
        self.sign_with(|_| ())
    }

    /// The same with any other content.
    pub fn sign_with(&self, change: impl FnOnce(&mut CertificateParams)) -> (String, String) {
        let mut params = CertificateParams::new(["127.0.0.1", "localhost"].map(str::to_owned)).unwrap();
        params.use_authority_key_identifier_extension = true;
        change(&mut params);
        let key = KeyPair::generate().unwrap();
        (params.signed_by(&key, &self.issuer).unwrap().pem(), key.serialize_pem())
    }

    /// Signs a certificate request.
    pub fn sign_request(&self, request: &str) -> String {
        CertificateSigningRequestParams::from_pem(request).unwrap().signed_by(&self.issuer).unwrap().pem()
    }
}
