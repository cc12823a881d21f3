//! CopyObject and UploadPartCopy.

use std::ops::Range as Bytes;

use futures::StreamExt as _;
use hyper::http::Extensions;
use onefold_files::attributes::{ClassName, EncodedTags, Fate, Field, Operation, Value};
use onefold_files::encryption::WHOLE;
use onefold_files::limits::PART_BYTES_MAX;
use onefold_files::{
    Attributes, Condition, CopyOptions, CreateOptions, FileInfo, FilePath, FileReader, FileWriter,
    FilesError, FinishOptions, UserAction, Version, as_action,
};
use s3s::dto::*;
use s3s::{S3Error, S3ErrorCode, S3Request, S3Response, S3Result, s3_error};

use super::Gateway;
use super::encryption::{
    self, EncryptionMode, encrypting, key_of, unlock, with_encryption_headers,
};
use super::listing::checksum_type;
use super::lock::RequestedLock;
use crate::access::{Opened, Rights, SoughtObject, hide_missing_target};
use crate::admission::Ticket;
use crate::attributes::{self, CLASS_HEADER};
use crate::checksums::{Algorithm, Announced, ChecksumKind, Hasher, encode};
use crate::conditions::{ReadConditions, write_condition};
use crate::convert::{etag, part_number, set_checksum, stored_upload_id, timestamp};
use crate::errors::{from_files, from_read, not_implemented, too_large};
use crate::fields;
use crate::policy::Action;
use crate::version_ids::version_id;

/// The prefix of the headers that set conditions on a source.
const OF_SOURCE: &str = "x-amz-copy-source-";
/// How often a copy starts again because its source was replaced under it.
const ATTEMPTS_MAX: usize = 4;

