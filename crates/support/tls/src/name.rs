//! The name of a node or client in a certificate: a URI among its alternative names, `dynamo:/CLUSTER/ROLE/NAME`.
//!
//! The cluster is a part of the name, so one authority can sign for many clusters. The name is not a host name, and
//! neither can be mistaken for the other. A node's name decides which data it gets; its address does not.

use std::fmt;

use rustls::pki_types::CertificateDer;
use x509_parser::{extensions::GeneralName, parse_x509_certificate};

/// The name of a certificate that all nodes of a cluster share.
pub const ANY: &str = "*";

const SCHEME: &str = "dynamo:/";

/// The role of a caller in a cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Role {
    /// Reads metrics, and no key.
    Metrics,
    /// Reads and writes.
    Client,
    /// Lists and reads all keys, and writes none.
    Backup,
    /// Lists, reads and writes all keys, and creates the buckets and tables for them.
    Restore,
    /// Speaks for another region, about the tables that are replicated with it.
    Link,
    /// Changes the ring and creates buckets.
    Admin,
    /// Is one of the nodes.
    Node,
}

impl Role {
    const ALL: [Self; 7] =
        [Self::Metrics, Self::Client, Self::Backup, Self::Restore, Self::Link, Self::Admin, Self::Node];

    /// Its name in a certificate.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Metrics => "metrics",
            Self::Client => "client",
            Self::Backup => "backup",
            Self::Restore => "restore",
            Self::Link => "link",
            Self::Admin => "admin",
            Self::Node => "node",
        }
    }
}

/// The node or client that a certificate belongs to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Name {
    /// The name of the cluster for which the certificate was issued.
    pub cluster: String,
    /// What the holder may do in that cluster.
    pub role: Role,
    /// Its name in the cluster. [`ANY`] stands for any node.
    pub name: String,
}

impl Name {
    /// A name from its parts.
    pub fn new(cluster: impl Into<String>, role: Role, name: impl Into<String>) -> Self {
        Self { cluster: cluster.into(), role, name: name.into() }
    }

    /// Parses a URI of a certificate. `None` if it is another kind of URI.
    pub fn parse(uri: &str) -> Option<Self> {
        let mut parts = uri.strip_prefix(SCHEME)?.split('/');
        let cluster = parts.next()?;
        let role = parts.next()?;
        let name = parts.next()?;
        let role = Role::ALL.into_iter().find(|known| known.as_str() == role)?;
        // An escaped `*` is no name: only a certificate that says `*` is valid for every node.
        let name = if name == ANY { ANY.to_owned() } else { unescape(name).filter(|name| name != ANY)? };
        let cluster = unescape(cluster)?;
        if parts.next().is_some() || cluster.is_empty() || name.is_empty() {
            return None;
        }
        Some(Self { cluster, role, name })
    }

    /// Whether it is valid in this cluster. `prod/shop/*` stands for each cluster whose name begins with `prod/shop/`.
    /// The operator's names end with a part that is new for each resource, which a manifest can't know.
    pub fn is_of(&self, cluster: &str) -> bool {
        let has_prefix = |prefix| cluster.rsplit_once('/').is_some_and(|(own, _)| own == prefix);
        self.cluster == cluster || self.cluster.strip_suffix("/*").is_some_and(has_prefix)
    }

    /// Whether the certificate belongs to this node, or to every node of the cluster.
    pub fn is_node(&self, cluster: &str, mut is_expected: impl FnMut(&str) -> bool) -> bool {
        self.role == Role::Node && self.is_of(cluster) && (self.name == ANY || is_expected(&self.name))
    }
}

/// The URI in the certificate.
impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = if self.name == ANY { ANY.to_owned() } else { escape(&self.name) };
        write!(f, "{SCHEME}{}/{}/{name}", escape(&self.cluster), self.role.as_str())
    }
}

