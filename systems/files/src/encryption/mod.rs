//! Files with a key of their own: S3's server-side encryption.
//!
//! The key is among the file's headers, so it goes wherever the file is copied or renamed to. It stands
//! there as it is (SSE-S3), and then every [`FileReader`](crate::FileReader) decrypts; or wrapped in a key
//! that only a client has (SSE-C); or wrapped in a named key, which only nodes can use (SSE-KMS).
//!
//! A file that is stored at once keeps its length. One that changes in place has sealed sectors.

mod layout;
mod named;
mod reader;
mod sealed;
mod writer;

use onefold_cipher::{Key, Sectors};
use onefold_files_api::{Attributes, FilesError};

use crate::streams::FileWriter;

pub use layout::parts_header;
#[cfg(feature = "node")]
pub(crate) use named::conceal;
#[doc(hidden)]
pub use named::{DEFAULT_KEY, DefaultKey, KeyError, Keyring, WrappedKey, WrappingKey, key_name};
pub(crate) use reader::Decrypting;
#[doc(hidden)]
pub use sealed::SealingKey;

const KEY_HEADER: &str = "x-onefold-sse-key";
const WRAPPED_KEY_HEADER: &str = "x-onefold-sse-wrapped-key";

/// The number of the one part of a file that was not uploaded in parts.
pub const WHOLE: u16 = 0;

/// Whether a file can be read only with a client's key.
pub fn needs_customer_key(attributes: &Attributes) -> bool {
    attributes.headers.contains_key(WRAPPED_KEY_HEADER)
}

/// The key of one file.
#[derive(Clone, Debug)]
pub struct FileKey {
    key: Key,
    is_wrapped: bool,
}

impl FileKey {
    /// Gives a new file a key.
    pub fn create(attributes: &mut Attributes, customer: Option<&Key>) -> Self {
        let made = Self { key: Key::random(), is_wrapped: customer.is_some() };
        attributes.forget_encryption();
        made.keep(attributes, customer);
        made
    }

    /// Stores the key among a file's headers, in place of one of the same kind.
    pub fn keep(&self, attributes: &mut Attributes, customer: Option<&Key>) {
        match customer {
            Some(customer) => {
                attributes.headers.insert(WRAPPED_KEY_HEADER.to_owned(), customer.wrap(&self.key))
            }
            None => attributes.headers.insert(KEY_HEADER.to_owned(), self.key.reveal()),
        };
    }

    /// A file's key; nothing for a plain one, and without the right key of the client.
    pub fn of(attributes: &Attributes, customer: Option<&Key>) -> Option<Self> {
        let key = match customer {
            Some(customer) => customer.unwrap_key(attributes.headers.get(WRAPPED_KEY_HEADER)?)?,
            None => Key::parse(attributes.headers.get(KEY_HEADER)?.as_bytes())?,
        };
        Some(Self { key, is_wrapped: customer.is_some() })
    }

    /// A key that no client's key wraps, as [`reveal`](Self::reveal) wrote it.
    pub(crate) fn parse(text: &str) -> Result<Self, FilesError> {
        let invalid = || FilesError::Invalid { reason: "the file's key is malformed".to_owned() };
        Ok(Self { key: Key::parse(text.as_bytes()).ok_or_else(invalid)?, is_wrapped: false })
    }

    /// The key as text.
    pub(crate) fn reveal(&self) -> String {
        self.key.reveal()
    }

    /// The cipher of a file that is encrypted as a [`WHOLE`].
    pub fn cipher(&self) -> Sectors {
        Sectors::new(&self.key, WHOLE)
    }

    /// A writer of a part, or of the [`WHOLE`], that takes plain bytes.
    pub fn encrypting(&self, writer: Box<dyn FileWriter>, part: u16) -> Box<dyn FileWriter> {
        Box::new(writer::Encrypting::new(writer, self, part, true))
    }

    /// As [`encrypting`](Self::encrypting) for a caller that will finish without an `expected_md5`. Under a
    /// client's key that saves hashing the plaintext.
    pub fn encrypting_unchecked(
        &self,
        writer: Box<dyn FileWriter>,
        part: u16,
    ) -> Box<dyn FileWriter> {
        Box::new(writer::Encrypting::new(writer, self, part, false))
    }
}

/// Why an append cannot bring bytes that its client has encrypted.
pub fn no_appends() -> FilesError {
    let reason = "an append cannot bring a client's key, nor stream to an encrypted file outside of S3; append records of up to 16 MiB without a key";
    FilesError::Invalid { reason: reason.to_owned() }
}
