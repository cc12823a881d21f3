//! Names that are a file on one side and a folder on the other. The source's items wait until the target's are removed.

use std::collections::BTreeSet;

use super::aside::Aside;
use super::listing::{Item, Pair};

/// Most obstacles that one sync removes. Copies fail at further ones, which the next sync removes.
const OBSTACLES_MAX: usize = 100_000;

/// Passes the pairs of a listing on, without those that cannot be copied yet.
pub(super) struct Obstacles<'a> {
    /// The files that only one side has, and that a folder of the same name may still follow. Each of their names
    /// begins with the one before, so they are few.
    held: Vec<Pair>,
    /// The files and folders of the target that are in the way, without a slash at the end.
    found: BTreeSet<String>,
    /// Where their files go, if the target is local.
    pub(super) aside: Option<&'a Aside>,
}

impl<'a> Obstacles<'a> {
    pub(super) const fn new(aside: Option<&'a Aside>) -> Self {
        Self { held: Vec::new(), found: BTreeSet::new(), aside }
    }

    /// Takes the pairs in ascending order, and answers those that are known to be free by now.
    pub(super) fn add(&mut self, pair: Pair) -> Vec<Pair> {
        let mut free = Vec::new();
        while let Some(passed) = self.held.pop_if(|file| !pair.name.starts_with(&file.name)) {
            free.push(passed);
        }
        // A file and a name below it clash if the source has only one of the two.
        let clashes = |file: &Pair| {
            pair.name[file.name.len()..].starts_with('/')
                && file.source.is_some() != pair.source.is_some()
        };
        let is_lone_file = matches!(
            (&pair.source, &pair.target),
            (Some(Item::File(_)), None) | (None, Some(Item::File(_)))
        );
        if let Some(place) = self.held.iter().position(clashes) {
            if self.found.len() < OBSTACLES_MAX {
                self.found.insert(self.held[place].name.clone());
            }
            if pair.source.is_none() {
                self.held.remove(place);
            }
        } else if is_lone_file {
            self.held.push(pair);
        } else {
            free.push(pair);
        }
        free
    }

    /// Whether all pairs were passed on.
    pub(super) fn is_empty(&self) -> bool {
        self.found.is_empty()
    }

    /// Whether a name of the target is that of an obstacle, or lies in one.
    pub(super) fn contains(&self, name: &str) -> bool {
        let folders = name.match_indices('/').map(|(slash, _)| &name[..slash]);
        folders.chain([name]).any(|start| self.found.contains(start))
    }

    /// Answers the pairs that are still held, after the last one.
    pub(super) fn finish(&mut self) -> Vec<Pair> {
        std::mem::take(&mut self.held)
    }
}

#[cfg(test)]
mod tests {
    use super::super::listing::File;
    use super::*;

    /// The names of the source that can be copied, and whether others wait.
    fn free(source: &[&str], target: &[&str]) -> (Vec<String>, bool) {
        let mut names = [source, target].concat();
        names.sort_unstable();
        names.dedup();
        let mut obstacles = Obstacles::new(None);
        let mut free = Vec::new();
        for name in names {
            let item = |side: &[&str]| {
                side.contains(&name)
                    .then(|| Item::File(File::Local { path: name.into(), bytes: 0 }))
            };
            let name = name.to_owned();
            let pair =
                Pair { name, source: item(source), target: item(target), is_target_empty: false };
            free.extend(obstacles.add(pair));
        }
        free.extend(obstacles.finish());
        free.retain(|pair| pair.source.is_some());
        let mut names = Vec::from_iter(free.into_iter().map(|pair| pair.name));
        names.sort_unstable();
        assert!(!obstacles.contains("a.txt") && !obstacles.contains("ac"));
        (names, obstacles.contains("a/x"))
    }

    #[test]
    fn only_what_has_the_other_kind_in_its_place_waits() {
        for (source, target, expected, has_blocked) in [
            (&["a", "a.txt", "b"][..], &["a/x", "a/y"][..], &["a.txt", "b"][..], true),
            (&["a.txt", "a/x", "ab"], &["a"], &["a.txt", "ab"], true),
            (&["a", "a/x"], &[], &["a", "a/x"], false),
            (&["a", "ab/x"], &["ab/x", "ac"], &["a", "ab/x"], false),
        ] {
            let (names, waits) = free(source, target);
            assert_eq!(names, expected, "{source:?} {target:?}");
            assert_eq!(waits, has_blocked, "{source:?} {target:?}");
        }
    }
}
