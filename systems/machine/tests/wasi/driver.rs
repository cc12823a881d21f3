//! Runs a program twice: in an instance that stays, and in one that is replaced after every input.
//! Each input must give the same outputs in both.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::Command;

use bytes::Bytes;
use onefold_machine::{Engine, Limits, Module};
use onefold_pair::process::{Call, CallId, Input, Launch, Output, Process, StepContext};
use onefold_pair::{Budget, Image, Number, Program, Timing};

/// Faults come soon.
pub(crate) const LIMITS: Limits = Limits { memory_bytes: 64 << 20, fuel_per_event: 400_000_000 };

/// Builds a target of the package `programs` beside this file, and compiles the module that it makes.
pub(crate) fn build(selection: &str, target: &str, file: &str) -> Option<Module> {
    if !onefold_untested::rust_target(target) {
        return None;
    }
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join("wasi-programs");
    let built = Command::new("cargo")
        .args(["build", "--release", "--locked", selection, "--target", target, "--target-dir"])
        .arg(&folder)
        .current_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/wasi/programs"))
        .output()
        .unwrap();
    assert!(built.status.success(), "{}", String::from_utf8_lossy(&built.stderr));
    let bytes = std::fs::read(folder.join(target).join("release").join(file)).unwrap();
    Some(Engine::new(LIMITS).compile(&bytes).unwrap())
}

pub(crate) const fn seconds(seconds: u64) -> Budget {
    Budget::Time { limit_ms: seconds * 1000, interrupt: None }
}

fn plain_launch() -> Launch {
    Launch { arguments: vec!["program".to_owned()], ..Launch::default() }
}

/// What a client has got.
#[derive(Debug, Default)]
pub(crate) struct Client {
    /// Status line and headers.
    pub(crate) head: String,
    pub(crate) bytes: Vec<u8>,
    pub(crate) is_half_closed: bool,
    pub(crate) end: Option<Result<(), String>>,
}

pub(crate) struct Driver {
    module: Module,
    staying: Box<dyn Program + Send>,
    /// The state of the one that moves.
    image: Image,
    /// What ends a step of the primary.
    pub(crate) budget: Budget,
    pub(crate) time_ms: u64,
    pub(crate) steps: u64,
    pub(crate) clients: BTreeMap<Number, Client>,
    /// Those that have left, and were not cancelled.
    pub(crate) calls: Vec<(CallId, Call)>,
    pub(crate) log: Vec<String>,
}

impl Driver {
    pub(crate) fn start(module: &Module) -> Self {
        Self::launch(module, &plain_launch(), None)
    }

    /// Starts a program with the rules of version 1.
    pub(crate) fn start_former(module: &Module) -> Self {
        let mut program = module.program().unwrap();
        program.process_mut().unwrap().launch(&plain_launch(), None).unwrap();
        Self::run(module, program)
    }

    pub(crate) fn launch(module: &Module, launch: &Launch, files: Option<&Image>) -> Self {
        let mut program = module.program().unwrap();
        let process = program.process_mut().unwrap();
        process.launch(launch, files).unwrap();
        process.set_up(None, 0).unwrap();
        Self::run(module, program)
    }

    fn run(module: &Module, mut staying: Box<dyn Program + Send>) -> Self {
        let mut driver = Self {
            module: module.clone(),
            image: staying.image(),
            staying,
            budget: Budget::Fuel,
            time_ms: 1_800_000_000_000,
            steps: 0,
            clients: BTreeMap::new(),
            calls: Vec::new(),
            log: Vec::new(),
        };
        driver.pass(0);
        driver
    }

    pub(crate) fn process(&mut self) -> &mut dyn Process {
        self.staying.process_mut().unwrap()
    }

    /// Checks that both have the same state.
    pub(crate) fn compare(&mut self) -> &Image {
        assert!(self.staying.image() == self.image, "the states differ");
        &self.image
    }

