//! A request as the text that a program gets. It is kept short, since each byte of it goes through the
//! service's log.

use bytes::{Bytes, BytesMut};
use http_body_util::BodyExt;
use hyper::body::{Body, Incoming};
use hyper::header::{
    CONNECTION, EXPECT, HeaderName, PROXY_AUTHORIZATION, TE, TRAILER, TRANSFER_ENCODING, UPGRADE,
};
use hyper::http::request::Parts;
use hyper::{Method, Request, StatusCode, Version};
use onefold_pair::ChannelKind;
use onefold_types::share::{Share, Taken};
use tokio::time::{Instant, timeout, timeout_at};

use super::forwarded::{
    FORWARDED_BYTES_MAX, client_of, headers_for, is_about_client, is_about_url,
};
use super::idempotency::{IDEMPOTENCY_KEY, IdempotencyKey};
use super::refusal::Refusal;
use crate::front::{Limits, Peer, Route};

/// Headers that concern one connection (RFC 9110, section 7.6.1), or that the front answers itself.
static NOT_PASSED_ON: [HeaderName; 10] = [
    CONNECTION,
    TRANSFER_ENCODING,
    TE,
    TRAILER,
    UPGRADE,
    EXPECT,
    PROXY_AUTHORIZATION,
    HeaderName::from_static("proxy-connection"),
    HeaderName::from_static("keep-alive"),
    IDEMPOTENCY_KEY,
];

/// A request for the service, of which the head is there.
pub(super) struct PendingRequest {
    /// What makes it the same as an earlier one.
    key: Option<Box<IdempotencyKey>>,
    head_bytes: usize,
    pub(super) kind: ChannelKind,
    pub(super) is_head: bool,
    text: BytesMut,
    /// What is not read of the body.
    body: Option<Incoming>,
    /// The place of a large one among the bytes that the node holds.
    held: Option<Taken>,
}

impl PendingRequest {
    /// Reads the head of a request.
    pub(super) fn new(
        request: Request<Incoming>,
        route: &Route,
        host_name: &str,
        peer: Peer,
    ) -> Result<Self, Refusal> {
        let (head, body) = request.into_parts();
        let limits = route.limits();
        let key = IdempotencyKey::of(&head, host_name)?.map(Box::new);
        let is_for_handler = route.kind().is_some();
        let mut length = usize::try_from(body.size_hint().lower()).unwrap_or(usize::MAX);
        if is_for_handler {
            length = length.min(limits.gather_bytes_max) + FORWARDED_BYTES_MAX;
        } else if length > limits.body_bytes_max {
            return Err(too_large(limits));
        }
        check_room(&route.bytes)?;
        let mut text = BytesMut::with_capacity(head_bytes_max(&head) + length);
        let client = is_for_handler.then(|| client_of(&head.headers, peer, |ip| route.trusts(ip)));
        write_head(&head, client, route.trusts(peer.address.ip()), &mut text)?;
        Ok(Self {
            key,
            head_bytes: text.len(),
            kind: if is_for_handler { ChannelKind::Handler } else { ChannelKind::Requests },
            is_head: head.method == Method::HEAD,
            text,
            body: (!body.is_end_stream()).then_some(body),
            held: None,
        })
    }

    /// The whole request, once its body is there. For a handler it may be the beginning, with the rest left for
    /// [`Self::take_upload`].
    pub(super) async fn text(&mut self, route: &Route) -> Result<Bytes, Refusal> {
        if let Some(body) = &self.body {
            let length = body.size_hint().exact();
            // In a box, so that requests without a body do not carry the room for it.
            Box::pin(self.gather(length, route)).await?;
        }
        let is_large = self.text.len() - self.head_bytes > route.limits().gather_bytes_max;
        if is_large && self.kind == ChannelKind::Handler {
            return Ok(self.text.split_to(self.head_bytes).freeze());
        }
        Ok(self.text.split().freeze())
    }

    fn is_streamed(&self) -> bool {
        self.body.is_some() || !self.text.is_empty()
    }

    /// What the request's [text](Self::text) lacks of its body.
    pub(super) fn take_upload(&mut self) -> Option<Upload> {
        self.is_streamed().then(|| Upload {
            buffered: self.text.split().freeze(),
            body: self.body.take(),
            held: self.held.take(),
        })
    }

