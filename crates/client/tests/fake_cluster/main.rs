//! The client against scripted nodes, which answer, refuse, keep silent, send rubbish, die and come back.

mod admin;
mod endpoints;
mod many;
mod refusals;
mod ring;
mod ring_changes;
mod routing;
mod sessions;
mod sizes;
mod support;
mod tables;
mod timeouts;
mod updates;
mod writes;
