//! The certificate that the operator presents to nodes, and the check of each node's identity.
//!
//! The cluster's own authority signs an administrator's certificate for the operator. It is only in memory, is valid
//! for a day, and is replaced after half of that. If the certificates come from a Secret of the user, the operator
//! uses the nodes' certificate.

use std::{sync::Arc, time::Duration};

use dynamo_crd::DynamoCluster;
use k8s_openapi::api::core::v1::Secret;
use kube::{Api, ResourceExt};
use rcgen::{KeyPair, PublicKeyData};
use rustls::{
    ClientConfig, DigitallySignedStruct, RootCertStore, SignatureScheme,
    client::{
        Resumption,
        danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
        verify_server_cert_signed_by_trust_anchor,
    },
    crypto::{CryptoProvider, WebPkiSupportedAlgorithms},
    pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime, pem::PemObject},
    server::ParsedCertificate,
    version::TLS13,
};
use x509_parser::{extensions::GeneralName, parse_x509_certificate};

use super::{
    ca::{Unusable, generate_key},
    names,
    objects::{AuthorityError, Call, DataObject},
    state::State,
};

/// The operator's credentials for one cluster.
pub struct Credentials {
    /// The configuration for connections: HTTP/2 over TLS 1.3. The server name has to be the node's stable host,
    /// `POD.CLUSTER-nodes.NAMESPACE.svc`. Its first part names the node that is expected.
    pub config: Arc<ClientConfig>,
    /// The trusted authorities, in PEM.
    pub trust: String,
    /// The certificate, in PEM.
    pub certificate: String,
    key: String,
    signed_by: String,
    renew_at_s: u64,
}

/// Leaves out the key.
impl std::fmt::Debug for Credentials {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Credentials").field("signed_by", &self.signed_by).finish_non_exhaustive()
    }
}

impl Credentials {
    /// The certificate's key, in PEM. Use it only for a connection, and never log it.
    pub fn key(&self) -> &str {
        &self.key
    }

    /// Whether these credentials are still good: not half expired, by the present signer, and with the present trust
    /// bundle.
    pub(super) fn is_current(&self, state: &State, wall_s: u64) -> bool {
        let signer = state.operator_signer(wall_s).map(|ca| ca.anchor.fingerprint.as_str());
        wall_s < self.renew_at_s && signer == Some(&self.signed_by) && self.trust == state.bundle()
    }

    pub(super) fn is_same_as(&self, other: &Self) -> bool {
        (&self.trust, &self.certificate, &self.key) == (&other.trust, &other.certificate, &other.key)
    }
}

/// Issues credentials by the cluster's authority. `None`: there is no authority yet that nodes trust.
pub(super) fn issue(cluster_name: &str, state: &State, wall_s: u64) -> Result<Option<Credentials>, Unusable> {
    let Some(signer) = state.operator_signer(wall_s) else { return Ok(None) };
    let leaf = names::operator(cluster_name);
    let key = generate_key()?;
    let certificate = signer.sign(&key, &leaf, wall_s)?;
    let trust = state.bundle();
    let key = key.serialize_pem();
    let config = config(cluster_name, &trust, &certificate, &key)?;
    let signed_by = signer.anchor.fingerprint.clone();
    Ok(Some(Credentials { config, trust, certificate, key, signed_by, renew_at_s: wall_s + leaf.seconds / 2 }))
}

/// Reads the credentials from the Secret that the resource names. The user maintains that Secret.
pub(super) async fn of_secret(
    client: &kube::Client,
    cluster: &DynamoCluster,
    cluster_name: &str,
) -> Result<Credentials, AuthorityError> {
    let namespace = cluster.namespace().ok_or(AuthorityError::Nameless)?;
    let name = cluster.spec.tls.secret_name.clone().unwrap_or_default();
    let secrets: Api<Secret> = Api::namespaced(client.clone(), &namespace);
    let found = secrets.get_opt(&name).await.map_err(|source| {
        let call = Call { verb: "get", resource: "secrets", namespace, name: name.clone() };
        AuthorityError::Api { call: Box::new(call), source }
    })?;
    let secret = found.ok_or_else(|| {
        Unusable(format!("Secret {name}, which spec.tls.secretName names, is not there: nodes wait for it"))
    })?;

    let mut data = secret.data();
    let mut entry =
        |key: &str| data.remove(key).ok_or_else(|| Unusable(format!("Secret {name} has no {key}: nodes wait for it")));
    let certificate = entry("tls.crt")?;
    let key = entry("tls.key")?;
    let trust = entry("ca.crt")?;
    let config =
        config(cluster_name, &trust, &certificate, &key).map_err(|why| Unusable(format!("Secret {name}: {why}")))?;
    Ok(Credentials { config, trust, certificate, key, signed_by: String::new(), renew_at_s: u64::MAX })
}

