//! Outgoing HTTP messages on their way from the program: the answer of a handler, and the requests of calls.
//!
//! A handler that traps is rolled back to before its request, unless a part of its answer has left. The part that makes
//! the answer complete for the client leaves only when the handler has returned.

use std::collections::BTreeMap;

use onefold_pair::process::{
    ANSWER_WINDOW_BYTES, CALL_BODY_BYTES_MAX, CALLS_MAX, Call, CallError, CallId, Output,
};
use onefold_pair::{Fault, Number};
use serde::{Deserialize, Serialize};

use super::channels::{Opening, Peer};
use super::conditions::Condition;
use super::messages::Head;
use super::resources::Resource;
use super::system::{AnswerProgress, System};
use crate::limits::{HANDLES_MAX, RESOURCE_BYTES_MAX};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct BodyId(u64);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum BodyState {
    Open,
    Finished,
    /// The program dropped it without finishing it, which means that it is incomplete.
    Aborted,
}

#[derive(Debug, Serialize, Deserialize)]
struct Body {
    unsent: Vec<u8>,
    written: u64,
    content_length: Option<u64>,
    state: BodyState,
}

impl Body {
    fn is_complete(&self) -> bool {
        self.content_length
            .map_or(self.state == BodyState::Finished, |length| length == self.written)
    }
}

/// The answer to the request that the handler has.
#[derive(Debug, Serialize, Deserialize)]
struct Answer {
    request: Number,
    /// The client reads no body: the method is `HEAD`, or the status has none.
    is_head_only: bool,
    body: Option<BodyId>,
    /// The head, from when the program has set it until it leaves.
    unsent_head: Option<Vec<u8>>,
}

/// A call that leaves when its body is complete.
#[derive(Debug, Serialize, Deserialize)]
struct UnsentCall {
    call: Call,
    body: BodyId,
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Bodies {
    open: BTreeMap<BodyId, Body>,
    last: u64,
    answer: Option<Answer>,
    calls: BTreeMap<CallId, UnsentCall>,
}

impl Bodies {
    pub(super) fn bytes(&self) -> usize {
        self.open.values().map(|body| body.unsent.len()).sum()
    }

    pub(super) fn create(&mut self, head: &Head, state: BodyState) -> BodyId {
        self.last += 1;
        let body = Body {
            unsent: Vec::new(),
            written: 0,
            content_length: head.headers.content_length(),
            state,
        };
        self.open.insert(BodyId(self.last), body);
        BodyId(self.last)
    }

    pub(super) fn remove(&mut self, body: BodyId) {
        self.open.remove(&body);
    }

    /// Ends a body. False if its length is not the one that its head has announced.
    pub(super) fn end(&mut self, body: BodyId, state: BodyState) -> bool {
        let Some(body) = self.open.get_mut(&body) else { return true };
        body.state = state;
        body.is_complete()
    }
}

/// What a handler can learn of its request.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum RequestState {
    Open,
    /// Its client is gone.
    Left,
    Stopped,
}

/// Writing.
impl System {
    /// How many bytes may be written now. `None` if writing fails.
    pub(super) fn body_credit(&self, id: BodyId) -> Option<usize> {
        let Bodies { open, answer, .. } = &self.handles.bodies;
        let body = open.get(&id).filter(|body| body.state == BodyState::Open)?;
        match answer {
            _ if self.answer_progress() == AnswerProgress::Stopped => None,
            Some(answer)
                if answer.body == Some(id)
                    && !answer.is_head_only
                    && !body.is_complete()
                    && self.answer_progress() != AnswerProgress::Muted =>
            {
                let channel = self.outside.channels.get(Peer::Client(answer.request))?;
                channel.credit(ANSWER_WINDOW_BYTES, body.unsent.len(), self.time_ms())
            }
            // Nothing of it can leave, so waiting would not help.
            _ => Some(CALL_BODY_BYTES_MAX),
        }
    }

    pub(super) fn write_body(&mut self, id: BodyId, bytes: &[u8]) -> Result<(), Fault> {
        self.charge(bytes.len())?;
        let is_muted = self.answer_progress() == AnswerProgress::Muted;
        let Bodies { open, answer, .. } = &mut self.handles.bodies;
        let Some(body) = open.get_mut(&id) else { return Ok(()) };
        body.written += bytes.len() as u64;
        if let Some(length) = body.content_length.filter(|length| body.written > *length) {
            return Err(Fault::new(format_args!(
                "it wrote more of a body than its content-length of {length} bytes"
            )));
        }
        match answer.as_ref().filter(|answer| answer.body == Some(id)) {
            Some(_) if is_muted => {}
            Some(answer) if answer.is_head_only && body.written > ANSWER_WINDOW_BYTES as u64 => {}
            None if body.written > CALL_BODY_BYTES_MAX as u64 => {
                return Err(Fault::new(format_args!(
                    "it wrote more than {} MiB to an outgoing request, or to a response that it has not set; \
                     divide the request, or set the response first",
                    CALL_BODY_BYTES_MAX >> 20
                )));
            }
            _ => body.unsent.extend_from_slice(bytes),
        }
        Ok(())
    }

