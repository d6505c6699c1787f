//! A folder for the certificates of a test.

use std::{fs, path::PathBuf};

pub use dynamo_test_support::authority::{Authority, Validity};
use dynamo_tls::{Files, Name, Role};

/// A folder for certificates and keys.
pub struct Folder {
    dir: tempfile::TempDir,
}

impl Folder {
    pub fn new() -> Self {
        Self { dir: tempfile::tempdir().unwrap() }
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    pub fn put(&self, name: &str, text: &str) -> PathBuf {
        let path = self.path(name);
        fs::write(&path, text).unwrap();
        path
    }

    /// Files with a certificate of this authority, which is also the trusted one.
    pub fn files(&self, authority: &Authority, name: &Name) -> Files {
        self.files_of(authority.sign(name, Validity::Now), authority)
    }

    /// Files with this certificate and key, and a trusted authority.
    pub fn files_of(&self, (certificate, key): (String, String), trusted: &Authority) -> Files {
        Files {
            certificate: self.put("certificate", &certificate),
            key: self.put("key", &key),
            trust: self.put("trust", &trusted.pem),
        }
    }
}

/// A node of the cluster "shop".
pub fn node(name: &str) -> Name {
    Name::new("shop", Role::Node, name)
}