/// The names in a certificate. Empty if it has none of this form, or can't be read.
pub fn names_of(certificate: &CertificateDer<'_>) -> Vec<Name> {
    let Ok((_, parsed)) = parse_x509_certificate(certificate) else { return Vec::new() };
    let Ok(Some(names)) = parsed.subject_alternative_name() else { return Vec::new() };
    let uri = |name: &GeneralName<'_>| match name {
        GeneralName::URI(uri) => Name::parse(uri),
        _ => None,
    };
    names.value.general_names.iter().filter_map(uri).collect()
}

/// Percent-encodes all but the unreserved characters of a URI.
fn escape(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for byte in text.bytes() {
        match byte {
            b'A'..=b'Z' | b'a'..=b'z' | b'0'..=b'9' | b'-' | b'.' | b'_' | b'~' => escaped.push(char::from(byte)),
            _ => escaped.push_str(&format!("%{byte:02X}")),
        }
    }
    escaped
}

/// `None` for an incomplete escape, or if the result is not UTF-8.
fn unescape(text: &str) -> Option<String> {
    let mut bytes = Vec::with_capacity(text.len());
    let mut rest = text.as_bytes();
    while let [first, after @ ..] = rest {
        if *first == b'%' {
            let [high, low, after @ ..] = after else { return None };
            let digit = |byte: u8| char::from(byte).to_digit(16).map(|digit| digit as u8);
            bytes.push(digit(*high)? << 4 | digit(*low)?);
            rest = after;
        } else {
            bytes.push(*first);
            rest = after;
        }
    }
    String::from_utf8(bytes).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_star_stands_only_for_the_last_part_of_a_cluster_s_name() {
        let name = Name::parse("dynamo:/prod%2Fshop%2F*/node/*").unwrap();
        assert!(name.is_node("prod/shop/1a2b3c4d", |_| false));
        for other in ["prod/shop", "prod/shops/1a2b3c4d", "test/shop/1a2b3c4d", "prod/shop/a/b"] {
            assert!(!name.is_of(other), "{other}");
        }
        assert!(!Name::parse("dynamo:/prod%2F*/node/*").unwrap().is_of("prod/shop/1a2b3c4d"));
        assert!(!Name::parse("dynamo:/*/node/*").unwrap().is_of("shop"));
    }

    #[test]
    fn every_name_comes_back_as_it_was_written_and_is_a_uri_without_a_host() {
        for cluster in ["shop", "prod/shop/1a2b3c4d", "a b%c", "ünï"] {
            for (role, name) in
                [(Role::Node, "shop-a-0"), (Role::Client, "a/b"), (Role::Admin, "%2F"), (Role::Node, ANY)]
            {
                let written = Name::new(cluster, role, name);
                let uri = written.to_string();
                assert!(uri.is_ascii() && uri.starts_with("dynamo:/") && !uri.starts_with("dynamo://"), "{uri}");
                assert_eq!(Name::parse(&uri), Some(written), "{uri}");
            }
        }
        assert_eq!(Name::new("prod/shop", Role::Node, "a-0").to_string(), "dynamo:/prod%2Fshop/node/a-0");
    }

    #[test]
    fn what_is_no_such_name_speaks_for_nobody() {
        for uri in [
            "",
            "dynamo:",
            "dynamo:/",
            "dynamo://c/node/a",
            "dynamo:/c/node",
            "dynamo:/c/node/",
            "dynamo:/c/node/a/b",
            "dynamo:/c/king/a",
            "dynamo:/c/Node/a",
            "dynamo:/c/node/%",
            "dynamo:/c/node/%4",
            "dynamo:/c/node/%FF",
            "dynamo:/c/node/%2A",
            "dynamo://node/a",
            "https://c/node/a",
        ] {
            assert_eq!(Name::parse(uri), None, "{uri}");
        }
    }

    #[test]
    fn a_node_is_expectedself_in_its_own_cluster_and_nobody_else() {
        let is = |uri: &str| Name::parse(uri).unwrap().is_node("c", |name| name == "a");
        assert!(is("dynamo:/c/node/a") && is("dynamo:/c/node/*"));
        for other in
            ["dynamo:/c/node/b", "dynamo:/d/node/a", "dynamo:/d/node/*", "dynamo:/c/admin/a", "dynamo:/c/node/%2Ab"]
        {
            assert!(!is(other), "{other}");
        }
    }
}
