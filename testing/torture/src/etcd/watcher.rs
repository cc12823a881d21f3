//! Clients that have several watches on a stream, ask for progress, lose the stream, and go on elsewhere
//! with the next revision.

use std::ops::Range;
use std::time::Duration;

use onefold_checker::history::{Filter, Message, Span, Stream, Watch, WatchUpdate};
use onefold_etcd::proto::etcdserverpb::watch_client::WatchClient;
use onefold_etcd::proto::etcdserverpb::watch_create_request::FilterType;
use onefold_etcd::proto::etcdserverpb::watch_request::RequestUnion;
use onefold_etcd::proto::etcdserverpb::{
    WatchCancelRequest, WatchCreateRequest, WatchProgressRequest, WatchRequest, WatchResponse,
};
use onefold_types::{NodeId, Revision};
use rand::RngExt;
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep_until, timeout};
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;
use tonic::Streaming;
use tonic::transport::Channel;

use super::convert::{ends, event, signed, unsigned};
use super::recorder::Recorder;
use super::session::Session;

/// How long a stream may take to open, or be silent although it was asked for progress.
const SILENCE_MAX: Duration = Duration::from_secs(4);
/// Longest rest before a client goes on with another stream.
const RESUME_PAUSE_MAX: Duration = Duration::from_millis(100);
/// Time between two progress requests, in milliseconds. Kubernetes asks every 100 ms.
const PROGRESS_MS: Range<u64> = 1..100;
/// Time until a client cancels one of its watches or resumes those that ended, in milliseconds.
const CHANGE_MS: Range<u64> = 200..4_000;
/// How long a client stays with a stream before it leaves by itself, in milliseconds.
const STAY_MS: Range<u64> = 1_000..12_000;
/// Requests of one stream that wait to be sent.
const REQUESTS_MAX: usize = 16;
/// The id in an answer to a progress request, which is for all watches of the stream.
const ALL_WATCHES: i64 = -1;
/// A key that nobody writes: its watch moves on by progress alone.
const QUIET_KEY: &str = "quiet";

/// When a watch is over.
#[derive(Clone)]
pub struct Ending {
    /// The revision that it must have told; none while more is to come.
    pub until: watch::Receiver<Option<Revision>>,
    /// Cancelled when nobody waits any longer.
    pub give_up: CancellationToken,
}

/// A stream of watches.
pub struct WatchStream {
    requests: mpsc::Sender<WatchRequest>,
    answers: Streaming<WatchResponse>,
}

/// What is asked of a watch.
#[derive(Clone, Debug)]
pub struct WatchSpec {
    pub span: Span,
    pub start: Option<Revision>,
    pub previous: bool,
    pub fragment: bool,
}

impl WatchSpec {
    fn request(&self) -> WatchCreateRequest {
        let (key, range_end) = ends(&self.span);
        WatchCreateRequest {
            key,
            range_end,
            start_revision: self.start.map_or(0, |start| signed(start.get())),
            prev_kv: self.previous,
            fragment: self.fragment,
            ..Default::default()
        }
    }
}

impl WatchStream {
    /// Opens a stream with one watch.
    pub async fn open(channel: Channel, spec: &WatchSpec) -> Result<Self, tonic::Status> {
        let stream = Self::open_empty(channel).await?;
        stream.send(RequestUnion::CreateRequest(spec.request()));
        Ok(stream)
    }

    async fn open_empty(channel: Channel) -> Result<Self, tonic::Status> {
        let mut client = WatchClient::new(channel).max_decoding_message_size(usize::MAX);
        let (requests, queue) = mpsc::channel(REQUESTS_MAX);
        let answers = client.watch(ReceiverStream::new(queue)).await?.into_inner();
        Ok(Self { requests, answers })
    }

    /// False if the stream takes no request now.
    fn send(&self, request: RequestUnion) -> bool {
        self.requests.try_send(WatchRequest { request_union: Some(request) }).is_ok()
    }

    /// The next message; none when the stream has ended.
    pub async fn next(&mut self, recorder: &Recorder) -> Result<Option<Message>, tonic::Status> {
        Ok(self.answers.message().await?.map(|answer| message(&answer, recorder)))
    }
}

fn message(answer: &WatchResponse, recorder: &Recorder) -> Message {
    let revision = recorder.revision_of(answer.header.as_ref());
    Message { at: recorder.now(), revision, news: news(answer) }
}

fn news(answer: &WatchResponse) -> WatchUpdate {
    if answer.canceled {
        return match answer.compact_revision {
            0 => WatchUpdate::Ended(answer.cancel_reason.clone()),
            oldest => WatchUpdate::Compacted { oldest: Revision(unsigned(oldest)) },
        };
    }
    if answer.created {
        return WatchUpdate::Created;
    }
    if answer.events.is_empty() {
        return WatchUpdate::Progress;
    }
    let events = answer.events.iter().map(event).collect();
    WatchUpdate::Events { events, is_fragment: answer.fragment }
}

/// One watch of a client, over all streams.
struct Tracked {
    recorded: Watch,
    /// The first revision that was not told in full.
    next: Option<Revision>,
    state: State,
}

/// Where a watch stands on the present stream.
#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    Absent,
    Requested,
    Open,
    Ended,
}

impl Tracked {
    /// Asks for the watch from where it ended.
    fn create(&mut self, stream: &WatchStream, id: i64, node: NodeId, fragment: bool) {
        let Watch { span, previous, filter, .. } = &self.recorded;
        let spec =
            WatchSpec { span: span.clone(), start: self.next, previous: *previous, fragment };
        let filters = filter.iter().map(|filter| match filter {
            Filter::NoPut => i32::from(FilterType::Noput),
            Filter::NoDelete => i32::from(FilterType::Nodelete),
        });
        let request = WatchCreateRequest {
            watch_id: id,
            filters: filters.collect(),
            progress_notify: true,
            ..spec.request()
        };
        if stream.send(RequestUnion::CreateRequest(request)) {
            self.state = State::Requested;
            let stream = Stream { node, start: self.next, fragment, messages: Vec::new() };
            self.recorded.streams.push(stream);
        }
    }

