//! GetObject and HeadObject.

use std::ops::Range as Bytes;

use hyper::StatusCode;
use hyper::header::{CONTENT_RANGE, ETAG, HeaderMap, HeaderName, HeaderValue, LAST_MODIFIED};
use onefold_files::FileInfo;
use onefold_files::attributes::{ClassName, Value};
use s3s::dto::*;
use s3s::{S3Error, S3Request, S3Response, S3Result, s3_error};

use super::download::Download;
use super::encryption::{OF_OBJECT, unlock, with_encryption_headers};
use super::listing::checksum_type;
use super::{Gateway, lock, pacing, tagging};
use crate::access::{Opened, Rights};
use crate::admission::Ticket;
use crate::checksums::Algorithm;
use crate::conditions::{ReadConditions, Verdict};
use crate::convert::{etag, http_date, part_number, set_checksum, size};
use crate::errors::{custom, from_files, from_read};
use crate::parts::{PartChecksums, PartSizes};
use crate::policy::Action;
use crate::response_patch::ResponsePatch;
use crate::version_ids::version_id;
use crate::{content_headers, fields};

/// For which `s3s` has a field in GetObject alone.
const TAG_COUNT: HeaderName = HeaderName::from_static("x-amz-tagging-count");

/// The part of an object that an answer is about.
struct Selection {
    bytes: Bytes<u64>,
    /// `Content-Range`, when it is not the whole object.
    header: Option<String>,
    /// Of how many parts the object was made, when one of them was asked for.
    parts: Option<i32>,
    /// The checksum of these bytes, if it is known.
    checksum: Option<(Algorithm, String)>,
}

/// Opens the object, checks the conditions, selects its bytes and fills in what GetObject and HeadObject
/// answer alike. Their types have the same fields and no trait in common.
macro_rules! describe {
    ($output:ident, $gateway:ident, $request:expr) => {{
        let S3Request { input, headers, extensions, .. } = $request;
        let rights = Rights::of(extensions)?;
        let version =
            $gateway.version(&input.bucket, &input.key, input.version_id.as_deref()).await?;
        let path = (input.bucket.as_str(), input.key.as_str());
        let reader = Opened::open(extensions, &*$gateway.files, path, version).await;
        let reader = reader.map_err(|error| from_read(&error, version))?;
        let reader = unlock(reader, headers, OF_OBJECT)?;
        let info = reader.info();
        check(&ReadConditions::from_headers(headers, ""), info)?;
        let range = input.range.filter(|_| ReadConditions::allow_range(headers, info));
        let selection = select(range, input.part_number, info)?;
        let mut locked = lock::lock_status(&info.attributes);
        if locked.hold.is_some() && rights.forbids(Action::GET_LEGAL_HOLD, path, info) {
            locked.hold = None;
        }
        if locked.mode.is_some() && rights.forbids(Action::GET_RETENTION, path, info) {
            locked.mode = None;
            locked.until = None;
        }
        let metadata: Metadata = info.attributes.metadata.clone().into_iter().collect();
        let mut output = $output {
            accept_ranges: Some("bytes".to_owned()),
            content_length: Some(size(selection.bytes.end - selection.bytes.start)),
            content_range: selection.header.clone(),
            e_tag: Some(etag(&info.etag)),
            last_modified: Some(http_date(info.modified)),
            metadata: (!metadata.is_empty()).then_some(metadata),
            object_lock_legal_hold_status: locked.hold,
            object_lock_mode: locked.mode,
            object_lock_retain_until_date: locked.until,
            parts_count: selection.parts,
            storage_class: ClassName::of(&info.attributes).map(|class| StorageClass::from(class.0)),
            version_id: version_id(&input.key, info),
            ..$output::default()
        };
        let with_checksums = is_enabled(input.checksum_mode.as_ref());
        if with_checksums && let Some(checksum) = selection.checksum.clone() {
            output.checksum_type = checksum_type(info);
            set_checksum!(output, Some(checksum));
        }
        if version.is_none() && rights.has_lifecycle() {
            output.expiration = $gateway.expiration(&input.bucket, &input.key, info).await;
        }
        (reader, selection, output)
    }};
}

pub(super) async fn get_object(
    gateway: &Gateway,
    request: S3Request<GetObjectInput>,
) -> S3Result<S3Response<GetObjectOutput>> {
    let (reader, selection, mut output) = describe!(GetObjectOutput, gateway, &request);
    let reader = gateway.unwrap_for(reader).await?;
    let share = Ticket::of(&request.extensions)?.share()?.clone();
    let info = reader.info();
    let described = content_headers::of(&request.input.key, &info.attributes, &request.uri)?;
    output.tag_count = tagging::count(info);
    let length = selection.bytes.end - selection.bytes.start;
    let pieces = pacing::read(&reader, selection.bytes, share);
    let download = Download::start(pieces, length).await;
    let download = download.map_err(|error| from_files(&error))?;
    output.body = Some(StreamingBlob::new(download));
    let mut response = S3Response::new(output);
    response.headers = described;
    Ok(with_encryption_headers(response, &info.attributes, &request.headers))
}

