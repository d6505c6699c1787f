//! Checks that happen during a run. `crates/testing/history` judges at the end what clients did and saw.

mod seals;

pub use self::seals::Seals;
