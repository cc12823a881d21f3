//! Multipart uploads, except for receiving the bytes of parts.

use hyper::header::HOST;
use onefold_files::attributes::Value;
use onefold_files::encryption::parts_header;
use onefold_files::limits::{ATTRIBUTE_BYTES_MAX, PAGE_ENTRIES_MAX};
use onefold_files::{Attributes, CreateOptions, FileInfo, FilesError, FinishOptions, PartInfo};
use s3s::dto::*;
use s3s::{S3Request, S3Response, S3Result, s3_error};

use super::encryption::with_encryption_headers;
use super::listing::common_prefixes;
use super::lock::RequestedLock;
use super::{Gateway, upload_id};
use crate::access::Rights;
use crate::acl::ToOwner;
use crate::attributes;
use crate::checksums::{Algorithm, Announced, ChecksumKind, bad_digest, combine};
use crate::conditions::write_condition;
use crate::convert::{
    KeyEncoding, etag, initiator, page_limit, part_number, set_checksum, size, stored_upload_id,
    timestamp,
};
use crate::credentials::Peer;
use crate::errors::from_files;
use crate::fields::{self, UploadChecksum};
use crate::parts::{PartChecksums, PartSizes};
use crate::response_patch::{ResponsePatch, document_of, with_keys};
use crate::version_ids::version_id;

/// Most bytes of the header with an object's checksum.
const CHECKSUM_BYTES_MAX: usize = 100;

pub(super) async fn create_multipart_upload(
    gateway: &Gateway,
    request: S3Request<CreateMultipartUploadInput>,
) -> S3Result<S3Response<CreateMultipartUploadOutput>> {
    let S3Request { input, headers, extensions, .. } = request;
    let mut attributes = gateway
        .new_attributes(&extensions, &input.bucket, &headers, input.content_type, input.metadata)
        .await?;
    let asked = RequestedLock {
        mode: input.object_lock_mode,
        until: input.object_lock_retain_until_date,
        hold: input.object_lock_legal_hold_status,
    };
    gateway.store_lock(&input.bucket, asked, &mut attributes).await?;
    let checksum = UploadChecksum::from_request(
        input.checksum_algorithm.as_ref().map(ChecksumAlgorithm::as_str),
        input.checksum_type.as_ref().map(ChecksumType::as_str),
    )?;
    checksum.unwrap_or_else(UploadChecksum::fallback).store(&mut attributes);
    gateway.encryption(&headers, &extensions).await?.apply(&mut attributes);
    let options = CreateOptions { attributes: attributes.clone(), ..CreateOptions::default() };
    let upload = gateway.files.create_upload(&input.bucket, &input.key, options).await;
    let upload = upload.map_err(|error| from_files(&error))?;
    let end = gateway.upload_end(&input.bucket, &input.key).await;
    let (abort_date, abort_rule_id) = end.unzip();
    let output = CreateMultipartUploadOutput {
        abort_date,
        abort_rule_id,
        bucket: Some(input.bucket),
        key: Some(input.key),
        upload_id: Some(format!("{}{upload}", upload_id::prefix(gateway).await)),
        checksum_algorithm: checksum
            .as_ref()
            .map(|wanted| ChecksumAlgorithm::from_static(wanted.algorithm.name())),
        checksum_type: checksum.map(|wanted| ChecksumType::from(wanted.kind)),
        ..CreateMultipartUploadOutput::default()
    };
    let document = ResponsePatch::Document(document_of(&output)?);
    let response = document.of(CreateMultipartUploadOutput { key: None, ..output });
    Ok(with_encryption_headers(response, &attributes, &headers))
}

impl UploadChecksum {
    /// What an object gets of which nobody said anything.
    fn fallback() -> Self {
        Self { algorithm: Announced::DEFAULT.algorithm, kind: ChecksumKind::FullObject }
    }

