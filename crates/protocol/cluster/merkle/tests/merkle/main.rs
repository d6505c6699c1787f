//! All tests are one binary. Separate ones would compile and link the same code again.

mod encoding;
mod exchange_properties;
mod roots;
mod rubbish;
mod rubbish_requests;
mod rubbish_responses;
mod support;
mod tree_properties;
