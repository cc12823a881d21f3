//! How long a service with a large state pauses for a new backup.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::PathBuf;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Result, anyhow, bail};
use clap::Args;
use rand::Rng;

use crate::Common;
use crate::cluster::{Cluster, address, node};
use crate::wire::command;

const VALUE_BYTES: usize = 1 << 20;

/// Pause between two requests of the client that uses the service lightly.
const PAUSE: Duration = Duration::from_millis(1);

/// Requests after the backup is there.
const AFTER: Duration = Duration::from_secs(3);

#[derive(Args)]
pub(crate) struct Arguments {
    #[command(flatten)]
    common: Common,
    /// The Redis example, compiled.
    #[arg(long)]
    module: PathBuf,
    /// How much it holds.
    #[arg(long, default_value_t = 256)]
    mib: usize,
    /// How often the backup is killed.
    #[arg(long, default_value_t = 3)]
    rounds: u32,
}

pub(crate) fn run(arguments: &Arguments) -> Result<()> {
    let Arguments { common, module, mib, rounds } = arguments;
    let cluster = Cluster::start(&common.onefold, &common.data_dir, common.base_port, 3)?;
    cluster.deploy(module, "keys", 0, &["--memory", "2G", "--protocol", "tcp"])?;
    let status = cluster.wait_for_state("keys", "protected")?;
    let mut client = TcpStream::connect(address(&status, node(&status, "primary")?)?)?;
    let mut value = vec![0; VALUE_BYTES];
    for number in 0..*mib {
        rand::rng().fill_bytes(&mut value);
        let key = format!("value-{number}");
        let head = format!("*3\r\n$3\r\nSET\r\n${}\r\n{key}\r\n${VALUE_BYTES}\r\n", key.len());
        client.write_all(&[head.as_bytes(), &value, b"\r\n"].concat())?;
        answer(&mut client)?;
    }
    println!("{mib} MiB of random values; one client writes every {PAUSE:?}; the backup is killed");
    for _ in 0..*rounds {
        let status = cluster.wait_for_state("keys", "protected")?;
        let (primary, backup) = (node(&status, "primary")?, node(&status, "backup")?);
        let mut client = TcpStream::connect(address(&status, primary)?)?;
        client.set_nodelay(true)?;
        let (killed_at, seen, there_after) = thread::scope(|scope| -> Result<_> {
            let watching = scope.spawn(|| -> Result<_> {
                thread::sleep(Duration::from_secs(1));
                let killed_at = Instant::now();
                cluster.act("kill", backup)?;
                cluster.wait_for("new backup", || {
                    let status = cluster.status("keys")?;
                    Ok(status["state"] == "protected" && node(&status, "backup")? != backup)
                })?;
                Ok((killed_at, killed_at.elapsed()))
            });
            let (mut seen, mut until) = (Vec::new(), None);
            while until.is_none_or(|until| Instant::now() < until) {
                let asked_at = Instant::now();
                client.write_all(&command(&["INCR", "counter"]))?;
                answer(&mut client)?;
                seen.push((asked_at, asked_at.elapsed()));
                thread::sleep(PAUSE);
                if until.is_none() && watching.is_finished() {
                    until = Some(Instant::now() + AFTER);
                }
            }
            let (killed_at, there_after) =
                watching.join().map_err(|_| anyhow!("nobody was killed"))??;
            Ok((killed_at, seen, there_after))
        })?;
        // The first pause is that until the death is noticed; what comes after it is the transfer's.
        let death = seen
            .iter()
            .enumerate()
            .filter(|(_, (at, took))| *at + *took >= killed_at && *at < killed_at + AFTER)
            .max_by_key(|(_, (_, took))| *took);
        let Some((noticed, (_, silence))) = death else { bail!("no request after the death") };
        let mut later: Vec<Duration> = seen[noticed + 1..].iter().map(|(_, took)| *took).collect();
        later.sort_unstable();
        let ms = |took: Duration| took.as_secs_f64() * 1e3;
        println!(
            "{:.0} ms until the death is noticed; protected again after {:.1} s; longest pauses since: {:.0}, {:.0}, {:.0} ms; median {:.2} ms",
            ms(*silence),
            there_after.as_secs_f64(),
            ms(later[later.len() - 1]),
            ms(later[later.len() - 2]),
            ms(later[later.len() - 3]),
            ms(later[later.len() / 2]),
        );
        cluster.act("start", backup)?;
        thread::sleep(AFTER);
    }
    Ok(())
}

/// Reads one short answer.
fn answer(client: &mut TcpStream) -> Result<()> {
    let (mut answer, mut buffer) = (Vec::new(), [0; 1024]);
    while !answer.ends_with(b"\r\n") {
        match client.read(&mut buffer)? {
            0 => bail!("the service closed a connection"),
            count => answer.extend_from_slice(&buffer[..count]),
        }
    }
    if answer.starts_with(b"-") {
        bail!("refused: {}", String::from_utf8_lossy(&answer));
    }
    Ok(())
}
