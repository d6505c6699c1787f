//! Scans, listings and stores of real clusters, through the client library (`records.proto`).

mod coverage;
mod pace;
mod refusals;
mod round_trips;
