//! Where the body of an HTTP/1.1 message ends (RFC 9112, sections 6 and 7).

use httparse::{Header, Status};

/// A message's framing is ambiguous or broken.
pub(super) struct Malformed;

/// What is left of a body.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Body {
    Bytes {
        left: u64,
    },
    ChunkSize,
    /// With the line end behind it.
    Chunk {
        left: u64,
    },
    Trailers,
}

impl Body {
    pub(super) const ENDED: Self = Self::Bytes { left: 0 };

    /// The body that headers announce; nothing if they say nothing of it.
    ///
    /// # Errors
    /// If a proxy and a program could disagree on where it ends.
    pub(super) fn behind(headers: &[Header<'_>]) -> Result<Option<Self>, Malformed> {
        let values = |name: &'static str| {
            let named = headers.iter().filter(move |header| header.name.eq_ignore_ascii_case(name));
            named.map(|header| header.value)
        };
        let lengths = Vec::from_iter(values("content-length"));
        match (values("transfer-encoding").next_back(), lengths.as_slice()) {
            (None, []) => Ok(None),
            (None, [length]) => {
                let left = str::from_utf8(length).ok().and_then(|text| text.parse().ok());
                Ok(Some(Self::Bytes { left: left.ok_or(Malformed)? }))
            }
            (Some(codings), []) if codings.to_ascii_lowercase().ends_with(b"chunked") => {
                Ok(Some(Self::ChunkSize))
            }
            _ => Err(Malformed),
        }
    }

    /// Goes over the next part, and says how long it is; nothing while a line is not whole.
    pub(super) fn step(&mut self, bytes: &[u8]) -> Result<Option<usize>, Malformed> {
        let (count, next) = match *self {
            Self::Chunk { left } if left <= bytes.len() as u64 => (left as usize, Self::ChunkSize),
            Self::Chunk { left } => (bytes.len(), Self::Chunk { left: left - bytes.len() as u64 }),
            Self::Bytes { left } => {
                let count = left.min(bytes.len() as u64);
                (count as usize, Self::Bytes { left: left - count })
            }
            Self::ChunkSize => match httparse::parse_chunk_size(bytes).map_err(|_| Malformed)? {
                Status::Partial => return Ok(None),
                Status::Complete((count, 0)) => (count, Self::Trailers),
                Status::Complete((count, size)) => {
                    (count, Self::Chunk { left: size.saturating_add(2) })
                }
            },
            Self::Trailers => {
                let Some(end) = bytes.iter().position(|byte| *byte == b'\n') else {
                    return Ok(None);
                };
                let is_last = bytes[..end].trim_ascii().is_empty();
                (end + 1, if is_last { Self::ENDED } else { Self::Trailers })
            }
        };
        *self = next;
        Ok(Some(count))
    }
}
