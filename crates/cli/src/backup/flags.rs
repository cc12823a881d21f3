//! Flags that several verbs of `onefold backup` share.

use std::path::PathBuf;

use anyhow::Context;
use clap::Args;
use onefold_admin::{BackupTarget, Retention};
use onefold_backup::Repository;
use onefold_cipher::Key;
use onefold_s3_client::{Role, S3Flags, Settings, environment};
use onefold_types::Timestamp;

use crate::security::keys;
use crate::size;
use crate::usage::WrongUsage;

/// Where backups are, and what opens them.
#[derive(Args)]
pub struct TargetArgs {
    /// A folder, or s3://BUCKET/PREFIX. The access key is found as AWS's tools find it.
    target: String,
    /// The key of encrypted backups, as `openssl rand -hex 32` makes one. Keep a copy elsewhere.
    #[arg(long, env = "ONEFOLD_BACKUP_KEY_FILE", value_name = "FILE")]
    key_file: Option<PathBuf>,
    /// The same with the key that this shell command prints.
    #[arg(
        long,
        env = "ONEFOLD_BACKUP_KEY_COMMAND",
        hide_env_values = true,
        value_name = "COMMAND",
        conflicts_with = "key_file"
    )]
    key_command: Option<String>,
    /// The URL of the S3 service [default: AWS_ENDPOINT_URL, the profile's, or AWS].
    #[arg(long, env = "ONEFOLD_BACKUP_S3_ENDPOINT", value_name = "URL")]
    s3_endpoint: Option<String>,
    /// Its region [default: AWS_REGION, the profile's, or us-east-1].
    #[arg(long, env = "ONEFOLD_BACKUP_REGION")]
    region: Option<String>,
    /// The profile in ~/.aws that has the access key [default: AWS_PROFILE].
    #[arg(long, env = "ONEFOLD_BACKUP_PROFILE", value_name = "NAME")]
    profile: Option<String>,
    /// The CA certificates to trust there [default: AWS_CA_BUNDLE, the profile's, or the system's].
    #[arg(long, env = "ONEFOLD_BACKUP_CA_BUNDLE", value_name = "FILE")]
    ca_bundle: Option<String>,
}

/// A target with its key.
pub struct Location {
    pub target: BackupTarget,
    pub role: Option<Role>,
    pub key: Option<Key>,
}

impl TargetArgs {
    /// Reads the files and variables that they name.
    pub fn place(self) -> anyhow::Result<Location> {
        let Self { s3_endpoint: endpoint, region, profile, ca_bundle, .. } = self;
        let flags = S3Flags { endpoint, region, profile, ca_bundle };
        let text = &self.target;
        let (target, role) = if text.starts_with("s3://") {
            crate::usage::s3_location(text)?;
            let (s3, role) = Settings::load(flags, &environment)?.target(text)?;
            (BackupTarget::S3(s3.into()), role)
        } else {
            let path = std::path::absolute(text).ok().filter(|_| !text.contains("://"));
            let path = path.and_then(|path| path.into_os_string().into_string().ok());
            let bad = || {
                WrongUsage(format!(
                    "{text:?} is not a target; write a folder or s3://BUCKET/PREFIX"
                ))
            };
            (BackupTarget::Folder(path.with_context(bad)?), None)
        };
        Ok(Location {
            target,
            role,
            key: keys::fetch(self.key_file.as_deref(), self.key_command.as_deref())?,
        })
    }
}

impl Location {
    /// The backups that are there.
    pub async fn open(&self) -> anyhow::Result<Repository> {
        let repository = Repository::open(&self.target, self.role.clone(), self.key.as_ref()).await;
        repository.with_context(|| self.target.to_string())
    }
}

/// The throttle.
#[derive(Args)]
pub struct RateArgs {
    /// Move at most so much a second, like 50M, counted before compression; 0 for no limit.
    #[arg(long, value_name = "BYTES", value_parser = size::parse_rate, default_value = "0")]
    pub bytes_per_second: u64,
}

/// Which backups stay: each that one of the flags asks for.
#[derive(Args)]
pub struct KeepArgs {
    /// Keep so many of the newest backups. Without any --keep flag, all stay.
    #[arg(long, value_name = "N", value_parser = count())]
    keep_last: Option<u32>,
    /// Keep the newest of each of so many days (UTC) that have one.
    #[arg(long, value_name = "N", value_parser = count())]
    keep_daily: Option<u32>,
    /// The same for weeks.
    #[arg(long, value_name = "N", value_parser = count())]
    keep_weekly: Option<u32>,
    /// The same for months.
    #[arg(long, value_name = "N", value_parser = count())]
    keep_monthly: Option<u32>,
}

fn count() -> clap::builder::RangedI64ValueParser<u32> {
    clap::value_parser!(u32).range(1..)
}

impl KeepArgs {
    /// None if all stay.
    pub fn retention(&self) -> Option<Retention> {
        let counts = [self.keep_last, self.keep_daily, self.keep_weekly, self.keep_monthly];
        let [last, daily, weekly, monthly] = counts.map(Option::unwrap_or_default);
        Some(Retention { last, daily, weekly, monthly }).filter(|it| *it != Retention::default())
    }
}

/// Reads a bucket, and a folder or file in it.
pub fn path(text: &str) -> Result<(String, String), &'static str> {
    let text = text.strip_prefix('/').unwrap_or(text);
    match text.split_once('/').unwrap_or((text, "")) {
        ("", _) => Err("write /BUCKET, /BUCKET/FOLDER or /BUCKET/FILE"),
        (bucket, path) => Ok((bucket.to_owned(), path.to_owned())),
    }
}

/// Reads a time with its offset, or one in UTC as tables show them.
pub fn moment(text: &str) -> Result<Timestamp, &'static str> {
    let text = text.strip_suffix(" UTC").unwrap_or(text).replace(" +", "+").replace(" -", "-");
    let in_utc = || jiff::tz::Offset::UTC.to_timestamp(text.parse().ok()?).ok();
    let moment = text.parse::<jiff::Timestamp>().ok().or_else(in_utc);
    moment
        .and_then(|moment| u64::try_from(moment.as_millisecond()).ok())
        .map(Timestamp)
        .ok_or("write a time like '2026-12-25 18:30:00' (UTC) or 2026-12-25T19:30:00+01:00")
}

/// The latest time that is printed as this one. Lists leave out the fraction of a second at which a backup was taken.
pub fn end_of_second(moment: Timestamp) -> Timestamp {
    let has_fraction = !moment.get().is_multiple_of(1000);
    if has_fraction { moment } else { Timestamp(moment.get() + 999) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_without_an_offset_is_in_utc() {
        for text in [
            "1970-01-02 00:00:01",
            "1970-01-02 00:00:01 UTC",
            "1970-01-02T00:00:01Z",
            "1970-01-02T01:00:01+01:00",
            "1970-01-01 23:00:01 -01:00",
        ] {
            assert_eq!(moment(text), Ok(Timestamp(86_401_000)), "{text}");
        }
        for text in ["", "yesterday", "1969-01-01", "2026-02-30"] {
            assert!(moment(text).is_err(), "{text}");
        }
    }
}
