//! The typed values of fields, over the headers in which they are stored.

use alloc::borrow::ToOwned;
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::{Attributes, names};

/// Headers as they are stored, by name.
pub type Headers = BTreeMap<String, String>;

/// Headers among a file's attributes, changed or expected: `None` removes one, or means that there is
/// none.
pub type HeaderChanges = Vec<(String, Option<String>)>;

/// What has stored headers: a file, a part of an upload, or the request that finishes one of them.
pub trait HasHeaders {
    /// The headers.
    fn stored(&self) -> &Headers;

    /// The headers, for a change.
    fn stored_mut(&mut self) -> &mut Headers;
}

impl HasHeaders for Attributes {
    fn stored(&self) -> &Headers {
        &self.headers
    }

    fn stored_mut(&mut self) -> &mut Headers {
        &mut self.headers
    }
}

/// A value that is stored in `N` headers of one [field](super::Field). Nothing else reads or writes their text.
pub trait Value<const N: usize>: Sized {
    /// The names of those headers.
    const HEADERS: [&'static str; N];

    /// Reads their texts; nothing if those are no value.
    fn decode(texts: [&str; N]) -> Option<Self>;

    /// Writes their texts.
    fn encode(self) -> [String; N];

    /// The stored value, unless it is absent or damaged.
    fn of(holder: &impl HasHeaders) -> Option<Self> {
        let mut texts = [""; N];
        for (text, name) in texts.iter_mut().zip(Self::HEADERS) {
            *text = holder.stored().get(name)?;
        }
        Self::decode(texts)
    }

    /// Stores it in place of the former value.
    fn store(self, holder: &mut impl HasHeaders) {
        holder.stored_mut().extend(Self::HEADERS.map(str::to_owned).into_iter().zip(self.encode()));
    }

    /// Stores a value, or removes the former one.
    fn replace(value: Option<Self>, holder: &mut impl HasHeaders) {
        if let Some(value) = value {
            return value.store(holder);
        }
        for name in Self::HEADERS {
            holder.stored_mut().remove(name);
        }
    }

    /// The change by which a stored version gets a value, or loses it.
    fn change_to(value: Option<Self>) -> HeaderChanges {
        let mut attributes = Attributes::default();
        Self::replace(value, &mut attributes);
        Self::as_stored(&attributes)
    }

    /// Its headers letter for letter, also if they are damaged: what a conditional change expects.
    fn as_stored(holder: &impl HasHeaders) -> HeaderChanges {
        Vec::from(Self::HEADERS.map(|name| (name.to_owned(), holder.stored().get(name).cloned())))
    }
}

/// Declares values that are one header's text, which the code that uses them does not take apart.
macro_rules! texts {
    ($($(#[$doc:meta])* $name:ident = $header:expr;)*) => {$(
        $(#[$doc])*
        #[derive(Clone, Debug, PartialEq, Eq)]
        #[expect(clippy::exhaustive_structs, reason = "it is one text")]
        pub struct $name(pub String);

        impl Value<1> for $name {
            const HEADERS: [&'static str; 1] = [$header];

            fn decode([text]: [&str; 1]) -> Option<Self> {
                Some(Self(text.to_owned()))
            }

            fn encode(self) -> [String; 1] {
                [self.0]
            }
        }
    )*};
}

texts! {
    /// S3's tags, encoded as a query.
    EncodedTags = names::TAGS;
    /// The name of a storage class other than `STANDARD`.
    ClassName = names::STORAGE_CLASS;
}

/// The file that a put writes anew under another key. Whoever may read that file may give the put its fields.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct CopySource {
    /// Its bucket.
    pub bucket: String,
    /// Its key.
    pub key: String,
}

impl CopySource {
    /// From its fields.
    pub fn new(bucket: &str, key: &str) -> Self {
        Self { bucket: bucket.to_owned(), key: key.to_owned() }
    }
}

impl Value<1> for CopySource {
    const HEADERS: [&'static str; 1] = [names::COPY_SOURCE];

    fn decode([text]: [&str; 1]) -> Option<Self> {
        let (bucket, key) = text.strip_prefix('/')?.split_once('/')?;
        Some(Self::new(bucket, key))
    }

    fn encode(self) -> [String; 1] {
        [format!("/{}/{}", self.bucket, self.key)]
    }
}

/// One of the headers that HTTP returns as they were given.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
#[expect(missing_docs, reason = "each is the header of its name")]
pub enum ContentHeader {
    CacheControl,
    Disposition,
    Encoding,
    Language,
    Expires,
}

impl ContentHeader {
    /// All of them.
    pub const ALL: [Self; 5] =
        [Self::CacheControl, Self::Disposition, Self::Encoding, Self::Language, Self::Expires];

    /// Its name, in lower case.
    pub const fn name(self) -> &'static str {
        names::CONTENT[self as usize]
    }

    /// Its value in a file.
    pub fn of(self, attributes: &Attributes) -> Option<&str> {
        attributes.headers.get(self.name()).map(String::as_str)
    }

    /// Gives it a value in a file.
    pub fn store(self, value: String, attributes: &mut Attributes) {
        attributes.headers.insert(self.name().to_owned(), value);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::lock::{Retention, RetentionMode};

    #[test]
    fn a_value_is_stored_in_the_released_headers_and_a_damaged_one_is_none() {
        let retention = Retention::new(RetentionMode::Governance, 7);
        let mut attributes = Attributes::default();
        retention.clone().store(&mut attributes);
        let stored = [(names::LOCK_MODE, "GOVERNANCE"), (names::LOCK_UNTIL, "7")];
        assert_eq!(
            attributes.headers,
            stored.map(|(name, text)| (name.into(), text.into())).into()
        );
        assert_eq!(Retention::of(&attributes), Some(retention.clone()));
        assert_eq!(Retention::as_stored(&attributes), Retention::change_to(Some(retention)));

        attributes.headers.insert(names::LOCK_UNTIL.into(), "soon".into());
        assert_eq!(Retention::of(&attributes), None);
        attributes.apply(Retention::change_to(None));
        assert_eq!(attributes, Attributes::default());
    }
}