    /// The one that moves is the primary: if it faults, the other only recovers.
    fn step(&mut self, input: &Input) {
        self.steps += 1;
        let context = StepContext { time_ms: self.time_ms, seed: [self.steps as u8; 32] };
        let mut moving = self.module.program().unwrap();
        moving.restore(&self.image).unwrap();
        let mut outputs = Vec::new();
        let mut repeated = Vec::new();
        let mut timing = Timing { budget: self.budget.clone(), readings: Vec::new() };
        let stepped = moving.process_mut().unwrap().step(input, context, &mut timing, &mut outputs);
        if let Err(fault) = stepped {
            for output in outputs.drain(..).filter(|output| matches!(output, Output::Log(_))) {
                self.take(output);
            }
            self.log.push(fault.0.clone());
            moving.restore(&self.image).unwrap();
            moving.process_mut().unwrap().recover(input, &fault.0, context, &mut outputs).unwrap();
            self.process().recover(input, &fault.0, context, &mut repeated).unwrap();
        } else {
            let mut timing = Timing::repeating(timing.readings);
            self.process().step(input, context, &mut timing, &mut repeated).unwrap();
        }
        assert!(outputs == repeated, "the outputs differ");
        self.image = moving.image();
        for output in outputs {
            self.take(output);
        }
    }

    fn take(&mut self, output: Output) {
        match output {
            Output::Answer(number, mut message) => {
                let body = message.windows(4).position(|bytes| bytes == b"\r\n\r\n").unwrap() + 4;
                self.take(Output::Head(number, message.split_to(body)));
                self.take(Output::Data(number, message));
                self.take(Output::End(number));
            }
            Output::Head(number, head) => {
                self.open(number).head = String::from_utf8(head.into()).unwrap()
            }
            Output::Data(number, bytes) => self.open(number).bytes.extend_from_slice(&bytes),
            Output::End(number) => self.open(number).end = Some(Ok(())),
            Output::HalfClose(number) => self.open(number).is_half_closed = true,
            Output::Fail(number, reason) | Output::BreakOff(number, reason) => {
                self.open(number).end = Some(Err(reason))
            }
            Output::Call(id, call) => self.calls.push((id, call)),
            Output::Cancel(cancelled) => self.calls.retain(|(id, _)| *id != cancelled),
            Output::Log(line) => self.log.push(line),
        }
    }

    fn open(&mut self, number: Number) -> &mut Client {
        let client = self.clients.get_mut(&number).unwrap();
        assert_eq!(client.end, None, "nothing follows the end");
        client
    }

    /// Gives an input, and lets the program run until it waits.
    pub(crate) fn give(&mut self, input: &Input) {
        self.step(input);
        self.pass(0);
    }

    /// Lets time pass.
    pub(crate) fn pass(&mut self, ms: u64) {
        let end_ms = self.time_ms + ms;
        while let Some(due_ms) = self.process().wake_at_ms().filter(|due_ms| *due_ms <= end_ms) {
            self.time_ms = self.time_ms.max(due_ms);
            self.step(&Input::Wake);
        }
        self.time_ms = end_ms;
    }

    fn new_client(&mut self) -> Number {
        let number = Number(self.clients.len() as u64 + 1);
        self.clients.insert(number, Client::default());
        number
    }

    /// Sends a request such as `GET /path`, with its body or the beginning of that.
    pub(crate) fn request(&mut self, line: &str, body: &str, is_complete: bool) -> Number {
        let number = self.new_client();
        let message =
            format!("{line} HTTP/1.1\r\nhost: service.test\r\naccept: */*\r\n\r\n{body}").into();
        self.give(&Input::Request { number, message, is_complete });
        number
    }

    /// The body of the answer to a `GET`, or why it failed.
    pub(crate) fn get(&mut self, path: &str) -> Result<String, String> {
        let request = self.request(&format!("GET {path}"), "", true);
        self.end(request).expect("it is answered").map(|()| self.read(request))
    }

    pub(crate) fn connect(&mut self) -> Number {
        let number = self.new_client();
        self.give(&Input::Opened(number, ([192, 0, 2, 7], 40_000).into()));
        number
    }

    /// Sends text, and returns what has come back since the last read.
    pub(crate) fn say(&mut self, client: Number, text: &str) -> String {
        self.give(&Input::Data(client, Bytes::copy_from_slice(text.as_bytes())));
        self.read(client)
    }

    pub(crate) fn read(&mut self, client: Number) -> String {
        String::from_utf8(std::mem::take(&mut self.clients.get_mut(&client).unwrap().bytes))
            .unwrap()
    }

    pub(crate) fn end(&self, client: Number) -> Option<Result<(), String>> {
        self.clients[&client].end.clone()
    }
}

impl Drop for Driver {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("the program's log: {:#?}", &self.log[self.log.len().saturating_sub(30)..]);
        } else {
            self.compare();
        }
    }
}
