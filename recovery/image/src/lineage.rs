//! Whether an image continues the logs that an earlier one was taken from.
//!
//! A group whose replicas were all rolled back knows nothing of that, and its counters soon pass their former values.
//! So a copy keeps a watermark of each group's log, and the next image is compared with those.

use std::collections::BTreeMap;

use onefold_replica::{History, Watermark};
use onefold_types::GroupId;
use serde::{Deserialize, Serialize};

/// How far the log of each group was committed when an image was taken.
pub type Watermarks = BTreeMap<GroupId, Watermark>;

/// An image compared with the watermarks of an earlier one. It leaves out the groups that a node of release 0.4.0 or
/// earlier leads. Nodes send it to each other, so it is a format.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Lineage {
    /// The image's own watermarks.
    pub watermarks: Watermarks,
    /// The groups that lack entries which the earlier image had, each in words.
    pub rolled_back: BTreeMap<GroupId, String>,
}

impl Lineage {
    /// Enters a group, whose history has to reach at least as far as the image does.
    pub fn add(&mut self, group: GroupId, name: String, history: &History, earlier: &Watermarks) {
        let Some(watermark) = history.watermark() else { return };
        self.watermarks.insert(group, watermark);
        if earlier.get(&group).is_some_and(|watermark| history.has_lost(*watermark)) {
            self.rolled_back.insert(group, name);
        }
    }

    /// The rollback in words, if there was one.
    pub fn loss(&self) -> Option<String> {
        let name = self.rolled_back.values().next()?;
        Some(match self.rolled_back.len() - 1 {
            0 => format!("{name} was set back to an earlier state"),
            more => format!("{name} and {more} more were set back to an earlier state"),
        })
    }
}
