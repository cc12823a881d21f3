//! What the service runs: a bank, some registers, and whatever else a program may do.
//!
//! Its state is divided as that of a real one is: most is memory, and some stands beside it, like the
//! globals of a WebAssembly module.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering},
};

use bytes::Bytes;
use onefold_checker::linearizability::{RegisterInput, RegisterOutput};
use onefold_pair::process::ProcessKind;
use onefold_pair::{
    Chunk, Event, Fault, Finding, Host, Image, ModuleId, Modules, Number, Order, Program, Question,
};
use serde::{Deserialize, Serialize};

use super::{process::TestProcess, sabotage::Sabotage};

/// Accounts of the bank.
pub(super) const ACCOUNTS: u8 = 6;

/// What is on each in the beginning.
const BALANCE: u64 = 1_000;

/// What is on all of them, whatever happens.
pub(super) const TOTAL: u64 = ACCOUNTS as u64 * BALANCE;

/// Small chunks, so that images share some.
const CHUNK_BYTES: usize = 256;

/// A request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Request {
    /// Tells it from all others.
    pub(super) op: u64,
    pub(super) act: Act,
    /// The program does it and fails then.
    pub(super) fails: bool,
    /// Nothing but weight.
    pub(super) weight: Bytes,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Act {
    Get(u8),
    Put(u8, u64),
    Delete(u8),
    CompareAndSwap(u8, Option<u64>, u64),
    Swap(u8, u64),
    /// Takes money from an account now, and puts it on another one later.
    Transfer {
        from: u8,
        to: u8,
        amount: u64,
    },
    Sum,
    Draw,
    Look,
    Order,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(super) enum Answer {
    Value(Option<u64>),
    Done,
    Did(bool),
    Sum(u64),
    Drawn(u64),
    Found(u64),
    Ordered(u64),
    /// The request was handled before, which must never be.
    Twice,
}

impl Act {
    /// What it does to a register, and to which.
    pub(super) fn on_register(self) -> Option<(u8, RegisterInput)> {
        match self {
            Self::Get(key) => Some((key, RegisterInput::Get)),
            Self::Put(key, value) => Some((key, RegisterInput::Put(value))),
            Self::Delete(key) => Some((key, RegisterInput::Delete)),
            Self::CompareAndSwap(key, expected, new) => {
                Some((key, RegisterInput::CompareAndSwap { expected, new }))
            }
            Self::Swap(key, value) => Some((key, RegisterInput::Swap(value))),
            _ => None,
        }
    }
}

impl Answer {
    pub(super) fn of_register(self) -> Option<RegisterOutput> {
        match self {
            Self::Value(value) => Some(RegisterOutput::Value(value)),
            Self::Done => Some(RegisterOutput::Done),
            Self::Did(did) => Some(RegisterOutput::Did(did)),
            _ => None,
        }
    }

    pub(super) fn decode(bytes: &[u8]) -> Option<Self> {
        postcard::from_bytes(bytes).ok()
    }
}

/// What the program has in its memory.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Memory {
    accounts: Vec<u64>,
    registers: BTreeMap<u8, u64>,
    /// Every request that was handled.
    handled: BTreeSet<u64>,
    /// The beginning of a request on a connection.
    pieces: BTreeMap<u64, Vec<u8>>,
}

/// What it has beside that.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Globals {
    timers: u64,
    /// By timer: amount, account, and who waits for it.
    on_the_way: BTreeMap<u64, (u64, u8, Number)>,
    /// By the order's number.
    ordered: BTreeMap<u64, Number>,
}

pub(super) struct TestProgram {
    memory: Memory,
    globals: Globals,
    chunks: Vec<Option<Arc<Chunk>>>,
    /// It has done nothing yet.
    is_fresh: bool,
    /// Its memory is damaged from now on.
    flaw: Arc<AtomicBool>,
    sabotage: Option<Sabotage>,
}

