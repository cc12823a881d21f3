//! GetObjectAttributes: what is known of an object, without its bytes.

use onefold_files::attributes::Value;
use s3s::dto::*;
use s3s::{S3Request, S3Response, S3Result, s3_error};

use super::Gateway;
use super::encryption::{OF_OBJECT, key_of};
use super::listing::checksum_type;
use crate::access::Opened;

use crate::checksums::Algorithm;
use crate::convert::{page_limit, set_checksum, size, timestamp};
use crate::errors::from_read;
use crate::fields;
use crate::parts::{PartChecksums, PartSizes};
use crate::response_patch::ResponsePatch;
use crate::version_ids::version_id;

pub(super) async fn get_object_attributes(
    gateway: &Gateway,
    request: S3Request<GetObjectAttributesInput>,
) -> S3Result<S3Response<GetObjectAttributesOutput>> {
    let S3Request { input, headers, extensions, .. } = request;
    let version = gateway.version(&input.bucket, &input.key, input.version_id.as_deref()).await?;
    let path = (input.bucket.as_str(), input.key.as_str());
    let found = Opened::open(&extensions, &*gateway.files, path, version).await;
    let found = found.map_err(|error| from_read(&error, version))?;
    let info = found.info();
    key_of(&info.attributes, &headers, OF_OBJECT)?;
    if input.object_attributes.is_empty() {
        return Err(s3_error!(InvalidRequest, "missing required header: x-amz-object-attributes"));
    }
    let mut output = GetObjectAttributesOutput {
        last_modified: Some(timestamp(info.modified)),
        version_id: version_id(&input.key, info),
        ..GetObjectAttributesOutput::default()
    };
    // One header may hold several names.
    let names = input.object_attributes.iter().flat_map(|names| names.as_str().split(','));
    for name in names {
        match name.trim() {
            ObjectAttributes::ETAG => output.e_tag = Some(ETag::Strong(info.etag.clone())),
            ObjectAttributes::OBJECT_SIZE => output.object_size = Some(size(info.size)),
            ObjectAttributes::STORAGE_CLASS => {
                output.storage_class =
                    Some(crate::attributes::storage_class(&info.attributes).into());
            }
            ObjectAttributes::CHECKSUM => output.checksum = checksum(info),
            ObjectAttributes::OBJECT_PARTS => {
                let limit = page_limit(input.max_parts, "max-parts")?;
                let after = input.part_number_marker.unwrap_or_default();
                let sizes = PartSizes::of_object(info);
                let checksums = PartChecksums::of(&info.attributes);
                output.object_parts = sizes.map(|sizes| parts(&sizes, checksums, after, limit));
            }
            _ => return Err(s3_error!(InvalidArgument, "invalid attribute name specified")),
        }
    }
    Ok(ResponsePatch::PlainTag.of(output))
}

fn checksum(info: &onefold_files::FileInfo) -> Option<Checksum> {
    let value = fields::checksum(&info.attributes)?;
    let mut checksum = Checksum { checksum_type: checksum_type(info), ..Checksum::default() };
    set_checksum!(checksum, Some(value));
    Some(checksum)
}

fn parts(
    sizes: &PartSizes,
    checksums: Option<PartChecksums>,
    after: i32,
    limit: usize,
) -> GetObjectAttributesParts {
    let start = usize::try_from(after).unwrap_or_default();
    let numbered = (1..).zip(sizes.sizes().iter().copied()).skip(start).take(limit);
    let parts: Vec<ObjectPart> = numbered
        .map(|(number, bytes): (i32, u64)| {
            let size = Some(size(bytes));
            let mut part = ObjectPart { part_number: Some(number), size, ..ObjectPart::default() };
            let checksum = checksums.as_ref().and_then(|checksums| {
                let at = usize::try_from(number - 1).ok()?;
                Some((checksums.algorithm, checksums.values.get(at)?.clone()))
            });
            set_checksum!(part, checksum);
            part
        })
        .collect();
    let next = parts.last().and_then(|part| part.part_number).unwrap_or(after);
    let is_truncated = usize::try_from(next).is_ok_and(|next| next < sizes.count());
    GetObjectAttributesParts {
        is_truncated: Some(is_truncated),
        max_parts: i32::try_from(limit).ok(),
        next_part_number_marker: Some(next),
        part_number_marker: Some(after),
        total_parts_count: i32::try_from(sizes.count()).ok(),
        parts: Some(parts),
    }
}
