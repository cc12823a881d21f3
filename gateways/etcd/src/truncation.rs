//! Finds a stream of requests that ends within a message.
//!
//! Tonic takes a stream that ends right behind the prefix of a message for a complete one, and the call would end
//! with status OK.

use std::pin::Pin;
use std::task::{Context, Poll, ready};

use axum::body::Body;
use axum::extract::Request;
use bytes::Bytes;
use http_body::Frame;
use tonic::Status;

use crate::codec::PREFIX_BYTES;

/// Wraps a request's body so that it fails if it is truncated.
pub(crate) async fn refuse_truncated(request: Request) -> Request {
    request.map(|body| Body::new(Checked { body, position: Position::default() }))
}

struct Checked {
    body: Body,
    position: Position,
}

impl http_body::Body for Checked {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        Poll::Ready(match ready!(Pin::new(&mut self.body).poll_frame(context)) {
            Some(Ok(frame)) => {
                self.position.advance(frame.data_ref().map_or(&[], |data| data));
                Some(Ok(frame))
            }
            Some(Err(error)) => Some(Err(Status::from_error(error.into_inner()))),
            None if self.position.is_between_messages() => None,
            None => Some(Err(Status::internal("the requests end within a message"))),
        })
    }
}

/// Where a stream stands within a message.
#[derive(Default)]
struct Position {
    /// Bytes of the prefix that have passed; all of them while the message itself does.
    prefix_bytes: usize,
    /// The length as far as the prefix has told it, less what has passed of the message.
    missing_bytes: u32,
}

impl Position {
    fn advance(&mut self, mut bytes: &[u8]) {
        while let Some((&first, rest)) = bytes.split_first() {
            if self.prefix_bytes < PREFIX_BYTES {
                // The four bytes of the length push the flag before them out.
                self.missing_bytes = self.missing_bytes << 8 | u32::from(first);
                self.prefix_bytes += 1;
                bytes = rest;
            } else {
                let passed = self.missing_bytes.min(bytes.len().try_into().unwrap_or(u32::MAX));
                self.missing_bytes -= passed;
                bytes = &bytes[passed as usize..];
            }
            if (self.prefix_bytes, self.missing_bytes) == (PREFIX_BYTES, 0) {
                self.prefix_bytes = 0;
            }
        }
    }

    fn is_between_messages(&self) -> bool {
        self.prefix_bytes == 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_end_at_the_same_places_however_their_bytes_arrive() {
        let stream = [&[1, 0, 0, 1, 0][..], &[7; 256], &[0; 5], &[0, 0, 0, 0, 1, 7]].concat();
        for piece_bytes in [1, 3, 100, 1000] {
            let is_whole = |end: &usize| {
                let mut position = Position::default();
                stream[..*end].chunks(piece_bytes).for_each(|piece| position.advance(piece));
                position.is_between_messages()
            };
            assert_eq!((0..=stream.len()).filter(is_whole).collect::<Vec<_>>(), [0, 261, 266, 272]);
        }
    }
}
