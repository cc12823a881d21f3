//! PutObject and UploadPart.

use hyper::HeaderMap;
use hyper::http::Extensions;
use onefold_files::attributes::{ClassName, EncodedTags, Value};
use onefold_files::encryption::WHOLE;
use onefold_files::limits::PART_BYTES_MAX;
use onefold_files::{Attributes, CreateOptions, FinishOptions};
use s3s::dto::*;
use s3s::{S3Error, S3Request, S3Response, S3Result, TrailingHeaders, s3_error};

use super::Gateway;
use super::encryption::{encrypting, with_encryption_headers};
use super::lock::RequestedLock;
use crate::access::{Presumed, Rights};
use crate::admission::Ticket;
use crate::checksums::{Algorithm, Announced, ChecksumKind, content_md5};
use crate::conditions::write_condition;
use crate::convert::{etag, part_number, set_checksum, stored_upload_id};
use crate::errors::{from_files, too_large};
use crate::forms::OfForm;
use crate::ingest::{Ending, Ingest, PutBody, SMALL_BYTES_MAX};
use crate::version_ids::version_id;
use crate::{attributes, fields};

/// Most bytes in one PutObject (S3's bound; larger objects take a multipart upload).
const PUT_BYTES_MAX: u64 = 5 << 30;

pub(super) async fn put_object(
    gateway: &Gateway,
    request: S3Request<PutObjectInput>,
) -> S3Result<S3Response<PutObjectOutput>> {
    let S3Request { mut input, headers, uri, trailing_headers, mut extensions, .. } = request;
    let body = input.body.take();
    let mut ingest = ingest(body, &headers, input.content_length, trailing_headers, &extensions)?;
    ingest.ending.may_be_shorter = extensions.get::<OfForm>().is_some();
    if ingest.length > PUT_BYTES_MAX {
        return Err(too_large("single upload", PUT_BYTES_MAX));
    }
    let Some(presumed) = extensions.remove::<Presumed>() else {
        let body = PutBody::Arriving(Box::new(ingest));
        return put(gateway, (&input, &headers, &extensions), body, None).await;
    };
    let (bytes, checksum) = ingest.receive().await?;
    let body = || PutBody::Received { bytes: bytes.clone(), checksum: checksum.clone() };
    match put(gateway, (&input, &headers, &extensions), body(), Some(&presumed)).await {
        Err(error) if is_refusal(&error) => {}
        outcome => return outcome,
    }
    extensions.insert(Box::pin(presumed.judge_anew(&headers, &uri)).await?);
    Box::pin(put(gateway, (&input, &headers, &extensions), body(), None)).await
}

/// Whether an error says that nothing was written, for a reason that may lie in the bucket's settings.
fn is_refusal(error: &S3Error) -> bool {
    error.status_code().is_some_and(|status| status.is_client_error())
}

async fn put(
    gateway: &Gateway,
    (input, headers, extensions): (&PutObjectInput, &HeaderMap, &Extensions),
    body: PutBody,
    presumed: Option<&Presumed>,
) -> S3Result<S3Response<PutObjectOutput>> {
    let expected_md5 = input.content_md5.as_deref().map(content_md5).transpose()?;
    let content_type = input.content_type.clone();
    let mut attributes = gateway
        .new_attributes(extensions, &input.bucket, headers, content_type, input.metadata.clone())
        .await?;
    let asked = RequestedLock {
        mode: input.object_lock_mode.clone(),
        until: input.object_lock_retain_until_date.clone(),
        hold: input.object_lock_legal_hold_status.clone(),
    };
    let encryption_mode = gateway.encryption(headers, extensions).await?;
    let key = encryption_mode.apply(&mut attributes);
    let options = CreateOptions { attributes, condition: write_condition(headers)? };
    let offset = write_offset(headers)?;
    let rights = Rights::of(extensions)?;
    let writer = match (offset, presumed) {
        (None, Some(presumed)) => {
            gateway
                .files
                .create_presuming(&input.bucket, &input.key, options, presumed.settings())
                .await
        }
        (None, None) if body.length() <= SMALL_BYTES_MAX && rights.exists() => {
            gateway.files.create_small(&input.bucket, &input.key, options).await
        }
        (None, None) => gateway.files.create(&input.bucket, &input.key, options).await,
        (Some(offset), _) => {
            gateway.check_append(&input.bucket, &input.key, &encryption_mode, headers).await?;
            gateway.files.append_large(&input.bucket, &input.key, options, offset).await
        }
    };
    let mut writer = writer.map_err(|error| from_files(&error))?;
    if key.is_some() {
        writer = body.charging(writer);
    }
    // The node encrypts what is appended, with the key that the object has.
    let writer = encrypting(key.filter(|_| offset.is_none()), writer, WHOLE, expected_md5);
    let mut finish = FinishOptions { expected_md5, ..FinishOptions::default() };
    let locking = async {
        // Who asks for nothing gets the bucket's retention from the namespace, without a question.
        if asked.is_given() {
            gateway.store_lock(&input.bucket, asked, &mut finish).await?;
        }
        Ok(())
    };
    let ((writer, checksum), ()) = tokio::try_join!(body.store(writer), locking)?;
    // A checksum would give a short object away to whoever lacks its key.
    if encryption_mode.customer().is_none() {
        fields::store_checksum(&checksum, &mut finish);
        ChecksumKind::FullObject.store(&mut finish);
    }
    let info = writer.finish(finish).await.map_err(|error| from_files(&error))?;
    let mut output =
        PutObjectOutput { e_tag: Some(etag(&info.etag)), ..PutObjectOutput::default() };
    output.version_id = version_id(&input.key, &info);
    if rights.has_lifecycle() {
        output.expiration = gateway.expiration(&input.bucket, &input.key, &info).await;
    }
    match offset {
        None => {
            output.checksum_type = Some(ChecksumType::from_static(ChecksumType::FULL_OBJECT));
        }
        Some(_) => output.size = i64::try_from(info.size).ok(),
    }
    set_checksum!(output, Some(checksum));
    Ok(with_encryption_headers(S3Response::new(output), &info.attributes, headers))
}

