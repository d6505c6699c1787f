//! Tests of the language and of the verdicts. `tests/conformance` compares random verdicts with another evaluator.

mod language;
mod verdicts;
