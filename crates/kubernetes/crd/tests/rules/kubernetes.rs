//! Tests the resources against a real API server, which also applies defaults, bounds and the rules' cost limits.

mod access;
mod applied;
mod backups;
mod cases;
mod declared;
mod served;
mod server;
mod stored;
mod subresources;
mod undecided;
