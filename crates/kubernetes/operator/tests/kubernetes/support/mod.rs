//! A Kubernetes cluster with a real control plane. The tests play the kubelets and the nodes.

pub mod faults;
pub mod kubelet;
pub mod plane;
mod rights;
mod scope;
pub mod stub;
pub mod tls;

pub use plane::{OPERATOR, SECOND, World, eventually};
