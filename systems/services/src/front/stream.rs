//! A plain connection to a program that is written for events: bytes both ways, cut anywhere.
//!
//! One exchange is in flight. It takes what the client sent meanwhile, all at once, and brings the answer
//! back with it; so does a client with many requests in one write. Only when the connection is quiet does
//! a question wait at the service for what it says by itself.

use std::future::poll_fn;
use std::io;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::{Buf, Bytes, BytesMut};
use onefold_pair::{ChannelKind, Inbound, Reply};
use onefold_tls::Stream as Connection;
use onefold_types::retry::RetryPolicy;
use onefold_types::share::Taken;
use tokio::io::AsyncWrite;
use tokio::time::{Instant, Sleep, sleep};
use tokio_util::io::{poll_read_buf, poll_write_buf};
use tokio_util::sync::{CancellationToken, WaitForCancellationFuture};

use super::channel::{Answer, Channel, persist};
use super::output::Output;
use super::route::Route;
use super::sniff::{Guess, guess};
use super::{Limits, close_gracefully, set_reset_on_close};

/// Room that a read finds at least, and that is made for it.
const READ_BYTES_MIN: usize = 4 << 10;
const READ_BYTES: usize = 16 << 10;

/// What became of a connection.
pub(super) enum Ended {
    /// It is closed.
    Over,
    /// Its client speaks HTTP.
    Http {
        client: Connection,
        /// What it sent already.
        first: Bytes,
        /// The channel that may have been opened while it was silent.
        channel: Channel,
    },
}

/// How a connection ends.
enum Ending {
    Http,
    /// All was said.
    Over,
    /// In the middle, for this reason. The client has to notice.
    Broken(String),
}

/// Why a connection ends that neither the service nor the client has closed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum CutShort {
    ProgramFailed,
    PortClosed,
}

struct Exchange<'a> {
    /// What the service is given; `None` for a question, which may be given up at any time.
    message: Option<Inbound>,
    answer: Pin<Box<dyn Future<Output = Answer> + Send + 'a>>,
    /// Whether it was tried for as long as may be.
    is_last_try: bool,
}

enum Event {
    Answer(Answer),
    Written(io::Result<usize>),
    Read(io::Result<usize>),
    Due,
    Shutdown,
}

/// A plain connection, or one whose client has not said yet what it speaks.
pub(super) struct Stream<'a> {
    route: &'a Route,
    client: Connection,
    channel: Channel,
    may_be_http: bool,
    /// From the client, not sent yet.
    input: BytesMut,
    /// Nothing more is read.
    is_input_over: bool,
    /// For the client, not written yet.
    output: Output,
    /// Nothing can be written any more.
    is_gone: bool,
    /// The service says nothing more.
    is_ended: bool,
    /// Why the connection ends with a reset, once the client has what there is for it.
    cut_short: Option<CutShort>,
    /// The last message was handled without a reply.
    is_owed: bool,
    /// The service probably has more to say than it just did.
    is_talking: bool,
    exchange: Option<Exchange<'a>>,
    /// When bytes last came or went.
    active_at: Instant,
    /// When a question last brought nothing.
    asked_at: Instant,
    /// Wakes at [`Self::due`] or earlier: setting it anew at every byte would cost more.
    alarm: Pin<Box<Sleep>>,
    held: Taken,
    held_bytes: usize,
}

impl<'a> Stream<'a> {
    pub(super) fn new(route: &'a Arc<Route>, client: Connection, first: BytesMut) -> Self {
        let now = Instant::now();
        Self {
            route,
            client,
            channel: Channel::new(Arc::clone(route), ChannelKind::Stream),
            may_be_http: route.protocol() == super::Protocol::Any,
            input: first,
            is_input_over: false,
            output: Output::default(),
            is_gone: false,
            is_ended: false,
            cut_short: None,
            is_owed: false,
            is_talking: false,
            exchange: None,
            active_at: now,
            asked_at: now,
            alarm: Box::pin(sleep(route.limits().greeting_pause)),
            held: route.bytes.hold(0),
            held_bytes: 0,
        }
    }

