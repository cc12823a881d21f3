//! A connection to a command: bytes both ways, each way within its window and with an end of its own.
//!
//! One exchange is in flight. Whenever there is nothing to send and the client has taken all that was there, it
//! is a question, since a process can speak at any time.

use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Buf, Bytes, BytesMut};
use futures::future::{BoxFuture, OptionFuture};
use onefold_pair::{ChannelKind, Frame, Inbound, Reply};
use onefold_tls::Stream as Socket;
use tokio::io::{AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};
use tokio_util::sync::CancellationToken;

use super::channel::{Answer, Channel, persist};
use super::framing::{Framing, Stop};
use super::hosts::is_tls;
use super::output::Output;
use super::route::{Route, Routes};
use super::{Limits, close_gracefully, set_reset_on_close};

/// Room that a read finds at least.
const READ_BYTES_MIN: usize = 4 << 10;

/// How far the client's side of the connection is.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Upload {
    Open,
    /// The client has half-closed, and the process does not know yet.
    Ending,
    Ended,
}

struct Exchange<'a> {
    answer: BoxFuture<'a, Answer>,
    /// A question may be given up at any time.
    is_question: bool,
}

struct Connection<'a> {
    route: &'a Route,
    channel: Channel,
    exchange: Option<Exchange<'a>>,
    /// From the client, not sent yet.
    input: BytesMut,
    /// How many bytes at its beginning are known to be for this service.
    own_bytes: usize,
    /// On a shared port, unless the program speaks TLS itself.
    framing: Option<Framing>,
    /// The service had its port to itself when the client came.
    was_alone: bool,
    routes: &'a watch::Receiver<Routes>,
    upload: Upload,
    /// For the client, not written yet.
    output: Output,
    /// TLS holds written bytes back until they are flushed.
    is_flushed: bool,
    /// The process has half-closed, so the end follows the output.
    is_output_complete: bool,
    /// The last exchange brought nothing.
    is_quiet: bool,
    /// Set when the process says nothing more, with the reason if the client has to notice.
    ending: Option<Result<(), String>>,
}

/// Serves a client that has sent `first` already, until either side has enough. A client that goes on with a request for
/// another service is returned, with that request.
pub(super) async fn serve(
    route: &Arc<Route>,
    routes: &watch::Receiver<Routes>,
    mut client: Socket,
    address: SocketAddr,
    first: BytesMut,
    shutdown: &CancellationToken,
) -> Option<(Socket, BytesMut)> {
    let is_shared = matches!(*routes.borrow(), Routes::ByHost(_));
    set_reset_on_close(&client, true);
    client.limit_unsent();
    let mut channel = Channel::new(Arc::clone(route), ChannelKind::Command);
    let connect = channel.frame(&Frame::Connect(address));
    let answer = route.upstream.exchange(connect, Limits::QUESTION_WAIT);
    let mut connection = Connection {
        route,
        channel,
        exchange: Some(Exchange { answer, is_question: false }),
        framing: (is_shared && !is_tls(&first)).then(Framing::new),
        was_alone: !is_shared,
        routes,
        input: first,
        own_bytes: 0,
        upload: Upload::Open,
        output: Output::default(),
        is_flushed: true,
        is_output_complete: false,
        is_quiet: false,
        ending: None,
    };
    let outcome = connection.relay(&mut client, shutdown).await;
    let is_leaving = outcome.is_ok() && connection.is_leaving();
    let Connection { channel, exchange, input, output, .. } = connection;
    drop((exchange, output));
    if is_leaving {
        set_reset_on_close(&client, false);
        channel.close_idle();
        return Some((client, input));
    }
    drop(input);
    if let Err(reason) = outcome {
        tracing::debug!(reason, "a client's connection to a service was broken off");
        drop(client);
        channel.close().await;
    } else {
        set_reset_on_close(&client, false);
        tokio::join!(close_gracefully(client), channel.close());
    }
    None
}

