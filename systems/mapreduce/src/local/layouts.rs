//! Finds the tables with a log and the unfinished results above files of this machine.

use std::collections::BTreeSet;
use std::path::Path;

use crate::input::layout::{Layout, Layouts, SIGN_FOLDERS, folders_above};

/// Names that are looked at in a folder that may hold signs.
const SIGN_NAMES: usize = 1000;

/// Looks at each folder once.
#[derive(Default)]
pub(super) struct LayoutFinder {
    seen: BTreeSet<String>,
    found: Layouts,
}

impl LayoutFinder {
    /// What is known, with all folders above an absolute path.
    pub(super) fn above(&mut self, path: &str) -> &Layouts {
        for folder in folders_above(path) {
            if self.seen.insert(folder.to_owned()) {
                self.look_at(folder);
            }
        }
        &self.found
    }

    fn look_at(&mut self, folder: &str) {
        for signs in SIGN_FOLDERS {
            let Ok(entries) = Path::new(folder).join(signs).read_dir() else { continue };
            for entry in entries.flatten().take(SIGN_NAMES) {
                let slash = if entry.path().is_dir() { "/" } else { "" };
                let name = format!("{}{slash}", entry.file_name().display());
                match Layout::of_sign(signs, &name) {
                    Some(Layout::Unfinished) if Path::new(folder).join("_SUCCESS").exists() => {}
                    Some(layout) => self.found.add(folder.to_owned(), layout),
                    None => {}
                }
            }
        }
    }
}
