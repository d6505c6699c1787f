//! Tests with certificates that test authorities signed, in files and over sockets.

mod authority;
mod files;
mod handshakes;
