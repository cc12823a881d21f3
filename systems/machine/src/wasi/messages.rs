//! The heads of HTTP messages.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// What a header counts for beside its name and value.
const HEADER_OVERHEAD_BYTES: usize = 32;

/// Headers of the connection, which the host sets and the program cannot. They are those of wasmtime.
const FORBIDDEN: [&str; 9] = [
    "connection",
    "host",
    "http2-settings",
    "keep-alive",
    "proxy-authenticate",
    "proxy-authorization",
    "proxy-connection",
    "transfer-encoding",
    "upgrade",
];

pub(super) fn is_forbidden(name: &str) -> bool {
    FORBIDDEN.iter().any(|forbidden| name.eq_ignore_ascii_case(forbidden))
}

/// Whether a method or a header's name is well-formed (RFC 9110, 5.6.2).
pub(super) fn is_token(text: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"!#$%&'*+-.^_`|~".contains(&byte);
    !text.is_empty() && text.bytes().all(is_allowed)
}

/// Headers in their order, with names in lower case.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Headers {
    entries: Vec<(String, Bytes)>,
    bytes: usize,
}

impl Headers {
    /// The headers of a message that came in, without those that a program could not pass on.
    pub(super) fn new(entries: impl IntoIterator<Item = (String, Bytes)>) -> Self {
        let mut headers = Self::default();
        for (name, value) in entries {
            if !is_forbidden(&name) {
                headers.append(name, value);
            }
        }
        headers
    }

    pub(super) fn entries(&self) -> &[(String, Bytes)] {
        &self.entries
    }

    pub(super) const fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn values(&self, wanted: &str) -> impl Iterator<Item = &Bytes> {
        let found = self.entries.iter().filter(move |(name, _)| name.eq_ignore_ascii_case(wanted));
        found.map(|(_, value)| value)
    }

    pub(super) fn append(&mut self, mut name: String, value: Bytes) {
        name.make_ascii_lowercase();
        self.bytes += HEADER_OVERHEAD_BYTES + name.len() + value.len();
        self.entries.push((name, value));
    }

    pub(super) fn delete(&mut self, unwanted: &str) {
        for (name, value) in
            self.entries.extract_if(.., |(name, _)| name.eq_ignore_ascii_case(unwanted))
        {
            self.bytes -= HEADER_OVERHEAD_BYTES + name.len() + value.len();
        }
    }

    pub(super) fn content_length(&self) -> Option<u64> {
        str::from_utf8(self.values("content-length").next()?).ok()?.trim().parse().ok()
    }
}

/// The head of a request or response, incoming or outgoing.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Head {
    pub(super) method: String,
    pub(super) scheme: Option<String>,
    pub(super) authority: Option<String>,
    pub(super) path_with_query: Option<String>,
    pub(super) status: u16,
    pub(super) headers: Headers,
}

impl Head {
    pub(super) fn new(headers: Headers) -> Self {
        Self {
            method: "GET".to_owned(),
            scheme: None,
            authority: None,
            path_with_query: None,
            status: 200,
            headers,
        }
    }

    /// Reads request line and headers as the front has written them.
    pub(super) fn of_request(bytes: &Bytes) -> Option<Self> {
        let lines = bytes.split(|byte| *byte == b'\n').count();
        let mut headers = vec![httparse::EMPTY_HEADER; lines];
        let mut request = httparse::Request::new(&mut headers);
        request.parse(bytes).ok().filter(httparse::Status::is_complete)?;
        let text = |name: &str| {
            let header =
                request.headers.iter().find(|header| header.name.eq_ignore_ascii_case(name))?;
            Some(String::from_utf8_lossy(header.value).into_owned())
        };
        let entries = request
            .headers
            .iter()
            .map(|header| (header.name.to_owned(), bytes.slice_ref(header.value)));
        Some(Self {
            method: request.method?.to_owned(),
            scheme: text("x-forwarded-proto").or_else(|| Some("http".to_owned())),
            authority: text("host"),
            path_with_query: Some(request.path?.to_owned()),
            ..Self::new(Headers::new(entries))
        })
    }

    /// Status line, headers and the empty line.
    pub(super) fn to_response(&self) -> Vec<u8> {
        let mut bytes = format!("HTTP/1.1 {} \r\n", self.status).into_bytes();
        for (name, value) in self.headers.entries() {
            for part in [name.as_bytes(), b": ", value, b"\r\n"] {
                bytes.extend_from_slice(part);
            }
        }
        bytes.extend_from_slice(b"\r\n");
        bytes
    }

    pub(super) fn bytes(&self) -> usize {
        let parts = [&self.scheme, &self.authority, &self.path_with_query];
        let url: usize = parts.into_iter().flatten().map(String::len).sum();
        self.method.len() + url + self.headers.bytes()
    }
}
