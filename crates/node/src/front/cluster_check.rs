//! Refuses clients of other clusters. Ports and pod addresses are reused, so a client may find another cluster where
//! its own was. A client names its cluster with each call and each session, and this module compares that name.
//!
//! Clients that name no cluster are served: those that do not know their cluster yet, and other programs.

use dynamo_bucket_requests::Refused;
use dynamo_wire::{CLUSTER_METADATA, v1::ErrorCode};
use http::HeaderMap;

/// Checks the headers of a client.
///
/// # Errors
/// The client expects another cluster.
pub fn check(cluster: &str, headers: &HeaderMap) -> Result<(), Refused> {
    let Some(wanted) = headers.get(CLUSTER_METADATA).filter(|wanted| wanted.as_bytes() != cluster.as_bytes()) else {
        return Ok(());
    };
    let wanted = String::from_utf8_lossy(wanted.as_bytes());
    let message = format!(
        "this node belongs to cluster {cluster:?}, and the client looks for cluster {wanted:?}: nothing was read or \
         written; give the address of a node of {wanted:?}, or restart the client to use {cluster:?}"
    );
    Err(Refused::new(ErrorCode::OtherCluster, message))
}

#[cfg(test)]
mod tests {
    use http::HeaderValue;

    use super::*;

    fn says(cluster: &'static [u8]) -> HeaderMap {
        HeaderMap::from_iter([(CLUSTER_METADATA.parse().unwrap(), HeaderValue::from_bytes(cluster).unwrap())])
    }

    #[test]
    fn a_client_of_another_cluster_is_refused_and_one_that_says_nothing_is_not() {
        assert!(check("shop", &HeaderMap::new()).is_ok());
        assert!(check("shop", &says(b"shop")).is_ok());
        for other in [&b"farm"[..], b"", b"Shop", b"shop2", b"\xff"] {
            let Refused { code, message } = check("shop", &says(other)).unwrap_err();
            assert_eq!(code, ErrorCode::OtherCluster, "{message}");
            assert!(message.contains("\"shop\"") && message.contains("nothing was read or written"), "{message}");
        }
        assert!(check("shop", &says(b"farm")).unwrap_err().message.contains("\"farm\""));
    }
}
