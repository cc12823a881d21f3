//! What serves one stream of watches.

use std::future::{self, Future};
use std::mem;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll};

use bytes::Bytes;
use futures::FutureExt;
use futures::future::BoxFuture;
use http_body::{Body, Frame};
use onefold_kv::{Header, Kv, KvError, Watcher};
use onefold_types::Revision;
use tonic::{Status, Streaming};

use super::answers::{Answers, NO_WATCH};
use super::create::Create;
use super::follow::{Following, News};
use super::leader::LeaderCheck;
use super::progress::{Input, Progress};
use super::state::{Activity, Watch};
use crate::bells::{Bell, Bells};
use crate::codec::trailers;
use crate::convert::number;
use crate::errors;
use crate::gateway::{AdmittedStream, Gateway, present, present_with};
use crate::metrics::Counted;
use crate::proto::etcdserverpb::watch_request::RequestUnion;
use crate::proto::etcdserverpb::{WatchCreateRequest, WatchRequest, WatchResponse};

/// The state of one stream.
pub(crate) struct Session {
    gateway: Gateway,
    /// The store that the stream is for.
    kv: Arc<dyn Kv>,
    /// Until the client has nothing more to ask; it may still listen then.
    requests: Option<Streaming<WatchRequest>>,
    answers: Answers,
    following: Following<Watch>,
    /// One bell for all that is not an event, which comes far less often.
    bells: Bells<()>,
    bell: Bell<()>,
    /// Clients take the answers to their creations in the order of these, so that there is one at
    /// a time, and no further request is read meanwhile.
    creating: Option<BoxFuture<'static, Creation>>,
    id_next: i64,
    progress: Progress,
    leader: LeaderCheck,
    stopping: BoxFuture<'static, ()>,
    /// What follows the answers that wait.
    end: Option<End>,
    _counted: Counted,
}

/// What has become of a request to create a watch.
enum Creation {
    Open(Create, Header, Box<dyn Watcher>),
    /// With the wished id, and the revision with which history begins.
    TooLate(i64, Revision, Option<Header>),
    Refused(String, Option<Header>),
    Interrupted(KvError),
}

/// Why a session ends.
enum End {
    /// The client is done.
    Quiet,
    /// The client is told.
    Told(Status),
    /// The trailers are out.
    Over,
}

impl Body for Session {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        while self.end.is_none() && !self.answers.is_full() {
            let Poll::Ready(step) = self.poll_step(context) else { break };
            self.end = step.err();
        }
        if let Some(answers) = self.answers.take() {
            return Poll::Ready(Some(Ok(Frame::data(answers))));
        }
        let status = match self.end.as_mut().map(|end| mem::replace(end, End::Over)) {
            None => return Poll::Pending,
            Some(End::Over) => return Poll::Ready(None),
            Some(End::Quiet) => Status::ok(""),
            Some(End::Told(status)) => status,
        };
        Poll::Ready(Some(Ok(trailers(&status))))
    }
}

impl Session {
    pub(crate) fn new(gateway: Gateway, stream: AdmittedStream<WatchRequest>) -> Self {
        let progress = Progress::new(stream.kv.clone(), gateway.options.progress_interval);
        let mut bells = Bells::new();
        let bell = bells.bell(());
        bells.ring(&bell);
        Self {
            kv: stream.kv,
            requests: Some(stream.requests),
            answers: Answers::new(&gateway),
            following: Following::new(),
            bells,
            bell,
            creating: None,
            id_next: 0,
            progress,
            leader: LeaderCheck::new(stream.requires_leader),
            // A token of its own, or all streams of the node would share one lock.
            stopping: gateway.shutdown.child_token().cancelled_owned().boxed(),
            end: None,
            _counted: gateway.metrics.watch_streams.count(),
            gateway,
        }
    }

