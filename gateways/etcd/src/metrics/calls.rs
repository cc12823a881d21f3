//! Counting gRPC calls: which began, and how they ended.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant};

use bytes::Bytes;
use http_body::Frame;
use onefold_types::{DurationCounts, DurationHistogram};
use tonic::body::Body;
use tonic::codegen::Body as HttpBody;
use tonic::codegen::http::HeaderMap;
use tonic::{Code, Status};

use super::{Counter, Metrics};
use crate::proto::descriptors;

/// The codes of gRPC, from 0 on.
pub(crate) const CODES: usize = 17;

/// The counters of every method.
pub(crate) struct CallCounters {
    /// In the order of their paths.
    methods: Box<[MethodCounters]>,
}

/// The counters of one method.
pub(crate) struct MethodCounters {
    path: String,
    pub(crate) service: String,
    pub(crate) method: String,
    pub(crate) kind: &'static str,
    is_unary: bool,
    pub(crate) started: Counter,
    handled: [Counter; CODES],
    /// How long calls with one answer took.
    durations: DurationHistogram,
}

impl Default for CallCounters {
    fn default() -> Self {
        let services = descriptors().services();
        let methods = services.flat_map(|service| service.methods().collect::<Vec<_>>());
        let mut methods: Box<[_]> = methods.map(|method| MethodCounters::new(&method)).collect();
        methods.sort_by(|a, b| a.path.cmp(&b.path));
        Self { methods }
    }
}

impl CallCounters {
    /// Every method, by service and name.
    pub(crate) fn methods(&self) -> &[MethodCounters] {
        &self.methods
    }

    /// How many calls of a method ended well.
    pub(crate) fn answered(&self, path: &str) -> u64 {
        self.place(path).map_or(0, |place| self.methods[place].handled(Code::Ok))
    }

    fn place(&self, path: &str) -> Option<usize> {
        self.methods.binary_search_by(|method| method.path.as_str().cmp(path)).ok()
    }
}

impl MethodCounters {
    fn new(method: &prost_reflect::MethodDescriptor) -> Self {
        let service = method.parent_service().full_name().to_owned();
        let is_unary = !method.is_client_streaming() && !method.is_server_streaming();
        Self {
            path: format!("/{service}/{}", method.name()),
            service,
            method: method.name().to_owned(),
            kind: match (method.is_client_streaming(), method.is_server_streaming()) {
                (false, false) => "unary",
                (false, true) => "server_stream",
                (true, false) => "client_stream",
                (true, true) => "bidi_stream",
            },
            is_unary,
            started: Counter::default(),
            handled: Default::default(),
            durations: DurationHistogram::default(),
        }
    }

    /// How many calls ended with a code.
    pub(crate) fn handled(&self, code: Code) -> u64 {
        self.handled[code as usize].get()
    }

    /// How long calls took; nothing of streams, which last as long as their clients want.
    pub(crate) fn durations(&self) -> Option<DurationCounts> {
        self.is_unary.then(|| self.durations.counts())
    }

    fn end(&self, code: Code, took: Duration) {
        self.handled[code as usize].add(1);
        if self.is_unary {
            self.durations.add(took);
        }
    }
}

/// One call in work.
pub(crate) struct Call {
    metrics: Arc<Metrics>,
    place: usize,
    began: Instant,
    code: Code,
}

impl Call {
    /// Nothing unless the path is that of a method.
    pub(crate) fn begin(metrics: &Arc<Metrics>, path: &str) -> Option<Self> {
        let place = metrics.calls.place(path)?;
        metrics.calls.methods[place].started.add(1);
        // Until its end is seen: then the client went away.
        let began = Instant::now();
        Some(Self { metrics: Arc::clone(metrics), place, began, code: Code::Cancelled })
    }

    pub(crate) fn ends_with(&mut self, code: Code) {
        self.code = code;
    }

    /// Counts a stream as in work until its answers end.
    pub(crate) fn until_end_of(self, answers: Body) -> Body {
        Body::new(CountedBody { inner: answers, call: self })
    }

    pub(crate) fn is_unary(&self) -> bool {
        self.metrics.calls.methods[self.place].is_unary
    }

    fn ends_as(&mut self, headers: &HeaderMap) {
        self.code = Status::from_header_map(headers).map_or(Code::Ok, |status| status.code());
    }
}

impl Drop for Call {
    fn drop(&mut self) {
        let took = self.began.elapsed();
        self.metrics.calls.methods[self.place].end(self.code, took);
        if self.is_unary() {
            self.metrics.durations_of_node.add(took);
        }
    }
}

/// The answers of a stream, whose end is seen in its trailers.
struct CountedBody {
    inner: Body,
    call: Call,
}

impl HttpBody for CountedBody {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let frame = ready!(Pin::new(&mut self.inner).poll_frame(context));
        match &frame {
            Some(Ok(frame)) => {
                if let Some(trailers) = frame.trailers_ref() {
                    self.call.ends_as(trailers);
                }
            }
            Some(Err(status)) => self.call.code = status.code(),
            None => {}
        }
        Poll::Ready(frame)
    }

    fn is_end_stream(&self) -> bool {
        self.inner.is_end_stream()
    }
}
