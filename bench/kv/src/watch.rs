//! Fan-out: one key, many watchers, and how fast its puts reach all of them.
//!
//! A put is over when its event has reached every watcher; so many puts are kept under way, so
//! that what is measured is what the servers can deliver and not how far they fall behind.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use anyhow::{Result, bail, ensure};
use clap::Args;
use onefold_bench_common::NODES;
use onefold_bench_common::fleet::{Event, Fleet, TURN_MAX};
use onefold_bench_common::report::{Page, Table};
use onefold_bench_common::statistics::{Meter, Outcome};
use onefold_bench_common::turns::{PAUSE, Turns, count};
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

use crate::contenders::{Contender, Servers};
use crate::etcd;
use crate::grpc::{Call, Connection};
use crate::wire::{Operation, Wire};

#[derive(Args)]
pub(crate) struct Arguments {
    #[command(flatten)]
    servers: Servers,
    /// Watchers, one table each.
    #[arg(long, value_delimiter = ',', default_value = "1000,10000", value_parser = count)]
    watchers: Vec<usize>,
    /// Watchers on one stream; each stream has a connection of its own.
    #[arg(long, default_value_t = 10, value_parser = count)]
    watchers_per_stream: usize,
    /// Puts that are kept under way, one table each.
    #[arg(long, value_delimiter = ',', default_value = "1,4", value_parser = count)]
    puts_under_way: Vec<usize>,
    #[command(flatten)]
    turns: Turns,
    /// Bytes of a value.
    #[arg(long, default_value_t = 256)]
    bytes: usize,
}

const KEY: [u8; 8] = *b"watched!";
/// The connection that puts.
const WRITER: usize = 0;
/// Longest wait for a watcher to exist, or for an event.
const PATIENCE: Duration = Duration::from_secs(60);

