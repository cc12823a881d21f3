//! Large objects, up and down: one or four at once, whole or in parts.

use std::collections::HashMap;
use std::process::Command;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow, ensure};
use clap::{Args, ValueEnum};
use onefold_bench_common::NODES;
use onefold_bench_common::process::{self, mib};
use onefold_bench_common::statistics::Summary;
use onefold_bench_common::tls::Transport;
use onefold_bench_common::turns::{PAUSE, count, positive};
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

use crate::deferred;
use crate::http::Blocking;
use crate::machine::Machine;
use crate::processes::until_ready;
use crate::servers::{BUCKET, Contender, Servers, System};

#[derive(Args)]
pub(crate) struct Arguments {
    #[command(flatten)]
    servers: Servers,
    /// How often each server is measured.
    #[arg(long, default_value_t = 3)]
    rounds: u32,
    /// MiB of each object.
    #[arg(long, default_value = "256", value_parser = count)]
    mib: usize,
    /// The shortest time of each load.
    #[arg(long, default_value_t = 10.0, value_parser = positive)]
    seconds: f64,
    /// The loads, by default all. Those that they depend on run as well.
    #[arg(long, value_delimiter = ',')]
    loads: Vec<Load>,
}

/// Connections of an upload in parts, and objects that are moved at once.
pub(crate) const AT_ONCE: usize = 4;
/// Bytes of a part.
const PART_BYTES: usize = 16 << 20;
/// Bytes that go to a socket at once.
const PIECE_BYTES: usize = 256 << 10;
/// Random bytes that all bodies are made of.
const SOURCE_BYTES: usize = 64 << 20;
/// Of the random bytes.
const SEED: u64 = 1;
/// Reads after which an object counts as read often.
const WARMING_READS: usize = 5;
/// From a node's death to the next load: the others have noticed by then.
const DEATH_PAUSE: Duration = Duration::from_secs(6);

/// What is done in one turn, in this order: what goes down was put before, and a dead node stays so.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, ValueEnum)]
enum Load {
    PutOne,
    Put,
    PutInParts,
    PutToOneNode,
    GetOne,
    Get,
    GetHot,
    GetDegraded,
    GetDegradedAgain,
}

impl Load {
    fn title(self) -> &'static str {
        match self {
            Self::PutOne => "put, 1 object",
            Self::Put => "put, 4 objects at once",
            Self::PutInParts => "put, 1 object in parts of 16 MiB, 4 at once",
            Self::PutToOneNode => "put, 4 objects at once to one node",
            Self::GetOne => "get, 1 object",
            Self::Get => "get, 4 objects at once",
            Self::GetHot => "get, 1 object that is read often",
            Self::GetDegraded => "get, 4 objects at once, a node dead",
            Self::GetDegradedAgain => "the same again",
        }
    }

    /// Objects that are moved at once.
    fn streams(self) -> usize {
        match self {
            Self::PutOne | Self::PutInParts | Self::GetOne | Self::GetHot => 1,
            _ => AT_ONCE,
        }
    }

    /// The put whose objects it reads, or itself if it is a put.
    fn writer(self) -> Self {
        match self {
            Self::GetOne | Self::GetHot => Self::PutOne,
            Self::Get | Self::GetDegraded | Self::GetDegradedAgain => Self::Put,
            put => put,
        }
    }

    fn is_put(self) -> bool {
        self.writer() == self
    }

    fn needs(self, other: Self) -> bool {
        other == self
            || other == self.writer()
            || (self == Self::GetDegradedAgain && other == Self::GetDegraded)
    }

    /// The path of one of its objects.
    fn path(self, number: usize) -> String {
        format!("/{BUCKET}/{:?}-{number}", self.writer())
    }
}

impl Arguments {
    /// The loads to run, in their order.
    fn chosen_loads(&self) -> Vec<Load> {
        let is_chosen = |load: &Load| {
            self.loads.is_empty() || self.loads.iter().any(|asked| asked.needs(*load))
        };
        Load::value_variants().iter().copied().filter(is_chosen).collect()
    }
}

/// The figures of one load.
struct Outcome {
    mib_per_second: f64,
    server_seconds_per_gib: f64,
    client_seconds_per_gib: f64,
}

/// The figures of one system in one round.
struct Turn {
    /// The outcome of each load that it has run.
    outcomes: Vec<Outcome>,
    /// Bytes on the disk for each byte that was put.
    space: f64,
}

struct Round {
    machine: Machine,
    /// In the order of the systems.
    turns: Vec<Turn>,
}

