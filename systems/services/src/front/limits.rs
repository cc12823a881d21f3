//! Every bound of a front, in one place.

use std::time::Duration;

/// What clients can make a node hold and wait for.
#[derive(Clone, Debug)]
pub struct Limits {
    /// Most connections to all services of a node. A service may have as many as are still free.
    pub connections_max: usize,
    /// Most bytes that are held for the clients of all services, not counting the first
    /// [`Self::UNCOUNTED_BYTES`] of each connection. Shared in the same way.
    pub bytes_max: usize,
    /// Most bytes of a request's body for a program that is written for events.
    pub body_bytes_max: usize,
    /// Most bytes of a body that a handler gets in one message. A larger one is streamed, from a buffer if it fits.
    pub gather_bytes_max: usize,
    /// How long a larger body, or one of unknown length, may take to show that it is an upload.
    pub gather_time: Duration,
    /// How long an upload may pause before the handler gets what is buffered of it.
    pub upload_pause: Duration,
    /// Longest time in which a request's body comes.
    pub body_time: Duration,
    /// Longest time in which a program answers a request.
    pub answer_time: Duration,
    /// Longest time from an HTTP connection's start, or from its last answer, to a request's last
    /// header line. It ends idle connections too, and may take twice as long.
    pub request_time: Duration,
    /// Longest time for which nothing comes or goes on a plain connection, or in a streamed answer.
    pub idle_time: Duration,
    /// Longest time in which a client takes no byte of what is there for it, or sends none of a
    /// streamed body.
    pub stall_time: Duration,
    /// How long a client says nothing until it is taken for one that waits to be spoken to.
    pub greeting_pause: Duration,
    /// How long a client that has begun a line may pause in it, before that is taken for all it has to say.
    pub line_pause: Duration,
    /// How long a plain connection that was opened before waits for a service that has none to run it, or
    /// too much to do.
    pub upstream_timeout: Duration,
    /// How long open requests may take once the port closes.
    pub shutdown_time: Duration,
}

impl Limits {
    /// Bytes of each connection that [`Self::bytes_max`] does not count.
    pub const UNCOUNTED_BYTES: usize = 64 << 10;

    /// Bytes of a body of unknown length that make it an upload, if they come within [`Self::gather_time`].
    pub(super) const UPLOAD_BYTES_MIN: usize = 4 << 10;

    /// Most bytes of a buffered upload in one message.
    pub(super) const UPLOAD_PIECE_BYTES: usize = 256 << 10;

    /// Most pieces of an answer that are buffered for its client.
    pub(super) const BUFFERED_PIECES_MAX: usize = 1024;

    /// Bytes that are read from a plain connection ahead of what the service took.
    pub(super) const INPUT_BYTES_MAX: usize = 256 << 10;

    /// Bytes for a plain connection's client beyond which its next message waits.
    pub(super) const OUTPUT_BYTES_MAX: usize = 1 << 20;

    /// Most bytes of a request's line and headers.
    pub(super) const HEAD_BYTES_MAX: usize = 64 << 10;

    /// Most headers of a request or an answer.
    pub(super) const HEADERS_MAX: usize = 100;

    /// Bytes of answers up to which a silent client's service may keep them, though they are here.
    pub(super) const KEPT_BYTES_SMALL: usize = 4 << 10;

    /// Bytes of answers that a service is to forget as soon as they are here.
    pub(super) const KEPT_BYTES_LARGE: usize = 64 << 10;

    /// How long a client is silent until its service is to forget answers between the two.
    pub(super) const KEPT_TIME: Duration = Duration::from_secs(1);

    /// Most connections in excess that are told so at once. Further ones are only closed.
    pub(super) const REFUSED_MAX: usize = 256;

    /// How long one question for replies waits. Whoever has a channel open asks again.
    pub(super) const QUESTION_WAIT: Duration = Duration::from_secs(30);

    /// How long a plain connection is silent until the service is asked whether it has more to say.
    pub(super) const QUESTION_PAUSE: Duration = Duration::from_millis(10);

    /// How long a client that sends nothing more gets what the service still says, since it last did.
    pub(super) const LINGER_PAUSE: Duration = Duration::from_millis(50);

    /// As [`Self::LINGER_PAUSE`], if its last bytes have no answer yet.
    pub(super) const LAST_ANSWER_PAUSE: Duration = Duration::from_secs(1);

    /// How long a client may take to notice that its connection is closed.
    pub(super) const PARTING_TIME: Duration = Duration::from_secs(2);

    /// How long telling a service that a client is gone may take.
    pub(super) const CLOSE_TIME: Duration = Duration::from_secs(5);

    /// How long that is tried for a process.
    pub(super) const PROCESS_CLOSE_TIME: Duration = Duration::from_secs(3600);

    /// How long a client is silent until its machine is asked whether it still lives.
    pub(super) const KEEP_ALIVE_TIME: Duration = Duration::from_secs(60);

    /// Pause between two such questions.
    pub(super) const KEEP_ALIVE_PAUSE: Duration = Duration::from_secs(10);

    /// How many of them go unanswered until the client is given up.
    pub(super) const KEEP_ALIVE_TRIES: u32 = 3;

    /// Most bytes of large bodies and answers that are buffered for the clients of one service.
    pub(super) const fn buffered_bytes_max(&self) -> usize {
        self.bytes_max / 4
    }
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            connections_max: 10_000,
            bytes_max: 512 << 20,
            body_bytes_max: 16 << 20,
            gather_bytes_max: 4 << 20,
            gather_time: Duration::from_secs(1),
            upload_pause: Duration::from_secs(20),
            body_time: Duration::from_secs(120),
            answer_time: Duration::from_secs(300),
            request_time: Duration::from_secs(60),
            idle_time: Duration::from_secs(3600),
            stall_time: Duration::from_secs(60),
            greeting_pause: Duration::from_millis(50),
            line_pause: Duration::from_secs(1),
            upstream_timeout: Duration::from_secs(30),
            shutdown_time: Duration::from_secs(10),
        }
    }
}
