//! Which files of the machine a job reads, and in which splits.

use std::collections::{BTreeSet, VecDeque};
use std::path::{Path, PathBuf};
use std::{fs, io};

use super::files::size_and_etag;
use super::layouts::LayoutFinder;
use crate::api::{FileRange, JobDefinition, MapReduceError, Note, Warnings, is_bookkeeping};
use crate::input::pattern::{Part, Pattern, is_hidden};
use crate::input::{MapInput, SplitPlanner, is_read_whole};

/// The splits of all inputs of a job that writes to the folder `output`, for so many threads; and what
/// its user is to know about them.
pub(super) fn splits(
    spec: &JobDefinition,
    output: &Path,
    threads: usize,
) -> Result<(Vec<MapInput>, Warnings), MapReduceError> {
    let mut planner = SplitPlanner::new(spec.split_bytes, threads);
    let mut notes = Warnings::default();
    let (mut reached, mut left_out) = (BTreeSet::new(), BTreeSet::new());
    let mut layouts = LayoutFinder::default();
    for input in &spec.input {
        let walk = Walk::through(input, output)?;
        for (path, real) in &walk.files {
            if !spec.settings.all_files && path != Path::new(input) {
                let real = real.to_string_lossy();
                layouts.above(&real).check_input(&real)?;
            }
            add_file(&mut planner, path, spec)?;
            if reached.contains(real) {
                Note::Repeated.add(&mut notes, &path.to_string_lossy());
            }
        }
        reached.extend(walk.seen);
        left_out.extend(walk.left_out);
    }
    for (note, path) in left_out {
        // Another path may have named it.
        if real(&path).is_none_or(|real| note != Note::Hidden || !reached.contains(&real)) {
            note.add(&mut notes, &path.to_string_lossy());
        }
    }
    Ok((planner.finish_for(spec)?, notes))
}

fn add_file(
    planner: &mut SplitPlanner,
    path: &Path,
    spec: &JobDefinition,
) -> Result<(), MapReduceError> {
    let Some(name) = path.to_str() else {
        return Err(MapReduceError::invalid(format!("the name {path:?} is not UTF-8")));
    };
    let (size, etag) = size_and_etag(path).map_err(|error| unreadable(path, &error))?;
    let is_whole = is_read_whole(spec, name);
    let split_bytes = if is_whole { u64::MAX } else { spec.split_bytes };
    let mut offset = 0;
    while offset < size {
        let length = split_bytes.min(size - offset);
        let range = FileRange { file: name.to_owned(), etag: etag.clone(), offset, length };
        planner.add(range, &[]);
        offset += length;
        planner.check()?;
    }
    Ok(())
}

fn real(path: &Path) -> Option<PathBuf> {
    path.canonicalize().ok()
}

/// What one input path leads to.
struct Walk<'a> {
    output: &'a Path,
    /// Everything that was taken, by its path without links: nothing is read twice, and no circle of
    /// links has no end.
    seen: BTreeSet<PathBuf>,
    links: VecDeque<PathBuf>,
    /// Each file as it was reached, and without links; in the end sorted.
    files: Vec<(PathBuf, PathBuf)>,
    left_out: Vec<(Note, PathBuf)>,
}

impl<'a> Walk<'a> {
    fn through(input: &str, output: &'a Path) -> Result<Self, MapReduceError> {
        let path = Path::new(input);
        let refused =
            |what: &str| Err(MapReduceError::invalid(format!("its input {input} {what}")));
        let pattern = if path.exists() { None } else { Pattern::parse(input) };
        let start = pattern.as_ref().map_or(path, |pattern| Path::new(&pattern.start));
        if real(listable(start)).is_some_and(|real| real.starts_with(output)) {
            return refused("lies in its output; write somewhere else");
        }
        let (seen, links, files, left_out) = Default::default();
        let mut walk = Self { output, seen, links, files, left_out };
        match &pattern {
            Some(pattern) => walk.expand(start, &pattern.parts)?,
            None if path.exists() => walk.follow(path)?,
            None => {}
        }
        // What is also reachable without a link is known by now.
        while let Some(link) = walk.links.pop_front() {
            walk.follow(&link)?;
        }
        walk.files.sort();
        match walk.left_out.first() {
            _ if !walk.files.is_empty() => Ok(walk),
            None if !walk.seen.is_empty() => Ok(walk),
            None => Err(MapReduceError::NoInput { path: input.to_owned() }),
            Some((Note::Hidden, _)) => refused(
                "has no files, but for names that begin with . or _; name those that you want",
            ),
            Some((Note::OwnOutput, _)) => {
                refused("has nothing but what lies in its output; write somewhere else")
            }
            Some((_, other)) if other == path => {
                refused("is a pipe or a device; write it into a file first")
            }
            Some((_, other)) => refused(&format!(
                "has no files; {} is a broken link, a pipe or a device",
                other.display()
            )),
        }
    }

