//! Files, parts and records that come as streams: what is checked before the first byte, and the command
//! after the last.

use alloc::vec;

use onefold_files_api::content::Content;
use onefold_files_api::request::WriteTarget;
use onefold_files_api::{FilesError, FinishOptions, etag, validate_key};

use super::files::check_attributes;
use super::uploads::check_part_number;
use super::{Command, Query};

/// What the namespace makes of a [`WriteTarget`]. It is a trait because that type belongs to the API.
pub trait WriteTargetExt {
    /// Refuses what can never be written.
    ///
    /// # Errors
    /// `InvalidKey`, `TooLarge` attributes, `InvalidPart`.
    fn validate(&self) -> Result<(), FilesError>;

    /// Checks early what the command will check again, so that nobody sends bytes in vain.
    ///
    /// # Errors
    /// What the command would be answered in this state.
    fn check(&self, query: &Query<'_>) -> Result<(), FilesError>;

    /// The command that makes stored bytes with this MD5 visible.
    ///
    /// # Errors
    /// `BadDigest`.
    fn into_command(
        self,
        content: Content,
        digest: [u8; 16],
        finish: FinishOptions,
    ) -> Result<Command, FilesError>;
}

impl WriteTargetExt for WriteTarget {
    fn validate(&self) -> Result<(), FilesError> {
        match self {
            Self::File { key, options, .. } | Self::Record { key, options, .. } => {
                validate_key(key)?;
                check_attributes(&options.attributes)
            }
            Self::Part { number, .. } => check_part_number(*number),
        }
    }

    fn check(&self, query: &Query<'_>) -> Result<(), FilesError> {
        match self {
            Self::File { bucket, key, options } => {
                let room =
                    query.check_room(bucket).and_then(|()| query.check_room_above(bucket, key));
                if let Err(full) = room
                    && query.find_file(bucket, key)?.is_none()
                {
                    return Err(full);
                }
                query.check_target((bucket, key), &options.condition)
            }
            Self::Part { bucket, key, upload, number } => {
                query.check_part((bucket, key, upload), *number)?;
                match query.check_room_above(bucket, key) {
                    Err(_) if query.find_file(bucket, key)?.is_some() => Ok(()),
                    room => room,
                }
            }
            Self::Record { bucket, key, offset, .. } => {
                let size = query.find_file(bucket, key)?.map_or(0, |file| file.info.size);
                if size == *offset {
                    return Ok(());
                }
                let (bucket, key) = (bucket.clone(), key.clone());
                Err(FilesError::WrongOffset { bucket, key, asked: *offset, size })
            }
        }
    }

    fn into_command(
        self,
        content: Content,
        digest: [u8; 16],
        finish: FinishOptions,
    ) -> Result<Command, FilesError> {
        etag::check(finish.expected_md5, digest)?;
        let etag = finish.etag.clone().unwrap_or_else(|| etag::plain(digest));
        Ok(match self {
            Self::File { bucket, key, mut options } => {
                options.attributes.complete(finish.headers);
                Command::PutFile { bucket, key, content, etag, options }.keeping()
            }
            Self::Part { bucket, key, upload, number } => {
                Command::PutPart { bucket, key, upload, number, content, etag, options: finish }
            }
            Self::Record { bucket, key, options, offset } => {
                let (lengths, extents) = (vec![content.size()], content.extents);
                Command::Append { bucket, key, extents, lengths, options, offset: Some(offset) }
            }
        })
    }
}
