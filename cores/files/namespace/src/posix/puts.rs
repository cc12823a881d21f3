//! The mode and the owner of a file that S3 or `onefold fs` writes as a whole. As with `cp`, they are those of the file
//! that it replaces: new bytes must not open a private file to all, nor take a program's right to run.

use alloc::format;

use onefold_files_api::attributes::Field;
use onefold_files_api::limits::INLINE_BYTES_MAX;
use onefold_files_api::mount::{Posix, mode};
use onefold_files_api::posix::WantedMode;
use onefold_files_api::{FileInfo, FilesError, Versioning};

use super::Inodes;
use super::nodes::file_header;
use crate::files::invalid;
use crate::header::Header;
use crate::records::FileRecord;
use crate::state::Applied;
use crate::tree::find_file;

/// The permissions of the group and of others.
const OTHER_CLASSES: [u32; 2] = [0o070, 0o007];
const READ_BITS: u32 = 0o444;

/// New bytes do not run with the rights of an owner who has not written them.
const PRIVILEGES: u32 = mode::SET_USER | mode::SET_GROUP;

fn check_wanted(wanted: WantedMode, key: &str, size: u64) -> Result<(), FilesError> {
    let (WantedMode::Initial(bits) | WantedMode::Exact(bits)) = wanted;
    let is_exact = wanted == WantedMode::Exact(bits);
    let is_marker = key.ends_with('/');
    let fits = match bits & !mode::PERMISSIONS {
        mode::FILE => !is_marker,
        mode::DIRECTORY => is_exact && is_marker && size == 0,
        mode::SYMLINK => is_exact && !is_marker && (1..INLINE_BYTES_MAX as u64).contains(&size),
        _ => false,
    };
    if fits {
        return Ok(());
    }
    Err(invalid(format!("the mode {bits:o} does not fit the name or the size of {key}")))
}

/// Nothing if the file needs no header.
fn mode_after(former: Option<u32>, wanted: Option<WantedMode>) -> Option<u32> {
    match (former, wanted) {
        (former, None) => former,
        (_, Some(WantedMode::Exact(bits))) | (None, Some(WantedMode::Initial(bits))) => Some(bits),
        (Some(former), Some(WantedMode::Initial(bits))) => {
            let shut_out = OTHER_CLASSES.into_iter().filter(|class| bits & class & READ_BITS == 0);
            Some(former & !shut_out.sum::<u32>())
        }
    }
}

impl Inodes<'_, '_> {
    /// As [`place`](crate::state::Change::place), for a put, a completed upload or a copy.
    pub(crate) fn place_put(
        &mut self,
        bucket: &str,
        key: &str,
        mut file: FileRecord,
    ) -> Applied<FileInfo> {
        if !self.change.is_at_level_4() || file.info.attributes.has(Field::Inode) {
            return self.change.place(bucket, key, file);
        }
        let wanted = WantedMode::take(&mut file.info.attributes);
        if let Some(wanted) = wanted {
            check_wanted(wanted, key, file.info.size)?;
        }
        if key.ends_with('/') {
            self.describe_marker(bucket, key, &mut file.info, wanted)?;
            return self.change.place_same(bucket, key, file);
        }
        let record = self.change.bucket(bucket)?;
        if record.versioning != Versioning::Never {
            let former = find_file(&self.change.table, &record.tree, key)?;
            self.describe_file(&mut file.info, former.as_ref(), wanted);
            return self.change.place_same(bucket, key, file);
        }
        // The usual put looks its key up only once.
        let former = self.change.take_file(bucket, key)?;
        self.describe_file(&mut file.info, former.as_ref(), wanted);
        if let Some(former) = former {
            self.change.dispose_replaced(bucket, key, former)?;
        }
        self.change.enter_as(None, bucket, key, file)
    }

    /// The file is a new inode.
    fn describe_file(
        &mut self,
        info: &mut FileInfo,
        former: Option<&FileRecord>,
        wanted: Option<WantedMode>,
    ) {
        let former = former.and_then(|file| Header::of(&file.info.attributes).ok().flatten());
        let former = former.map(|header| header.posix).filter(|posix| posix.is(mode::FILE));
        let Some(bits) = mode_after(former.map(|posix| posix.mode), wanted) else { return };
        let Posix { uid, gid, .. } = former.unwrap_or_default();
        let posix = Posix { mode: bits & !PRIVILEGES, uid, gid, ..file_header(info, None).posix };
        let header = Header { salt: self.new_salt(), posix, ..Header::default() };
        self.store_header(header, &mut info.attributes);
    }

    /// The directory stays the same inode, since the numbers of all below it follow from its own.
    fn describe_marker(
        &mut self,
        bucket: &str,
        key: &str,
        info: &mut FileInfo,
        wanted: Option<WantedMode>,
    ) -> Applied<()> {
        let node = self.tree(bucket)?.at(key)?.filter(|node| !node.is_damaged);
        if wanted.is_none() && !node.as_ref().is_some_and(|node| node.is_stored()) {
            return Ok(());
        }
        let mut header = match &node {
            Some(node) => node.header,
            None => Header { salt: self.new_salt(), ..file_header(info, None) },
        };
        if let Some(WantedMode::Exact(bits)) = wanted {
            header.posix.mode = bits;
        }
        self.store_header(header, &mut info.attributes);
        if let Some(former) = node.and_then(|node| node.info) {
            info.attributes.copy_field(Field::Xattrs, &former.attributes);
        }
        Ok(())
    }
}
