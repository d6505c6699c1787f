//! Ports that a test can name before a server listens on them.
//!
//! A port that was only found free is not safe. The kernel may give it to the next socket that asks for any port, and
//! to any outgoing connection.
#![forbid(unsafe_code)]
#![deny(missing_docs)]

use std::net::{Ipv4Addr, SocketAddr};

use socket2::{Domain, Socket, Type};

/// An address on 127.0.0.1 that the kernel gives to no other socket until this process ends.
///
/// It refuses connections until a server listens there. The server has to set `SO_REUSEADDR`, as the listeners of
/// Rust and Go do.
pub fn reserve() -> SocketAddr {
    let socket = Socket::new(Domain::IPV4, Type::STREAM, None).expect("a socket");
    socket.set_reuse_address(true).expect("SO_REUSEADDR");
    socket.bind(&SocketAddr::from((Ipv4Addr::LOCALHOST, 0)).into()).expect("a free port");
    let address = socket.local_addr().ok().and_then(|address| address.as_socket()).expect("its address");
    std::mem::forget(socket);
    address
}

#[cfg(test)]
mod tests {
    use std::{
        io::ErrorKind,
        net::{TcpListener, TcpStream},
    };

    use super::*;

    #[test]
    fn a_reserved_port_refuses_connections_except_while_a_server_listens() {
        let address = reserve();
        for _ in 0..2 {
            assert_eq!(TcpStream::connect(address).unwrap_err().kind(), ErrorKind::ConnectionRefused);
            let _server = TcpListener::bind(address).unwrap();
            TcpStream::connect(address).unwrap();
        }
    }

    #[test]
    fn the_kernel_gives_a_reserved_port_to_no_other_listener() {
        // Ports that were only found free would come back about a hundred times.
        let reserved: Vec<SocketAddr> = (0..100).map(|_| reserve()).collect();
        for _ in 0..10_000 {
            let listener = TcpListener::bind("127.0.0.1:0").unwrap();
            assert!(!reserved.contains(&listener.local_addr().unwrap()));
        }
    }
}
