//! The named keys without which a restored bucket could not be read or written.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::OnceLock;

use bytes::Bytes;
use onefold_files::BucketSetting;
use onefold_files::encryption::{DefaultKey, WrappedKey, key_name};
use onefold_files::image::{BucketEntry, StoredVersion};
use onefold_keyring::{current_version, key_record, version_record};
use onefold_kv::{Compare, Operation, PutRequest, TxnRequest};
use onefold_records::schema;

use crate::pages::{Entries, intact};
use crate::{Cluster, ImageError, Manifest, Part, Source, is_within, records};

/// Gives the cluster the keys and versions that it lacks for what a bucket has [within](is_within) a folder.
/// The other keys of the image stay away: one of them may have been removed on purpose.
pub(crate) async fn restore_for_files(
    source: &dyn Source,
    (bucket, folder): (&str, &str),
    target: &Cluster,
    of_target: &Manifest,
) -> Result<(), ImageError> {
    let mut carried = match records::read(source).await {
        Ok(carried) => carried,
        // Damage to another part of the backup must not keep the files from coming back.
        Err(error) if used_by(source, bucket, folder).await?.is_empty() => {
            tracing::warn!("the backup's records cannot be read: {error}");
            return Ok(());
        }
        Err(error) => return Err(error),
    };
    carried.retain(|key, _| records::is_among(key, &[schema::NAMED_KEYS.prefix]));
    if carried.is_empty() {
        return Ok(());
    }
    for (name, mut versions) in used_by(source, bucket, folder).await? {
        source.manifest().check_target(of_target)?;
        // A key that was removed before the backup is not in it.
        let Some(key) = carried.remove(key_record(&name).as_bytes()) else { continue };
        versions.extend(current_version(&key));
        for version in versions {
            let path = version_record(&name, &version);
            if let Some(record) = carried.remove(path.as_bytes()) {
                put_if_absent(target, path, record).await?;
            }
        }
        // Last, so that a key never lacks its current version.
        put_if_absent(target, key_record(&name), key).await?;
    }
    Ok(())
}

/// The ids of versions, by the names of their keys.
async fn used_by(
    source: &dyn Source,
    bucket: &str,
    folder: &str,
) -> Result<BTreeMap<String, BTreeSet<String>>, ImageError> {
    let mut used = BTreeMap::<String, BTreeSet<String>>::new();
    let mut note = |key_id: &str, version: Option<&str>| {
        if let Ok(name) = key_name(key_id) {
            used.entry(name.to_owned()).or_default().extend(version.map(str::to_owned));
        }
    };
    // The load reports a gap in the listing, and needs no key for the files in it.
    let gap = OnceLock::new();
    let pages = intact(source.pages(&Part::Bucket(bucket.to_owned())), &gap);
    let mut entries = Entries::new(Some(pages));
    while let Some(entry) = entries.take().await? {
        match entry {
            BucketEntry::Settings(settings) => {
                let number = BucketSetting::Encryption.number();
                let value = settings.iter().find(|(setting, _)| *setting == number);
                if let Some(default) = value.and_then(|(_, value)| DefaultKey::from_setting(value))
                {
                    note(&default.key_id, None);
                }
            }
            BucketEntry::Version(StoredVersion { slot, info: Some(info), .. })
                if is_within(&slot.key, folder) =>
            {
                if let Some(wrapped) = WrappedKey::of(&info.attributes) {
                    note(wrapped.key_id, Some(wrapped.version));
                }
            }
            _ => {}
        }
    }
    Ok(used)
}

async fn put_if_absent(target: &Cluster, key: String, value: Bytes) -> Result<(), ImageError> {
    let compare = vec![Compare::absent(key.clone())];
    let success = vec![Operation::Put(PutRequest::new(key, value))];
    target.system().txn(TxnRequest { compare, success, failure: Vec::new() }).await?;
    Ok(())
}
