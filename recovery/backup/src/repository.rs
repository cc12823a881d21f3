//! A target that holds backups: opening it, and its objects by kind.

use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use onefold_admin::BackupTarget;
use onefold_cipher::Key;
use onefold_image::{Blob, ImageError, Part};
use onefold_s3_client::Role;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

use crate::Error;
use crate::piece::{Codec, PackId, Piece};
use crate::store::{self, ARCHIVED, Listed, Store};

/// The version of the layout, and of all objects in it.
pub(crate) const FORMAT: u32 = 1;
/// That of a head whose index has some blob in several pieces.
pub(crate) const SPLIT_BLOBS_FORMAT: u32 = 2;
/// That of a head whose index has layers.
pub(crate) const LAYERS_FORMAT: u32 = 3;

pub(crate) const IS_ARCHIVED: &str = "is archived, and must be restored in S3 to be read";
pub(crate) const IS_CUT_OFF: &str = "is cut off";
const PROBES_AT_ONCE: usize = 16;

pub(crate) const MARKER: &str = "onefold-backups.json";
pub(crate) const BACKUPS: &str = "backups";
pub(crate) const UNFINISHED: &str = "unfinished";
pub(crate) const PACKS: &str = "packs";
pub(crate) const DAMAGED: &str = "damaged";
pub(crate) const LOCKS: &str = "locks";
pub(crate) const SPARES: &str = "spares";
pub(crate) const HELD: &str = "held";

/// What tells a repository from any other place, and a wrong key from damage. Backups can be read
/// without it.
#[derive(Serialize, Deserialize)]
struct Marker {
    format: u32,
    id: String,
    /// A random key, wrapped in that of the backups.
    key_check: Option<String>,
}

/// The backups in one folder, or under one prefix. Cheap to clone.
#[derive(Clone)]
pub struct Repository {
    store: Arc<dyn Store>,
    pub(crate) codec: Codec,
    /// What a page refers to. Tests have pages of their own.
    pub(crate) blobs_of: fn(&Part, &[u8]) -> Result<Vec<Blob>, ImageError>,
    id: Option<String>,
    /// Where it lies, if that is in an S3 store.
    pub(crate) bucket_and_prefix: Option<(String, String)>,
    /// Where it lies, if that is a folder.
    pub(crate) folder: Option<PathBuf>,
    /// Whether a damaged piece is rebuilt from its [parity](crate::parity) or read from its [spare](crate::spares).
    pub(crate) recovers: bool,
    /// Has a receiver for each lock that is not removed yet.
    pub(crate) locks: watch::Sender<()>,
}

impl Repository {
    /// Opens the backups that are in a target. One in S3 without an access key is reached with `role`, or else
    /// with the role of this process.
    ///
    /// # Errors
    /// When there are none, they are of a newer release, or the key is not theirs.
    pub async fn open(
        target: &BackupTarget,
        role: Option<Role>,
        key: Option<&Key>,
    ) -> Result<Self, Error> {
        Ok(Self::open_in(store::open(target, role)?, key, false).await?.at(target))
    }

    /// The same, and makes a repository where there is none: an encrypted one if a key is given.
    ///
    /// # Errors
    /// As [`open`](Self::open), and when the target cannot be written.
    pub async fn open_or_make(
        target: &BackupTarget,
        role: Option<Role>,
        key: Option<&Key>,
    ) -> Result<Self, Error> {
        Ok(Self::open_in(store::open(target, role)?, key, true).await?.at(target))
    }

    fn at(mut self, target: &BackupTarget) -> Self {
        if let BackupTarget::S3(s3) = target {
            self.bucket_and_prefix = Some((s3.bucket.clone(), s3.prefix.clone()));
        } else if let BackupTarget::Folder(folder) = target {
            self.folder = Some(folder.into());
        }
        self
    }

    /// The same repository for a reader who wants all that can be had.
    pub(crate) fn recovering(&self) -> Self {
        Self { recovers: true, ..self.clone() }
    }

    pub(crate) async fn open_in(
        store: Arc<dyn Store>,
        key: Option<&Key>,
        may_make: bool,
    ) -> Result<Self, Error> {
        let mut this = Self {
            store,
            codec: Codec::new(key),
            blobs_of: onefold_image::blobs,
            id: None,
            bucket_and_prefix: None,
            folder: None,
            recovers: false,
            locks: Default::default(),
        };
        let marker = match this.get(MARKER).await? {
            Some(marker) => marker,
            None => {
                let found = this.backups().await?;
                if !found.is_empty() && found.iter().all(|found| found.backup.is_err()) {
                    let problem = "is missing and no backup opens; check the key";
                    return Err(Error::damaged(MARKER, problem));
                }
                if !may_make {
                    return if found.is_empty() { Err(Error::NoRepository) } else { Ok(this) };
                }
                this.mark(key).await?
            }
        };
        match Self::check_marker(&marker, key) {
            Ok(id) => this.id = Some(id),
            Err(error @ Error::Newer(_)) => return Err(error),
            // A head that opens proves the key, so it is the marker that is wrong.
            Err(_) if matches!(this.newest().await, Ok(Some(_))) => {
                tracing::error!(
                    "{MARKER} is damaged; remove it: the next `onefold backup create` writes it anew"
                );
            }
            Err(error) => return Err(error),
        }
        Ok(this)
    }

