//! Large objects, up and down: one or four at once, whole or in parts.

use std::process::Command;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow, ensure};
use clap::Args;
use onefold_bench_common::process::{self, mib};
use onefold_bench_common::statistics::Summary;
use onefold_bench_common::turns::{PAUSE, count};
use rand::rngs::SmallRng;
use rand::{Rng, SeedableRng};

use crate::http::Blocking;
use crate::machine::Machine;
use crate::processes::until_ready;
use crate::servers::{BUCKET, Contender, Servers, System, Variant};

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

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Load {
    Put { objects: usize },
    PutInParts,
    PutToOneNode,
    Get { objects: usize },
    GetHot,
    GetDegraded,
    GetDegradedAgain,
}

/// What is done in one turn, in this order: what goes down was put before, and a dead node stays so.
const LOADS: [(&str, Load); 9] = [
    ("put, 1 object", Load::Put { objects: 1 }),
    ("put, 4 objects at once", Load::Put { objects: AT_ONCE }),
    ("put, 1 object in parts of 16 MiB, 4 at once", Load::PutInParts),
    ("put, 4 objects at once to one node", Load::PutToOneNode),
    ("get, 1 object", Load::Get { objects: 1 }),
    ("get, 4 objects at once", Load::Get { objects: AT_ONCE }),
    ("get, 1 object that is read often", Load::GetHot),
    ("get, 4 objects at once, a node dead", Load::GetDegraded),
    ("the same again", Load::GetDegradedAgain),
];

impl Load {
    fn objects(self) -> usize {
        match self {
            Self::Put { objects } | Self::Get { objects } => objects,
            Self::PutToOneNode | Self::GetDegraded | Self::GetDegradedAgain => AT_ONCE,
            Self::PutInParts | Self::GetHot => 1,
        }
    }