/// Copies share their bytes, so the size does not matter, unless the kind of encryption or checksum changes.
pub(super) async fn copy_object(
    gateway: &Gateway,
    request: S3Request<CopyObjectInput>,
) -> S3Result<S3Response<CopyObjectOutput>> {
    let S3Request { input, headers, extensions, .. } = request;
    let ticket = Ticket::of(&extensions)?;
    let target_condition = write_condition(&headers)?;
    let (from, version) = source(gateway, input.copy_source).await?;
    let to = path(input.bucket, input.key)?;
    let directive = input.metadata_directive.as_ref().map(MetadataDirective::as_str);
    let replaces = is_replace(directive)?;
    let directive = input.tagging_directive.as_ref().map(TaggingDirective::as_str);
    let replaces_tags = is_replace(directive)?;
    let tags = if replaces_tags { attributes::tags(&headers)? } else { None };
    let names_class = headers.contains_key(CLASS_HEADER);
    let encryption_mode = gateway.encryption(&headers, &extensions).await?;
    let names_key = !matches!(encryption_mode, EncryptionMode::Plain)
        || headers.contains_key(encryption::OF_SOURCE[1]);
    let asked = input
        .checksum_algorithm
        .map(|it| Algorithm::requested(&it.as_str().to_ascii_uppercase()))
        .transpose()?;
    let changes = replaces || replaces_tags || names_class || names_key || asked.is_some();
    if from == to && version.is_none() && !changes {
        return Err(s3_error!(
            InvalidRequest,
            "an object can be copied to itself only with its metadata, tags, class, checksum or encryption given"
        ));
    }
    let operation = if replaces { Operation::CopyReplacing } else { Operation::Copy };
    let mut requested = Attributes::default();
    if replaces {
        requested = attributes::from_request(&headers, input.content_type, input.metadata)?;
    }
    ClassName::replace(attributes::requested_class(&headers), &mut requested);
    let asked_lock = RequestedLock {
        mode: input.object_lock_mode,
        until: input.object_lock_retain_until_date,
        hold: input.object_lock_legal_hold_status,
    };
    gateway.store_lock(to.bucket(), asked_lock, &mut requested).await?;
    let conditions = ReadConditions::from_headers(&headers, OF_SOURCE);
    gateway.store_ownership(&extensions, to.bucket(), &headers, &mut requested).await?;
    let rights = Rights::of(&extensions)?;
    let of_target = |error| hide_missing_target(error, rights, &to);
    let mut attempts = 1;
    let (info, source) = loop {
        let mut options =
            CopyOptions { condition: target_condition.clone(), ..CopyOptions::default() };
        let path = (from.bucket(), from.key());
        let reader = Opened::open(&extensions, &*gateway.files, path, version).await;
        let reader = reader.map_err(|error| from_source(&error, version))?;
        let source = reader.info().clone();
        let key = key_of(&source.attributes, &headers, encryption::OF_SOURCE)?;
        let key = gateway.unwrapped_key(&source.attributes).await?.or(key);
        conditions.require(&source)?;
        if !replaces_tags {
            check_tags_may_go_along(&extensions, &source, &from, &to)?;
        }
        let is_requested = |field: Field| field.fate(operation) == Fate::Requested;
        if changes || source.attributes.fields().chain(requested.fields()).any(is_requested) {
            let mut attributes = source.attributes.after(operation, &requested);
            if replaces_tags {
                EncodedTags::replace(tags.clone(), &mut attributes);
            }
            let former = fields::checksum(&source.attributes).map(|(algorithm, _)| algorithm);
            // As with a put, an object under a customer's key keeps none.
            let algorithm = asked.or(former).unwrap_or(Announced::DEFAULT.algorithm);
            let algorithm = encryption_mode.customer().is_none().then_some(algorithm);
            if !encryption_mode.can_share(&source.attributes) {
                // A mount may have it open. The condition keeps its inode, and whatever is synced meanwhile.
                let is_in_place = from == to && is_latest(gateway, &from, version).await;
                if is_in_place && options.condition == Condition::Always {
                    options.condition = Condition::IfMatch(source.etag.clone());
                    options.source_etag = Some(source.etag.clone());
                }
                let put = CreateOptions { attributes, condition: options.condition.clone() };
                let reader = reader.with_key(key);
                let copy = rewrite(gateway, ticket, &reader, &to, put, &encryption_mode, algorithm);
                let action =
                    if is_in_place { UserAction::CopyOntoItself } else { UserAction::Copy };
                let copied = as_action(action, copy).await;
                let is_overtaken = copied
                    .as_ref()
                    .is_err_and(|error| *error.code() == S3ErrorCode::PreconditionFailed);
                if is_overtaken
                    && attempts < ATTEMPTS_MAX
                    && was_replaced(gateway, &from, &options).await
                {
                    attempts += 1;
                    continue;
                }
                break (copied.map_err(of_target)?, source);
            }
            let is_composite = ChecksumKind::of(&attributes) == Some(ChecksumKind::Composite);
            if asked.is_some() && (algorithm != former || is_composite) {
                let checksum = match algorithm {
                    Some(wanted) => Some((wanted, checksum_of(ticket, &reader, wanted).await?)),
                    None => None,
                };
                fields::replace_checksum(&mut attributes, checksum);
            }
            // The namespace takes a key along by itself. A wrapped one fits only these bytes, as their ETag does.
            attributes.forget_encryption();
            if let (Some(key), Some(customer)) = (key, encryption_mode.customer()) {
                attributes.copy_field(Field::Encryption, &source.attributes);
                key.keep(&mut attributes, Some(customer));
            }
            options.attributes = Some(attributes);
        }
        // What was let in by its list is copied, or nothing.
        let is_pinned = !conditions.is_empty() || Opened::is_any(&extensions);
        if options.attributes.is_some() || is_pinned {
            options.source_etag = Some(source.etag.clone());
        }
        match gateway.files.copy_version(&from, version, &to, options.clone()).await {
            Ok(info) => break (info, source),
            Err(FilesError::PreconditionFailed { .. })
                if attempts < ATTEMPTS_MAX && was_replaced(gateway, &from, &options).await =>
            {
                attempts += 1;
            }
            Err(error) if is_missing(&error, &to) => return Err(of_target(from_files(&error))),
            Err(error) => return Err(from_source(&error, version)),
        }
    };
    let expiration = gateway.expiration(to.bucket(), to.key(), &info).await;
    let mut result = CopyObjectResult {
        e_tag: Some(etag(&info.etag)),
        last_modified: Some(timestamp(info.modified)),
        ..CopyObjectResult::default()
    };
    result.checksum_type = checksum_type(&info);
    set_checksum!(result, fields::checksum(&info.attributes));
    let output = CopyObjectOutput {
        copy_object_result: Some(result),
        expiration,
        copy_source_version_id: version_id(from.key(), &source),
        version_id: version_id(to.key(), &info),
        ..CopyObjectOutput::default()
    };
    Ok(with_encryption_headers(S3Response::new(output), &info.attributes, &headers))
}

