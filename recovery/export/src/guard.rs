//! The guard against deleting other data, or a last copy, in the target.
//!
//! What an export copies makes the surplus a smaller part of the target. So the guard looks before the first copy, and
//! records a stop in the target itself, where every later run finds it, from whichever machine.

use std::sync::atomic::Ordering;

use bytes::Bytes;
use futures::TryStreamExt;
use futures::future::BoxFuture;
use onefold_copy::{Census, Deletions};

use crate::listings::side_by_side;
use crate::object::Headers;
use crate::target::Body;
use crate::{Error, Exporter};

/// The name of the object that records a stop.
pub(crate) const MARKER: &str = ".onefold-export-stopped";
const MARKER_TEXT: &str = "`onefold fs export` has found objects here that its source lacks, and deletes none of \
                           them until it is run with --force-delete.\n";

/// Knows whether the source has lost writes. What it lacks then may not have been deleted.
pub trait LossWitness: Send + Sync {
    /// Whether the cluster reports a rollback that no operator has accepted.
    fn reports_rollback(&self) -> BoxFuture<'_, bool>;
}

/// Why the guard has kept so many objects, and what to do.
pub fn describe_stop(surplus: u64) -> String {
    format!(
        "{surplus} of the target's objects have no file here, and they are not removed: they are so many that they may be \
         other data, or the cluster was rolled back and they may be a last copy; check both names and `onefold doctor`, \
         and give --force-delete if they are to go"
    )
}

impl Exporter {
    /// Finds the stop of an earlier run, or else decides on one. Only the first call of a run does anything.
    pub(crate) async fn arm_guard(&self) -> Result<(), Error> {
        if self.run.options.deletions == Deletions::Keep
            || self.is_guard_armed.load(Ordering::Relaxed)
        {
            return Ok(());
        }
        if self.target.head(MARKER).await?.is_some() {
            self.has_marker.store(true, Ordering::Relaxed);
        } else if self.run.options.deletions == Deletions::UnlessMany {
            self.stop_if_surprising(self.count_both_sides().await?).await?;
        }
        self.is_guard_armed.store(true, Ordering::Relaxed);
        Ok(())
    }

    async fn count_both_sides(&self) -> Result<Census, Error> {
        let mut counts = Census::default();
        let mut pairs = side_by_side(self, "", &self.target.0.target().prefix);
        while let Some(pair) = pairs.try_next().await?
            && !pair.is_target_empty
        {
            counts.source += u64::from(pair.source.is_some());
            counts.target += u64::from(pair.target.is_some());
            // The comparison that follows reports a key that cannot be looked up.
            if pair.source.is_none() && !matches!(self.stat(&pair.name).await, Ok(Some(_))) {
                counts.surplus += 1;
            }
        }
        Ok(counts)
    }

    pub(crate) async fn stop_if_surprising(&self, counts: Census) -> Result<(), Error> {
        if self.run.options.deletions == Deletions::UnlessMany
            && counts.surplus > 0
            && !self.is_stopped()
            && (Deletions::UnlessMany.need_confirmation(counts)
                || self.witness.reports_rollback().await)
        {
            if !self.run.options.is_dry_run {
                let text = Body::new(Bytes::from_static(MARKER_TEXT.as_bytes()));
                self.target.put(MARKER, &Headers::new(), text).await?;
            }
            self.has_marker.store(true, Ordering::Relaxed);
        }
        Ok(())
    }

    /// Whether surplus objects wait for a person.
    pub(crate) fn is_stopped(&self) -> bool {
        self.run.options.deletions != Deletions::Always && self.has_marker.load(Ordering::Relaxed)
    }

    /// Ends a stop. The caller has seen that no surplus object is left.
    pub(crate) async fn lift_stop(&self) -> Result<(), Error> {
        if self.has_marker.load(Ordering::Relaxed) && !self.run.options.is_dry_run {
            self.target.delete(MARKER).await?;
            self.has_marker.store(false, Ordering::Relaxed);
        }
        Ok(())
    }
}
