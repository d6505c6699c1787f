//! What callers may do on the clients' port.

use std::sync::Arc;

use dynamo_tls::{Name, Role, Token};

use super::NodeTls;
use crate::config::ClientAuth;

/// The rights of a caller. Each includes those before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Right {
    /// Read the node's metrics.
    Metrics,
    /// Read keys, and the state of the cluster.
    Read,
    /// Write keys.
    Write,
    /// Create buckets, and change the ring.
    Admin,
}

impl Right {
    /// The right that a file's tokens give. It is the first part of the file's name: `RIGHT`, or `RIGHT.WHOSE`.
    pub(super) fn of_file(name: &str) -> Option<Self> {
        match name.split_once('.').map_or(name, |(right, _)| right) {
            "metrics" => Some(Self::Metrics),
            "read" => Some(Self::Read),
            "client" => Some(Self::Write),
            "admin" => Some(Self::Admin),
            _ => None,
        }
    }

    /// The right that a call needs. An unknown call needs the highest one, so a new call has to be listed here before
    /// other callers can use it.
    pub(super) fn needed(path: &str) -> Self {
        match path {
            "/metrics" => Self::Metrics,
            // In a session, each request is checked by itself.
            "/dynamo.v1.Kv/Get" | "/dynamo.v1.Kv/BatchGet" | "/dynamo.v1.Kv/DescribeRing" | "/dynamo.v1.Kv/Session" => {
                Self::Read
            }
            "/dynamo.v1.Kv/Put" | "/dynamo.v1.Kv/Delete" | "/dynamo.v1.Kv/BatchPut" | "/dynamo.v1.Tables/Write" => {
                Self::Write
            }
            "/dynamo.v1.Admin/Status" | "/dynamo.v1.Admin/ListBuckets" | "/dynamo.v1.Admin/DescribeBucket" => {
                Self::Read
            }
            "/dynamo.v1.RingAdmin/Plan"
            | "/dynamo.v1.RingAdmin/Progress"
            | "/dynamo.v1.RingAdmin/Receipt"
            | "/dynamo.v1.RingAdmin/View" => Self::Read,
            _ => {
                let open = ["/grpc.health.v1.Health/", "/grpc.reflection."];
                if open.iter().any(|prefix| path.starts_with(prefix)) { Self::Read } else { Self::Admin }
            }
        }
    }
}

impl NodeTls {
    /// The right of a caller with these credentials. `None` if they are unknown.
    pub(super) fn right_of(&self, names: &[Name], token: Option<&Token>) -> Option<Right> {
        let of_name = |name: &Name| match name.role {
            Role::Client => Right::Write,
            // A node could do all of this through its peers anyway.
            Role::Admin | Role::Node => Right::Admin,
        };
        let by_name = names.iter().filter(|name| name.cluster == self.cluster).map(of_name).max();
        let by_token = token.and_then(|token| self.right_of_token(token));
        let by_default = (self.settings.client_auth == ClientAuth::None).then_some(Right::Write);
        by_name.max(by_token).max(by_default)
    }

    fn right_of_token(&self, token: &Token) -> Option<Right> {
        let held = self.tokens.load();
        // All files are searched, so that the time does not depend on the token.
        held.files.iter().filter_map(|file| file.tokens.have(token).then_some(file.right)).max()
    }

    /// A number that rises each time the tokens change.
    pub(super) fn tokens_number(&self) -> u64 {
        self.tokens.load().number
    }
}

/// The credentials of a stream. If its token is revoked, the stream ends with the next request.
#[derive(Clone)]
pub struct Grant {
    pub(super) tls: Arc<NodeTls>,
    pub(super) names: Arc<[Name]>,
    pub(super) token: Option<Token>,
    pub(super) needed: Right,
    pub(super) held: Right,
    pub(super) number: u64,
}

impl Grant {
    /// Whether the credentials are still valid.
    pub fn holds(&mut self) -> bool {
        let number = self.tls.tokens_number();
        if number == self.number {
            return true;
        }
        self.number = number;
        let Some(held) = self.tls.right_of(&self.names, self.token.as_ref()) else { return false };
        self.held = held;
        held >= self.needed
    }

    /// Whether they also allow writes.
    pub fn may_write(&self) -> bool {
        self.held >= Right::Write
    }
}

#[cfg(test)]
mod tests {
    use prost::Message;

    use super::*;

    /// The parts of the compiled descriptors that this test needs.
    #[derive(Clone, PartialEq, Message)]
    struct Set {
        #[prost(message, repeated, tag = "1")]
        file: Vec<File>,
    }

    #[derive(Clone, PartialEq, Message)]
    struct File {
        #[prost(string, tag = "2")]
        package: String,
        #[prost(message, repeated, tag = "6")]
        service: Vec<Service>,
    }

    #[derive(Clone, PartialEq, Message)]
    struct Service {
        #[prost(string, tag = "1")]
        name: String,
        #[prost(message, repeated, tag = "2")]
        method: Vec<Method>,
    }

    #[derive(Clone, PartialEq, Message)]
    struct Method {
        #[prost(string, tag = "1")]
        name: String,
    }

    /// The paths of all calls that a node serves.
    fn served() -> Vec<String> {
        let set = Set::decode(dynamo_wire::FILE_DESCRIPTOR_SET).unwrap();
        let mut paths = Vec::new();
        for file in &set.file {
            for service in &file.service {
                let path = |method: &Method| format!("/{}.{}/{}", file.package, service.name, method.name);
                paths.extend(service.method.iter().map(path));
            }
        }
        paths
    }

    #[test]
    fn every_call_that_there_is_takes_what_it_should_and_an_unknown_one_the_most() {
        let served = served();
        let changing = [
            "/dynamo.v1.Tables/Create",
            "/dynamo.v1.Admin/CreateBucket",
            "/dynamo.v1.RingAdmin/Apply",
            "/dynamo.v1.RingAdmin/Cancel",
        ];
        let writing =
            ["/dynamo.v1.Kv/Put", "/dynamo.v1.Kv/Delete", "/dynamo.v1.Kv/BatchPut", "/dynamo.v1.Tables/Write"];
        let is_served = |path: &&str| served.iter().any(|served| served == path);
        assert!(served.len() > 10 && changing.iter().chain(&writing).all(is_served));
        for path in &served {
            let of_peers = path.starts_with("/dynamo.v1.Replica/") || path.starts_with("/dynamo.v1.Gossip/");
            let expected = match path.as_str() {
                path if of_peers || changing.contains(&path) => Right::Admin,
                path if writing.contains(&path) => Right::Write,
                _ => Right::Read,
            };
            assert_eq!(Right::needed(path), expected, "{path}");
        }
        for path in ["", "/", "/metrics/", "/dynamo.v1.Kv", "/dynamo.v2.Kv/Get", "/dynamo.v1.Admin/status"] {
            assert_eq!(Right::needed(path), Right::Admin, "{path}");
        }
        assert_eq!(Right::needed("/metrics"), Right::Metrics);
    }

    #[test]
    fn a_file_of_tokens_gives_what_its_name_begins_with_and_nothing_by_accident() {
        for (name, right) in [
            ("metrics", Some(Right::Metrics)),
            ("read.dashboard", Some(Right::Read)),
            ("client", Some(Right::Write)),
            ("client.shop.eu", Some(Right::Write)),
            ("admin.operator", Some(Right::Admin)),
            ("administrators", None),
            ("Admin", None),
            ("admin-operator", None),
            ("shop.admin", None),
            ("", None),
        ] {
            assert_eq!(Right::of_file(name), right, "{name}");
        }
    }
}
