//! The attribute `simulated` of `onefold-hypervisor`.
//!
//! Internal to Onefold: this crate has no stable API.

use proc_macro::{Delimiter, Group, TokenStream, TokenTree};

/// Runs a test, and every process that it starts, under the hypervisor. It stands above `#[test]` or `#[tokio::test]`.
#[proc_macro_attribute]
pub fn simulated(_arguments: TokenStream, function: TokenStream) -> TokenStream {
    let mut tokens = Vec::from_iter(function);
    let mut from_keyword = tokens.iter().skip_while(|token| token.to_string() != "fn");
    let name = from_keyword.nth(1).expect("`simulated` stands on a function");
    let prologue = format!(
        r#"if ::onefold_hypervisor::has_run_as_guest(module_path!(), "{name}") {{ return; }}"#
    );
    let Some(TokenTree::Group(body)) = tokens.pop() else { panic!("a test has a body") };

    let mut statements: TokenStream = prologue.parse().expect("the prologue is Rust");
    statements.extend(body.stream());
    let mut extended = Group::new(Delimiter::Brace, statements);
    extended.set_span(body.span());
    tokens.push(extended.into());
    tokens.into_iter().collect()
}