async fn is_latest(gateway: &Gateway, file: &FilePath, version: Option<Version>) -> bool {
    let Some(version) = version else { return true };
    let latest = gateway.files.stat(file.bucket(), file.key()).await;
    latest.is_ok_and(|latest| latest.attributes.version() == version)
}

async fn checksum_of(
    ticket: &Ticket,
    source: &FileReader,
    algorithm: Algorithm,
) -> S3Result<String> {
    let size = source.info().size;
    let _memory = ticket.transfer(size).await?;
    let (mut pieces, mut hasher) = (source.read(0..size), Hasher::new(algorithm));
    while let Some(piece) = pieces.next().await {
        ticket.turn_for_piece().await?;
        let _place = ticket.place_for_piece().await?;
        hasher = hasher.update_large(piece.map_err(|error| from_files(&error))?).await?;
    }
    ticket.resume().await?;
    Ok(encode(&hasher.finish()))
}

/// Makes a copy with bytes of its own.
async fn rewrite(
    gateway: &Gateway,
    ticket: &Ticket,
    source: &FileReader,
    to: &FilePath,
    mut options: CreateOptions,
    encryption_mode: &EncryptionMode,
    algorithm: Option<Algorithm>,
) -> S3Result<FileInfo> {
    let bytes = part_range(None, source.info().size)
        .map_err(|_| too_large("copy with another encryption", PART_BYTES_MAX))?;
    let _memory = ticket.transfer(bytes.end).await?;
    options.attributes.keep_for(Operation::Reencrypt);
    // The checksum is made anew, perhaps of another kind.
    options.attributes.remove(Field::Checksum);
    ChecksumKind::FullObject.store(&mut options.attributes);
    let key = encryption_mode.apply(&mut options.attributes);
    let writer = gateway
        .files
        .create(to.bucket(), to.key(), options)
        .await
        .map_err(|error| from_files(&error))?;
    let writer = encrypting(key, writer, WHOLE, None);
    let copied = copy_bytes(ticket, source, bytes, writer, algorithm).await;
    copied.map(|(info, _)| info)
}

/// A copy reads the tags of its source and sets those of its target, and a policy may deny either.
fn check_tags_may_go_along(
    extensions: &Extensions,
    source: &FileInfo,
    from: &FilePath,
    to: &FilePath,
) -> S3Result<()> {
    if from == to || !source.attributes.has(Field::Tags) {
        return Ok(());
    }
    let is_hidden = |sought: &SoughtObject| sought.forbids(Action::GET_TAGS, source);
    if extensions.get().is_some_and(is_hidden)
        || Rights::of(extensions)?.forbids(Action::PUT_TAGS, (to.bucket(), to.key()), source)
    {
        return Err(s3_error!(
            AccessDenied,
            "a policy denies reading the source's tags, or setting the target's; copy it with x-amz-tagging-directive: REPLACE"
        ));
    }
    Ok(())
}

/// Whether metadata or tags come with the request, and not from the source.
fn is_replace(directive: Option<&str>) -> S3Result<bool> {
    match directive {
        None | Some("" | "COPY") => Ok(false),
        Some("REPLACE") => Ok(true),
        Some(other) => {
            Err(s3_error!(InvalidArgument, "a directive is COPY or REPLACE, not {other:?}"))
        }
    }
}

fn is_missing(error: &FilesError, path: &FilePath) -> bool {
    matches!(error, FilesError::NoSuchKey { bucket, key } if bucket == path.bucket() && key == path.key())
}

/// Whether it was the source, pinned by its tag, that no longer is what it was.
async fn was_replaced(gateway: &Gateway, from: &FilePath, options: &CopyOptions) -> bool {
    let Some(pinned) = &options.source_etag else { return false };
    let now = gateway.files.stat(from.bucket(), from.key()).await;
    now.is_ok_and(|now| now.etag != *pinned)
}

