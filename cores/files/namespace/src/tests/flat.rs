//! The model: one bucket by the plainest means, a list of versions for each key. It shares no code with
//! the namespace.

use onefold_files_api::ErrorKind::{self, *};

use super::*;

pub(super) type Outcome<T = ()> = Result<T, ErrorKind>;

#[derive(Clone, Debug, PartialEq)]
pub(super) struct File {
    /// `None` where the namespace makes one up: for files that grew or changed.
    pub(super) etag: Option<String>,
    pub(super) size: u64,
    pub(super) header: Option<String>,
}

impl File {
    pub(super) fn new(etag: Option<&str>, size: u64) -> Self {
        Self { etag: etag.map(str::to_owned), size, header: None }
    }
}

/// A version without its number.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Kept {
    pub(super) is_null: bool,
    /// `None` for a delete marker.
    pub(super) file: Option<File>,
}

#[derive(Default)]
pub(super) struct Flat {
    pub(super) versioning: Versioning,
    /// The latest first.
    pub(super) keys: BTreeMap<String, Vec<Kept>>,
    /// The parts of uploads, by key and order of creation.
    pub(super) uploads: BTreeMap<(String, usize), BTreeMap<u16, File>>,
}

fn require(holds: bool, otherwise: ErrorKind) -> Outcome {
    if holds { Ok(()) } else { Err(otherwise) }
}

impl Flat {
    pub(super) fn file(&self, key: &str) -> Option<File> {
        self.keys.get(key)?.first()?.file.clone()
    }

    pub(super) fn below(&self, prefix: &str) -> BTreeMap<String, File> {
        let keys = self.keys.keys().filter(|key| key.starts_with(prefix));
        keys.filter_map(|key| Some((key.clone(), self.file(key)?))).collect()
    }

    /// The files of a folder, with the keys that they would have in another.
    pub(super) fn moved(&self, from: &str, to: &str) -> BTreeMap<String, File> {
        let files = self.below(from).into_iter();
        files.map(|(key, file)| (format!("{to}{}", &key[from.len()..]), file)).collect()
    }

    /// Of all versions the key and the place in its list, as a listing orders them.
    pub(super) fn versions(&self) -> Vec<(String, usize)> {
        let lists = self.keys.iter();
        lists.flat_map(|(key, list)| (0..list.len()).map(|place| (key.clone(), place))).collect()
    }

    pub(super) fn list_of(&mut self, key: &str) -> &mut Vec<Kept> {
        self.keys.entry(key.to_owned()).or_default()
    }

    /// Makes a file, or its absence, the latest of a key.
    pub(super) fn set(&mut self, key: &str, file: Option<File>) {
        let is_null = self.versioning != Versioning::Enabled;
        self.list_of(key).retain(|kept| !(is_null && kept.is_null));
        if file.is_some() || self.versioning != Versioning::Never {
            self.list_of(key).insert(0, Kept { is_null, file });
        }
    }

    fn check(&self, key: &str, condition: &Condition) -> Outcome {
        let holds = match condition {
            Condition::Always => true,
            Condition::IfAbsent => self.file(key).is_none(),
            Condition::IfMatch(etag) => {
                self.file(key).ok_or(NoSuchKey)?.etag.as_ref() == Some(etag)
            }
            Condition::InTree => {
                let is_folder = !key.ends_with('/') && !self.below(&format!("{key}/")).is_empty();
                let mut above = key.match_indices('/').map(|(slash, _)| &key[..slash]);
                !is_folder && !above.any(|name| !name.ends_with('/') && self.file(name).is_some())
            }
        };
        require(holds, PreconditionFailed)
    }

    pub(super) fn put(&mut self, key: &str, file: File, condition: &Condition) -> Outcome {
        self.check(key, condition)?;
        self.set(key, Some(file));
        Ok(())
    }

    pub(super) fn remove(&mut self, key: &str) -> bool {
        let existed = self.file(key).is_some();
        if existed {
            self.set(key, None);
        }
        existed
    }

    pub(super) fn remove_tree(&mut self, prefix: &str) -> u64 {
        self.below(prefix).keys().map(|key| u64::from(self.remove(key))).sum()
    }

    /// Removes as S3 does; says whether there was a file, and whether a marker was made.
    pub(super) fn remove_latest(
        &mut self,
        key: &str,
        etag: Option<String>,
    ) -> Outcome<(bool, bool)> {
        self.check(key, &etag.map_or(Condition::Always, Condition::IfMatch))?;
        let existed = self.file(key).is_some();
        self.set(key, None);
        Ok((existed, self.versioning != Versioning::Never))
    }

