//! Follows the HTTP requests on a connection to a command that shares its port (RFC 9112, section 6).
//!
//! A proxy reuses its connections for any host. So bytes reach the command only once they are known to belong to a
//! request for one of its hosts, or to be no HTTP at all.

use httparse::Status;

use super::Limits;
use super::hosts::host_of_request;

/// How an answer begins that takes the connection over for another protocol.
const SWITCHING: &[u8] = b"HTTP/1.1 101";

/// Why no more bytes are for the command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stop {
    /// A request for another host follows, and the client has had an answer to the last one.
    OtherHost,
    /// What follows is malformed, or is for another host and has not waited for that answer.
    Refused,
}

/// What the next bytes are.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Part {
    Head,
    Body {
        left: u64,
    },
    ChunkSize,
    /// With the line end behind it.
    Chunk {
        left: u64,
    },
    Trailers,
    OtherProtocol,
    Stopped(Stop),
}

/// The state of one connection.
pub(super) struct Framing {
    next: Part,
    is_answered: bool,
    /// If the last request has asked for another protocol: the beginning of its answer.
    upgrade_answer: Option<Vec<u8>>,
}

impl Framing {
    pub(super) fn new() -> Self {
        Self { next: Part::Head, is_answered: true, upgrade_answer: None }
    }

    pub(super) fn stop(&self) -> Option<Stop> {
        match self.next {
            Part::Stopped(stop) => Some(stop),
            _ => None,
        }
    }

    /// Says how many of the next bytes are for the command. The rest has to be given again, with what follows it.
    pub(super) fn take(&mut self, bytes: &[u8], is_own: impl Fn(Option<&[u8]>) -> bool) -> usize {
        let mut taken = 0;
        while taken < bytes.len() && self.stop().is_none() {
            let rest = &bytes[taken..];
            let Some((count, next)) = self.step(rest, &is_own) else {
                if rest.len() >= Limits::HEAD_BYTES_MAX {
                    self.next = Part::Stopped(Stop::Refused);
                }
                break;
            };
            taken += count;
            self.next = next;
        }
        taken
    }

    /// Hears what the command says.
    pub(super) fn note_output(&mut self, bytes: &[u8]) {
        self.is_answered = true;
        let Some(answer) = &mut self.upgrade_answer else { return };
        answer.extend(bytes.iter().take(SWITCHING.len() - answer.len()));
        if answer == SWITCHING && self.next == Part::Head {
            self.next = Part::OtherProtocol;
        }
    }

    /// The length of the part that is next, and the one behind it; nothing while it is not whole.
    fn step(
        &mut self,
        bytes: &[u8],
        is_own: impl Fn(Option<&[u8]>) -> bool,
    ) -> Option<(usize, Part)> {
        let of_payload = |left: u64| left.min(bytes.len() as u64);
        Some(match self.next {
            Part::Head => return self.head(bytes, is_own),
            Part::Body { left } => {
                let count = of_payload(left);
                (count as usize, body_of(left - count))
            }
            Part::ChunkSize => match httparse::parse_chunk_size(bytes) {
                Ok(Status::Partial) => return None,
                Ok(Status::Complete((count, 0))) => (count, Part::Trailers),
                Ok(Status::Complete((count, size))) => {
                    (count, Part::Chunk { left: size.saturating_add(2) })
                }
                Err(_) => (0, Part::Stopped(Stop::Refused)),
            },
            Part::Chunk { left } if of_payload(left) == left => (left as usize, Part::ChunkSize),
            Part::Chunk { left } => (bytes.len(), Part::Chunk { left: left - bytes.len() as u64 }),
            Part::Trailers => {
                let end = bytes.iter().position(|byte| *byte == b'\n')?;
                let is_last = bytes[..end].trim_ascii().is_empty();
                (end + 1, if is_last { Part::Head } else { Part::Trailers })
            }
            Part::OtherProtocol => (bytes.len(), Part::OtherProtocol),
            Part::Stopped(_) => return None,
        })
    }

