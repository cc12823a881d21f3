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
use crate::{Cluster, Image, ImageError, Part, Source, is_within, records, revocations};

/// Gives the cluster the keys and versions that it lacks for what a bucket has [within](is_within) a folder.
/// A key that was removed here returns only if it is `asked_for`, since all objects under it become readable again.
pub(crate) async fn restore_for_files(
    source: &dyn Source,
    (bucket, folder): (&str, &str),
    asked_for: &[String],
    target: &Cluster,
    before: &Image,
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
    if let Some(name) =
        asked_for.iter().find(|name| !carried.contains_key(key_record(name).as_bytes()))
    {
        return Err(ImageError::Refused(format!(
            "the backup has no key {name:?}; take an earlier one with --backup"
        )));
    }
    if carried.is_empty() {
        return Ok(());
    }
    let mut used = used_by(source, bucket, folder).await?;
    for name in asked_for {
        used.entry(name.clone()).or_default();
    }
    // A key that was removed before the backup is not in it.
    used.retain(|name, _| carried.contains_key(key_record(name).as_bytes()));
    if !used.is_empty() {
        source.manifest().check_target(before.manifest())?;
        spare_removed(&mut used, source, asked_for, before).await?;
    }
    for (name, mut versions) in used {
        let key = carried.remove(key_record(&name).as_bytes()).expect("only such keys are left");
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

/// The ids of the versions that files need, by the names of their keys. A bucket's default key may need none.
type Used = BTreeMap<String, BTreeSet<String>>;

/// Leaves out the keys that the target has removed and that nobody has asked for. Refuses if a file needs one.
async fn spare_removed(
    used: &mut Used,
    source: &dyn Source,
    asked_for: &[String],
    target: &Image,
) -> Result<(), ImageError> {
    let present = records::read(target).await?;
    let revoked = revocations::list_in(&present);
    // Releases up to 0.4.0 left no note of a removal.
    let is_own_image = source.manifest().cluster == target.manifest().cluster;
    for (name, versions) in used.clone() {
        let lacks = |record: String| !present.contains_key(record.as_bytes());
        let is_missing =
            lacks(key_record(&name)) || versions.iter().any(|id| lacks(version_record(&name, id)));
        if asked_for.contains(&name) || !(is_own_image || revoked.has_named_key(&name)) {
            continue;
        }
        if is_missing && !versions.is_empty() {
            return Err(ImageError::Refused(format!(
                "some of the files are encrypted under the key {name}, which was removed here; to bring it back, and \
                 with it every object under it, add --restore-key {name}"
            )));
        }
        if is_missing {
            tracing::warn!(
                "the bucket's default key {name} was removed and stays so; give the bucket another one"
            );
        }
        used.remove(&name);
    }
    Ok(())
}

async fn used_by(source: &dyn Source, bucket: &str, folder: &str) -> Result<Used, ImageError> {
    let mut used = Used::new();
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
