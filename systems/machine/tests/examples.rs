//! The examples of `onefold-service`, built as anybody would build them, on a primary and a backup: both come
//! to the same state, and either can go on alone.

#![allow(clippy::unwrap_used)]

mod jobs;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Arc, Mutex, OnceLock};
use std::{env, fs};

use bytes::Bytes;
use onefold_machine::{Engine, Limits, Module};
use onefold_pair::{
    Cause, ChannelId, ChannelKind, Delivery, Environment, Fault, Finding, Inbound, ModuleId,
    Modules, Position, Program, Question, Reply, Service, Step,
};
use sha2::{Digest as _, Sha256};

const TARGET: &str = "wasm32-unknown-unknown";

const START_MS: u64 = 1_000_000;

fn sources() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../crates/service/examples")
}

/// Runs a tool that must succeed.
fn run(command: &mut Command) {
    let output = command.output().unwrap();
    assert!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr));
}

/// Builds the examples of a crate, and says where they are.
fn build(package: &str) -> PathBuf {
    let target = Path::new(env!("CARGO_TARGET_TMPDIR")).parent().expect("it is TARGET/tmp");
    run(Command::new(env::var_os("CARGO").unwrap_or_else(|| "cargo".into()))
        .args(["build", "--release", "--locked", "-p", package, "--examples"])
        .args(["--target", TARGET, "--target-dir"])
        .arg(target)
        .current_dir(sources()));
    target.join(TARGET).join("release/examples")
}

/// The module of an example in Rust.
fn example(name: &str) -> Option<Vec<u8>> {
    static FOLDER: OnceLock<PathBuf> = OnceLock::new();
    onefold_untested::rust_target(TARGET).then(|| {
        fs::read(FOLDER.get_or_init(|| build("onefold-service")).join(format!("{name}.wasm")))
            .unwrap()
    })
}

/// Modules by their hash.
#[derive(Clone, Default)]
struct ModuleStore(Arc<Mutex<BTreeMap<ModuleId, Module>>>);

impl ModuleStore {
    fn add(&self, bytes: &[u8]) -> ModuleId {
        static ENGINE: OnceLock<Engine> = OnceLock::new();
        let engine = ENGINE.get_or_init(|| Engine::new(Limits::default()));
        // Compiling Go's library takes long, and once is enough.
        let name = format!("{}.code", ModuleId(Sha256::digest(bytes).into()));
        let path = Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
        let kept = fs::read(&path).ok().and_then(|code| engine.load(bytes, &code));
        let module = kept.unwrap_or_else(|| {
            let module = engine.compile(bytes).unwrap();
            fs::write(path, module.code().unwrap()).unwrap();
            module
        });
        let id = module.id();
        self.0.lock().unwrap().insert(id, module);
        id
    }
}

impl Modules for ModuleStore {
    fn make(&mut self, module: ModuleId) -> Result<Box<dyn Program + Send>, Fault> {
        self.0.lock().unwrap()[&module].program()
    }
}

/// A cluster without keys and files.
#[derive(Default)]
struct Cluster {
    lines: Vec<String>,
}

impl Environment for Cluster {
    fn find(&mut self, _: &Question) -> Finding {
        Finding::Absent
    }

    fn log(&mut self, line: &str) {
        self.lines.push(line.to_owned());
    }
}

/// A service on two machines, and its clients.
struct Pair {
    modules: ModuleStore,
    primary: Service<ModuleStore>,
    backup: Service<ModuleStore>,
    entries: Vec<Bytes>,
    cluster: Cluster,
    now_ms: u64,
    /// What clients have sent and got, by channel.
    clients: Vec<(ChannelKind, u64, Vec<Reply>)>,
}

impl Pair {
    fn start(module: &[u8]) -> Self {
        let modules = ModuleStore::default();
        let id = modules.add(module);
        let begin = || Service::new(modules.clone(), id, [7; 32]).unwrap();
        let (primary, backup) = (begin(), begin());
        let mut pair = Self {
            modules,
            primary,
            backup,
            entries: Vec::new(),
            cluster: Cluster::default(),
            now_ms: START_MS,
            clients: Vec::new(),
        };
        assert_eq!(pair.step(Cause::Start).fault, None);
        pair
    }

    /// Something happens: on the primary, then on the backup.
    fn step(&mut self, cause: Cause) -> Step {
        let Self { primary, backup, entries, cluster, now_ms, .. } = self;
        let since = |position: Position| entries[position.0 as usize..].to_vec();
        let step = primary.run(cause, *now_ms, cluster, since).unwrap();
        assert_eq!(backup.repeat(&step.entry).unwrap(), step.replies);
        entries.push(step.entry.clone());
        for (channel, _, reply) in &step.replies {
            self.clients[channel.number as usize].2.push(reply.clone());
        }
        step
    }

    fn connect(&mut self, kind: ChannelKind) -> ChannelId {
        self.clients.push((kind, 0, Vec::new()));
        ChannelId { front: 0, number: self.clients.len() as u64 - 1 }
    }