    /// The key that goes to the service with the request's [text](Self::text).
    pub(super) async fn key(&mut self, text: &[u8], route: &Route) -> Option<Bytes> {
        let key = self.key.take()?;
        if !route.upstream.takes_fingerprints().await {
            return Some(key.given());
        }
        Some(key.with_fingerprint((!self.is_streamed()).then(|| &text[self.head_bytes..])))
    }

    async fn gather(&mut self, length: Option<u64>, route: &Route) -> Result<(), Refusal> {
        let limits = route.limits();
        let may_stream = self.kind == ChannelKind::Handler;
        let bytes_max = if may_stream { limits.gather_bytes_max } else { limits.body_bytes_max };
        let is_small = length.is_some_and(|length| length <= bytes_max as u64);
        if may_stream && !is_small {
            return self.buffer(length, route).await;
        }
        if is_small || length.is_none() {
            let read = timeout(limits.body_time, self.read_body(bytes_max, &route.bytes)).await;
            read.map_err(|_| Refusal::slow_body(limits.body_time))??;
        }
        if self.body.is_some() {
            return Err(too_large(limits));
        }
        Ok(())
    }

    /// Reads an upload ahead of the handler, which would serve nobody else meanwhile. A client that sends little or
    /// pauses may be waiting for a part of the answer, so its body is streamed.
    async fn buffer(&mut self, length: Option<u64>, route: &Route) -> Result<(), Refusal> {
        let limits = route.limits();
        if length.is_some_and(|length| length > limits.buffered_bytes_max() as u64) {
            return Ok(());
        }
        let upload_bytes = if length.is_some() { 1 } else { Limits::UPLOAD_BYTES_MIN };
        let mut deadline = Instant::now() + limits.gather_time;
        while let Ok(data) = timeout_at(deadline, next_data(&mut self.body)).await
            && let Some(data) = data?
        {
            self.text.extend_from_slice(&data);
            self.held.get_or_insert_with(|| route.bytes.hold(0)).resize(self.text.len());
            let body_bytes = self.text.len() - self.head_bytes;
            if body_bytes > Limits::UNCOUNTED_BYTES && !route.may_buffer() {
                break;
            }
            if body_bytes >= upload_bytes {
                deadline = Instant::now() + limits.upload_pause;
            }
        }
        Ok(())
    }

    /// Reads until the body ends, or has more than so many bytes.
    async fn read_body(&mut self, bytes_max: usize, share: &Share) -> Result<(), Refusal> {
        let end = self.text.len() + bytes_max;
        let mut counted = 0;
        while self.text.len() <= end
            && let Some(data) = next_data(&mut self.body).await?
        {
            self.text.extend_from_slice(&data);
            if self.text.len() - counted > Limits::UNCOUNTED_BYTES {
                check_room(share)?;
                counted = self.text.len();
                self.held.get_or_insert_with(|| share.hold(0)).resize(counted);
            }
        }
        Ok(())
    }
}

/// The part of a body that is streamed to a handler.
pub(super) struct Upload {
    buffered: Bytes,
    /// What the client has yet to send.
    body: Option<Incoming>,
    held: Option<Taken>,
}

/// The next bytes of an upload, which is taken away at its end. Dropping the future loses none.
pub(super) async fn next_of_upload(upload: &mut Option<Upload>) -> Result<Option<Bytes>, Refusal> {
    let Some(Upload { buffered, body, held }) = upload else { return Ok(None) };
    if !buffered.is_empty() {
        return Ok(Some(buffered.split_to(buffered.len().min(Limits::UPLOAD_PIECE_BYTES))));
    }
    *buffered = Bytes::new();
    *held = None;
    let data = next_data(body).await?;
    if data.is_none() {
        *upload = None;
    }
    Ok(data)
}

/// The next bytes of a body, in the same way.
async fn next_data(body: &mut Option<Incoming>) -> Result<Option<Bytes>, Refusal> {
    while let Some(incoming) = body
        && let Some(frame) = incoming.frame().await
    {
        let frame = frame.map_err(|error| {
            let reason = format!("the request's body cannot be read: {error}");
            Refusal::new(StatusCode::BAD_REQUEST, reason)
        })?;
        // Trailers are not for programs.
        if let Ok(data) = frame.into_data() {
            return Ok(Some(data));
        }
    }
    *body = None;
    Ok(None)
}

