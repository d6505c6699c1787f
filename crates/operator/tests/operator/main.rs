//! Tests the operator with a real API server and the real controllers. The tests play the kubelets, and the nodes are
//! the model from the planner's tests. If a program is missing, a test prints that and does nothing.

mod backups;
mod budget;
mod certificates;
mod deaths;
mod founding;
mod hands;
mod hibernation;
mod leading;
mod machines;
mod names;
mod objects;
mod orphans;
mod outside;
mod preconditions;
mod refused;
mod requests;
mod rights;
mod scaling;
mod served;
mod strangers;
mod support;
mod told;
mod zones;
