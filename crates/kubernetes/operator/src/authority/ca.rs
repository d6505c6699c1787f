//! Keys and certificates: creates an authority, reads it back, and signs with it.

use std::time::Duration;

use base64::{Engine as _, engine::general_purpose::STANDARD};
use dynamo_operator_planner::certificates::Lifetime;
use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair, KeyUsagePurpose,
    PublicKeyData, SanType, date_time_ymd,
};
use rustls::pki_types::{CertificateDer, pem::PemObject};

/// Certificates start this many seconds in the past, because the clocks of machines differ.
const BACKDATED_S: u64 = 300;
/// The length of a line of base64 in PEM.
const PEM_COLUMNS: usize = 64;

/// Text that should be a certificate, a key or a request, but can't be used as one.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Unusable(pub String);

/// A certificate that is trusted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Anchor {
    /// SHA-256 of the certificate, in hex.
    pub fingerprint: String,
    /// The certificate, in PEM.
    pub certificate: String,
    /// When it was created, and when it expires.
    pub lifetime: Lifetime,
}

/// An authority that can sign.
#[derive(Clone, PartialEq, Eq)]
pub struct Ca {
    /// Its certificate, which those who trust it hold.
    pub anchor: Anchor,
    /// Its private key, in PEM.
    pub key: String,
}

/// Leaves out the key.
impl std::fmt::Debug for Ca {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Ca").field("anchor", &self.anchor).finish_non_exhaustive()
    }
}

/// What a certificate says.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Leaf {
    /// The URI of whom it identifies.
    pub uri: Option<String>,
    /// A name for people who read it.
    pub common_name: String,
    /// Host names and addresses.
    pub hosts: Vec<String>,
    /// How long it is valid from now on, in seconds. It never outlives the authority.
    pub seconds: u64,
}

impl Anchor {
    /// All readable certificates of a bundle, each once, in their order.
    pub fn all_of(pem: &str) -> Vec<Anchor> {
        let mut found: Vec<Anchor> = Vec::new();
        for der in CertificateDer::pem_slice_iter(pem.as_bytes()).flatten() {
            let Some(anchor) = Anchor::of(&der) else { continue };
            if !found.iter().any(|other| other.fingerprint == anchor.fingerprint) {
                found.push(anchor);
            }
        }
        found
    }

    fn of(der: &CertificateDer<'_>) -> Option<Anchor> {
        let (_, parsed) = x509_parser::parse_x509_certificate(der).ok()?;
        let seconds = |time: x509_parser::time::ASN1Time| u64::try_from(time.timestamp()).unwrap_or_default();
        let validity = parsed.validity();
        // `from_s` is the time of its creation, before it was backdated.
        let lifetime =
            Lifetime { from_s: seconds(validity.not_before) + BACKDATED_S, until_s: seconds(validity.not_after) };
        let certificate = pem_of(der);
        Some(Anchor { fingerprint: fingerprint(der), certificate, lifetime })
    }
}

impl Ca {
    /// Creates an authority.
    ///
    /// # Errors
    /// No key can be made.
    pub fn generate(common_name: &str, lifetime: Lifetime) -> Result<Ca, Unusable> {
        let key = generate_key()?;
        let mut params = CertificateParams::default();
        params.distinguished_name.push(DnType::CommonName, common_name);
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        set_validity(&mut params, lifetime.from_s, lifetime.until_s);
        let certificate = params.self_signed(&key).map_err(|error| Unusable(error.to_string()))?;
        let anchor = Anchor { fingerprint: fingerprint(certificate.der()), certificate: certificate.pem(), lifetime };
        Ok(Ca { anchor, key: key.serialize_pem() })
    }

    /// Reads an authority back from its certificate and key.
    ///
    /// # Errors
    /// One of them can't be read, or they do not belong together.
    pub fn read(certificate: &str, key: &str) -> Result<Ca, Unusable> {
        let der = CertificateDer::from_pem_slice(certificate.as_bytes());
        let der = der.map_err(|_| Unusable("the authority's certificate is no PEM".to_owned()))?;
        let anchor =
            Anchor::of(&der).ok_or_else(|| Unusable("the authority's certificate can't be read".to_owned()))?;
        let pair = KeyPair::from_pem(key).map_err(|_| Unusable("the authority's key can't be read".to_owned()))?;
        let (_, parsed) = x509_parser::parse_x509_certificate(&der)
            .map_err(|_| Unusable("the authority's certificate can't be read".to_owned()))?;
        if parsed.public_key().subject_public_key.data.as_ref() != pair.der_bytes() {
            return Err(Unusable("the authority's key is not that of its certificate".to_owned()));
        }
        Ok(Ca { anchor, key: key.to_owned() })
    }