    /// Passes bytes on until either side has enough, or the client turns out to speak HTTP.
    pub(super) async fn run(mut self, shutdown: &CancellationToken) -> Ended {
        // The system closes the sockets of a process that dies as if all were said, unless it is told
        // otherwise.
        set_reset_on_close(&self.client, true);
        let ending = match (self.relay(pin!(shutdown.cancelled())).await, self.cut_short) {
            (Ending::Over, Some(why)) => Ending::Broken(format!("{why:?}")),
            (ending, _) => ending,
        };
        if !matches!(ending, Ending::Broken(_)) {
            set_reset_on_close(&self.client, false);
        }
        let Self { client, channel, input, exchange, .. } = self;
        drop(exchange);
        match ending {
            Ending::Http => return Ended::Http { client, first: input.freeze(), channel },
            Ending::Over => {
                tokio::join!(close_gracefully(client), channel.close());
            }
            Ending::Broken(reason) => {
                tracing::debug!(reason, "a client's connection to a service was broken off");
                // It ends with an error, as if the service's machine had: not all was said.
                drop(client);
                channel.close().await;
            }
        }
        Ended::Over
    }

    async fn relay(&mut self, mut shutdown: Pin<&mut WaitForCancellationFuture<'_>>) -> Ending {
        let mut is_due = false;
        loop {
            if let Some(ending) = self.advance(is_due) {
                return ending;
            }
            is_due = false;
            self.count();
            match poll_fn(|context| self.poll(context, shutdown.as_mut())).await {
                Event::Answer(answer) => {
                    if let Err(reason) = self.take(answer) {
                        return Ending::Broken(reason);
                    }
                }
                Event::Written(Ok(_)) => self.active_at = Instant::now(),
                Event::Written(Err(_)) => {
                    // What it sent before it went counts all the same.
                    self.is_gone = true;
                    self.output.clear();
                }
                Event::Read(Ok(count)) if count > 0 => self.active_at = Instant::now(),
                Event::Read(outcome) => {
                    self.is_gone |= outcome.is_err();
                    self.end_input();
                }
                Event::Shutdown => {
                    if !self.is_ended {
                        self.cut_short.get_or_insert(CutShort::PortClosed);
                    }
                    self.end_input();
                }
                Event::Due if self.output.has_remaining() => {
                    return Ending::Broken("the client takes nothing".to_owned());
                }
                Event::Due if self.active_at.elapsed() >= self.route.limits().idle_time => {
                    return Ending::Over;
                }
                Event::Due => is_due = true,
            }
        }
    }

    /// Begins what can be done now.
    fn advance(&mut self, is_due: bool) -> Option<Ending> {
        if self.is_sending() {
            return None;
        }
        if self.is_undecided() {
            match guess(&self.input) {
                Guess::Http => return Some(Ending::Http),
                Guess::Unsure { .. } if !is_due && !self.is_input_over => return None,
                Guess::Unsure { is_http: true } => return Some(Ending::Http),
                Guess::Unsure { is_http: false } | Guess::Plain => self.may_be_http = false,
            }
        }
        if self.is_ended {
            return (!self.output.has_remaining()).then_some(Ending::Over);
        }
        if !self.input.is_empty() {
            if self.route.has_room_for(self.output.remaining(), Limits::OUTPUT_BYTES_MAX) {
                let message = self.input.split().freeze();
                self.send(message);
            }
            return None;
        }
        if self.exchange.is_some() || self.output.has_remaining() {
            return None;
        }
        match (self.is_input_over, self.channel.sent) {
            (true, 0) => return Some(Ending::Over),
            (true, _) if self.is_gone => return Some(Ending::Over),
            // A message without bytes lets the service forget replies that are here.
            _ if self.channel.kept_bytes >= Limits::KEPT_BYTES_LARGE => self.send(Bytes::new()),
            _ if is_due && self.channel.kept_bytes > Limits::KEPT_BYTES_SMALL => {
                self.send(Bytes::new())
            }
            (true, _) if self.is_owed => self.ask(Limits::LAST_ANSWER_PAUSE),
            (true, _) => self.ask(Limits::LINGER_PAUSE),
            // It waits for the service to speak first.
            (false, 0) if is_due => self.send(Bytes::new()),
            (false, 1..) if is_due => {
                // It may be silent for long, and needs no buffer for that.
                self.input = BytesMut::new();
                self.ask(Limits::QUESTION_WAIT);
            }
            (false, 1..) if self.is_owed || self.is_talking => self.ask(Limits::QUESTION_WAIT),
            (false, _) => {}
        }
        None
    }

