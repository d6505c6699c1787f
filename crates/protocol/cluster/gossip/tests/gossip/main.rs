//! All tests are one binary. Separate ones would compile and link the same code again.

mod bounds;
mod buckets;
mod convergence;
mod deletion;
mod detection;
mod versions;