/// Measures all loads.
pub(crate) fn run(arguments: &Arguments) -> Result<()> {
    let Arguments { mib, seconds, rounds, .. } = arguments;
    println!("objects of {mib} MiB of random bytes; {seconds} s a load, {rounds} rounds");
    let loads = arguments.chosen_loads();
    let (object_bytes, folder) = (arguments.mib << 20, &arguments.servers.data_dir);
    let mut source = vec![0; SOURCE_BYTES];
    SmallRng::seed_from_u64(SEED).fill(source.as_mut_slice());
    let systems = arguments.servers.systems();
    let mut rounds = Vec::new();
    for round in 1..=arguments.rounds {
        let machine = Machine::measure(folder, &source, object_bytes)?;
        println!("\nround {round}\n{machine}");
        let mut turns = Vec::new();
        for (name, system) in &systems {
            // A new cluster for each turn, which ends with a node's death.
            let contender = Contender::start(name.clone(), *system, &arguments.servers)?;
            let duration = Duration::from_secs_f64(*seconds);
            let stored = HashMap::new();
            let transfer = Transfer { contender, source: &source, object_bytes, duration, stored };
            turns.push(transfer.take_turn(&loads)?);
            // Removing its data is no work of the next one.
            Command::new("sync").arg("--file-system").arg(folder).status()?;
        }
        rounds.push(Round { machine, turns });
    }
    report(&systems, &loads, &rounds, arguments.servers.transport());
    Ok(())
}

