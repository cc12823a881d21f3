//! What another S3 store answers about objects and buckets, in the form in which the gateway keeps it.
//! Documents pass the same checks as those that clients put. Errors say why something cannot be kept.

use bytes::Bytes;
use hyper::HeaderMap;
use onefold_files::attributes::{ClassName, EncodedTags, Operation, Value};
use onefold_files::lock::{
    HOLD_HEADER, LegalHold, MODE_HEADER, Retention, RetentionMode, UNTIL_HEADER,
};
use onefold_files::{Attributes, FileInfo, Setting, VersionedFiles};
use s3s::dto::*;
use s3s::xml::{Deserialize, Deserializer};
use s3s::{S3Error, S3Result, s3_error};

use crate::checksums::{Algorithm, ChecksumKind};
use crate::convert::epoch_seconds;
use crate::gateway::{bucket_lock, bucket_tags, check_policy, public_access};
use crate::parts::PartSizes;
use crate::tags::{OBJECT_TAGS_MAX, Tags};
use crate::{AccessKeys, attributes, cors, fields, lifecycle};

/// The header in which a request names an object's tags.
pub const TAGS_HEADER: &str = crate::tags::HEADER;
/// What the gateway answers for an object that has no type.
pub const DEFAULT_CONTENT_TYPE: &str = attributes::DEFAULT_CONTENT_TYPE;

fn reason(error: S3Error) -> String {
    error.message().unwrap_or(error.code().as_str()).to_owned()
}

fn parse<T: for<'a> Deserialize<'a>>(document: &[u8]) -> S3Result<T> {
    T::deserialize(&mut Deserializer::new(document))
        .map_err(|error| s3_error!(MalformedXML, "its document is not as S3 defines it ({error})"))
}

/// The attributes of an object, from the headers of GetObject and the document of GetObjectTagging.
///
/// # Errors
/// For what S3 does not allow.
pub fn object_attributes(
    headers: &HeaderMap,
    tagging: Option<&[u8]>,
) -> Result<Attributes, String> {
    read_attributes(headers, tagging).map_err(reason)
}

fn read_attributes(headers: &HeaderMap, tagging: Option<&[u8]>) -> S3Result<Attributes> {
    let mut kept = attributes::from_request(headers, None, None)?;
    for name in headers.keys() {
        let values = || headers.get_all(name).iter().map(|it| text(it.as_bytes()));
        let value = || values().collect::<Vec<_>>().join(",");
        let name = name.as_str();
        if let Some(name) = name.strip_prefix("x-amz-meta-") {
            kept.metadata.insert(name.to_owned(), value());
        } else if name == "content-type" {
            kept.content_type = Some(value());
        } else if let Some(algorithm) = Algorithm::of_header(name) {
            let is_composite = value().contains('-');
            let kind =
                if is_composite { ChecksumKind::Composite } else { ChecksumKind::FullObject };
            fields::store_checksum(&(algorithm, value()), &mut kept);
            kind.store(&mut kept);
        }
    }
    let word = |name| headers.get(name).map(|value| text(value.as_bytes()).to_uppercase());
    if let Some((mode, until)) = word(MODE_HEADER).zip(word(UNTIL_HEADER)) {
        let until = Timestamp::parse(TimestampFormat::DateTime, &until)
            .map_err(|_| s3_error!(InvalidArgument, "the end of its retention is not a date"))?;
        Retention::new(RetentionMode::named(&mode), epoch_seconds(&until)?).store(&mut kept);
    }
    LegalHold::replace(word(HOLD_HEADER).and_then(|hold| LegalHold::decode([&hold])), &mut kept);
    // Clients would take other classes to mean that the object must be restored first.
    let class = attributes::requested_class(headers);
    ClassName::replace(
        class.filter(|class| class.0 == StorageClass::REDUCED_REDUNDANCY),
        &mut kept,
    );
    if let Some(tagging) = tagging {
        let tags = Tags::from_set(sorted_tags(tagging)?, OBJECT_TAGS_MAX)?.to_header();
        EncodedTags::replace((!tags.is_empty()).then_some(EncodedTags(tags)), &mut kept);
    }
    kept.keep_for(Operation::Import);
    Ok(kept)
}

/// A header's value is UTF-8, or else Latin-1.
fn text(value: &[u8]) -> String {
    str::from_utf8(value)
        .map_or_else(|_| value.iter().copied().map(char::from).collect(), Into::into)
}

