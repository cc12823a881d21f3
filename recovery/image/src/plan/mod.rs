//! From two images to the steps that make the second like the first.

mod buckets;
mod deletions;
mod keyspaces;
mod last_copies;
mod omissions;
mod settings;
mod steps;

use std::collections::BTreeSet;

use futures::future::BoxFuture;
use onefold_files::image::{BucketImage, HIDDEN, LoadStep};
use onefold_kv::{DeleteRangeRequest, Operation, PutRequest};
use onefold_records::schema;

pub(crate) use self::buckets::has_lifecycle_rules;
pub use self::buckets::{has_same_bytes, is_within};
pub(crate) use self::keyspaces::Wanted;
use crate::changes::Positions;
use crate::records::{self, held, is_among};
use crate::{Copier, Damage, Image, ImageError, Sink, Source, Step, admins, revocations};

/// What a restore leaves of a target's records that its image lacks: the keys to the cluster.
const LOGINS: [&str; 2] = ["s3/", "security/"];

/// The records that say who has access: users with their groups and providers, access keys, and named keys.
const ACCESS: [&str; 3] = ["security/user", schema::ACCESS_KEYS.prefix, schema::NAMED_KEYS.prefix];

/// How the records of a source meet those of the target.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum RecordLoad {
    /// They replace them.
    Standby,
    /// They replace those of the same names. The other users and access keys stay.
    Restore,
    /// The source is an earlier state of the target, or of the cluster that the target was filled from. The target's
    /// records of access are the later ones, and stay.
    RestoreOfOwnPast,
}

/// What is known to be the same in the files of both images, and so is not read.
pub enum Alike {
    /// All of them.
    Everything,
    /// Some buckets, or most of their keys.
    Buckets {
        /// Those that are the same as a whole.
        same: BTreeSet<String>,
        /// The target has these as they were at those positions of the source's journals.
        since: Positions,
    },
}

impl Alike {
    /// Has every listing read whole.
    pub const NOTHING: Self = Self::Buckets { same: BTreeSet::new(), since: Positions::new() };
}

/// The way from one image to another.
pub struct Plan<'a> {
    /// What shall be.
    pub source: &'a dyn Source,
    /// What is: the cluster that takes the steps, after it was closed.
    pub target: &'a Image,
    /// Brings bytes of files there before a step refers to them.
    pub copier: &'a Copier,
    /// Knows which files cannot be read, and takes note of further ones.
    pub damage: &'a Damage,
    /// Why new keyspaces refuse writes.
    pub reason: &'a str,
}

impl Plan<'_> {
    /// The steps for all keyspaces, and for the buckets that are not known to be alike. With `hides`, none that
    /// is new can be read before it is whole.
    ///
    /// # Errors
    /// When an image cannot be read, or the sink fails.
    pub async fn data(
        &self,
        alike: &Alike,
        hides: bool,
        sink: &mut dyn Sink,
    ) -> Result<(), ImageError> {
        let wanted: Vec<_> = self.source.manifest().keyspaces.iter().map(Wanted::same).collect();
        self.all(&wanted, alike, hides, sink).await
    }

    pub(crate) fn all<'a>(
        &'a self,
        wanted: &'a [Wanted],
        alike: &'a Alike,
        hides: bool,
        sink: &'a mut dyn Sink,
    ) -> BoxFuture<'a, Result<(), ImageError>> {
        Box::pin(async move {
            let (source, target) = (self.source.manifest(), self.target.manifest());
            source.check_target(target)?;
            for gone in target.keyspaces.iter().filter(|it| source.keyspace(&it.name).is_none()) {
                sink.push(Step::DeleteKeyspace(gone.name.clone())).await?;
            }
            // All at first, so that none looks empty while it waits for its turn.
            for keyspace in wanted {
                self.begin_keyspace(keyspace, sink).await?;
            }
            for keyspace in wanted {
                self.fill_keyspace(keyspace, sink).await?;
            }
            let Alike::Buckets { same, since } = alike else { return Ok(()) };
            let place = |name: &String| match hides && target.bucket(name).is_none() {
                true => format!("{HIDDEN}{name}"),
                false => name.clone(),
            };
            let places: Vec<_> = source.buckets.iter().map(|it| (it, place(&it.name))).collect();
            let taken: BTreeSet<_> = places.iter().map(|(_, place)| place).collect();
            let gone: Vec<&BucketImage> =
                target.buckets.iter().filter(|it| !taken.contains(&it.name)).collect();
            for bucket in gone {
                if !self.has_last_copy(&bucket.name).await? {
                    self.drop_bucket(&bucket.name, sink).await?;
                }
            }
            self.numbers(sink).await?;
            for (bucket, place) in &places {
                let is_settled = self.damage.unsettled(&bucket.name).next().is_none()
                    && target.bucket(place).is_some_and(|there| there.files == bucket.files);
                if !same.contains(place) || !is_settled {
                    self.bucket(bucket, "", place, since.get(place), sink).await?;
                }
            }
            for (bucket, place) in places {
                if place != bucket.name {
                    sink.push(Step::Files(vec![LoadStep::Reveal(place, bucket.name.clone())]))
                        .await?;
                }
            }
            Ok(())
        })
    }

    /// The steps for users, access keys, jobs and services. The records `own` stay as they are. Users keep the
    /// revocations of both sides.
    ///
    /// # Errors
    /// When an image cannot be read, or the sink fails.
    pub fn records<'a>(
        &'a self,
        own: &'a BTreeSet<String>,
        load: RecordLoad,
        sink: &'a mut dyn Sink,
    ) -> BoxFuture<'a, Result<(), ImageError>> {
        Box::pin(async move {
            let (mut wanted, mut has) =
                (records::read(self.source).await?, records::read(self.target).await?);
            let is_exact = load == RecordLoad::Standby;
            if load == RecordLoad::RestoreOfOwnPast {
                wanted.retain(|key, _| !is_among(key, &ACCESS));
                has.retain(|key, _| !is_among(key, &ACCESS));
            }
            let revoked_by_source = revocations::list_in(&wanted);
            revocations::uphold(&mut wanted, &has);
            admins::adopt_access_keys(&mut wanted, &has, own);
            let is_own = |key: &[u8]| str::from_utf8(key).is_ok_and(|key| own.contains(key));
            // A restore would otherwise end the login of the administrator who runs it.
            let is_merged = |key: &[u8]| {
                key.starts_with(schema::USERS.prefix.as_bytes()) && (is_exact || !is_own(key))
            };
            wanted.retain(|key, value| match has.get(key) {
                Some(present) if is_merged(key) => {
                    *value = revocations::merged(value, present, is_own(key));
                    true
                }
                _ => !is_own(key),
            });
            has.retain(|key, _| wanted.contains_key(key) || !is_own(key));
            let mut changes = Vec::new();
            for (key, value) in wanted {
                if has.remove(&key).as_ref() != Some(&value) {
                    changes.push(vec![Operation::Put(PutRequest::new(held(&key), value))]);
                }
            }
            for (key, value) in &has {
                let stays = !is_exact
                    && is_among(key, &LOGINS)
                    && !revocations::has_revoked_secret(&revoked_by_source, key, value);
                if !stays {
                    changes.push(vec![Operation::DeleteRange(DeleteRangeRequest::key(held(key)))]);
                }
            }
            for step in Step::of_records(changes) {
                sink.push(step).await?;
            }
            Ok(())
        })
    }
}
