//! A handler that takes the parts of its request's path as commands, and carries them out in order.

#![cfg(target_env = "p2")]

use std::hint::black_box;
use std::io::{self, Write};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use std::{fs, mem, thread};

use wasip2::exports::http::incoming_handler::Guest;
use wasip2::http::outgoing_handler;
use wasip2::http::types::{
    Fields, IncomingRequest, Method, OutgoingBody, OutgoingRequest, OutgoingResponse, OutputStream,
    ResponseOutparam,
};

static COUNT: AtomicU64 = AtomicU64::new(0);

struct Handler;

wasip2::http::proxy::export!(Handler);

impl Guest for Handler {
    fn handle(request: IncomingRequest, out: ResponseOutparam) {
        let path = request.path_with_query().unwrap();
        if path == "/silent" {
            return;
        }
        let response = OutgoingResponse::new(Fields::new());
        let body = response.body().unwrap();
        ResponseOutparam::set(out, Ok(response));
        let (during, after) = path.split_once("/finish").unwrap_or((&path, ""));
        run(during, &request, &mut body.write().unwrap()).unwrap();
        OutgoingBody::finish(body, None).unwrap();
        run(after, &request, &mut wasip2::cli::stdout::get_stdout()).unwrap();
    }
}

fn run(commands: &str, request: &IncomingRequest, output: &mut OutputStream) -> io::Result<()> {
    for command in commands.split('/').skip(1) {
        match command {
            "count" => write!(output, "{}", COUNT.fetch_add(1, Ordering::Relaxed) + 1)?,
            "stack" => write!(output, "{:p}", std::hint::black_box(&command))?,
            "file" => {
                fs::File::options()
                    .append(true)
                    .create(true)
                    .open("/tmp/marks")?
                    .write_all(b"x")?;
                output.write_all(&fs::read("/tmp/marks")?)?;
            }
            "head" => {
                let authority = request.authority().unwrap();
                write!(
                    output,
                    "{:?} {authority} {:?}",
                    request.method(),
                    request.headers().entries()
                )?;
            }
            "split" => write!(output, "{:?}", Fields::new().append("a", b"1\r\nb: 2"))?,
            "echo" => drop(io::copy(&mut request.consume().unwrap().stream().unwrap(), output)?),
            "space" => output.write_all(b" ")?,
            "store" => {
                let body = request.consume().unwrap();
                io::copy(&mut body.stream().unwrap(), &mut io::sink())?;
            }
            "events" => loop {
                output.write_all(b".")?;
                thread::sleep(Duration::from_secs(1));
            },
            "large" => output.write_all(&vec![b'.'; 20 << 20])?,
            "call" => call(output)?,
            "sleep" => thread::sleep(Duration::from_secs(1)),
            "pause" => thread::sleep(Duration::from_secs(200)),
            "hang" => thread::sleep(Duration::from_secs(100_000)),
            "forget" => {
                (0..4000).map(|_| output.subscribe()).fold((), |(), handle| mem::forget(handle))
            }
            "leak" => loop {
                mem::forget(Fields::new());
            },
            "hoard" => loop {
                mem::forget(Fields::from_list(&[("a".to_owned(), vec![b'a'; 100_000])]));
            },
            "loop" => while black_box(true) {},
            "recurse" => write!(output, "{}", recurse(0))?,
            "exit" => std::process::exit(0),
            _ => panic!("no command {command}"),
        }
    }
    Ok(())
}

fn recurse(depth: u64) -> u64 {
    if COUNT.load(Ordering::Relaxed) == u64::MAX {
        0
    } else {
        recurse(depth + 1) / recurse(depth + 2).max(1)
    }
}

fn call(output: &mut OutputStream) -> io::Result<()> {
    let request = OutgoingRequest::new(
        Fields::from_list(&[("Accept".to_owned(), b"text/plain".to_vec())]).unwrap(),
    );
    request.set_method(&Method::Post).unwrap();
    request.set_authority(Some("other.test")).unwrap();
    request.set_path_with_query(Some("/path?query")).unwrap();
    let body = request.body().unwrap();
    let pending = outgoing_handler::handle(request, None).unwrap();
    body.write().unwrap().write_all(b"question")?;
    OutgoingBody::finish(body, None).unwrap();
    pending.subscribe().block();
    match pending.get().unwrap().unwrap() {
        Ok(response) => {
            io::copy(&mut response.consume().unwrap().stream().unwrap(), output).map(drop)
        }
        Err(error) => write!(output, "{error:?}"),
    }
}