    fn record(&mut self, message: Message) {
        let next = match &message.news {
            WatchUpdate::Created => Some(self.next.unwrap_or(message.revision.next())),
            WatchUpdate::Events { events, is_fragment: false } => {
                events.iter().map(|event| event.revision.next()).max()
            }
            WatchUpdate::Progress => Some(message.revision.next()),
            WatchUpdate::Compacted { oldest } => Some(*oldest),
            WatchUpdate::Events { .. } | WatchUpdate::Ended(_) => None,
        };
        self.next = self.next.max(next);
        match message.news {
            WatchUpdate::Created => self.state = State::Open,
            WatchUpdate::Compacted { .. } | WatchUpdate::Ended(_) => self.state = State::Ended,
            WatchUpdate::Events { .. } | WatchUpdate::Progress => {}
        }
        if let Some(stream) = self.recorded.streams.last_mut() {
            stream.messages.push(message);
        }
    }
}

/// A client that watches.
pub struct WatchingClient {
    session: Session,
    ending: Ending,
    /// Their ids count from 1.
    watches: [Tracked; 3],
}

impl WatchingClient {
    /// Watches a span, the same span through a filter, and a quiet key.
    pub fn new(session: Session, span: Span, previous: bool, ending: Ending) -> Self {
        let client = session.client;
        let filter = if previous { Filter::NoPut } else { Filter::NoDelete };
        let watches = [(span.clone(), None), (span, Some(filter)), (Span::key(QUIET_KEY), None)];
        let watches = watches.map(|(span, filter)| Tracked {
            recorded: Watch { client, span, previous, filter, streams: Vec::new() },
            next: None,
            state: State::Absent,
        });
        Self { session, ending, watches }
    }

    /// Watches until everything up to the end was told.
    pub async fn run(mut self) {
        while !self.is_over() {
            let Some((node, channel)) = self.session.connect_anywhere().await else { continue };
            if let Ok(Ok(stream)) = timeout(SILENCE_MAX, WatchStream::open_empty(channel)).await {
                self.listen(node, stream).await;
            }
            self.session.rest(RESUME_PAUSE_MAX).await;
        }
        for watch in self.watches {
            self.session.recorder.watch(watch.recorded);
        }
    }

    fn is_over(&self) -> bool {
        let is_told = |until| self.watches.iter().all(|watch| watch.next > Some(until));
        self.ending.give_up.is_cancelled() || self.ending.until.borrow().is_some_and(is_told)
    }

    fn after(&mut self, milliseconds: Range<u64>) -> Instant {
        Instant::now() + Duration::from_millis(self.session.random.random_range(milliseconds))
    }

    /// Listens to one stream until it ends, is silent, or the client leaves it.
    async fn listen(&mut self, node: NodeId, mut stream: WatchStream) {
        self.watches.iter_mut().for_each(|watch| watch.state = State::Absent);
        self.resume(node, &stream);
        let leaves = self.after(STAY_MS);
        let (mut asks, mut changes) = (self.after(PROGRESS_MS), self.after(CHANGE_MS));
        let mut silent_until = Instant::now() + SILENCE_MAX;
        let give_up = self.ending.give_up.clone();
        while !self.is_over() {
            let is_last = self.ending.until.borrow().is_some();
            tokio::select! {
                answer = stream.answers.message() => {
                    let Ok(Some(answer)) = answer else { break };
                    silent_until = Instant::now() + SILENCE_MAX;
                    if !self.dispatch(&answer) {
                        break;
                    }
                }
                () = sleep_until(asks) => {
                    stream.send(RequestUnion::ProgressRequest(WatchProgressRequest {}));
                    asks = self.after(PROGRESS_MS);
                }
                () = sleep_until(changes) => {
                    if !self.resume(node, &stream) && !is_last {
                        let watch_id = self.session.random.random_range(1..=self.watches.len());
                        let request = WatchCancelRequest { watch_id: signed(watch_id as u64) };
                        stream.send(RequestUnion::CancelRequest(request));
                    }
                    changes = self.after(CHANGE_MS);
                }
                () = sleep_until(silent_until) => break,
                () = sleep_until(leaves), if !is_last => break,
                () = give_up.cancelled() => break,
            }
        }
    }

    /// Creates the watches that the stream lacks, if any. They catch up beside those that are current.
    fn resume(&mut self, node: NodeId, stream: &WatchStream) -> bool {
        let mut was_lacking = false;
        for (id, watch) in (1..).zip(&mut self.watches) {
            if matches!(watch.state, State::Absent | State::Ended) {
                watch.create(stream, id, node, self.session.random.random());
                was_lacking = true;
            }
        }
        was_lacking
    }

    /// Gives an answer to the watches that it is for, as etcd's client does. False if it is for none: a
    /// creation was refused.
    fn dispatch(&mut self, answer: &WatchResponse) -> bool {
        let message = message(answer, &self.session.recorder);
        if answer.watch_id == ALL_WATCHES && matches!(message.news, WatchUpdate::Progress) {
            let open = self.watches.iter_mut().filter(|watch| watch.state == State::Open);
            open.for_each(|watch| watch.record(message.clone()));
            return true;
        }
        let named = (1..).zip(&mut self.watches).find(|(id, _)| *id == answer.watch_id);
        named.map(|(_, watch)| watch.record(message)).is_some()
    }
}