/// The one implementation of cryptography that the operator uses.
pub(super) fn provider() -> Arc<CryptoProvider> {
    Arc::new(rustls::crypto::aws_lc_rs::default_provider())
}

/// Reads the certificates of a chain.
pub(super) fn chain_of(pem: &str) -> Result<Vec<CertificateDer<'static>>, Unusable> {
    let read: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(pem.as_bytes()).collect();
    match read {
        Ok(chain) if !chain.is_empty() => Ok(chain),
        _ => Err(Unusable("the certificate is no PEM".to_owned())),
    }
}

/// Reads a private key. The error repeats nothing of it.
pub(super) fn key_of(pem: &str) -> Result<PrivateKeyDer<'static>, Unusable> {
    PrivateKeyDer::from_pem_slice(pem.as_bytes()).map_err(|_| Unusable("the key is no PEM".to_owned()))
}

fn config(cluster_name: &str, trust: &str, certificate: &str, key: &str) -> Result<Arc<ClientConfig>, Unusable> {
    let unusable = |error: rustls::Error| Unusable(error.to_string());
    let mut roots = RootCertStore::empty();
    for anchor in chain_of(trust)? {
        roots.add(anchor).map_err(unusable)?;
    }
    let verifier = NodeVerifier {
        cluster: cluster_name.to_owned(),
        roots,
        algorithms: provider().signature_verification_algorithms,
    };

    let mut config = ClientConfig::builder_with_provider(provider())
        .with_protocol_versions(&[&TLS13])
        .map_err(unusable)?
        // rustls calls any verifier of one's own dangerous. This one checks the chain, and then the node's URI.
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(verifier))
        .with_client_auth_cert(chain_of(certificate)?, key_of(key)?)
        .map_err(unusable)?;
    config.alpn_protocols = vec![b"h2".to_vec()];
    config.resumption = Resumption::disabled();
    Ok(Arc::new(config))
}

/// Accepts a server only if its certificate identifies the node that was meant. Host names are not compared, because
/// certificates of the user may have any.
#[derive(Debug)]
struct NodeVerifier {
    cluster: String,
    roots: RootCertStore,
    algorithms: WebPkiSupportedAlgorithms,
}

impl ServerCertVerifier for NodeVerifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        _: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        let parsed = ParsedCertificate::try_from(end_entity)?;
        verify_server_cert_signed_by_trust_anchor(&parsed, &self.roots, intermediates, now, self.algorithms.all)?;

        let host = server_name.to_str();
        let pod = host.split('.').next().unwrap_or_default();
        let uris = uris_of(end_entity);
        if uris.iter().any(|uri| names::is_node(uri, &self.cluster, pod)) {
            return Ok(ServerCertVerified::assertion());
        }
        let expected = names::uri(&self.cluster, "node", pod);
        Err(rustls::Error::General(format!("this is not {expected}: its certificate is of {uris:?}")))
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Err(rustls::Error::General("TLS 1.2 is not supported".to_owned()))
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        rustls::crypto::verify_tls13_signature(message, certificate, signed, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

/// Whether this authority signed the certificate, and the certificate is valid now.
pub(super) fn is_signed_by(certificate: &CertificateDer<'_>, authority: &str, wall_s: u64) -> bool {
    let mut roots = RootCertStore::empty();
    let Ok(anchors) = chain_of(authority) else { return false };
    roots.add_parsable_certificates(anchors);
    let algorithms = provider().signature_verification_algorithms;
    let now = UnixTime::since_unix_epoch(Duration::from_secs(wall_s));
    ParsedCertificate::try_from(certificate)
        .and_then(|parsed| verify_server_cert_signed_by_trust_anchor(&parsed, &roots, &[], now, algorithms.all))
        .is_ok()
}

/// Whether a private key, in PEM, belongs to a certificate.
pub(super) fn is_pair(certificate: &CertificateDer<'_>, key: &str) -> bool {
    let (Ok((_, parsed)), Ok(pair)) = (parse_x509_certificate(certificate), KeyPair::from_pem(key)) else {
        return false;
    };
    parsed.public_key().subject_public_key.data.as_ref() == pair.der_bytes()
}

pub(super) fn uris_of(certificate: &CertificateDer<'_>) -> Vec<String> {
    let Ok((_, parsed)) = parse_x509_certificate(certificate) else { return Vec::new() };
    let Ok(Some(names)) = parsed.subject_alternative_name() else { return Vec::new() };
    let uri = |name: &GeneralName<'_>| match name {
        GeneralName::URI(uri) => Some((*uri).to_owned()),
        _ => None,
    };
    names.value.general_names.iter().filter_map(uri).collect()
}
