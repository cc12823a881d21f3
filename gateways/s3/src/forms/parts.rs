//! The parts of a `multipart/form-data` body (RFC 7578) while it arrives: fields from memory, the file
//! as a stream.

use std::task::{Context, Poll, ready};

use bytes::{Buf as _, Bytes, BytesMut};
use futures::StreamExt as _;
use memchr::memmem;
use s3s::{Body, S3Error, S3Result, StdError, s3_error};

use crate::errors::from_body;

/// Most bytes before the file (S3's bound). What arrives together with the last of them is not counted.
const FIELDS_BYTES_MAX: usize = 20 << 10;
/// Longest boundary (RFC 2046, section 5.1.1).
const BOUNDARY_BYTES_MAX: usize = 70;

/// A form that is being read.
pub(super) struct Form {
    body: Body,
    /// Received and not taken yet.
    buffer: BytesMut,
    received: usize,
    /// What ends every part.
    delimiter: Vec<u8>,
    is_ended: bool,
}

/// What is said of a part before its content.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Part {
    /// In lower case.
    pub(super) name: String,
    pub(super) file_name: Option<String>,
}

impl Form {
    /// # Errors
    /// `MalformedPOSTRequest` for a content type that is none of a form.
    pub(super) fn new(content_type: &str, body: Body) -> S3Result<Self> {
        let boundary = parameter(content_type, "boundary");
        let boundary = boundary.filter(|text| (1..=BOUNDARY_BYTES_MAX).contains(&text.len()));
        let boundary = boundary.ok_or_else(|| malformed("its content type has no boundary"))?;
        let delimiter = format!("\r\n--{boundary}").into_bytes();
        // The first delimiter has no line before it that it could end.
        let buffer = BytesMut::from(&b"\r\n"[..]);
        Ok(Self { body, buffer, received: 0, delimiter, is_ended: false })
    }

    /// Goes to the next part's content. `None` when there is none.
    ///
    /// # Errors
    /// `MalformedPOSTRequest`, `MaxPostPreDataLengthExceededError`.
    pub(super) async fn next_part(&mut self) -> S3Result<Option<Part>> {
        if self.received == 0 {
            self.take_until(&self.delimiter.clone()).await?;
        }
        if self.take_until(b"\r\n").await?.starts_with(b"--") {
            return Ok(None);
        }
        let headers = self.take_until(b"\r\n\r\n").await?;
        let headers = String::from_utf8_lossy(&headers).into_owned();
        let disposition = headers.split("\r\n").filter_map(|line| line.split_once(':')).find_map(
            |(name, value)| name.eq_ignore_ascii_case("content-disposition").then_some(value),
        );
        let disposition = disposition.unwrap_or_default();
        let name =
            parameter(disposition, "name").ok_or_else(|| malformed("a field has no name"))?;
        let file_name = parameter(disposition, "filename");
        Ok(Some(Part { name: name.to_ascii_lowercase(), file_name }))
    }

    /// The content of a part that is a field.
    ///
    /// # Errors
    /// As for [`Form::next_part`].
    pub(super) async fn text(&mut self) -> S3Result<String> {
        let text = self.take_until(&self.delimiter.clone()).await?.to_vec();
        String::from_utf8(text).map_err(|_| malformed("a field is not UTF-8"))
    }

    /// Takes what is before the pattern, and the pattern.
    async fn take_until(&mut self, pattern: &[u8]) -> S3Result<BytesMut> {
        loop {
            if let Some(at) = memmem::find(&self.buffer, pattern) {
                let taken = self.buffer.split_to(at);
                self.buffer.advance(pattern.len());
                return Ok(taken);
            }
            if self.received > FIELDS_BYTES_MAX {
                return Err(s3_error!(
                    MaxPostPreDataLengthExceededError,
                    "the fields before the file have more than {FIELDS_BYTES_MAX} bytes"
                ));
            }
            match self.body.next().await {
                Some(Ok(bytes)) => {
                    self.received += bytes.len();
                    self.buffer.extend_from_slice(&bytes);
                }
                Some(Err(error)) => return Err(from_body(&error)),
                None => return Err(malformed("it ends within a field")),
            }
        }
    }