    fn from_request(algorithm: Option<&str>, kind: Option<&str>) -> S3Result<Option<Self>> {
        let Some(name) = algorithm else {
            return match kind {
                None => Ok(None),
                Some(_) => Err(s3_error!(
                    InvalidRequest,
                    "x-amz-checksum-type needs x-amz-checksum-algorithm beside it"
                )),
            };
        };
        let algorithm = Algorithm::requested(name)?;
        let kind = kind.unwrap_or(algorithm.default_type().name());
        let Some(kind) = ChecksumKind::from_name(kind).filter(|kind| algorithm.allows_type(*kind))
        else {
            return Err(s3_error!(
                InvalidRequest,
                "the checksum type {kind} cannot be used with the algorithm {name}"
            ));
        };
        Ok(Some(Self { algorithm, kind }))
    }
}

pub(super) async fn complete_multipart_upload(
    gateway: &Gateway,
    request: S3Request<CompleteMultipartUploadInput>,
) -> S3Result<S3Response<CompleteMultipartUploadOutput>> {
    let S3Request { input, headers, uri, extensions, .. } = request;
    let condition = write_condition(&headers)?;
    let named = input.multipart_upload.and_then(|upload| upload.parts).unwrap_or_default();
    let parts = named_parts(&named)?;
    let host = headers.get(HOST).and_then(|host| host.to_str().ok()).unwrap_or_default();
    let scheme = extensions.get().map_or("http", Peer::scheme);
    let location = format!("{scheme}://{host}{}", uri.path());
    let target = Target {
        bucket: &input.bucket,
        key: &input.key,
        upload: stored_upload_id(&input.upload_id),
        location,
    };
    let (upload, uploaded) = match gateway.uploaded(&target).await {
        Ok(found) => found,
        Err(error) => return repeated(gateway, &target, &parts, error).await,
    };
    let chosen = chosen_parts(&named, &parts, &uploaded)?;
    check_size(input.mpu_object_size, &chosen)?;
    let announced = Announced::of_parts(&headers)?;
    let wanted = UploadChecksum::of(&upload.attributes);
    check_type(input.checksum_type.as_ref(), wanted.as_ref())?;
    let checksum = object_checksum(wanted.as_ref(), announced.as_ref(), &chosen)?;
    let mut added = part_attributes(wanted, &chosen, &upload.attributes)?;
    if let Some(checksum) = &checksum {
        fields::store_checksum(checksum, &mut added);
    }
    let options = FinishOptions { headers: added.headers, ..FinishOptions::default() };
    let completed = gateway
        .files
        .complete_upload(target.bucket, target.key, target.upload, &parts, condition, options)
        .await;
    match completed {
        Ok(info) => completed_output(gateway, &target, &info).await,
        Err(error) => repeated(gateway, &target, &parts, error).await,
    }
}

/// What the object of an upload keeps of its parts. Their checksums are left out where there is no room.
fn part_attributes(
    wanted: Option<UploadChecksum>,
    parts: &[&PartInfo],
    upload: &Attributes,
) -> S3Result<Attributes> {
    let mut added = Attributes::default();
    if upload.is_encrypted() {
        added.complete([parts_header(parts).map_err(|error| from_files(&error))?]);
    }
    let sizes = Some(PartSizes::new(parts.iter().map(|part| part.size)));
    PartSizes::replace(sizes.filter(PartSizes::is_storable), &mut added);
    let checksums = wanted.and_then(|UploadChecksum { algorithm, .. }| {
        let values =
            parts.iter().map(|part| fields::checksum_by(algorithm, *part).map(str::to_owned));
        Some(PartChecksums { algorithm, values: values.collect::<Option<_>>()? })
    });
    PartChecksums::replace(checksums.filter(PartChecksums::is_storable), &mut added);
    if upload.size_bytes() + added.size_bytes() + CHECKSUM_BYTES_MAX > ATTRIBUTE_BYTES_MAX {
        PartChecksums::replace(None, &mut added);
    }
    Ok(added)
}

