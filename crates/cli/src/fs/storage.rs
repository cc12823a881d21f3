//! `onefold fs storage`.

use onefold_client::Client;
use onefold_files::storage::{Code, Redundancy, Storage, StorageInfo, Tolerance};
use onefold_files::{FilePath, FilesError};

use crate::output::{Format, bytes, print_json, print_outcome, print_rows};

pub(super) fn parse(text: &str) -> Result<Storage, String> {
    text.parse().map_err(|error: FilesError| error.to_string())
}

pub(super) async fn of_bucket(
    client: &Client,
    path: &str,
    setting: Option<Storage>,
    format: Format,
) -> anyhow::Result<()> {
    let path: FilePath = path.parse()?;
    let bucket = path.bucket();
    ensure_usage!(path.is_bucket(), "storage is a setting of a whole bucket; give /{bucket}");
    let info = match setting {
        Some(setting) => client.set_storage(bucket, setting).await??,
        None => client.storage(bucket).await??,
    };
    let StorageInfo { storage, code, tolerance, .. } = info;
    let now = Some(Storage::from(code)).filter(|now| *now != storage);
    let now = now.map(|now| format!(" (now {now})")).unwrap_or_default();
    let space = match code {
        Some(code) => {
            format!("takes {:.2} times its size", code.width() as f64 / code.data() as f64)
        }
        // Only three nodes or more survive the loss of one.
        None if tolerance.nodes > 0 => "takes 3.00 times its size".to_owned(),
        None => "has a copy on each node".to_owned(),
    };
    let survival = if tolerance == Tolerance::default() {
        "would not survive the loss of a disk or node".to_owned()
    } else {
        format!("survives the loss of {tolerance}")
    };
    let text = format!("/{bucket}: {storage}{now}; new data {space} and {survival}");
    print_outcome(format, &info, &text)?;
    if let Some(problem) = &info.problem {
        eprintln!("warning: {problem}");
    } else if setting.is_some() && code.is_some() && tolerance.nodes == 0 {
        eprintln!(
            "warning: on a single node, small files and the ends of large ones have one copy for \
             about a minute, until they are coded"
        );
    } else if setting.is_some() && code.is_some() && tolerance.nodes == 1 {
        eprintln!(
            "warning: {storage} does not survive the loss of two nodes here; auto and copies do on five nodes or more"
        );
    } else if setting.is_some() && code.is_some_and(|code| code.parity() > tolerance.disks as usize)
    {
        eprintln!(
            "warning: the fragments of {storage} survive more than the bucket's metadata does now, which needs a \
             majority of its replicas. It gets more by itself, up to nine and one for each node, unless \
             --namespace-replicas was given; `onefold fs storage /{bucket}` then shows the new figure"
        );
    }
    Ok(())
}

pub(super) async fn of_cluster(client: &Client, format: Format) -> anyhow::Result<()> {
    let redundancy = client.redundancy().await??;
    if format == Format::Json {
        return print_json(&redundancy);
    }
    let name = |code: Option<Code>| Storage::from(code).to_string();
    print_rows(
        format,
        &["setting", "stored as", "sealed data", "becomes"],
        &redundancy.classes,
        |it| {
            let target = if it.target == it.code { String::new() } else { name(it.target) };
            vec![it.storage.to_string(), name(it.code), bytes(it.bytes), target]
        },
    )?;
    println!("\nchunks that are still open for writing are not listed");
    summary(&redundancy).inspect(|line| println!("{line}"));
    redundancy.problems.iter().for_each(|problem| eprintln!("warning: {problem}"));
    Ok(())
}

/// One line on what may fail and what is being recoded, if there are chunks.
pub fn summary(redundancy: &Redundancy) -> Option<String> {
    if redundancy.unavailable_chunks > 0 {
        return Some("some chunks have no intact copy; `onefold fs unavailable` lists the files that cannot be read".to_owned());
    }
    let waiting = Some(redundancy.bytes_to_recode()).filter(|waiting| *waiting > 0);
    let waiting = waiting.map(|it| format!("; {} to be recoded", bytes(it))).unwrap_or_default();
    let tolerance = redundancy.tolerance?;
    if tolerance == Tolerance::default() {
        return Some(format!("some files would not survive the loss of a disk or node{waiting}"));
    }
    Some(format!("files still survive the loss of {tolerance}{waiting}"))
}