/// MinIO answers in another order each time.
fn sorted_tags(document: &[u8]) -> S3Result<Vec<Tag>> {
    let mut tags = parse::<Tagging>(document)?.tag_set;
    tags.sort_by(|left, right| left.key.cmp(&right.key));
    Ok(tags)
}

/// Lets the parts of an object be read by number, unless they are too irregular.
pub fn store_part_sizes(sizes: &[u64], attributes: &mut Attributes) {
    let sizes = Some(PartSizes::new(sizes.iter().copied()));
    PartSizes::replace(sizes.filter(PartSizes::is_storable), attributes);
}

/// The sizes of an object's parts, if they still fit the object.
pub fn part_sizes(object: &FileInfo) -> Option<Vec<u64>> {
    Some(PartSizes::of_object(object)?.sizes().to_vec())
}

/// A setting of a bucket from its document, and what of it is left out.
///
/// # Errors
/// When a client could not put it either.
pub async fn bucket_setting(
    (files, credentials): (&dyn VersionedFiles, &dyn AccessKeys),
    bucket: &str,
    setting: Setting,
    document: Bytes,
) -> Result<(Bytes, Option<&'static str>), String> {
    let mut left_out = None;
    let kept = async {
        match setting {
            Setting::Tagging => bucket_tags(sorted_tags(&document)?),
            Setting::Cors => json(&cors::Rules::from_document(parse(&document)?)?),
            Setting::ObjectLock => json(&bucket_lock(parse(&document)?)?),
            Setting::PublicAccess => json(&public_access(&parse(&document)?)),
            Setting::Encryption => Ok(ServerSideEncryption::AES256.into()),
            Setting::Lifecycle => {
                let mut configuration = parse(without_update_time(&text(&document)).as_bytes())?;
                if remove_transitions(&mut configuration) {
                    left_out = Some("its transitions are left out: there is one storage class");
                }
                json(&lifecycle::rules::Rules::from_document(configuration, None)?)
            }
            Setting::Policy => {
                let text = text(&document);
                check_policy(files, credentials, bucket, &text).await.map(|()| text.into())
            }
            Setting::Ownership | Setting::Owner | Setting::Grants => {
                Err(s3_error!(NotImplemented, "owners and ACLs are not imported"))
            }
        }
    };
    Ok((kept.await.map_err(reason)?, left_out))
}

/// Whether two stored settings say the same. MinIO shuffles the lists in a policy, whose order means nothing.
pub fn is_same_setting(setting: Setting, left: &[u8], right: &[u8]) -> bool {
    fn sort(value: &mut serde_json::Value) {
        if let Some(items) = value.as_array_mut() {
            items.iter_mut().for_each(sort);
            items.sort_by_cached_key(ToString::to_string);
        }
        value.as_object_mut().into_iter().flat_map(|it| it.values_mut()).for_each(sort);
    }
    let sorted = |text| {
        let mut value = serde_json::from_slice(text).ok()?;
        sort(&mut value);
        Some(value)
    };
    left == right
        || setting == Setting::Policy && sorted(left).is_some_and(|it| Some(it) == sorted(right))
}

fn json(value: &impl serde::Serialize) -> S3Result<Bytes> {
    serde_json::to_vec(value).map(Bytes::from).map_err(S3Error::internal_error)
}

/// MinIO notes in the document when it was changed.
fn without_update_time(document: &str) -> String {
    let parts =
        document.split_once("<ExpiryUpdatedAt>").zip(document.split_once("</ExpiryUpdatedAt>"));
    parts.map_or_else(|| document.to_owned(), |((before, _), (_, after))| [before, after].concat())
}

/// Says whether there were any. Rules that only have transitions stay if there are no others, to be refused for that.
fn remove_transitions(configuration: &mut BucketLifecycleConfiguration) -> bool {
    let mut rules = configuration.rules.clone();
    rules.retain_mut(|rule| {
        (rule.transitions, rule.noncurrent_version_transitions) = (None, None);
        rule.expiration.is_some()
            || rule.noncurrent_version_expiration.is_some()
            || rule.abort_incomplete_multipart_upload.is_some()
    });
    !rules.is_empty() && std::mem::replace(&mut configuration.rules, rules) != configuration.rules
}
