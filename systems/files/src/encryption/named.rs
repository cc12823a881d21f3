//! Files whose key is wrapped in a version of a named key (SSE-KMS).
//!
//! A file names the version, so rotating a key changes no file. Only nodes have a [`Keyring`].

use async_trait::async_trait;
use bytes::Bytes;
use onefold_cipher::Key;
use onefold_files_api::attributes::names;
use onefold_files_api::{Attributes, FilesError};

use super::{FileKey, KEY_HEADER};

const ID_HEADER: &str = names::NAMED_KEY;
const VERSION_HEADER: &str = names::NAMED_KEY_VERSION;
const CONTEXT_HEADER: &str = "x-onefold-sse-kms-context";
const WRAPPED_HEADER: &str = "x-onefold-sse-kms-wrapped-key";

/// The key of a request that names none.
pub const DEFAULT_KEY: &str = "default";

const NAME_BYTES_MAX: usize = 80;
const ID_BYTES_MAX: usize = 256;

/// The words of a bucket's default.
const KMS: &str = "aws:kms";
const BUCKET_KEY: &str = "bucket-key";

/// Why a named key cannot be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum KeyError {
    /// The id is not that of any key.
    #[error(
        "a key's name has 1 to {NAME_BYTES_MAX} letters, digits, hyphens, underscores and dots, and begins with a letter or digit"
    )]
    Malformed,
    /// There is no key of this name.
    #[error("there is no key {0}; an administrator creates it with `onefold s3 kms create`")]
    NotFound(String),
    /// The key of this name lacks the file's version.
    #[error("the key {0} of this file was removed; restore the file from a backup")]
    Removed(String),
    /// The key of this name is disabled.
    #[error("the key {0} is disabled; an administrator enables it with `onefold s3 kms enable`")]
    Disabled(String),
    /// Vault refuses, for this reason.
    #[error("{0}")]
    Refused(String),
    /// The cluster's level has no named keys yet.
    #[error("{0}")]
    Unsupported(String),
    /// A record cannot be read.
    #[error("{0}")]
    Damaged(String),
    /// Another attempt may succeed.
    #[error("{0}")]
    Unavailable(String),
}

impl From<KeyError> for FilesError {
    fn from(error: KeyError) -> Self {
        match error {
            KeyError::Unavailable(reason) => Self::Unavailable { reason },
            KeyError::Damaged(reason) => Self::Internal { reason },
            _ => Self::Invalid { reason: error.to_string() },
        }
    }
}

/// The named keys of a cluster.
#[async_trait]
pub trait Keyring: Send + Sync {
    /// The id and the secret of the version that new files get.
    ///
    /// # Errors
    /// When the key cannot be used.
    async fn current(&self, name: &str) -> Result<(String, Key), KeyError>;

    /// The secret of one version.
    ///
    /// # Errors
    /// When the key cannot be used, or lacks that version.
    async fn version(&self, name: &str, version: &str) -> Result<Key, KeyError>;

    /// Whether a version is gone although nobody has removed it, as after a revival.
    ///
    /// # Errors
    /// When that cannot be found out now.
    async fn is_lost(&self, _name: &str, _version: &str) -> Result<bool, KeyError> {
        Ok(false)
    }
}

/// The name in a key's id: `NAME`, `alias/NAME`, MinIO's `arn:aws:kms:NAME`, or an ARN of AWS that ends in `key/NAME`
/// or `alias/NAME`.
///
/// # Errors
/// [`KeyError::Malformed`].
pub fn key_name(id: &str) -> Result<&str, KeyError> {
    let resource = id.strip_prefix("arn:aws:kms:").and_then(|rest| rest.rsplit(':').next());
    let resource = resource.unwrap_or(id);
    let name = resource.strip_prefix("key/").or(resource.strip_prefix("alias/"));
    let name = name.unwrap_or(resource);
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    let is_name = name.len() <= NAME_BYTES_MAX
        && name.starts_with(|first: char| first.is_ascii_alphanumeric())
        && name.bytes().all(is_plain);
    let is_id = id.len() <= ID_BYTES_MAX && id.bytes().all(|byte| byte.is_ascii_graphic());
    if is_name && is_id { Ok(name) } else { Err(KeyError::Malformed) }
}

