//! Typed rows: in memory by columns, as text, and as bytes that sort.
//!
//! What this module must never do: change a value to make it fit. Only floating-point numbers are rounded.

mod batch;
mod encoded;
pub(crate) mod json;
mod ordered;
mod parse;
mod print;
#[cfg(test)]
mod tests;

pub(crate) use batch::{Batch, Value, Values, append_short};
pub(crate) use encoded::{RowDecoder, RowEncoder, steps_of};
pub(crate) use ordered::encode_key;
pub(crate) use parse::misfit;
pub(crate) use print::{
    append_field, append_instant, append_json_value, append_text, is_bare_in_json, quote_if_needed,
};