fn check_room(share: &Share) -> Result<(), Refusal> {
    if share.has_room() {
        return Ok(());
    }
    let reason =
        "this node holds as many bytes for the service's clients as it may; try again in a moment";
    Err(Refusal::new(StatusCode::SERVICE_UNAVAILABLE, reason))
}

fn too_large(limits: &Limits) -> Refusal {
    let bytes = limits.body_bytes_max;
    let reason = format!("the request's body is larger than {bytes} bytes; send it in parts");
    Refusal::new(StatusCode::PAYLOAD_TOO_LARGE, reason)
}

fn head_bytes_max(head: &Parts) -> usize {
    let headers = head.headers.iter().map(|(name, value)| name.as_str().len() + value.len() + 4);
    let target = head.uri.path_and_query().map_or(1, |target| target.as_str().len());
    head.method.as_str().len() + target + " HTTP/1.1 \r\n\r\n".len() + headers.sum::<usize>()
}

/// Writes the request line, the headers that are for the program, and an empty line. With a `peer`,
/// the front says who the client is, and the client has no say in that.
fn write_head(
    head: &Parts,
    peer: Option<Peer>,
    is_from_proxy: bool,
    text: &mut BytesMut,
) -> Result<(), Refusal> {
    let Some(target) = head.uri.path_and_query() else {
        let reason = "this is not a proxy: name a path, not a host";
        return Err(Refusal::new(StatusCode::BAD_REQUEST, reason));
    };
    let version = if head.version == Version::HTTP_10 { "HTTP/1.0" } else { "HTTP/1.1" };
    for part in [head.method.as_str(), " ", target.as_str(), " ", version, "\r\n"] {
        text.extend_from_slice(part.as_bytes());
    }
    let named = head.headers.get_all(CONNECTION);
    let is_named = |name: &HeaderName| {
        let mut names = named.iter().flat_map(|value| value.as_bytes().split(|byte| *byte == b','));
        names.any(|it| it.trim_ascii().eq_ignore_ascii_case(name.as_str().as_bytes()))
    };
    for (name, value) in &head.headers {
        let is_believed = is_from_proxy && is_about_url(name);
        let is_forged = peer.is_some() && is_about_client(name) && !is_believed;
        if !NOT_PASSED_ON.contains(name) && !is_named(name) && !is_forged {
            for part in [name.as_str().as_bytes(), b": ", value.as_bytes(), b"\r\n"] {
                text.extend_from_slice(part);
            }
        }
    }
    if let Some(peer) = peer {
        text.extend_from_slice(headers_for(peer).as_bytes());
    }
    text.extend_from_slice(b"\r\n");
    Ok(())
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    fn head(request: hyper::http::request::Builder) -> String {
        let head = request.body(()).unwrap().into_parts().0;
        let mut text = BytesMut::new();
        write_head(&head, None, false, &mut text).unwrap();
        assert!(text.len() <= head_bytes_max(&head), "no second allocation");
        String::from_utf8(text.to_vec()).unwrap()
    }

    #[test]
    fn a_program_gets_what_is_meant_for_it() {
        let request = Request::post("/a?b=c")
            .header("Host", "bank:7100")
            .header("X-Trace", "1")
            .header("X-Trace", "2")
            .header("Connection", "keep-alive, X-Hop")
            .header("X-Hop", "3")
            .header("Keep-Alive", "timeout=5")
            .header("Transfer-Encoding", "chunked")
            .header("Idempotency-Key", "one");
        let text = "POST /a?b=c HTTP/1.1\r\nhost: bank:7100\r\nx-trace: 1\r\nx-trace: 2\r\n\r\n";
        assert_eq!(head(request), text);
    }

    #[test]
    fn the_target_is_a_path_in_whatever_form_it_came() {
        let line = |uri: &str| head(Request::get(uri)).lines().next().unwrap().to_owned();
        assert_eq!(line("http://bank:7100/a?b"), "GET /a?b HTTP/1.1");
        assert_eq!(line("http://bank:7100"), "GET / HTTP/1.1");
        assert_eq!(line("*"), "GET * HTTP/1.1");
        let connect = Request::builder().method("CONNECT").uri("bank:7100").body(()).unwrap();
        let refusal =
            write_head(&connect.into_parts().0, None, false, &mut BytesMut::new()).unwrap_err();
        assert_eq!(refusal.status, StatusCode::BAD_REQUEST);
    }
}