    /// The next bytes of a part that is a file. `None` only behind its delimiter.
    pub(super) fn poll_file(
        &mut self,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Bytes, StdError>>> {
        while !self.is_ended {
            if let Some(at) = memmem::find(&self.buffer, &self.delimiter) {
                self.is_ended = true;
                let last = self.buffer.split_to(at).freeze();
                return Poll::Ready((!last.is_empty()).then_some(Ok(last)));
            }
            let certain = self.buffer.len() - self.begun_delimiter();
            if certain > 0 {
                return Poll::Ready(Some(Ok(self.buffer.split_to(certain).freeze())));
            }
            match ready!(self.body.poll_next_unpin(context)) {
                // Nothing is copied but where a delimiter may have begun.
                Some(Ok(bytes)) if self.buffer.is_empty() => self.buffer = BytesMut::from(bytes),
                Some(Ok(bytes)) => self.buffer.extend_from_slice(&bytes),
                Some(Err(error)) => return Poll::Ready(Some(Err(error))),
                None => return Poll::Ready(Some(Err("the form ends within its file".into()))),
            }
        }
        Poll::Ready(None)
    }

    /// How many bytes at the end of the buffer may be the beginning of a delimiter.
    fn begun_delimiter(&self) -> usize {
        let most = self.buffer.len().min(self.delimiter.len() - 1);
        let ends = (1..=most).rev();
        let is_begun = |length: &usize| self.buffer.ends_with(&self.delimiter[..*length]);
        ends.into_iter().find(is_begun).unwrap_or(0)
    }
}

fn malformed(why: &str) -> S3Error {
    s3_error!(
        MalformedPOSTRequest,
        "the body of your POST request is not well-formed multipart/form-data: {why}"
    )
}

/// A parameter of a header's value: `VALUE; NAME=TEXT; NAME="TEXT"`.
fn parameter(text: &str, wanted: &str) -> Option<String> {
    let mut rest = text.split_once(';')?.1;
    loop {
        let (name, value) = rest.split_once('=')?;
        let (value, behind) = match value.strip_prefix('"') {
            Some(quoted) => unquote(quoted)?,
            None => {
                let end = value.find(';').unwrap_or(value.len());
                (value[..end].trim().to_owned(), &value[end..])
            }
        };
        if name.trim().eq_ignore_ascii_case(wanted) {
            return Some(value);
        }
        rest = behind.split_once(';')?.1;
    }
}

/// The text up to the closing quotes, and what is behind them. A backslash that escapes nothing is one
/// of a path.
fn unquote(text: &str) -> Option<(String, &str)> {
    let mut value = String::new();
    let mut signs = text.char_indices().peekable();
    while let Some((at, sign)) = signs.next() {
        match sign {
            '"' => return Some((value, &text[at + 1..])),
            '\\' => match signs.next_if(|(_, next)| matches!(next, '"' | '\\')) {
                Some((_, escaped)) => value.push(escaped),
                None => value.push(sign),
            },
            _ => value.push(sign),
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use futures::stream;
    use hyper::body::Frame;

    use super::*;

    const TYPE: &str = "multipart/form-data; charset=utf-8; boundary=\"b\"";
    const BODY: &[u8] =
        b"--b\r\nContent-Disposition: form-data; name=\"Key\"\r\n\r\nin/\xc3\xbc\r\n\
        --b\r\ncontent-type: text/plain\r\ncontent-disposition: form-data; name=file; \
        filename=\"C:\\x;\\\"y\\\".txt\"\r\n\r\none\r\n--\r\r\n--a\r\n--b--\r\n";

    /// Reads a form that arrives in pieces of that size.
    async fn read(body: &'static [u8], step: usize) -> S3Result<(String, Part, Vec<u8>)> {
        let pieces = body.chunks(step).map(|piece| Ok::<_, StdError>(Frame::data(piece.into())));
        let body = http_body_util::StreamBody::new(stream::iter(pieces));
        let mut form = Form::new(TYPE, Body::http_body_unsync(body))?;
        let field = form.next_part().await?.unwrap();
        assert_eq!(field, Part { name: "key".to_owned(), file_name: None });
        let value = form.text().await?;
        let file = form.next_part().await?.unwrap();
        let mut content = Vec::new();
        while let Some(piece) = std::future::poll_fn(|context| form.poll_file(context)).await {
            content.extend_from_slice(&piece.map_err(|error| from_body(&error))?);
        }
        Ok((value, file, content))
    }

    #[tokio::test]
    async fn a_form_is_read_however_it_arrives() {
        for step in 1..=BODY.len() {
            let (value, file, content) = read(BODY, step).await.unwrap();
            assert_eq!(value, "in/ü");
            assert_eq!(file.file_name.as_deref(), Some("C:\\x;\"y\".txt"));
            assert_eq!(content, b"one\r\n--\r\r\n--a", "in pieces of {step}");
        }
    }

    #[tokio::test]
    async fn a_form_that_breaks_off_has_no_file() {
        for length in [10, 60, BODY.len() - 8] {
            assert!(read(&BODY[..length], 7).await.is_err(), "{length}");
        }
    }

    #[test]
    fn a_content_type_without_a_boundary_is_no_form() {
        for bad in ["multipart/form-data", "multipart/form-data; boundary=", "text/plain"] {
            assert!(Form::new(bad, Body::empty()).is_err(), "{bad}");
        }
    }

    #[test]
    fn fuzz_form() {
        onefold_fuzz::Target::new("form", [BODY]).run(|input| {
            let mut form = Form::new(TYPE, Body::from(input.to_vec()))?;
            futures::executor::block_on(async {
                while form.next_part().await?.is_some_and(|part| part.file_name.is_none()) {
                    form.text().await?;
                }
                while let Some(piece) = std::future::poll_fn(|it| form.poll_file(it)).await {
                    piece.map_err(|error| from_body(&error))?;
                }
                Ok::<_, S3Error>(())
            })
        });
    }
}
