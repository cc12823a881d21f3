//! Follows the HTTP messages on a connection to a command that shares its port.
//!
//! A proxy reuses its connections for any host. So bytes reach the command only once they are known to belong to a
//! request for one of its hosts, or to be no HTTP at all. The connection goes to another service only between two answers.

mod answers;
mod body;

use httparse::Status;

use self::answers::{Answers, Asked, Progress};
use self::body::{Body, Malformed};
use super::Limits;
use super::hosts::host_of_request;

/// Further requests wait until the command has begun to answer one of these.
const PIPELINED_MAX: usize = 1024;

/// Why no more bytes are for the command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stop {
    /// A request for another host follows, and all before it are answered.
    OtherHost,
    /// What follows is malformed, or is for another host while nobody can tell where the command's answers end.
    Refused,
}

/// What the client's next bytes are.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Next {
    /// The rest of a body, and then a request.
    Http(Body),
    OtherProtocol,
    OtherHost,
    Malformed,
}

/// The state of one connection.
pub(super) struct Framing {
    next: Next,
    answers: Answers,
}

impl Framing {
    pub(super) fn new() -> Self {
        Self { next: Next::Http(Body::ENDED), answers: Answers::new() }
    }

    /// For a connection that began before the port was shared: nobody knows where its next request begins.
    pub(super) fn refusing() -> Self {
        Self { next: Next::Malformed, ..Self::new() }
    }

    pub(super) fn stop(&self) -> Option<Stop> {
        match (self.next, self.answers.progress()) {
            (Next::OtherHost, Progress::Idle) => Some(Stop::OtherHost),
            (Next::OtherHost, Progress::Switched | Progress::Unframed) | (Next::Malformed, _) => {
                Some(Stop::Refused)
            }
            _ => None,
        }
    }

    /// Says how many of the next bytes are for the command. The rest has to be given again, with what follows it.
    pub(super) fn take(&mut self, bytes: &[u8], is_own: impl Fn(Option<&[u8]>) -> bool) -> usize {
        let mut taken = 0;
        while taken < bytes.len() {
            let rest = &bytes[taken..];
            let step = match &mut self.next {
                Next::OtherProtocol => return bytes.len(),
                Next::OtherHost | Next::Malformed => break,
                Next::Http(Body::ENDED) if self.answers.waiting() >= PIPELINED_MAX => break,
                Next::Http(Body::ENDED) => self.head(rest, &is_own),
                Next::Http(body) => body.step(rest),
            };
            match step {
                Ok(Some(count)) => taken += count,
                Ok(None) if rest.len() < Limits::HEAD_BYTES_MAX => break,
                Ok(None) | Err(Malformed) => self.next = Next::Malformed,
            }
        }
        taken
    }

    /// Hears what the command says.
    pub(super) fn note_output(&mut self, bytes: &[u8]) {
        self.answers.follow(bytes);
        if self.answers.progress() == Progress::Switched && matches!(self.next, Next::Http(_)) {
            self.next = Next::OtherProtocol;
        }
    }

    /// Finds out what follows, and says how many bytes are the head of a request for the command.
    fn head(
        &mut self,
        bytes: &[u8],
        is_own: impl Fn(Option<&[u8]>) -> bool,
    ) -> Result<Option<usize>, Malformed> {
        let mut headers = [httparse::EMPTY_HEADER; Limits::HEADERS_MAX];
        let mut request = httparse::Request::new(&mut headers);
        let count = match request.parse(bytes) {
            Ok(Status::Complete(count)) => count,
            Ok(Status::Partial) => return Ok(None),
            Err(_) => return self.other_protocol(bytes, request.method.is_some()),
        };
        if !is_own(host_of_request(&request).as_deref()) {
            self.next = Next::OtherHost;
            return Ok(Some(0));
        }
        self.next = Next::Http(Body::behind(request.headers)?.unwrap_or(Body::ENDED));
        let wants_upgrade =
            request.headers.iter().any(|header| header.name.eq_ignore_ascii_case("upgrade"));
        self.answers.expect(Asked { is_head: request.method == Some("HEAD"), wants_upgrade });
        Ok(Some(count))
    }

    /// Judges bytes that are no valid request. A proxy begins each request with a request line, whatever follows that.
    fn other_protocol(
        &mut self,
        bytes: &[u8],
        has_method: bool,
    ) -> Result<Option<usize>, Malformed> {
        if has_method {
            let bytes = bytes.trim_ascii_start();
            let Some(end) = bytes.iter().position(|byte| *byte == b'\n') else { return Ok(None) };
            let line = bytes[..end].trim_ascii_end();
            let version = line.rsplit(|byte| *byte == b' ').next().unwrap_or_default();
            if version.starts_with(b"HTTP/1.") {
                return Err(Malformed);
            }
        }
        self.next = Next::OtherProtocol;
        Ok(Some(0))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OWN: &str = "GET / HTTP/1.1\r\nhost: blog\r\n\r\n";
    const OTHER: &str = "GET / HTTP/1.1\r\nhost: bank\r\n\r\n";
    const UPGRADE: &str = "GET / HTTP/1.1\r\nhost: blog\r\nupgrade: websocket\r\n\r\n";
    const ANSWER: &str = "HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\nok";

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
            let mut framing = Framing::new();
            assert_eq!(feed(&mut framing, &format!("{own}{OTHER}")), own.len(), "{own}");
            framing.note_output(ANSWER.as_bytes());
            assert_eq!(framing.stop(), Some(Stop::OtherHost));
        }
    }

    #[test]
    fn a_connection_leaves_only_behind_the_last_byte_of_the_last_answer() {
        let mut framing = Framing::new();
        feed(&mut framing, &format!("{OWN}{}{OWN}{OTHER}", OWN.replace("GET", "HEAD")));
        let of_head = ANSWER.trim_end_matches("ok");
        let chunked = "HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n2\r\nok\r\n0\r\n\r\n";
        for byte in format!("HTTP/1.1 100 Continue\r\n\r\n{ANSWER}{of_head}{chunked}").bytes() {
            assert_eq!(framing.stop(), None);
            framing.note_output(&[byte]);
        }
        assert_eq!(framing.stop(), Some(Stop::OtherHost));
    }

    #[test]
    fn nobody_follows_an_answer_without_an_end() {
        for answer in ["HTTP/1.0 200 OK\r\n\r\n".to_owned(), format!("{ANSWER}{ANSWER}")] {
            let mut framing = Framing::new();
            feed(&mut framing, &format!("{OWN}{OTHER}"));
            framing.note_output(answer.as_bytes());
            assert_eq!(framing.stop(), Some(Stop::Refused), "{answer}");
        }
    }

    #[test]
    fn a_granted_upgrade_ends_http() {
        let mut framing = Framing::new();
        assert_eq!(feed(&mut framing, &format!("{UPGRADE}early")), UPGRADE.len());
        framing.note_output(b"HTTP/1.1 101 Switching Protocols\r\n\r\n");
        assert_eq!((feed(&mut framing, "early"), framing.stop()), (5, None));
    }

    #[test]
    fn a_body_of_two_lengths_is_refused() {
        let mut framing = Framing::new();
        let request = "POST / HTTP/1.1\r\nhost: blog\r\ncontent-length: 4\r\ntransfer-encoding: chunked\r\n\r\n";
        assert_eq!((feed(&mut framing, request), framing.stop()), (0, Some(Stop::Refused)));
    }
}