    /// Copies the version at a place in the list of `from`.
    pub(super) fn copy(
        &mut self,
        from: &str,
        place: usize,
        to: &str,
        condition: &Condition,
    ) -> Outcome {
        let kept = self.list_of(from).get(place).cloned().ok_or(NoSuchKey)?;
        self.put(to, kept.file.ok_or(DeleteMarker)?, condition)
    }

    pub(super) fn rename(&mut self, from: &str, to: &str, condition: &Condition) -> Outcome {
        require(from.ends_with('/') == to.ends_with('/'), Invalid)?;
        if from.ends_with('/') {
            require(self.versioning == Versioning::Never, Invalid)?;
            return self.move_folder(from, to, false);
        }
        let file = self.file(from).ok_or(NoSuchKey)?;
        self.check(to, condition)?;
        if from != to {
            self.set(to, Some(file));
            self.remove(from);
        }
        Ok(())
    }

    pub(super) fn move_folder(&mut self, from: &str, to: &str, replaces: bool) -> Outcome {
        require(from.ends_with('/') && to.ends_with('/'), Invalid)?;
        let moved = self.moved(from, to);
        require(!moved.is_empty(), NoSuchKey)?;
        if from == to {
            return Ok(());
        }
        require(!to.starts_with(from), Invalid)?;
        require(replaces || self.below(to).is_empty(), PreconditionFailed)?;
        self.remove_tree(from);
        let namesake = to.strip_suffix('/').filter(|name| replaces && !name.ends_with('/'));
        for key in self.below(to).keys().map(String::as_str).chain(namesake) {
            if !moved.contains_key(key) {
                self.remove(key);
            }
        }
        moved.into_iter().for_each(|(key, file)| self.set(&key, Some(file)));
        Ok(())
    }

    /// Says where the bytes begin and end.
    pub(super) fn append(&mut self, key: &str, bytes: u64) -> Outcome<(u64, u64)> {
        require(!key.ends_with('/') && self.versioning == Versioning::Never, Invalid)?;
        let offset = self.file(key).map_or(0, |file| file.size);
        self.set(key, Some(File::new(None, offset + bytes)));
        Ok((offset, offset + bytes))
    }

    pub(super) fn complete(
        &mut self,
        upload: &(String, usize),
        chosen: &[(u16, String)],
        etag: &str,
        condition: &Condition,
    ) -> Outcome {
        let parts = self.uploads.get(upload).ok_or(NoSuchUpload)?;
        require(!chosen.is_empty(), Invalid)?;
        require(chosen.is_sorted_by(|left, right| left.0 < right.0), InvalidPartOrder)?;
        let mut sizes = Vec::new();
        for (number, etag) in chosen {
            let part = parts.get(number).filter(|part| part.etag.as_ref() == Some(etag));
            sizes.push(part.ok_or(InvalidPart)?.size);
        }
        require(sizes.iter().rev().skip(1).all(|size| *size >= 5 << 20), PartTooSmall)?;
        self.put(&upload.0, File::new(Some(etag), sizes.iter().sum()), condition)?;
        self.uploads.remove(upload);
        Ok(())
    }
}

/// A page of files or of versions.
#[derive(Debug, PartialEq)]
pub(super) struct Page<T> {
    pub(super) entries: Vec<(String, T)>,
    pub(super) common_prefixes: Vec<String>,
    /// Unless it is the last: what it ends with, and whether that is an entry.
    pub(super) next: Option<(String, bool)>,
}

/// The page that begins with `rest`.
pub(super) fn page<T>(rest: impl Iterator<Item = (String, T)>, request: &ListRequest) -> Page<T> {
    let ListRequest { prefix, delimiter, start_after, limit, .. } = request;
    let mut page = Page { entries: Vec::new(), common_prefixes: Vec::new(), next: None };
    for (key, entry) in rest {
        let Some(name) = key.strip_prefix(prefix) else { continue };
        let rolled = delimiter.as_ref().filter(|text| !text.is_empty()).and_then(|delimiter| {
            Some(format!("{prefix}{}{delimiter}", name.split_once(delimiter)?.0))
        });
        let is_listed = rolled == *start_after || rolled.as_ref() == page.common_prefixes.last();
        if rolled.is_some() && is_listed {
            continue;
        }
        if page.entries.len() + page.common_prefixes.len() == *limit {
            return page;
        }
        page.next = Some((rolled.as_ref().unwrap_or(&key).clone(), rolled.is_none()));
        match rolled {
            Some(common) => page.common_prefixes.push(common),
            None => page.entries.push((key, entry)),
        }
    }
    Page { next: None, ..page }
}
