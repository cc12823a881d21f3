//! A program's answer, which it gives as the text of an HTTP message.

use bytes::Bytes;
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{Either, Full};
use hyper::header::{
    CONNECTION, CONTENT_LENGTH, HeaderName, HeaderValue, TE, TRAILER, TRANSFER_ENCODING, UPGRADE,
};
use hyper::{Response, StatusCode};
use onefold_pair::Reply;
use onefold_types::share::{Share, Taken};

use super::refusal::Refusal;
use crate::front::Limits;
use crate::front::channel::Channel;

/// The body of a response: whole, or streamed.
pub(super) type Body = Either<Full<Bytes>, UnsyncBoxBody<Bytes, Refusal>>;

/// Headers that only the front can know. A program may still close the connection.
static OWN: [HeaderName; 5] =
    [TE, TRAILER, UPGRADE, CONTENT_LENGTH, HeaderName::from_static("keep-alive")];

/// Makes a response of a request's only reply, which is held among the service's bytes until it is written.
pub(super) fn whole(
    reply: Reply,
    is_to_head: bool,
    channel: &Channel,
) -> Result<Response<Body>, Refusal> {
    let Reply::Bytes(answer) = reply else {
        return Err(Refusal::of_reply(reply, channel.request_id()));
    };
    match parse(answer, is_to_head, &channel.route.bytes) {
        Ok(response) => Ok(response.map(Either::Left)),
        Err(problem) => Err(Refusal::of_program(StatusCode::BAD_GATEWAY, malformed(&problem))),
    }
}

/// The head of an answer whose body follows, and the length that it promises.
pub(super) fn streamed_head(head: &Bytes) -> Result<(Response<()>, Option<usize>), Refusal> {
    let refuse = |problem: &str| Refusal::new(StatusCode::BAD_GATEWAY, malformed(problem));
    let mut response = split(head, true).map_err(|problem| refuse(&problem))?.map(drop);
    if has_no_body(response.status()) {
        response.headers_mut().remove(CONTENT_LENGTH);
    }
    let mut lengths = response.headers().get_all(CONTENT_LENGTH).iter();
    let Some(length) = lengths.next() else { return Ok((response, None)) };
    let length = length.to_str().ok().and_then(|length| length.parse().ok());
    let length = length.filter(|_| lengths.next().is_none());
    let length: usize = length.ok_or_else(|| refuse("its content-length is not one number"))?;
    response.headers_mut().insert(CONTENT_LENGTH, length.into());
    Ok((response, Some(length)))
}

pub(super) fn has_no_body(status: StatusCode) -> bool {
    matches!(status, StatusCode::NO_CONTENT | StatusCode::NOT_MODIFIED)
}

fn malformed(problem: &str) -> String {
    format!("the service's answer is not an HTTP message: {problem}")
}

fn parse(answer: Bytes, is_to_head: bool, share: &Share) -> Result<Response<Full<Bytes>>, String> {
    // Whoever asks for headers alone may be told a length without being given a body.
    Ok(split(&answer, is_to_head)?.map(|body| Full::new(hold(body, share))))
}

/// Splits an answer into head and body. The program's length counts only for a body that is elsewhere.
fn split(answer: &Bytes, may_lack_body: bool) -> Result<Response<Bytes>, String> {
    let mut headers = [httparse::EMPTY_HEADER; Limits::HEADERS_MAX];
    let mut head = httparse::Response::new(&mut headers);
    let parsed = head.parse(answer).map_err(|error| error.to_string())?;
    let httparse::Status::Complete(head_bytes) = parsed else {
        return Err("no empty line ends its headers".to_owned());
    };
    let status = StatusCode::from_u16(head.code.unwrap_or_default());
    let status = status.ok().filter(|status| !status.is_informational());
    let status = status.ok_or("its status is none that ends a request")?;
    let body = if has_no_body(status) { Bytes::new() } else { answer.slice(head_bytes..) };
    let keeps_length = may_lack_body && body.is_empty();
    let mut response = Response::new(body);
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
    Ok(response)
}

/// Counts the bytes of a large body until the last of them is written.
pub(super) fn hold(body: Bytes, share: &Share) -> Bytes {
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
    use hyper::body::Body as _;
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