    /// Sends what can leave, since the program waits.
    pub(crate) fn flush(&mut self) {
        self.flush_answer();
        self.flush_calls();
    }
}

/// Calls.
impl System {
    pub(super) fn queue_call(&mut self, call: Call, body: BodyId) -> CallId {
        let id = self.outside.channels.open_call();
        self.handles.bodies.calls.insert(id, UnsentCall { call, body });
        id
    }

    /// Gives up a call whose response the program no longer wants.
    pub(super) fn cancel_call(&mut self, id: CallId) {
        if let Some(unsent) = self.handles.bodies.calls.remove(&id) {
            self.handles.bodies.remove(unsent.body);
            self.outside.channels.remove(Peer::Call(id));
        }
        self.close(Peer::Call(id));
    }

    pub(crate) fn flush_calls(&mut self) {
        for (id, mut unsent) in std::mem::take(&mut self.handles.bodies.calls) {
            let Some(body) = self.handles.bodies.open.get_mut(&unsent.body) else { continue };
            // Some libraries ask for the body of every request, and never finish one that they do not need.
            let is_unused =
                body.written == 0 && matches!(unsent.call.method.as_str(), "GET" | "HEAD");
            if body.is_complete() || is_unused {
                unsent.call.body = std::mem::take(&mut body.unsent).into();
                self.step.outputs.push(Output::Call(id, unsent.call));
            } else if body.state != BodyState::Open
                || self.handles.awaited == [Condition::Response(id)]
            {
                self.log("an outgoing request was not sent, since its body is incomplete; finish the body first");
                self.outside.channels.end(Peer::Call(id), Err(CallError::ConnectionTerminated));
            } else {
                self.handles.bodies.calls.insert(id, unsent);
                continue;
            }
            self.handles.bodies.remove(unsent.body);
        }
    }
}

/// Answers.
impl System {
    /// Takes the first request of the backlog. Returns the handles of the request and of its response-outparam.
    pub(crate) fn begin_request(&mut self, request: Number) -> Result<(u32, u32), Fault> {
        let channels = &mut self.outside.channels;
        assert_eq!(channels.backlog.pop_front(), Some(request), "requests begin in their order");
        let peer = Peer::Client(request);
        let head = match channels.get(peer).map(|channel| &channel.opening) {
            Some(Opening::Request(head)) => Head::of_request(head),
            _ => None,
        };
        let head = head.ok_or_else(|| Fault::new("the request is not valid HTTP"))?;
        self.outside.subject = Some(request);
        self.handles.bodies.answer = Some(Answer {
            request,
            is_head_only: head.method == "HEAD",
            body: None,
            unsent_head: None,
        });
        let incoming = self.insert(Resource::Incoming { head: head.into(), body: Some(peer) })?;
        Ok((incoming, self.insert(Resource::ResponseOutparam(request))?))
    }

    pub(super) fn set_answer(&mut self, request: Number, head: &Head, body: BodyId) {
        match &mut self.handles.bodies.answer {
            Some(answer) if answer.request == request => {
                answer.is_head_only |= matches!(head.status, 204 | 304);
                answer.body = Some(body);
                answer.unsent_head = Some(head.to_response());
            }
            _ => self.handles.bodies.remove(body),
        }
    }

    fn flush_answer(&mut self) {
        let time_ms = self.time_ms();
        let Bodies { open, answer: Some(answer), .. } = &mut self.handles.bodies else { return };
        let Some(body) = answer.body.and_then(|id| open.get_mut(&id)) else { return };
        let Some(channel) = self.outside.channels.get_mut(Peer::Client(answer.request)) else {
            return;
        };
        if answer.is_head_only || body.is_complete() || body.state != BodyState::Open {
            return;
        }
        let head = answer.unsent_head.take();
        let piece = std::mem::take(&mut body.unsent);
        channel.count_sent(piece.len(), time_ms);
        if channel.is_gone {
            return;
        }
        self.step.outputs.extend(head.map(|head| Output::Head(answer.request, head.into())));
        if !piece.is_empty() {
            self.step.has_streamed = true;
            self.step.outputs.push(Output::Data(answer.request, piece.into()));
        }
        self.set_answer_progress(AnswerProgress::Begun);
    }

    /// Version 1 does not keep track of it, and undoes any request.
    fn answer_progress(&self) -> AnswerProgress {
        self.outside.version2.as_ref().map_or(AnswerProgress::Unsent, |version2| version2.answer)
    }

    fn set_answer_progress(&mut self, progress: AnswerProgress) {
        if let Some(version2) = &mut self.outside.version2 {
            version2.answer = progress;
        }
    }

    pub(crate) fn has_answer_begun(&self) -> bool {
        self.answer_progress() != AnswerProgress::Unsent
    }

    pub(crate) fn is_answer_stopped(&self) -> bool {
        self.answer_progress() == AnswerProgress::Stopped
    }

