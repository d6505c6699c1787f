//! All tests are one binary. Separate ones would compile and link the same code again.

mod get_examples;
mod get_properties;
mod put_examples;
mod put_properties;
mod resend_properties;
