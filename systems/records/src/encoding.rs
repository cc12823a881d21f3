//! How the values of records are stored.

use std::str::FromStr;

use bytes::Bytes;
use onefold_types::tagged;
use serde::Serialize;
use serde::de::DeserializeOwned;

/// A way to store values of type `V`.
pub trait Encoding<V> {
    /// The stored form.
    fn encode(value: &V) -> Bytes;

    /// The value, unless the bytes are none. No reason is given, since a parser's words might quote a secret.
    fn decode(bytes: &[u8]) -> Option<V>;
}

/// What a value displays as, such as a decimal number.
#[derive(Clone, Copy, Debug)]
pub enum Text {}

/// JSON.
#[derive(Clone, Copy, Debug)]
pub enum Json {}

/// A tagged value (`docs/formats/tagged.md`). New records take this one.
#[derive(Clone, Copy, Debug)]
pub enum Tagged {}

/// The owner encodes these records itself, because they have several forms or are of several kinds.
#[derive(Clone, Copy, Debug)]
pub enum Custom {}

impl<V: ToString + FromStr> Encoding<V> for Text {
    fn encode(value: &V) -> Bytes {
        value.to_string().into()
    }

    fn decode(bytes: &[u8]) -> Option<V> {
        str::from_utf8(bytes).ok()?.parse().ok()
    }
}

impl<V: Serialize + DeserializeOwned> Encoding<V> for Json {
    fn encode(value: &V) -> Bytes {
        serde_json::to_vec(value).expect("a record is plain data").into()
    }

    fn decode(bytes: &[u8]) -> Option<V> {
        serde_json::from_slice(bytes).ok()
    }
}

impl<V: tagged::Record> Encoding<V> for Tagged {
    fn encode(value: &V) -> Bytes {
        tagged::encode(value)
    }

    fn decode(bytes: &[u8]) -> Option<V> {
        tagged::decode(bytes).ok()
    }
}
