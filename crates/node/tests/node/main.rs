//! Tests of one node. Those of whole clusters are in the top-level folder `tests`.

mod configuration;
mod peers;
