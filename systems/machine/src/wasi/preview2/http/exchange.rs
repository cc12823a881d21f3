//! Bodies, the answer to a request, and outgoing calls.

use std::mem::replace;

use bytes::Bytes;
use onefold_pair::Fault;
use onefold_pair::process::{CALLS_MAX, Call, CallError, CallTimeouts};

use crate::abi::{Arguments, Value};
use crate::wasi::bodies::{BodyId, BodyState};
use crate::wasi::channels::{Opening, Peer};
use crate::wasi::conditions::Condition;
use crate::wasi::messages::Head;
use crate::wasi::preview2::{Function, Returned, create};
use crate::wasi::resources::Resource;
use crate::wasi::system::System;

pub(super) fn find(name: &str) -> Option<Function> {
    Some(match name {
        "incoming-request.consume" | "incoming-response.consume" => |system, arguments| {
            let peer =
                resource!(system, arguments[0], Resource::Incoming { body, .. } => body.take());
            create_once(system, peer.map(|peer| Resource::IncomingBody { peer, has_stream: false }))
        },
        "incoming-body.stream" => |system, arguments| {
            let (peer, has_stream) = resource!(system, arguments[0], Resource::IncomingBody { peer, has_stream } => (*peer, has_stream));
            let is_first = !replace(has_stream, true);
            create_once(system, is_first.then_some(Resource::InputStream(peer)))
        },
        "incoming-body.finish" => |system, arguments| {
            let peer =
                owned_resource!(system, arguments[0], Resource::IncomingBody { peer, .. } => peer);
            system.outside.channels.discard(peer);
            create(system, Resource::FutureTrailers { peer, is_taken: false })
        },
        "future-trailers.subscribe" => |system, arguments| {
            let peer =
                resource!(system, arguments[0], Resource::FutureTrailers { peer, .. } => *peer);
            create(system, Resource::Pollable(Condition::Ended(peer)))
        },
        "future-trailers.get" => get_trailers,

        "outgoing-request.body" | "outgoing-response.body" => open_body,
        "outgoing-body.write" => |system, arguments| {
            let (body, has_stream) = resource!(system, arguments[0], Resource::OutgoingBody { body, has_stream } => (*body, has_stream));
            let is_first = !replace(has_stream, true);
            create_once(system, is_first.then_some(Resource::BodyStream(body)))
        },
        "outgoing-body.finish" => finish_body,
        "response-outparam.set" => set_response,
        "response-outparam.send-informational" => {
            |_, _| Ok(internal_error("informational responses are not supported"))
        }

        "handle" => call,
        "future-incoming-response.subscribe" => |system, arguments| {
            let call =
                resource!(system, arguments[0], Resource::FutureResponse { call, .. } => *call);
            create(system, Resource::Pollable(Condition::Response(call)))
        },
        "future-incoming-response.get" => get_response,
        "http-error-code" => {
            |system, arguments| match resource!(system, arguments[0], error => error) {
                Resource::StreamError(error) => Ok(Value::some(*error)),
                _ => Ok(Value::none()),
            }
        }
        _ => return None,
    })
}

/// The result of a method that gives its resource only once.
fn create_once(system: &mut System, resource: Option<Resource>) -> Returned {
    match resource {
        Some(resource) => create(system, resource).map(Value::ok),
        None => Ok(Value::error(())),
    }
}

fn internal_error(text: &str) -> Value {
    Value::error(Value::named_with("internal-error", Value::some(text)))
}

fn get_trailers(system: &mut System, arguments: &Arguments) -> Returned {
    let (peer, is_taken) = resource!(system, arguments[0], Resource::FutureTrailers { peer, is_taken } => (*peer, is_taken));
    let end = system.outside.channels.get(peer).map_or(Some(Ok(())), |channel| channel.end);
    let Some(end) = end else { return Ok(Value::none()) };
    if replace(is_taken, true) {
        return Ok(Value::some(Value::error(())));
    }
    Ok(Value::some(Value::ok(end.map(|()| Value::none()))))
}

fn open_body(system: &mut System, arguments: &Arguments) -> Returned {
    let (head, body) =
        resource!(system, arguments[0], Resource::Outgoing { head, body } => (head, body));
    if body.is_some() {
        return Ok(Value::error(()));
    }
    let body = *body.insert(system.handles.bodies.create(head, BodyState::Open));
    create(system, Resource::OutgoingBody { body, has_stream: false }).map(Value::ok)
}

fn finish_body(system: &mut System, arguments: &Arguments) -> Returned {
    let body = owned_resource!(system, arguments[0], Resource::OutgoingBody { body, .. } => body);
    if let Some(trailers) = arguments[1].option()? {
        let trailers =
            owned_resource!(system, trailers, Resource::Fields { headers, .. } => headers);
        if !trailers.entries().is_empty() {
            system.handles.bodies.end(body, BodyState::Aborted);
            return Ok(internal_error("trailers are not supported"));
        }
    }
    if system.handles.bodies.end(body, BodyState::Finished) {
        return Ok(Value::ok(()));
    }
    Ok(internal_error("the body is shorter than its content-length"))
}

