//! The encoding of messages and records that can gain fields: `docs/formats/tagged.md`.
//!
//! Fields are tagged with their names. A reader skips those that it does not know, and `#[serde(default)]` fills in
//! those that the writer did not know. What a reader must not skip, the value names in [`Record::required`].

use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::fmt;
use core::marker::PhantomData;

use bytes::Bytes;
use minicbor_serde::{Deserializer, Serializer};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::Feature;

/// CBOR's tag for "self-described CBOR" (RFC 8949, section 3.4.6).
const MAGIC: [u8; 3] = [0xd9, 0xd9, 0xf7];

/// A message or record with tagged fields. The names of its fields and variants are a format, and never change.
pub trait Record: Serialize + DeserializeOwned {
    /// What errors call it, as in "a job".
    const NAME: &'static str;

    /// The features that this value uses and that a reader must not ignore. A build without one of them refuses
    /// the value.
    fn required(&self) -> Vec<Feature> {
        Vec::new()
    }
}

/// Why bytes give no value. Neither case may be taken for an absent record.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum TaggedError {
    /// A later release wrote it, and used something that this one must not ignore.
    #[error("{what} needs the feature {feature:?}, which this release lacks; upgrade this program")]
    Unsupported {
        /// See [`Record::NAME`].
        what: &'static str,
        /// The name of the first such feature.
        feature: String,
    },
    /// The bytes are not the encoding of such a value.
    #[error("{what} is damaged: {reason}")]
    Damaged {
        /// See [`Record::NAME`].
        what: &'static str,
        /// What the decoder met.
        reason: String,
    },
}

/// Whether `bytes` begin as a tagged value does. A postcard value can begin so only with an integer or a length
/// of at least 2^21, or with raw bytes.
pub fn is_tagged(bytes: &[u8]) -> bool {
    bytes.starts_with(&MAGIC)
}

/// The bytes of a value, for a disk or a store.
pub fn encode<T: Record>(value: &T) -> Bytes {
    let mut bytes = MAGIC.to_vec();
    let mut serializer = Serializer::new(&mut bytes);
    value.required().serialize(&mut serializer).expect("a vector takes any names");
    value.serialize(&mut serializer).expect("a vector takes any record");
    bytes.into()
}

/// The value that [`encode`] made these bytes of, in this or another release.
///
/// # Errors
/// When it requires an unknown feature, or the bytes are damaged.
pub fn decode<T: Record>(bytes: &[u8]) -> Result<T, TaggedError> {
    let body = skip_header(T::NAME, bytes)?;
    let mut deserializer = Deserializer::new(body);
    let value = T::deserialize(&mut deserializer).map_err(|error| damaged(T::NAME, &error))?;
    if deserializer.decoder().position() != body.len() {
        return Err(damaged(T::NAME, &"further bytes follow it"));
    }
    Ok(value)
}

/// The header is judged first, since a value with an unknown feature may not decode at all.
fn skip_header<'a>(what: &'static str, bytes: &'a [u8]) -> Result<&'a [u8], TaggedError> {
    let Some(bytes) = bytes.strip_prefix(&MAGIC) else {
        return Err(damaged(what, &"it does not begin as a tagged value"));
    };
    let mut deserializer = Deserializer::new(bytes);
    let required =
        Vec::<&str>::deserialize(&mut deserializer).map_err(|error| damaged(what, &error))?;
    if let Some(unknown) = required.into_iter().find(|name| Feature::named(name).is_none()) {
        return Err(TaggedError::Unsupported { what, feature: unknown.to_string() });
    }
    Ok(&bytes[deserializer.decoder().position()..])
}

fn damaged(what: &'static str, reason: &dyn fmt::Display) -> TaggedError {
    TaggedError::Damaged { what, reason: reason.to_string() }
}

/// An encoded `T` inside a postcard value, such as the request of a call or a command.
///
/// It stays encoded until somebody asks, so a node that only passes it on keeps the fields that it does not know.
#[derive(Serialize, Deserialize)]
#[serde(transparent, bound = "")]
pub struct Tagged<T> {
    bytes: Bytes,
    #[serde(skip)]
    record: PhantomData<fn() -> T>,
}

