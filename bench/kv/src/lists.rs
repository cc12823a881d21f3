//! Lists as Kubernetes makes them: all objects of a kind, page by page, at the revision of the first page.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use clap::Args;
use onefold_bench_common::fleet::{Event, Fleet, TURN_MAX};
use onefold_bench_common::process;
use onefold_bench_common::report::{Page, Table};
use onefold_bench_common::statistics::{Meter, Outcome};
use onefold_bench_common::turns::{PAUSE, Turns, count};

use crate::contenders::{Contender, Servers};
use crate::etcd;
use crate::grpc::{Call, Connection};
use crate::load::{self, Load};

#[derive(Args)]
pub(crate) struct Arguments {
    #[command(flatten)]
    servers: Servers,
    /// Objects that exist.
    #[arg(long, default_value = "10000", value_parser = count)]
    objects: usize,
    /// Bytes of each.
    #[arg(long, default_value_t = 10_000)]
    bytes: usize,
    /// Objects of a page.
    #[arg(long, default_value = "500", value_parser = count)]
    page: usize,
    /// Clients, each of which lists again and again.
    #[arg(long, default_value = "50", value_parser = count)]
    clients: usize,
    #[command(flatten)]
    turns: Turns,
}

const FILLING_CLIENTS: usize = 64;
/// Longest wait for a page.
const PATIENCE: Duration = Duration::from_secs(60);

/// Measures the lists of each server.
pub(crate) async fn run(arguments: Arguments) -> Result<()> {
    let Arguments { objects, bytes, page, clients, turns, .. } = arguments;
    println!(
        "{objects} objects of {bytes} bytes; {}; {turns}\noperations are pages of {page}",
        arguments.servers.connections()
    );
    let contenders = arguments.servers.start_etcd_api().await?;
    for contender in &contenders {
        let mut fleet = contender.connect::<Connection>(FILLING_CLIENTS).await?;
        load::fill(&mut fleet, Load::new(turns, FILLING_CLIENTS, objects, bytes))?;
    }
    let mut table = Table::new(format!("lists, {clients} clients"));
    for round in 1..=turns.rounds {
        for contender in &contenders {
            table.add(&contender.name, turn(contender, &arguments).await?);
            let members = contender.members.processes().map(process::resident_bytes);
            let members = members.map(|bytes| Ok(bytes? >> 20));
            let mebibytes = members.collect::<Result<Vec<_>>>()?;
            println!("{} after round {round}: VmRSS {mebibytes:?} MiB", contender.name);
            tokio::time::sleep(PAUSE).await;
        }
    }
    let mut report = Page::default();
    report.add(table);
    report.print();
    Ok(())
}

async fn turn(contender: &Contender, arguments: &Arguments) -> Result<Outcome> {
    let mut fleet = contender.connect(arguments.clients).await?;
    let lister = Lister { next: 0, revision: 0, begun: None };
    let mut listers = vec![lister; arguments.clients];
    list(&mut fleet, &mut listers, arguments, arguments.turns.warm_up())?;
    let meter = Meter::start(|| contender.members.cpu_time())?;
    let micros = list(&mut fleet, &mut listers, arguments, arguments.turns.duration())?;
    meter.stop(micros)
}

#[derive(Clone)]
struct Lister {
    /// The first object of its next page.
    next: usize,
    /// That of its first page; 0 before that.
    revision: u64,
    /// Of the page that is under way.
    begun: Option<Instant>,
}

/// Asks for pages for so long, and waits for the last: they are too large to be left out of a count.
fn list(
    fleet: &mut Fleet<Connection>,
    listers: &mut [Lister],
    &Arguments { objects, bytes, page, .. }: &Arguments,
    time: Duration,
) -> Result<Vec<u32>> {
    let (end, mut micros, mut message) = (Instant::now() + time, Vec::new(), Vec::new());
    loop {
        let goes_on = Instant::now() < end;
        for (client, lister) in listers.iter_mut().enumerate() {
            if goes_on && lister.begun.is_none() {
                message.clear();
                etcd::page(
                    &load::key(lister.next as u32),
                    page as u64,
                    lister.revision,
                    &mut message,
                );
                let link = client % fleet.len();
                fleet.wire(link).start(client as u32, Call::Unary, etcd::RANGE, &message)?;
                lister.begun = Some(Instant::now());
            }
        }
        let Some(oldest) = listers.iter().filter_map(|lister| lister.begun).min() else {
            return Ok(micros);
        };
        ensure!(oldest.elapsed() < PATIENCE, "no page for {PATIENCE:?}");
        let mut is_whole = true;
        fleet.turn(TURN_MAX, &mut |_, client, event| {
            let lister = &mut listers[client as usize];
            match event {
                Event::Message(answer) => {
                    is_whole &= answer.len() > page.min(objects - lister.next) * bytes;
                    (lister.next, lister.revision) = match lister.next + page {
                        next if next < objects => (next, etcd::revision(answer).unwrap_or(0)),
                        _ => (0, 0),
                    };
                }
                Event::End { succeeded } => {
                    is_whole &= succeeded;
                    micros.extend(lister.begun.take().map(|at| at.elapsed().as_micros() as u32));
                }
            }
        })?;
        ensure!(is_whole, "a page was refused, or lacks objects");
    }
}
