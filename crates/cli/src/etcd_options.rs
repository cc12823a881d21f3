//! What can be chosen about the etcd API, for `start` and `dev` alike.

use std::time::Duration;

use anyhow::ensure;
use clap::Args;
use clap::builder::{RangedU64ValueParser, TypedValueParser};
use onefold_kv::limits::{
    REQUEST_BYTES_LIMIT, REQUEST_BYTES_MAX, TXN_OPERATIONS_LIMIT, TXN_OPERATIONS_MAX,
};
use onefold_node::EtcdOptions;

use crate::{duration, size};

/// Bounds of the interval of progress notifications. The lower one is etcd's.
const PROGRESS_INTERVAL_MIN: Duration = Duration::from_millis(100);
const PROGRESS_INTERVAL_MAX: Duration = Duration::from_hours(24);

/// The flags.
#[derive(Args, Clone, Copy, Debug)]
pub struct EtcdArgs {
    /// Most bytes in a request of an etcd client; up to 4128768.
    #[arg(
        long,
        env = "ONEFOLD_ETCD_MAX_REQUEST_BYTES",
        default_value_t = REQUEST_BYTES_MAX,
        value_name = "BYTES",
        value_parser = request_bytes
    )]
    etcd_max_request_bytes: usize,

    /// Most operations in a transaction of an etcd client; up to 8192.
    #[arg(
        long,
        env = "ONEFOLD_ETCD_MAX_TXN_OPS",
        default_value_t = TXN_OPERATIONS_MAX,
        value_name = "COUNT",
        value_parser = up_to(TXN_OPERATIONS_LIMIT)
    )]
    etcd_max_txn_ops: usize,

    /// How often a watch with progress_notify that has no events is told the current revision; 100ms
    /// to 24h [default: 5s].
    #[arg(
        long,
        aliases = ["watch-progress-notify-interval", "experimental-watch-progress-notify-interval"],
        env = "ONEFOLD_ETCD_WATCH_PROGRESS_NOTIFY_INTERVAL",
        value_name = "TIME",
        value_parser = progress_interval
    )]
    etcd_watch_progress_notify_interval: Option<Duration>,
}

fn progress_interval(text: &str) -> anyhow::Result<Duration> {
    // Other flags read a number alone as hours, which nobody means here.
    ensure!(text.ends_with(char::is_alphabetic), "it needs a unit, as in 500ms, 5s or 10m");
    let interval = duration::parse(text)?;
    let is_within = (PROGRESS_INTERVAL_MIN..=PROGRESS_INTERVAL_MAX).contains(&interval);
    ensure!(is_within, "give a time from 100ms to 24h");
    Ok(interval)
}

fn request_bytes(text: &str) -> anyhow::Result<usize> {
    let bytes = usize::try_from(size::parse(text)?)?;
    ensure!((1..=REQUEST_BYTES_LIMIT).contains(&bytes), "give 1 to {REQUEST_BYTES_LIMIT} bytes");
    Ok(bytes)
}

fn up_to(limit: usize) -> impl TypedValueParser<Value = usize> {
    RangedU64ValueParser::<usize>::new().range(1..=limit as u64)
}

impl Default for EtcdArgs {
    fn default() -> Self {
        Self {
            etcd_max_request_bytes: REQUEST_BYTES_MAX,
            etcd_max_txn_ops: TXN_OPERATIONS_MAX,
            etcd_watch_progress_notify_interval: None,
        }
    }
}

impl EtcdArgs {
    /// What a node is told.
    pub fn options(&self) -> EtcdOptions {
        let defaults = EtcdOptions::default();
        let progress_interval =
            self.etcd_watch_progress_notify_interval.unwrap_or(defaults.progress_interval);
        EtcdOptions {
            progress_interval,
            request_bytes_max: self.etcd_max_request_bytes,
            txn_operations_max: self.etcd_max_txn_ops,
            ..defaults
        }
    }

    /// The same flags for another process.
    pub fn arguments(&self) -> Vec<String> {
        let mut arguments = vec![
            format!("--etcd-max-request-bytes={}", self.etcd_max_request_bytes),
            format!("--etcd-max-txn-ops={}", self.etcd_max_txn_ops),
        ];
        if let Some(interval) = self.etcd_watch_progress_notify_interval {
            let milliseconds = interval.as_millis();
            arguments.push(format!("--etcd-watch-progress-notify-interval={milliseconds}ms"));
        }
        arguments
    }
}

#[cfg(test)]
mod tests {
    use clap::{CommandFactory, Parser};

    use super::*;

    #[derive(Parser)]
    struct Test {
        #[command(flatten)]
        etcd: EtcdArgs,
    }

    fn parse(arguments: Vec<String>) -> Result<EtcdArgs, clap::Error> {
        let words = ["test".to_owned()].into_iter().chain(arguments);
        Test::try_parse_from(words).map(|test| test.etcd)
    }

    #[test]
    fn the_progress_interval_is_taken_under_etcds_names_and_passed_on() {
        for prefix in ["etcd-", "", "experimental-"] {
            let flag = format!("--{prefix}watch-progress-notify-interval=1m30s");
            let passed_on = parse(parse(vec![flag]).unwrap().arguments()).unwrap();
            assert_eq!(passed_on.options().progress_interval, Duration::from_secs(90));
        }
        assert_eq!(EtcdArgs::default().options().progress_interval, Duration::from_secs(5));
        for refused in ["5", "0s", "99ms", "25h", "soon", ""] {
            assert!(progress_interval(refused).is_err(), "{refused}");
        }
    }

    #[test]
    fn the_help_names_the_limits() {
        let help = Test::command().render_help().to_string();
        // Wherever its lines end.
        let help = help.split_whitespace().collect::<Vec<_>>().join(" ");
        for limit in [REQUEST_BYTES_LIMIT, TXN_OPERATIONS_LIMIT] {
            assert!(help.contains(&format!("up to {limit}")), "{help}");
        }
    }
}
