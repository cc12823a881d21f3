//! Which files of the bucket here are this import's own.

use futures::TryStreamExt;
use onefold_files::VersionEntry;
use onefold_files::import::origin;
use onefold_s3_client::Listing;

use crate::Error;
use crate::histories::versions_here;
use crate::importer::Job;

/// What the bucket held when the import began.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Contents {
    Nothing,
    /// Only files from this bucket of this store.
    Imported,
    /// Other files, which the source's settings must not publish, expire or lock.
    Foreign,
}

impl Job {
    /// Host and port of the source.
    pub(crate) fn store_name(&self) -> &str {
        let url = self.source.target().endpoint.as_deref().unwrap_or("aws");
        let authority = url.split_once("://").map_or(url, |it| it.1).split('/').next();
        authority.and_then(|it| it.rsplit('@').next()).unwrap_or(url)
    }

    /// What is stored with the copy of a version.
    pub(crate) fn origin(&self, id: &str) -> String {
        format!("{} {} {id}", self.source.target().bucket, self.store_name())
    }

    /// The store that a file came from and its id there, if its bucket had the name of the source's.
    pub(crate) fn origin_of<'a>(&self, entry: &'a VersionEntry) -> Option<(&'a str, &'a str)> {
        let (bucket, rest) = origin(&entry.key, entry.file.as_ref()?)?.split_once(' ')?;
        rest.split_once(' ').filter(|_| bucket == self.source.target().bucket)
    }

    /// Looks at both sides before anything is changed.
    pub(crate) async fn survey(&self, has_versions: bool) -> Result<Contents, Error> {
        let prefix = &self.source.target().prefix;
        if !prefix.is_empty() && versions_here(self, prefix).try_next().await?.is_none() {
            let mut listing = Listing::new(&self.source, prefix, has_versions);
            let missing = || Error::Refused("the source has no such folder; check its name".into());
            while listing.next_page().await?.ok_or_else(missing)?.is_empty() {}
        }
        let mut listing = versions_here(self, "");
        let mut contents = Contents::Nothing;
        while let Some(entry) = listing.try_next().await? {
            match self.origin_of(&entry) {
                Some((store, _)) if store == self.store_name() => contents = Contents::Imported,
                _ if entry.file.is_some() => return Ok(Contents::Foreign),
                _ => {}
            }
        }
        Ok(contents)
    }
}