    fn send(&mut self, channel: ChannelId, bytes: impl AsRef<[u8]>) {
        let (kind, sequence, _) = &mut self.clients[channel.number as usize];
        *sequence += 1;
        let inbound = Inbound {
            channel,
            kind: *kind,
            sequence: *sequence,
            received: 0,
            key: None,
            bytes: Bytes::copy_from_slice(bytes.as_ref()),
        };
        let Delivery::New(causes) = self.primary.deliver(inbound) else {
            panic!("the message is not taken");
        };
        for cause in causes {
            assert_eq!(self.step(cause).fault, None);
        }
    }

    /// What a connection got since this was asked last.
    fn received(&mut self, channel: ChannelId) -> String {
        let replies = std::mem::take(&mut self.clients[channel.number as usize].2);
        let bytes = replies.into_iter().map(|reply| match reply {
            Reply::Bytes(bytes) => bytes,
            other => panic!("{other:?}"),
        });
        String::from_utf8(bytes.collect::<Vec<_>>().concat()).unwrap()
    }

    /// Sends a request like `GET /path`.
    fn ask(&mut self, line: &str, body: &str) -> ChannelId {
        let channel = self.connect(ChannelKind::Requests);
        let kind = if body.starts_with('{') { "json" } else { "x-www-form-urlencoded" };
        let headers = format!("host: localhost\r\ncontent-type: application/{kind}");
        self.send(channel, format!("{line} HTTP/1.1\r\n{headers}\r\n\r\n{body}"));
        channel
    }

    /// Status and body of the answer to a request, if there is one.
    fn answer(&mut self, channel: ChannelId) -> Option<(u16, String)> {
        let message = self.received(channel);
        let (head, body) = message.split_once("\r\n\r\n")?;
        let status = head.strip_prefix("HTTP/1.1 ").unwrap()[..3].parse().unwrap();
        Some((status, body.to_owned()))
    }

    #[track_caller]
    fn expect(&mut self, line: &str, body: &str, status: u16, answer: &str) {
        let channel = self.ask(line, body);
        assert_eq!(self.answer(channel), Some((status, answer.to_owned())), "{line} {body}");
    }

    /// Lets time pass, and timers come.
    fn advance(&mut self, ms: u64) {
        self.now_ms += ms;
        while let Some((0, timer)) = self.primary.next_timer(self.now_ms) {
            assert_eq!(self.step(Cause::Timer { timer }).fault, None);
        }
    }

    /// Puts a new program of the same module in the place of this one, or says why it could not be.
    fn upgrade(&mut self) -> Option<String> {
        let module = self.primary.base().state.module();
        self.step(Cause::Upgrade { module }).fault
    }

    /// The backup goes on. Both were in the same state, and a new one is made from what it is.
    fn lose_the_primary(&mut self) {
        self.step(Cause::Checkpoint);
        self.step(Cause::Compare { digest: self.primary.base().digest });
        let taken = self.backup.base().clone();
        let new = Service::install(self.modules.clone(), taken).unwrap();
        self.primary = std::mem::replace(&mut self.backup, new);
        let missed = self.backup.mark().position.0 as usize;
        for entry in &self.entries[missed..] {
            self.backup.repeat(entry).unwrap();
        }
    }
}

#[test]
fn a_counter() {
    let Some(module) = example("counter") else { return };
    let mut pair = Pair::start(&module);
    for count in 1..100 {
        pair.expect("GET /", "", 200, &format!("{count}\n"));
    }
    pair.lose_the_primary();
    pair.expect("GET /", "", 200, "100\n");

    // What a program says when it panics is in the log, and is the reason.
    let reason = "this service cannot be upgraded: it has no method `save`";
    let fault = pair.upgrade().expect("a program that cannot save its state stays");
    assert!(fault.contains(reason), "{fault}");
    assert!(pair.cluster.lines.concat().contains(reason), "{:?}", pair.cluster.lines);
    pair.expect("GET /", "", 200, "101\n");
    pair.lose_the_primary();
    pair.expect("GET /", "", 200, "102\n");
}

