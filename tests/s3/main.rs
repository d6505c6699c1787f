//! The suite `s3`: `dynamo backup` with real clusters and a real S3 server. `.ci/run s3` installs the server.

mod access;
mod interrupted;
mod outages;
mod packages;
mod proxy;
mod server;
