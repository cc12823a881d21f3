//! Small objects: clients that put, get, head and delete them, one operation at a time each.

use std::ops::Range;
use std::time::{Duration, Instant};

use anyhow::{Result, bail, ensure};
use clap::{Args, ValueEnum};
use onefold_bench_common::fleet::{Event, Fleet, TURN_MAX};
use onefold_bench_common::limits;
use onefold_bench_common::report::{Page, Table};
use onefold_bench_common::statistics::{Meter, Outcome};
use onefold_bench_common::turns::{PAUSE, Turns, count};
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use sha2::{Digest, Sha256};

use crate::deferred;
use crate::http::Connection;
use crate::onefold::Variant;
use crate::servers::{BUCKET, Contender, Servers};
use crate::signature::{Head, UNSIGNED};

#[derive(Args)]
pub(crate) struct Arguments {
    #[command(flatten)]
    servers: Servers,
    /// Clients, one table each for every action.
    #[arg(long, value_delimiter = ',', default_value = "1,16,64", value_parser = count)]
    clients: Vec<usize>,
    /// What they do, in this order.
    #[arg(long, value_delimiter = ',', default_value = "put,put-signed,get,head,delete")]
    actions: Vec<Action>,
    #[command(flatten)]
    turns: Turns,
    /// Objects that are read.
    #[arg(long, default_value = "10000", value_parser = count)]
    objects: usize,
    /// Bytes of an object.
    #[arg(long, default_value = "4096", value_parser = count)]
    bytes: usize,
}

/// What clients do.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Action {
    /// Put a new object; its body is not signed.
    Put,
    /// The same with a signed body.
    PutSigned,
    /// Get an object.
    Get,
    /// Ask what an object is like.
    Head,
    /// Delete an object.
    Delete,
}

impl Action {
    fn name(self) -> &'static str {
        match self {
            Self::Put => "put",
            Self::PutSigned => "put with a signed body",
            Self::Get => "get",
            Self::Head => "head",
            Self::Delete => "delete",
        }
    }
}

/// Clients that write what is read later.
const FILLING_CLIENTS: usize = 64;
/// SeaweedFS can fail some of its first puts.
const FILLING_ATTEMPTS: usize = 3;
/// Longest wait for the next answer of any client.
const PATIENCE: Duration = Duration::from_secs(30);
/// Failures after which there is nothing to measure.
const FAILURES_MAX: u64 = 1000;
/// Objects that are put for a turn of deletes, as a multiple of what it is expected to need.
const DELETE_RESERVE: f64 = 1.5;
/// Onefold never packs a smaller object.
const PACKED_BYTES_MIN: usize = 512;
/// Of everything random.
const SEED: u64 = 1;
/// Different bodies; a server that keeps equal ones once gains nothing from so many.
const BODIES: usize = 1024;

/// Measures each action by each number of clients.
pub(crate) async fn run(arguments: Arguments) -> Result<()> {
    ensure!(
        arguments.bytes >= PACKED_BYTES_MIN
            || !arguments.servers.storage.contains(&Variant::Packed),
        "objects of less than {PACKED_BYTES_MIN} bytes are never packed; give more --bytes"
    );
    println!("objects of {} random bytes; {}", arguments.bytes, arguments.turns);
    limits::print(&arguments.servers.data_dir)?;
    let contenders = arguments.servers.start()?;
    let bodies = Bodies::new(arguments.bytes);
    let mut objects = Vec::new();
    for contender in &contenders {
        fill(contender, &bodies, "read", 0..arguments.objects as u32)?;
        deferred::finish(contender)?;
        objects.push(Objects { read: arguments.objects as u32, ..Objects::default() });
    }
    let mut page = Page::default();
    for &clients in &arguments.clients {
        for &action in &arguments.actions {
            let mut table = Table::new(format!("{}, {clients} clients", action.name()));
            for _ in 0..arguments.turns.rounds {
                for (contender, objects) in contenders.iter().zip(&mut objects) {
                    let turn = Turn { contender, bodies: &bodies, clients, turns: arguments.turns };
                    let outcome = match action {
                        Action::Put | Action::PutSigned => turn.put(action, objects)?,
                        Action::Get | Action::Head => turn.measure(action, objects)?,
                        Action::Delete => turn.delete(objects)?,
                    };
                    table.add(&contender.name, outcome);
                    tokio::time::sleep(PAUSE).await;
                }
            }
            page.add(table);
        }
    }
    page.print();
    Ok(())
}

