//! The body of a request, on its way from the connection to whoever reads it.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use bytes::Bytes;
use http_body::Frame;
use onefold_http2::StreamId;
use parking_lot::Mutex;
use tokio::sync::mpsc::UnboundedSender;
use tonic::Status;
use tonic::body::Body;

/// Tells the connection of bytes that were read. Each word is of bytes that a window counts, which bounds them.
pub(super) type Taken = UnboundedSender<(StreamId, usize)>;

/// The connection's end. Dropping it before the body's end breaks the body off.
pub(super) struct BodySender(Arc<Mutex<Waiting>>);

#[derive(Default)]
struct Waiting {
    /// In one piece, so that small frames take no more than their bytes. The stream's window bounds them.
    bytes: Vec<u8>,
    /// How many of those the connection does not count any more.
    released: usize,
    end: Option<End>,
    reader: Option<Waker>,
}

#[derive(Clone, Copy)]
enum End {
    Whole,
    BrokenOff,
}

impl BodySender {
    /// The body of a stream, which begins with bytes that the connection has released already.
    pub(super) fn new(stream: StreamId, bytes: Vec<u8>, taken: Taken) -> (Self, Body) {
        let waiting = Waiting { released: bytes.len(), bytes, ..Waiting::default() };
        let waiting = Arc::new(Mutex::new(waiting));
        (Self(waiting.clone()), Body::new(Reader { waiting, stream, taken }))
    }

    pub(super) fn add(&self, bytes: &[u8], is_end: bool) {
        self.push(bytes, is_end.then_some(End::Whole));
    }

    fn push(&self, bytes: &[u8], end: Option<End>) {
        let mut waiting = self.0.lock();
        waiting.bytes.extend_from_slice(bytes);
        waiting.end = waiting.end.or(end);
        let reader = waiting.reader.take();
        drop(waiting);
        if let Some(reader) = reader {
            reader.wake();
        }
    }
}

impl Drop for BodySender {
    fn drop(&mut self) {
        self.push(&[], Some(End::BrokenOff));
    }
}

struct Reader {
    waiting: Arc<Mutex<Waiting>>,
    stream: StreamId,
    taken: Taken,
}

impl http_body::Body for Reader {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let mut waiting = self.waiting.lock();
        if !waiting.bytes.is_empty() {
            let bytes = std::mem::take(&mut waiting.bytes);
            let counted = bytes.len() - std::mem::take(&mut waiting.released);
            // A connection that is gone has no windows.
            let _ = self.taken.send((self.stream, counted));
            return Poll::Ready(Some(Ok(Frame::data(bytes.into()))));
        }
        match waiting.end {
            Some(End::Whole) => Poll::Ready(None),
            Some(End::BrokenOff) => Poll::Ready(Some(Err(Status::aborted("the call is over")))),
            None => {
                waiting.reader = Some(context.waker().clone());
                Poll::Pending
            }
        }
    }
}
