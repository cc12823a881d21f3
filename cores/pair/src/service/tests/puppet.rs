//! A process that does what its requests say, word by word, and logs each input.

use alloc::boxed::Box;
use alloc::collections::VecDeque;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use alloc::{format, vec};

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::Adder;
use crate::process::{
    Call, CallId, CallTimeouts, Input, Launch, Output, Process, ProcessKind, ProcessStatus, Source,
    StepContext,
};
use crate::{Event, Fault, Host, Image, ModuleId, Modules, Number, Program};

pub(super) const HANDLER: ModuleId = ModuleId([1; 32]);
pub(super) const COMMAND: ModuleId = ModuleId([2; 32]);
pub(super) const ADDER: ModuleId = ModuleId([3; 32]);

pub(super) struct Puppets;

impl Modules for Puppets {
    fn make(&mut self, module: ModuleId) -> Result<Box<dyn Program + Send>, Fault> {
        if module == ADDER {
            return Ok(Box::new(Adder::default()));
        }
        Ok(Box::new(Puppet { is_command: module == COMMAND, ..Puppet::default() }))
    }
}

#[derive(Default, Serialize, Deserialize)]
struct Puppet {
    is_command: bool,
    /// Nothing while it starts.
    status: Option<ProcessStatus>,
    /// What is left to do after a `wait`, at the next wake.
    script: VecDeque<String>,
    client: Option<Number>,
    is_deaf: bool,
    is_spinning: bool,
    calls: u64,
    in_memory: u8,
    in_files: u8,
}

impl Puppet {
    fn act(&mut self, word: &str, outputs: &mut Vec<Output>) -> Result<(), Fault> {
        let client = self.client.unwrap_or_default();
        let counts = Bytes::from(format!("{} {}", self.in_memory, self.in_files));
        match word {
            "count" => {
                self.in_memory += 1;
                self.in_files += 1;
            }
            "answer" => outputs.push(Output::Answer(client, counts)),
            "head" => outputs.push(Output::Head(client, "head ".into())),
            "data" => outputs.push(Output::Data(client, counts)),
            "megabyte" => outputs.push(Output::Data(client, vec![0; 1 << 20].into())),
            "end" => outputs.push(Output::End(client)),
            "refuse" => outputs.push(Output::Fail(client, "refused".into())),
            "break" => outputs.push(Output::BreakOff(client, "broken".into())),
            "interrupted" => return Err(Fault::new(crate::INTERRUPTED)),
            "trap" => return Err(Fault::new("trapped")),
            "exit" => self.status = Some(ProcessStatus::Failed("exited".into())),
            "deaf" | "listen" => self.is_deaf = word == "deaf",
            "spin" => self.is_spinning = true,
            "cancel" => outputs.push(Output::Cancel(CallId(self.calls))),
            "GET" | "POST" => {
                self.calls += 1;
                let call = Call {
                    method: word.into(),
                    url: "http://mock/".into(),
                    headers: Vec::new(),
                    body: Bytes::new(),
                    timeouts: CallTimeouts::default(),
                };
                outputs.push(Output::Call(CallId(self.calls), call));
            }
            _ => panic!("{word} is not a word of the script"),
        }
        self.client.take_if(|_| matches!(word, "answer" | "end" | "refuse" | "break"));
        Ok(())
    }
}

impl Process for Puppet {
    fn kind(&self) -> ProcessKind {
        if self.is_command { ProcessKind::Command } else { ProcessKind::Handler }
    }

    fn launch(&mut self, launch: &Launch, files: Option<&Image>) -> Result<(), Fault> {
        self.script = launch.arguments.clone().into();
        self.in_files = files.map_or(0, |files| files.rest[0]);
        Ok(())
    }

    fn step(
        &mut self,
        input: &Input,
        _: StepContext,
        _: &mut crate::Timing,
        outputs: &mut Vec<Output>,
    ) -> Result<(), Fault> {
        outputs.push(Output::Log(match input {
            Input::Wake => "wake".into(),
            Input::Request { .. } => "request".into(),
            Input::Opened(_, address) => format!("opened {address}"),
            Input::Data(_, bytes) => format!("data {}", bytes.len()),
            Input::End(_) => "end".into(),
            Input::Closed(_) => "closed".into(),
            Input::Delivered(_, bytes) => format!("delivered {bytes}"),
            Input::Call(id, progress) => format!("call {} {progress:?}", id.0),
        }));
        match input {
            Input::Request { number, message, .. } => {
                assert!(self.client.replace(*number).is_none(), "it had no room");
                self.script =
                    str::from_utf8(message).unwrap().split(' ').map(String::from).collect();
            }
            Input::Closed(number) if self.client == Some(*number) => {
                self.client = None;
                self.script.clear();
            }
            Input::Wake => {}
            _ => return Ok(()),
        }
        while let Some(word) = self.script.pop_front().filter(|word| word != "wait") {
            self.act(&word, outputs)?;
        }
        if self.script.is_empty() {
            self.status.get_or_insert(ProcessStatus::Running);
        }
        Ok(())
    }

    fn recover(
        &mut self,
        input: &Input,
        reason: &str,
        _: StepContext,
        outputs: &mut Vec<Output>,
    ) -> Result<(), Fault> {
        if let Input::Request { number, .. } = input {
            self.client = Some(*number);
        }
        self.script.clear();
        outputs.extend(self.client.take().map(|client| Output::Fail(client, reason.to_string())));
        Ok(())
    }

    fn wake_at_ms(&self) -> Option<u64> {
        (self.is_spinning || self.status.is_none()).then_some(0)
    }

    fn has_room(&self, source: Source) -> bool {
        if source == Source::NewClient { self.client.is_none() } else { !self.is_deaf }
    }

    fn status(&self) -> &ProcessStatus {
        self.status.as_ref().unwrap_or(&ProcessStatus::Starting)
    }

    fn files(&mut self) -> Image {
        Image { chunks: Vec::new(), rest: vec![self.in_files].into() }
    }

    fn file_bytes(&self) -> u64 {
        1
    }
}

impl Program for Puppet {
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
