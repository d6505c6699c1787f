//! What the commands take from AWS's variables and files. Each server is a mock on loopback.

mod credentials;
mod endpoints;
mod gateway;
mod mock;
