//! Server-side encryption: what requests ask for, what answers tell, and a bucket's default.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use hyper::HeaderMap;
use hyper::header::HeaderValue;
use hyper::http::Extensions;
use onefold_cipher::Key;
use onefold_files::encryption::{
    DEFAULT_KEY, DefaultKey, FileKey, WrappedKey, WrappingKey, needs_customer_key, no_appends,
};
use onefold_files::{Attributes, FileReader, FileWriter, FilesError, Setting};
use s3s::crypto::{Checksum as _, Md5};
use s3s::dto::*;
use s3s::{S3Request, S3Response, S3Result, s3_error};

use super::kms::{self, KMS};
use super::{Answer, Gateway, unconfigured};
use crate::access::Rights;
use crate::errors::{from_files, not_implemented};

const AES256: &str = "AES256";
const MANAGED: &str = "x-amz-server-side-encryption";
/// The headers with the algorithm, the key and its MD5: for the object of a request.
pub(super) const OF_OBJECT: [&str; 3] = [
    "x-amz-server-side-encryption-customer-algorithm",
    "x-amz-server-side-encryption-customer-key",
    "x-amz-server-side-encryption-customer-key-md5",
];
/// The headers with the customer's key for the source of a copy.
pub(super) const OF_SOURCE: [&str; 3] = [
    "x-amz-copy-source-server-side-encryption-customer-algorithm",
    "x-amz-copy-source-server-side-encryption-customer-key",
    "x-amz-copy-source-server-side-encryption-customer-key-md5",
];

/// How a new object is to be stored.
pub(super) enum EncryptionMode {
    Plain,
    Managed,
    Customer(Box<Key>),
    Named(Box<WrappingKey>),
}

impl EncryptionMode {
    pub(super) fn customer(&self) -> Option<&Key> {
        if let Self::Customer(key) = self { Some(key) } else { None }
    }

    /// Gives the object a key, if it is to have one.
    pub(super) fn apply(&self, attributes: &mut Attributes) -> Option<FileKey> {
        attributes.forget_encryption();
        match self {
            Self::Plain => None,
            Self::Managed | Self::Customer(_) => Some(FileKey::create(attributes, self.customer())),
            Self::Named(wrapping) => Some(wrapping.create(attributes)),
        }
    }

    /// Whether such an object can have the bytes of this one.
    pub(super) fn can_share(&self, source: &Attributes) -> bool {
        match self {
            Self::Plain => !needs_customer_key(source),
            Self::Managed => FileKey::of(source, None).is_some(),
            Self::Customer(_) => needs_customer_key(source),
            // The key is not wrapped anew: the ETag that pins the source is its plaintext's, and pins no key.
            Self::Named(wrapping) => wrapping.has_wrapped(source),
        }
    }
}

impl Gateway {
    /// What a request asks for, or else its bucket.
    pub(super) async fn encryption(
        &self,
        headers: &HeaderMap,
        extensions: &Extensions,
    ) -> S3Result<EncryptionMode> {
        let default = Rights::of(extensions)?.default_encryption();
        let default_key = default.and_then(DefaultKey::from_setting);
        let asked = headers.get(MANAGED).map(|name| name.to_str().unwrap_or_default());
        if asked != Some(KMS) {
            asked.map(check_algorithm).transpose()?;
            kms::refuse_headers(headers)?;
        }
        let encryption_mode = match (asked, customer_key(headers, OF_OBJECT)?) {
            (Some(_), Some(_)) => {
                return Err(s3_error!(
                    InvalidArgument,
                    "{MANAGED} and a key of the client exclude each other"
                ));
            }
            (None, Some(key)) => EncryptionMode::Customer(key.into()),
            (None, None) if default.is_none() => return Ok(EncryptionMode::Plain),
            (Some(AES256), None) => EncryptionMode::Managed,
            (None, None) if default_key.is_none() => EncryptionMode::Managed,
            (_, None) => {
                let wrapping = self.requested_key(headers, default_key).await?;
                return Ok(EncryptionMode::Named(wrapping.into()));
            }
        };
        self.check_encryption(encryption_mode.customer().is_none()).await.map(|()| encryption_mode)
    }

    /// An encrypted object keeps its key when it grows, so an append must not ask for another one.
    pub(super) async fn check_append(
        &self,
        bucket: &str,
        key: &str,
        mode: &EncryptionMode,
        headers: &HeaderMap,
    ) -> S3Result<()> {
        if mode.customer().is_some() {
            return Err(from_files(&no_appends()));
        }
        if !headers.contains_key(MANAGED) {
            return Ok(());
        }
        let attributes = match self.files.stat(bucket, key).await {
            Ok(info) => info.attributes,
            Err(FilesError::NoSuchKey { .. }) => return Ok(()),
            Err(error) => return Err(from_files(&error)),
        };
        let is_same = match mode {
            EncryptionMode::Named(wrapping) => wrapping.is_key_of(&attributes),
            _ => mode.can_share(&attributes),
        };
        if is_same || !attributes.is_encrypted() {
            return Ok(());
        }
        Err(s3_error!(InvalidRequest, "the object has another key; append without {MANAGED}"))
    }

