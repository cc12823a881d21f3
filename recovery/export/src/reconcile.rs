//! Making one key in the target what it is here now.

use std::collections::BTreeSet;

use hyper::HeaderMap;
use onefold_copy::{Action, Deletions, Depth, FINDINGS_MAX};
use onefold_files::attributes::Field;
use onefold_files::{FileInfo, FileReader, FilesError, content_types, has_appended};
use onefold_s3::import::TAGS_HEADER;

use crate::listings::Pair;
use crate::object::{
    self, ENCRYPTION_HEADER, Headers, KEY_ID_HEADER, differences, has_bytes_of, header, headers_of,
};
use crate::{Error, Exporter};

const MTIME_HEADER: &str = "x-amz-meta-mtime";

const UNLISTED: &str = "the target serves objects that it does not list, as MinIO does with a/b beside an object a; \
                        comparing listings cannot delete those";

fn unless_missing<T>(found: Result<T, FilesError>) -> Result<Option<T>, Error> {
    match found {
        Err(FilesError::NoSuchKey { .. }) => Ok(None),
        found => Ok(Some(found?)),
    }
}

impl Exporter {
    pub(crate) async fn stat(&self, name: &str) -> Result<Option<FileInfo>, Error> {
        unless_missing(self.files.stat(self.source.bucket(), &self.key(name)).await)
    }

    pub(crate) async fn open(&self, name: &str) -> Result<Option<FileReader>, Error> {
        unless_missing(self.files.open(self.source.bucket(), &self.key(name)).await)
    }

    /// For a key that the journal names.
    pub(crate) async fn reconcile(&self, name: &str) -> Result<(), Error> {
        if let Some(file) = self.stat(name).await? {
            self.warn_of_losses(&file);
            self.refuse_alias(name).await?;
            let shown = self.target.head(name).await?;
            return self.update(name, &file, shown, Depth::Metadata).await;
        }
        // In a bucket with versions, each further removal would leave a delete marker.
        if self.run.options.deletions != Deletions::Keep
            && self.target.head(name).await?.is_some()
            && !self.is_alias(name).await?
        {
            self.remove(name, 0).await?;
        }
        Ok(())
    }

    /// For a key that a listing names. An object without a file is only counted.
    pub(crate) async fn reconcile_pair(&self, pair: &Pair, depth: Depth) -> Result<(), Error> {
        let Some(file) = &pair.source else {
            let is_surplus = self.stat(&pair.name).await?.is_none();
            self.run.report().surplus += u64::from(is_surplus);
            return Ok(());
        };
        self.run.report().list(file.size);
        self.warn_of_losses(file);
        if pair.target.is_none() {
            self.refuse_alias(&pair.name).await?;
        }
        if pair.is_target_empty {
            return self.copy(&pair.name).await.map(drop);
        }
        let is_listed_alike = pair.target.as_ref().is_some_and(|object| {
            object.size == file.size && object.etag.as_ref() == Some(&file.etag)
        });
        if is_listed_alike && depth == Depth::Listing {
            return Ok(());
        }
        let shown = self.target.head(&pair.name).await?;
        if shown.is_some() && pair.target.is_none() {
            self.run.report().warn(UNLISTED);
        }
        self.update(&pair.name, file, shown, depth).await
    }

    /// The headers of a file's upload. An encrypted file gets the target's default key, or else its SSE-S3.
    async fn headers_for(&self, name: &str, file: &FileInfo) -> Result<Headers, Error> {
        let mut headers = headers_of(&file.attributes)?;
        if let Some(served) = content_types::of_file(&self.key(name), &file.attributes) {
            headers.insert("content-type".to_owned(), served.to_owned());
        }
        // A change in place leaves the time of the content before it, unless a mount keeps that time.
        if has_appended(&file.etag)
            && !file.attributes.has(Field::Inode)
            && let Some(time) = headers.get_mut(MTIME_HEADER)
        {
            let modified_ms = file.modified.get();
            *time = format!("{}.{:03}", modified_ms / 1000, modified_ms % 1000);
        }
        // MinIO encrypts no empty marker of a folder.
        let is_marker = file.size == 0 && name.ends_with('/');
        if !file.attributes.is_encrypted() || self.decrypts || is_marker {
            return Ok(headers);
        }
        if self.run.options.is_dry_run {
            // It makes no probe, and the comparison asks only whether an object is encrypted.
            headers.insert(ENCRYPTION_HEADER.to_owned(), "AES256".to_owned());
        } else {
            let probe = || Box::pin(self.find_encryption(name));
            headers.extend(self.encryption.get_or_try_init(probe).await?.clone());
        }
        Ok(headers)
    }