    fn send(&mut self, bytes: Bytes) {
        let message = self.channel.message(bytes);
        let answer = self.route.upstream.exchange(message.clone(), Limits::QUESTION_WAIT);
        self.exchange = Some(Exchange { message: Some(message), answer, is_last_try: false });
    }

    fn ask(&mut self, wait: Duration) {
        let question = self.channel.question();
        let answer = self.route.upstream.exchange(question, wait);
        self.exchange = Some(Exchange { message: None, answer, is_last_try: false });
    }

    /// Takes what an exchange brought, or says why the connection cannot go on.
    fn take(&mut self, answer: Answer) -> Result<(), String> {
        let Some(Exchange { message, is_last_try, .. }) = self.exchange.take() else {
            return Ok(());
        };
        let replies = match answer {
            Ok(replies) => replies,
            Err(error) => {
                let is_first = message.as_ref().is_some_and(|message| message.sequence == 1);
                self.route.learn_from(&error);
                if !error.may_pass() || is_first || is_last_try {
                    return Err(error.to_string());
                }
                self.try_again(message);
                return Ok(());
            }
        };
        let Channel { received, kept_bytes, .. } = self.channel;
        for (number, reply) in replies {
            if !self.channel.accept(number, &reply).map_err(|error| error.to_string())? {
                continue;
            }
            match reply {
                Reply::Bytes(bytes) => {
                    if !self.is_gone {
                        self.output.push(bytes);
                    }
                }
                // The end follows.
                Reply::Failed(_) => {
                    tracing::debug!("a program failed at a client's bytes");
                    self.cut_short = Some(CutShort::ProgramFailed);
                }
                Reply::End => {
                    self.cut_short.take_if(|why| *why == CutShort::PortClosed);
                    self.is_ended = true;
                }
                Reply::Interrupted(reason) => return Err(reason),
                _ => return Err("a reply of the service is not one for a connection".to_owned()),
            }
        }
        let is_silent = self.channel.received == received;
        let is_much = self.channel.kept_bytes - kept_bytes >= Limits::KEPT_BYTES_LARGE;
        self.is_owed = is_silent && message.as_ref().is_some_and(|it| !it.bytes.is_empty());
        self.is_talking = is_much
            || match &message {
                Some(message) if message.bytes.is_empty() => self.is_talking || !is_silent,
                Some(_) => false,
                None => !is_silent,
            };
        if message.is_none() && is_silent {
            // Whoever sends nothing more has heard all.
            self.is_ended |= self.is_input_over;
            self.asked_at = Instant::now();
        }
        Ok(())
    }

    /// Gives the service more time: the same message with the same number, so it is handled once.
    fn try_again(&mut self, message: Option<Inbound>) {
        let route = self.route;
        let again = message.clone().unwrap_or_else(|| self.channel.question());
        let answer = Box::pin(async move {
            sleep(RetryPolicy::ELECTION.longest()).await;
            persist(route, again, Limits::QUESTION_WAIT, route.limits().upstream_timeout).await
        });
        self.exchange = Some(Exchange { message, answer, is_last_try: true });
    }