    /// Signs a certificate for a public key, and returns it in PEM.
    ///
    /// # Errors
    /// A name is not allowed in a certificate, or the authority has expired.
    pub fn sign(&self, key: &impl PublicKeyData, leaf: &Leaf, now_s: u64) -> Result<String, Unusable> {
        let unusable = |error: rcgen::Error| Unusable(error.to_string());
        if self.anchor.lifetime.until_s <= now_s {
            return Err(Unusable(format!("authority {} has ended", self.anchor.fingerprint)));
        }
        let issuer_key =
            KeyPair::from_pem(&self.key).map_err(|_| Unusable("the authority's key can't be read".to_owned()))?;
        let issuer = Issuer::from_ca_cert_pem(&self.anchor.certificate, issuer_key).map_err(unusable)?;

        let mut params = CertificateParams::new(leaf.hosts.clone()).map_err(unusable)?;
        if let Some(uri) = &leaf.uri {
            params.subject_alt_names.push(SanType::URI(uri.as_str().try_into().map_err(unusable)?));
        }
        // Otherwise rcgen's default name would come first.
        params.distinguished_name = rcgen::DistinguishedName::new();
        params.distinguished_name.push(DnType::CommonName, leaf.common_name.as_str());
        params.is_ca = IsCa::ExplicitNoCa;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
        params.use_authority_key_identifier_extension = true;

        let until_s = self.anchor.lifetime.until_s.min(now_s + leaf.seconds);
        set_validity(&mut params, now_s, until_s);
        Ok(params.signed_by(key, &issuer).map_err(unusable)?.pem())
    }
}

/// Generates a private key.
pub(super) fn generate_key() -> Result<KeyPair, Unusable> {
    KeyPair::generate().map_err(|error| Unusable(format!("no key can be made: {error}")))
}

/// SHA-256 of a certificate in hex, as nodes report it.
fn fingerprint(der: &CertificateDer<'_>) -> String {
    use aws_lc_rs::digest;
    digest::digest(&digest::SHA256, der).as_ref().iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Shortens a text to the longest common name that a certificate may have.
pub(super) fn common_name(text: &str) -> String {
    const COMMON_NAME_MAX: usize = 64;
    text.chars().take(COMMON_NAME_MAX).collect()
}

fn set_validity(params: &mut CertificateParams, from_s: u64, until_s: u64) {
    let epoch = date_time_ymd(1970, 1, 1);
    params.not_before = epoch + Duration::from_secs(from_s.saturating_sub(BACKDATED_S));
    params.not_after = epoch + Duration::from_secs(until_s);
}

fn pem_of(der: &CertificateDer<'_>) -> String {
    let text = STANDARD.encode(der);
    let lines: Vec<&str> =
        text.as_bytes().chunks(PEM_COLUMNS).map(|line| std::str::from_utf8(line).expect("base64 is ASCII")).collect();
    format!("-----BEGIN CERTIFICATE-----\n{}\n-----END CERTIFICATE-----\n", lines.join("\n"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(pem: &str) -> Vec<String> {
        let der = CertificateDer::from_pem_slice(pem.as_bytes()).unwrap();
        let (_, parsed) = x509_parser::parse_x509_certificate(&der).unwrap();
        let names = parsed.subject_alternative_name().unwrap().unwrap();
        names.value.general_names.iter().map(ToString::to_string).collect()
    }

    fn leaf(seconds: u64) -> Leaf {
        let hosts = vec!["shop".to_owned(), "127.0.0.1".to_owned()];
        Leaf { uri: Some("dynamo:/c/node/shop-a-0".to_owned()), common_name: "shop-a-0".to_owned(), hosts, seconds }
    }

    #[test]
    fn an_authority_is_read_back_as_it_was_made() {
        let made = Ca::generate("dynamo shop", Lifetime { from_s: 1_000_000, until_s: 2_000_000 }).unwrap();
        let read = Ca::read(&made.anchor.certificate, &made.key).unwrap();
        assert_eq!(read.anchor.lifetime, Lifetime { from_s: 1_000_000, until_s: 2_000_000 });
        assert_eq!(read.anchor.fingerprint, made.anchor.fingerprint);
        assert_eq!(read.anchor.fingerprint.len(), 64);
        assert!(!format!("{made:?}").contains("PRIVATE"));
    }

    #[test]
    fn a_key_of_another_authority_is_told_and_not_used() {
        let one = new_authority();
        let other = new_authority();
        let error = Ca::read(&one.anchor.certificate, &other.key).unwrap_err();
        assert!(error.to_string().contains("not that of its certificate"), "{error}");
        assert!(Ca::read("nonsense", &one.key).is_err() && Ca::read(&one.anchor.certificate, "nonsense").is_err());
    }

    fn new_authority() -> Ca {
        Ca::generate("dynamo shop", Lifetime { from_s: 1_000_000, until_s: 2_000_000 }).unwrap()
    }

    #[test]
    fn a_certificate_says_what_it_was_told_to_and_ends_with_its_authority() {
        let authority = new_authority();
        let key = KeyPair::generate().unwrap();
        let signed = authority.sign(&key, &leaf(90), 1_500_000).unwrap();
        let found = names(&signed);
        assert_eq!(found.len(), 3, "{found:?}");
        assert!(found.iter().any(|name| name.contains("dynamo:/c/node/shop-a-0")), "{found:?}");
        let of = |pem: &str| Anchor::all_of(pem)[0].lifetime;
        assert_eq!(of(&signed), Lifetime { from_s: 1_500_000, until_s: 1_500_090 });
        let long = authority.sign(&key, &leaf(10_000_000), 1_500_000).unwrap();
        assert_eq!(of(&long).until_s, 2_000_000);
        assert!(authority.sign(&key, &leaf(90), 2_000_000).is_err(), "an authority that has ended signs nothing");
    }

    #[test]
    fn a_bundle_is_read_past_what_is_none_and_each_certificate_counts_once() {
        let one = new_authority().anchor;
        let two = new_authority().anchor;
        let bundle = format!(
            "{}-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\nwords\n{}{}",
            one.certificate, two.certificate, one.certificate
        );
        assert_eq!(Anchor::all_of(&bundle), [one, two]);
        assert!(Anchor::all_of("").is_empty());
    }
}