    /// The id in a marker, if that is intact and fits the key.
    fn check_marker(marker: &[u8], key: Option<&Key>) -> Result<String, Error> {
        let unreadable =
            |_| Error::damaged(MARKER, "is damaged; remove it: backups open without it");
        let marker: serde_json::Value = serde_json::from_slice(marker).map_err(unreadable)?;
        if marker["format"].as_u64() > Some(FORMAT.into()) {
            return Err(Error::Newer(MARKER.into()));
        }
        let marker: Marker = serde_json::from_value(marker).map_err(unreadable)?;
        match (marker.key_check, key) {
            (Some(_), None) => return Err(Error::Locked),
            (None, Some(_)) => return Err(Error::Plain),
            (Some(check), Some(key)) if key.unwrap_key(&check).is_none() => {
                return Err(Error::WrongKey);
            }
            _ => {}
        }
        Ok(marker.id)
    }

    /// Writes the marker; answers that which stands, since somebody else may be faster.
    async fn mark(&self, key: Option<&Key>) -> Result<Bytes, Error> {
        let marker = Marker {
            format: FORMAT,
            id: format!("{:032x}", rand::random::<u128>()),
            key_check: key.map(|key| key.wrap(&Key::random())),
        };
        let text = serde_json::to_string_pretty(&marker).expect("it has only text and numbers");
        let written = self.store.put_new(MARKER, format!("{text}\n").into()).await;
        written.map_err(|error| Error::of_store("write", MARKER, error))?;
        self.get(MARKER).await?.ok_or(Error::NoRepository)
    }

    /// What tells it from other repositories at the same path; none if its marker is gone.
    pub fn id(&self) -> Option<&str> {
        self.id.as_deref()
    }

    /// Waits until the locks of operations that were dropped are removed.
    pub async fn close(&self) {
        self.locks.closed().await;
    }

    pub(crate) async fn get(&self, object: &str) -> Result<Option<Bytes>, Error> {
        match self.store.get(object, None).await {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            Err(error) if error.kind() == ErrorKind::FileTooLarge => {
                Err(Error::damaged(object, "is larger than any that Onefold writes"))
            }
            read => read.map(Some).map_err(|error| Error::of_store("read", object, error)),
        }
    }

    pub(crate) async fn put(&self, object: &str, content: Bytes) -> Result<(), Error> {
        self.store.put(object, content).await.map_err(|it| Error::of_store("write", object, it))
    }

    pub(crate) async fn list(&self, folder: &str) -> Result<Vec<Listed>, Error> {
        self.store.list(folder).await.map_err(|error| Error::of_store("list", folder, error))
    }

    pub(crate) async fn delete(&self, object: &str) -> Result<(), Error> {
        self.store.delete(object).await.map_err(|error| Error::of_store("remove", object, error))
    }

    /// The packs that a folder names, with their sizes.
    pub(crate) async fn packs(&self, folder: &str) -> Result<Packs, Error> {
        let mut packs = Packs::default();
        for listed in self.list(folder).await? {
            let Some(pack) = PackId::parse(&listed.name) else { continue };
            packs.sizes.insert(pack, listed.bytes);
            packs.archived.extend(listed.is_archived.then_some(pack));
        }
        Ok(packs)
    }

    /// All packs, for a reader: an archived one counts while its restored copy lasts, which no listing shows.
    pub(crate) async fn readable_packs(&self) -> Result<Packs, Error> {
        let Packs { sizes, archived } = self.packs(PACKS).await?;
        let probe = |pack: PackId| async move {
            match self.store.get(&pack.object(), Some(0..1)).await {
                Err(error) if error.kind() == ARCHIVED => Ok(Some(pack)),
                read => {
                    read.map(|_| None).map_err(|it| Error::of_store("read", &pack.object(), it))
                }
            }
        };
        let probed: Vec<_> =
            stream::iter(archived).map(probe).buffered(PROBES_AT_ONCE).try_collect().await?;
        Ok(Packs { sizes, archived: probed.into_iter().flatten().collect() })
    }

    /// Exactly these bytes of a pack, unchecked.
    pub(crate) async fn read_range(&self, pack: PackId, range: Range<u64>) -> Result<Bytes, Error> {
        let object = pack.object();
        let length = (range.end - range.start) as usize;
        let stored = match self.store.get(&object, Some(range)).await {
            Err(error) if error.kind() == ErrorKind::NotFound => {
                return Err(Error::damaged(object, "is missing"));
            }
            Err(error) if error.kind() == ARCHIVED => {
                return Err(Error::damaged(object, IS_ARCHIVED));
            }
            read => read.map_err(|error| Error::of_store("read", &object, error))?,
        };
        if stored.len() < length {
            return Err(Error::damaged(object, IS_CUT_OFF));
        }
        Ok(stored.slice(..length))
    }
}

/// Packs and their sizes, as a listing showed them.
#[derive(Default)]
pub(crate) struct Packs {
    pub(crate) sizes: BTreeMap<PackId, u64>,
    archived: BTreeSet<PackId>,
}

impl Packs {
    /// Whether a piece can be there.
    pub(crate) fn check(&self, piece: &Piece) -> Result<(), Error> {
        self.check_end(piece.pack, piece.end())
    }

    /// Whether a pack can be read up to there.
    pub(crate) fn check_end(&self, pack: PackId, end: u64) -> Result<(), Error> {
        match self.sizes.get(&pack) {
            None => Err(Error::damaged(pack.object(), "is missing")),
            Some(bytes) if *bytes < end => Err(Error::damaged(pack.object(), IS_CUT_OFF)),
            Some(_) => self.check_archived(pack),
        }
    }

    pub(crate) fn check_archived(&self, pack: PackId) -> Result<(), Error> {
        if self.archived.contains(&pack) {
            return Err(Error::damaged(pack.object(), IS_ARCHIVED));
        }
        Ok(())
    }
}