/// What a request about an upload names.
struct Target<'a> {
    bucket: &'a str,
    key: &'a str,
    upload: &'a str,
    /// The address of the object.
    location: String,
}

async fn completed_output(
    gateway: &Gateway,
    target: &Target<'_>,
    info: &FileInfo,
) -> S3Result<S3Response<CompleteMultipartUploadOutput>> {
    let mut output = CompleteMultipartUploadOutput {
        bucket: Some(target.bucket.to_owned()),
        key: Some(target.key.to_owned()),
        e_tag: Some(etag(&info.etag)),
        location: Some(target.location.clone()),
        expiration: gateway.expiration(target.bucket, target.key, info).await,
        version_id: version_id(target.key, info),
        ..CompleteMultipartUploadOutput::default()
    };
    let checksum = fields::checksum(&info.attributes);
    if checksum.is_some() {
        output.checksum_type = ChecksumKind::of(&info.attributes).map(ChecksumType::from);
    }
    set_checksum!(output, checksum);
    let document = ResponsePatch::Document(document_of(&output)?);
    let response = document.of(CompleteMultipartUploadOutput { key: None, ..output });
    Ok(with_encryption_headers(response, &info.attributes, &Default::default()))
}

/// A completion whose answer was lost is sent again, and finds its upload gone. If the object is the
/// one that these parts make, the first attempt succeeded, and so does this one.
async fn repeated(
    gateway: &Gateway,
    target: &Target<'_>,
    parts: &[(u16, String)],
    error: FilesError,
) -> S3Result<S3Response<CompleteMultipartUploadOutput>> {
    if matches!(error, FilesError::NoSuchUpload { .. })
        && let Ok(info) = gateway.files.stat(target.bucket, target.key).await
        && info.etag == onefold_files::etag::multipart(parts.iter().map(|(_, tag)| tag.as_str()))
    {
        return completed_output(gateway, target, &info).await;
    }
    Err(from_files(&error))
}

/// The parts that the client names: at least one, ascending, each with its tag.
fn named_parts(named: &[CompletedPart]) -> S3Result<Vec<(u16, String)>> {
    if named.is_empty() {
        return Err(s3_error!(MalformedXML, "at least one part must be named"));
    }
    let parts: S3Result<Vec<(u16, String)>> = named
        .iter()
        .map(|part| {
            let number =
                part.part_number.ok_or_else(|| s3_error!(MalformedXML, "PartNumber is missing"))?;
            let etag =
                part.e_tag.as_ref().ok_or_else(|| s3_error!(MalformedXML, "ETag is missing"))?;
            Ok((part_number(number)?, etag.value().to_owned()))
        })
        .collect();
    let parts = parts?;
    if parts.windows(2).any(|pair| pair[0].0 >= pair[1].0) {
        return Err(from_files(&FilesError::InvalidPartOrder));
    }
    Ok(parts)
}

/// The uploaded parts behind the named ones, in their order.
fn chosen_parts<'a>(
    named: &[CompletedPart],
    parts: &[(u16, String)],
    uploaded: &'a [PartInfo],
) -> S3Result<Vec<&'a PartInfo>> {
    let pairs = named.iter().zip(parts);
    let chosen = pairs.map(|(named, (number, etag))| {
        let index = uploaded.binary_search_by_key(number, |part| part.number).ok();
        let part = index.map(|index| &uploaded[index]).filter(|part| part.etag == *etag);
        let part = part.filter(|part| has_checksums(named, part));
        part.ok_or_else(|| {
            s3_error!(
                InvalidPart,
                "part {number} was not uploaded, or has another ETag or checksum than the one given"
            )
        })
    });
    chosen.collect()
}

