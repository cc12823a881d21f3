//! `onefold fs storage` and `onefold fs unavailable`.

use anyhow::ensure;
use futures::{StreamExt, stream};
use onefold_client::Client;
use onefold_files::storage::{Code, Redundancy, Storage, StorageInfo, Tolerance};
use onefold_files::{FilePath, FilesError};

use crate::output::{Format, bytes, plain, print_json, print_outcome, print_rows};

/// Buckets that are searched at once.
const SEARCHES_MAX: usize = 16;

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
    ensure!(path.is_bucket(), "storage is a setting of a whole bucket; give /{bucket}");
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
        return Some("some files cannot be read; `onefold fs unavailable` lists them".to_owned());
    }
    let waiting = Some(redundancy.bytes_to_recode()).filter(|waiting| *waiting > 0);
    let waiting = waiting.map(|it| format!("; {} to be recoded", bytes(it))).unwrap_or_default();
    let tolerance = redundancy.tolerance?;
    if tolerance == Tolerance::default() {
        return Some(format!("some files would not survive the loss of a disk or node{waiting}"));
    }
    Some(format!("files still survive the loss of {tolerance}{waiting}"))
}

/// Prints paths as they are found; as JSON, a string on each line.
pub(super) async fn unavailable(client: &Client, format: Format) -> anyhow::Result<()> {
    let (mut buckets, mut is_complete) = searchable_buckets(client).await?;
    // The count spares a search. Only operators get it; any other failure shows again below.
    let chunks =
        client.redundancy().await.ok().and_then(Result::ok).map(|it| it.unavailable_chunks);
    if chunks == Some(0) {
        buckets.clear();
    }
    let search =
        |name: String| async move { (print_unavailable(client, &name, format).await, name) };
    let mut searches = stream::iter(buckets).map(search).buffer_unordered(SEARCHES_MAX);
    let mut files = 0;
    while let Some((found, bucket)) = searches.next().await {
        match found {
            Ok(found) => files += found,
            Err(error) if matches!(error.downcast_ref(), Some(FilesError::NoSuchBucket { .. })) => {
            }
            Err(error) if error.is::<std::io::Error>() => return Err(error),
            Err(error) => {
                eprintln!("warning: /{bucket} was not searched: {error:#}");
                is_complete = false;
            }
        }
    }
    let chunks = chunks.unwrap_or(0);
    ensure!(
        chunks == 0,
        "unreadable chunks: {chunks}; their files are listed for the buckets that you may list"
    );
    ensure!(files == 0, "unreadable files: {files}; an operator's `onefold doctor` says why");
    ensure!(is_complete, "the files of the buckets named above may be unreadable");
    Ok(())
}

/// The buckets whose groups answer, and whether those are all. The others get a warning.
async fn searchable_buckets(client: &Client) -> anyhow::Result<(Vec<String>, bool)> {
    let error = match client.files().list_buckets().await {
        Ok(all) => return Ok((all.into_iter().map(|it| it.name).collect(), true)),
        Err(error @ FilesError::Unavailable { .. }) => error,
        Err(error) => return Err(error.into()),
    };
    // The listing needs every group. The root has the names too, but does not show them to every user.
    let Ok(Ok(groups)) = client.namespace_groups().await else {
        let hint =
            "no bucket was searched (an administrator can skip a failed group other than `files`)";
        return Err(anyhow::Error::new(error).context(hint));
    };
    let (mut names, mut are_all) = (Vec::new(), true);
    for group in groups {
        let buckets = group.buckets.into_iter().map(|it| it.name);
        match group.problem {
            None => names.extend(buckets),
            Some(problem) => {
                buckets.for_each(|it| eprintln!("warning: /{it} was not searched: {problem}"));
                are_all = false;
            }
        }
    }
    Ok((names, are_all))
}

/// Answers how many files of the bucket it has printed.
async fn print_unavailable(client: &Client, bucket: &str, format: Format) -> anyhow::Result<usize> {
    let (mut files, mut from) = (0, None);
    loop {
        let page = client.unavailable_files(bucket, from).await??;
        files += page.paths.len();
        for path in &page.paths {
            print_outcome(format, path, &plain(path.clone()))?;
        }
        let Some(next) = page.next else { return Ok(files) };
        from = Some(next);
    }
}
