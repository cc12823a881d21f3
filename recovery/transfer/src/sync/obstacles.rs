//! Names that are a file on one side and a folder on the other. The source's items wait until the target's are removed.

use super::listing::{Item, Pair};

/// A file that only one side has. Other names can come between it and those of a folder of its name.
enum Lone {
    InSource(Pair),
    InTarget(String),
}

impl Lone {
    fn name(&self) -> &str {
        match self {
            Self::InSource(pair) => &pair.name,
            Self::InTarget(name) => name,
        }
    }

    fn is_above(&self, name: &str) -> bool {
        name.strip_prefix(self.name()).is_some_and(|rest| rest.starts_with('/'))
    }
}

/// Passes the pairs of a listing on, without those that cannot be copied yet.
#[derive(Default)]
pub(super) struct Obstacles {
    /// Each of their names begins with the one before, so they are few.
    open: Vec<Lone>,
    /// Whether any pair was left out.
    pub(super) has_blocked: bool,
}

impl Obstacles {
    /// Takes the pairs in ascending order, and answers those that are known to be free by now.
    pub(super) fn add(&mut self, pair: Pair) -> Vec<Pair> {
        let mut free = Vec::new();
        while let Some(passed) = self.open.pop_if(|lone| !pair.name.starts_with(lone.name())) {
            if let Lone::InSource(held) = passed {
                free.push(held);
            }
        }
        let above = self.open.iter().position(|lone| lone.is_above(&pair.name));
        match (above.map(|at| (at, &self.open[at])), &pair.source, &pair.target) {
            (Some((_, Lone::InTarget(_))), Some(_), _) => self.has_blocked = true,
            (Some((at, Lone::InSource(_))), None, _) => {
                self.open.remove(at);
                self.has_blocked = true;
            }
            (_, Some(Item::File(_)), None) => self.open.push(Lone::InSource(pair)),
            (_, None, Some(Item::File(_))) => self.open.push(Lone::InTarget(pair.name)),
            _ => free.push(pair),
        }
        free
    }

    /// Answers the pairs that are still held, after the last one.
    pub(super) fn finish(&mut self) -> impl Iterator<Item = Pair> {
        self.open.drain(..).filter_map(|lone| match lone {
            Lone::InSource(held) => Some(held),
            Lone::InTarget(_) => None,
        })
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
        let mut obstacles = Obstacles::default();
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
        let mut names = Vec::from_iter(free.into_iter().map(|pair| pair.name));
        names.sort_unstable();
        (names, obstacles.has_blocked)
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