    /// Takes what matches the rest of a pattern.
    fn expand(&mut self, folder: &Path, parts: &[Part]) -> Result<(), MapReduceError> {
        let [part, rest @ ..] = parts else { return self.follow(folder) };
        let is_any = matches!(part, Part::Folders);
        if is_any {
            self.expand(folder, rest)?;
        }
        if !listable(folder).is_dir() {
            return Ok(());
        }
        for entry in sorted_entries(listable(folder))? {
            let Some(name) = entry.file_name() else { continue };
            let (path, name) = (folder.join(name), name.to_string_lossy());
            if part.matches(&name) {
                self.expand(&path, if is_any && !entry.is_symlink() { parts } else { rest })?;
            } else if part.covers(&name) && (rest.is_empty() || path.is_dir()) {
                self.leave_hidden(path, &name);
            }
        }
        Ok(())
    }

    /// Takes what a path leads to that may have links in it.
    fn follow(&mut self, path: &Path) -> Result<(), MapReduceError> {
        match real(path) {
            Some(real) => self.take(path, &real),
            None => {
                self.left_out.push((Note::NoFile, path.to_owned()));
                Ok(())
            }
        }
    }

    fn take(&mut self, path: &Path, real: &Path) -> Result<(), MapReduceError> {
        if real.starts_with(self.output) {
            self.left_out.push((Note::OwnOutput, self.output.to_owned()));
            return Ok(());
        }
        if !self.seen.insert(real.to_owned()) {
            return Ok(());
        }
        let metadata = fs::metadata(path).map_err(|error| unreadable(path, &error))?;
        if metadata.is_file() {
            self.files.push((path.to_owned(), real.to_owned()));
        } else if metadata.is_dir() {
            for entry in sorted_entries(path)? {
                let Some(name) = entry.file_name() else { continue };
                if is_hidden(&name.to_string_lossy()) {
                    self.leave_hidden(entry.clone(), &name.to_string_lossy());
                } else if entry.is_symlink() {
                    self.links.push_back(entry);
                } else {
                    self.take(&entry, &real.join(name))?;
                }
            }
        } else {
            self.left_out.push((Note::NoFile, path.to_owned()));
        }
        Ok(())
    }

    fn leave_hidden(&mut self, path: PathBuf, name: &str) {
        if !fs::metadata(&path).is_ok_and(|it| it.is_file() && is_bookkeeping(name, it.len())) {
            self.left_out.push((Note::Hidden, path));
        }
    }
}

/// The folder that a pattern starts in, which is empty if the pattern begins with a wildcard.
fn listable(folder: &Path) -> &Path {
    if folder.as_os_str().is_empty() { Path::new(".") } else { folder }
}

fn sorted_entries(folder: &Path) -> Result<Vec<PathBuf>, MapReduceError> {
    let entries = fs::read_dir(folder).map_err(|error| unreadable(folder, &error))?;
    let paths: io::Result<Vec<PathBuf>> =
        entries.map(|entry| entry.map(|entry| entry.path())).collect();
    let mut paths = paths.map_err(|error| unreadable(folder, &error))?;
    paths.sort();
    Ok(paths)
}

fn unreadable(path: &Path, error: &io::Error) -> MapReduceError {
    MapReduceError::invalid(format!("the input {} cannot be read: {error}", path.display()))
}