/// Measures the fan-out of each server.
pub(crate) async fn run(arguments: Arguments) -> Result<()> {
    println!(
        "values of {} bytes to one key; {} watchers on a stream, a connection for each stream, \
         spread over the members; {}\n\
         operations are events that reached a watcher; latencies are from a put to its last watcher",
        arguments.bytes, arguments.watchers_per_stream, arguments.turns
    );
    let contenders = arguments.servers.start_etcd_api().await?;
    let mut page = Page::default();
    for &watchers in &arguments.watchers {
        for &under_way in &arguments.puts_under_way {
            let title = format!("{watchers} watchers, {under_way} puts under way");
            let mut table = Table::new(title);
            for _ in 0..arguments.turns.rounds {
                for contender in &contenders {
                    let outcome = turn(contender, &arguments, watchers, under_way).await?;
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

async fn turn(
    contender: &Contender,
    arguments: &Arguments,
    watchers: usize,
    under_way: usize,
) -> Result<Outcome> {
    let leader = contender.members.wait_for_leader().await?;
    let Arguments { watchers_per_stream: per_stream, bytes, turns, .. } = *arguments;
    let shape = Shape { watchers, per_stream, under_way, bytes, turns };
    let addresses = contender.members.clients();
    // The writer's first, at the leader.
    let order = (0..=shape.streams()).map(|at| addresses[(leader + at) % NODES].as_str());
    let fleet = Fleet::connect_with(contender.members.tls(), order)?;
    measure(fleet, shape, || contender.members.cpu_time())
}

/// The load of one turn.
#[derive(Clone, Copy)]
pub(crate) struct Shape {
    pub(crate) watchers: usize,
    /// Watchers on one stream.
    pub(crate) per_stream: usize,
    /// Puts that are kept under way.
    pub(crate) under_way: usize,
    /// Of a value.
    pub(crate) bytes: usize,
    pub(crate) turns: Turns,
}

impl Shape {
    pub(crate) fn streams(self) -> usize {
        self.watchers.div_ceil(self.per_stream)
    }
}

/// One turn. The first connection is the writer's, and each further one gets a stream.
pub(crate) fn measure(
    mut fleet: Fleet<Connection>,
    shape: Shape,
    server_cpu: impl Fn() -> Result<Duration>,
) -> Result<Outcome> {
    create_watchers(&mut fleet, WRITER + 1, shape.watchers, shape.per_stream, |_| KEY)?;
    let mut fan_out = FanOut::new(shape);
    fan_out.run(&mut fleet, shape.under_way, Instant::now() + shape.turns.warm_up())?;
    fan_out.events = 0;
    fan_out.micros.clear();
    let meter = Meter::start(server_cpu)?;
    fan_out.run(&mut fleet, shape.under_way, meter.started() + shape.turns.duration())?;
    let outcome = meter.stop(fan_out.micros)?;
    // Counted are events, of which each put makes as many as there are watchers.
    Ok(Outcome { done: fan_out.events, ..outcome })
}

/// Creates watchers on a stream of each connection from `first_link` on, and waits until the servers confirm them.
pub(crate) fn create_watchers(
    fleet: &mut Fleet<Connection>,
    first_link: usize,
    watchers: usize,
    per_stream: usize,
    key_of: impl Fn(usize) -> [u8; 8],
) -> Result<()> {
    let mut message = Vec::new();
    for watcher in 0..watchers {
        let link = first_link + watcher / per_stream;
        let number = watcher % per_stream;
        message.clear();
        // Numbers start at 1, for 0 leaves the choice to the server.
        etcd::watch_create(&key_of(watcher), number as u64 + 1, &mut message);
        let connection = fleet.wire(link);
        if number == 0 {
            connection.start(link as u32, Call::Stream, etcd::WATCH, &message)?;
        } else {
            connection.send(link as u32, &message);
        }
    }
    let (start, mut created, mut broken) = (Instant::now(), 0, None);
    while created < watchers {
        ensure!(start.elapsed() < PATIENCE, "{created} watchers within {PATIENCE:?}");
        fleet.turn(TURN_MAX, &mut |_, _, event| match event {
            Event::Message(message) => match etcd::watch_response(message) {
                Ok(response) if response.is_created => created += 1,
                Ok(_) => broken = Some("a watcher was refused".to_owned()),
                Err(error) => broken = Some(error.to_string()),
            },
            Event::End { .. } => broken = Some("a watch stream ended".to_owned()),
        })?;
        if let Some(broken) = broken {
            bail!(broken);
        }
    }
    Ok(())
}

/// A put on its way to the watchers.
struct Put {
    begun: Instant,
    /// Watchers that it has reached.
    reached: usize,
}

struct FanOut {
    watchers: usize,
    random: SmallRng,
    value: Vec<u8>,
    /// Puts that have not reached all watchers, oldest first.
    puts: VecDeque<Put>,
    /// Puts that have reached all watchers.
    over: usize,
    /// How many events came to each watcher, by stream and by number on its stream.
    came: Vec<Vec<usize>>,
    events: u64,
    /// Of each put that reached all watchers.
    micros: Vec<u32>,
    last_event: Instant,
}

impl FanOut {
    fn new(shape: Shape) -> Self {
        let watchers = shape.watchers;
        Self {
            watchers,
            random: SmallRng::seed_from_u64(watchers as u64),
            value: vec![0; shape.bytes],
            puts: VecDeque::new(),
            over: 0,
            came: vec![vec![0; shape.per_stream]; shape.streams()],
            events: 0,
            micros: Vec::new(),
            last_event: Instant::now(),
        }
    }

    /// Keeps puts under way until a time.
    fn run(&mut self, fleet: &mut Fleet<Connection>, under_way: usize, end: Instant) -> Result<()> {
        while Instant::now() < end {
            while self.puts.len() < under_way {
                self.random.fill(self.value.as_mut_slice());
                self.puts.push_back(Put { begun: Instant::now(), reached: 0 });
                let put = Operation::Put { key: &KEY, value: &self.value };
                fleet.wire(WRITER).request(0, put)?;
            }
            let mut broken = Ok(());
            fleet.turn(TURN_MAX, &mut |link, _, event| {
                let taken = self.take(link, event);
                if taken.is_err() {
                    broken = taken;
                }
            })?;
            broken?;
            ensure!(self.last_event.elapsed() < PATIENCE, "no event for {PATIENCE:?}");
        }
        Ok(())
    }

    fn take(&mut self, link: usize, event: Event<'_>) -> Result<()> {
        match event {
            Event::Message(_) if link == WRITER => {}
            Event::End { succeeded } if link == WRITER => {
                // Its event will never come, and the puts' count would be wrong from here on.
                ensure!(succeeded, "a put failed");
            }
            Event::Message(message) => {
                let response = etcd::watch_response(message)?;
                ensure!(!response.is_canceled, "a watcher was canceled");
                let number = usize::try_from(response.watch)?.wrapping_sub(1);
                self.last_event = Instant::now();
                for _ in 0..response.events {
                    self.arrived(link - 1, number)?;
                }
            }
            Event::End { .. } => bail!("a watch stream ended"),
        }
        Ok(())
    }

    /// One more event came to a watcher; events come in the order of the puts.
    fn arrived(&mut self, stream: usize, number: usize) -> Result<()> {
        let came = self.came.get_mut(stream).and_then(|stream| stream.get_mut(number));
        let Some(came) = came else { bail!("an event for no watcher") };
        let put = self.puts.get_mut(came.wrapping_sub(self.over));
        let Some(put) = put else { bail!("an event of no put") };
        *came += 1;
        put.reached += 1;
        self.events += 1;
        while let Some(put) = self.puts.front().filter(|put| put.reached == self.watchers) {
            let micros = (self.last_event - put.begun).as_micros();
            self.micros.push(u32::try_from(micros).unwrap_or(u32::MAX));
            self.puts.pop_front();
            self.over += 1;
        }
        Ok(())
    }
}
