//! Resolves a job's input paths to files.

use onefold_files::posix::is_symlink;
use onefold_files::{ErrorKind, FilePath, FileSystem, ListEntry, ListRequest};

use super::layouts::add_sign;
use super::output::OutputFolder;
use crate::api::{JobDefinition, MapReduceError, Note, Warnings, is_bookkeeping};
use crate::input::layout::Layouts;
use crate::input::pattern::{Part, Pattern, is_hidden, leads_through_hidden};

/// Names in one look at a folder.
const PAGE_FILES: usize = 1000;

/// Most symbolic links that one input path leads to. Each costs several reads of the namespace.
const INPUT_LINKS_MAX: usize = 10_000;

/// What an input path means.
#[derive(Clone, Debug)]
pub(super) struct Selection {
    pub(super) bucket: String,
    /// What the keys of all files start with.
    pub(super) prefix: String,
    kind: Kind,
}

#[derive(Clone, Debug)]
enum Kind {
    /// The file whose key is the prefix.
    File,
    /// All below the folder that the prefix is, but for what is hidden there.
    Folder,
    /// What matches.
    Pattern(Pattern),
}

/// A symbolic link that an input path leads to.
pub(super) struct Link {
    pub(super) key: String,
    /// What a pattern asks for behind it; nothing if the link itself is meant.
    pub(super) rest: Vec<Part>,
}

/// What listing a job's input shows beside its files.
#[derive(Default)]
pub(super) struct Findings {
    pub(super) notes: Warnings,
    pub(super) layouts: Layouts,
}

impl Selection {
    /// What matches the rest of a pattern in a folder.
    pub(super) fn matching(folder: &FilePath, parts: Vec<Part>) -> Self {
        let pattern = Pattern { start: folder.key().to_owned(), parts };
        Self { kind: Kind::Pattern(pattern), ..Self::exactly(folder) }
    }

    /// The ways in which it leads to a link or through it.
    fn links_at(&self, key: &str) -> Vec<Link> {
        let rests = match &self.kind {
            _ if self.selects(key) => vec![Vec::new()],
            Kind::Pattern(pattern) => pattern.rests_behind(key),
            Kind::File | Kind::Folder => Vec::new(),
        };
        rests.into_iter().map(|rest| Link { key: key.to_owned(), rest }).collect()
    }

    /// The file or the folder of exactly this name.
    pub(super) fn exactly(path: &FilePath) -> Self {
        let kind = if path.is_directory() { Kind::Folder } else { Kind::File };
        Self { bucket: path.bucket().to_owned(), prefix: path.key().to_owned(), kind }
    }

    /// Whether it is one file.
    pub(super) fn is_file(&self) -> bool {
        matches!(self.kind, Kind::File)
    }

    /// Whether a file of the bucket is meant.
    pub(super) fn selects(&self, key: &str) -> bool {
        match &self.kind {
            Kind::File => key == self.prefix,
            Kind::Folder => {
                key.strip_prefix(&self.prefix).is_some_and(|below| !leads_through_hidden(below))
            }
            Kind::Pattern(pattern) => pattern.selects(key),
        }
    }

    /// Of a file that is not meant: its key up to the hidden name that keeps it out, unless it would not
    /// be meant anyway or holds no data.
    fn hidden_part<'e>(&self, entry: &'e ListEntry) -> Option<&'e str> {
        let key = entry.key.as_str();
        let mut end = match &self.kind {
            Kind::Folder => self.prefix.len(),
            Kind::Pattern(pattern) if pattern.covers(key) => pattern.start.len(),
            Kind::Pattern(_) | Kind::File => return None,
        };
        let name = key[end..].split_inclusive('/').find(|name| {
            end += name.len();
            is_hidden(name)
        })?;
        (name.ends_with('/') || !is_bookkeeping(name, entry.info.size)).then(|| &key[..end])
    }

    fn listing(&self) -> ListRequest {
        ListRequest {
            bucket: self.bucket.clone(),
            prefix: self.prefix.clone(),
            // A file's own key is the first with that prefix.
            limit: if self.is_file() { 1 } else { PAGE_FILES },
            ..ListRequest::default()
        }
    }
}

