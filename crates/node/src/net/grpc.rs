//! The settings of HTTP/2 for all gRPC servers and channels.

use std::time::Duration;

use tonic::transport::Server;

/// The bytes that a gRPC call may send before they are read.
pub const STREAM_WINDOW: u32 = 8 << 20;
/// The same for all calls of a connection.
pub const CONNECTION_WINDOW: u32 = 16 << 20;

pub fn server() -> Server {
    Server::builder()
        .initial_stream_window_size(STREAM_WINDOW)
        .initial_connection_window_size(CONNECTION_WINDOW)
        .http2_keepalive_interval(Some(Duration::from_secs(20)))
        .http2_keepalive_timeout(Some(Duration::from_secs(20)))
}
