//! Checks that happen during a run. `crates/testing/history` judges at the end what clients did and saw.

mod losses;
mod seals;

pub use self::{
    losses::{Losses, check_losses, check_report},
    seals::Seals,
};
