//! One binary for all of these tests. Separate ones would each compile and link the same code again.

mod backups;
mod budget;
mod converges;
mod decisions;
mod declared;
mod growth;
mod hibernation;
mod memory;
mod moves;
mod notices;
mod records;
mod refused;
mod scenarios;
mod voters;
mod world;
mod zones;