/// One turn of one server.
struct Turn<'a> {
    contender: &'a Contender,
    bodies: &'a Bodies,
    clients: usize,
    turns: Turns,
}

impl Turn<'_> {
    fn measure(&self, action: Action, objects: &mut Objects) -> Result<Outcome> {
        Clients::new(self.contender, self.bodies, self.clients)?.turn(self.turns, action, objects)
    }

    /// The servers' CPU time includes the work that they put off. That of the warm-up cannot be
    /// told from the rest, so all of it is divided among all puts.
    fn put(&self, action: Action, objects: &mut Objects) -> Result<Outcome> {
        let put_before = objects.put;
        let cpu_before = self.contender.cpu_time()?;
        let outcome = self.measure(action, objects)?;
        let answering = self.contender.cpu_time()? - cpu_before;
        let all = answering + deferred::finish(self.contender)?;
        let share = outcome.done as f64 / f64::from(objects.put - put_before);
        Ok(Outcome { server_cpu: all.mul_f64(share), ..outcome })
    }

    /// Deletes what was put before. If that runs out, it puts more and begins again.
    fn delete(&self, objects: &mut Objects) -> Result<Outcome> {
        let mut wanted = objects.deleted_in_turn.max(FILLING_CLIENTS as u32);
        loop {
            let end = objects.deleted + (f64::from(wanted) * DELETE_RESERVE) as u32;
            if objects.put < end {
                fill(self.contender, self.bodies, "put", objects.put..end)?;
                objects.put = end;
                deferred::finish(self.contender)?;
            }
            let before = objects.deleted;
            let start = Instant::now();
            let mut outcome = self.measure(Action::Delete, objects)?;
            let whole = self.turns.warm_up() + self.turns.duration();
            let share = start.elapsed().div_duration_f64(whole).min(1.0);
            wanted = (f64::from(objects.deleted - before) / share) as u32;
            objects.deleted_in_turn = wanted;
            if outcome.elapsed >= self.turns.duration() {
                outcome.server_cpu += deferred::finish(self.contender)?;
                return Ok(outcome);
            }
        }
    }
}

/// Random bodies with their SHA-256.
pub(crate) struct Bodies(Vec<(Vec<u8>, String)>);

impl Bodies {
    pub(crate) fn new(bytes: usize) -> Self {
        let mut random = SmallRng::seed_from_u64(SEED);
        let body = || {
            let mut body = vec![0; bytes];
            random.fill(body.as_mut_slice());
            let digest = hex::encode(Sha256::digest(&body));
            (body, digest)
        };
        Self(std::iter::repeat_with(body).take(BODIES).collect())
    }
}

/// Puts the objects of these numbers, whose names start alike.
///
/// # Errors
///
/// A connection broke, or puts failed in every attempt.
pub(crate) fn fill(
    contender: &Contender,
    bodies: &Bodies,
    name: &str,
    numbers: Range<u32>,
) -> Result<()> {
    for _ in 0..FILLING_ATTEMPTS {
        let mut clients = Clients::new(contender, bodies, FILLING_CLIENTS)?;
        let mut numbers = numbers.clone();
        let next = || Some((Action::Put, name, numbers.next()?));
        clients.run(None, next, |_| {})?;
        if clients.failed == 0 {
            return Ok(());
        }
        println!("{}: {} puts failed while the bucket was filled", contender.name, clients.failed);
    }
    bail!("the bucket of {} cannot be filled", contender.name)
}

/// What is there, by number.
#[derive(Default)]
struct Objects {
    /// To be read: from 0 to here.
    read: u32,
    /// Put while that was measured, and deleted since.
    put: u32,
    deleted: u32,
    /// How many a whole turn of deletes takes, at the rate of the last one.
    deleted_in_turn: u32,
}

struct Clients<'a> {
    contender: &'a Contender,
    bodies: &'a Bodies,
    fleet: Fleet<Connection>,
    begun: Vec<Instant>,
    /// Clients with nothing under way.
    idle: Vec<usize>,
    random: SmallRng,
    path: String,
    failed: u64,
    last_answer: Instant,
}

