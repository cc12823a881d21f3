//! What is stored with a file besides its bytes (`docs/decisions/0115-fields-and-descriptions.md`).
//!
//! The stored form is a map of headers, so that a node keeps what it does not know. Code reads and writes it as
//! typed [values](Value), and one table says what each [`Operation`] does with each [`Field`].

mod field;
pub mod names;
mod value;

use alloc::collections::BTreeMap;
use alloc::string::String;

use serde::{Deserialize, Serialize};

pub use self::field::{Fate, Field, Operation, Setter};
pub use self::value::{
    ClassName, ContentHeader, CopySource, EncodedTags, HasHeaders, HeaderChanges, Headers, Value,
};

/// What is stored with a file besides its bytes. All of it counts towards
/// [`ATTRIBUTE_BYTES_MAX`](super::limits::ATTRIBUTE_BYTES_MAX).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Attributes {
    /// MIME type.
    pub content_type: Option<String>,
    /// Headers such as `cache-control` and `content-encoding`, with names in lower case. Those that begin with `x-`
    /// are Onefold's own, and only administrators may set them.
    pub headers: BTreeMap<String, String>,
    /// The user's own metadata; names in lower case, without `x-amz-meta-`.
    pub metadata: BTreeMap<String, String>,
}

impl Attributes {
    /// What the names of the headers start with that say how a file is encrypted.
    pub const ENCRYPTION_HEADERS: &str = names::ENCRYPTION_PREFIX;

    /// The headers that say how the file is encrypted.
    pub fn encryption(&self) -> impl Iterator<Item = (String, String)> {
        self.headers_of(Field::Encryption).map(|(name, value)| (name.clone(), value.clone()))
    }

    /// Whether the file is encrypted.
    pub fn is_encrypted(&self) -> bool {
        self.has(Field::Encryption)
    }

    /// Removes the headers that say how the file is encrypted.
    pub fn forget_encryption(&mut self) {
        self.remove(Field::Encryption);
    }

    /// Forgets checksums of bytes that have changed.
    #[doc(hidden)]
    pub fn forget_checksums(&mut self) {
        self.remove(Field::Checksum);
    }

    /// Bytes of all names and values.
    pub fn size_bytes(&self) -> usize {
        let pairs = self.headers.iter().chain(&self.metadata);
        let content_type = self.content_type.as_ref().map_or(0, String::len);
        content_type + pairs.map(|(name, value)| name.len() + value.len()).sum::<usize>()
    }
}

#[doc(hidden)]
impl Attributes {
    /// The headers in which a field is stored.
    pub fn headers_of(&self, field: Field) -> impl Iterator<Item = (&String, &String)> {
        self.headers.iter().filter(move |(name, _)| Field::of(name) == field)
    }

    /// Whether the file has a field.
    pub fn has(&self, field: Field) -> bool {
        let has_content = self.content_type.is_some() || !self.metadata.is_empty();
        field == Field::Content && has_content || self.headers_of(field).next().is_some()
    }

    /// The fields that the file has.
    pub fn fields(&self) -> impl Iterator<Item = Field> {
        Field::ALL.into_iter().filter(|field| self.has(*field))
    }

    /// Removes a field.
    pub fn remove(&mut self, field: Field) {
        self.retain(|other| other != field);
    }

    /// Gives a field the value that it has in `source`, or removes it if it has none.
    pub fn copy_field(&mut self, field: Field, source: &Self) {
        self.remove(field);
        let headers = source.headers_of(field);
        self.headers.extend(headers.map(|(name, value)| (name.clone(), value.clone())));
        if field == Field::Content {
            self.content_type.clone_from(&source.content_type);
            self.metadata.clone_from(&source.metadata);
        }
    }

    /// Leaves only the fields that an operation keeps.
    pub fn keep_for(&mut self, operation: Operation) {
        self.retain(|field| field.fate(operation) == Fate::Kept);
    }

    /// What an operation makes of these attributes, if its request names those others.
    #[must_use]
    pub fn after(&self, operation: Operation, requested: &Self) -> Self {
        let mut result = self.clone();
        result.keep_for(operation);
        for field in requested.fields().filter(|field| field.fate(operation) == Fate::Requested) {
            result.copy_field(field, requested);
        }
        result
    }

    /// The text of its [`EncodedTags`].
    pub fn tags(&self) -> Option<&str> {
        self.headers.get(names::TAGS).map(String::as_str)
    }

    /// The id and the version of the named key that wraps the file's own key.
    #[doc(hidden)]
    pub fn named_key(&self) -> Option<(&str, &str)> {
        let header = |name| self.headers.get(name).map(String::as_str);
        Some((header(names::NAMED_KEY)?, header(names::NAMED_KEY_VERSION)?))
    }

    /// Sets and removes single headers.
    pub fn apply(&mut self, changes: HeaderChanges) {
        for (name, value) in changes {
            match value {
                Some(value) => self.headers.insert(name, value),
                None => self.headers.remove(&name),
            };
        }
    }

    /// Whether single headers are as expected, absent ones included.
    pub fn matches(&self, expected: &HeaderChanges) -> bool {
        expected.iter().all(|(name, value)| self.headers.get(name) == value.as_ref())
    }

    /// Adds the headers that come with the end of a write.
    pub fn complete(&mut self, headers: impl IntoIterator<Item = (String, String)>) {
        self.headers.extend(headers);
    }

    fn retain(&mut self, is_kept: impl Fn(Field) -> bool) {
        self.headers.retain(|name, _| is_kept(Field::of(name)));
        if !is_kept(Field::Content) {
            self.content_type = None;
            self.metadata.clear();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with_headers(headers: &[(&str, &str)]) -> Attributes {
        let headers = headers.iter().map(|(name, value)| ((*name).into(), (*value).into()));
        Attributes { headers: headers.collect(), ..Attributes::default() }
    }

    #[test]
    fn a_copy_keeps_what_belongs_to_its_bytes_and_takes_its_rights_from_the_request() {
        let checksum = ("x-amz-checksum-crc32", "AAAAAA==");
        let mut source = with_headers(&[checksum, (names::ACL, "public"), (names::VERSION, "7")]);
        source.content_type = Some("text/plain".into());
        let requested = with_headers(&[(names::OWNER, "ann"), ("expires", "0")]);

        let mut expected = with_headers(&[checksum, (names::OWNER, "ann")]);
        expected.content_type = Some("text/plain".into());
        assert_eq!(source.after(Operation::Copy, &requested), expected);

        let expected = with_headers(&[checksum, (names::OWNER, "ann"), ("expires", "0")]);
        assert_eq!(source.after(Operation::CopyReplacing, &requested), expected);
    }

    /// The releases guard the peer port by this prefix, so programs know no other rule.
    #[test]
    fn only_administrators_set_what_begins_with_x() {
        let own = [names::TAGS, names::INODE, names::WANTED_MODE, names::KEEPS_ID, "x-any", "any"];
        for name in own.into_iter().chain(names::CONTENT) {
            let is_guarded = Field::of(name).setter() == Setter::Administrator;
            assert_eq!(is_guarded, name.starts_with("x-"), "{name}");
        }
    }
}
