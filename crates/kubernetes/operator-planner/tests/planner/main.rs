//! One binary for all of these tests. Separate ones would each compile and link the same code again.

mod backups;
mod budget;
mod converges;
mod decisions;
mod declared;
mod hibernation;
mod memory;
mod records;
mod refused;
mod scenarios;
mod voters;
mod world;
mod zones;
