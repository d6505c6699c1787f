//! The certificate authority of `dynamo local --tls`. Each directory has one. It signs certificates for the nodes and
//! for the owner of the directory.
//!
//! It is meant for one machine: its key is stored beside the certificates, and nothing expires. For managed
//! certificates see `tls.signer_url` (docs/operating/SECURITY.md).

use std::{fs, io};

use dynamo_client::CallerFiles;
use dynamo_files::{Readers, write_atomically};
use dynamo_node_launcher::NodePlan;
use dynamo_terminal::failure::Failure;
use dynamo_tls::{Name, Role};
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair, KeyUsagePurpose, SanType};
use serde_json::{Value, json};

use crate::layout::Layout;

/// The hosts for which the certificates are valid.
const HOSTS: [&str; 2] = ["127.0.0.1", "localhost"];

/// The authority of one cluster.
pub struct Authority<'a> {
    layout: &'a Layout,
    cluster: &'a str,
    issuer: Issuer<'static, KeyPair>,
}

impl<'a> Authority<'a> {
    /// Opens the directory's authority, or creates one. Also writes the certificates for its owner and for links.
    ///
    /// # Errors
    /// The files can't be written or read.
    pub fn open(layout: &'a Layout, cluster: &'a str) -> Result<Self, Failure> {
        let dir = layout.tls_dir();
        let cannot = |error: io::Error| Failure::file(format!("can't keep an authority in {}", dir.display()), &error);
        fs::create_dir_all(&dir).map_err(cannot)?;
        if !layout.ca().exists() {
            let (pem, key) = new_authority(cluster).map_err(unusable)?;
            // The certificate is written last. If it exists, the key does too.
            write_atomically(&dir.join("ca.key"), key.as_bytes(), Readers::Owner).map_err(cannot)?;
            write_atomically(&layout.ca(), pem.as_bytes(), Readers::All).map_err(cannot)?;
        }
        let pem = fs::read_to_string(layout.ca()).map_err(cannot)?;
        let key = KeyPair::from_pem(&fs::read_to_string(dir.join("ca.key")).map_err(cannot)?).map_err(unusable)?;
        let issuer = Issuer::from_ca_cert_pem(&pem, key).map_err(unusable)?;
        let authority = Self { layout, cluster, issuer };
        authority.issue(Role::Admin, "owner", "owner").map_err(cannot)?;
        authority.issue(Role::Link, "region", "link").map_err(cannot)?;
        Ok(authority)
    }

    /// Writes a new certificate for a node. Returns the `tls` section of the node's configuration. Each start of a
    /// node gets a new one.
    ///
    /// # Errors
    /// The files can't be written.
    pub fn node(&self, plan: &NodePlan) -> Result<Value, Failure> {
        let dir = self.layout.tls_dir();
        let cannot = |error: io::Error| Failure::file(format!("can't write to {}", dir.display()), &error);
        self.issue(Role::Node, &plan.id, &plan.id).map_err(cannot)?;
        Ok(json!({
            "mode": "tls", "trust_file": self.layout.ca(),
            // Key and certificate are in one file, which is replaced as a whole.
            "certificate_file": dir.join(format!("{}.pem", plan.id)), "key_file": dir.join(format!("{}.pem", plan.id)),
        }))
    }

    /// Writes a new key with its certificate to `FILE.pem`.
    fn issue(&self, role: Role, name: &str, file: &str) -> io::Result<()> {
        let mut params = CertificateParams::new(HOSTS.map(str::to_owned)).map_err(io::Error::other)?;
        let uri = Name::new(self.cluster, role, name).to_string().try_into().map_err(io::Error::other)?;
        params.subject_alt_names.push(SanType::URI(uri));
        params.distinguished_name.push(DnType::CommonName, name);
        // Python 3.13 and later refuse a certificate without it.
        params.use_authority_key_identifier_extension = true;
        let key = KeyPair::generate().map_err(io::Error::other)?;
        let certificate = params.signed_by(&key, &self.issuer).map_err(io::Error::other)?;
        let both = format!("{}{}", key.serialize_pem(), certificate.pem());
        write_atomically(&self.layout.tls_dir().join(format!("{file}.pem")), both.as_bytes(), Readers::Owner)
    }
}

/// Creates the certificate and the key of an authority.
fn new_authority(cluster: &str) -> Result<(String, String), rcgen::Error> {
    let mut params = CertificateParams::default();
    params.distinguished_name.push(DnType::CommonName, format!("dynamo local, cluster {cluster}"));
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    let key = KeyPair::generate()?;
    Ok((params.self_signed(&key)?.pem(), key.serialize_pem()))
}

fn unusable(error: rcgen::Error) -> Failure {
    Failure::unavailable(format!("the directory's own authority can't be used: {error}"))
}

impl Layout {
    /// The credentials of the directory's owner. `None` if the nodes use plaintext.
    pub fn caller(&self) -> Option<CallerFiles> {
        self.caller_with("owner.pem")
    }

    /// The same for the link of another region.
    pub fn caller_of_link(&self) -> Option<CallerFiles> {
        self.caller_with("link.pem")
    }

    fn caller_with(&self, file: &str) -> Option<CallerFiles> {
        if !self.ca().exists() {
            return None;
        }
        // The file has both the certificate and its key.
        let pem = self.tls_dir().join(file);
        Some(CallerFiles { trust: self.ca(), certificate: Some((pem.clone(), pem)), token: None, server_name: None })
    }

    /// The profile of the running cluster, for `--profile`.
    pub fn profile(&self, endpoints: &[String]) -> Value {
        let file = |name: &str| format!("tls/{name}.pem");
        json!({
            "endpoint": endpoints.join(","),
            "tls_ca": file("ca"),
            "tls_cert": file("owner"),
            "tls_key": file("owner")
        })
    }
}

#[cfg(test)]
mod tests {
    use dynamo_tls::{Files, Material};

    use super::*;

    #[test]
    fn what_is_signed_is_for_its_node_and_for_the_owner_also_after_the_directory_was_opened_again() {
        let dir = tempfile::tempdir().unwrap();
        let layout = Layout::new(dir.path()).unwrap();
        assert_eq!(layout.caller(), None);
        let plan = layout.plan(2, "zone-a".into(), 1, 7401);
        let mut authorities = Vec::new();
        for _ in 0..2 {
            let authority = Authority::open(&layout, "local-1").unwrap();
            let section = authority.node(&plan).unwrap();
            let path = |key: &str| section[key].as_str().unwrap().into();
            let files =
                Files { certificate: path("certificate_file"), key: path("key_file"), trust: path("trust_file") };
            let material = Material::load(&files).unwrap();
            assert_eq!(material.names, [Name::new("local-1", Role::Node, "node-2")]);
            assert_eq!([material.signed_by], material.trust.fingerprints[..]);
            let (certificate, key) = layout.caller().unwrap().certificate.unwrap();
            let owner = Material::load(&Files { certificate, key, trust: layout.ca() }).unwrap();
            assert_eq!(owner.names, [Name::new("local-1", Role::Admin, "owner")]);
            authorities.push(fs::read(layout.ca()).unwrap());
        }
        assert_eq!(authorities[0], authorities[1], "one authority for the directory's whole life");
    }
}