    fn is_put(self) -> bool {
        matches!(self, Self::Put { .. } | Self::PutInParts | Self::PutToOneNode)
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
    /// Of as many of [`LOADS`] as it got.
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
    println!("objects of {} MiB of random bytes; {} rounds", arguments.mib, arguments.rounds);
    let (object_bytes, folder) = (arguments.mib << 20, &arguments.servers.data_dir);
    let mut source = vec![0; SOURCE_BYTES];
    SmallRng::seed_from_u64(SEED).fill(source.as_mut_slice());
    let systems = arguments.servers.systems(&[Variant::Copies, Variant::Tls, Variant::Coded]);
    let mut rounds = Vec::new();
    for round in 1..=arguments.rounds {
        let machine = Machine::measure(folder, &source, object_bytes)?;
        println!("\nround {round}\n{machine}");
        let mut turns = Vec::new();
        for (name, system) in &systems {
            // A new cluster for each turn, which ends with a node's death.
            let contender = Contender::start(name.clone(), *system, folder)?;
            turns.push(Transfer { contender, source: &source, object_bytes }.take_turn()?);
            // Removing its data is no work of the next one.
            Command::new("sync").arg("--file-system").arg(folder).status()?;
        }
        rounds.push(Round { machine, turns });
    }
    report(&systems, &rounds);
    Ok(())
}

/// Prints the medians. Each ratio is taken within a round.
fn report(systems: &[(String, System<'_>)], rounds: &[Round]) {
    let cell = |digits: usize, figure: &dyn Fn(&Round) -> Option<f64>| {
        let figures: Vec<_> = rounds.iter().filter_map(figure).collect();
        if figures.is_empty() {
            String::new()
        } else {
            format!("{:.digits$}", Summary::of(figures))
        }
    };
    let minio = systems.iter().position(|(_, system)| matches!(system, System::MinIo(_)));
    println!(
        "\nmedians (least–greatest). The limit of a put is the disk's; that of a get over TLS is"
    );
    println!(
        "what the cipher and the plaintext rate allow together; that of a coded get, loopback at 1.5 hops\n"
    );
    println!("| load | system | MiB/s | ÷ limit | ÷ MinIO's | server CPU, s a GiB | ÷ MinIO's |");
    println!("| --- | --- | ---: | ---: | ---: | ---: | ---: |");
    for (row, (title, load)) in LOADS.iter().enumerate() {
        let rate =
            |round: &Round, at: usize| Some(round.turns[at].outcomes.get(row)?.mib_per_second);
        let cpu = |round: &Round, at: usize| {
            Some(round.turns[at].outcomes.get(row)?.server_seconds_per_gib)
        };
        for (at, (name, system)) in systems.iter().enumerate() {
            let limit = |round: &Round| match *system {
                _ if load.is_put() => Some(round.machine.put_limit(system.redundancy())),
                System::Onefold(program, Variant::Tls) => {
                    let plain = System::Onefold(program, Variant::Copies);
                    let plain = systems.iter().position(|(_, system)| *system == plain)?;
                    Some(round.machine.tls_limit(rate(round, plain)?, load.objects()))
                }
                // A node has at most half of the cells that it needs.
                System::Onefold(_, Variant::Coded) | System::MinIo(_) => {
                    Some(round.machine.get_limit(1.5))
                }
                _ => None,
            };
            let cells = [
                cell(0, &|round| rate(round, at)),
                cell(2, &|round| Some(rate(round, at)? / limit(round)?)),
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
}

/// Of one among so many objects that are moved at once.
fn path(at: usize, objects: usize) -> String {
    format!("/{BUCKET}/large-{at}-of-{objects}")
}

impl Transfer<'_> {
    fn take_turn(mut self) -> Result<Turn> {
        // A node's first large object opens connections and touches memory. MinIO's may not find all drives yet.
        for node in 0..self.contender.addresses.len() {
            until_ready(|| self.put(node, &format!("/{BUCKET}/first-{node}"), 2 * PART_BYTES))?;
        }
        let bytes_before = self.contender.processes().disk_bytes()?;
        let (puts, gets) = LOADS.split_at(LOADS.partition_point(|(_, load)| load.is_put()));
        let mut outcomes = self.measure_all(puts)?;
        let stored = self.contender.processes().disk_bytes()?.saturating_sub(bytes_before);
        let put: usize = puts.iter().map(|(_, load)| load.objects() * self.object_bytes).sum();
        outcomes.extend(self.measure_all(gets)?);
        Ok(Turn { outcomes, space: stored as f64 / put as f64 })
    }

    fn measure_all(&mut self, loads: &[(&str, Load)]) -> Result<Vec<Outcome>> {
        let mut outcomes = Vec::new();
        for &(title, load) in loads {
            match load {
                Load::GetHot => (0..WARMING_READS).try_for_each(|_| self.get(0, &path(0, 1)))?,
                Load::GetDegraded => {
                    if !self.contender.kill_node()? {
                        break;
                    }
                    thread::sleep(DEATH_PAUSE);
                    self.contender.wait_for(&path(0, AT_ONCE))?;
                }
                _ => {}
            }
            // Or one system would read from the disk what another has in memory from the load before.
            if matches!(load, Load::Get { .. } | Load::GetDegraded) {
                self.contender.processes().evict_pages()?;
            }
            thread::sleep(PAUSE);
            let outcome = self.measure(load)?;
            println!(
                "{:<15} {title}: {:.0} MiB/s, {:.2} s of server CPU a GiB, {:.2} s of the client's",
                self.contender.name,
                outcome.mib_per_second,
                outcome.server_seconds_per_gib,
                outcome.client_seconds_per_gib
            );
            outcomes.push(outcome);
        }
        Ok(outcomes)
    }

    fn measure(&self, load: Load) -> Result<Outcome> {
        let client_cpu = || process::cpu_time(std::process::id());
        let (server_before, client_before) = (self.contender.cpu_time()?, client_cpu()?);
        let (start, objects) = (Instant::now(), load.objects());
        at_once(objects, |at| match load {
            Load::Put { .. } => self.put(at, &path(at, objects), self.object_bytes),
            Load::PutToOneNode => self.put(0, &format!("/{BUCKET}/near-{at}"), self.object_bytes),
            Load::PutInParts => self.put_in_parts(),
            Load::Get { .. } | Load::GetHot | Load::GetDegraded | Load::GetDegradedAgain => {
                self.get(at, &path(at, objects))
            }
        })?;
        let elapsed = start.elapsed();
        let mib = mib((objects * self.object_bytes) as u64);
        let seconds_per_gib = |cpu: Duration| cpu.as_secs_f64() * 1024.0 / mib;
        Ok(Outcome {
            mib_per_second: mib / elapsed.as_secs_f64(),
            server_seconds_per_gib: seconds_per_gib(self.contender.cpu_time()? - server_before),
            client_seconds_per_gib: seconds_per_gib(client_cpu()? - client_before),
        })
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

    fn put(&self, at: usize, path: &str, bytes: usize) -> Result<()> {
        self.connect(at)?.call(("PUT", path, ""), self.bytes(0, bytes), |_| {}).map(drop)
    }

    /// Every byte is compared with what was put.
    fn get(&self, at: usize, path: &str) -> Result<()> {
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
        let answer = self.connect(at)?.call(("GET", path, ""), std::iter::empty(), compare)?;
        ensure!(
            answer.bytes == self.object_bytes as u64,
            "{path} came with {} bytes",
            answer.bytes
        );
        ensure!(is_equal, "{path} came with other bytes than were put");
        Ok(())
    }

    fn put_in_parts(&self) -> Result<()> {
        let (path, nothing) = (format!("/{BUCKET}/parts"), std::iter::empty::<&[u8]>);
        let mut answer = Vec::new();
        let keep = |piece: &[u8]| answer.extend_from_slice(piece);
        self.connect(0)?.call(("POST", &path, "uploads="), nothing(), keep)?;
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
                etags.push((part + 1, connection.call(("PUT", &path, &query), body, |_| {})?.etag));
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
        self.connect(0)?.call(("POST", &path, &query), body, |_| {}).map(drop)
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
