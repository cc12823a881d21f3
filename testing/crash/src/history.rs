//! Building the states of all crash points, and having a test judge each.

use std::collections::BTreeSet;
use std::fmt;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;

use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

use crate::scratch_folder;
use crate::state::{Data, Disk, Tree};

/// States with random names and torn files that are tried at each point.
const TORN_STATES: usize = 6;

/// A moment at which the power may fail.
pub(crate) struct Point {
    pub(crate) event: String,
    pub(crate) acknowledged: usize,
    pub(crate) disk: Disk,
}

/// The crash points of a recording.
pub struct History {
    points: Vec<Point>,
}

/// One state that a power loss could leave.
#[derive(Clone, Copy, Debug)]
pub struct Crash<'a> {
    /// Stands for the recorded folder. The check may change it.
    pub root: &'a Path,
    /// How many steps were acknowledged before the power failed.
    pub acknowledged: usize,
}

/// A state that the check did not accept: when the power failed, what it left, and the check's words.
pub struct Violation(String);

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

// Readable behind `unwrap`.
impl fmt::Debug for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl History {
    pub(crate) fn new(points: Vec<Point>) -> Self {
        Self { points }
    }

    /// Forgets the points before so many acknowledgements.
    #[must_use]
    pub fn since(mut self, acknowledged: usize) -> Self {
        self.points.retain(|point| point.acknowledged >= acknowledged);
        self
    }

    /// Calls `check` with each distinct state, and returns how many there were. The same history gives
    /// the same states.
    ///
    /// # Errors
    /// The first state that `check` refuses.
    ///
    /// # Panics
    /// When a state cannot be written to a temporary folder.
    pub fn check(
        &self,
        mut check: impl FnMut(Crash<'_>) -> Result<(), Box<dyn std::error::Error>>,
    ) -> Result<usize, Violation> {
        let (mut seen, mut random) = (BTreeSet::new(), SmallRng::seed_from_u64(0));
        for Point { event, acknowledged, disk } in &self.points {
            for (kept, data) in choices(disk.pending_names(), &mut random) {
                let tree = disk.crash(&kept, data, &mut random);
                let digests = tree.iter().map(|(path, content)| {
                    (path.clone(), content.as_ref().map(|content| content.digest))
                });
                if !seen.insert((*acknowledged, digests.collect::<Vec<_>>())) {
                    continue;
                }
                let folder = scratch_folder();
                write_tree(&tree, folder.path()).expect("the temporary folder is writable");
                check(Crash { root: folder.path(), acknowledged: *acknowledged }).map_err(|error| {
                    let paths: Vec<_> = tree.keys().collect();
                    Violation(format!(
                        "power loss {event} (unsynced data: {data:?}, unsynced names kept: {kept:?}) \
                         left {paths:?}: {error}"
                    ))
                })?;
            }
        }
        Ok(seen.len())
    }
}

/// Which pending names are kept, and what becomes of data. A missing barrier between two changes shows
/// when one change alone is kept or dropped, so all of those are tried; the rest is sampled.
fn choices(names: usize, random: &mut SmallRng) -> Vec<(Vec<bool>, Data)> {
    let mut choices = Vec::new();
    for others in [false, true] {
        choices.extend([Data::Dropped, Data::Kept].map(|data| (vec![others; names], data)));
        for single in 0..names {
            let kept = (0..names).map(|name| others != (name == single)).collect();
            choices.push((kept, Data::Kept));
        }
    }
    for _ in 0..TORN_STATES {
        choices.push(((0..names).map(|_| random.random()).collect(), Data::Torn));
    }
    choices
}

fn write_tree(tree: &Tree, root: &Path) -> io::Result<()> {
    for (path, content) in tree {
        let Some(content) = content else {
            fs::create_dir(root.join(path))?;
            continue;
        };
        let mut file = File::create_new(root.join(path))?;
        file.write_all(&content.bytes)?;
        file.set_len(content.length as u64)?;
    }
    Ok(())
}