/// Prints the medians. Each ratio is taken within a round.
fn report(
    systems: &[(String, System<'_>)],
    loads: &[Load],
    rounds: &[Round],
    transport: Transport,
) {
    let cell = |digits: usize, figure: &dyn Fn(&Round) -> Option<f64>| {
        let figures: Vec<_> = rounds.iter().filter_map(figure).collect();
        if figures.is_empty() {
            String::new()
        } else {
            format!("{:.digits$}", Summary::of(figures))
        }
    };
    let minio = systems.iter().position(|(_, system)| matches!(system, System::MinIo(_)));
    println!("\nmedians (least–greatest). The limit of a put is the disk's; that of a get is what");
    println!("loopback and the cipher allow, at one hop with copies and at 1.5 with a code\n");
    println!("| load | system | MiB/s | ÷ limit | ÷ MinIO's | server CPU, s a GiB | ÷ MinIO's |");
    println!("| --- | --- | ---: | ---: | ---: | ---: | ---: |");
    for (row, load) in loads.iter().enumerate() {
        let title = load.title();
        let rate =
            |round: &Round, at: usize| Some(round.turns[at].outcomes.get(row)?.mib_per_second);
        let cpu = |round: &Round, at: usize| {
            Some(round.turns[at].outcomes.get(row)?.server_seconds_per_gib)
        };
        for (at, (name, system)) in systems.iter().enumerate() {
            // With a code, a node has at most half of the cells that it needs.
            let hops = if system.redundancy() < NODES as f64 { 1.5 } else { 1.0 };
            let limit = |round: &Round| {
                if load.is_put() {
                    round.machine.put_limit(system.redundancy())
                } else {
                    round.machine.get_limit(hops, transport)
                }
            };
            // Only what stores as many bytes as MinIO is compared with it.
            let minio = minio.filter(|&at| systems[at].1.redundancy() == system.redundancy());
            let cells = [
                cell(0, &|round| rate(round, at)),
                cell(2, &|round| Some(rate(round, at)? / limit(round))),
                cell(2, &|round| Some(rate(round, at)? / rate(round, minio?)?)),
                cell(2, &|round| cpu(round, at)),
                cell(2, &|round| Some(cpu(round, at)? / cpu(round, minio?)?)),
            ];
            if !cells[0].is_empty() {
                println!("| {title} | {name} | {} |", cells.join(" | "));
            }
        }
    }
    println!(
        "\n| system | bytes on disk for each one put | the disk's limit for its puts, MiB/s |"
    );
    println!("| --- | ---: | ---: |");
    for (at, (name, system)) in systems.iter().enumerate() {
        let space = cell(3, &|round| Some(round.turns[at].space));
        let limit = cell(0, &|round| Some(round.machine.put_limit(system.redundancy())));
        println!("| {name} | {space} | {limit} |");
    }
}

/// One server's turn of a round.
struct Transfer<'a> {
    contender: Contender,
    source: &'a [u8],
    object_bytes: usize,
    /// The shortest time of a load.
    duration: Duration,
    /// How many objects each put has stored.
    stored: HashMap<Load, usize>,
}

/// What the passes of a load have moved, and what that took.
#[derive(Default)]
struct Totals {
    objects: usize,
    elapsed: Duration,
    server_cpu: Duration,
    client_cpu: Duration,
}

impl Transfer<'_> {
    fn take_turn(mut self, loads: &[Load]) -> Result<Turn> {
        // A node's first large object opens connections and touches memory. MinIO's may not find all drives yet.
        for node in 0..self.contender.addresses.len() {
            let path = format!("/{BUCKET}/first-{node}");
            until_ready(|| self.put(&mut self.connect(node)?, &path, 2 * PART_BYTES))?;
        }
        deferred::finish(&self.contender)?;
        let bytes_before = self.contender.processes().disk_bytes()?;
        let (puts, gets) = loads.split_at(loads.partition_point(|load| load.is_put()));
        let mut outcomes = self.measure_all(puts)?;
        let stored = self.contender.processes().disk_bytes()?.saturating_sub(bytes_before);
        let put = self.stored.values().sum::<usize>() * self.object_bytes;
        outcomes.extend(self.measure_all(gets)?);
        Ok(Turn { outcomes, space: stored as f64 / put as f64 })
    }

    fn measure_all(&mut self, loads: &[Load]) -> Result<Vec<Outcome>> {
        let mut outcomes = Vec::new();
        for &load in loads {
            match load {
                Load::GetHot => {
                    let mut connection = self.connect(0)?;
                    for _ in 0..WARMING_READS {
                        self.get(&mut connection, &load.path(0))?;
                    }
                }
                Load::GetDegraded => {
                    if !self.contender.kill_node()? {
                        break;
                    }
                    thread::sleep(DEATH_PAUSE);
                    self.contender.wait_for(&load.path(0))?;
                }
                _ => {}
            }
            thread::sleep(PAUSE);
            let totals =
                if load.is_put() { self.measure_puts(load)? } else { self.measure_gets(load)? };
            let mib = mib((totals.objects * self.object_bytes) as u64);
            let seconds_per_gib = |cpu: Duration| cpu.as_secs_f64() * 1024.0 / mib;
            let outcome = Outcome {
                mib_per_second: mib / totals.elapsed.as_secs_f64(),
                server_seconds_per_gib: seconds_per_gib(totals.server_cpu),
                client_seconds_per_gib: seconds_per_gib(totals.client_cpu),
            };
            println!(
                "{:<15} {}: {:.0} MiB/s, {:.2} s of server CPU a GiB, {:.2} s of the client's",
                self.contender.name,
                load.title(),
                outcome.mib_per_second,
                outcome.server_seconds_per_gib,
                outcome.client_seconds_per_gib
            );
            outcomes.push(outcome);
        }
        Ok(outcomes)
    }

    /// Puts new objects until the time is over. The servers' CPU time includes the work that they put off.
    fn measure_puts(&mut self, load: Load) -> Result<Totals> {
        let mut totals = Totals::default();
        let next = AtomicUsize::new(0);
        self.pass(load, &mut totals, |elapsed| {
            (elapsed < self.duration).then(|| next.fetch_add(1, Ordering::Relaxed))
        })?;
        totals.server_cpu += deferred::finish(&self.contender)?;
        ensure!(totals.objects > 0, "no object was put; give more --seconds");
        self.stored.insert(load, totals.objects);
        Ok(totals)
    }

    /// Reads all objects of the load's put, pass after pass, until the time is over.
    fn measure_gets(&self, load: Load) -> Result<Totals> {
        let mut totals = Totals::default();
        let objects = if load == Load::GetHot { 1 } else { self.stored[&load.writer()] };
        while totals.elapsed < self.duration {
            // Or one system would read from the disk what another has in memory from the pass before.
            if !matches!(load, Load::GetHot | Load::GetDegradedAgain) {
                self.contender.processes().evict_pages()?;
            }
            let next = AtomicUsize::new(0);
            self.pass(load, &mut totals, |_| {
                Some(next.fetch_add(1, Ordering::Relaxed)).filter(|&number| number < objects)
            })?;
        }
        Ok(totals)
    }

    /// Moves objects on all streams of a load. `next` is told the time so far, and names the next one.
    fn pass(
        &self,
        load: Load,
        totals: &mut Totals,
        next: impl Fn(Duration) -> Option<usize> + Sync,
    ) -> Result<()> {
        let client_cpu = || process::cpu_time(std::process::id());
        let server_before = self.contender.cpu_time()?;
        let client_before = client_cpu()?;
        let start = Instant::now();
        let moved = at_once(load.streams(), |stream| {
            let mut connection =
                self.connect(if load == Load::PutToOneNode { 0 } else { stream })?;
            let mut moved = 0;
            while let Some(number) = next(start.elapsed()) {
                let path = load.path(number);
                if load == Load::PutInParts {
                    self.put_in_parts(&path)?;
                } else if load.is_put() {
                    self.put(&mut connection, &path, self.object_bytes)?;
                } else {
                    self.get(&mut connection, &path)?;
                }
                moved += 1;
            }
            Ok(moved)
        })?;
        totals.objects += moved.iter().sum::<usize>();
        totals.elapsed += start.elapsed();
        totals.server_cpu += self.contender.cpu_time()? - server_before;
        totals.client_cpu += client_cpu()? - client_before;
        Ok(())
    }

    fn connect(&self, at: usize) -> Result<Blocking> {
        self.contender.connect_blocking(at)
    }

    /// The bytes of an object from a position on, which is a multiple of a piece's.
    fn bytes(&self, from: usize, length: usize) -> impl Iterator<Item = &[u8]> + Clone {
        let piece = move |at: usize| {
            let place = at % self.source.len();
            &self.source[place..place + PIECE_BYTES.min(from + length - at)]
        };
        (from..from + length).step_by(PIECE_BYTES).map(piece)
    }

    fn put(&self, connection: &mut Blocking, path: &str, bytes: usize) -> Result<()> {
        connection.call(("PUT", path, ""), self.bytes(0, bytes), |_| {}).map(drop)
    }

    /// Every byte is compared with what was put.
    fn get(&self, connection: &mut Blocking, path: &str) -> Result<()> {
        let (mut position, mut is_equal) = (0, true);
        let compare = |mut piece: &[u8]| {
            while !piece.is_empty() {
                let place = position % self.source.len();
                let length = piece.len().min(self.source.len() - place);
                let (now, rest) = piece.split_at(length);
                is_equal &= now == &self.source[place..place + length];
                (position, piece) = (position + length, rest);
            }
        };
        let answer = connection.call(("GET", path, ""), std::iter::empty(), compare)?;
        ensure!(
            answer.bytes == self.object_bytes as u64,
            "{path} came with {} bytes",
            answer.bytes
        );
        ensure!(is_equal, "{path} came with other bytes than were put");
        Ok(())
    }

    fn put_in_parts(&self, path: &str) -> Result<()> {
        let nothing = std::iter::empty::<&[u8]>;
        let mut answer = Vec::new();
        let keep = |piece: &[u8]| answer.extend_from_slice(piece);
        self.connect(0)?.call(("POST", path, "uploads="), nothing(), keep)?;
        let answer = String::from_utf8(answer)?;
        let (_, rest) = answer.split_once("<UploadId>").context("no upload id")?;
        let (upload, _) = rest.split_once('<').context("an upload id without end")?;
        let parts = self.object_bytes.div_ceil(PART_BYTES);
        let next = AtomicUsize::new(0);
        let mut etags = at_once(AT_ONCE, |connection| {
            let mut connection = self.connect(connection)?;
            let mut etags = Vec::new();
            loop {
                let part = next.fetch_add(1, Ordering::Relaxed);
                if part >= parts {
                    return Ok(etags);
                }
                let from = part * PART_BYTES;
                let body = self.bytes(from, PART_BYTES.min(self.object_bytes - from));
                let query = format!("partNumber={}&uploadId={upload}", part + 1);
                etags.push((part + 1, connection.call(("PUT", path, &query), body, |_| {})?.etag));
            }
        })?
        .concat();
        etags.sort_unstable();
        let mut list = "<CompleteMultipartUpload>".to_owned();
        for (number, etag) in etags {
            list += &format!("<Part><PartNumber>{number}</PartNumber><ETag>{etag}</ETag></Part>");
        }
        list += "</CompleteMultipartUpload>";
        let (query, body) = (format!("uploadId={upload}"), std::iter::once(list.as_bytes()));
        self.connect(0)?.call(("POST", path, &query), body, |_| {}).map(drop)
    }
}

/// Runs the same on so many threads.
pub(crate) fn at_once<T: Send>(
    count: usize,
    work: impl Fn(usize) -> Result<T> + Sync,
) -> Result<Vec<T>> {
    thread::scope(|scope| {
        let work = &work;
        let threads: Vec<_> = (0..count).map(|at| scope.spawn(move || work(at))).collect();
        let ended = threads.into_iter().map(|thread| thread.join());
        ended.map(|ended| ended.map_err(|_| anyhow!("a transfer panicked"))?).collect()
    })
}
