//! Tests of the messages, and of the rules that the simulator's random runs reach too rarely.

mod catching_up;
mod cluster;
mod elections;
mod emptiness;
mod full_disks;
mod grey;
mod histories;
mod messages;
mod model;
mod random_seeks;
mod retries;
mod ring_changes;
mod spread_reads;