fn has_checksums(named: &CompletedPart, part: &PartInfo) -> bool {
    let given = [
        (Algorithm::Crc32, named.checksum_crc32.as_deref()),
        (Algorithm::Crc32c, named.checksum_crc32c.as_deref()),
        (Algorithm::Crc64Nvme, named.checksum_crc64nvme.as_deref()),
        (Algorithm::Sha1, named.checksum_sha1.as_deref()),
        (Algorithm::Sha256, named.checksum_sha256.as_deref()),
        (Algorithm::Sha512, named.checksum_sha512.as_deref()),
        (Algorithm::Md5, named.checksum_md5.as_deref()),
        (Algorithm::XxHash64, named.checksum_xxhash64.as_deref()),
        (Algorithm::XxHash3, named.checksum_xxhash3.as_deref()),
        (Algorithm::XxHash128, named.checksum_xxhash128.as_deref()),
    ];
    let mut given = given.into_iter().filter_map(|(algorithm, given)| Some((algorithm, given?)));
    given.all(|(algorithm, given)| {
        fields::checksum_by(algorithm, part).is_none_or(|kept| kept == given)
    })
}

fn check_type(given: Option<&ChecksumType>, wanted: Option<&UploadChecksum>) -> S3Result<()> {
    match (given, wanted) {
        (Some(given), Some(wanted)) if given.as_str() != wanted.kind.name() => Err(s3_error!(
            InvalidRequest,
            "the upload was created with the checksum type {}, not {}",
            wanted.kind.name(),
            given.as_str()
        )),
        _ => Ok(()),
    }
}

fn check_size(expected: Option<MpuObjectSize>, parts: &[&PartInfo]) -> S3Result<()> {
    let actual: u64 = parts.iter().map(|part| part.size).sum();
    match expected {
        Some(expected) if u64::try_from(expected) != Ok(actual) => Err(s3_error!(
            InvalidRequest,
            "x-amz-mp-object-size is {expected}, but the parts have {actual} bytes together"
        )),
        _ => Ok(()),
    }
}

/// The object's checksum from those of its parts, compared with the one that the request gives.
/// Without the algorithm announced at the upload's creation, or with a part that came without, the
/// object has none; but an announced value that cannot be verified is refused.
fn object_checksum(
    wanted: Option<&UploadChecksum>,
    announced: Option<&(Algorithm, String)>,
    parts: &[&PartInfo],
) -> S3Result<Option<(Algorithm, String)>> {
    let checksum = wanted.and_then(|wanted| {
        let values: Option<Vec<(&str, u64)>> = parts
            .iter()
            .map(|part| Some((fields::checksum_by(wanted.algorithm, *part)?, part.size)))
            .collect();
        Some((wanted.algorithm, combine(wanted.algorithm, wanted.kind, &values?)?))
    });
    let Some((algorithm, expected)) = announced else { return Ok(checksum) };
    match &checksum {
        Some((actual, text)) if actual == algorithm => {
            // A composite checksum may be given without the number of parts behind it.
            if text == expected || text.split('-').next() == Some(expected) {
                Ok(checksum)
            } else {
                Err(bad_digest(*algorithm))
            }
        }
        _ => Err(s3_error!(
            InvalidRequest,
            "{} cannot be verified: the upload and its parts were not made with this algorithm",
            algorithm.header()
        )),
    }
}

impl Gateway {
    /// The attributes of an upload, and the algorithm of the checksums that its parts are to have.
    pub(super) async fn upload(
        &self,
        bucket: &str,
        key: &str,
        upload: &str,
    ) -> S3Result<(Attributes, Algorithm)> {
        let page = self
            .files
            .list_parts(bucket, key, upload, 0, 1)
            .await
            .map_err(|error| from_files(&error))?;
        let algorithm = UploadChecksum::of(&page.options.attributes)
            .unwrap_or_else(UploadChecksum::fallback)
            .algorithm;
        Ok((page.options.attributes, algorithm))
    }

