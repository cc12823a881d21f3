//! A program's answer, which it gives as the text of an HTTP message.

use bytes::Bytes;
use http_body_util::Full;
use hyper::header::{
    CONNECTION, CONTENT_LENGTH, HeaderName, HeaderValue, TE, TRAILER, TRANSFER_ENCODING, UPGRADE,
};
use hyper::{Response, StatusCode};
use onefold_types::share::{Share, Taken};

use super::refusal::Refusal;
use crate::front::Limits;

/// Most headers of an answer.
const HEADERS_MAX: usize = 100;

/// Headers that only the front can know. A program may still close the connection.
static OWN: [HeaderName; 5] =
    [TE, TRAILER, UPGRADE, CONTENT_LENGTH, HeaderName::from_static("keep-alive")];

/// Makes a response of an answer, which is held among the bytes of `share` until it is written.
pub(super) fn response(
    answer: Bytes,
    is_to_head: bool,
    share: &Share,
) -> Result<Response<Full<Bytes>>, Refusal> {
    parse(answer, is_to_head, share).map_err(|problem| {
        let reason = format!("the service's answer is no HTTP message: {problem}");
        Refusal::of_program(StatusCode::BAD_GATEWAY, reason)
    })
}

fn parse(answer: Bytes, is_to_head: bool, share: &Share) -> Result<Response<Full<Bytes>>, String> {
    let mut headers = [httparse::EMPTY_HEADER; HEADERS_MAX];
    let mut head = httparse::Response::new(&mut headers);
    let parsed = head.parse(&answer).map_err(|error| error.to_string())?;
    let httparse::Status::Complete(head_bytes) = parsed else {
        return Err("no empty line ends its headers".to_owned());
    };
    let status = StatusCode::from_u16(head.code.unwrap_or_default());
    let status = status.ok().filter(|status| !status.is_informational());
    let status = status.ok_or("its status is none that ends a request")?;
    let has_no_body = matches!(status, StatusCode::NO_CONTENT | StatusCode::NOT_MODIFIED);
    let body = if has_no_body { Bytes::new() } else { answer.slice(head_bytes..) };
    // Whoever asks for headers alone may be told a length without being given a body.
    let keeps_length = is_to_head && body.is_empty();
    let mut response = Response::new(Full::default());
    *response.status_mut() = status;
    for header in head.headers.iter() {
        let invalid = || format!("its header {:?} is none", header.name);
        let name = HeaderName::from_bytes(header.name.as_bytes()).map_err(|_| invalid())?;
        if name == TRANSFER_ENCODING {
            return Err("it says transfer-encoding, which is not its business".to_owned());
        }
        let is_own = OWN.contains(&name) && !(keeps_length && name == CONTENT_LENGTH);
        let is_kept_open = name == CONNECTION && !header.value.eq_ignore_ascii_case(b"close");
        if !is_own && !is_kept_open {
            let value = HeaderValue::from_maybe_shared(answer.slice_ref(header.value));
            response.headers_mut().append(name, value.map_err(|_| invalid())?);
        }
    }
    *response.body_mut() = Full::new(hold(body, share));
    Ok(response)
}

/// Counts the bytes of a large body until the last of them is written.
fn hold(body: Bytes, share: &Share) -> Bytes {
    struct Held {
        body: Bytes,
        _taken: Taken,
    }
    impl AsRef<[u8]> for Held {
        fn as_ref(&self) -> &[u8] {
            &self.body
        }
    }
    if body.len() <= Limits::UNCOUNTED_BYTES {
        return body;
    }
    let taken = share.hold(body.len());
    Bytes::from_owner(Held { body, _taken: taken })
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use http_body_util::BodyExt;
    use hyper::body::Body;
    use onefold_types::share::Pool;

    use super::*;

    fn read(answer: &'static str, is_to_head: bool) -> Result<Response<Full<Bytes>>, String> {
        parse(Bytes::from_static(answer.as_bytes()), is_to_head, &Pool::new(1).share())
    }

    #[test]
    fn headers_and_body_are_the_programs_and_the_length_is_the_fronts() {
        let text = "HTTP/1.1 201 Made\r\nX-A: 1\r\nx-a: 2\r\nContent-Length: 99\r\nConnection: keep-alive\r\n\r\nbody";
        let response = read(text, false).unwrap();
        assert_eq!(response.status(), StatusCode::CREATED);
        let all = response.headers().iter().map(|(name, value)| (name.as_str(), value.as_bytes()));
        assert_eq!(all.collect::<Vec<_>>(), [("x-a", &b"1"[..]), ("x-a", b"2")]);
        assert_eq!(response.body().size_hint().exact(), Some(4));
    }

    #[test]
    fn a_length_without_a_body_answers_head_only() {
        let text = "HTTP/1.1 200 OK\r\ncontent-length: 99\r\n\r\n";
        assert_eq!(read(text, true).unwrap().headers()[CONTENT_LENGTH], "99");
        assert!(read(text, false).unwrap().headers().is_empty());
    }

    #[test]
    fn what_is_no_answer_is_named() {
        for (text, problem) in [
            ("", "no empty line"),
            ("hello", "invalid HTTP version"),
            ("HTTP/1.1 200 OK\r\nx-a: 1\r\n", "no empty line"),
            ("HTTP/1.1 101 Switching Protocols\r\n\r\n", "its status"),
            ("HTTP/1.1 42 No\r\n\r\n", "status"),
            ("HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n0\r\n\r\n", "transfer-encoding"),
        ] {
            let found = read(text, false).unwrap_err();
            assert!(found.contains(problem), "{text:?}: {found}");
        }
    }

    #[tokio::test]
    async fn a_large_body_counts_until_it_is_written() {
        let share = Pool::new(1 << 20).share();
        let mut text = b"HTTP/1.1 200 OK\r\n\r\n".to_vec();
        text.resize(text.len() + Limits::UNCOUNTED_BYTES + 1, b'a');
        let body = parse(text.into(), false, &share).unwrap().into_body();
        let body = body.collect().await.unwrap().to_bytes();
        assert_eq!((body.len(), share.taken()), (Limits::UNCOUNTED_BYTES + 1, body.len()));
        drop(body);
        assert_eq!(share.taken(), 0);
    }
}