impl Gateway {
    /// The attributes of a new object that its request sets: headers, metadata, tags, owner and ACL.
    pub(super) async fn new_attributes(
        &self,
        extensions: &Extensions,
        bucket: &str,
        headers: &HeaderMap,
        content_type: Option<String>,
        metadata: Option<Metadata>,
    ) -> S3Result<Attributes> {
        let mut attributes = attributes::from_request(headers, content_type, metadata)?;
        EncodedTags::replace(attributes::tags(headers)?, &mut attributes);
        ClassName::replace(attributes::requested_class(headers), &mut attributes);
        self.store_ownership(extensions, bucket, headers, &mut attributes).await?;
        Ok(attributes)
    }
}

pub(super) async fn upload_part(
    gateway: &Gateway,
    request: S3Request<UploadPartInput>,
) -> S3Result<S3Response<UploadPartOutput>> {
    let S3Request { input, headers, trailing_headers, extensions, .. } = request;
    let number = part_number(input.part_number)?;
    let mut ingest =
        ingest(input.body, &headers, input.content_length, trailing_headers, &extensions)?;
    if ingest.length > PART_BYTES_MAX {
        return Err(too_large("part", PART_BYTES_MAX));
    }
    let expected_md5 = input.content_md5.as_deref().map(content_md5).transpose()?;
    let (upload, algorithm) =
        gateway.upload(&input.bucket, &input.key, stored_upload_id(&input.upload_id)).await?;
    ingest.ending.checksum.conform_to_upload(algorithm)?;
    let key = gateway.key_of_upload(&upload, &headers).await?;
    let writer = gateway
        .files
        .upload_part(&input.bucket, &input.key, stored_upload_id(&input.upload_id), number)
        .await;
    let mut writer = writer.map_err(|error| from_files(&error))?;
    if key.is_some() {
        writer = ingest.charging(writer);
    }
    let writer = encrypting(key, writer, number, expected_md5);
    let (writer, checksum) = ingest.store(writer).await?;
    let mut finish = FinishOptions { expected_md5, ..FinishOptions::default() };
    fields::store_checksum(&checksum, &mut finish);
    let info = writer.finish(finish).await.map_err(|error| from_files(&error))?;
    let mut output =
        UploadPartOutput { e_tag: Some(etag(&info.etag)), ..UploadPartOutput::default() };
    set_checksum!(output, Some(checksum));
    Ok(with_encryption_headers(S3Response::new(output), &upload, &headers))
}

/// Where the body is appended, if it is to be no object of its own.
fn write_offset(headers: &HeaderMap) -> S3Result<Option<u64>> {
    let Some(value) = headers.get("x-amz-write-offset-bytes") else { return Ok(None) };
    let offset = value.to_str().ok().and_then(|value| value.trim().parse().ok());
    let not_a_number =
        || s3_error!(InvalidArgument, "x-amz-write-offset-bytes must be a number of bytes");
    offset.map(Some).ok_or_else(not_a_number)
}

fn ingest(
    body: Option<StreamingBlob>,
    headers: &HeaderMap,
    content_length: Option<i64>,
    trailers: Option<TrailingHeaders>,
    extensions: &Extensions,
) -> S3Result<Ingest> {
    let decoded = headers.get("x-amz-decoded-content-length");
    let decoded = decoded.and_then(|value| value.to_str().ok()?.parse::<u64>().ok());
    let length = decoded.or_else(|| u64::try_from(content_length?).ok());
    let length = length.ok_or_else(|| {
        s3_error!(MissingContentLength, "you must provide the Content-Length HTTP header")
    })?;
    Ok(Ingest {
        body: body.unwrap_or_else(|| StreamingBlob::from(s3s::Body::empty())),
        length,
        ending: Ending {
            may_be_shorter: false,
            checksum: Announced::of_object(headers)?,
            trailers,
            anonymous_trailers: extensions.get().cloned(),
        },
        ticket: Ticket::of(extensions)?.clone(),
    })
}
