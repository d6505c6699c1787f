//! All tests are one binary. Separate ones would compile and link the same code again.

mod anti_entropy_schedule;
mod budget_properties;
mod comparison_by_hand;
mod comparison_of_sibling_sets;
mod comparison_properties;
mod comparisons_at_once;
mod delivery_properties;
mod request_encoding;
mod responder;
mod support;
mod yielding;
