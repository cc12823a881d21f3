//! A node's side of imports: it answers the [`methods`](crate::methods).

use std::sync::Arc;

use bytes::Bytes;
use md5::{Digest, Md5};
use onefold_files::import::{Import, ImportStep};
use onefold_files::{FileSystem, FilesError, LocalFiles, Setting, VersionedFiles, Versioning};
use onefold_files_client::router::SERVICES_BUCKET;
use onefold_image::server::from_files;
use onefold_s3::AccessKeys;
use onefold_s3::import::{bucket_setting, is_same_setting};
use onefold_transport::{RemoteCode, RemoteError, Router};
use onefold_types::Feature;

use crate::methods::*;

struct Server {
    files: LocalFiles,
    keys: Arc<dyn AccessKeys>,
}

/// Enters the methods into a node's router.
pub fn register(files: LocalFiles, keys: Arc<dyn AccessKeys>, router: &mut Router) {
    crate::stops::register(&files, router);
    let server = Arc::new(Server { files, keys });
    router.answer(BeginImport, &server, async |server, beginning| {
        server.check(&beginning.bucket).await?;
        server.begin(beginning).await.map_err(from_files)
    });
    router.answer(HasFeature, &server, async |server, feature| {
        let feature = match feature {
            ImportFeature::VersionIds => Feature::ImportedVersionIds,
            ImportFeature::Policies => Feature::ImportedPolicies,
        };
        Ok(server.keys.has_feature(feature).await)
    });
    router.answer(ImportSetting, &server, async |server, change| {
        server.check(&change.bucket).await?;
        server.set(change).await.map_err(from_files)
    });
    router.answer(ListVersions, &server, async |server, request| {
        match server.files.list_versions(request).await {
            Err(FilesError::NoSuchBucket { .. }) => Ok(Default::default()),
            page => page.map_err(from_files),
        }
    });
    router.answer(Commit, &server, async |server, (tag, mut import)| {
        server.check(&import.bucket).await?;
        server.wrap_keys(&mut import).await.map_err(from_files)?;
        server.files.import(import, tag).await.map_err(from_files)
    });
    router.answer(DigestRange, &server, async |server, (bucket, key, version, range)| {
        if range.end.saturating_sub(range.start) > BLOCK_BYTES as u64 {
            return Err(RemoteError::new(RemoteCode::Invalid, "a range has at most 4 MiB"));
        }
        let file =
            server.files.open_version(&bucket, &key, Some(version)).await.map_err(from_files)?;
        let bytes = file.read_bytes(range).await.map_err(from_files)?;
        let digest = tokio::task::spawn_blocking(|| Md5::digest(bytes).into()).await;
        digest.map_err(|error| RemoteError::new(RemoteCode::Unavailable, error.to_string()))
    });
    router.call::<Store, _, _>(move |_, bucket, bytes| {
        let server = server.clone();
        async move {
            Ok((server.files.store_for(&bucket, bytes).await.map_err(from_files)?, Bytes::new()))
        }
    });
}

impl Server {
    async fn check(&self, bucket: &str) -> Result<(), RemoteError> {
        let reason = if bucket == SERVICES_BUCKET {
            "that bucket has the state of services; import into another"
        } else if !self.keys.has_feature(Feature::Imports).await {
            "importing is off, so that nodes can go back to the release before; when all are upgraded, run `onefold upgrade finish`"
        } else {
            return Ok(());
        };
        Err(RemoteError::new(RemoteCode::Conflict, reason))
    }

    /// The importer gives files keys of their own. A bucket's named key wraps them here.
    async fn wrap_keys(&self, import: &mut Import) -> Result<(), FilesError> {
        let mut encrypted = Vec::new();
        for (_, step) in &mut import.steps {
            if let ImportStep::Put { attributes, .. } = step
                && attributes.is_encrypted()
            {
                encrypted.push(attributes);
            }
        }
        if !encrypted.is_empty()
            && let Some(wrapping) = self.files.default_key(&import.bucket).await?
        {
            for attributes in encrypted {
                wrapping.protect(attributes);
            }
        }
        Ok(())
    }

    async fn begin(&self, beginning: Beginning) -> Result<(), FilesError> {
        let Beginning { bucket, versioning, .. } = beginning;
        match self.files.create_bucket(&bucket).await {
            Err(FilesError::BucketExists { .. }) => {}
            created => created?,
        }
        match (self.files.versioning(&bucket).await?, versioning) {
            // Enabled versions protect what is written here.
            (Versioning::Enabled, _) | (_, Versioning::Never) => Ok(()),
            _ => self.files.set_versioning(&bucket, versioning).await,
        }
    }

    async fn set(
        &self,
        change: SettingChange,
    ) -> Result<Result<SettingOutcome, String>, FilesError> {
        let SettingChange { bucket, setting, document, replaces, only_compares } = change;
        let (value, left_out) = match document {
            None => (None, None),
            Some(document) => {
                match bucket_setting((&self.files, &*self.keys), &bucket, setting, document).await {
                    Ok((value, left_out)) => (Some(value), left_out.map(String::from)),
                    Err(reason) => return Ok(Err(reason)),
                }
            }
        };
        let current = self.files.setting(&bucket, setting).await?;
        if current == value
            || current.iter().zip(&value).any(|(a, b)| is_same_setting(setting, a, b))
        {
            return Ok(Ok(SettingOutcome::Imported(current, left_out)));
        }
        if only_compares && current.is_none() {
            return Ok(Ok(SettingOutcome::Withheld));
        }
        if only_compares || current != replaces || setting == Setting::ObjectLock && value.is_none()
        {
            return Ok(Ok(SettingOutcome::Kept));
        }
        self.files.set_setting(&bucket, setting, value.clone()).await?;
        Ok(Ok(SettingOutcome::Imported(value, left_out)))
    }
}
