//! Changes of the ring (§4.9) under load, while nodes are killed, lose their disks and get other addresses. Also
//! changes that must be refused.
//!
//! 40 clients add elements to shared sets and read them, in a strict and in a sloppy bucket (the model of riak_kv
//! issue 1754). [`history`] checks what they saw. `DYNAMO_TEST_SECONDS` sets the length of the random test, which can
//! go on for hours.

mod addresses;
mod members;
mod refused;
mod under_way;
