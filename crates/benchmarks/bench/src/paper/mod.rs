//! What the paper's experiments need besides the load. `commands::paper` runs them.
//!
//! Two modules are pure models, which start nothing and have no clock:
//!
//! - [`strategies`]: the three ways to partition the ring (§6.2)
//! - [`imbalance`]: how many nodes are out of balance (§6.2)
//!
//! [`editors`] are clients that make versions (§6.3), and [`published`] has the paper's numbers.

pub mod editors;
pub mod imbalance;
pub mod published;
pub mod strategies;