    /// The key for a part. S3 takes a wrong one for a mistake here, and for an intrusion when an object is read.
    pub(super) async fn key_of_upload(
        &self,
        upload: &Attributes,
        headers: &HeaderMap,
    ) -> S3Result<Option<FileKey>> {
        let key = key_of(upload, headers, OF_OBJECT).map_err(|error| match error.code() {
            s3s::S3ErrorCode::AccessDenied => {
                s3_error!(InvalidRequest, "the upload was created with another key")
            }
            _ => error,
        })?;
        Ok(self.unwrapped_key(upload).await?.or(key))
    }

    /// Gives a reader the key that a named key wraps, so that a refusal comes before the answer begins.
    pub(super) async fn unwrap_for(&self, reader: FileReader) -> S3Result<FileReader> {
        let key = self.unwrapped_key(&reader.info().attributes).await?;
        Ok(if key.is_some() { reader.with_key(key) } else { reader })
    }

    async fn check_encryption(&self, is_managed: bool) -> S3Result<()> {
        let obstacle = self.credentials.obstacle_to_encryption(is_managed).await;
        let obstacle = obstacle.map_err(|error| s3_error!(ServiceUnavailable, "{error}"))?;
        obstacle.map_or(Ok(()), |reason| Err(s3_error!(NotImplemented, "{reason}")))
    }
}

fn check_algorithm(name: &str) -> S3Result<()> {
    match name {
        AES256 | KMS => Ok(()),
        "aws:kms:dsse" => Err(not_implemented("dual-layer encryption")),
        _ => Err(s3_error!(InvalidArgument, "the method of encryption is {AES256} or {KMS}")),
    }
}

/// No error quotes one of these headers.
fn customer_key(headers: &HeaderMap, names: [&str; 3]) -> S3Result<Option<Key>> {
    let (algorithm, key, digest) = match names.map(|name| headers.get(name)) {
        [None, None, None] => return Ok(None),
        [Some(algorithm), Some(key), Some(digest)] => (algorithm, key, digest),
        _ => return Err(s3_error!(InvalidArgument, "give all of {}", names.join(", "))),
    };
    if algorithm != AES256 {
        return Err(s3_error!(InvalidEncryptionAlgorithmError, "{} must be {AES256}", names[0]));
    }
    let key = STANDARD.decode(key).ok().and_then(|it| <[u8; 32]>::try_from(it).ok());
    let key =
        key.ok_or_else(|| s3_error!(InvalidArgument, "{} must be 32 bytes in base 64", names[1]))?;
    if *digest != STANDARD.encode(Md5::checksum(&key)) {
        return Err(s3_error!(InvalidArgument, "{} is not the MD5 of the key", names[2]));
    }
    Ok(Some(Key::new(key)))
}

/// The key of an object or upload, for a request that brings what that takes. Nothing under a named key.
pub(super) fn key_of(
    attributes: &Attributes,
    headers: &HeaderMap,
    names: [&str; 3],
) -> S3Result<Option<FileKey>> {
    match (needs_customer_key(attributes), customer_key(headers, names)?) {
        (false, None) => Ok(FileKey::of(attributes, None)),
        (false, Some(_)) => Err(s3_error!(
            InvalidRequest,
            "the object is not encrypted with a client's key; send none"
        )),
        (true, None) => Err(s3_error!(
            InvalidRequest,
            "the object is encrypted with a client's key; send it in {}",
            names[1]
        )),
        (true, Some(key)) => FileKey::of(attributes, Some(&key))
            .map(Some)
            .ok_or_else(|| s3_error!(AccessDenied, "the object is encrypted with another key")),
    }
}

pub(super) fn unlock(
    reader: FileReader,
    headers: &HeaderMap,
    names: [&str; 3],
) -> S3Result<FileReader> {
    key_of(&reader.info().attributes, headers, names).map(|key| reader.with_key(key))
}

/// Wraps a writer if there is a key. `expected_md5` is what the writer will be finished with.
pub(super) fn encrypting(
    key: Option<FileKey>,
    writer: Box<dyn FileWriter>,
    part: u16,
    expected_md5: Option<[u8; 16]>,
) -> Box<dyn FileWriter> {
    match key {
        Some(key) if expected_md5.is_some() => key.encrypting(writer, part),
        Some(key) => key.encrypting_unchecked(writer, part),
        None => writer,
    }
}