pub(super) async fn upload_part_copy(
    gateway: &Gateway,
    request: S3Request<UploadPartCopyInput>,
) -> S3Result<S3Response<UploadPartCopyOutput>> {
    let S3Request { input, headers, extensions, .. } = request;
    let number = part_number(input.part_number)?;
    let (from, version) = source(gateway, input.copy_source).await?;
    let path = (from.bucket(), from.key());
    let reader = Opened::open(&extensions, &*gateway.files, path, version).await;
    let reader = reader.map_err(|error| from_source(&error, version))?;
    let reader = unlock(reader, &headers, encryption::OF_SOURCE)?;
    let reader = gateway.unwrap_for(reader).await?;
    ReadConditions::from_headers(&headers, OF_SOURCE).require(reader.info())?;
    let bytes = part_range(input.copy_source_range.as_deref(), reader.info().size)?;
    let ticket = Ticket::of(&extensions)?;
    let _memory = ticket.transfer(bytes.end - bytes.start).await?;
    let (upload, algorithm) =
        gateway.upload(&input.bucket, &input.key, stored_upload_id(&input.upload_id)).await?;
    let key = gateway.key_of_upload(&upload, &headers).await?;
    let writer = gateway
        .files
        .upload_part(&input.bucket, &input.key, stored_upload_id(&input.upload_id), number)
        .await
        .map_err(|error| from_files(&error))?;
    let writer = encrypting(key, writer, number, None);
    let (info, checksum) = copy_bytes(ticket, &reader, bytes, writer, Some(algorithm)).await?;
    let mut result = CopyPartResult {
        e_tag: Some(etag(&info.etag)),
        last_modified: Some(timestamp(info.modified)),
        ..CopyPartResult::default()
    };
    set_checksum!(result, checksum);
    let output = UploadPartCopyOutput {
        copy_part_result: Some(result),
        copy_source_version_id: version_id(from.key(), reader.info()),
        ..UploadPartCopyOutput::default()
    };
    Ok(with_encryption_headers(S3Response::new(output), &upload, &headers))
}

async fn copy_bytes(
    ticket: &Ticket,
    reader: &FileReader,
    bytes: Bytes<u64>,
    mut writer: Box<dyn FileWriter>,
    algorithm: Option<Algorithm>,
) -> S3Result<(FileInfo, Option<(Algorithm, String)>)> {
    let failed = |error| from_files(&error);
    let (mut pieces, mut hasher) = (reader.read(bytes), algorithm.map(Hasher::new));
    while let Some(piece) = pieces.next().await.transpose().map_err(failed)? {
        ticket.turn_for_piece().await?;
        let _place = ticket.place_for_piece().await?;
        if let Some(running) = hasher {
            hasher = Some(running.update_large(piece.clone()).await?);
        }
        writer.write(piece).await.map_err(failed)?;
    }
    ticket.resume().await?;
    let checksum = algorithm.zip(hasher.map(|it| encode(&it.finish())));
    let mut options = FinishOptions::default();
    if let Some(checksum) = &checksum {
        fields::store_checksum(checksum, &mut options);
    }
    Ok((writer.finish(options).await.map_err(failed)?, checksum))
}

/// The range of a part's source: `bytes=FIRST-LAST`, which must lie within the object.
fn part_range(range: Option<&str>, size: u64) -> S3Result<Bytes<u64>> {
    let bytes = match range {
        None => 0..size,
        Some(range) => match Range::parse(range) {
            Ok(Range::Int { first, last: Some(last) }) if last < size => first..last + 1,
            Ok(Range::Int { last: Some(_), .. }) => {
                return Err(s3_error!(InvalidRange, "the source has only {size} bytes"));
            }
            _ => {
                return Err(s3_error!(
                    InvalidArgument,
                    "x-amz-copy-source-range must be of the form bytes=first-last"
                ));
            }
        },
    };
    if bytes.end - bytes.start > PART_BYTES_MAX {
        return Err(too_large("part", PART_BYTES_MAX));
    }
    Ok(bytes)
}

/// The error of a source that cannot be read. To name a delete marker is the request's fault.
fn from_source(error: &FilesError, asked: Option<Version>) -> S3Error {
    match error {
        FilesError::DeleteMarker { .. } if asked.is_some() => {
            s3_error!(InvalidRequest, "the version to copy is a delete marker")
        }
        error => from_read(error, asked),
    }
}

async fn source(gateway: &Gateway, source: CopySource) -> S3Result<(FilePath, Option<Version>)> {
    match source {
        CopySource::Bucket { bucket, key, version_id } => {
            let from = path(bucket.into(), key.into())?;
            let version = gateway.version(from.bucket(), from.key(), version_id.as_deref()).await?;
            Ok((from, version))
        }
        _ => Err(not_implemented("a source that is an access point")),
    }
}

fn path(bucket: String, key: String) -> S3Result<FilePath> {
    FilePath::new(&bucket, &key).map_err(|error| from_files(&error))
}
