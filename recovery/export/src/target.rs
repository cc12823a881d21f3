//! The calls of S3 that an export makes. Objects are named without the target's prefix.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use hyper::HeaderMap;
use md5::{Digest, Md5};
use onefold_s3::import::object_attributes;
use onefold_s3_client::{Client, Error as TargetError, Method, Request, next_bytes};
use percent_encoding::percent_decode_str;
use quick_xml::escape::escape;
use serde::Deserialize;

use crate::Error;
use crate::object::{ENCRYPTION_HEADER, Headers, header};

const DOCUMENT_BYTES_MAX: usize = 1 << 20;

pub(crate) struct Target(pub(crate) Client);

/// The bytes of a request, with the MD5 by which the target checks them.
pub(crate) struct Body {
    pub(crate) bytes: Bytes,
    pub(crate) md5: [u8; 16],
}

impl Body {
    pub(crate) fn new(bytes: Bytes) -> Self {
        Self { md5: Md5::digest(&bytes).into(), bytes }
    }
}

/// What the target says of an object or a part that it has taken.
pub(crate) struct Receipt {
    /// Without quotes.
    pub(crate) etag: String,
    pub(crate) is_encrypted: bool,
}

impl Receipt {
    fn new(etag: &str, headers: &HeaderMap) -> Self {
        Self {
            etag: etag.trim_matches('"').to_owned(),
            is_encrypted: headers.contains_key(ENCRYPTION_HEADER),
        }
    }
}

/// The answers that begin and complete an upload. The latter may be an error despite its status of 200.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct UploadAnswer {
    upload_id: Option<String>,
    e_tag: Option<String>,
    code: String,
}

impl Target {
    pub(crate) fn key(&self, name: &str) -> String {
        format!("{}{name}", self.0.target().prefix)
    }

