//! Named keys for clients that encrypt by themselves: `fs`, mounts and imports.
//!
//! Such a client only ever sees the key of one file. The node wraps it before it is stored, and unwraps it for a
//! client that may open the file.

use std::sync::{Arc, OnceLock};

use async_trait::async_trait;
use bytes::Bytes;
use onefold_cipher::Key;
use onefold_files_client::check::CheckKeys;
use onefold_files_namespace::{KeyVersion, Lookup};

use super::LocalFiles;
use crate::api::settings::BucketSetting;
use crate::api::{Attributes, CopyOptions, FileSystem, FilesError, Request, Response};
use crate::encryption::{
    DefaultKey, FileKey, KeyError, Keyring, WrappedKey, WrappingKey, conceal, key_name,
};
use crate::mount::Edit;

/// The node's keyring, which is made after its files are opened.
#[derive(Default)]
pub(super) struct KeyringSlot(OnceLock<Arc<dyn Keyring>>);

impl KeyringSlot {
    fn get(&self) -> Result<&dyn Keyring, KeyError> {
        let starting = || KeyError::Unavailable("the node is starting; try again".to_owned());
        self.0.get().map(Arc::as_ref).ok_or_else(starting)
    }
}

#[async_trait]
impl Keyring for KeyringSlot {
    async fn current(&self, name: &str) -> Result<(String, Key), KeyError> {
        self.get()?.current(name).await
    }

    async fn version(&self, name: &str, version: &str) -> Result<Key, KeyError> {
        self.get()?.version(name, version).await
    }

    async fn is_lost(&self, name: &str, version: &str) -> Result<bool, KeyError> {
        self.get()?.is_lost(name, version).await
    }
}

impl CheckKeys for KeyringSlot {
    async fn has_lost(&self, key: &KeyVersion) -> Result<bool, FilesError> {
        let Ok(name) = key_name(&key.key_id) else { return Ok(true) };
        Ok(self.is_lost(name, &key.version).await?)
    }
}

impl LocalFiles {
    /// Gives the node its named keys. Only the first call counts.
    #[doc(hidden)]
    pub fn set_keyring(&self, keyring: Arc<dyn Keyring>) {
        self.keyring.0.get_or_init(|| keyring);
    }

    /// The named key that a bucket gives to new files, if it names one.
    ///
    /// # Errors
    /// `NoSuchBucket`, and when the key cannot be used.
    #[doc(hidden)]
    pub async fn default_key(&self, bucket: &str) -> Result<Option<WrappingKey>, FilesError> {
        let setting = self.recent_setting(bucket, BucketSetting::Encryption).await?;
        let default = setting.and_then(|value| DefaultKey::from_setting(&value));
        let Some(default) = default else { return Ok(None) };
        Ok(Some(WrappingKey::new(&*self.keyring, default.key_id, None).await?))
    }

    /// A setting of a bucket, as recent as writers know it.
    pub(super) async fn recent_setting(
        &self,
        bucket: &str,
        setting: BucketSetting,
    ) -> Result<Option<Bytes>, FilesError> {
        let lookup = Lookup::Settings(bucket.to_owned(), vec![setting]);
        let mut values: Vec<Option<Bytes>> =
            self.commands.look_up(lookup, self.settings_consistency()).await?;
        Ok(values.pop().flatten())
    }

    /// [`FileSystem::call`] for a client, which gets the key of a file that it opens.
    pub(super) async fn call_for_client(
        &self,
        mut request: Request,
    ) -> Result<Response, FilesError> {
        Box::pin(self.check_sharing(&request)).await?;
        match &mut request {
            Request::Copy { options: CopyOptions { attributes: Some(attributes), .. }, .. } => {
                conceal(attributes)
            }
            Request::DeleteBucket { bucket } => return self.remove_bucket(bucket.clone()).await,
            Request::CreateUpload { options, .. } => conceal(&mut options.attributes),
            _ => {}
        }
        let mut response = self.call(request).await?;
        if let Response::Opened(info, _) = &mut response {
            self.unwrap_for_client(&mut info.attributes).await?;
        }
        Ok(response)
    }

    /// Adds a file's own key to the attributes that go to its reader.
    pub(super) async fn unwrap_for_client(
        &self,
        attributes: &mut Attributes,
    ) -> Result<(), FilesError> {
        if let Some(wrapped) = WrappedKey::of(attributes) {
            let key = wrapped.open(&*self.keyring).await?;
            key.keep(attributes, None);
        }
        Ok(())
    }

    /// The key with which this node changes a file's sectors.
    pub(super) async fn key_of(&self, attributes: &Attributes) -> Result<FileKey, FilesError> {
        if let Some(wrapped) = WrappedKey::of(attributes) {
            return Ok(wrapped.open(&*self.keyring).await?);
        }
        let reason = "a file under a client's key is written as a whole; store it anew";
        FileKey::of(attributes, None)
            .ok_or_else(|| FilesError::Invalid { reason: reason.to_owned() })
    }

    /// Wraps the new key that a mount has given a file. The file stays under its named key, or gets its bucket's.
    pub(super) async fn wrap_for_mount(
        &self,
        (bucket, key): (&str, &str),
        edit: &mut Edit,
    ) -> Result<(), FilesError> {
        if !edit.brings_key() {
            return Ok(());
        }
        let former = match self.find(bucket, key).await {
            Ok(file) => file.info.attributes,
            // The namespace tells the mount what has become of it.
            Err(FilesError::NoSuchKey { .. }) => Attributes::default(),
            Err(error) => return Err(error),
        };
        let wrapping = match WrappedKey::of(&former) {
            Some(WrappedKey { key_id, context, .. }) => {
                let context = context.map(str::to_owned);
                Some(WrappingKey::new(&*self.keyring, key_id.to_owned(), context).await?)
            }
            None => self.default_key(bucket).await?,
        };
        if let Some(wrapping) = wrapping {
            let mut attributes = Attributes::default();
            attributes.complete(edit.encryption.drain(..));
            if FileKey::of(&attributes, None).is_none() {
                let reason = "the mount has sent no key that a named key could wrap".to_owned();
                return Err(FilesError::Invalid { reason });
            }
            wrapping.protect(&mut attributes);
            edit.encryption.extend(attributes.encryption());
        }
        Ok(())
    }
}
