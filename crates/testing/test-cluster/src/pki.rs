//! The certificates of a test's nodes and clients. The files are laid out like a mounted Secret.

use std::{
    fs,
    os::unix::fs::symlink,
    path::{Path, PathBuf},
};

use dynamo_client::CallerFiles;
pub use dynamo_test_support::authority::{Authority, Validity};
use dynamo_tls::{Name, Role};
use serde_json::{Value, json};

/// The name of the cluster that `Nodes` starts.
pub const CLUSTER: &str = "ours";

/// How the nodes name an authority.
pub fn fingerprint(authority: &Authority) -> String {
    dynamo_tls::fingerprint(&authority.der[..].into())
}

/// The name in a node's certificate.
pub fn node(name: &str) -> Name {
    Name::new(CLUSTER, Role::Node, name)
}

/// The name of an administrator.
pub fn admin() -> Name {
    Name::new(CLUSTER, Role::Admin, "boss")
}

/// The name of a client that reads and writes.
pub fn client() -> Name {
    Name::new(CLUSTER, Role::Client, "shop")
}

/// The folder with all files.
pub struct Pki {
    dir: tempfile::TempDir,
}

impl Pki {
    /// Creates certificates for this many nodes and an administrator, signed by one authority.
    pub fn new(nodes: usize, authority: &Authority) -> Self {
        let pki = Self { dir: tempfile::tempdir().unwrap() };
        pki.trust(&[authority]);
        pki.renew(nodes, authority);
        pki
    }

    /// Replaces all of these certificates.
    pub fn renew(&self, nodes: usize, authority: &Authority) {
        for number in 1..=nodes {
            let name = format!("node-{number}");
            self.give(&name, authority.sign(&node(&name), Validity::Now));
        }
        self.give("boss", authority.sign(&admin(), Validity::Now));
    }

    /// Writes a certificate and its key to their files, one after the other.
    pub fn give(&self, holder: &str, (certificate, key): (String, String)) {
        let dir = self.path(holder);
        fs::create_dir_all(&dir).unwrap();
        replace_file(&dir.join("certificate"), &certificate);
        replace_file(&dir.join("key"), &key);
    }

    /// Sets the authorities that all trust. The first one signs.
    pub fn trust(&self, authorities: &[&Authority]) {
        let bundle: String = authorities.iter().map(|authority| authority.pem.as_str()).collect();
        replace_file(&self.path("trust"), &bundle);
    }

    /// Creates a folder as kubelet mounts a Secret: links lead to the files of a version, and one link changes all of
    /// them.
    pub fn mount(&self, name: &str, files: &[(&str, &str)]) -> PathBuf {
        let dir = self.path(name);
        fs::create_dir_all(&dir).unwrap();
        let entries = || fs::read_dir(&dir).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap());
        let old: Vec<String> = entries().filter(|entry| entry.starts_with("..version")).collect();
        let version = format!("..version{}", if old.contains(&"..version0".to_owned()) { 1 } else { 0 });
        fs::create_dir(dir.join(&version)).unwrap();
        for (file, text) in files {
            fs::write(dir.join(&version).join(file), text).unwrap();
        }

        // This rename changes all files at once.
        symlink(&version, dir.join("..data_tmp")).unwrap();
        fs::rename(dir.join("..data_tmp"), dir.join("..data")).unwrap();
        for (file, _) in files.iter().filter(|(file, _)| dir.join(file).symlink_metadata().is_err()) {
            symlink(Path::new("..data").join(file), dir.join(file)).unwrap();
        }

        let removed = entries().filter(|entry| !entry.starts_with('.') && !files.iter().any(|(file, _)| file == entry));
        for file in removed {
            fs::remove_file(dir.join(file)).unwrap();
        }
        for version in &old {
            fs::remove_dir_all(dir.join(version)).unwrap();
        }
        dir
    }

    /// Writes a single file.
    pub fn write(&self, name: &str, text: &str) -> PathBuf {
        let path = self.path(name);
        replace_file(&path, text);
        path
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    /// The nodes' configuration for these files, with additional keys.
    pub fn settings(&self, more: &Value) -> Value {
        let mut tls = json!({
            "mode": "tls", "reload_ms": 50, "trust_file": self.path("trust"),
            "certificate_file": self.path("$NODE/certificate"), "key_file": self.path("$NODE/key"),
        });
        for (key, value) in more.as_object().unwrap() {
            match value {
                Value::Null => {
                    tls.as_object_mut().unwrap().remove(key);
                }
                value => tls[key] = value.clone(),
            }
        }
        json!({ "tls": tls })
    }

    /// The files of a client with this certificate.
    pub fn caller(&self, holder: &str) -> CallerFiles {
        let dir = self.path(holder);
        let certificate = Some((dir.join("certificate"), dir.join("key")));
        CallerFiles { trust: self.path("trust"), certificate, token: None, server_name: None }
    }

    /// The files of a client with a token, or without any credentials.
    pub fn bearer(&self, token: Option<&str>) -> CallerFiles {
        let token = token.map(|token| self.write(&format!("token-of-{}", &token[..3]), token));
        CallerFiles { trust: self.path("trust"), certificate: None, token, server_name: None }
    }
}

/// Replaces a file atomically, as kubelet does.
fn replace_file(path: &Path, text: &str) {
    let new = path.with_file_name(format!(".{}.new", path.file_name().unwrap().display()));
    fs::write(&new, text).unwrap();
    fs::rename(new, path).unwrap();
}
