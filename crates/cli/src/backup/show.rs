//! How backups are printed.

use std::collections::BTreeMap;

use anyhow::Context;
use onefold_backup::{Backup, BackupName, Choice};
use onefold_image::Missing;
use onefold_types::Timestamp;
use serde::Serialize;

use super::flags::Location;
use crate::output::{Format, bytes, fields_of, print_fields, print_rows, time_in_utc};

const HEAD: [&str; 8] = ["backup", "taken (UTC)", "cluster", "keys", "files", "size", "added", ""];

/// A backup as it is printed.
#[derive(Serialize)]
pub struct Summary {
    taken: Timestamp,
    #[serde(skip_serializing_if = "Option::is_none")]
    copied_until: Option<Timestamp>,
    cluster: String,
    /// The keyspaces, with the revision of each.
    keyspaces: BTreeMap<String, u64>,
    buckets: Vec<String>,
    pub keys: u64,
    pub files: u64,
    bytes: u64,
    read_bytes: u64,
    stored_bytes: u64,
    duration_ms: u64,
}

#[derive(Serialize)]
pub struct Row {
    pub name: BackupName,
    #[serde(flatten)]
    pub summary: Option<Summary>,
    pub problem: Option<String>,
    #[serde(skip_serializing_if = "Missing::is_empty")]
    pub missing: Missing,
}

impl From<&Backup> for Summary {
    fn from(backup: &Backup) -> Self {
        let (keyspaces, buckets) = (&backup.image.keyspaces, &backup.image.buckets);
        Self {
            taken: backup.image.taken,
            copied_until: backup.copied_until,
            cluster: backup.image.cluster.to_string(),
            keyspaces: keyspaces
                .iter()
                .map(|it| (it.name.clone(), it.head.revision.get()))
                .collect(),
            buckets: buckets.iter().map(|it| it.name.clone()).collect(),
            keys: keyspaces.iter().map(|it| it.head.keys).sum(),
            files: buckets.iter().map(|it| it.files).sum(),
            bytes: backup.bytes,
            read_bytes: backup.read_bytes,
            stored_bytes: backup.stored_bytes,
            duration_ms: backup.duration_ms,
        }
    }
}

/// Prints all backups in a target, damaged ones too.
pub async fn list(place: &Location, format: Format) -> anyhow::Result<()> {
    let found = place.open().await?.backups().await.with_context(|| place.target.to_string())?;
    let rows: Vec<_> = found
        .iter()
        .map(|found| Row {
            name: found.name,
            summary: found.backup.as_ref().ok().map(Summary::from),
            problem: found.backup.as_ref().err().map(ToString::to_string),
            missing: found.backup.as_ref().map(|backup| backup.missing.clone()).unwrap_or_default(),
        })
        .collect();
    print_rows(format, &HEAD, &rows, |row| {
        let lacks = (!row.missing.is_empty()).then(|| format!("lacks {}", row.missing));
        let of_standby = row.summary.as_ref().and_then(|summary| summary.copied_until);
        let mut cells = cells(row);
        cells.extend(row.problem.clone().or(lacks).or(of_standby.map(describe_standby)));
        cells
    })
}

/// Prints the named backup, or else the newest.
pub async fn one(place: &Location, name: Option<BackupName>, format: Format) -> anyhow::Result<()> {
    let choice = name.map_or(Choice::Newest, Choice::Named);
    let backup = place.open().await?.choose(choice).await;
    let backup = backup.with_context(|| place.target.to_string())?;
    let summary = Summary::from(&backup);
    let keyspaces = Vec::from_iter(summary.keyspaces.keys().cloned()).join(" ");
    let buckets = summary.buckets.join(" ");
    let row =
        Row { name: backup.name, summary: Some(summary), problem: None, missing: backup.missing };
    let mut fields = fields_of(&HEAD, cells(&row));
    fields.extend([("keyspaces", keyspaces), ("buckets", buckets)]);
    fields.extend(backup.copied_until.map(|until| ("source", describe_standby(until))));
    for item in &row.missing.items {
        fields.push(("missing", format!("{}: {}", item.name, item.reason)));
    }
    if row.missing.unnamed() > 0 {
        fields.push(("missing", format!("{} more", row.missing.unnamed())));
    }
    print_fields(format, &row, &fields)
}

/// A standby that does not follow is backed up with the same data again and again.
pub fn describe_standby(copied_until: Timestamp) -> String {
    format!("a standby with its primary's data of {} UTC", time_in_utc(copied_until.get()))
}

fn cells(row: &Row) -> Vec<String> {
    let summary = row.summary.as_ref().map_or_else(Default::default, |it| {
        [
            time_in_utc(it.taken.get()),
            it.cluster.clone(),
            it.keys.to_string(),
            it.files.to_string(),
            bytes(it.bytes),
            bytes(it.stored_bytes),
        ]
    });
    [row.name.to_string()].into_iter().chain(summary).collect()
}