impl TestProgram {
    fn request(&mut self, from: Number, bytes: &[u8], host: &mut dyn Host) -> Result<(), Fault> {
        let request: Request = postcard::from_bytes(bytes).map_err(Fault::new)?;
        host.log(&request.op.to_string());
        let answer = if self.memory.handled.insert(request.op) {
            self.act(from, request.act, host)?
        } else {
            Some(Answer::Twice)
        };
        if let Some(answer) = answer {
            send(host, from, answer)?;
        }
        if request.fails { Err(Fault::new("it was told to fail")) } else { Ok(()) }
    }

    fn act(
        &mut self,
        from: Number,
        act: Act,
        host: &mut dyn Host,
    ) -> Result<Option<Answer>, Fault> {
        let Memory { accounts, registers, .. } = &mut self.memory;
        Ok(Some(match act {
            Act::Get(key) => Answer::Value(registers.get(&key).copied()),
            Act::Put(key, value) => {
                registers.insert(key, value);
                Answer::Done
            }
            Act::Delete(key) => Answer::Did(registers.remove(&key).is_some()),
            Act::CompareAndSwap(key, expected, new) => {
                let holds = registers.get(&key).copied() == expected;
                if holds {
                    registers.insert(key, new);
                }
                Answer::Did(holds)
            }
            Act::Swap(key, value) => Answer::Value(registers.insert(key, value)),
            Act::Transfer { from: account, to, amount } => {
                let balance = &mut accounts[usize::from(account)];
                let Some(left) = balance.checked_sub(amount) else {
                    return Ok(Some(Answer::Did(false)));
                };
                *balance = left;
                self.globals.timers += 1;
                let timer = self.globals.timers;
                self.globals.on_the_way.insert(timer, (amount, to, from));
                host.set_timer(timer, Some(amount * 5))?;
                return Ok(None);
            }
            Act::Sum => {
                let moving = self.globals.on_the_way.values().map(|(amount, ..)| amount);
                Answer::Sum(accounts.iter().chain(moving).sum())
            }
            Act::Draw => {
                let mut drawn = [0; 8];
                host.random(&mut drawn);
                Answer::Drawn(u64::from_le_bytes(drawn))
            }
            Act::Look => match host.find(Question::Get { key: Bytes::from_static(b"time") }) {
                Finding::Found(found) => {
                    let time = found.first_chunk().map(|bytes| u64::from_le_bytes(*bytes));
                    Answer::Found(time.unwrap_or_default())
                }
                other => return Err(Fault::new(format_args!("{other:?}"))),
            },
            Act::Order => {
                let order = Order::Delete { key: Bytes::from_static(b"key") };
                let number = host.order(order)?;
                self.globals.ordered.insert(number, from);
                return Ok(None);
            }
        }))
    }

    /// Bytes of a connection: requests with their lengths before them, cut anywhere.
    fn bytes(&mut self, from: Number, bytes: &[u8], host: &mut dyn Host) -> Result<(), Fault> {
        let mut known = self.memory.pieces.remove(&from.0).unwrap_or_default();
        known.extend_from_slice(bytes);
        let length = known.first_chunk().map(|length| u32::from_le_bytes(*length) as usize);
        match length {
            Some(length) if known.len() == 4 + length => self.request(from, &known[4..], host),
            _ => {
                self.memory.pieces.insert(from.0, known);
                Ok(())
            }
        }
    }
}

fn send(host: &mut dyn Host, to: Number, answer: Answer) -> Result<(), Fault> {
    host.send(to, encode(&answer).into())
}

pub(super) fn encode(thing: &impl Serialize) -> Vec<u8> {
    postcard::to_allocvec(thing).expect("plain data always serializes")
}

