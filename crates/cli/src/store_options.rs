//! Flags of `onefold start` about the key-value store, named like etcd's.

use anyhow::Context;
use clap::{Args, ValueEnum};
use onefold_kv::{AutoCompaction, KvOptions, QUOTA_BYTES_DEFAULT};

use crate::usage::WrongUsage;
use crate::{duration, size};

/// What bounds the key-value store. The node that leads says it for all.
#[derive(Args)]
pub struct StoreArgs {
    /// Most bytes of data and history in the key-value store: 0 is the default of 8 GiB, -1 means no
    /// limit.
    #[arg(
        long,
        env = "ONEFOLD_ETCD_QUOTA_BYTES",
        default_value_t = 0,
        value_name = "BYTES",
        allow_negative_numbers = true,
        value_parser = quota
    )]
    etcd_quota_bytes: i64,

    /// How automatic compaction measures the history that it keeps.
    #[arg(long, env = "ONEFOLD_ETCD_AUTO_COMPACTION_MODE", default_value = "periodic")]
    etcd_auto_compaction_mode: Mode,

    /// How much history is kept: a time such as 30m or 1h (a number alone is hours), or a number of
    /// revisions; 0 keeps all [default: 1h, or 10000 revisions].
    #[arg(long, env = "ONEFOLD_ETCD_AUTO_COMPACTION_RETENTION", value_name = "TIME|NUMBER")]
    etcd_auto_compaction_retention: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Mode {
    /// By age.
    Periodic,
    /// By number.
    Revision,
}

impl StoreArgs {
    /// What the flags say.
    pub fn options(&self) -> anyhow::Result<KvOptions> {
        let quota_bytes = match self.etcd_quota_bytes {
            0 => QUOTA_BYTES_DEFAULT,
            quota => u64::try_from(quota).unwrap_or(0),
        };
        let mode = self.etcd_auto_compaction_mode;
        let retention = self.etcd_auto_compaction_retention.as_deref();
        let auto_compaction = auto_compaction(mode, retention.unwrap_or(mode.default()))
            .map_err(|error| WrongUsage(format!("--etcd-auto-compaction-retention: {error:#}")))?;
        Ok(KvOptions { quota_bytes, auto_compaction, ..KvOptions::default() })
    }
}

impl Mode {
    fn default(self) -> &'static str {
        match self {
            Self::Periodic => "1h",
            Self::Revision => "10000",
        }
    }
}

/// Reads a size, or a negative number as etcd takes it.
fn quota(text: &str) -> anyhow::Result<i64> {
    if let Ok(number) = text.parse() {
        return Ok(number);
    }
    i64::try_from(size::parse(text)?).with_context(|| format!("{text} is too large"))
}

fn auto_compaction(mode: Mode, retention: &str) -> anyhow::Result<AutoCompaction> {
    if retention == "0" {
        return Ok(AutoCompaction::Off);
    }
    Ok(match mode {
        Mode::Periodic => AutoCompaction::Periodic { retention: duration::parse(retention)? },
        Mode::Revision => {
            let retention = retention.parse();
            AutoCompaction::Revision {
                retention: retention.context("in this mode it is a number of revisions")?,
            }
        }
    })
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn the_mode_says_what_the_retention_means() {
        let retention = Duration::from_secs(600);
        let read = |mode, text| auto_compaction(mode, text).expect("good flags");
        assert_eq!(read(Mode::Periodic, "10m"), AutoCompaction::Periodic { retention });
        assert_eq!(read(Mode::Revision, "10"), AutoCompaction::Revision { retention: 10 });
        assert_eq!(read(Mode::Revision, "0"), AutoCompaction::Off);
        assert!(auto_compaction(Mode::Revision, "1h").is_err());
    }
}