#[test]
fn a_bank() {
    let Some(module) = example("bank") else { return };
    let mut pair = Pair::start(&module);
    pair.expect("PUT /accounts/ann?balance=100", "", 201, "100\n");
    pair.expect("PUT /accounts/bob", "balance=0", 201, "0\n");
    pair.expect("POST /transfers", "from=ann&to=bob&amount=30", 200, "70\n");
    pair.lose_the_primary();
    pair.expect(
        "POST /transfers",
        r#"{"from": "ann", "to": "bob", "amount": 71}"#,
        409,
        "ann has only 70\n",
    );
    pair.expect("POST /transfers", r#"{"from": "ann", "to": "bob", "amount": 70}"#, 200, "0\n");
    assert_eq!(pair.upgrade(), None);
    pair.expect("GET /accounts/bob", "", 200, "100\n");
    pair.expect("GET /sum", "", 200, "100\n");
    pair.lose_the_primary();
}

#[test]
fn a_lock_server() {
    let Some(module) = example("locks") else { return };
    let mut pair = Pair::start(&module);
    let waiting = [(); 3].map(|()| pair.ask("POST /locks/printer?lease_ms=1000", ""));
    assert_eq!(pair.answer(waiting[0]), Some((200, "1\n".to_owned())));
    assert_eq!(pair.answer(waiting[1]), None);
    pair.lose_the_primary();
    pair.expect("DELETE /locks/printer/1", "", 200, "given back\n");
    assert_eq!(pair.answer(waiting[1]), Some((200, "2\n".to_owned())));
    pair.advance(999);
    pair.lose_the_primary();
    assert_eq!(pair.answer(waiting[2]), None);
    pair.advance(1);
    assert_eq!(pair.answer(waiting[2]), Some((200, "3\n".to_owned())));
}

#[test]
fn a_chat_room() {
    let Some(module) = example("chat") else { return };
    let mut pair = Pair::start(&module);
    let [ann, bob] = [(); 2].map(|()| pair.connect(ChannelKind::Stream));
    pair.send(ann, "ann\n");
    pair.send(bob, "bob\nhel");
    pair.lose_the_primary();
    pair.send(bob, "lo\n");
    assert_eq!(pair.received(ann), "Who are you?\nHere are: \nbob is here\nbob: hello\n");
    let channel = pair.primary.channel(bob).unwrap();
    pair.step(Cause::Close { channel });
    assert_eq!(pair.received(ann), "bob is gone\n");
    pair.lose_the_primary();
}

#[test]
fn a_part_of_redis() {
    let Some(module) = example("redis") else { return };
    let mut pair = Pair::start(&module);
    let client = pair.connect(ChannelKind::Stream);
    let many: String = (0..1000).map(|it| format!("SADD set {it}\r\nINCR sum\r\n")).collect();
    pair.send(client, many);
    pair.received(client);
    for _ in 0..10 {
        // Both draw the same.
        pair.send(client, "SPOP set\r\n".repeat(50));
        pair.lose_the_primary();
    }
    pair.received(client);
    pair.send(client, "SCARD set\r\nGET sum\r\nPEXPIRE sum 10\r\n");
    assert_eq!(pair.received(client), ":500\r\n$4\r\n1000\r\n:1\r\n");
    pair.advance(10);
    pair.send(client, "EXISTS sum\r\n");
    assert_eq!(pair.received(client), ":0\r\n");
}

/// Builds an example in another language.
fn foreign(name: &str, command: &mut Command) -> Option<Vec<u8>> {
    let module = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("{name}.wasm"));
    onefold_untested::program(command.get_program().to_str().unwrap())?;
    run(command.arg("-o").arg(&module).arg(name).current_dir(sources()));
    Some(fs::read(module).unwrap())
}

#[test]
fn votes_in_c() {
    let Some(_linker) = onefold_untested::program("wasm-ld") else { return };
    let mut clang = Command::new("clang");
    clang.args(["--target=wasm32", "-O2", "-ffreestanding", "-nostdlib", "-Wl,--no-entry"]);
    let Some(module) = foreign("votes.c", &mut clang) else { return };
    let mut pair = Pair::start(&module);
    pair.expect("POST /tea", "", 200, "1 tea\n");
    pair.expect("POST /coffee", "", 200, "1 tea\n1 coffee\n");
    pair.lose_the_primary();
    pair.expect("POST /tea", "", 200, "2 tea\n1 coffee\n");
    assert_eq!(pair.upgrade(), None);
    pair.expect("GET /", "", 200, "2 tea\n1 coffee\n");
    pair.lose_the_primary();
}

#[test]
#[ignore = "slow: an unoptimised Cranelift needs minutes for Go's runtime"]
fn scores_in_go() {
    let mut go = Command::new("go");
    go.env("GOOS", "wasip1").env("GOARCH", "wasm");
    go.args(["build", "-buildmode=c-shared", "-ldflags=-s"]);
    let Some(module) = foreign("scores.go", &mut go) else { return };
    let mut pair = Pair::start(&module);
    pair.expect("POST /", "player=ann&points=30", 200, "1. ann 30\n");
    pair.expect("POST /", "player=bob&points=x", 400, "send player=NAME&points=NUMBER\n");
    pair.expect("POST /", "player=bob&points=40", 200, "1. bob 40\n2. ann 30\n");
    pair.lose_the_primary();
    for points in 0..1000 {
        pair.ask("POST /", &format!("player=eve&points={points}"));
    }
    pair.lose_the_primary();
    assert_eq!(pair.upgrade(), None);
    pair.expect("GET /", "", 200, "1. eve 999\n2. bob 40\n3. ann 30\n");
    pair.lose_the_primary();
}
