//! Ports that a test can name before a server listens on them.
//!
//! A port that was only found free is not safe. The kernel may give it to the next socket that asks for any port, and
//! to any outgoing connection.

use std::{
    io,
    net::{Ipv4Addr, SocketAddr},
    os::{
        linux::net::SocketAddrExt,
        unix::net::{self as unix, UnixDatagram},
    },
};

use socket2::{Domain, Socket, Type};

/// An address on 127.0.0.1 that the kernel gives to no other socket until this process ends.
///
/// It refuses connections until a server listens there. The server has to set `SO_REUSEADDR`, as the listeners of
/// Rust and Go do.
pub fn reserve() -> SocketAddr {
    let socket = bound(0).expect("a free port");
    let address = socket.local_addr().ok().and_then(|address| address.as_socket()).expect("its address");
    std::mem::forget(socket);
    address
}

/// The first of ten free ports. The ports that are 1,000 and 2,000 higher are free too, as `dynamo local` needs them.
///
/// No other test on this machine gets them until this process ends. They lie below those that the kernel gives out.
pub fn ten_ports() -> u16 {
    // A hundred blocks fill 1,000 ports. The next 2,000 belong to the same blocks.
    let mut first_ports = (0..700).map(|block| 10_000 + block / 100 * 3000 + block % 100 * 10);
    first_ports.find(|first| claim_block(*first)).expect("a free block of ports")
}

/// Claims a block for this process. Returns false if another test has it, or if one of its ports is in use.
fn claim_block(first: u16) -> bool {
    // An abstract socket is a lock between processes, which the kernel frees when its owner ends.
    let name = unix::SocketAddr::from_abstract_name(format!("dynamo-test-ports-{first}")).expect("a short name");
    let Ok(lock) = UnixDatagram::bind_addr(&name) else { return false };
    std::mem::forget(lock);

    let mut ports = (first..first + 10).flat_map(|port| [port, port + 1000, port + 2000]);
    ports.all(|port| bound(port).is_ok())
}

/// The socket does not listen. So a child process that inherits it for a moment keeps no server from the port.
fn bound(port: u16) -> io::Result<Socket> {
    let socket = Socket::new(Domain::IPV4, Type::STREAM, None)?;
    socket.set_reuse_address(true)?;
    socket.bind(&SocketAddr::from((Ipv4Addr::LOCALHOST, port)).into())?;
    Ok(socket)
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
