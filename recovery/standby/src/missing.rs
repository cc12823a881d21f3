//! After a promotion without the primary: what that one had and this one never got.

use std::collections::BTreeSet;

use onefold_files::image::{BucketEntry, StoredVersion};
use onefold_image::pages::Entries;
use onefold_image::records::{self, is_among};
use onefold_image::{Image, ImageError, KeyspaceImage, Part, Source};
use onefold_kv::StoreEntry;
use onefold_records::schema;
use onefold_types::{Revision, Timestamp};
use serde::Serialize;

use crate::api::Promotion;

/// One thing that differs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Difference {
    /// How it differs.
    pub kind: Kind,
    /// A keyspace's or a bucket's name; empty for the cluster's records.
    pub part: String,
    /// The key in it; empty for the whole.
    pub key: String,
    /// Of a change of a key.
    pub revision: Option<Revision>,
    /// Of a version of a file.
    pub modified: Option<Timestamp>,
}

/// How something differs between the old site and the new.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Kind {
    /// A put at the old site that never came.
    KeyPut,
    /// A deletion at the old site that never came.
    KeyDeleted,
    /// Changes up to the revision never came, and the old site has compacted them: compare the keys.
    KeysCompacted,
    /// The new site's keyspace of this name, if it has one, does not go on from the old site's.
    KeyspaceOther,
    /// The keyspace came from the old site, and was deleted there.
    KeyspaceDeleted,
    /// A file that was written at the old site and never came.
    FileWritten,
    /// A delete marker of that kind.
    FileDeleted,
    /// An older one that only the old site has so: moved or changed there, or removed or changed here since.
    FileOnlyThere,
    /// An older one that only the new site has: removed there, or moved here since.
    FileOnlyHere,
    /// The bucket is at the old site only, or has other settings.
    BucketOther,
    /// A user, access key, job or service that is not the same at both, whichever has changed it.
    RecordOther,
}

/// Takes a difference.
pub type Listener<'a> = &'a mut (dyn FnMut(Difference) -> Result<(), ImageError> + Send);

fn difference(kind: Kind, part: &str, key: &[u8]) -> Difference {
    let (part, key) = (part.to_owned(), String::from_utf8_lossy(key).into_owned());
    Difference { kind, part, key, revision: None, modified: None }
}

/// Tells all that the old site would lose by following the new one.
///
/// # Errors
/// When an image cannot be read, or the listener fails.
pub async fn compare(
    old: &Image,
    new: &Image,
    promotion: &Promotion,
    tell: Listener<'_>,
) -> Result<(), ImageError> {
    for keyspace in &old.manifest().keyspaces {
        keys(old, keyspace, new.manifest().keyspace(&keyspace.name), tell).await?;
    }
    for here in new.manifest().keyspaces.iter().filter(|it| it.head.parent.is_some()) {
        if old.manifest().keyspace(&here.name).is_none() {
            tell(difference(Kind::KeyspaceDeleted, &here.name, b""))?;
        }
    }
    let names: BTreeSet<_> =
        old.manifest().buckets.iter().chain(&new.manifest().buckets).map(|it| &it.name).collect();
    for name in names {
        files(old, new, name, promotion.holds.unwrap_or_default(), tell).await?;
    }
    let (there, here) = (records::read(old).await?, records::read(new).await?);
    for key in there.keys().chain(here.keys()).collect::<BTreeSet<_>>() {
        if there.get(key) != here.get(key)
            && !is_among(
                key,
                &[
                    schema::SERVICE_VIEWS.prefix,
                    schema::REMOVED_ADMINS.prefix,
                    schema::REVOCATIONS.prefix,
                ],
            )
        {
            tell(difference(Kind::RecordOther, "", key))?;
        }
    }
    Ok(())
}

