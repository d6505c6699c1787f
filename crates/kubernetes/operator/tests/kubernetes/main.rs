//! Tests the operator with a real API server and the real controllers. The tests play the kubelets, and the nodes are
//! the model from the planner's tests.

#![allow(clippy::print_stderr, reason = "a test may end by a failed write")]

mod advice;
mod apply;
mod authority;
mod backups;
mod budget;
mod certificates;
mod crashes;
mod declared;
mod explanations;
mod foreign_nodes;
mod founding;
mod gitops;
mod hibernation;
mod leading;
mod machines;
mod manual_edits;
mod moves;
mod names;
mod objects;
mod old_release;
mod orphans;
mod outside;
mod preconditions;
mod refused;
mod requests;
mod rights;
mod scaling;
mod served;
mod support;
mod undecided;
mod zones;
