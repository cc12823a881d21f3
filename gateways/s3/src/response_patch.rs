//! Changes to a response that `s3s` cannot express. An operation puts one among the response's extensions, and
//! the front applies it.

use bytes::Bytes;
use hyper::header::CONTENT_LENGTH;
use hyper::{Response, StatusCode};
use s3s::xml::{Serialize, Serializer};
use s3s::{Body, S3Error, S3Response, S3Result};

/// A change of an answer.
#[derive(Clone, Debug)]
pub(crate) enum ResponsePatch {
    /// It has another status.
    Status(StatusCode),
    /// It has another document. One with keys comes so, since `s3s` refuses to write control characters.
    Document(Bytes),
    /// The entity tag in its document has no quotes, as GetObjectAttributes alone has it.
    PlainTag,
}

impl ResponsePatch {
    /// An answer that is to be amended.
    pub(crate) fn of<T>(self, output: T) -> S3Response<T> {
        let mut response = S3Response::new(output);
        response.extensions.insert(self);
        response
    }

    /// Does what the operation wanted.
    pub(crate) fn apply(response: &mut Response<Body>) {
        match response.extensions_mut().remove::<Self>() {
            None => {}
            Some(Self::Status(status)) => *response.status_mut() = status,
            Some(Self::Document(document)) => {
                response.headers_mut().remove(CONTENT_LENGTH);
                *response.body_mut() = Body::from(with_references(document));
            }
            Some(Self::PlainTag) => {
                let Some(document) = response.body_mut().take_bytes() else { return };
                let document = String::from_utf8_lossy(&document);
                let document =
                    document.replace("<ETag>\"", "<ETag>").replace("\"</ETag>", "</ETag>");
                response.headers_mut().remove(CONTENT_LENGTH);
                *response.body_mut() = Body::from(document);
            }
        }
    }
}

/// The document of an output.
///
/// # Errors
/// `InternalError` if it cannot be written.
pub(crate) fn document_of(output: &impl Serialize) -> S3Result<Bytes> {
    let mut document = Vec::new();
    let mut xml = Serializer::new(&mut document);
    xml.decl().map_err(S3Error::internal_error)?;
    output.serialize(&mut xml).map_err(S3Error::internal_error)?;
    Ok(document.into())
}

/// The answer for an output that has keys, and no headers.
///
/// # Errors
/// As [`document_of`].
pub(crate) fn with_keys<T: Serialize + Default>(output: T) -> S3Result<S3Response<T>> {
    Ok(ResponsePatch::Document(document_of(&output)?).of(T::default()))
}

/// A document with references in place of control characters: readers take a carriage return for the
/// end of a line, and most of the others for damage.
pub(crate) fn with_references(document: Bytes) -> Bytes {
    let needs_one = |byte: u8| byte < b' ' && byte != b'\n' && byte != b'\t';
    if !document.iter().any(|byte| needs_one(*byte)) {
        return document;
    }
    let mut written = Vec::with_capacity(document.len() + 64);
    for byte in document {
        match needs_one(byte) {
            true => written.extend_from_slice(format!("&#{byte};").as_bytes()),
            false => written.push(byte),
        }
    }
    written.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn control_characters_become_references() {
        let plain = Bytes::from_static("<K>\u{fc}\t\n</K>".as_bytes());
        assert_eq!(with_references(plain.clone()), plain);
        assert_eq!(with_references(Bytes::from_static(b"a\rb\x01")), "a&#13;b&#1;");
    }
}
