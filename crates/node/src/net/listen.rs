//! Opens the configured ports.
//!
//! `[::]` stands for all addresses of this machine, IPv6 and IPv4. Systems differ in whether a new socket for `[::]`
//! accepts IPv4 connections, so this module sets that. `0.0.0.0` stands for all IPv4 addresses.

use std::{
    io,
    net::{Ipv4Addr, SocketAddr},
};

use tokio::net::{TcpListener, TcpSocket};

/// The length of the queue of connections that wait to be accepted, as in tokio's own listeners.
const BACKLOG: u32 = 1024;

/// Listens on `host:port`, at the first address of the host that works. `key` is the configuration key of the address.
///
/// # Errors
/// The host is unknown or not this machine, or the port is in use. The message has the key, the address and what to
/// do.
pub async fn listen(key: &str, address: &str) -> anyhow::Result<TcpListener> {
    bind(address).await.map_err(|error| {
        let advice = advice(&error);
        anyhow::Error::new(error).context(format!("{key}: can't listen on {address}: {advice}; nothing was changed"))
    })
}

async fn bind(address: &str) -> io::Result<TcpListener> {
    match address.parse::<SocketAddr>() {
        Ok(all) if all.is_ipv6() && all.ip().is_unspecified() => bind_all(all, TcpSocket::new_v6()).await,
        _ => TcpListener::bind(address).await,
    }
}

/// If the system has no IPv6, this listens on all IPv4 addresses.
async fn bind_all(all: SocketAddr, socket: io::Result<TcpSocket>) -> io::Result<TcpListener> {
    let Ok(socket) = socket else {
        return TcpListener::bind((Ipv4Addr::UNSPECIFIED, all.port())).await;
    };
    socket2::SockRef::from(&socket).set_only_v6(false)?;
    socket.set_reuseaddr(true)?;
    socket.bind(all)?;
    socket.listen(BACKLOG)
}

fn advice(error: &io::Error) -> &'static str {
    match error.kind() {
        io::ErrorKind::AddrInUse => "another process uses the port, stop it or choose another port",
        io::ErrorKind::AddrNotAvailable => "choose an address of this machine, or [::] for all of them",
        io::ErrorKind::PermissionDenied => "choose a port that this user may use, such as one above 1023",
        _ => "choose a name that resolves to an address of this machine, or [::] for all of them",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_name_is_resolved_and_listened_on() {
        let listener = listen("node.client_listen", "localhost:0").await.unwrap();
        assert!(listener.local_addr().unwrap().ip().is_loopback());
    }

    async fn is_reached(listener: TcpListener, host: &str) -> bool {
        let port = listener.local_addr().unwrap().port();
        tokio::net::TcpStream::connect((host, port)).await.is_ok()
    }

    #[tokio::test]
    async fn all_addresses_are_those_of_both_families() {
        assert!(is_reached(listen("node.client_listen", "[::]:0").await.unwrap(), "127.0.0.1").await);
        // A machine may have no IPv6 address.
        if TcpListener::bind("[::1]:0").await.is_ok() {
            assert!(is_reached(listen("node.client_listen", "[::]:0").await.unwrap(), "::1").await);
        }
        assert!(is_reached(listen("node.client_listen", "0.0.0.0:0").await.unwrap(), "127.0.0.1").await);
    }

    #[tokio::test]
    async fn a_system_without_ipv6_has_its_ipv4_addresses() {
        let none = Err(io::Error::from(io::ErrorKind::Unsupported));
        assert!(is_reached(bind_all("[::]:0".parse().unwrap(), none).await.unwrap(), "127.0.0.1").await);
    }

    #[tokio::test]
    async fn an_address_that_cannot_be_bound_is_told_with_its_key_and_what_to_do() {
        let taken = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let taken = taken.local_addr().unwrap().to_string();
        for (address, says) in [
            (taken.as_str(), "another process uses the port"),
            ("no-such-host.invalid:7400", "choose a name that resolves"),
            // This address is reserved for examples.
            ("192.0.2.1:7400", "choose an address of this machine"),
        ] {
            let error = format!("{:#}", listen("node.peer_listen", address).await.unwrap_err());
            let begin = format!("node.peer_listen: can't listen on {address}: ");
            assert!(error.starts_with(&begin) && error.contains(says), "{error}");
        }
    }
}