/// Finds the file of that name; else, all below the folder of that name; else, if the path has
/// wildcards, all that matches and what is below. What lies in the job's own output is never meant.
///
/// # Errors
/// When there is no such file or folder, when all data in it is left out, or when the path leads into
/// the output.
pub(super) async fn find_files(
    files: &dyn FileSystem,
    input: &str,
    output: &OutputFolder,
) -> Result<Selection, MapReduceError> {
    let selection = select(files, input).await?;
    let refused = |what| Err(MapReduceError::invalid(format!("its input {input} {what}")));
    if output.holds(&selection.bucket, &format!("{}/", selection.prefix)) {
        return refused("lies in its output; write somewhere else");
    }
    let mut request = selection.listing();
    let is_folder = matches!(selection.kind, Kind::Folder);
    let mut exists = is_folder && selection.prefix.is_empty();
    let mut left_out = None;
    loop {
        let page = files.list(request.clone()).await?;
        for entry in &page.entries {
            let is_marker = entry.key.ends_with('/') && entry.info.size == 0;
            if output.holds(&selection.bucket, &entry.key) {
                left_out = Some("has nothing but what lies in its output; write somewhere else");
            } else if selection.selects(&entry.key) {
                if !is_marker {
                    return Ok(selection);
                }
                exists = true;
            } else if is_symlink(&entry.info.attributes)
                && !selection.links_at(&entry.key).is_empty()
            {
                return Ok(selection);
            } else if selection
                .hidden_part(entry)
                .is_some_and(|part| part.ends_with("/_temporary/"))
            {
                left_out = Some(
                    "is still being written, and has only names that begin with . or _; wait for its _SUCCESS",
                );
            } else if selection.hidden_part(entry).is_some() {
                left_out = Some("has only names that begin with . or _; name those that you want");
            }
            exists |= is_folder;
        }
        match (page.next, left_out) {
            (Some(next), _) => request.start_after = Some(next),
            (None, Some(what)) => return refused(what),
            (None, None) if exists => return Ok(selection),
            (None, None) => return Err(MapReduceError::NoInput { path: input.to_owned() }),
        }
    }
}

/// Notes what the input paths of a job lead to and it does not read, or reads more than once. Answers the
/// symbolic links in each selection.
///
/// # Errors
/// When one has too many links.
pub(super) async fn survey(
    files: &dyn FileSystem,
    selections: &[Selection],
    spec: &JobDefinition,
    output: &OutputFolder,
    findings: &mut Findings,
) -> Result<Vec<Vec<Link>>, MapReduceError> {
    let staged: Vec<FilePath> = spec.staged_folders().collect();
    let mut links = Vec::from_iter(selections.iter().map(|_| Vec::new()));
    for (at, selection) in selections.iter().enumerate() {
        let bucket = selection.bucket.as_str();
        let any_means = |selections: &[Selection], key: &str| {
            selections.iter().any(|other| other.bucket == bucket && other.selects(key))
        };
        let is_staged =
            |key: &str| staged.iter().any(|it| it.bucket() == bucket && key.starts_with(it.key()));
        let note_of = |entry: &ListEntry| {
            let key = entry.key.as_str();
            let path = |key: &str| format!("/{bucket}/{key}");
            if output.holds(bucket, key) {
                selection.selects(key).then(|| (Note::OwnOutput, spec.output.clone()))
            } else if selection.selects(key) {
                let is_repeated = entry.info.size > 0 && any_means(&selections[..at], key);
                is_repeated.then(|| (Note::Repeated, path(key)))
            } else {
                let hidden = selection.hidden_part(entry)?;
                (!is_staged(key) && !any_means(selections, key))
                    .then(|| (Note::Hidden, path(hidden)))
            }
        };
        let mut request = selection.listing();
        let mut last = None;
        loop {
            let page = files.list(request.clone()).await?;
            for entry in &page.entries {
                add_sign(bucket, &entry.key, &mut findings.layouts);
                if is_symlink(&entry.info.attributes) && !output.holds(bucket, &entry.key) {
                    links[at].extend(selection.links_at(&entry.key));
                }
            }
            check_link_count(links[at].len())?;
            for noted in page.entries.iter().filter_map(note_of) {
                // The files of a folder follow each other, and it is noted once.
                if last.as_ref() != Some(&noted) {
                    noted.0.add(&mut findings.notes, &noted.1);
                    last = Some(noted);
                }
            }
            match page.next {
                Some(next) if !selection.is_file() => request.start_after = Some(next),
                _ => break,
            }
        }
    }
    Ok(links)
}

pub(super) fn check_link_count(links: usize) -> Result<(), MapReduceError> {
    if links <= INPUT_LINKS_MAX {
        return Ok(());
    }
    Err(MapReduceError::invalid(format!(
        "an input path leads to over {INPUT_LINKS_MAX} symbolic links; name what they lead to"
    )))
}

async fn select(files: &dyn FileSystem, input: &str) -> Result<Selection, MapReduceError> {
    let path: FilePath = input.parse()?;
    let (bucket, key) = (path.bucket().to_owned(), path.key());
    let make = |prefix: &str, kind| {
        Ok(Selection { bucket: bucket.clone(), prefix: prefix.to_owned(), kind })
    };
    let mut folder = key.to_owned();
    if !path.is_directory() {
        match files.stat(&bucket, key).await {
            Ok(_) => return make(key, Kind::File),
            Err(error) if error.kind() == ErrorKind::NoSuchKey => folder.push('/'),
            Err(error) => return Err(error.into()),
        }
    }
    let Some(pattern) = Pattern::parse(key) else { return make(&folder, Kind::Folder) };
    let request = ListRequest {
        bucket: bucket.clone(),
        prefix: folder.clone(),
        limit: 1,
        ..ListRequest::default()
    };
    if files.list(request).await?.entries.is_empty() {
        make(pattern.literal_start(key), Kind::Pattern(pattern.clone()))
    } else {
        make(&folder, Kind::Folder)
    }
}