/// Takes an outgoing message. Its body is empty unless the program has asked for it.
fn take_message(system: &mut System, handle: &Value) -> Result<(Box<Head>, BodyId), Fault> {
    let (head, body) =
        owned_resource!(system, handle, Resource::Outgoing { head, body } => (head, body));
    let body = body.unwrap_or_else(|| system.handles.bodies.create(&head, BodyState::Finished));
    Ok((head, body))
}

fn set_response(system: &mut System, arguments: &Arguments) -> Returned {
    let request =
        owned_resource!(system, arguments[0], Resource::ResponseOutparam(request) => request);
    let (case, payload) = arguments[1].case()?;
    if case != 0 {
        let (code, detail) = payload.case()?;
        let detail = detail.option().ok().flatten().and_then(|text| text.text().ok());
        let detail = detail
            .map_or_else(|| format!("case {code} of `error-code`"), |text| format!("{text:.1000}"));
        return Err(Fault::new(format_args!("its handler answered with an error: {detail}")).into());
    }
    let (head, body) = take_message(system, payload)?;
    system.set_answer(request, &head, body);
    Ok(Value::Unit)
}

fn call(system: &mut System, arguments: &Arguments) -> Returned {
    let (head, body) = take_message(system, &arguments[0])?;
    let timeouts = match arguments[1].option()? {
        Some(options) => {
            owned_resource!(system, options, Resource::RequestOptions(timeouts) => timeouts)
        }
        None => CallTimeouts::default(),
    };
    let Some(url) = url(&head) else {
        system.handles.bodies.remove(body);
        return Ok(Value::error(CallError::InvalidUrl));
    };
    if system.outside.channels.calls().len() >= CALLS_MAX {
        system.handles.bodies.remove(body);
        system.log(&format!(
            "an outgoing request was refused: {CALLS_MAX} are open; read or drop their responses"
        ));
        return Ok(Value::error(Value::named("connection-limit-reached")));
    }
    let headers = head.headers.entries().to_vec();
    let call = Call { method: head.method, url, headers, body: Bytes::new(), timeouts };
    let call = system.queue_call(call, body);
    create(system, Resource::FutureResponse { call, is_taken: false }).map(Value::ok)
}

fn url(head: &Head) -> Option<String> {
    let scheme = head.scheme.as_deref().unwrap_or("https");
    let authority = head.authority.as_deref().filter(|authority| !authority.is_empty())?;
    let path = head.path_with_query.as_deref().unwrap_or_default();
    // Anything else would become part of the host's name.
    (path.is_empty() || path.starts_with(['/', '?']))
        .then(|| format!("{scheme}://{authority}{path}"))
}

fn get_response(system: &mut System, arguments: &Arguments) -> Returned {
    let (call, is_taken) = resource!(system, arguments[0], Resource::FutureResponse { call, is_taken } => (*call, is_taken));
    if *is_taken {
        return Ok(Value::some(Value::error(())));
    }
    let peer = Peer::Call(call);
    let channel = system.outside.channels.get(peer);
    let head = match channel.map(|channel| (&channel.opening, channel.end)) {
        Some((Opening::Response { status, headers }, _)) => {
            Ok(Head { status: *status, ..Head::new(headers.clone()) })
        }
        Some((_, None)) => return Ok(Value::none()),
        Some((_, Some(Err(error)))) => Err(error),
        _ => Err(CallError::ConnectionTerminated),
    };
    *is_taken = true;
    let response = match head {
        Ok(head) => {
            Value::ok(system.insert(Resource::Incoming { head: head.into(), body: Some(peer) })?)
        }
        Err(error) => {
            system.cancel_call(call);
            Value::error(error)
        }
    };
    Ok(Value::some(Value::ok(response)))
}

/// As an `error-code`.
impl From<CallError> for Value {
    fn from(error: CallError) -> Self {
        match error {
            CallError::Denied => Self::named("HTTP-request-denied"),
            CallError::AddressProhibited => Self::named("destination-IP-prohibited"),
            CallError::InvalidUrl => Self::named("HTTP-request-URI-invalid"),
            CallError::HostNotFound => Self::named("destination-not-found"),
            CallError::ConnectionRefused => Self::named("connection-refused"),
            CallError::ConnectionTimeout => Self::named("connection-timeout"),
            CallError::Tls => Self::named("TLS-protocol-error"),
            CallError::ResponseTimeout => Self::named("HTTP-response-timeout"),
            CallError::ResponseTooLarge => {
                Self::named_with("HTTP-response-body-size", Self::none())
            }
            CallError::ConnectionTerminated => Self::named("connection-terminated"),
            CallError::Loop => Self::named("loop-detected"),
        }
    }
}
