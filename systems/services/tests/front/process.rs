//! The process behind the port: a handler that streams, or a command that echoes. It serves one client at a time.

use bytes::Bytes;
use onefold_pair::process::{
    CONNECTION_WINDOW_BYTES, Input, Launch, Output, Process, ProcessKind, ProcessStatus, Source,
    StepContext,
};
use onefold_pair::{Event, Fault, Host, Image, ModuleId, Number, Program};
use serde::{Deserialize, Serialize};

pub(crate) const HANDLER: ModuleId = ModuleId([2; 32]);
pub(crate) const COMMAND: ModuleId = ModuleId([3; 32]);

/// Longer than a front waits for the last words of a program that is written for events.
const FAREWELL_MS: u64 = 1_200;

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Streamer {
    is_command: bool,
    client: Option<Number>,
    /// That of the present request.
    path: String,
    requests: u64,
    ticks: u64,
    undelivered_bytes: usize,
    wake_at_ms: Option<u64>,
}

fn head(headers: &str) -> Bytes {
    format!("HTTP/1.1 200 OK\r\n{headers}\r\n").into()
}

impl Streamer {
    pub(crate) fn new(module: ModuleId) -> Self {
        Self { is_command: module == COMMAND, ..Self::default() }
    }

    fn request(&mut self, to: Number, message: &Bytes, is_complete: bool) -> Vec<Output> {
        let end = message.windows(4).position(|bytes| bytes == b"\r\n\r\n").unwrap() + 4;
        self.path = str::from_utf8(&message[..end]).unwrap().split(' ').nth(1).unwrap().to_owned();
        self.requests += 1;
        let whole = |body: &[u8]| vec![Output::Answer(to, [&head(""), body].concat().into())];
        let begun = |headers, body| vec![Output::Head(to, head(headers)), Output::Data(to, body)];
        match self.path.as_str() {
            "/request" => whole(message),
            "/is-complete" => whole(is_complete.to_string().as_bytes()),
            "/echo" => begun("", message.slice(end..)),
            "/deaf" => Vec::new(),
            path => {
                self.wake_at_ms = Some(0);
                match path {
                    "/events" => begun("", Bytes::new()),
                    "/count" => begun("", self.requests.to_string().into()),
                    "/short" => begun("content-length: 4\r\n", "abc".into()),
                    "/long" => begun("content-length: 4\r\n", "abcde".into()),
                    _ => begun("content-length: 4\r\n", "abcd".into()),
                }
            }
        }
    }

    fn wake(&mut self, to: Number, time_ms: u64) -> Result<Vec<Output>, Fault> {
        match self.path.as_str() {
            "/events" => {
                self.ticks += 1;
                self.wake_at_ms = Some(time_ms + 2);
                Ok(vec![Output::Data(to, format!("data: {}\n\n", self.ticks).into())])
            }
            "/trap" => Err(Fault::new("it trapped")),
            "" => Ok(vec![Output::Data(to, "bye\n".into()), Output::End(to)]),
            _ => Ok(vec![Output::End(to)]),
        }
    }

    fn forget_client(&mut self) {
        *self = Self { is_command: self.is_command, requests: self.requests, ..Self::default() };
    }
}

impl Process for Streamer {
    fn kind(&self) -> ProcessKind {
        if self.is_command { ProcessKind::Command } else { ProcessKind::Handler }
    }

    fn launch(&mut self, _: &Launch, _: Option<&Image>) -> Result<(), Fault> {
        Ok(())
    }

    fn step(
        &mut self,
        input: &Input,
        context: StepContext,
        _: &mut onefold_pair::Timing,
        outputs: &mut Vec<Output>,
    ) -> Result<(), Fault> {
        match input {
            Input::Request { number, message, is_complete } => {
                self.client = Some(*number);
                *outputs = self.request(*number, message, *is_complete);
            }
            Input::Opened(number, address) => {
                self.client = Some(*number);
                outputs.push(Output::Data(*number, format!("hello {address}\n").into()));
            }
            Input::Wake => *outputs = self.wake(self.client.unwrap(), context.time_ms)?,
            Input::Data(_, bytes) if bytes == "trap" => return Err(Fault::new("it trapped")),
            Input::Data(number, bytes) if bytes == "shut" => {
                outputs.extend([Output::Data(*number, "last".into()), Output::HalfClose(*number)]);
            }
            Input::Data(number, bytes) => outputs.push(Output::Data(*number, bytes.clone())),
            Input::End(_) if self.is_command => {
                self.wake_at_ms = Some(context.time_ms + FAREWELL_MS)
            }
            Input::End(number) => outputs.push(Output::End(*number)),
            Input::Closed(number) if self.client == Some(*number) => self.forget_client(),
            Input::Delivered(number, bytes) if self.client == Some(*number) => {
                self.undelivered_bytes -= bytes;
            }
            _ => {}
        }
        for output in outputs {
            match output {
                Output::Data(_, bytes) => self.undelivered_bytes += bytes.len(),
                Output::Answer(..) | Output::End(_) => self.forget_client(),
                _ => {}
            }
        }
        Ok(())
    }

    fn recover(
        &mut self,
        _: &Input,
        reason: &str,
        _: StepContext,
        outputs: &mut Vec<Output>,
    ) -> Result<(), Fault> {
        outputs.push(Output::Fail(self.client.unwrap(), reason.to_owned()));
        self.forget_client();
        Ok(())
    }

    fn wake_at_ms(&self) -> Option<u64> {
        self.wake_at_ms
    }

    fn has_room(&self, source: Source) -> bool {
        if source == Source::NewClient {
            return self.client.is_none();
        }
        self.path != "/deaf" && self.undelivered_bytes < CONNECTION_WINDOW_BYTES
    }

    fn status(&self) -> &ProcessStatus {
        &ProcessStatus::Running
    }

    fn files(&mut self) -> Image {
        Image::default()
    }

    fn file_bytes(&self) -> u64 {
        0
    }
}

impl Program for Streamer {
    fn handle(&mut self, _: Event<'_>, _: &mut dyn Host) -> Result<(), Fault> {
        unreachable!("a process gets no events")
    }

    fn save(&mut self, _: &mut dyn Host) -> Result<Bytes, Fault> {
        unreachable!("a process does not save")
    }

    fn load(&mut self, _: &[u8], _: &mut dyn Host) -> Result<(), Fault> {
        unreachable!("a process does not load")
    }

    fn image(&mut self) -> Image {
        Image { chunks: Vec::new(), rest: postcard::to_allocvec(self).unwrap().into() }
    }

    fn restore(&mut self, image: &Image) -> Result<(), Fault> {
        *self = postcard::from_bytes(&image.rest).unwrap();
        Ok(())
    }

    fn process(&self) -> Option<&dyn Process> {
        Some(self)
    }

    fn process_mut(&mut self) -> Option<&mut dyn Process> {
        Some(self)
    }
}
