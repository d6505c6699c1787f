//! The modelled Kubernetes cluster, with a model of the nodes.

mod nodes;

pub use dynamo_cluster_model::{wanted, zones};

pub type World = dynamo_cluster_model::World<nodes::Nodes>;
