//! Typed rows: as Arrow arrays, one by one, as text, and as bytes that sort.
//!
//! What this module must never do: change a value to make it fit. Only floating-point numbers are rounded.

mod batch;
mod convert;
mod encoded;
mod flat;
mod from_json;
pub(crate) mod json;
mod nested;
mod ordered;
mod parse;
mod print;
#[cfg(test)]
mod tests;
mod to_json;
mod values;

pub(crate) use batch::Batch;
pub(crate) use convert::convert;
pub(crate) use encoded::{RowDecoder, RowEncoder, steps_of};
pub(crate) use flat::{byte_strings, is_storage_of};
pub(crate) use from_json::{structured, structured_type};
pub(crate) use nested::Parts;
pub(crate) use ordered::encode_key;
pub(crate) use parse::misfit;
pub(crate) use print::{
    append_field, append_instant, append_json_value, append_text, quote_if_needed,
};
pub(crate) use to_json::JsonValues;
pub(crate) use values::{BATCH_ROWS, RowBuffer, Value, Values};
