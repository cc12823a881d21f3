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
use tokio::time::{self, Instant, Interval};
use tonic::{Status, Streaming};

use super::answers::Answers;
use super::create::Create;
use super::follow::{Following, News};
use super::leader::LeaderCheck;
use super::progress::{Asked, Round};
use crate::bells::{Bell, Bells};
use crate::codec::trailers;
use crate::convert::number;
use crate::errors;
use crate::gateway::{AdmittedStream, Gateway, present, present_with};
use crate::metrics::Counted;
use crate::proto::etcdserverpb::watch_request::RequestUnion;
use crate::proto::etcdserverpb::{WatchCreateRequest, WatchRequest, WatchResponse};
use crate::room::Taken;

/// The id in answers about no watch.
const NO_WATCH: i64 = -1;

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

/// One open watch.
struct Watch {
    fragment: bool,
    progress_notify: bool,
    /// Nothing was sent since the clock asked for progress last.
    is_quiet: bool,
    _permit: Taken,
}

/// Questions for progress.
struct Progress {
    clock: Interval,
    /// What the next round is for.
    wanted: Asked,
    /// The store is being asked where it stands, which opens a round.
    asking: Option<BoxFuture<'static, Result<Header, KvError>>>,
    round: Option<Round>,
}

/// Why a session ends.
enum End {
    /// The client is gone or done.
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
        let period = gateway.options.progress_interval;
        let progress = Progress {
            clock: time::interval_at(Instant::now() + period, period),
            wanted: Asked::default(),
            asking: None,
            round: None,
        };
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
            let answers = &mut self.answers;
            let news = self.following.poll(context, &mut |id, watch, header, events| {
                answers.latest = header;
                let mut events = events.peekable();
                if events.peek().is_some() {
                    watch.is_quiet = false;
                    answers.add_events(id, watch.fragment, events);
                }
            });
            match news {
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
            is_creating || self.progress.asking.is_some() || self.following.iter().next().is_some();
        if self.requests.is_none() && !has_work {
            return Err(End::Quiet);
        }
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
            request = request => match request.map_err(|_| End::Quiet)? {
                Some(request) => self.request(request),
                None => self.requests = None,
            },
            creation = finished(&mut self.creating) => self.created(creation)?,
            present = finished(&mut self.progress.asking) => {
                self.start_round(present.map_err(interrupted)?);
            }
            _ = self.progress.clock.tick() => {
                self.progress.wanted.by_clock = true;
                self.ask_for_progress();
            }
        }
        Ok(())
    }

    fn request(&mut self, request: WatchRequest) {
        match request.request_union {
            Some(RequestUnion::CreateRequest(request)) => self.create(request),
            Some(RequestUnion::CancelRequest(request)) => {
                let canceled =
                    WatchResponse { canceled: true, ..self.answers.about(request.watch_id) };
                self.close(&canceled);
            }
            Some(RequestUnion::ProgressRequest(_)) => {
                self.progress.wanted.by_client = true;
                self.ask_for_progress();
            }
            // Etcd ignores what it does not know.
            None => {}
        }
    }

    fn news(&mut self, id: i64, news: News) -> Result<(), End> {
        match news {
            News::Told => return Ok(()),
            News::Bookmark(next) => {
                if let Some(round) = &mut self.progress.round {
                    round.told(id, next);
                }
                self.finish_round();
            }
            News::Compacted(compacted) | News::Failed(KvError::Compacted { compacted, .. }) => {
                self.close(&compacted_response(self.answers.about(id), compacted));
            }
            News::Failed(error @ KvError::Auth(_)) => {
                let cancel_reason = errors::status(error).message().to_owned();
                self.close(&WatchResponse {
                    canceled: true,
                    cancel_reason,
                    ..self.answers.about(id)
                });
            }
            News::Failed(error) => return Err(interrupted(error)),
        }
        // That may have been the last watch, or have begun a round.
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
        self.answers.latest == Header::default()
    }

    fn created(&mut self, creation: Creation) -> Result<(), End> {
        match creation {
            Creation::Open(create, present, watcher) => self.open(&create, present, watcher),
            Creation::TooLate(wish, compacted, present) => {
                self.answers.latest = present.unwrap_or(self.answers.latest);
                let id = self.assign(wish);
                self.answers.add(&WatchResponse { created: true, ..self.answers.about(id) });
                self.answers.add(&compacted_response(self.answers.about(id), compacted));
            }
            Creation::Refused(cancel_reason, present) => {
                self.answers.latest = present.unwrap_or(self.answers.latest);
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
        self.answers.latest = present;
        if create.request.from_revision == Revision::ZERO {
            // A client resumes after this revision when it has to: it must be where this watch
            // begins.
            self.answers.latest.revision = before(watcher.next_revision());
        }
        if let Some(round) = &mut self.progress.round {
            round.joined(id);
        }
        let watch = Watch {
            fragment: create.fragment,
            progress_notify: create.progress_notify,
            is_quiet: true,
            _permit: permit,
        };
        self.following.add(id, watch, watcher, self.progress.round.is_some());
        self.answers.add(&WatchResponse { created: true, ..self.answers.about(id) });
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

    /// Ends a watch with its last answer; one that the stream does not have is ignored, as in etcd.
    fn close(&mut self, last: &WatchResponse) {
        if !self.following.remove(last.watch_id) {
            return;
        }
        self.answers.add(last);
        if let Some(round) = &mut self.progress.round {
            round.gone(last.watch_id);
        }
        self.finish_round();
    }
}

/// Progress.
impl Session {
    /// Begins a round if somebody wants one and none is in work.
    fn ask_for_progress(&mut self) {
        if self.progress.asking.is_some() || self.progress.round.is_some() {
            return;
        }
        if !self.following.iter().any(|(_, watch)| watch.progress_notify) {
            self.progress.wanted.by_clock = false;
        }
        if self.progress.wanted.is_any() {
            let kv = self.kv.clone();
            self.progress.asking = Some(async move { present(&*kv).await }.boxed());
        }
    }

    fn start_round(&mut self, present: Header) {
        self.answers.latest = present;
        let asked = mem::take(&mut self.progress.wanted);
        let watches = self.following.iter().map(|(id, _)| id);
        self.progress.round = Some(Round::new(asked, present, watches));
        self.following.ask_for_bookmarks();
        self.finish_round();
    }

    /// Answers a round in which every watch has told.
    fn finish_round(&mut self) {
        let Some(round) = self.progress.round.take_if(|round| round.is_complete()) else { return };
        if round.asked.by_clock {
            for (id, header) in round.of_watches() {
                self.notify(id, header);
            }
        }
        if round.asked.by_client {
            self.answers.add(&self.answers.at(round.of_stream(), NO_WATCH));
        }
        self.ask_for_progress();
    }

    fn notify(&mut self, id: i64, header: Header) {
        let Some(watch) = self.following.get_mut(id) else { return };
        if mem::replace(&mut watch.is_quiet, true) && watch.progress_notify {
            self.answers.add(&self.answers.at(header, id));
        }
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
