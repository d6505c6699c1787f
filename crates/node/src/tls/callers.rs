//! Who a certificate or a token stands for, and which right it gives.

use std::sync::Arc;

use dynamo_admission::{Caller, Right, Rights};
use dynamo_tls::{Name, Role, Token};

use super::NodeTls;
use crate::config::ClientAuth;

/// The right that a file's tokens give. It is the first part of the file's name: `RIGHT`, or `RIGHT.WHOSE`.
pub(super) fn right_of_file(name: &str) -> Option<Right> {
    match name.split_once('.').map_or(name, |(right, _)| right) {
        "metrics" => Some(Right::Metrics),
        "read" => Some(Right::Read),
        "client" => Some(Right::Write),
        "list" => Some(Right::List),
        "backup" => Some(Right::Backup),
        "restore" => Some(Right::Restore),
        "link" => Some(Right::Link),
        "admin" => Some(Right::Admin),
        _ => None,
    }
}

fn right_of_role(role: Role) -> Right {
    match role {
        Role::Metrics => Right::Metrics,
        Role::Client => Right::Write,
        Role::Backup => Right::Backup,
        Role::Restore => Right::Restore,
        Role::Link => Right::Link,
        // A node could do all of this through its peers anyway.
        Role::Admin | Role::Node => Right::Admin,
    }
}

impl NodeTls {
    /// The caller with these credentials. Its name has those of them that give a right.
    pub fn caller(&self, names: &[Name], token: Option<&Token>) -> Caller {
        let of_cluster = names.iter().filter(|name| name.is_of(&self.cluster));
        let by_name = of_cluster
            .map(|name| (format!("certificate:{}/{}", name.role.as_str(), name.name), right_of_role(name.role)));
        let accepted = self.tokens.load();
        // All files are searched, so that the time does not depend on the token.
        let files = accepted.files.iter().filter(|file| token.is_some_and(|token| file.tokens.contains(token)));
        let by_token = files.map(|file| (format!("token:{}", file.name), file.right));
        let (identities, mut cluster): (Vec<String>, Vec<Right>) = by_name.chain(by_token).unzip();

        if self.settings.client_auth == ClientAuth::None {
            cluster.push(Right::Write);
        }
        let rights = Arc::new(Rights { cluster, ..Rights::default() });
        match identities[..] {
            [] if names.is_empty() && token.is_none() => Caller::new(Caller::ANONYMOUS, rights),
            [] => Caller::new(Caller::UNKNOWN, rights),
            _ => Caller::new(identities.join("+"), rights),
        }
    }

    /// A number that rises each time the tokens change.
    pub fn tokens_generation(&self) -> u64 {
        self.tokens.load().generation
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_of_tokens_gives_what_its_name_begins_with_and_nothing_by_accident() {
        for (name, right) in [
            ("metrics", Some(Right::Metrics)),
            ("read.dashboard", Some(Right::Read)),
            ("client", Some(Right::Write)),
            ("client.shop.eu", Some(Right::Write)),
            ("admin.operator", Some(Right::Admin)),
            ("list", Some(Right::List)),
            ("backup.nightly", Some(Right::Backup)),
            ("restore", Some(Right::Restore)),
            ("administrators", None),
            ("Admin", None),
            ("admin-operator", None),
            ("shop.admin", None),
            ("", None),
        ] {
            assert_eq!(right_of_file(name), right, "{name}");
        }
    }
}