    /// How the upload was created, and all its parts by number.
    async fn uploaded(
        &self,
        target: &Target<'_>,
    ) -> Result<(CreateOptions, Vec<PartInfo>), FilesError> {
        let Target { bucket, key, upload, .. } = *target;
        let mut page = self.files.list_parts(bucket, key, upload, 0, PAGE_ENTRIES_MAX).await?;
        let mut parts = std::mem::take(&mut page.parts);
        while let Some(after) = page.next {
            page = self.files.list_parts(bucket, key, upload, after, PAGE_ENTRIES_MAX).await?;
            parts.append(&mut page.parts);
        }
        Ok((page.options, parts))
    }
}

pub(super) async fn abort_multipart_upload(
    gateway: &Gateway,
    request: S3Request<AbortMultipartUploadInput>,
) -> S3Result<S3Response<AbortMultipartUploadOutput>> {
    let input = request.input;
    let aborted = gateway
        .files
        .abort_upload(&input.bucket, &input.key, stored_upload_id(&input.upload_id))
        .await;
    aborted.map_err(|error| from_files(&error))?;
    Ok(S3Response::new(AbortMultipartUploadOutput::default()))
}

pub(super) async fn list_parts(
    gateway: &Gateway,
    request: S3Request<ListPartsInput>,
) -> S3Result<S3Response<ListPartsOutput>> {
    let S3Request { input, extensions, .. } = request;
    let ownership = Rights::of(&extensions)?.ownership();
    let limit = page_limit(input.max_parts, "max-parts")?;
    let after = input.part_number_marker.unwrap_or(0);
    let after = u32::try_from(after)
        .map_err(|_| s3_error!(InvalidArgument, "part-number-marker must not be negative"))?;
    let after = u16::try_from(after).unwrap_or(u16::MAX);
    let page = gateway
        .files
        .list_parts(
            &input.bucket,
            &input.key,
            stored_upload_id(&input.upload_id),
            after,
            limit.max(1),
        )
        .await
        .map_err(|error| from_files(&error))?;
    let wanted = UploadChecksum::of(&page.options.attributes);
    let owner = ownership.owner_of(&page.options.attributes).to_owner();
    let mut parts = page.parts;
    parts.truncate(limit);
    let last = parts.last().map_or(0, |part| part.number);
    let parts = parts.into_iter().map(|info| {
        let checksum = fields::checksum(&info);
        let mut part = Part {
            e_tag: Some(etag(&info.etag)),
            last_modified: Some(timestamp(info.modified)),
            part_number: Some(i32::from(info.number)),
            size: Some(size(info.size)),
            ..Part::default()
        };
        set_checksum!(part, checksum);
        part
    });
    let next = page.next.filter(|_| limit > 0);
    with_keys(ListPartsOutput {
        bucket: Some(input.bucket),
        key: Some(input.key),
        upload_id: Some(input.upload_id),
        is_truncated: Some(next.is_some()),
        max_parts: i32::try_from(limit).ok(),
        part_number_marker: Some(i32::from(after)),
        // On the last page too: MinIO's SDK for Java requires it.
        next_part_number_marker: Some(i32::from(next.unwrap_or(last))),
        parts: Some(parts.collect()),
        initiator: Some(initiator(&owner)),
        owner: Some(owner),
        storage_class: Some(attributes::storage_class(&page.options.attributes).into()),
        checksum_algorithm: wanted
            .as_ref()
            .map(|wanted| ChecksumAlgorithm::from_static(wanted.algorithm.name())),
        checksum_type: wanted.map(|wanted| ChecksumType::from(wanted.kind)),
        ..ListPartsOutput::default()
    })
}

