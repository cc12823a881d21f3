//! Which delete markers of a key keep their source's id, and with which version.

use std::collections::BTreeMap;

use onefold_files::import::MarkerIds;
use onefold_s3_client::Listed;

use crate::reconcile::{source_identity, version_id};

/// With these two, the ids take less than a fifth of a version's metadata.
const MARKER_IDS_MAX: usize = 32;
const ID_BYTES_MAX: usize = 80;

/// The ids of a key's delete markers, as the versions below them list them.
#[derive(Default)]
pub(crate) struct KeptMarkers {
    /// By the version's place in the key's history.
    above: BTreeMap<usize, MarkerIds>,
    /// Whether the id of some marker is not kept.
    pub(crate) is_incomplete: bool,
}

impl KeptMarkers {
    /// `history` begins with the oldest version.
    pub(crate) fn of(history: &[Listed]) -> Self {
        let mut markers_at: BTreeMap<_, usize> = BTreeMap::new();
        for marker in history.iter().filter(|listed| listed.etag.is_none()) {
            *markers_at.entry(marker.modified_ms).or_default() += 1;
        }
        let mut ids = Self::default();
        let mut above = MarkerIds::default();
        for (place, listed) in history.iter().enumerate().rev() {
            if listed.etag.is_some() {
                if above.count() > 0 {
                    ids.above.insert(place, std::mem::take(&mut above));
                }
                continue;
            }
            let identity = source_identity(listed);
            if identity.is_null {
                continue;
            }
            let id = version_id(listed);
            let fits =
                above.count() < MARKER_IDS_MAX && id.len() <= ID_BYTES_MAX && !id.contains(' ');
            // Only its time tells a marker from the others.
            if fits && markers_at[&listed.modified_ms] == 1 {
                above.push(identity.modified, id);
            } else {
                ids.is_incomplete = true;
            }
        }
        ids.is_incomplete |= above.count() > 0;
        ids
    }

    /// The markers that hide the version at this place in the history.
    pub(crate) fn above(&self, place: usize) -> Option<&MarkerIds> {
        self.above.get(&place)
    }
}