    fn head(
        &mut self,
        bytes: &[u8],
        is_own: impl Fn(Option<&[u8]>) -> bool,
    ) -> Option<(usize, Part)> {
        let mut headers = [httparse::EMPTY_HEADER; Limits::HEADERS_MAX];
        let mut request = httparse::Request::new(&mut headers);
        let count = match request.parse(bytes) {
            Ok(Status::Complete(count)) => count,
            Ok(Status::Partial) => return None,
            Err(_) if request.method.is_none() => return Some((0, Part::OtherProtocol)),
            // A proxy begins each request with a request line, whatever follows that.
            Err(_) => {
                let bytes = bytes.trim_ascii_start();
                let line = bytes[..bytes.iter().position(|byte| *byte == b'\n')?].trim_ascii_end();
                let is_http = line.ends_with(b" HTTP/1.1") || line.ends_with(b" HTTP/1.0");
                return Some((
                    0,
                    if is_http { Part::Stopped(Stop::Refused) } else { Part::OtherProtocol },
                ));
            }
        };
        if !is_own(host_of_request(&request).as_deref()) {
            let stop = if self.is_answered { Stop::OtherHost } else { Stop::Refused };
            return Some((0, Part::Stopped(stop)));
        }
        let Some(body) = body_behind(request.headers) else {
            return Some((0, Part::Stopped(Stop::Refused)));
        };
        self.is_answered = false;
        self.upgrade_answer = values(request.headers, "upgrade").next().map(|_| Vec::new());
        Some((count, body))
    }
}

fn values<'a>(headers: &[httparse::Header<'a>], name: &str) -> impl Iterator<Item = &'a [u8]> {
    headers
        .iter()
        .filter(move |header| header.name.eq_ignore_ascii_case(name))
        .map(|header| header.value)
}

/// Nothing if a proxy and the command could disagree on where the body ends.
fn body_behind(headers: &[httparse::Header<'_>]) -> Option<Part> {
    let lengths = Vec::from_iter(values(headers, "content-length"));
    match (values(headers, "transfer-encoding").last(), lengths.as_slice()) {
        (None, []) => Some(Part::Head),
        (None, [length]) => Some(body_of(str::from_utf8(length).ok()?.parse().ok()?)),
        (Some(codings), []) if codings.to_ascii_lowercase().ends_with(b"chunked") => {
            Some(Part::ChunkSize)
        }
        _ => None,
    }
}

fn body_of(left: u64) -> Part {
    if left == 0 { Part::Head } else { Part::Body { left } }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OTHER: &str = "GET / HTTP/1.1\r\nhost: bank\r\n\r\n";
    const UPGRADE: &str = "GET / HTTP/1.1\r\nhost: blog\r\nupgrade: websocket\r\n\r\n";

    /// Gives the bytes one by one, and says how many were for the blog.
    fn feed(framing: &mut Framing, text: &str) -> usize {
        let mut taken = 0;
        for end in 1..=text.len() {
            taken += framing.take(&text.as_bytes()[taken..end], |host| host == Some(b"blog"));
        }
        taken
    }

    #[test]
    fn a_request_for_another_host_is_found_behind_any_body_and_not_within_one() {
        let length = OTHER.len();
        for own in [
            "GET http://blog/ HTTP/1.1\r\nhost: bank\r\n\r\n".to_owned(),
            format!("POST / HTTP/1.1\r\nhost: blog\r\ncontent-length: {length}\r\n\r\n{OTHER}"),
            format!(
                "POST / HTTP/1.1\r\nhost: blog\r\ntransfer-encoding: chunked\r\n\r\n{length:x}\r\n{OTHER}\r\n0\r\na: b\r\n\r\n"
            ),
            UPGRADE.to_owned(),
        ] {
            let mut waiting = Framing::new();
            assert_eq!(feed(&mut waiting, &own), own.len(), "{own}");
            waiting.note_output(b"HTTP/1.1 200 OK");
            assert_eq!((feed(&mut waiting, OTHER), waiting.stop()), (0, Some(Stop::OtherHost)));

            let mut pipelining = Framing::new();
            assert_eq!(feed(&mut pipelining, &format!("{own}{OTHER}")), own.len(), "{own}");
            assert_eq!(pipelining.stop(), Some(Stop::Refused));
        }
    }

    #[test]
    fn a_granted_upgrade_ends_http() {
        let mut framing = Framing::new();
        assert_eq!(feed(&mut framing, &format!("{UPGRADE}early")), UPGRADE.len());
        framing.note_output(b"HTTP/1.1 ");
        framing.note_output(b"101 Switching Protocols");
        assert_eq!((feed(&mut framing, "early"), framing.stop()), (5, None));
    }

    #[test]
    fn a_body_of_two_lengths_is_refused() {
        let mut framing = Framing::new();
        let request = "POST / HTTP/1.1\r\nhost: blog\r\ncontent-length: 4\r\ntransfer-encoding: chunked\r\n\r\n";
        assert_eq!((feed(&mut framing, request), framing.stop()), (0, Some(Stop::Refused)));
    }
}