/// An answer that says how its object is encrypted.
pub(super) fn with_encryption_headers<T>(
    mut response: S3Response<T>,
    attributes: &Attributes,
    asked: &HeaderMap,
) -> S3Response<T> {
    let [algorithm, _, digest] = OF_OBJECT;
    if let Some(wrapped) = WrappedKey::of(attributes) {
        response.headers.insert(MANAGED, HeaderValue::from_static(KMS));
        kms::describe(wrapped, &mut response.headers);
    } else if attributes.is_encrypted() {
        let name = if needs_customer_key(attributes) { algorithm } else { MANAGED };
        response.headers.insert(name, HeaderValue::from_static(AES256));
        if let Some(value) = asked.get(digest) {
            response.headers.insert(digest, value.clone());
        }
    }
    response
}

pub(super) async fn put_bucket_encryption(
    gateway: &Gateway,
    request: S3Request<PutBucketEncryptionInput>,
) -> Answer<PutBucketEncryptionOutput> {
    let input = request.input;
    let [
        ServerSideEncryptionRule {
            apply_server_side_encryption_by_default: Some(default),
            blocked_encryption_types,
            bucket_key_enabled,
        },
    ] = &input.server_side_encryption_configuration.rules[..]
    else {
        return Err(s3_error!(
            MalformedXML,
            "give one rule, with ApplyServerSideEncryptionByDefault"
        ));
    };
    let blocked =
        blocked_encryption_types.as_ref().and_then(|types| types.encryption_type.as_deref());
    if blocked.unwrap_or_default().iter().any(|kind| kind.as_str() != EncryptionType::NONE) {
        return Err(not_implemented("blocking a type of encryption"));
    }
    check_algorithm(default.sse_algorithm.as_str())?;
    let key_id = default.kms_master_key_id.as_deref().filter(|id| !id.is_empty());
    let value = if default.sse_algorithm.as_str() == KMS {
        let key_id = key_id.unwrap_or(DEFAULT_KEY).to_owned();
        // A default that cannot be used would fail every write.
        gateway.wrapping_key(key_id.clone(), None).await?;
        DefaultKey::new(key_id, bucket_key_enabled.unwrap_or_default()).to_setting()
    } else if key_id.is_some() {
        return Err(s3_error!(InvalidArgument, "{AES256} takes no KMSMasterKeyID"));
    } else {
        gateway.check_encryption(true).await?;
        Bytes::from(AES256)
    };
    let set = gateway.files.set_setting(&input.bucket, Setting::Encryption, Some(value)).await;
    set.map(|()| S3Response::new(Default::default())).map_err(|error| from_files(&error))
}

pub(super) async fn get_bucket_encryption(
    gateway: &Gateway,
    request: S3Request<GetBucketEncryptionInput>,
) -> Answer<GetBucketEncryptionOutput> {
    let Some(value) = stored_default(gateway, &request.input.bucket).await? else {
        return unconfigured::no_encryption(&request.input);
    };
    let key = DefaultKey::from_setting(&value);
    let has_bucket_key = key.as_ref().is_some_and(|key| key.has_bucket_key);
    let default = ServerSideEncryptionByDefault {
        sse_algorithm: ServerSideEncryption::from_static(if key.is_some() { KMS } else { AES256 }),
        kms_master_key_id: key.map(|key| key.key_id),
    };
    let rules = vec![ServerSideEncryptionRule {
        apply_server_side_encryption_by_default: Some(default),
        blocked_encryption_types: None,
        bucket_key_enabled: Some(has_bucket_key),
    }];
    Ok(S3Response::new(GetBucketEncryptionOutput {
        server_side_encryption_configuration: Some(ServerSideEncryptionConfiguration { rules }),
    }))
}

pub(super) async fn delete_bucket_encryption(
    gateway: &Gateway,
    request: S3Request<DeleteBucketEncryptionInput>,
) -> Answer<DeleteBucketEncryptionOutput> {
    // Nodes of the release before would stop at a command with this setting.
    if stored_default(gateway, &request.input.bucket).await?.is_some() {
        let removed =
            gateway.files.set_setting(&request.input.bucket, Setting::Encryption, None).await;
        removed.map_err(|error| from_files(&error))?;
    }
    Ok(S3Response::new(Default::default()))
}

async fn stored_default(gateway: &Gateway, bucket: &str) -> S3Result<Option<Bytes>> {
    gateway.files.setting(bucket, Setting::Encryption).await.map_err(|error| from_files(&error))
}
