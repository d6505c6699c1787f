//! The DynamoDB API of a local cluster: each node's port, and what the user is told.
//!
//! A cluster may use all 3,000 ports from `--port` on, and the next cluster may begin right above. So the API's ports
//! are in a range of their own.

use std::{net::TcpListener, path::PathBuf};

use dynamo_terminal::{failure::Failure, hints};
use serde_yaml::Value;

use crate::{
    DEFAULT_CLIENT_PORT,
    layout::{Layout, address},
};

/// The range begins above the ports that Linux gives to outgoing connections.
const FIRST: i32 = 61_000;
/// Its length is a prime, so that clusters whose ports are a round number apart get different parts of it.
const LENGTH: i32 = 4463;
/// The port of the default cluster's first node.
const DEFAULT: i32 = 61_400;
/// The step to the next choice if a port is taken. It passes the other nodes of the cluster that has the port.
const STEP: i32 = 137;

/// The ports for the node with this client port, the best first.
pub fn choices(client_port: u16) -> impl Iterator<Item = u16> {
    let best = DEFAULT - FIRST + i32::from(client_port) - i32::from(DEFAULT_CLIENT_PORT);
    (0..LENGTH).map(move |step| (FIRST + (best + step * STEP).rem_euclid(LENGTH)) as u16)
}

/// The first of `choices` that is free, and not among the `planned` addresses of nodes that may not listen yet.
///
/// # Errors
/// There is none.
pub fn first_free(id: &str, choices: &[u16], planned: &[String]) -> Result<u16, Failure> {
    let is_free = |port: &u16| !planned.contains(&address(*port)) && TcpListener::bind(address(*port)).is_ok();
    choices.iter().copied().find(is_free).ok_or_else(|| {
        let wanted = choices.first().map_or_else(|| "a port above 65535".to_owned(), |port| address(*port));
        Failure::usage(format!(
            "can't listen on {wanted} ({id} for the DynamoDB API). Nothing was started. Stop what listens there, or \
             choose other ports with --dynamodb-port"
        ))
    })
}

/// How a node serves the API.
#[derive(Debug, Clone)]
pub struct Endpoint {
    /// What an SDK takes as its endpoint.
    pub url: String,
    /// `None`: it accepts any access key.
    keys_dir: Option<PathBuf>,
    /// Whether the directory's own authority has signed the certificate.
    local_authority: bool,
}

impl Endpoint {
    /// Reads a node's configuration, which `--set` may have changed. `None` if the API is off.
    pub fn of(node_yaml: &str) -> Option<Self> {
        let config: Value = serde_yaml::from_str(node_yaml).ok()?;
        let section = &config["dynamodb"];
        let tls = config["tls"]["mode"] == "tls";
        let own_certificate = !section["certificate_file"].is_null();
        let scheme = if tls || own_certificate { "https" } else { "http" };
        let url = format!("{scheme}://{}", section["listen"].as_str()?);
        let keys_dir = section["keys_dir"].as_str().map(PathBuf::from);
        Some(Self { url, keys_dir, local_authority: tls && !own_certificate })
    }

    /// The same behind the balancer at this address.
    pub fn behind(&self, address: &str) -> Self {
        Self { url: format!("{}://{address}", self.url.split(':').next().unwrap_or_default()), ..self.clone() }
    }

    /// Tells the user how to connect.
    pub fn advice(&self, layout: &Layout, region: &str) -> String {
        let url = &self.url;
        let accepts = match &self.keys_dir {
            None => "any access key".to_owned(),
            Some(dir) if *dir == layout.access_keys_dir() => {
                format!(
                    "the access key of AWS_SHARED_CREDENTIALS_FILE={}",
                    hints::shell_quote(layout.access_key_file())
                )
            }
            Some(dir) => format!("the access keys in {}", dir.display()),
        };
        let keys =
            if self.keys_dir.is_none() { r#", aws_access_key_id="local", aws_secret_access_key="local""# } else { "" };
        let verify = if self.local_authority { format!(", verify={:?}", layout.ca()) } else { String::new() };
        format!(
            "The DynamoDB API is at {url}, whichever nodes run, and accepts {accepts}. In Python:\n  \
             boto3.resource(\"dynamodb\", endpoint_url=\"{url}\", region_name=\"{region}\"{keys}{verify})"
        )
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn clusters_beside_each_other_get_different_ports_far_from_their_others() {
        let best = |port| choices(port).next().unwrap();
        assert_eq!([7400, 7401, 7500].map(best), [61_400, 61_401, 61_500]);
        let grown: BTreeSet<u16> = (7400..8400).chain(10_400..11_400).map(best).collect();
        assert_eq!(grown.len(), 2000);
        assert!([1, u16::MAX].into_iter().flat_map(choices).all(|port| port >= 61_000));
    }
}
