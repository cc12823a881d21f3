//! JSON whose values keep their text, so that no number is rounded.

use std::borrow::Cow;
use std::fmt;

use serde::Deserialize;
use serde::de::{Deserializer, MapAccess, Visitor};
use serde_json::value::RawValue;

/// The members of an object in their order: names, and values as JSON.
pub(crate) type Members<'a> = Vec<(Cow<'a, str>, &'a str)>;

/// A string that is copied only if it has escapes.
#[derive(Deserialize)]
struct Text<'a>(#[serde(borrow)] Cow<'a, str>);

struct ObjectVisitor;

impl<'a> Visitor<'a> for ObjectVisitor {
    type Value = Members<'a>;

    fn expecting(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("an object")
    }

    fn visit_map<A: MapAccess<'a>>(self, mut map: A) -> Result<Self::Value, A::Error> {
        let mut members = Vec::with_capacity(16);
        while let Some((Text(name), value)) = map.next_entry::<_, &RawValue>()? {
            members.push((name, value.get()));
        }
        Ok(members)
    }
}

pub(crate) fn members(object: &[u8]) -> serde_json::Result<Members<'_>> {
    let mut reader = serde_json::Deserializer::from_slice(object);
    let members = reader.deserialize_map(ObjectVisitor)?;
    reader.end()?;
    Ok(members)
}

/// What a string says, and any other value as it is written.
pub(crate) fn unquoted(value: &[u8]) -> serde_json::Result<Cow<'_, [u8]>> {
    Ok(match value {
        [b'"', inner @ .., b'"'] if !inner.contains(&b'\\') => Cow::Borrowed(inner),
        [b'"', ..] => Cow::Owned(serde_json::from_slice::<String>(value)?.into_bytes()),
        _ => Cow::Borrowed(value),
    })
}

pub(crate) fn append_json(value: &(impl serde::Serialize + ?Sized), out: &mut Vec<u8>) {
    serde_json::to_writer(out, value).expect("strings and numbers serialize");
}
