//! All tests are one binary. Separate ones would compile and link the same code again.

mod encoding;
mod exchange_properties;
mod roots_and_agreement;
mod rubbish;
mod rubbish_answers;
mod rubbish_requests;
mod support;
mod tree_properties;
