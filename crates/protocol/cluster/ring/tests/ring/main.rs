//! All tests are one binary. Separate ones would compile and link the same code again.

mod encoding;
mod fair_shares;
mod first_ring;
mod members;
mod planner_bars;
mod planner_clusters;
mod planner_oracle;
mod planner_refusals;
mod planner_steps;
mod positions_and_names;
mod register_acceptor;
mod register_broken;
mod register_chaos;
mod register_cluster;
mod register_encoding;
mod register_examples;
mod register_responses;
mod register_world;
mod ring_config;
mod voters;