impl<'a> Clients<'a> {
    fn new(contender: &'a Contender, bodies: &'a Bodies, count: usize) -> Result<Self> {
        Ok(Self {
            contender,
            bodies,
            fleet: contender.connect(count)?,
            begun: vec![Instant::now(); count],
            idle: (0..count).rev().collect(),
            random: SmallRng::seed_from_u64(count as u64),
            path: String::new(),
            failed: 0,
            last_answer: Instant::now(),
        })
    }

    /// Warms up, measures, and waits for what is still under way.
    fn turn(&mut self, turns: Turns, action: Action, objects: &mut Objects) -> Result<Outcome> {
        let mut random = SmallRng::seed_from_u64(SEED);
        let mut next = || match action {
            Action::Put | Action::PutSigned => {
                objects.put += 1;
                Some((action, "put", objects.put - 1))
            }
            Action::Get | Action::Head => {
                Some((action, "read", random.random_range(0..objects.read)))
            }
            Action::Delete if objects.deleted == objects.put => None,
            Action::Delete => {
                objects.deleted += 1;
                Some((action, "put", objects.deleted - 1))
            }
        };
        self.run(Some(Instant::now() + turns.warm_up()), &mut next, |_| {})?;
        let mut micros = Vec::new();
        let contender = self.contender;
        let meter = Meter::start(|| contender.cpu_time())?;
        let end = meter.started() + turns.duration();
        self.run(Some(end), next, |latency| micros.push(latency))?;
        let mut outcome = meter.stop(micros)?;
        outcome.failed = self.failed;
        Ok(outcome)
    }

    /// Keeps every client busy until a time, or until there is nothing more to do; then waits for
    /// the last answers.
    fn run<'n>(
        &mut self,
        end: Option<Instant>,
        mut next: impl FnMut() -> Option<(Action, &'n str, u32)>,
        mut on_success: impl FnMut(u32),
    ) -> Result<()> {
        self.last_answer = Instant::now();
        loop {
            while end.is_none_or(|end| Instant::now() < end)
                && let Some(&client) = self.idle.last()
                && let Some(operation) = next()
            {
                self.idle.pop();
                self.start(client, operation);
            }
            if self.idle.len() == self.begun.len() {
                return Ok(());
            }
            self.wait(&mut on_success)?;
        }
    }

    fn start(&mut self, client: usize, (action, name, number): (Action, &str, u32)) {
        use std::fmt::Write as _;
        self.path.clear();
        let written = write!(self.path, "/{BUCKET}/{name}/{number:08}");
        written.expect("memory takes all");
        let (body, digest) = &self.bodies.0[self.random.random_range(0..BODIES)];
        let (method, body, digest) = match action {
            Action::Put => ("PUT", body.as_slice(), UNSIGNED),
            Action::PutSigned => ("PUT", body.as_slice(), digest.as_str()),
            Action::Get => ("GET", [].as_slice(), UNSIGNED),
            Action::Head => ("HEAD", [].as_slice(), UNSIGNED),
            Action::Delete => ("DELETE", [].as_slice(), UNSIGNED),
        };
        let head = Head {
            method,
            path: &self.path,
            query: "",
            body_bytes: body.len() as u64,
            body_sha256: digest,
        };
        self.begun[client] = Instant::now();
        self.fleet.wire(client).request(client as u32, &head, body);
    }

    fn wait(&mut self, on_success: &mut impl FnMut(u32)) -> Result<()> {
        let Self { fleet, begun, idle, failed, last_answer, .. } = self;
        fleet.turn(TURN_MAX, &mut |_, token, event| {
            let Event::End { succeeded } = event else { return };
            *last_answer = Instant::now();
            let client = token as usize;
            if succeeded {
                let elapsed = last_answer.duration_since(begun[client]);
                on_success(u32::try_from(elapsed.as_micros()).unwrap_or(u32::MAX));
            } else {
                *failed += 1;
            }
            idle.push(client);
        })?;
        ensure!(self.failed <= FAILURES_MAX, "more than {FAILURES_MAX} operations failed");
        if self.last_answer.elapsed() > PATIENCE {
            bail!("no answer for {PATIENCE:?}");
        }
        Ok(())
    }
}