impl Connection<'_> {
    async fn relay(
        &mut self,
        client: &mut Socket,
        shutdown: &CancellationToken,
    ) -> Result<(), String> {
        let limits = self.route.limits();
        let (mut reader, mut writer) = tokio::io::split(client);
        let mut held = self.route.bytes.hold(0);
        let mut closing = pin!(shutdown.cancelled());
        let mut is_closing = false;
        let mut active_at = Instant::now();
        loop {
            let has_output = self.output.has_remaining() || !self.is_flushed;
            if let Some(ending) = self.ending.take_if(|_| !has_output) {
                return ending;
            }
            self.check_input();
            if self.is_leaving() && !has_output {
                return Ok(());
            }
            self.advance();
            let bytes = self.input.len() + self.output.remaining();
            held.resize(bytes.saturating_sub(Limits::UNCOUNTED_BYTES));
            let wants_input = self.upload == Upload::Open
                && !is_closing
                && self.route.has_room_for(self.input.len(), Limits::INPUT_BYTES_MAX);
            if wants_input {
                self.input.reserve(READ_BYTES_MIN);
            }
            let (patience, why) = match (has_output, is_closing) {
                (true, _) => (limits.stall_time, "the client takes nothing"),
                (false, true) => (Limits::LAST_ANSWER_PAUSE, "the port is closed"),
                (false, false) => (limits.idle_time, "it was idle for too long"),
            };
            let answer = OptionFuture::from(self.exchange.as_mut().map(|open| &mut open.answer));
            tokio::select! {
                biased;
                written = write(&mut writer, &mut self.output, self.is_output_complete), if has_output => {
                    self.is_flushed = written.map_err(|error| error.to_string())?;
                    active_at = Instant::now();
                }
                Some(answer) = answer => {
                    self.take(answer)?;
                    if !self.is_quiet && !has_output {
                        active_at = Instant::now();
                    }
                }
                read = reader.read_buf(&mut self.input), if wants_input => {
                    if read.map_err(|error| error.to_string())? == 0 {
                        self.upload = Upload::Ending;
                    }
                    active_at = Instant::now();
                }
                () = &mut closing, if !is_closing => is_closing = true,
                () = sleep_until(active_at + patience) => return Err(why.to_owned()),
            }
        }
    }

    /// Finds out how much of the input is for this service.
    fn check_input(&mut self) {
        let has_news = self.input.len() > self.own_bytes;
        if self.was_alone && has_news && matches!(*self.routes.borrow(), Routes::ByHost(_)) {
            self.was_alone = false;
            self.framing = Some(Framing::refusing());
        }
        let Some(framing) = &mut self.framing else {
            self.own_bytes = self.input.len();
            return;
        };
        let is_own = |host: Option<&[u8]>| {
            self.routes.borrow().find(host).is_some_and(|found| std::ptr::eq(&*found, self.route))
        };
        self.own_bytes += framing.take(&self.input[self.own_bytes..], is_own);
        // The process answers what it has got, and the client sends the rest on another connection.
        if framing.stop() == Some(Stop::Refused) && self.upload == Upload::Open {
            self.upload = Upload::Ending;
        }
    }

    /// Whether the client's next request is for another service, and this one has all of its own.
    fn is_leaving(&self) -> bool {
        self.framing.as_ref().and_then(Framing::stop) == Some(Stop::OtherHost)
            && self.own_bytes == 0
            && !self.input.is_empty()
            && !self.is_sending()
            && !self.is_output_complete
    }

    fn is_sending(&self) -> bool {
        self.exchange.as_ref().is_some_and(|open| !open.is_question)
    }

    /// Begins the exchange that is due, if any.
    fn advance(&mut self) {
        if self.ending.is_some() {
            // A client may read nothing until it has written all.
            self.input.clear();
            self.own_bytes = 0;
            return;
        }
        // Every message brings more replies.
        if self.is_sending()
            || !self.route.has_room_for(self.output.remaining(), Limits::OUTPUT_BYTES_MAX)
        {
            return;
        }
        if let Some(frame) = self.next_frame() {
            let message = self.channel.frame(&frame);
            return self.begin(message, Limits::QUESTION_WAIT);
        }
        if self.exchange.is_some() || self.output.has_remaining() {
            return;
        }
        let kept_bytes = self.channel.kept_bytes;
        if kept_bytes <= Limits::KEPT_BYTES_SMALL {
            if self.is_quiet && self.input.is_empty() {
                // It may be silent for long, and needs no large buffer for that.
                self.input = BytesMut::new();
            }
            self.begin(self.channel.question(), Limits::QUESTION_WAIT);
        } else if kept_bytes < Limits::KEPT_BYTES_LARGE && !self.is_quiet {
            self.begin(self.channel.question(), Limits::KEPT_TIME);
        } else {
            let acknowledgement = self.channel.message(Bytes::new());
            self.begin(acknowledgement, Limits::QUESTION_WAIT);
        }
    }

    fn next_frame(&mut self) -> Option<Frame> {
        if self.own_bytes > 0 {
            let data = || self.input.split_to(std::mem::take(&mut self.own_bytes)).freeze();
            return self.channel.has_credit().then(data).map(Frame::Data);
        }
        if self.upload != Upload::Ending {
            return None;
        }
        self.upload = Upload::Ended;
        Some(Frame::End)
    }

    fn begin(&mut self, inbound: Inbound, wait: Duration) {
        let is_question = inbound.sequence == 0;
        let answer = persist(self.route, inbound, wait, self.route.limits().upstream_timeout);
        self.exchange = Some(Exchange { answer: Box::pin(answer), is_question });
    }

    fn take(&mut self, answer: Answer) -> Result<(), String> {
        self.exchange = None;
        let answer = answer.inspect_err(|error| self.route.learn_from(error));
        let replies = answer.map_err(|error| error.to_string())?;
        self.is_quiet = replies.is_empty();
        for (number, reply) in replies {
            let is_new = self.channel.accept(number, &reply).map_err(|error| error.to_string())?;
            match reply {
                _ if !is_new || self.ending.is_some() => {}
                Reply::Piece(bytes) => {
                    if let Some(framing) = &mut self.framing {
                        framing.note_output(&bytes);
                    }
                    self.output.push(bytes);
                }
                Reply::Complete => {
                    self.is_output_complete = true;
                    self.is_flushed = false;
                }
                Reply::End => self.ending = Some(Ok(())),
                // The reason may quote a secret, and is in the service's own log.
                Reply::Failed(_) => self.ending = Some(Err("the program failed".to_owned())),
                Reply::Interrupted(reason) => self.ending = Some(Err(reason)),
                _ => {}
            }
        }
        Ok(())
    }
}

/// Writes some of the output, or flushes once all is written, and then half-closes if it is complete. Says whether it has flushed.
async fn write(
    writer: &mut (impl AsyncWrite + Unpin),
    output: &mut Output,
    is_complete: bool,
) -> std::io::Result<bool> {
    if output.has_remaining() {
        writer.write_buf(output).await?;
        return Ok(false);
    }
    writer.flush().await?;
    if is_complete {
        writer.shutdown().await?;
    }
    Ok(true)
}