    /// Deals with one thing beside events, and with the news of watches until there is enough to send.
    fn poll_step(&mut self, context: &Context<'_>) -> Poll<Result<(), End>> {
        self.bells.begin_pass(context);
        if self.bells.next().is_some() {
            let waker = self.bell.answer().waker().clone();
            let served = pin!(self.serve()).poll(&mut Context::from_waker(&waker))?;
            if served.is_ready() {
                self.bells.ring(&self.bell);
            }
        }
        while !self.answers.is_full() {
            let (answers, mut added) = (&mut self.answers, Ok(()));
            let news = self.following.poll(context, &mut |id, watch, header, events| {
                answers.note(header);
                let mut events = events.peekable();
                if events.peek().is_some() {
                    watch.activity = Activity::Recent;
                    added = answers.add_events(id, watch.fragment, events);
                }
            });
            match news {
                Poll::Ready((id, _)) if added.is_err() => {
                    self.cancel(id, errors::REVISION_TOO_LARGE.to_owned());
                    self.bells.ring(&self.bell);
                }
                Poll::Ready((id, news)) => self.news(id, news)?,
                Poll::Pending if self.bells.has_more() => break,
                Poll::Pending => return Poll::Pending,
            }
        }
        Poll::Ready(Ok(()))
    }

    /// Waits for what comes first beside events, and deals with it. Dropping the future loses nothing.
    async fn serve(&mut self) -> Result<(), End> {
        let is_creating = self.creating.is_some();
        let has_work =
            is_creating || !self.progress.is_idle() || self.following.iter().next().is_some();
        if self.requests.is_none() && !has_work {
            return Err(End::Quiet);
        }
        let may_create = !self.progress.is_holding();
        let request = async {
            match self.requests.as_mut().filter(|_| !is_creating) {
                Some(requests) => requests.message().await,
                None => future::pending().await,
            }
        };
        tokio::select! {
            () = &mut self.stopping => return Err(End::Told(errors::stopped())),
            () = self.leader.lost(&*self.gateway.cluster) => {
                return Err(End::Told(errors::no_leader()));
            }
            request = request => match request.map_err(|error| End::Told(errors::unreadable(error)))? {
                Some(request) => self.request(request),
                None => self.requests = None,
            },
            creation = finished(&mut self.creating), if may_create => self.created(creation)?,
            input = self.progress.input() => {
                let input = input.map_err(interrupted)?;
                self.progress.handle(input, &mut self.following, &mut self.answers);
            }
        }
        Ok(())
    }

    fn request(&mut self, request: WatchRequest) {
        match request.request_union {
            Some(RequestUnion::CreateRequest(request)) => self.create(request),
            Some(RequestUnion::CancelRequest(request)) => {
                self.cancel(request.watch_id, String::new())
            }
            Some(RequestUnion::ProgressRequest(_)) => {
                self.progress.handle(Input::Request, &mut self.following, &mut self.answers);
            }
            // Etcd ignores what it does not know.
            None => {}
        }
    }

    fn news(&mut self, id: i64, news: News) -> Result<(), End> {
        match news {
            News::Told => return Ok(()),
            News::Reached => self.progress.reached(id, &mut self.following, &mut self.answers),
            News::Compacted(compacted) | News::Failed(KvError::Compacted { compacted, .. }) => {
                self.close(&compacted_response(self.answers.about(id), compacted));
            }
            News::Failed(error @ KvError::Auth(_)) => {
                self.cancel(id, errors::status(error).message().to_owned());
            }
            News::Failed(error) => return Err(interrupted(error)),
        }
        // That may have been the last watch, or have moved a round of progress on.
        self.bells.ring(&self.bell);
        Ok(())
    }
}

/// Creating and canceling.
impl Session {
    fn create(&mut self, request: WatchCreateRequest) {
        if request.start_revision < 0 {
            return self.refuse(errors::COMPACTED);
        }
        let create = Create::parse(request);
        if create.id != 0 && self.following.get_mut(create.id).is_some() {
            return self.refuse(errors::DUPLICATE_WATCH_ID);
        }
        let (kv, is_uninformed) = (self.kv.clone(), self.is_uninformed());
        let creating = async move {
            let watching = async {
                // The store may still have events of compacted history at hand, but etcd's clients
                // count on being told.
                let present = present_with(&*kv, create.request.from_revision).await?;
                Ok((present, kv.watch(create.request.clone()).await?))
            };
            match watching.await {
                Ok((present, watcher)) => Creation::Open(create, present, watcher),
                Err(KvError::Compacted { compacted, .. }) => {
                    let present = present_with(&*kv, Revision::ZERO).await.ok();
                    Creation::TooLate(create.id, compacted, present)
                }
                Err(error) if interrupts(&error) => Creation::Interrupted(error),
                Err(error) => {
                    refusal(errors::status(error).message().to_owned(), kv, is_uninformed).await
                }
            }
        };
        self.creating = Some(creating.boxed());
    }

