//! Clients that each do one thing after the other, and how long it takes them.

use std::future::Future;
use std::time::{Duration, Instant};

use anyhow::ensure;
use onefold_worker::spawn;
use rand::Rng;
use serde::Serialize;

/// Pause of a client after a failure, so that an overload is no flood.
const PAUSE: Duration = Duration::from_millis(100);

/// Most clients.
const CLIENTS_MAX: usize = 10_000;

/// How much load there is.
#[derive(Clone, Debug)]
pub struct Load {
    /// The numbers of clients that work at once. Each number is measured by itself.
    pub clients: Vec<usize>,
    /// How long each measurement takes.
    pub duration: Duration,
}

/// One line of the result.
#[derive(Clone, Debug, Serialize)]
pub struct Measured {
    /// The name of the workload.
    pub what: String,
    /// The clients that worked at once.
    pub clients: usize,
    /// Records or operations that succeeded.
    pub per_second: f64,
    /// The bytes of those operations.
    pub bytes_per_second: f64,
    /// The median time of a call.
    pub p50_ms: f64,
    /// The time within which 99 of 100 calls ended.
    pub p99_ms: f64,
    /// Calls that failed.
    pub failed: u64,
}

/// What one call did.
pub(crate) struct Sample {
    pub(crate) operations: u64,
    pub(crate) bytes: u64,
}

#[derive(Default)]
struct Sum {
    operations: u64,
    bytes: u64,
    micros: Vec<u32>,
    failed: u64,
    last: Option<anyhow::Error>,
}

/// Has so many clients call `work` with their number and that of the call, again and again.
///
/// # Errors
/// When no call succeeds: the last reason.
pub(crate) async fn measure<F>(
    what: &str,
    load: &Load,
    work: impl Fn(usize, u64) -> F + Clone + Send + 'static,
) -> anyhow::Result<Vec<Measured>>
where
    F: Future<Output = anyhow::Result<Sample>> + Send + 'static,
{
    let mut measured = Vec::new();
    for &clients in &load.clients {
        ensure!((1..=CLIENTS_MAX).contains(&clients), "there can be 1 to 10,000 clients");
        let began = Instant::now();
        let until = began + load.duration;
        let tasks = (0..clients).map(|client| spawn(call(client, until, work.clone())));
        let sums = futures::future::try_join_all(tasks).await?;
        let seconds = began.elapsed().as_secs_f64();
        let mut sum = Sum::default();
        for one in sums {
            sum.operations += one.operations;
            sum.bytes += one.bytes;
            sum.micros.extend(one.micros);
            sum.failed += one.failed;
            sum.last = one.last.or(sum.last);
        }
        if let Some(error) = sum.last.filter(|_| sum.operations == 0) {
            return Err(error);
        }
        sum.micros.sort_unstable();
        let quantile = |part: f64| {
            let place = (part * sum.micros.len().saturating_sub(1) as f64).round() as usize;
            sum.micros.get(place).map_or(0.0, |micros| f64::from(*micros) / 1000.0)
        };
        measured.push(Measured {
            what: what.to_owned(),
            clients,
            per_second: sum.operations as f64 / seconds,
            bytes_per_second: sum.bytes as f64 / seconds,
            p50_ms: quantile(0.5),
            p99_ms: quantile(0.99),
            failed: sum.failed,
        });
    }
    Ok(measured)
}

async fn call<F>(client: usize, until: Instant, work: impl Fn(usize, u64) -> F) -> Sum
where
    F: Future<Output = anyhow::Result<Sample>>,
{
    let mut sum = Sum::default();
    for number in 0.. {
        let began = Instant::now();
        if began >= until {
            break;
        }
        match work(client, number).await {
            Ok(done) => {
                sum.operations += done.operations;
                sum.bytes += done.bytes;
                sum.micros.push(u32::try_from(began.elapsed().as_micros()).unwrap_or(u32::MAX));
            }
            Err(error) => {
                sum.failed += 1;
                sum.last = Some(error);
                tokio::time::sleep(PAUSE).await;
            }
        }
    }
    sum
}

/// Bytes that nothing can compress or share.
pub(crate) fn random(length: usize) -> bytes::Bytes {
    let mut bytes = vec![0; length];
    rand::rng().fill_bytes(&mut bytes);
    bytes.into()
}
