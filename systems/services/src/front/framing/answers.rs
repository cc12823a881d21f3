//! Follows a command's answers, to know when it owes its client nothing.

use std::collections::VecDeque;

use httparse::Status;

use super::body::{Body, Malformed};
use crate::front::Limits;

/// What a request means for its answer.
#[derive(Clone, Copy)]
pub(super) struct Asked {
    /// Its answer has no body, whatever the headers say.
    pub(super) is_head: bool,
    pub(super) wants_upgrade: bool,
}

/// How far the command's side of the connection is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Progress {
    /// Every request has its whole answer.
    Idle,
    Answering,
    /// The command has granted an upgrade.
    Switched,
    /// Only the end of the connection will tell where its answers end.
    Unframed,
}

pub(super) struct Answers {
    /// The requests whose answers have not begun.
    waiting: VecDeque<Asked>,
    body: Body,
    /// The beginning of a head, or of a line of a chunked body.
    partial: Vec<u8>,
    /// Set when there is nothing to follow any more.
    end: Option<Progress>,
}

impl Answers {
    pub(super) fn new() -> Self {
        Self { waiting: VecDeque::new(), body: Body::ENDED, partial: Vec::new(), end: None }
    }

    pub(super) fn progress(&self) -> Progress {
        let is_idle =
            self.waiting.is_empty() && self.body == Body::ENDED && self.partial.is_empty();
        self.end.unwrap_or(if is_idle { Progress::Idle } else { Progress::Answering })
    }

    pub(super) fn waiting(&self) -> usize {
        self.waiting.len()
    }

    pub(super) fn expect(&mut self, asked: Asked) {
        if self.end.is_none() {
            self.waiting.push_back(asked);
        }
    }

    /// Hears what the command says.
    pub(super) fn follow(&mut self, bytes: &[u8]) {
        let mut joined = std::mem::take(&mut self.partial);
        let mut rest = bytes;
        if !joined.is_empty() {
            joined.extend_from_slice(bytes);
            rest = &joined;
        }
        while !rest.is_empty() && self.end.is_none() {
            let step =
                if self.body == Body::ENDED { self.head(rest) } else { self.body.step(rest) };
            match step {
                Ok(Some(count)) => rest = &rest[count..],
                Ok(None) if rest.len() < Limits::HEAD_BYTES_MAX => {
                    self.partial = rest.to_vec();
                    return;
                }
                Ok(None) | Err(Malformed) => self.end_with(Progress::Unframed),
            }
        }
    }

    fn head(&mut self, bytes: &[u8]) -> Result<Option<usize>, Malformed> {
        let asked = *self.waiting.front().ok_or(Malformed)?;
        let mut headers = [httparse::EMPTY_HEADER; Limits::HEADERS_MAX];
        let mut answer = httparse::Response::new(&mut headers);
        let Status::Complete(count) = answer.parse(bytes).map_err(|_| Malformed)? else {
            return Ok(None);
        };
        match answer.code {
            Some(101) if asked.wants_upgrade => self.end_with(Progress::Switched),
            Some(100..200) => {}
            code => {
                self.waiting.pop_front();
                if !asked.is_head && !matches!(code, Some(204 | 304)) {
                    self.body = Body::behind(answer.headers)?.ok_or(Malformed)?;
                }
            }
        }
        Ok(Some(count))
    }

    fn end_with(&mut self, end: Progress) {
        self.end = Some(end);
        self.waiting.clear();
    }
}
