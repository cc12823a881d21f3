//! A `wasi:http` component.
//!
//! | request | answer |
//! | --- | --- |
//! | `/count` | the next number of a counter in memory |
//! | `/echo` | the request's body, piece by piece |
//! | `/ticks` | five lines, 100 ms apart |
//! | `/fetch/HOST:PORT/PATH` | what that server answers to a `GET` |
//! | `/notes` | a file, after the request's body has been appended to it |
//! | `/panic` | none: it counts, and then panics |

use std::error::Error;
use std::fs::File;
use std::io::{self, Read, Seek, Write};
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;
use std::time::Duration;

use wasip2::exports::http::incoming_handler::Guest;
use wasip2::http::outgoing_handler;
use wasip2::http::types::{
    Fields, IncomingRequest, IncomingResponse, OutgoingBody, OutgoingRequest, OutgoingResponse,
    OutputStream, ResponseOutparam, Scheme,
};

static COUNT: AtomicU64 = AtomicU64::new(0);

struct Handler;

wasip2::http::proxy::export!(Handler);

impl Guest for Handler {
    fn handle(request: IncomingRequest, out: ResponseOutparam) {
        let path = request.path_with_query().unwrap_or_default();
        let body = request.consume().expect("the body is taken once");
        let input = body.stream().expect("the stream is taken once");
        match path.as_str() {
            "/count" => send_line(out, 200, &count().to_string()),
            "/echo" => send_all(out, 200, input),
            "/ticks" => send(out, 200, ticks),
            "/notes" => match add_note(input) {
                Ok(notes) => send_all(out, 200, notes),
                Err(error) => send_line(out, 507, &error.to_string()),
            },
            "/panic" => panic!("asked to panic at {}", count()),
            _ => match path.strip_prefix("/fetch/").map(fetch) {
                Some(Ok(response)) => relay(out, &response),
                Some(Err(error)) => send_line(out, 502, &error.to_string()),
                None => send_line(out, 404, "not found"),
            },
        }
    }
}

fn count() -> u64 {
    COUNT.fetch_add(1, Ordering::Relaxed) + 1
}

fn ticks(output: &mut OutputStream) -> io::Result<()> {
    for tick in 1..=5 {
        thread::sleep(Duration::from_millis(100));
        output.write_all(format!("tick {tick}\n").as_bytes())?;
    }
    Ok(())
}

fn add_note(mut note: impl Read) -> io::Result<File> {
    let mut notes = File::options().read(true).append(true).create(true).open("/notes.txt")?;
    io::copy(&mut note, &mut notes)?;
    notes.rewind()?;
    Ok(notes)
}

fn fetch(target: &str) -> Result<IncomingResponse, Box<dyn Error>> {
    let (authority, path) = target.split_once('/').unwrap_or((target, ""));
    let request = OutgoingRequest::new(Fields::new());
    request.set_scheme(Some(&Scheme::Http)).expect("the scheme is valid");
    request.set_authority(Some(authority)).map_err(|()| "invalid host")?;
    request.set_path_with_query(Some(&format!("/{path}"))).map_err(|()| "invalid path")?;
    let pending = outgoing_handler::handle(request, None)?;
    pending.subscribe().block();
    Ok(pending.get().expect("the response is ready").expect("the response is taken once")?)
}

fn relay(out: ResponseOutparam, response: &IncomingResponse) {
    let body = response.consume().expect("the body is taken once");
    send_all(out, response.status(), body.stream().expect("the stream is taken once"));
}

fn send_line(out: ResponseOutparam, status: u16, line: &str) {
    send_all(out, status, format!("{line}\n").as_bytes());
}

fn send_all(out: ResponseOutparam, status: u16, mut source: impl Read) {
    send(out, status, |output| io::copy(&mut source, output).map(drop));
}

fn send(
    out: ResponseOutparam,
    status: u16,
    write: impl FnOnce(&mut OutputStream) -> io::Result<()>,
) {
    let response = OutgoingResponse::new(Fields::new());
    response.set_status_code(status).expect("the status is valid");
    let body = response.body().expect("the body is taken once");
    ResponseOutparam::set(out, Ok(response));
    let written = write(&mut body.write().expect("the stream is taken once"));
    // A body that is dropped unfinished tells the client that it is incomplete.
    let finished =
        written.and_then(|()| OutgoingBody::finish(body, None).map_err(io::Error::other));
    if let Err(error) = finished {
        eprintln!("the answer was cut off: {error}");
    }
}
