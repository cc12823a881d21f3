//! A request's `Idempotency-Key`, and the fingerprint by which a service tells a repetition from another request with
//! the same key ("The Idempotency-Key HTTP Header Field", a draft of the IETF).

use bytes::Bytes;
use hyper::StatusCode;
use hyper::header::{CONTENT_LENGTH, CONTENT_TYPE, HeaderName, USER_AGENT};
use hyper::http::request::Parts;
use onefold_pair::fingerprinted;
use onefold_pair::limits::KEY_BYTES_MAX;
use sha2::{Digest, Sha256};

use super::refusal::Refusal;

pub(super) const IDEMPOTENCY_KEY: HeaderName = HeaderName::from_static("idempotency-key");

/// A header with one of these in its name says who the client is. Others, such as dates and the ids of traces, may
/// differ between two attempts.
const CREDENTIAL_WORDS: &str = "account assertion auth cert client-id consumer cookie credential customer email \
    identity jwt key login oidc org password principal secret session signature ssl-client subject tenant token user";

pub(super) struct IdempotencyKey {
    given: Bytes,
    /// Has taken in the head.
    fingerprint: Sha256,
    covers_body: bool,
}

impl IdempotencyKey {
    /// `host` is the host that the request names, or empty if that is a node.
    pub(super) fn of(head: &Parts, host: &str) -> Result<Option<Self>, Refusal> {
        let mut keys = head.headers.get_all(&IDEMPOTENCY_KEY).iter();
        let Some(key) = keys.next() else { return Ok(None) };
        if key.is_empty() || key.len() > KEY_BYTES_MAX || keys.next().is_some() {
            let reason =
                format!("a request has one Idempotency-Key, of 1 to {KEY_BYTES_MAX} bytes");
            return Err(Refusal::new(StatusCode::BAD_REQUEST, reason));
        }

        let target = head.uri.path_and_query().map_or("", |target| target.as_str());
        let mut fingerprint = Sha256::new_with_prefix(format!("{} {host}{target}\n", head.method));
        let mut credentials =
            Vec::from_iter(head.headers.iter().filter(|(name, _)| is_credential(name)));
        credentials.sort_by_key(|(name, _)| name.as_str());
        for (name, value) in credentials {
            fingerprint.update([name.as_str().as_bytes(), b":", value.as_bytes(), b"\n"].concat());
        }
        fingerprint.update("\n");

        // Each attempt draws another boundary for a form's parts, and how much of a chunked body is here is chance.
        let kind = head.headers.get(CONTENT_TYPE);
        let has_parts = kind.is_some_and(|kind| kind.as_bytes().starts_with(b"multipart/"));
        let covers_body = head.headers.contains_key(CONTENT_LENGTH) && !has_parts;
        Ok(Some(Self { given: Bytes::copy_from_slice(key.as_bytes()), fingerprint, covers_body }))
    }

    /// The key as the client gave it.
    pub(super) fn given(self) -> Bytes {
        self.given
    }

    /// The key with its fingerprint. There is no `body` if that is streamed.
    pub(super) fn with_fingerprint(mut self, body: Option<&[u8]>) -> Bytes {
        self.fingerprint.update(body.filter(|_| self.covers_body).unwrap_or_default());
        let digest = self.fingerprint.finalize();
        fingerprinted(&self.given, digest.first_chunk().expect("a digest is longer"))
    }
}

fn is_credential(name: &HeaderName) -> bool {
    name != USER_AGENT && CREDENTIAL_WORDS.split(' ').any(|word| name.as_str().contains(word))
}

#[cfg(test)]
mod tests {
    use hyper::Request;

    use super::*;

    fn key(target: &str, header: (&str, &str), body: &str) -> Bytes {
        let request =
            Request::post(target).header(IDEMPOTENCY_KEY, "one").header(CONTENT_LENGTH, body.len());
        let (head, ()) = request.header(header.0, header.1).body(()).unwrap().into_parts();
        IdempotencyKey::of(&head, "").unwrap().unwrap().with_fingerprint(Some(body.as_bytes()))
    }

    #[test]
    fn target_credentials_and_body_tell_requests_apart_and_nothing_else_does() {
        let first = key("/a", ("host", "node-1"), "tea");
        for name in ["host", "traceparent", "user-agent"] {
            assert_eq!(key("/a", (name, "other"), "tea"), first, "{name}");
        }
        for name in [
            "authorization",
            "cookie",
            "x-api-key",
            "cf-access-jwt-assertion",
            "client-cert",
            "x-ssl-client-dn",
        ] {
            assert_ne!(key("/a", (name, "ann"), "tea"), key("/a", (name, "bob"), "tea"), "{name}");
        }
        assert_ne!(key("/b", ("host", "node-1"), "tea"), first);
        assert_ne!(key("/a", ("host", "node-1"), "rum"), first);
        let form = ("content-type", "multipart/form-data");
        assert_eq!(key("/a", form, "--one"), key("/a", form, "--two"));
    }
}
