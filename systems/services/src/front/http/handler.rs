//! A request to a handler. Its body and its answer may be streams, and may flow at the same time.
//!
//! The handler serves nobody else until it has written its answer. So the front takes that as fast as it comes, within
//! [a bound](crate::front::Route::may_buffer), and gives it to the client as fast as that reads.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use futures::TryStreamExt;
use http_body_util::{BodyExt, Either, Full, StreamBody};
use hyper::header::{CONNECTION, HeaderValue};
use hyper::{Response, StatusCode};
use onefold_pair::{Frame, Inbound, Reply};
use onefold_types::share::Taken;
use tokio::sync::{OwnedMappedMutexGuard, mpsc};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::answer::{self, Body};
use super::refusal::Refusal;
use super::request::{PendingRequest, Upload, next_of_upload};
use crate::front::Limits;
use crate::front::channel::{Channel, persist};

/// The channel of a connection, which nothing else uses meanwhile.
pub(super) type HeldChannel = OwnedMappedMutexGuard<Option<Channel>, Channel>;

/// A piece of an answer, and its place among the service's bytes.
type BufferedPiece = Result<(Bytes, Taken), Refusal>;

/// A request that the handler has not ended.
struct Exchange {
    channel: HeldChannel,
    /// What the handler has not been sent of the body.
    upload: Option<Upload>,
    replies: VecDeque<Reply>,
    has_head: bool,
}

/// Passes a request on, and returns once the head of the answer is there.
pub(super) async fn ask(
    mut channel: HeldChannel,
    mut request: PendingRequest,
) -> Result<Response<Body>, Refusal> {
    let route = Arc::clone(&channel.route);
    let is_to_head = request.is_head;
    let text = request.text(&route).await?;
    let key = request.key(&text, &route).await;
    let upload = request.take_upload();
    let frame = if upload.is_some() { Frame::Head(text) } else { Frame::Request(text) };
    let message = Inbound { key, ..channel.frame(&frame) };
    drop(frame);
    let asked_at = Instant::now();
    let wait = route.limits().answer_time.min(Limits::QUESTION_WAIT);
    let replies = route.upstream.exchange(message, wait).await;
    drop(request);
    let mut exchange = Exchange { channel, upload, replies: VecDeque::new(), has_head: false };
    exchange.accept(replies.inspect_err(|error| route.learn_from(error))?)?;
    match exchange.next(asked_at).await? {
        Reply::Head(head) => exchange.stream(&head, is_to_head).await,
        reply => answer::whole(reply, is_to_head, &exchange.channel),
    }
}

impl Exchange {
    async fn stream(mut self, head: &Bytes, is_to_head: bool) -> Result<Response<Body>, Refusal> {
        self.has_head = true;
        let (mut response, length) = answer::streamed_head(head)?;
        if is_to_head {
            // The body that nobody gets may be endless. Closing the connection ends it.
            match timeout(self.channel.route.limits().gather_time, self.skip_body()).await {
                Ok(skipped) => skipped?,
                Err(_) => {
                    response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
                }
            }
        } else if answer::has_no_body(response.status()) {
            self.skip_body().await?;
        } else if length == Some(0) {
            self.expect_end().await?;
        } else {
            let (sender, mut buffer) = mpsc::channel(Limits::BUFFERED_PIECES_MAX);
            onefold_worker::spawn(async move {
                tokio::select! {
                    () = sender.closed() => {}
                    () = self.fill_buffer(length, &sender) => {}
                }
            });
            let pieces = futures::stream::poll_fn(move |context| buffer.poll_recv(context));
            let pieces = pieces.map_ok(|(piece, _)| hyper::body::Frame::data(piece));
            return Ok(response.map(|()| Either::Right(StreamBody::new(pieces).boxed_unsync())));
        }
        Ok(response.map(|()| Either::Left(Full::default())))
    }