    fn refuse(&mut self, reason: &str) {
        let refusal = refusal(reason.to_owned(), self.kv.clone(), self.is_uninformed());
        self.creating = Some(refusal.boxed());
    }

    fn is_uninformed(&self) -> bool {
        self.answers.latest() == Header::default()
    }

    fn created(&mut self, creation: Creation) -> Result<(), End> {
        match creation {
            Creation::Open(create, present, watcher) => self.open(&create, present, watcher),
            Creation::TooLate(wish, compacted, present) => {
                self.answers.note(present.unwrap_or_default());
                let id = self.assign(wish);
                self.answers.add(&WatchResponse { created: true, ..self.answers.about(id) });
                self.answers.add(&compacted_response(self.answers.about(id), compacted));
            }
            Creation::Refused(cancel_reason, present) => {
                self.answers.note(present.unwrap_or_default());
                let about = self.answers.about(NO_WATCH);
                self.answers.add(&WatchResponse {
                    created: true,
                    canceled: true,
                    cancel_reason,
                    ..about
                });
            }
            Creation::Interrupted(error) => return Err(interrupted(error)),
        }
        Ok(())
    }

    fn open(&mut self, create: &Create, present: Header, watcher: Box<dyn Watcher>) {
        let Some(permit) = self.gateway.admission.watch() else {
            return self.refuse(errors::too_many_requests().message());
        };
        let id = self.assign(create.id);
        self.answers.note(present);
        let (mut header, mut start) = (self.answers.latest(), create.request.from_revision);
        if start == Revision::ZERO {
            // A client resumes after this revision when it has to: it must be where this watch
            // begins.
            start = watcher.next_revision();
            header.revision = before(start);
            self.answers.note(header);
        }
        if create.progress_notify {
            self.progress.start_clock();
        }
        let watch = Watch {
            start,
            fragment: create.fragment,
            progress_notify: create.progress_notify,
            activity: Activity::Quiet,
            _permit: permit,
        };
        self.following.add(id, watch, watcher, self.progress.awaits_all());
        self.answers.add(&WatchResponse { created: true, ..self.answers.at(header, id) });
    }

    /// The wished id, or the next one that is free.
    fn assign(&mut self, wish: i64) -> i64 {
        if wish != 0 {
            return wish;
        }
        while self.following.get_mut(self.id_next).is_some() {
            self.id_next += 1;
        }
        self.id_next += 1;
        self.id_next - 1
    }

    fn cancel(&mut self, id: i64, cancel_reason: String) {
        self.close(&WatchResponse { canceled: true, cancel_reason, ..self.answers.about(id) });
    }

    /// Ends a watch with its last answer; one that the stream does not have is ignored, as in etcd.
    fn close(&mut self, last: &WatchResponse) {
        if !self.following.remove(last.watch_id) {
            return;
        }
        self.answers.add(last);
        self.progress.settle(&mut self.following, &mut self.answers);
    }
}

/// A stream that knows nothing of the store yet asks for the header.
async fn refusal(reason: String, kv: Arc<dyn Kv>, is_uninformed: bool) -> Creation {
    let present = if is_uninformed { present(&*kv).await.ok() } else { None };
    Creation::Refused(reason, present)
}

fn compacted_response(response: WatchResponse, compacted: Revision) -> WatchResponse {
    WatchResponse {
        canceled: true,
        compact_revision: number(compacted.get()),
        cancel_reason: errors::COMPACTED.to_owned(),
        ..response
    }
}

fn before(next: Revision) -> Revision {
    Revision(next.get().saturating_sub(1))
}

/// Whether an error is the store's, so that the same request may succeed later or elsewhere.
fn interrupts(error: &KvError) -> bool {
    matches!(
        error,
        KvError::TimedOut { .. }
            | KvError::Unavailable { .. }
            | KvError::Overloaded { .. }
            | KvError::Importing
            | KvError::Internal { .. }
    )
}

/// Ends the stream such that clients resume their watches, at this node or another.
fn interrupted(error: KvError) -> End {
    End::Told(match error {
        KvError::Unavailable { .. } => errors::leader_failed(),
        error => Status::unavailable(errors::status(error).message()),
    })
}

/// Waits for a future that there may be; it is gone afterwards.
async fn finished<F: Future + Unpin>(future: &mut Option<F>) -> F::Output {
    let Some(running) = future else { return future::pending().await };
    let output = running.await;
    *future = None;
    output
}