/// The named key that a bucket gives to new files.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct DefaultKey {
    /// As the client wrote it.
    pub key_id: String,
    /// S3's `BucketKeyEnabled`. It is only shown: no object costs a call of Vault in any case.
    pub has_bucket_key: bool,
}

impl DefaultKey {
    /// From its fields.
    pub fn new(key_id: String, has_bucket_key: bool) -> Self {
        Self { key_id, has_bucket_key }
    }

    /// What a bucket's encryption setting names; nothing for SSE-S3.
    pub fn from_setting(value: &[u8]) -> Option<Self> {
        let rest = String::from_utf8_lossy(value.strip_prefix(KMS.as_bytes())?);
        let mut words = rest.split_whitespace();
        let key_id = words.next().unwrap_or_default().to_owned();
        Some(Self { key_id, has_bucket_key: words.next() == Some(BUCKET_KEY) })
    }

    /// The value of that setting.
    pub fn to_setting(&self) -> Bytes {
        let mut words = vec![KMS, &self.key_id];
        words.extend(self.has_bucket_key.then_some(BUCKET_KEY));
        words.join(" ").into()
    }
}

/// The key of a file as its headers have it.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct WrappedKey<'a> {
    /// The named key, as the writer spelled it.
    pub key_id: &'a str,
    /// The version of that key.
    pub version: &'a str,
    /// The writer's encryption context, in base 64.
    pub context: Option<&'a str>,
    wrapped: &'a str,
}

impl<'a> WrappedKey<'a> {
    /// Nothing for a file that is not under a named key.
    pub fn of(attributes: &'a Attributes) -> Option<Self> {
        let header = |name| attributes.headers.get(name).map(String::as_str);
        Some(Self {
            key_id: header(ID_HEADER)?,
            version: header(VERSION_HEADER).unwrap_or_default(),
            context: header(CONTEXT_HEADER),
            wrapped: header(WRAPPED_HEADER).unwrap_or_default(),
        })
    }

    /// The file's own key.
    ///
    /// # Errors
    /// When the named key cannot be used, or the headers were changed.
    pub async fn open(self, keyring: &dyn Keyring) -> Result<FileKey, KeyError> {
        let secret = keyring.version(key_name(self.key_id)?, self.version).await?;
        let key = for_context(&secret, self.context).unwrap_key(self.wrapped);
        let damaged = || KeyError::Damaged("the file's key is damaged; restore the file".into());
        Ok(FileKey { key: key.ok_or_else(damaged)?, is_wrapped: false })
    }
}

/// The current version of a named key, for one new file or several.
#[derive(Clone, Debug)]
pub struct WrappingKey {
    key_id: String,
    version: String,
    context: Option<String>,
    key: Key,
}

impl WrappingKey {
    /// Looks the key up.
    ///
    /// # Errors
    /// When it cannot be used.
    pub async fn new(
        keyring: &dyn Keyring,
        key_id: String,
        context: Option<String>,
    ) -> Result<Self, KeyError> {
        let (version, secret) = keyring.current(key_name(&key_id)?).await?;
        let key = for_context(&secret, context.as_deref());
        Ok(Self { key_id, version, context, key })
    }

    /// Gives a new file a key.
    pub fn create(&self, attributes: &mut Attributes) -> FileKey {
        let made = FileKey { key: Key::random(), is_wrapped: false };
        attributes.forget_encryption();
        self.keep(&made, attributes);
        made
    }

    /// Wraps a key that stands among the headers of a new file as it is.
    pub fn protect(&self, attributes: &mut Attributes) {
        if let Some(key) = FileKey::of(attributes, None) {
            attributes.headers.remove(KEY_HEADER);
            self.keep(&key, attributes);
        }
    }

