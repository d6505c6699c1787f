//! Small histories that the checkers must accept or reject.

mod table_checkers;
mod transaction_checker;