impl Program for TestProgram {
    fn handle(&mut self, event: Event<'_>, host: &mut dyn Host) -> Result<(), Fault> {
        self.is_fresh = false;
        match event {
            Event::Start => self.memory.accounts = vec![BALANCE; ACCOUNTS.into()],
            Event::Request(from, bytes) => return self.request(from, bytes, host),
            Event::Data(from, bytes) => return self.bytes(from, bytes, host),
            Event::Closed(number) => drop(self.memory.pieces.remove(&number.0)),
            Event::Timer(timer) => {
                if let Some((amount, to, from)) = self.globals.on_the_way.remove(&timer) {
                    self.memory.accounts[usize::from(to)] += amount;
                    return send(host, from, Answer::Did(true));
                }
            }
            Event::Done(number, _) => {
                if let Some(from) = self.globals.ordered.remove(&number) {
                    return send(host, from, Answer::Ordered(number));
                }
            }
            Event::Opened(_) => {}
        }
        Ok(())
    }

    fn save(&mut self, _: &mut dyn Host) -> Result<Bytes, Fault> {
        Ok(encode(&(&self.memory, &self.globals)).into())
    }

    fn load(&mut self, state: &[u8], _: &mut dyn Host) -> Result<(), Fault> {
        (self.memory, self.globals) = postcard::from_bytes(state).map_err(Fault::new)?;
        Ok(())
    }

    fn image(&mut self) -> Image {
        if self.flaw.load(Ordering::Relaxed) {
            self.memory.registers.insert(u8::MAX, 1);
        }
        let memory = encode(&self.memory);
        let mut chunks = Vec::new();
        for (place, bytes) in memory.chunks(CHUNK_BYTES).enumerate() {
            let former = self.chunks.get(place).cloned().flatten();
            let same = former.filter(|former| former.bytes() == bytes);
            chunks.push(Some(same.unwrap_or_else(|| Arc::new(Chunk::new(bytes)))));
        }
        self.chunks.clone_from(&chunks);
        let has_globals = self.sabotage != Some(Sabotage::GlobalsForgotten);
        let rest = if has_globals { encode(&self.globals).into() } else { Bytes::new() };
        Image { chunks, rest }
    }

    fn restore(&mut self, image: &Image) -> Result<(), Fault> {
        if self.sabotage == Some(Sabotage::FaultNotUndone) && !self.is_fresh {
            return Ok(());
        }
        let chunks = image.chunks.iter().flatten();
        let memory: Vec<u8> = chunks.flat_map(|chunk| chunk.bytes()).copied().collect();
        self.memory = postcard::from_bytes(&memory).map_err(Fault::new)?;
        self.globals = postcard::from_bytes(&image.rest).unwrap_or_default();
        self.chunks.clone_from(&image.chunks);
        Ok(())
    }
}

/// Makes programs. Two modules exist, which do the same.
pub(super) struct TestModules {
    process: Option<ProcessKind>,
    sabotage: Option<Sabotage>,
    flaw: Arc<AtomicBool>,
}

impl TestModules {
    /// A shelf, and what makes its programs go wrong.
    pub(super) fn new(
        process: Option<ProcessKind>,
        sabotage: Option<Sabotage>,
    ) -> (Self, Arc<AtomicBool>) {
        let flaw = Arc::<AtomicBool>::default();
        (Self { process, sabotage, flaw: Arc::clone(&flaw) }, flaw)
    }
}

pub(super) const MODULES: [ModuleId; 2] = [ModuleId([1; 32]), ModuleId([2; 32])];

impl Modules for TestModules {
    fn make(&mut self, module: ModuleId) -> Result<Box<dyn Program + Send>, Fault> {
        if !MODULES.contains(&module) {
            return Err(Fault::new("there is no such module"));
        }
        let program = TestProgram {
            memory: Memory::default(),
            globals: Globals::default(),
            chunks: Vec::new(),
            is_fresh: true,
            flaw: Arc::clone(&self.flaw),
            sabotage: self.sabotage,
        };
        Ok(match self.process {
            Some(kind) => Box::new(TestProcess::new(kind, program)),
            None => Box::new(program),
        })
    }
}
