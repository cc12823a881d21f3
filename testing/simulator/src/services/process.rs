//! The same program as a process: requests and answers stream, timers are wakes, and orders are outgoing calls.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use onefold_pair::process::{
    Call, CallId, CallProgress, CallTimeouts, Input, Launch, Output, Process, ProcessKind,
    ProcessStatus, Source, StepContext,
};
use onefold_pair::{Event, Fault, Finding, Host, Image, Number, Order, Program, Question};
use serde::{Deserialize, Serialize};

use super::program::{TestProgram, encode};

/// With so many timers it takes no input from clients, so that a backlog forms.
const TIMERS_MAX: usize = 2;

/// Timers are so many times shorter, since a handler serves nobody else meanwhile.
const HASTE: u64 = 5;

/// What a process has beside its program.
#[derive(Default, Serialize, Deserialize)]
struct Tables {
    has_started: bool,
    /// The beginnings of streamed requests.
    uploads: BTreeMap<Number, Vec<u8>>,
    /// The ends of streamed answers, which follow at the next wake.
    downloads: BTreeMap<Number, Bytes>,
    /// When each is due, and its number.
    timers: BTreeSet<(u64, u64)>,
    calls: u64,
    /// The calls that have the head of a response.
    answered: BTreeSet<CallId>,
}

pub(super) struct TestProcess {
    kind: ProcessKind,
    program: TestProgram,
    tables: Tables,
}

/// The program's host during one step.
struct Step<'a> {
    kind: ProcessKind,
    tables: &'a mut Tables,
    context: StepContext,
    outputs: &'a mut Vec<Output>,
}

impl TestProcess {
    pub(super) fn new(kind: ProcessKind, program: TestProgram) -> Self {
        Self { kind, program, tables: Tables::default() }
    }
}

impl Step<'_> {
    fn wake(&mut self, program: &mut TestProgram) -> Result<(), Fault> {
        if !std::mem::replace(&mut self.tables.has_started, true) {
            program.handle(Event::Start, self)?;
        }
        for (to, rest) in std::mem::take(&mut self.tables.downloads) {
            self.outputs.extend([Output::Data(to, rest), Output::End(to)]);
        }
        while let Some(&(due_ms, timer)) = self.tables.timers.first()
            && due_ms <= self.context.time_ms
        {
            self.tables.timers.pop_first();
            program.handle(Event::Timer(timer), self)?;
        }
        Ok(())
    }
}

impl Process for TestProcess {
    fn kind(&self) -> ProcessKind {
        self.kind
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
        let program = &mut self.program;
        let step = &mut Step { kind: self.kind, tables: &mut self.tables, context, outputs };
        match input {
            Input::Wake => step.wake(program)?,
            Input::Request { number, message, is_complete: true } => {
                program.handle(Event::Request(*number, message), step)?;
            }
            Input::Data(number, bytes) if self.kind == ProcessKind::Command => {
                program.handle(Event::Data(*number, bytes), step)?;
            }
            Input::Request { number, message: bytes, .. } | Input::Data(number, bytes) => {
                step.tables.uploads.entry(*number).or_default().extend_from_slice(bytes);
            }
            Input::End(number) => {
                let request = step.tables.uploads.remove(number).unwrap_or_default();
                program.handle(Event::Request(*number, &request), step)?;
            }
            Input::Closed(number) => {
                step.tables.uploads.remove(number);
                program.handle(Event::Closed(*number), step)?;
            }
            Input::Call(id, CallProgress::Head { .. }) => {
                assert!(step.tables.answered.insert(*id), "a call has one response");
            }
            Input::Call(id, CallProgress::End | CallProgress::Failed(_)) => {
                step.tables.answered.remove(id);
                program.handle(Event::Done(id.0, None), step)?;
            }
            Input::Opened(..) | Input::Delivered(..) | Input::Call(_, CallProgress::Piece(_)) => {}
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
        if let Input::Request { number, .. } | Input::Data(number, _) | Input::End(number) = input {
            self.tables.uploads.remove(number);
            outputs.push(Output::Fail(*number, reason.to_owned()));
        }
        Ok(())
    }

    fn wake_at_ms(&self) -> Option<u64> {
        if !self.tables.has_started || !self.tables.downloads.is_empty() {
            return Some(0);
        }
        self.tables.timers.first().map(|(due_ms, _)| *due_ms)
    }

    fn has_room(&self, _: Source) -> bool {
        self.tables.has_started && self.tables.timers.len() < TIMERS_MAX
    }

    fn status(&self) -> &ProcessStatus {
        if self.tables.has_started { &ProcessStatus::Running } else { &ProcessStatus::Starting }
    }

    fn files(&mut self) -> Image {
        Image::default()
    }

    fn file_bytes(&self) -> u64 {
        0
    }
}

impl Host for Step<'_> {
    fn time_ms(&self) -> u64 {
        self.context.time_ms
    }

    fn random(&mut self, buffer: &mut [u8]) {
        buffer.copy_from_slice(&self.context.seed[..buffer.len()]);
    }

    fn send(&mut self, to: Number, mut bytes: Bytes) -> Result<(), Fault> {
        if self.kind == ProcessKind::Command {
            self.outputs.push(Output::Data(to, bytes));
        } else if to.0.is_multiple_of(2) {
            self.outputs.push(Output::Answer(to, bytes));
        } else {
            self.outputs.push(Output::Head(to, bytes.split_to(1)));
            self.tables.downloads.insert(to, bytes);
        }
        Ok(())
    }

    fn close(&mut self, connection: Number) {
        self.outputs.push(Output::End(connection));
    }

    fn set_timer(&mut self, timer: u64, after_ms: Option<u64>) -> Result<(), Fault> {
        self.tables
            .timers
            .extend(after_ms.map(|after_ms| (self.context.time_ms + after_ms / HASTE, timer)));
        Ok(())
    }

    fn find(&mut self, _: Question) -> Finding {
        unreachable!("nobody asks a process to read the cluster")
    }

    fn order(&mut self, _: Order) -> Result<u64, Fault> {
        self.tables.calls += 1;
        let number = self.tables.calls;
        let call = Call {
            method: if number.is_multiple_of(2) { "PUT" } else { "POST" }.to_owned(),
            url: format!("http://callee/{number}"),
            headers: Vec::new(),
            body: Bytes::new(),
            timeouts: CallTimeouts::default(),
        };
        self.outputs.push(Output::Call(CallId(number), call));
        Ok(number)
    }

    fn log(&mut self, line: &str) {
        self.outputs.push(Output::Log(line.to_owned()));
    }
}

impl Program for TestProcess {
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
        let Image { chunks, rest } = self.program.image();
        Image { chunks, rest: encode(&(&self.tables, rest)).into() }
    }

    fn restore(&mut self, image: &Image) -> Result<(), Fault> {
        let (tables, rest) = postcard::from_bytes(&image.rest).map_err(Fault::new)?;
        self.tables = tables;
        self.program.restore(&Image { chunks: image.chunks.clone(), rest })
    }

    fn process(&self) -> Option<&dyn Process> {
        Some(self)
    }

    fn process_mut(&mut self) -> Option<&mut dyn Process> {
        Some(self)
    }
}
