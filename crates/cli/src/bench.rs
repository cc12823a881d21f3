//! `onefold bench`: load for a cluster that runs, and how it takes it.

use std::time::Duration;

use clap::{Args, Subcommand};
use onefold_client::Client;
use onefold_load::{Load, Measured, files, keys};

use crate::output::{Format, bytes, print_rows};
use crate::size;

/// What is to be measured.
#[derive(Subcommand)]
pub enum BenchCommand {
    /// Files: written, read, appended to by so many clients at once.
    Fs {
        /// What the clients do.
        #[arg(value_enum, required = true)]
        workloads: Vec<files::Workload>,
        #[command(flatten)]
        load: LoadArgs,
        /// Bytes of each file that is written or read, or of each record that is appended. Unless given:
        /// 64M for write and read, 1K for append, 4K for create and get.
        #[arg(long, value_parser = size::parse)]
        size: Option<u64>,
        /// A bucket for it, which must not exist and is removed at the end.
        #[arg(long, default_value = "onefold-bench")]
        bucket: String,
    },
    /// The key-value store: written and read by so many clients at once.
    Kv {
        /// What the clients do.
        #[arg(value_enum, required = true)]
        workloads: Vec<keys::Workload>,
        #[command(flatten)]
        load: LoadArgs,
        /// Bytes of each value.
        #[arg(long, value_parser = size::parse, default_value = "256")]
        size: u64,
        /// Different keys, below a prefix that is deleted at the end.
        #[arg(long, default_value_t = 100_000)]
        keys: u64,
    },
}

/// How much load.
#[derive(Args, Clone, Debug)]
pub struct LoadArgs {
    /// Clients that work at once, each without a pause; several numbers are measured one after another.
    #[arg(long, value_delimiter = ',', default_values_t = [1, 4, 16], value_parser = clap::value_parser!(u16).range(1..=10_000))]
    clients: Vec<u16>,
    /// How long each measurement takes.
    #[arg(long, default_value_t = 5, value_parser = crate::duration::seconds_within(1..=3600_u64))]
    seconds: u64,
}

impl From<LoadArgs> for Load {
    fn from(arguments: LoadArgs) -> Self {
        let clients = arguments.clients.into_iter().map(usize::from).collect();
        Self { clients, duration: Duration::from_secs(arguments.seconds) }
    }
}

/// Runs the verb.
pub async fn run(command: BenchCommand, client: &Client, format: Format) -> anyhow::Result<()> {
    let measured = match command {
        BenchCommand::Fs { workloads, load, size, bucket } => {
            files::run(client, &workloads, &load.into(), size, &bucket).await?
        }
        BenchCommand::Kv { workloads, load, size, keys } => {
            keys::run(client, &workloads, &load.into(), size, keys).await?
        }
    };
    let head = ["what", "clients", "per s", "bytes per s", "p50 ms", "p99 ms", "failed"];
    print_rows(format, &head, &measured, |row: &Measured| {
        vec![
            row.what.clone(),
            row.clients.to_string(),
            format!("{:.0}", row.per_second),
            bytes(row.bytes_per_second as u64),
            format!("{:.2}", row.p50_ms),
            format!("{:.2}", row.p99_ms),
            row.failed.to_string(),
        ]
    })
}
