//! Glob patterns in input paths, as shells and Hadoop know them, and the hidden files that they skip.

use globset::{GlobBuilder, GlobMatcher};

/// Characters that make a pattern of a path.
pub(crate) const WILDCARDS: [char; 4] = ['*', '?', '[', '{'];

/// Whether a name is left out of folders: bookkeeping of Hadoop, of editors and of the Mac.
pub(crate) fn is_hidden(name: &str) -> bool {
    name.starts_with(['.', '_'])
}

/// Whether a path below a folder leads through a name that begins with `.` or `_`: jobs over that folder
/// leave it out.
pub fn leads_through_hidden(path: &str) -> bool {
    path.split('/').any(is_hidden)
}

/// Whether an input path, which may be a pattern, means a file.
pub(crate) fn leads_to(input: &str, file: &str) -> bool {
    std::path::Path::new(file).starts_with(input)
        || Pattern::parse(input).is_some_and(|pattern| pattern.covers(file))
}

/// One name of a pattern.
#[derive(Clone, Debug)]
pub(crate) enum Part {
    /// `**`: any number of folders.
    Folders,
    /// A name with wildcards or without.
    Name {
        /// As it was written.
        text: String,
        /// What matches it.
        matcher: GlobMatcher,
    },
}

impl Part {
    /// Whether a name matches. A hidden one has to be meant.
    pub(crate) fn matches(&self, name: &str) -> bool {
        let is_meant = matches!(self, Self::Name { text, .. } if text.get(..1) == name.get(..1));
        (is_meant || !is_hidden(name)) && self.covers(name)
    }

    /// Whether a name matches, or would if it were not hidden.
    pub(crate) fn covers(&self, name: &str) -> bool {
        match self {
            Self::Folders => true,
            Self::Name { matcher, .. } => matcher.is_match(name),
        }
    }
}

/// A path with wildcards in any of its names. It means what matches, and all that is below.
#[derive(Clone, Debug)]
pub(crate) struct Pattern {
    /// What it begins with before the first name with a wildcard; empty, or ends in `/`.
    pub(crate) start: String,
    /// The names behind that.
    pub(crate) parts: Vec<Part>,
}

impl Pattern {
    /// The pattern that a path is; `None` when it has no wildcards, or none that go together.
    pub(crate) fn parse(path: &str) -> Option<Self> {
        let first = path.find(WILDCARDS)?;
        let start = path[..first].rfind('/').map_or(0, |slash| slash + 1);
        let parts = path[start..].split('/').filter(|name| !name.is_empty());
        let parts = parts.map(|name| {
            if name == "**" {
                return Some(Part::Folders);
            }
            let matcher = GlobBuilder::new(name).backslash_escape(true).build().ok()?;
            Some(Part::Name { text: name.to_owned(), matcher: matcher.compile_matcher() })
        });
        Some(Self { start: path[..start].to_owned(), parts: parts.collect::<Option<_>>()? })
    }

    /// What every path that is meant begins with, of the path that the pattern was.
    pub(crate) fn literal_start<'a>(&self, path: &'a str) -> &'a str {
        &path[..path.find(WILDCARDS).unwrap_or(path.len())]
    }

    /// Whether it means a file.
    pub(crate) fn selects(&self, path: &str) -> bool {
        self.matches(path, Part::matches)
    }

    /// Whether it means a file, or would if no name were hidden.
    pub(crate) fn covers(&self, path: &str) -> bool {
        self.matches(path, Part::covers)
    }

    /// The ways in which it goes on behind a path, if that leads to a folder. `**` ends at a link, as in a shell.
    pub(crate) fn rests_behind(&self, path: &str) -> Vec<Vec<Part>> {
        let Some(below) = path.strip_prefix(&self.start) else { return Vec::new() };
        let names: Vec<&str> = below.split('/').collect();
        let cuts = (1..self.parts.len()).map(|cut| self.parts.split_at(cut));
        let reached = cuts.filter(|(passed, _)| matches_exactly(passed, &names));
        reached.map(|(_, rest)| rest.to_vec()).collect()
    }

    fn matches(&self, path: &str, fits: Fits) -> bool {
        let Some(rest) = path.strip_prefix(&self.start) else { return false };
        let names: Vec<&str> = rest.split('/').collect();
        matches(&self.parts, &names, fits)
    }
}

/// Whether a name is taken for a part of a pattern.
type Fits = fn(&Part, &str) -> bool;

fn matches(parts: &[Part], names: &[&str], fits: Fits) -> bool {
    match (parts, names) {
        ([], rest) => rest.iter().all(|name| fits(&Part::Folders, name)),
        (_, []) => false,
        ([part @ Part::Folders, rest @ ..], [name, below @ ..]) => {
            matches(rest, names, fits) || (fits(part, name) && matches(parts, below, fits))
        }
        ([part, rest @ ..], [name, below @ ..]) => fits(part, name) && matches(rest, below, fits),
    }
}

fn matches_exactly(parts: &[Part], names: &[&str]) -> bool {
    let ([part, rest @ ..], [name, below @ ..]) = (parts, names) else {
        return parts.is_empty() && names.is_empty();
    };
    let is_any = matches!(part, Part::Folders);
    if is_any && matches_exactly(rest, names) {
        return true;
    }
    part.matches(name)
        && (matches_exactly(rest, below) || (is_any && matches_exactly(parts, below)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pattern_means_what_matches_and_all_below() {
        let selects =
            |pattern, path| Pattern::parse(pattern).is_some_and(|parsed| parsed.selects(path));
        for (pattern, path) in [
            ("in/a*", "in/a"),
            ("in/a*", "in/ab/c/d"),
            ("logs/2024-*/app.log", "logs/2024-01/app.log"),
            ("logs/{mon,tue}/?.gz", "logs/tue/1.gz"),
            ("logs/[0-9]", "logs/7/x"),
            ("logs/**/*.csv", "logs/a.csv"),
            ("logs/**/*.csv", "logs/a/b/c.csv"),
            ("out/_*", "out/_SUCCESS"),
        ] {
            assert!(selects(pattern, path), "{pattern} means {path}");
        }
        for (pattern, path) in [
            ("in/a*", "in/b"),
            ("logs/2024-*/app.log", "logs/2024-01/deep/app.log"),
            ("in/*", "in/_SUCCESS"),
            ("in/*", "in/.x.crc"),
            ("in/*", "in/a/_logs/x"),
            ("plain", "plain"),
        ] {
            assert!(!selects(pattern, path), "{pattern} does not mean {path}");
        }
    }
}