    async fn call(
        &self,
        method: Method,
        name: &str,
        query: &[(&'static str, &str)],
        headers: &Headers,
        body: Option<Body>,
    ) -> Result<(HeaderMap, Bytes), Error> {
        let key = &self.key(name);
        let mut request = Request { method, key, ..Request::default() };
        request.query.extend(query.iter().map(|(name, value)| (*name, (*value).to_owned())));
        request.headers.extend(headers.iter().map(|(name, value)| (name.as_str(), value.clone())));
        if let Some(Body { bytes, md5 }) = body {
            request.headers.push(("content-md5", STANDARD.encode(md5)));
            request.body = bytes;
        }
        self.0.fetch(&request, DOCUMENT_BYTES_MAX).await.map_err(|error| match error {
            TargetError::DotSegment => Error::Refused(format!("{error}; rename the file")),
            _ if error.refusal().0 == 501 && headers.contains_key(ENCRYPTION_HEADER) => {
                Error::Refused(format!(
                    "{error}; if the target cannot encrypt, --decrypt stores the file without"
                ))
            }
            _ => error.into(),
        })
    }

    pub(crate) async fn create_bucket(&self) -> Result<(), Error> {
        let mut request = Request { method: Method::PUT, ..Request::default() };
        let region = &self.0.target().region;
        if region != "us-east-1" {
            let location = format!("<LocationConstraint>{region}</LocationConstraint>");
            request.body =
                format!("<CreateBucketConfiguration>{location}</CreateBucketConfiguration>").into();
        }
        let created = self.0.send(&request).await;
        created.map(drop).map_err(|error| {
            Error::Refused(format!(
                "the target has no such bucket, and does not create it: {error}"
            ))
        })
    }

    /// Nothing if there is no such object.
    pub(crate) async fn head(&self, name: &str) -> Result<Option<HeaderMap>, Error> {
        match self.call(Method::HEAD, name, &[], &Headers::new(), None).await {
            // A 400 is for a name that the store does not allow. Only the answer to a PUT says so.
            Err(Error::Target(error)) if matches!(error.refusal().0, 400 | 404) => Ok(None),
            answer => Ok(Some(answer?.0)),
        }
    }

    /// The MD5 of an object's bytes from `start` to before `end`.
    pub(crate) async fn digest(&self, name: &str, start: u64, end: u64) -> Result<[u8; 16], Error> {
        let headers = vec![("range", format!("bytes={start}-{}", end - 1))];
        let mut response =
            self.0.send(&Request { key: &self.key(name), headers, ..Request::default() }).await?;
        let mut md5 = Md5::new();
        let mut offset = start;
        while offset <= end
            && let Some(bytes) = next_bytes(&mut response).await?
        {
            md5.update(&bytes);
            offset += bytes.len() as u64;
        }
        Ok(md5.finalize().into())
    }

    pub(crate) async fn put(
        &self,
        name: &str,
        headers: &Headers,
        body: Body,
    ) -> Result<Receipt, Error> {
        let (answer, _) = self.call(Method::PUT, name, &[], headers, Some(body)).await?;
        Ok(Receipt::new(header(&answer, "etag"), &answer))
    }

    pub(crate) async fn delete(&self, name: &str) -> Result<(), Error> {
        match self.call(Method::DELETE, name, &[], &Headers::new(), None).await {
            Err(Error::Target(error)) if error.refusal().1 == "NoSuchKey" => Ok(()),
            answer => answer.map(drop),
        }
    }

    /// As a file's header has them.
    pub(crate) async fn tags(&self, name: &str) -> Result<String, Error> {
        let (_, document) =
            self.call(Method::GET, name, &[("tagging", "")], &Headers::new(), None).await?;
        let attributes =
            object_attributes(&HeaderMap::new(), Some(&document)).map_err(|reason| {
                Error::Refused(format!("its tags in the target cannot be read: {reason}"))
            })?;
        Ok(attributes.tags().unwrap_or_default().to_owned())
    }

    pub(crate) async fn set_tags(&self, name: &str, tags: &str) -> Result<(), Error> {
        let text = |encoded| escape(percent_decode_str(encoded).decode_utf8_lossy());
        let mut set = String::new();
        for (key, value) in tags.split('&').filter_map(|tag| tag.split_once('=')) {
            set += &format!("<Tag><Key>{}</Key><Value>{}</Value></Tag>", text(key), text(value));
        }
        let document = format!("<Tagging><TagSet>{set}</TagSet></Tagging>");
        let body = (!set.is_empty()).then(|| Body::new(document.into()));
        let method = if body.is_some() { Method::PUT } else { Method::DELETE };
        self.call(method, name, &[("tagging", "")], &Headers::new(), body).await.map(drop)
    }

    /// Answers the upload's id, and the headers that say how it is encrypted.
    pub(crate) async fn begin_upload(
        &self,
        name: &str,
        headers: &Headers,
    ) -> Result<(String, HeaderMap), Error> {
        let (shown, document) =
            self.call(Method::POST, name, &[("uploads", "")], headers, None).await?;
        let answer: UploadAnswer = quick_xml::de::from_reader(&document[..]).unwrap_or_default();
        // With an empty id, aborting the upload could be taken for deleting the object.
        let upload = answer.upload_id.filter(|id| !id.is_empty());
        let lacking = || TargetError::Malformed("answer lacks the upload's id".into());
        Ok((upload.ok_or_else(lacking)?, shown))
    }

    pub(crate) async fn put_part(
        &self,
        name: &str,
        upload: &str,
        number: u16,
        body: Body,
    ) -> Result<Receipt, Error> {
        let query = [("partNumber", &*number.to_string()), ("uploadId", upload)];
        let (answer, _) = self.call(Method::PUT, name, &query, &Headers::new(), Some(body)).await?;
        Ok(Receipt::new(header(&answer, "etag"), &answer))
    }

    pub(crate) async fn complete_upload(
        &self,
        name: &str,
        upload: &str,
        parts: &[Receipt],
    ) -> Result<Receipt, Error> {
        let mut list = String::new();
        for (number, part) in (1..).zip(parts) {
            let etag = escape(&part.etag);
            list +=
                &format!("<Part><PartNumber>{number}</PartNumber><ETag>\"{etag}\"</ETag></Part>");
        }
        let body =
            Body::new(format!("<CompleteMultipartUpload>{list}</CompleteMultipartUpload>").into());
        let (headers, document) = self
            .call(Method::POST, name, &[("uploadId", upload)], &Headers::new(), Some(body))
            .await?;
        let UploadAnswer { e_tag, code, .. } =
            quick_xml::de::from_reader(&document[..]).unwrap_or_default();
        let etag = e_tag.ok_or_else(|| {
            Error::Upload(format!("the target has not completed its upload ({code:.100})"))
        })?;
        Ok(Receipt::new(&etag, &headers))
    }

    pub(crate) async fn abort_upload(&self, name: &str, upload: &str) -> Result<(), Error> {
        match self.call(Method::DELETE, name, &[("uploadId", upload)], &Headers::new(), None).await
        {
            Err(Error::Target(error)) if error.refusal().0 == 404 => Ok(()),
            answer => answer.map(drop),
        }
    }
}
