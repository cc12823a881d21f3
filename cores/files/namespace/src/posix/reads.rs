//! The answers to a mount's questions.

use alloc::borrow::ToOwned;
use alloc::format;
use alloc::string::String;
use alloc::vec;
use alloc::vec::Vec;

use onefold_files_api::FilesError;
use onefold_files_api::limits::PAGE_ENTRIES_MAX;
use onefold_files_api::mount::{CHECKS_MAX, Ino, Named, Outcome, Question, Refusal, Target};

use super::exclusive::exclusive_mount;
use super::names::KEY_BYTES_MAX;
use super::nodes::{Node, Tree};
use super::require;
use crate::folder_quotas::space;
use crate::header::{damaged_header, former_number, xattrs};
use crate::layers::Entries;
use crate::query::{Query, text};
use crate::records::FileRecord;
use crate::state::{Applied, Stop};
use crate::tree::{find_file, get_bucket, no_such_bucket};

impl Query<'_> {
    /// Answers a mount of a bucket.
    pub fn answer_mount(&self, bucket: &str, question: &Question) -> Result<Outcome, FilesError> {
        let bucket = get_bucket(self.0, bucket)?.ok_or_else(|| no_such_bucket(bucket))?;
        match Tree::for_reading(self.0, bucket).answer(question) {
            Err(Stop::Posix(refusal)) => Ok(Outcome::Refused(refusal)),
            answer => Ok(answer?),
        }
    }
}

impl Tree<'_> {
    fn answer(&self, question: &Question) -> Applied<Outcome> {
        Ok(match question {
            Question::Folder(key) => Outcome::Stats(vec![Some(self.stat(&self.existing(key)?)?)]),
            Question::Find(place) => {
                let (parent, mut entries) = (self.directory(&place.directory)?, Vec::new());
                for name in [&format!("{}/", place.name), &place.name] {
                    if let Some(node) = self.child(&parent, name)? {
                        entries.push(self.named(&node, !entries.is_empty())?);
                    }
                }
                Outcome::Entries { entries, more: false }
            }
            Question::List { directory, after } => self.list(directory, after.as_deref())?,
            Question::Check { folder, files } => {
                let is_below = files.iter().all(|it| it.key.starts_with(folder));
                require(is_below && files.len() <= CHECKS_MAX, Refusal::Invalid)?;
                let stat = |it: &Target| {
                    self.matching(&it.key, it.ino)?.map(|it| self.stat(&it)).transpose()
                };
                Outcome::Stats(files.iter().map(stat).collect::<Applied<_>>()?)
            }
            Question::Open { file, .. } => {
                let node = self.target(file)?;
                node.check_sound()?;
                let record = find_file(self.view, &self.bucket.tree, &node.key)?;
                let FileRecord { info, content, .. } = record.ok_or(Refusal::IsDirectory)?;
                Outcome::Opened {
                    stat: self.stat(&node)?,
                    rules: self.rules(&node)?,
                    info,
                    content,
                }
            }
            Question::Xattrs(file) => {
                let attributes = self.target(file)?.info.map(|info| info.attributes);
                Outcome::Xattrs(xattrs(&attributes.unwrap_or_default()))
            }
            Question::Locate { folder, path, salt } => self.locate(folder, path, *salt)?,
            Question::Space(folder) => {
                let (used, quota) = space(self.view, &self.bucket, folder)?;
                Outcome::Space(used, quota)
            }
            // The node knows the level, and has refused the question at an earlier one.
            Question::SealedSectors => Outcome::Done,
            Question::ExclusiveMount => {
                Outcome::ExclusiveMount(exclusive_mount(self.view, self.bucket.id)?)
            }
        })
    }

    fn named(&self, node: &Node, is_shadowed: bool) -> Applied<Named> {
        Ok(Named { name: node.name().to_owned(), stat: self.stat(node)?, is_shadowed })
    }

    fn list(&self, target: &Target, after: Option<&str>) -> Applied<Outcome> {
        let parent = self.directory(target)?;
        let mut entries = Vec::new();
        let directory = parent.directory.as_ref().ok_or(Refusal::NotDirectory)?;
        let from = after.unwrap_or_default().as_bytes();
        for row in Entries::starting_at(self.view, directory, from, after.is_some()) {
            if entries.len() == PAGE_ENTRIES_MAX {
                return Ok(Outcome::Entries { entries, more: true });
            }
            let (name, row) = row?;
            let name = text(name.into())?;
            let Some(node) = self.node(&parent, &name, &row)? else { continue };
            let is_shadowed =
                node.directory.is_none() && self.child(&parent, &format!("{name}/"))?.is_some();
            entries.push(self.named(&node, is_shadowed)?);
        }
        Ok(Outcome::Entries { entries, more: false })
    }

    /// `NotFound` says that the inode has no name any more, and `Stale` that it may have one which the mount cannot
    /// use. Writes to the first are dropped in silence, as on any disk.
    fn locate(&self, folder: &str, path: &[(String, Ino)], salt: u64) -> Applied<Outcome> {
        require(
            path.iter().map(|(name, _)| name.len().max(1)).sum::<usize>() <= 2 * KEY_BYTES_MAX,
            Refusal::NameTooLong,
        )?;
        let (_, wanted) = *path.last().ok_or(Refusal::Stale)?;
        let (mut keys, mut rest) = (Vec::new(), String::new());
        for (name, ino) in path.iter().rev() {
            keys.extend(self.hinted(*ino)?.into_iter().map(|it| it.key + &rest));
            rest.insert_str(0, name);
        }
        keys.push(format!("{folder}{rest}"));
        // Whoever used the file under a name that was separated must not go on under one with other rights.
        for key in &keys {
            let Some(node) = self.at(key)? else { continue };
            let Some(info) = &node.info else { continue };
            let former = former_number(&info.attributes)
                .map_err(|_| damaged_header(key, "the former inode number"))?;
            require(node.ino == wanted || former != Some(wanted), Refusal::Stale)?;
        }
        let mut refusal = Refusal::NotFound;
        for key in keys {
            let nodes = self.path(&key)?;
            let Some(last) = nodes.last() else { continue };
            if last.ino == wanted && key.starts_with(folder) {
                let below = nodes.iter().filter(|it| it.key.len() >= folder.len());
                let entries = below.map(|it| self.named(it, false)).collect::<Applied<_>>()?;
                return Ok(Outcome::Entries { entries, more: false });
            }
            // It has left the folder, or S3 has removed the marker of a directory above it.
            let lacks_marker =
                nodes.iter().skip(1).any(|it| it.directory.is_some() && !it.is_stored());
            if last.ino == wanted || last.header.salt == salt && lacks_marker {
                refusal = Refusal::Stale;
            }
        }
        Err(refusal.into())
    }
}
