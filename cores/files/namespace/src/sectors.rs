//! Appends and other changes of encrypted files, which consist of [sealed sectors](onefold_files_api::sectors).
//!
//! A sector is written as a whole, so the writer repeats bytes that it has read. Its command counts only if the file
//! is still the same.

use alloc::string::String;
use alloc::vec::Vec;

use onefold_files_api::mount::Edit;
use onefold_files_api::{CreateOptions, FileInfo, sectors, validate_key};
use serde::{Deserialize, Serialize};

use super::append::check_offset;
use super::command::Reply;
use super::files::{check_attributes, invalid};
use super::records::FileRecord;
use super::splice::splice;
use super::state::{Applied, Change, Stop};
use super::tree::{find_file, no_such_key};

/// New sectors for a file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SectorWrite {
    /// The file's bucket.
    pub bucket: String,
    /// The file's key.
    pub key: String,
    /// A random number, by which it may have taken its turn.
    pub writer: u64,
    /// The file as the writer has found it, if there was one.
    pub read: Option<FileInfo>,
    /// In stored bytes. It has headers if the file gets sealed sectors by it.
    pub edit: Edit,
    /// Set if the file grows by records.
    pub records: Option<NewRecords>,
}

/// What an append says beside its bytes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewRecords {
    /// The plain bytes of each.
    pub lengths: Vec<u64>,
    /// The condition on the file; its attributes if this creates it.
    pub options: CreateOptions,
    /// Only if they start there.
    pub offset: Option<u64>,
}

impl Change<'_> {
    pub(super) fn write_sectors(&mut self, write: SectorWrite) -> Applied<Reply> {
        let SectorWrite { bucket, key, writer, read, edit, records } = write;
        let path = (&bucket[..], &key[..]);
        validate_key(&key)?;
        self.check_no_versions(&bucket)?;
        let found = find_file(&self.table, &self.bucket(&bucket)?.tree, &key)?;
        if found.map(|file| file.info) != read || !self.end_turn(path, writer)? {
            return Err(Stop::Outdated);
        }
        let Some(NewRecords { lengths, options, offset }) = records else {
            let file = self.take_file(&bucket, &key)?;
            let mut file = file.ok_or_else(|| no_such_key(&bucket, &key))?;
            self.replace_sectors(&mut file, &edit)?;
            return self.enter_changed(path, file);
        };
        let mut file = self.file_to_append(path, options)?;
        check_offset(path, &file, offset)?;
        self.replace_sectors(&mut file, &edit)?;
        let size = sectors::file_size(&file.info.attributes, &file.content);
        if lengths.is_empty() || file.info.size + lengths.iter().sum::<u64>() != size {
            return Err(invalid("the records do not fit their sectors").into());
        }
        self.enter_appended(path, file, lengths)
    }

    /// Changes a file's content and its encryption, and nothing else of it.
    fn replace_sectors(&mut self, file: &mut FileRecord, edit: &Edit) -> Applied<()> {
        let attributes = &mut file.info.attributes;
        if !edit.encryption.is_empty() {
            attributes.forget_encryption();
            attributes.complete(edit.encryption.iter().cloned());
            check_attributes(attributes)?;
        }
        let content = sectors::key_id(attributes).and_then(|_| splice(&file.content, edit));
        let content = content.ok_or_else(|| invalid("a file does not reach so far"))?;
        self.replace_content(&mut file.content, content)
    }
}
