//! Conditions, updates and projections: what they mean, and how requests spell them.
//!
//! Conditions and formulas are flat lists in postfix order. So decoding, evaluating and dropping them needs no
//! recursion, whatever a peer sends.

mod condition;
pub(crate) mod legacy;
mod parse_condition;
mod parse_update;
mod parser;
mod path;
mod placeholders;
mod update;

pub(crate) use self::{
    condition::{Condition, KeyTest, Operand, Operator, Step},
    parse_condition::{checked_test, predicate, size_of},
    parse_update::checked_call,
    parser::{Budget, check_operand_count},
    path::{Path, Projection, Segment},
    placeholders::Placeholders,
    update::{Action, Term, Update},
};