    /// Takes the body of the answer, of which `left` bytes are announced. An error resets the connection, so that the
    /// client does not take a part for the whole.
    async fn fill_buffer(&mut self, mut left: Option<usize>, buffer: &mpsc::Sender<BufferedPiece>) {
        let route = Arc::clone(&self.channel.route);
        while let Some(piece) = self.next_of_body(&mut left).await.transpose() {
            let has_failed = piece.is_err();
            let counted = piece.map(|piece| {
                let taken = route.bytes.hold(piece.len());
                (piece, taken)
            });
            if buffer.send(counted).await.is_err() || has_failed {
                return;
            }
            if !route.may_buffer() {
                // All places are free once the client has taken all pieces.
                drop(buffer.reserve_many(Limits::BUFFERED_PIECES_MAX).await);
            }
        }
    }

    async fn next_of_body(&mut self, left: &mut Option<usize>) -> Result<Option<Bytes>, Refusal> {
        if *left == Some(0) {
            return Ok(None);
        }
        let Some(piece) = self.next_piece().await? else {
            return if left.is_some() { Err(wrong_length()) } else { Ok(None) };
        };
        if let Some(left) = left {
            *left = left.checked_sub(piece.len()).ok_or_else(wrong_length)?;
        }
        if *left == Some(0) {
            // The last byte tells the client that its request is done, and the handler may still fail.
            self.expect_end().await?;
        }
        Ok(Some(piece))
    }

    async fn skip_body(&mut self) -> Result<(), Refusal> {
        while self.next_piece().await?.is_some() {}
        Ok(())
    }

    async fn expect_end(&mut self) -> Result<(), Refusal> {
        self.next_piece().await?.map_or(Ok(()), |_| Err(wrong_length()))
    }

    async fn next_piece(&mut self) -> Result<Option<Bytes>, Refusal> {
        match self.next(Instant::now()).await? {
            Reply::Piece(piece) => Ok(Some(piece)),
            Reply::Complete => Ok(None),
            reply => Err(Refusal::of_reply(reply, self.channel.request_id())),
        }
    }

    /// The next reply but for credit. Sends the request's body meanwhile, and each piece renews the time limit.
    async fn next(&mut self, mut active_at: Instant) -> Result<Reply, Refusal> {
        let route = Arc::clone(&self.channel.route);
        let limits = route.limits();
        let exchange =
            |inbound| persist(&route, inbound, Limits::QUESTION_WAIT, limits.upstream_timeout);
        loop {
            if let Some(reply) = self.replies.pop_front() {
                return Ok(reply);
            }
            let wants_upload = self.upload.is_some() && self.channel.has_credit();
            let patience = match (self.has_head, wants_upload) {
                (true, _) => limits.idle_time,
                (false, true) => limits.stall_time,
                (false, false) => limits.answer_time,
            };
            let owes_acknowledgement = self.channel.kept_bytes >= Limits::KEPT_BYTES_LARGE;
            let question = self.channel.question();
            // Only a question may be given up, so messages are sent outside of this.
            let message = tokio::select! {
                biased;
                data = next_of_upload(&mut self.upload), if wants_upload => {
                    self.channel.frame(&data?.map_or(Frame::End, Frame::Data))
                }
                () = async {}, if owes_acknowledgement => self.channel.message(Bytes::new()),
                replies = exchange(question) => {
                    let replies = replies?;
                    if replies.is_empty() {
                        sleep(Limits::QUESTION_PAUSE).await;
                    } else {
                        active_at = Instant::now();
                    }
                    self.accept(replies)?;
                    continue;
                }
                () = sleep_until(active_at + patience) => {
                    let late = if wants_upload { Refusal::slow_body } else { Refusal::unanswered };
                    return Err(late(patience));
                }
            };
            self.accept(exchange(message).await?)?;
            active_at = Instant::now();
        }
    }

    fn accept(&mut self, replies: Vec<(u64, Reply)>) -> Result<(), Refusal> {
        for (number, reply) in replies {
            if !self.channel.accept(number, &reply)? {
                continue;
            }
            self.replies.push_back(match reply {
                Reply::Credit(_) => continue,
                Reply::Piece(piece) => Reply::Piece(answer::hold(piece, &self.channel.route.bytes)),
                reply => reply,
            });
        }
        Ok(())
    }
}

fn wrong_length() -> Refusal {
    let reason = "the body of the service's answer differs from its content-length";
    Refusal::new(StatusCode::BAD_GATEWAY, reason)
}