async fn keys(
    old: &Image,
    there: &KeyspaceImage,
    here: Option<&KeyspaceImage>,
    tell: Listener<'_>,
) -> Result<(), ImageError> {
    let KeyspaceImage { name, head, .. } = there;
    let Some((_, shared)) =
        here.and_then(|it| it.head.parent).filter(|(line, _)| head.line == Some(*line))
    else {
        return tell(difference(Kind::KeyspaceOther, name, b""));
    };
    if head.compacted > shared.next() {
        tell(Difference {
            revision: Some(head.compacted),
            ..difference(Kind::KeysCompacted, name, b"")
        })?;
    }
    let mut entries = Entries::new(Some(old.pages_since(&Part::Keyspace(name.clone()), shared)));
    while let Some(entry) = entries.take().await? {
        if let StoreEntry::Record(record) = entry {
            let kind = if record.is_deletion { Kind::KeyDeleted } else { Kind::KeyPut };
            tell(Difference {
                revision: Some(record.kv.mod_revision),
                ..difference(kind, name, &record.kv.key)
            })?;
        }
    }
    Ok(())
}

async fn files(
    old: &Image,
    new: &Image,
    name: &str,
    holds: Timestamp,
    tell: Listener<'_>,
) -> Result<(), ImageError> {
    let (mut there, mut here) = (listing(old, name), listing(new, name));
    let kind = |image: &Image| image.manifest().bucket(name).map(|it| (it.versioning, it.quota));
    let are_alike = there.take().await? == here.take().await? && kind(old) == kind(new);
    if !are_alike && kind(old).is_some() {
        tell(difference(Kind::BucketOther, name, b""))?;
    }
    while let Some(key) =
        next_key(&mut there).await?.into_iter().chain(next_key(&mut here).await?).min()
    {
        let (there, here) = (versions(&mut there, &key).await?, versions(&mut here, &key).await?);
        for (kind, version) in judge(&there, &here, holds) {
            tell(Difference {
                modified: Some(version.modified),
                ..difference(kind, name, key.as_bytes())
            })?;
        }
    }
    Ok(())
}

/// How the versions of one key differ, but for what the new site has written since.
fn judge<'a>(
    there: &'a [StoredVersion],
    here: &'a [StoredVersion],
    holds: Timestamp,
) -> Vec<(Kind, &'a StoredVersion)> {
    let is_same = |a: &StoredVersion, b: &StoredVersion| {
        (a.version, a.modified, &a.info) == (b.version, b.modified, &b.info)
    };
    let mut found = Vec::new();
    for version in there.iter().filter(|version| !here.iter().any(|it| is_same(it, version))) {
        let is_replaced =
            here.iter().any(|it| it.version == version.version && it.modified >= holds);
        match (version.modified >= holds, &version.info) {
            (true, Some(_)) => found.push((Kind::FileWritten, version)),
            (true, None) => found.push((Kind::FileDeleted, version)),
            (false, _) if is_replaced => {}
            (false, _) => found.push((Kind::FileOnlyThere, version)),
        }
    }
    let is_gone = |version: &&StoredVersion| {
        version.modified < holds && !there.iter().any(|it| it.version == version.version)
    };
    found.extend(here.iter().filter(is_gone).map(|version| (Kind::FileOnlyHere, version)));
    found
}

fn listing<'a>(image: &'a Image, bucket: &str) -> Entries<'a, BucketEntry> {
    Entries::new(
        image.manifest().bucket(bucket).map(|_| image.pages(&Part::Bucket(bucket.to_owned()))),
    )
}

async fn next_key(listing: &mut Entries<'_, BucketEntry>) -> Result<Option<String>, ImageError> {
    while listing.take_if(|entry| !matches!(entry, BucketEntry::Version(_))).await?.is_some() {}
    Ok(match listing.peek().await? {
        Some(BucketEntry::Version(version)) => Some(version.slot.key.clone()),
        _ => None,
    })
}

async fn versions(
    listing: &mut Entries<'_, BucketEntry>,
    key: &str,
) -> Result<Vec<StoredVersion>, ImageError> {
    let mut versions = Vec::new();
    while next_key(listing).await?.is_some_and(|next| next == key) {
        if let Some(BucketEntry::Version(version)) = listing.take().await? {
            versions.push(version);
        }
    }
    Ok(versions)
}