pub(super) async fn head_object(
    gateway: &Gateway,
    request: S3Request<HeadObjectInput>,
) -> S3Result<S3Response<HeadObjectOutput>> {
    let (reader, _, output) = describe!(HeadObjectOutput, gateway, &request);
    let info = reader.info();
    // For GetObject `s3s` gives a part of an object its status.
    let is_part = output.content_range.is_some();
    let status = if is_part { StatusCode::PARTIAL_CONTENT } else { StatusCode::OK };
    let mut response = ResponsePatch::Status(status).of(output);
    response.headers = content_headers::of(&request.input.key, &info.attributes, &request.uri)?;
    let tags = tagging::count(info).map(HeaderValue::from);
    response.headers.extend(tags.map(|tags| (TAG_COUNT, tags)));
    Ok(with_encryption_headers(response, &info.attributes, &request.headers))
}

fn is_enabled(mode: Option<&ChecksumMode>) -> bool {
    mode.is_some_and(|mode| mode.as_str() == ChecksumMode::ENABLED)
}

/// The validators that a "not modified" carries (RFC 9110, section 15.4.5).
fn check(conditions: &ReadConditions, info: &FileInfo) -> S3Result<()> {
    match conditions.judge(info) {
        Verdict::Proceed => Ok(()),
        Verdict::PreconditionFailed => Err(s3_error!(
            PreconditionFailed,
            "at least one of the preconditions you specified did not hold"
        )),
        Verdict::NotModified => {
            let mut error = s3_error!(NotModified, "not modified");
            error.set_status_code(StatusCode::NOT_MODIFIED);
            let mut headers = HeaderMap::new();
            if let Ok(value) = etag(&info.etag).to_http_header() {
                headers.insert(ETAG, value);
            }
            let mut date = Vec::new();
            let formatted = http_date(info.modified).format(TimestampFormat::HttpDate, &mut date);
            if let (Ok(()), Ok(value)) = (formatted, HeaderValue::from_bytes(&date)) {
                headers.insert(LAST_MODIFIED, value);
            }
            error.set_headers(headers);
            Err(error)
        }
    }
}

fn select(range: Option<Range>, part: Option<i32>, info: &FileInfo) -> S3Result<Selection> {
    let selection = match (range, part) {
        (None, None) => {
            let checksum = fields::checksum(&info.attributes);
            return Ok(Selection { bytes: 0..info.size, header: None, parts: None, checksum });
        }
        (Some(_), Some(_)) => {
            return Err(s3_error!(
                InvalidRequest,
                "cannot specify both Range header and partNumber query parameter"
            ));
        }
        (Some(range), None) => {
            let bytes = range.check(info.size).map_err(|_| invalid_range(info.size))?;
            if bytes.is_empty() {
                return Err(invalid_range(info.size));
            }
            Selection { bytes, header: None, parts: None, checksum: None }
        }
        (None, Some(number)) => part_of(number, info)?,
    };
    let Bytes { start, end } = selection.bytes;
    let header = (start < end).then(|| format!("bytes {start}-{}/{}", end - 1, info.size));
    Ok(Selection { header, ..selection })
}

/// A part; an object that was not made of parts is one.
fn part_of(number: i32, info: &FileInfo) -> S3Result<Selection> {
    let number = part_number(number)?;
    let sizes = PartSizes::of_object(info);
    let (bytes, checksum) = match &sizes {
        Some(sizes) => (sizes.range(number), PartChecksums::of_part(&info.attributes, number)),
        None => ((number == 1).then_some(0..info.size), fields::checksum(&info.attributes)),
    };
    let bytes = bytes.ok_or_else(|| {
        let status = StatusCode::RANGE_NOT_SATISFIABLE;
        custom("InvalidPartNumber", status, "the requested part number is not satisfiable")
    })?;
    let parts = sizes.and_then(|sizes| i32::try_from(sizes.count()).ok());
    Ok(Selection { bytes, header: None, parts, checksum })
}

fn invalid_range(size: u64) -> S3Error {
    let mut error = s3_error!(
        InvalidRange,
        "the requested range is not satisfiable: the object has {size} bytes"
    );
    let mut headers = HeaderMap::new();
    if let Ok(value) = HeaderValue::from_str(&format!("bytes */{size}")) {
        headers.insert(CONTENT_RANGE, value);
    }
    error.set_headers(headers);
    error
}
