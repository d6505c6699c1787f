//! Tells what a failed connection says about the peer (§4.8.3): the peer does not run, or nothing is known.
//!
//! A node whose machine has just come back has no routes and no names for a moment. Such errors come from its own
//! network and say nothing about its peers. Only the peer, or its host if nothing listens there, can refuse a
//! connection.

use std::{
    error::Error,
    io::{self, ErrorKind},
};

use dynamo_peer_link::Lost;
use tonic::{Code, ConnectError, Status};

/// Classifies the error of a call or a connection.
pub fn lost(status: &Status) -> Lost {
    if dynamo_tls::refusal(status).is_some() {
        return Lost::Refused;
    }
    let is_from_peer = match io_error(status) {
        Some(error) => is_caused_by_peer(error.kind()),
        None => !is_silence(status),
    };
    if !is_from_peer {
        Lost::Timeout
    } else if was_open(status) {
        Lost::Broke
    } else {
        Lost::Refused
    }
}

/// Whether the connection had been open. An error without a cause is a response of the peer. A [`ConnectError`] means
/// that it could not be opened.
fn was_open(status: &Status) -> bool {
    let mut cause = status.source();
    let has_cause = cause.is_some();
    while let Some(error) = cause {
        if error.is::<ConnectError>() {
            return false;
        }
        cause = error.source();
    }
    has_cause
}

/// Whether only the peer or its host can have caused this error. All others have causes on this side or on the way: no
/// route, an unknown name, or too many open files in this process.
fn is_caused_by_peer(kind: ErrorKind) -> bool {
    matches!(
        kind,
        ErrorKind::ConnectionRefused
            | ErrorKind::ConnectionReset
            | ErrorKind::ConnectionAborted
            | ErrorKind::BrokenPipe
            | ErrorKind::UnexpectedEof
            | ErrorKind::InvalidData
    )
}

/// Classifies an error that has only a message: the peer did not answer, or could not be asked because no address is
/// known.
fn is_silence(status: &Status) -> bool {
    let text = status.message();
    matches!(status.code(), Code::DeadlineExceeded | Code::Cancelled | Code::InvalidArgument)
        || ["TimedOut", "Elapsed", "keep-alive"].iter().any(|word| text.contains(word))
}

/// The innermost error of the operating system among the causes.
fn io_error(status: &Status) -> Option<&io::Error> {
    let mut next = status.source();
    let mut found = None;
    while let Some(error) = next {
        let io = error.downcast_ref::<io::Error>();
        found = io.or(found);
        // `io::Error::source` skips the error inside it.
        next = match io.and_then(io::Error::get_ref) {
            Some(inner) => Some(inner as &(dyn Error + 'static)),
            None => error.source(),
        };
    }
    found
}

#[cfg(test)]
mod tests {
    use std::{sync::Arc, time::Duration};

    use dynamo_ring::NodeId;
    use dynamo_wire::v1::{GossipEnvelope, gossip_client::GossipClient};
    use tokio::io::AsyncReadExt;

    use super::*;
    use crate::{cluster::membership::endpoint, net::link::dial};

    /// The result of a link's connection, and of gossip's first message on a new connection.
    async fn dialled(address: &str) -> [Lost; 2] {
        let endpoint = endpoint(address, Duration::from_millis(500)).unwrap();
        let Err(status) = dial(address, NodeId(1), None).await else { panic!("nobody is there") };
        let sent = GossipClient::new(endpoint.connect_lazy()).tell(GossipEnvelope::default()).await;
        [lost(&status), lost(&sent.expect_err("nobody is there"))]
    }

    #[tokio::test]
    async fn a_host_where_nothing_listens_refuses() {
        let free = dynamo_test_support::ports::reserve();
        assert_eq!(dialled(&free.to_string()).await, [Lost::Refused; 2]);
    }

    #[tokio::test]
    async fn a_name_that_is_not_known_says_nothing_about_the_peer() {
        // A part of this name is longer than allowed, so no name server is asked.
        let name = format!("{}.invalid:8400", "a".repeat(70));
        assert_eq!(dialled(&name).await, [Lost::Timeout; 2]);
    }

    #[tokio::test]
    async fn a_way_that_this_machine_does_not_have_says_nothing_about_the_peer() {
        // This machine itself refuses to connect to a broadcast address.
        assert_eq!(dialled("255.255.255.255:8400").await, [Lost::Timeout; 2]);
    }

    #[tokio::test]
    async fn a_missing_address_says_nothing_about_the_peer() {
        let Err(status) = dial("", NodeId(1), None).await else { panic!("there is nobody to connect with") };
        assert_eq!(lost(&status), Lost::Timeout);
        assert_eq!(lost(&endpoint("", Duration::ZERO).unwrap_err()), Lost::Timeout);
    }

    /// The peer or the network has closed a connection that gossip was about to use. A node that was paused finds all
    /// its connections closed.
    #[tokio::test]
    async fn a_connection_that_was_closed_meanwhile_says_nothing_about_the_peer() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let endpoint = endpoint(&listener.local_addr().unwrap().to_string(), Duration::from_secs(5)).unwrap();
        let closes = tokio::spawn(async move {
            let (mut connection, _) = listener.accept().await.unwrap();
            // After the request has arrived.
            connection.read_exact(&mut [0; 64]).await.unwrap();
        });
        let sent = GossipClient::new(endpoint.connect_lazy()).tell(GossipEnvelope::default()).await;
        closes.await.unwrap();
        assert_eq!(lost(&sent.unwrap_err()), Lost::Broke);
    }

    #[test]
    fn an_error_of_the_network_says_nothing_of_the_peer_however_deep_it_lies() {
        let cases = [
            (ErrorKind::ConnectionRefused, Lost::Refused),
            (ErrorKind::ConnectionReset, Lost::Refused),
            (ErrorKind::HostUnreachable, Lost::Timeout),
            (ErrorKind::NetworkUnreachable, Lost::Timeout),
            (ErrorKind::NetworkDown, Lost::Timeout),
            (ErrorKind::AddrNotAvailable, Lost::Timeout),
            (ErrorKind::PermissionDenied, Lost::Timeout),
            (ErrorKind::TimedOut, Lost::Timeout),
            (ErrorKind::Other, Lost::Timeout),
        ];
        for (kind, expected) in cases {
            let mut status = Status::unavailable("error trying to connect");
            status.set_source(Arc::new(ConnectError(io::Error::other(io::Error::from(kind)).into())));
            assert_eq!(lost(&status), expected, "{kind:?}");
        }
    }

    #[test]
    fn a_status_is_an_answer_unless_it_tells_of_silence() {
        assert_eq!(lost(&Status::failed_precondition("another cluster")), Lost::Refused);
        assert_eq!(lost(&Status::unavailable("the peer closed the stream")), Lost::Refused);
        assert_eq!(lost(&Status::deadline_exceeded("no receipt in time")), Lost::Timeout);
    }
}