    fn end_input(&mut self) {
        self.is_input_over = true;
        // A question would wait for longer than whoever sends nothing more is worth.
        self.exchange.take_if(|exchange| exchange.message.is_none());
    }

    /// Whether the service is being given a message, and nothing else can be done about it.
    fn is_sending(&self) -> bool {
        self.exchange.as_ref().is_some_and(|exchange| exchange.message.is_some())
    }

    /// Whether the client has sent something that may be the beginning of an HTTP request.
    fn is_undecided(&self) -> bool {
        self.may_be_http && self.channel.received == 0 && !self.input.is_empty()
    }

    /// Tells the node what this connection holds, in large steps: most never hold that much.
    fn count(&mut self) {
        let message = self.exchange.as_ref().and_then(|exchange| exchange.message.as_ref());
        let bytes = self.input.len()
            + self.output.remaining()
            + message.map_or(0, |message| message.bytes.len());
        let counted = bytes - bytes % Limits::UNCOUNTED_BYTES;
        if counted != self.held_bytes {
            self.held.resize(counted);
            self.held_bytes = counted;
        }
    }

    fn poll(
        &mut self,
        context: &mut Context<'_>,
        shutdown: Pin<&mut WaitForCancellationFuture<'_>>,
    ) -> Poll<Event> {
        if let Some(exchange) = &mut self.exchange
            && let Poll::Ready(answer) = exchange.answer.as_mut().poll(context)
        {
            return Poll::Ready(Event::Answer(answer));
        }
        if self.output.has_remaining() {
            let client = Pin::new(&mut self.client);
            if let Poll::Ready(outcome) = poll_write_buf(client, context, &mut self.output) {
                return Poll::Ready(Event::Written(outcome));
            }
        } else if !self.is_gone
            && let Poll::Ready(Err(error)) = Pin::new(&mut self.client).poll_flush(context)
        {
            return Poll::Ready(Event::Written(Err(error)));
        }
        let wants_input = !self.is_input_over && !self.is_ended;
        if wants_input
            && self.route.has_room_for(self.input.len(), Limits::INPUT_BYTES_MAX)
            && let Poll::Ready(outcome) = self.poll_read(context)
        {
            return Poll::Ready(Event::Read(outcome));
        }
        if !self.is_input_over && shutdown.poll(context).is_ready() {
            return Poll::Ready(Event::Shutdown);
        }
        self.poll_due(context).map(|()| Event::Due)
    }

    fn poll_read(&mut self, context: &mut Context<'_>) -> Poll<io::Result<usize>> {
        // Silent clients need no buffer.
        ready!(self.client.poll_read_ready(context))?;
        if self.input.capacity() - self.input.len() < READ_BYTES_MIN {
            self.input.reserve(READ_BYTES.max(self.input.len()));
        }
        poll_read_buf(Pin::new(&mut self.client), context, &mut self.input)
    }

    fn poll_due(&mut self, context: &mut Context<'_>) -> Poll<()> {
        let due = self.due();
        if due < self.alarm.deadline() {
            self.alarm.as_mut().reset(due);
        }
        while self.alarm.as_mut().poll(context).is_ready() {
            if due <= Instant::now() {
                return Poll::Ready(());
            }
            self.alarm.as_mut().reset(due);
        }
        Poll::Pending
    }

    /// When something has to be done if nothing happens until then.
    fn due(&self) -> Instant {
        let limits = self.route.limits();
        if self.output.has_remaining() {
            self.active_at + limits.stall_time
        } else if self.is_undecided() && !self.is_sending() {
            self.active_at + limits.line_pause
        } else if self.exchange.is_some() {
            self.active_at + limits.idle_time
        } else if self.channel.sent == 0 {
            self.active_at + limits.greeting_pause
        } else {
            self.active_at.max(self.asked_at) + Limits::QUESTION_PAUSE
        }
    }
}
