//! Load on the key-value store.

use std::sync::Arc;

use anyhow::ensure;
use clap::ValueEnum;
use onefold_client::Client;
use onefold_kv::limits::REQUEST_BYTES_MAX;
use onefold_kv::{DeleteRangeRequest, Kv, PutRequest, RangeRequest};

use crate::measure::{Load, Measured, Sample, measure, random};

/// In front of all keys.
const PREFIX: &str = "onefold-bench/";

/// What the clients do.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Workload {
    /// Write random keys.
    Put,
    /// Read random keys, as they are after all that was acknowledged before.
    Get,
    /// Read random keys as the nearest node has them.
    GetLocal,
}

/// Measures each workload on so many `keys` with values of `size` bytes, and deletes them afterwards.
///
/// # Errors
/// When the sizes are out of range, or no call of a workload succeeds.
pub async fn run(
    client: &Client,
    workloads: &[Workload],
    load: &Load,
    size: u64,
    keys: u64,
) -> anyhow::Result<Vec<Measured>> {
    ensure!(keys > 0, "at least one key is needed");
    let size = usize::try_from(size).unwrap_or(usize::MAX);
    ensure!(size < REQUEST_BYTES_MAX, "a value has less than {REQUEST_BYTES_MAX} bytes");
    let kv = client.kv();
    let mut measured = Vec::new();
    for &workload in workloads {
        let what = workload.to_possible_value().map(|value| value.get_name().to_owned());
        let store = kv.clone();
        let value = random(size);
        let work = move |_: usize, _: u64| {
            let store = store.clone();
            let value = value.clone();
            let key = format!("{PREFIX}{:08}", rand::random::<u64>() % keys);
            async move {
                let bytes = (key.len() + size) as u64;
                match workload {
                    Workload::Put => drop(store.put(PutRequest::new(key, value)).await?),
                    Workload::Get => drop(store.range(RangeRequest::key(key)).await?),
                    Workload::GetLocal => {
                        let request = RangeRequest { serializable: true, ..RangeRequest::key(key) };
                        drop(store.range(request).await?);
                    }
                }
                Ok(Sample { operations: 1, bytes })
            }
        };
        let rows = measure(&what.unwrap_or_default(), load, work).await;
        if rows.is_err() {
            clear(&kv).await?;
        }
        measured.extend(rows?);
    }
    clear(&kv).await?;
    Ok(measured)
}

async fn clear(kv: &Arc<dyn Kv>) -> anyhow::Result<()> {
    let RangeRequest { key, range_end, .. } = RangeRequest::prefix(PREFIX);
    kv.delete_range(DeleteRangeRequest { key, range_end, prev_kv: false }).await?;
    Ok(())
}
