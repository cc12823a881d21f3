//! What the access log says of one request.
//!
//! Of the query and the headers, where signatures, tokens and clients' keys travel, only what is named here is written.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use hyper::Request;
use hyper::http::Extensions;
use parking_lot::Mutex;
use serde::Serialize;

use crate::access::query;
use crate::access_log::{AccessLog, timestamp};
use crate::credentials::{ConnectionAuth, Signer};

/// A longer name or header is cut. No key is longer.
const TEXT_CHARS_MAX: usize = 1024;

#[derive(Serialize)]
struct Line {
    time: String,
    request_id: String,
    from: IpAddr,
    #[serde(flatten)]
    signer: Signer,
    operation: String,
    bucket: Option<String>,
    key: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    version_id: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    copy_source: Option<String>,
    /// What `DeleteObjects` has deleted. If it has failed as a whole, what it may have.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    deleted: Vec<Deleted>,
    /// None if the client left before there was an answer.
    status: Option<u16>,
    error: Option<String>,
    received_bytes: Option<u64>,
    sent_bytes: u64,
    duration_ms: f64,
    user_agent: Option<String>,
}

/// An object that a request names in its body.
#[derive(Serialize)]
pub(crate) struct Deleted {
    pub(crate) key: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) version_id: Option<String>,
}

/// Where a handler notes what it deletes. A request has one among its extensions if it is logged.
#[derive(Clone, Default)]
pub(crate) struct Deletions(Arc<Mutex<Vec<Deleted>>>);

impl Deletions {
    /// Replaces what was noted for a request.
    pub(crate) fn note(extensions: &Extensions, deleted: impl Iterator<Item = Deleted>) {
        if let Some(Self(noted)) = extensions.get() {
            *noted.lock() = deleted.collect();
        }
    }
}

/// The line of a request. It is written when this is dropped, so also for a request that was given up.
pub(crate) struct Entry {
    log: Arc<AccessLog>,
    /// Until the request is answered; then the connection may go on to another one.
    auth: Option<ConnectionAuth>,
    began: Instant,
    deletions: Deletions,
    line: Line,
}

impl Entry {
    pub(crate) fn begin<B>(
        log: Arc<AccessLog>,
        auth: &ConnectionAuth,
        request: &mut Request<B>,
        request_id: &str,
        (bucket, key): (&str, &str),
    ) -> Self {
        let header = |name| cut(&String::from_utf8_lossy(request.headers().get(name)?.as_bytes()));
        let line = Line {
            time: timestamp(),
            request_id: request_id.to_owned(),
            from: auth.peer().address.to_canonical(),
            signer: Signer::default(),
            operation: String::new(),
            bucket: cut(bucket),
            key: cut(key),
            version_id: query::value(request.uri(), "versionId").and_then(|id| cut(&id)),
            copy_source: header("x-amz-copy-source"),
            deleted: Vec::new(),
            status: None,
            error: None,
            received_bytes: None,
            sent_bytes: 0,
            duration_ms: 0.0,
            user_agent: header("user-agent"),
        };
        let deletions = Deletions::default();
        request.extensions_mut().insert(deletions.clone());
        Self { log, auth: Some(auth.clone()), began: Instant::now(), deletions, line }
    }

    /// Comes before the connection forgets who has asked.
    pub(crate) fn note_answer(&mut self, status: u16, error: Option<&str>, received_bytes: u64) {
        self.note_request();
        self.line.status = Some(status);
        self.line.error = error.and_then(cut);
        self.line.received_bytes = Some(received_bytes);
    }

    pub(crate) fn count_sent(&mut self, bytes: u64) {
        self.line.sent_bytes += bytes;
    }

    fn note_request(&mut self) {
        if let Some(auth) = self.auth.take() {
            self.line.signer = auth.signer();
            self.line.operation = cut(&auth.operation()).unwrap_or_default();
        }
    }
}

impl Drop for Entry {
    fn drop(&mut self) {
        self.note_request();
        self.line.deleted = std::mem::take(&mut self.deletions.0.lock());
        self.line.duration_ms = milliseconds(self.began.elapsed());
        let json = serde_json::to_string(&self.line).expect("it has only text and numbers");
        self.log.add(&printable(json));
    }
}

fn milliseconds(duration: Duration) -> f64 {
    duration.as_micros() as f64 / 1000.0
}

/// Nothing for an empty text.
fn cut(text: &str) -> Option<String> {
    let end = text.char_indices().nth(TEXT_CHARS_MAX).map_or(text.len(), |(end, _)| end);
    (end > 0).then(|| text[..end].to_owned())
}

/// The same JSON in printable ASCII, so that no name can make a terminal obey.
fn printable(json: String) -> String {
    if json.bytes().all(|byte| byte <= b'~') {
        return json;
    }
    let mut escaped = String::with_capacity(2 * json.len());
    for unit in json.encode_utf16() {
        match u8::try_from(unit) {
            Ok(byte) if byte <= b'~' => escaped.push(byte.into()),
            _ => escaped += &format!("\\u{unit:04x}"),
        }
    }
    escaped
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_name_becomes_printable_and_keeps_its_meaning() {
        let name = "a\n\u{1b}[2J\u{7f}\u{9b}\u{202e}é🙂\"";
        let json = printable(serde_json::to_string(name).unwrap());
        assert!(json.bytes().all(|byte| (b' '..=b'~').contains(&byte)), "{json}");
        assert_eq!(serde_json::from_str::<String>(&json).unwrap(), name);
    }
}
