//! `onefold kv lease`.

use std::sync::Arc;

use anyhow::bail;
use clap::Subcommand;
use onefold_kv::concurrency::{keep_alive, refresh};
use onefold_kv::{Kv, KvError, LeaseGrantRequest, LeaseId, LeaseTimeToLiveRequest};

use super::text::{Text, parse_lease};
use crate::output::{Format, print_json, print_rows};

/// What can be done with leases.
#[derive(Subcommand)]
pub enum LeaseCommand {
    /// Create a lease and print its id. etcdctl's `grant` works too.
    Create {
        /// How long it lives without being kept alive: seconds, or a duration such as 10m.
        #[arg(value_parser = crate::duration::seconds::<i64>)]
        ttl: i64,
    },
    /// End a lease and delete its keys. etcdctl's `revoke` works too.
    Remove {
        /// The lease.
        #[arg(value_parser = parse_lease)]
        id: LeaseId,
    },
    /// Keep a lease alive until Ctrl-C.
    KeepAlive {
        /// The lease.
        #[arg(value_parser = parse_lease)]
        id: LeaseId,
        /// Only once.
        #[arg(long)]
        once: bool,
    },
    /// Show the time that a lease has left, and its keys. etcdctl's `timetolive` works too.
    Show {
        /// The lease.
        #[arg(value_parser = parse_lease)]
        id: LeaseId,
    },
    /// List the leases.
    List,
}

/// Runs the verb.
pub async fn run(command: LeaseCommand, kv: &Arc<dyn Kv>, format: Format) -> anyhow::Result<()> {
    match command {
        LeaseCommand::Create { ttl } => {
            let granted =
                kv.lease_grant(LeaseGrantRequest { id: LeaseId::NONE, ttl_seconds: ttl }).await?.id;
            match format {
                Format::Json => print_json(&serde_json::json!({ "lease": granted.to_string() }))?,
                Format::Table => println!("{granted}"),
            }
        }
        LeaseCommand::Remove { id } => {
            kv.lease_revoke(id).await?;
        }
        LeaseCommand::KeepAlive { id, once: true } => {
            refresh(&**kv, id).await?;
        }
        LeaseCommand::KeepAlive { id, once: false } => bail!(keep_alive(&**kv, id).await),
        LeaseCommand::Show { id } => time_to_live(&**kv, id, format).await?,
        LeaseCommand::List => {
            let leases = kv.leases().await?.leases;
            let leases: Vec<String> = leases.iter().map(LeaseId::to_string).collect();
            print_rows(format, &["lease"], &leases, |lease| vec![lease.clone()])?;
        }
    }
    Ok(())
}

async fn time_to_live(kv: &dyn Kv, id: LeaseId, format: Format) -> anyhow::Result<()> {
    let answer = kv.lease_time_to_live(LeaseTimeToLiveRequest { id, keys: true }).await?;
    if answer.ttl_seconds < 0 {
        bail!(KvError::LeaseNotFound { id });
    }
    let keys: Vec<Text> = answer.keys.into_iter().map(Text).collect();
    if format == Format::Json {
        return print_json(&serde_json::json!({
            "lease": id.to_string(),
            "granted_s": answer.granted_ttl_seconds,
            "left_s": answer.ttl_seconds,
            "keys": keys,
        }));
    }
    println!("lease {id}: {} s of {} s left", answer.ttl_seconds, answer.granted_ttl_seconds);
    Ok(keys.iter().try_for_each(Text::print)?)
}