    /// Lets writes succeed that are for a client who is gone. False if that changes nothing.
    pub(crate) fn mute_answer(&mut self, request: Number) -> bool {
        let channel = self.outside.channels.get(Peer::Client(request));
        let is_changed = self.answer_progress() == AnswerProgress::Begun
            && channel.is_some_and(|channel| channel.is_gone);
        if is_changed {
            self.set_answer_progress(AnswerProgress::Muted);
        }
        is_changed
    }

    pub(super) fn request_state(&self) -> RequestState {
        let request = self.handles.bodies.answer.as_ref().map(|answer| answer.request);
        let channel = request.and_then(|request| self.outside.channels.get(Peer::Client(request)));
        if self.is_answer_stopped() {
            RequestState::Stopped
        } else if channel.is_some_and(|channel| channel.is_gone) {
            RequestState::Left
        } else {
            RequestState::Open
        }
    }

    /// Cuts off an answer that has begun, for a handler that is to unwind. False if that was tried before.
    pub(crate) fn stop_answer(&mut self, request: Number, reason: &str) -> bool {
        if self.is_answer_stopped() {
            return false;
        }
        if self.request_state() == RequestState::Open {
            self.step.outputs.push(Output::BreakOff(request, reason.to_owned()));
        }
        self.outside.channels.lose(request, true);
        self.cancel_calls();
        self.set_answer_progress(AnswerProgress::Stopped);
        true
    }

    /// Cuts off an answer that has begun, for a handler that will not return.
    pub(crate) fn break_off_answer(&mut self, request: Number, reason: &str) {
        if let Some(body) = self.handles.bodies.answer.take().and_then(|answer| answer.body) {
            self.handles.bodies.remove(body);
        }
        self.handles.awaited.clear();
        if self.forget_request(request) {
            self.step.outputs.push(Output::BreakOff(request, reason.to_owned()));
        }
    }

    /// Says whether its client is still there.
    fn forget_request(&mut self, request: Number) -> bool {
        self.set_answer_progress(AnswerProgress::Unsent);
        self.note_answered(request);
        self.outside.channels.remove(Peer::Client(request)).is_some_and(|channel| !channel.is_gone)
    }

    /// The handler has returned: completes its answer.
    pub(crate) fn end_request(&mut self) -> Result<(), Fault> {
        let answer = self.handles.bodies.answer.take().expect("a request has begun");
        let body = answer.body.and_then(|id| self.handles.bodies.open.remove(&id));
        let has_begun = self.has_answer_begun();
        let has_client = self.forget_request(answer.request);
        self.flush_calls();
        if !has_client {
            return Ok(());
        }
        let mut body =
            body.ok_or_else(|| Fault::new("its handler returned without setting a response"))?;
        if body.state == BodyState::Open {
            body.state = BodyState::Finished;
        }
        if !body.is_complete() && !answer.is_head_only {
            let reason = "its handler did not finish the response's body, or wrote less than its content-length";
            if !has_begun {
                return Err(Fault::new(reason));
            }
            self.step.outputs.push(Output::BreakOff(answer.request, reason.to_owned()));
            return Ok(());
        }
        let outputs = &mut self.step.outputs;
        if let Some(mut message) = answer.unsent_head {
            // The front takes the length of an answer to HEAD from a body that it does not send.
            if body.written == body.unsent.len() as u64 {
                message.append(&mut body.unsent);
            }
            outputs.push(Output::Answer(answer.request, message.into()));
            return Ok(());
        }
        if !body.unsent.is_empty() {
            outputs.push(Output::Data(answer.request, body.unsent.into()));
        }
        outputs.push(Output::End(answer.request));
        Ok(())
    }

    /// Between requests: drops what earlier ones have left behind, once that has become much.
    ///
    /// Runtimes that expect a new instance for each request never drop some handles.
    pub(crate) fn reclaim(&mut self) {
        let calls = self.outside.channels.calls();
        let surplus = calls.len().saturating_sub(CALLS_MAX / 4);
        for peer in &calls[..surplus] {
            if let Peer::Call(id) = peer {
                self.cancel_call(*id);
            }
        }
        let handles = &mut self.handles;
        let mut is_crowded = handles.resources.len() > HANDLES_MAX / 20;
        if handles.charged_bytes > RESOURCE_BYTES_MAX / 2 {
            handles.recount();
            is_crowded |= handles.charged_bytes > RESOURCE_BYTES_MAX / 4;
        }
        if !is_crowded {
            return;
        }
        handles.resources.retain(|_, resource| !is_left_behind(resource));
        let Bodies { open, calls, .. } = &mut handles.bodies;
        open.retain(|id, _| calls.values().any(|unsent| unsent.body == *id));
        handles.recount();
    }
}

/// Whether a resource is of no use once its request is over.
const fn is_left_behind(resource: &Resource) -> bool {
    !matches!(
        resource,
        Resource::EmptyStream
            | Resource::LogStream
            | Resource::File(_)
            | Resource::Network
            | Resource::Socket(_)
            | Resource::Fields { is_mutable: true, .. }
            | Resource::RequestOptions(_)
    )
}