pub(super) async fn list_multipart_uploads(
    gateway: &Gateway,
    request: S3Request<ListMultipartUploadsInput>,
) -> S3Result<S3Response<ListMultipartUploadsOutput>> {
    let S3Request { input, extensions, .. } = request;
    let owner = Rights::of(&extensions)?.ownership().owner.to_owner();
    let encoding = KeyEncoding::parse(input.encoding_type.as_ref())?;
    let limit = page_limit(input.max_uploads, "max-uploads")?;
    let prefix = input.prefix.clone().unwrap_or_default();
    let delimiter = input.delimiter.clone().filter(|delimiter| !delimiter.is_empty());
    let marker = input.key_marker.clone().filter(|marker| !marker.is_empty());
    let after = marker.map(|key| {
        (
            key,
            input
                .upload_id_marker
                .as_deref()
                .filter(|id| !id.is_empty())
                .map(|id| stored_upload_id(id).to_owned()),
        )
    });
    let mut listing = Uploads::default();
    listing.fill(gateway, &input.bucket, &prefix, delimiter.as_deref(), after, limit).await?;
    let id_prefix = upload_id::prefix(gateway).await;
    let shown = |id| format!("{id_prefix}{id}");
    let uploads = listing.uploads.into_iter().map(|mut upload| {
        upload.upload_id = upload.upload_id.map(shown);
        upload.key = upload.key.map(|key| encoding.apply(key));
        upload.initiator = Some(initiator(&owner));
        upload.owner = Some(owner.clone());
        upload
    });
    let (next_key, next_id) = listing.next.unzip();
    with_keys(ListMultipartUploadsOutput {
        bucket: Some(input.bucket),
        uploads: Some(uploads.collect()),
        common_prefixes: Some(common_prefixes(listing.prefixes, encoding)),
        prefix: Some(encoding.apply(prefix)),
        delimiter: input.delimiter.map(|delimiter| encoding.apply(delimiter)),
        encoding_type: encoding.name(),
        key_marker: Some(encoding.apply(input.key_marker.unwrap_or_default())),
        upload_id_marker: Some(input.upload_id_marker.unwrap_or_default()),
        is_truncated: Some(next_key.is_some()),
        next_key_marker: next_key.map(|key| encoding.apply(key)),
        next_upload_id_marker: next_id.map(shown),
        max_uploads: i32::try_from(limit).ok(),
        ..ListMultipartUploadsOutput::default()
    })
}

/// A page of uploads, those behind a delimiter rolled up.
#[derive(Default)]
struct Uploads {
    uploads: Vec<MultipartUpload>,
    prefixes: Vec<String>,
    next: Option<(String, String)>,
}

impl Uploads {
    async fn fill(
        &mut self,
        gateway: &Gateway,
        bucket: &str,
        prefix: &str,
        delimiter: Option<&str>,
        mut after: Option<(String, Option<String>)>,
        limit: usize,
    ) -> S3Result<()> {
        loop {
            let page = gateway
                .files
                .list_uploads(bucket, prefix, after.take(), limit.max(1))
                .await
                .map_err(|error| from_files(&error))?;
            for upload in page.uploads {
                let rolled_up = delimiter.and_then(|delimiter| {
                    let rest = upload.key.strip_prefix(prefix)?;
                    let end = prefix.len() + rest.find(delimiter)? + delimiter.len();
                    Some(&upload.key[..end])
                });
                let is_known =
                    rolled_up.is_some() && rolled_up == self.prefixes.last().map(String::as_str);
                if !is_known && self.uploads.len() + self.prefixes.len() >= limit {
                    return Ok(());
                }
                self.next = Some((upload.key.clone(), upload.upload.clone()));
                match rolled_up {
                    Some(_) if is_known => {}
                    Some(rolled_up) => self.prefixes.push(rolled_up.to_owned()),
                    None => self.uploads.push(MultipartUpload {
                        initiated: Some(timestamp(upload.created)),
                        key: Some(upload.key),
                        storage_class: Some(StorageClass::from_static(StorageClass::STANDARD)),
                        upload_id: Some(upload.upload),
                        ..MultipartUpload::default()
                    }),
                }
            }
            let Some((key, upload)) = page.next else {
                self.next = None;
                return Ok(());
            };
            after = Some((key, Some(upload)));
        }
    }
}
