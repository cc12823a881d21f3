//! Objects are overwritten last, since one may be the only good copy of a file that was renamed and cannot be read.
//!
//! A rotation gives the old name to a new file. Whether the old file can be read under its new name is known only when
//! that has been tried, so new names are copied first, and renamed files that replace objects themselves are read first.

use futures::{StreamExt, TryStreamExt, stream};
use hyper::HeaderMap;
use onefold_files::{FileInfo, has_appended};

use crate::object::{has_bytes_of, header};
use crate::{Error, Exporter};

/// Most overwrites that wait. Each file among them is compared with each object.
const WAITING_MAX: usize = 4096;

/// A file that is to replace an object with other bytes.
pub(crate) struct Overwrite {
    name: String,
    file: FileInfo,
    object_size: u64,
    object_headers: HeaderMap,
}

impl Overwrite {
    /// Whether the object may be a copy of a file that has another name now.
    fn may_destroy_copy_of(&self, name: &str, file: &FileInfo) -> bool {
        let is_copy = file.size == self.object_size && has_bytes_of(file, &self.object_headers);
        // An append leaves no trace of the earlier ETag.
        let may_be_start = file.size >= self.object_size && has_appended(&file.etag);
        (is_copy || may_be_start) && name != self.name
    }
}

impl Exporter {
    /// Replaces an object with other bytes: at once if its file has only grown, and otherwise in
    /// [`finish_overwrites`](Self::finish_overwrites).
    pub(crate) async fn overwrite(
        &self,
        name: &str,
        file: &FileInfo,
        object_headers: HeaderMap,
    ) -> Result<(), Error> {
        let object_size = header(&object_headers, "content-length").parse().unwrap_or_default();
        let may_have_grown = has_appended(&file.etag) && file.size > object_size;
        if object_size == 0 || (may_have_grown && self.begins_alike(name, object_size).await?) {
            return self.copy(name).await.map(drop);
        }
        let overwrite =
            Overwrite { name: name.to_owned(), file: file.clone(), object_size, object_headers };
        self.overwrites.lock().push(overwrite);
        Ok(())
    }

    /// Carries out the overwrites if no more may wait.
    pub(crate) async fn limit_overwrites(&self) -> Result<(), Error> {
        if self.overwrites.lock().len() < WAITING_MAX {
            return Ok(());
        }
        self.finish_overwrites().await
    }

    /// Carries out the overwrites that wait, except those that could destroy a last copy.
    pub(crate) async fn finish_overwrites(&self) -> Result<(), Error> {
        let _turn = self.overwriting.lock().await;
        let waiting = std::mem::take(&mut *self.overwrites.lock());
        if waiting.is_empty() {
            return Ok(());
        }
        let may_be_renamed = |Overwrite { name, file, .. }: &&Overwrite| {
            waiting.iter().any(|other| other.may_destroy_copy_of(name, file))
        };
        stream::iter(waiting.iter().filter(may_be_renamed))
            .map(Ok)
            .try_for_each_concurrent(
                self.run.options.parallel,
                |Overwrite { name, .. }| async move {
                    self.record(name, self.read_through(name).await).await
                },
            )
            .await?;

        let unreadable = &self.unreadable_files().await?;
        stream::iter(&waiting)
            .map(Ok)
            .try_for_each_concurrent(self.run.options.parallel, |overwrite| async move {
                let outcome = self.overwrite_unless_last_copy(overwrite, unreadable).await;
                self.record(&overwrite.name, outcome).await
            })
            .await
    }

    async fn overwrite_unless_last_copy(
        &self,
        overwrite: &Overwrite,
        unreadable: &[(String, FileInfo)],
    ) -> Result<(), Error> {
        if unreadable.iter().any(|(name, file)| overwrite.may_destroy_copy_of(name, file)) {
            return Err(Error::Spared);
        }
        self.copy(&overwrite.name).await.map(drop)
    }

    /// The files that this cluster has failed to read, with their names.
    async fn unreadable_files(&self) -> Result<Vec<(String, FileInfo)>, Error> {
        let mut files = Vec::new();
        let keys = self.run.report().failed_keys(|finding| finding.is_unreadable);
        for name in keys.iter().filter_map(|key| key.strip_prefix(self.source.key())) {
            files.extend(self.stat(name).await?.map(|file| (name.to_owned(), file)));
        }
        Ok(files)
    }
}
