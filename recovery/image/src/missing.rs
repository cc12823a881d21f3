//! The list of what a backup, a restore or a standby had to leave out.

use std::fmt;

use onefold_files::image::StoredVersion;
use onefold_types::tagged::Record;
use serde::{Deserialize, Serialize};

/// The most items that a list names. Further ones are only counted.
pub(crate) const ITEMS_MAX: usize = 100_000;

/// The most items in a list that is stored.
const STORED_ITEMS_MAX: usize = 200;

/// The items that a sentence names.
const EXAMPLES_MAX: usize = 3;

/// What could not be read, and is therefore not in a copy.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Missing {
    /// How many items there are, named or not.
    pub count: u64,
    /// The first of them.
    pub items: Vec<MissingItem>,
}

impl Record for Missing {
    const NAME: &'static str = "the list of what is missing";
}

/// A version of a file, or another part of an image.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MissingItem {
    /// A file's path as `onefold fs unavailable` prints it, or the part in words.
    pub name: String,
    /// Why it could not be read.
    pub reason: String,
}

impl Missing {
    /// Whether nothing is missing.
    pub fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// How many items are counted and not named.
    pub fn unnamed(&self) -> u64 {
        self.count.saturating_sub(self.items.len() as u64)
    }

    /// Adds an item.
    pub fn add(&mut self, name: String, reason: String) {
        self.count += 1;
        if self.items.len() < ITEMS_MAX {
            self.items.push(MissingItem { name, reason });
        }
    }

    /// Adds a version of a file.
    pub fn add_file(&mut self, bucket: &str, file: &StoredVersion, reason: String) {
        let mut name = format!("/{bucket}/{}", file.slot.key);
        if file.slot.sequence.is_some() {
            name += &format!(" (version {})", file.version);
        }
        self.add(name, reason);
    }

    /// Adds all items of another list.
    pub fn append(&mut self, other: Self) {
        self.count += other.unnamed();
        for item in other.items {
            self.add(item.name, item.reason);
        }
    }

    /// Keeps the items with a wanted name, and those without a name.
    pub(crate) fn retain(&mut self, is_wanted: impl Fn(&str) -> bool) {
        let unnamed = self.unnamed();
        self.items.retain(|item| is_wanted(&item.name));
        self.count = unnamed + self.items.len() as u64;
    }

    /// A copy that is short enough for a record.
    #[must_use]
    pub fn abridged(&self) -> Self {
        let items = self.items.iter().take(STORED_ITEMS_MAX).cloned().collect();
        Self { count: self.count, items }
    }
}

/// Names the first few items, for use in a sentence.
impl fmt::Display for Missing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let examples = self.items.iter().take(EXAMPLES_MAX);
        let names: Vec<_> = examples.map(|item| item.name.replace(char::is_control, " ")).collect();
        f.write_str(&names.join(", "))?;
        match self.count.saturating_sub(names.len() as u64) {
            0 => Ok(()),
            more => write!(f, " and {more} more"),
        }
    }
}
