//! The attribute `#[long]`. Rust wants a crate of its own for it.

use proc_macro::{TokenStream, TokenTree};

/// Moves a test to the suite `long`, and lets it stay in the file of its subject. Write it above `#[test]`, if the test
/// computes for more than a second without optimisation.
///
/// An optimised build runs the test: `.ci/run long`, or `cargo test --release`. A debug build checks its code, but does
/// not count it as a test.
#[proc_macro_attribute]
pub fn long(_: TokenStream, test: TokenStream) -> TokenStream {
    let code = |text: &str| text.parse::<TokenStream>().expect("valid attributes");
    let function = test.clone().into_iter().skip_while(|token| !matches!(token, TokenTree::Ident(_))).collect();
    let debug = code("#[cfg(debug_assertions)] #[allow(dead_code, clippy::print_stdout, clippy::print_stderr)]");
    TokenStream::from_iter([code("#[cfg(not(debug_assertions))]"), test, debug, function])
}