    /// Asks with an upload that names no key, which takes no further right in the target.
    async fn find_encryption(&self, name: &str) -> Result<Headers, Error> {
        let mut headers = Headers::from([(ENCRYPTION_HEADER.to_owned(), "AES256".to_owned())]);
        let (upload, answer) = match self.target.begin_upload(name, &Headers::new()).await {
            // A policy may forbid uploads that ask for no encryption.
            Err(Error::Target(error)) if error.refusal().0 == 403 => return Ok(headers),
            begun => begun?,
        };
        self.abort_upload(name, &upload).await;
        if header(&answer, ENCRYPTION_HEADER).starts_with("aws:kms") {
            for name in [ENCRYPTION_HEADER, KEY_ID_HEADER] {
                let value = Some(header(&answer, name)).filter(|value| !value.is_empty());
                headers.extend(value.map(|value| (name.to_owned(), value.to_owned())));
            }
        }
        Ok(headers)
    }

    /// `shown` are the headers of the object in the target, if there is one.
    async fn update(
        &self,
        name: &str,
        file: &FileInfo,
        shown: Option<HeaderMap>,
        depth: Depth,
    ) -> Result<(), Error> {
        let wanted = self.headers_for(name, file).await?;
        let Some(shown) = shown else { return self.copy(name).await.map(drop) };
        if !has_bytes_of(file, &shown) {
            return self.overwrite(name, file, shown).await;
        }
        if !differences(&wanted, &shown).iter().all(|found| self.rewritten.lock().contains(found)) {
            return self.replace_headers(name).await;
        }
        if depth == Depth::Content
            && let Some(reader) = self.open(name).await?
            && (reader.info().size != file.size || !self.has_same_content(name, &reader).await?)
        {
            return self.copy(name).await.map(drop);
        }
        self.update_tags(name, &wanted, &shown).await
    }

    /// Uploads the file as it is now, which may be later than its listing. Answers the headers, if it has sent any.
    pub(crate) async fn copy(&self, name: &str) -> Result<Option<Headers>, Error> {
        let Some(reader) = self.open(name).await? else {
            // It may have been renamed to where this pass has already been.
            self.run.report().differences += 1;
            return Ok(None);
        };
        let headers = self.headers_for(name, reader.info()).await?;
        if !self.may_change(Action::Copy, name, reader.info().size) {
            return Ok(None);
        }
        Box::pin(self.upload(name, &reader, headers.clone())).await?;
        self.run.report().count(Action::Copy);
        Ok(Some(headers))
    }

    /// What still differs after a new upload is the target's doing, and no reason for a further one.
    async fn replace_headers(&self, name: &str) -> Result<(), Error> {
        let Some(sent) = self.copy(name).await? else { return Ok(()) };
        let Some(shown) = self.target.head(name).await? else { return Ok(()) };
        let mut rewritten = self.rewritten.lock();
        for difference in differences(&sent, &shown) {
            let finding =
                format!("the target does not keep the header {} as it is sent", difference.name);
            if rewritten.len() >= FINDINGS_MAX {
                return Err(Error::Refused(finding));
            }
            self.run.report().warn(&finding);
            rewritten.insert(difference);
        }
        Ok(())
    }

    /// Tags cost a request, so they are read only if either side has some.
    async fn update_tags(
        &self,
        name: &str,
        wanted: &Headers,
        shown: &HeaderMap,
    ) -> Result<(), Error> {
        let wanted = wanted.get(TAGS_HEADER).map_or("", String::as_str);
        if wanted.is_empty() && matches!(header(shown, "x-amz-tagging-count"), "" | "0") {
            return Ok(());
        }
        let present = self.target.tags(name).await?;
        if BTreeSet::from_iter(present.split('&')) != BTreeSet::from_iter(wanted.split('&'))
            && self.may_change(Action::Update, name, 0)
        {
            self.target.set_tags(name, wanted).await?;
            self.run.report().count(Action::Update);
        }
        Ok(())
    }

    /// The caller has just been told that there is no such file.
    pub(crate) async fn remove(&self, name: &str, bytes: u64) -> Result<(), Error> {
        assert_ne!(self.run.options.deletions, Deletions::Keep, "deletions travel only on request");
        // The unreadable file may have had this name. A script that always forces deletions has not decided about that.
        if self.run.report().has_unreadable() {
            return Err(Error::Spared);
        }
        if self.may_change(Action::Remove, name, bytes) {
            self.target.delete(name).await?;
            self.run.report().count(Action::Remove);
        }
        Ok(())
    }

    fn warn_of_losses(&self, file: &FileInfo) {
        for warning in object::losses(&file.attributes) {
            self.run.report().warn(warning);
        }
    }
}
