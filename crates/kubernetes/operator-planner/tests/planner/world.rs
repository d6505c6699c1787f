//! The modelled Kubernetes cluster, with a model of the nodes.

pub use dynamo_kube_model::{wanted, zones};

pub type World = dynamo_kube_model::World<dynamo_kube_model::Nodes>;
