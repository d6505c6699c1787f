//! The addresses at which clients and peers reach this node.
//!
//! A node may listen on all addresses of its machine: `0.0.0.0` or `[::]`. A client on another machine that connects to
//! such an address reaches its own machine, and perhaps another cluster there. So the node never gives it out. Clients
//! get the host of the node's address for peers, with the port on which the node listens for clients.

use super::{Config, MemberConfig, TlsMode};

/// The host of `host:port`, if others can connect to it. An IPv6 address keeps its brackets.
fn host_of(address: &str) -> Option<&str> {
    let (host, _) = address.rsplit_once(':')?;
    let bare = host.strip_prefix('[').and_then(|host| host.strip_suffix(']')).unwrap_or(host);
    let stands_for_all = bare.parse::<std::net::IpAddr>().is_ok_and(|address| address.to_canonical().is_unspecified());
    if host.is_empty() || stands_for_all { None } else { Some(host) }
}

/// Whether it stands for all addresses of a machine.
fn is_wildcard(address: &str) -> bool {
    !address.is_empty() && host_of(address).is_none()
}

/// Replaces a wildcard host in `address` with `host`.
fn with_host(address: &str, host: Option<&str>) -> Option<String> {
    if !is_wildcard(address) {
        return Some(address.to_owned());
    }
    let (_, port) = address.rsplit_once(':')?;
    host.map(|host| format!("{host}:{port}"))
}

/// Whether a listen address can be advertised: its host is no wildcard, and its port is known.
pub(super) fn is_reachable(listen: &str) -> bool {
    let port = listen.rsplit_once(':').and_then(|(_, port)| port.parse::<u16>().ok());
    host_of(listen).is_some() && port.is_some_and(|port| port > 0)
}

impl MemberConfig {
    /// The address that is advertised to clients. It is empty if unknown.
    pub fn advertised_client_address(&self) -> String {
        with_host(&self.client_address, host_of(&self.address)).unwrap_or_default()
    }
}

impl Config {
    /// This node as a member, whether `cluster.members` lists it or not. The section `node` fills in what the list
    /// lacks. The addresses are the advertised ones. The client address is empty if no host is known.
    pub fn this_node(&self) -> MemberConfig {
        let mut this = self.as_configured();
        let node = &self.node;
        let founder = self.me().map_or("", |me| &me.address);
        // A wildcard in the address for peers takes the host of the first of these that has one.
        let candidates =
            [&this.address, founder, &this.client_address, node.advertise_client.as_deref().unwrap_or_default()];
        let host = candidates.into_iter().find_map(host_of).map(str::to_owned);
        if let Some(address) = with_host(&this.address, host.as_deref()) {
            this.address = address;
        }
        this.client_address = this.advertised_client_address();
        this
    }

    /// Where clients reach this node's DynamoDB API. `None` if that is off, or if no host is known.
    pub fn dynamodb_url(&self) -> Option<String> {
        let address = with_host(self.dynamodb.listen.as_deref()?, host_of(&self.this_node().client_address))?;
        let has_tls = self.tls.mode == Some(TlsMode::Tls) || self.dynamodb.certificate_file.is_some();
        Some(format!("{}://{address}", if has_tls { "https" } else { "http" }))
    }

    /// This node as a member, with its addresses as they were given.
    fn as_configured(&self) -> MemberConfig {
        let node = &self.node;
        let mut this = self.me().cloned().unwrap_or_else(|| MemberConfig {
            name: node.name.clone(),
            zone: node.zone.clone(),
            address: node.peer_listen.clone(),
            client_address: node.client_listen.clone(),
            weight: node.weight,
        });
        if let Some(address) = &node.advertise_peer {
            this.address.clone_from(address);
        }
        match &node.advertise_client {
            Some(address) => this.client_address.clone_from(address),
            None if this.client_address.is_empty() => this.client_address.clone_from(&node.client_listen),
            None => {}
        }
        this
    }

    /// One sentence for the log about each wildcard address, with what is advertised instead.
    pub fn addresses_replaced(&self) -> Vec<String> {
        let given = self.as_configured();
        let advertised = self.this_node();
        let mut notes = Vec::new();
        if given.client_address != advertised.client_address {
            let instead = match advertised.client_address.as_str() {
                "" => "clients are told no address, and use the endpoints that they were given".to_owned(),
                address => format!("clients are told {address}, by this node's address for peers"),
            };
            notes.push(format!(
                "{} stands for all addresses of a machine, and other hosts can't connect to it: {instead}; say where \
                 clients reach this node in node.advertise_client",
                given.client_address
            ));
        }
        for member in self.cluster.members.iter().filter(|member| is_wildcard(&member.address)) {
            notes.push(format!(
                "cluster.members: the address of {:?}, {}, stands for all addresses of a machine: peers on other \
                 machines do not reach it there",
                member.name, member.address
            ));
        }
        notes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_stands_for_every_address_or_any_port_can_not_be_told_to_others() {
        for listen in ["127.0.0.1:8400", "node-1.shop:8400", "[fd00::1]:8400"] {
            assert!(is_reachable(listen), "{listen}");
        }
        for listen in ["0.0.0.0:8400", "[::]:8400", "[::0]:8400", "[::ffff:0.0.0.0]:1", "127.0.0.1:0", "nowhere", ""] {
            assert!(!is_reachable(listen), "{listen}");
        }
    }

    fn founder(address: &str, client_address: &str) -> Config {
        let mut config = Config::default();
        let address = address.to_owned();
        let client_address = client_address.to_owned();
        let me = MemberConfig { name: "a".into(), zone: "z".into(), address, client_address, weight: 1 };
        config.node.name = "a".into();
        config.cluster.members = vec![me];
        config
    }

    #[test]
    fn others_get_the_host_of_the_nodes_address_in_place_of_all_addresses() {
        let mut config = founder("10.0.0.5:8400", "");
        for (listen, advertised, expected) in [
            ("0.0.0.0:7400", None, "10.0.0.5:7400"),
            ("[::]:7401", None, "10.0.0.5:7401"),
            ("10.0.0.6:7400", None, "10.0.0.6:7400"),
            ("0.0.0.0:7400", Some("0.0.0.0:7402"), "10.0.0.5:7402"),
            ("0.0.0.0:7400", Some("a.example:7400"), "a.example:7400"),
        ] {
            config.node.client_listen = listen.into();
            config.node.advertise_client = advertised.map(str::to_owned);
            assert_eq!(config.this_node().client_address, expected);
            let replaced = is_wildcard(advertised.unwrap_or(listen));
            assert_eq!(config.addresses_replaced().len(), usize::from(replaced), "{listen} {advertised:?}");
        }
        assert_eq!(founder("[fd00::5]:8400", "[::]:7400").this_node().client_address, "[fd00::5]:7400");
        config.node.advertise_peer = Some("0.0.0.0:8444".into());
        assert_eq!(config.this_node().address, "10.0.0.5:8444");
    }

    #[test]
    fn nothing_is_told_where_no_host_is_known() {
        let config = founder("0.0.0.0:8400", "0.0.0.0:7400");
        let this = config.this_node();
        assert_eq!((this.address.as_str(), this.client_address.as_str()), ("0.0.0.0:8400", ""));
        assert_eq!(config.addresses_replaced().len(), 2);
        let config = founder("0.0.0.0:8400", "a.example:7400");
        assert_eq!(config.this_node().address, "a.example:8400");
    }
}