impl<T: Record> Tagged<T> {
    /// Encodes `value`.
    pub fn new(value: &T) -> Self {
        Self::from_bytes(encode(value))
    }

    /// Wraps what [`encode`] made, without looking at it.
    pub fn from_bytes(bytes: Bytes) -> Self {
        Self { bytes, record: PhantomData }
    }

    /// The encoding.
    pub fn bytes(&self) -> &Bytes {
        &self.bytes
    }

    /// The value.
    ///
    /// # Errors
    /// See [`decode`].
    pub fn decode(&self) -> Result<T, TaggedError> {
        decode(&self.bytes)
    }
}

// Derived, these would ask the same of `T`.
impl<T> Clone for Tagged<T> {
    fn clone(&self) -> Self {
        Self { bytes: self.bytes.clone(), record: PhantomData }
    }
}

impl<T> PartialEq for Tagged<T> {
    fn eq(&self, other: &Self) -> bool {
        self.bytes == other.bytes
    }
}

impl<T> Eq for Tagged<T> {}

/// Only the length, since a record may hold secrets.
impl<T> fmt::Debug for Tagged<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Tagged({} bytes)", self.bytes.len())
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::{GroupId, NodeId};

    #[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
    #[serde(default)]
    struct Older {
        name: String,
    }

    impl Record for Older {
        const NAME: &'static str = "a sample";
    }

    #[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
    #[serde(default)]
    struct Newer {
        leaders: BTreeMap<GroupId, Option<NodeId>>,
        name: String,
        is_paused: bool,
    }

    impl Record for Newer {
        const NAME: &'static str = "a sample";

        fn required(&self) -> Vec<Feature> {
            if self.is_paused { vec![Feature::RebalancingPause] } else { Vec::new() }
        }
    }

    fn newer(is_paused: bool) -> Newer {
        let leaders = BTreeMap::from([(GroupId::KV, Some(NodeId(3))), (GroupId::SYSTEM, None)]);
        Newer { leaders, name: "a".to_owned(), is_paused }
    }

    #[test]
    fn unknown_fields_are_skipped_and_absent_ones_are_the_default() {
        let older = Older { name: "a".to_owned() };
        assert_eq!(decode(&encode(&newer(true))), Ok(newer(true)));
        assert_eq!(decode::<Older>(&encode(&newer(false))).as_ref(), Ok(&older));
        assert_eq!(decode(&encode(&older)), Ok(Newer { name: older.name, ..Newer::default() }));
    }

    #[test]
    fn the_format_stays() {
        assert_eq!(
            encode(&Older { name: "a".to_owned() }),
            &b"\xd9\xd9\xf7\x80\xa1\x64name\x61a"[..]
        );
        assert!(encode(&newer(true)).starts_with(b"\xd9\xd9\xf7\x81\x70RebalancingPause"));
    }

    #[test]
    fn an_unknown_feature_is_refused_whatever_follows() {
        let error = decode::<Older>(b"\xd9\xd9\xf7\x82\x65Users\x65Later\xff").unwrap_err();
        let feature = "Later".to_owned();
        assert_eq!(error, TaggedError::Unsupported { what: "a sample", feature });
    }

    #[test]
    fn a_value_that_is_cut_or_lengthened_is_damaged() {
        let whole = encode(&newer(true));
        let longer = [&whole[..], &[0]].concat();
        let cut = (0..whole.len()).map(|length| &whole[..length]);
        for bytes in cut.chain([&longer[..]]) {
            assert!(
                matches!(decode::<Newer>(bytes), Err(TaggedError::Damaged { .. })),
                "{bytes:?}"
            );
        }
    }

    #[test]
    fn passing_a_value_on_keeps_unknown_fields() {
        let sent = postcard::to_allocvec(&Tagged::new(&newer(false))).unwrap();
        let passed: Tagged<Older> = postcard::from_bytes(&sent).unwrap();
        let sent_on = postcard::to_allocvec(&passed).unwrap();
        let received: Tagged<Newer> = postcard::from_bytes(&sent_on).unwrap();
        assert_eq!(received.decode(), Ok(newer(false)));
    }
}