    /// Whether a file is under this named key, in whichever version.
    pub fn is_key_of(&self, attributes: &Attributes) -> bool {
        let own = key_name(&self.key_id).ok();
        WrappedKey::of(attributes).is_some_and(|wrapped| key_name(wrapped.key_id).ok() == own)
    }

    /// Whether a file's key is wrapped just as this would wrap it.
    pub fn has_wrapped(&self, attributes: &Attributes) -> bool {
        WrappedKey::of(attributes).is_some_and(|wrapped| {
            wrapped.key_id == self.key_id
                && wrapped.version == self.version
                && wrapped.context == self.context.as_deref()
        })
    }

    fn keep(&self, key: &FileKey, attributes: &mut Attributes) {
        let headers = &mut attributes.headers;
        headers.insert(ID_HEADER.to_owned(), self.key_id.clone());
        headers.insert(VERSION_HEADER.to_owned(), self.version.clone());
        headers.insert(WRAPPED_HEADER.to_owned(), self.key.wrap(&key.key));
        match &self.context {
            Some(context) => headers.insert(CONTEXT_HEADER.to_owned(), context.clone()),
            None => headers.remove(CONTEXT_HEADER),
        };
    }
}

/// Removes the key that a node has unwrapped for a reader from attributes that come back to be stored.
pub(crate) fn conceal(attributes: &mut Attributes) {
    if attributes.headers.contains_key(ID_HEADER) {
        attributes.headers.remove(KEY_HEADER);
    }
}

fn for_context(secret: &Key, context: Option<&str>) -> Key {
    Key::new(secret.derive("object", context.unwrap_or_default().as_bytes()))
}

#[cfg(test)]
mod tests {
    use super::*;

    struct OneKey;

    #[async_trait]
    impl Keyring for OneKey {
        async fn current(&self, _: &str) -> Result<(String, Key), KeyError> {
            Ok(("1".to_owned(), Key::new([1; 32])))
        }

        async fn version(&self, _: &str, _: &str) -> Result<Key, KeyError> {
            Ok(Key::new([1; 32]))
        }
    }

    #[test]
    fn a_key_has_the_ids_of_aws_and_of_minio() {
        let of_aws = "arn:aws:kms:eu-west-1:111122223333:key/a.b-c";
        for id in ["a.b-c", "alias/a.b-c", "arn:aws:kms:a.b-c", of_aws] {
            assert_eq!(key_name(id), Ok("a.b-c"), "{id}");
        }
        for id in ["", "..", "a/b", "a b", "é", "arn:aws:kms:", "arn:aws:kms: :a", &"a".repeat(81)]
        {
            assert_eq!(key_name(id), Err(KeyError::Malformed), "{id}");
        }
    }

    #[test]
    fn a_default_is_stored_as_words() {
        let default = DefaultKey::new("alias/a".to_owned(), true);
        assert_eq!(default.to_setting(), "aws:kms alias/a bucket-key");
        assert_eq!(DefaultKey::from_setting(&default.to_setting()), Some(default));
        assert_eq!(DefaultKey::from_setting(b"AES256"), None);
    }

    #[tokio::test]
    async fn a_wrapped_key_opens_only_with_its_context() {
        let wrapping = WrappingKey::new(&OneKey, "a".into(), Some("e30=".into())).await.unwrap();
        let mut attributes = Attributes::default();
        let key = FileKey::create(&mut attributes, None);
        wrapping.protect(&mut attributes);
        assert!(attributes.headers.values().all(|value| *value != key.reveal()));
        let opened = WrappedKey::of(&attributes).unwrap().open(&OneKey).await;
        assert_eq!(opened.unwrap().reveal(), key.reveal());

        attributes.headers.remove(CONTEXT_HEADER);
        let opened = WrappedKey::of(&attributes).unwrap().open(&OneKey).await;
        assert!(matches!(opened, Err(KeyError::Damaged(_))));
    }
}
