//! `onefold fs check` and `onefold fs unavailable`: one check, printed in two ways.

use std::collections::BTreeSet;
use std::sync::{Mutex, MutexGuard};

use anyhow::{bail, ensure};
use futures::{StreamExt, stream};
use onefold_admin::ReportParts;
use onefold_client::{Client, ClientError};
use onefold_files::check::{CheckPage, CheckRequest, UnreadableFile};
use onefold_files::{FilePath, FilesError, Totals};
use onefold_transport::RemoteCode;
use serde_json::json;

use crate::output::{Format, bytes, counted, plain, print_json, print_outcome};

/// Buckets that are searched at once.
const SEARCHES_MAX: usize = 16;

/// The flags of both verbs.
#[derive(clap::Args)]
pub struct CheckArgs {
    /// A bucket, a folder or a file [default: all buckets].
    pub(super) path: Option<String>,
    /// Also read every byte, which finds damage that no scrub or reader has met yet.
    #[arg(long)]
    read: bool,
}

/// What is printed of an unreadable file.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Detail {
    Name,
    Reason,
}

/// Runs `fs check`.
pub(super) async fn report(
    client: &Client,
    arguments: CheckArgs,
    format: Format,
) -> anyhow::Result<()> {
    let found = Search::run(client, arguments, Detail::Reason, format).await?;
    let value = json!({
        "files": found.checked.files,
        "bytes": found.checked.bytes,
        "unreadable": found.kept,
        "is_complete": found.gap.is_none(),
    });
    let files = counted(found.checked.files, "file");
    let text =
        format!("checked {files}, {}: {} unreadable", bytes(found.checked.bytes), found.unreadable);
    print_outcome(format, &value, &text)?;
    found.verdict(
        "start unreachable nodes, mount missing disks, and give the disks of removed nodes to a running one with `onefold \
         disk add --take-over`; or else restore the files from a backup or a standby",
    )
}

/// Runs `fs unavailable`. As JSON it prints one array. Only without any argument do unreadable files get a line
/// each, which is the form that was released.
pub(super) async fn list(
    client: &Client,
    arguments: CheckArgs,
    format: Format,
) -> anyhow::Result<()> {
    let found = Search::run(client, arguments, Detail::Name, format).await?;
    if format == Format::Json && (found.unreadable == 0 || !found.names.is_empty()) {
        print_json(&found.names)?;
    }
    found.verdict("`onefold fs check` says why, or `onefold doctor` while an upgrade is unfinished")
}

/// The names below a folder whose latest version cannot be read.
pub(super) async fn unreadable_below(
    client: &Client,
    folder: &FilePath,
) -> anyhow::Result<BTreeSet<String>> {
    let prefix = format!("/{}/{}", folder.bucket(), folder.key());
    let mut names = BTreeSet::new();
    let add = |page: CheckPage| {
        let latest = page.unreadable.iter().filter(|file| file.version.is_none());
        names.extend(latest.filter_map(|file| file.path.strip_prefix(&prefix)).map(str::to_owned));
        Ok(())
    };
    check_pages(client, CheckRequest::new(folder.clone()), add).await?;
    Ok(names)
}

async fn check_pages(
    client: &Client,
    mut request: CheckRequest,
    mut take: impl FnMut(CheckPage) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    loop {
        let mut page = client.check_files(&request).await??;
        let next = page.next.take();
        take(page)?;
        let Some(next) = next else { return Ok(()) };
        request.from = next;
    }
}

#[derive(Default)]
struct Found {
    checked: Totals,
    unreadable: u64,
    /// The unreadable files that are printed at the end, as one JSON document.
    kept: Vec<UnreadableFile>,
    /// The names that are printed at the end, as one JSON array.
    names: Vec<String>,
    /// Why there may be further ones.
    gap: Option<&'static str>,
}

impl Found {
    fn verdict(&self, remedy: &str) -> anyhow::Result<()> {
        ensure!(self.unreadable == 0, "unreadable files: {}; {remedy}", self.unreadable);
        if let Some(gap) = self.gap {
            bail!(gap);
        }
        Ok(())
    }
}

struct Search<'a> {
    client: &'a Client,
    reads_bytes: bool,
    prints_array: bool,
    detail: Detail,
    format: Format,
    found: Mutex<Found>,
}

impl<'a> Search<'a> {
    async fn run(
        client: &'a Client,
        arguments: CheckArgs,
        detail: Detail,
        format: Format,
    ) -> anyhow::Result<Found> {
        let prints_array = format == Format::Json && (arguments.path.is_some() || arguments.read);
        let search = Self {
            client,
            prints_array,
            reads_bytes: arguments.read,
            detail,
            format,
            found: Mutex::default(),
        };
        match arguments.path.as_deref() {
            None | Some("/") => search.all_buckets().await?,
            Some(path) => search.file_or_folder(path.parse()?).await?,
        }
        Ok(std::mem::take(&mut *search.found()))
    }

    fn found(&self) -> MutexGuard<'_, Found> {
        self.found.lock().expect("a panic ends the command")
    }

    async fn file_or_folder(&self, path: FilePath) -> anyhow::Result<()> {
        if path.is_bucket() {
            return self.bucket(path.bucket()).await;
        }
        self.check(path.clone()).await?;
        if !path.is_directory() {
            self.check(FilePath::existing(path.bucket(), &format!("{}/", path.key()))).await?;
        }
        ensure!(
            self.found().checked.files > 0,
            "{path} does not exist; `onefold fs ls` shows what does"
        );
        Ok(())
    }

    async fn all_buckets(&self) -> anyhow::Result<()> {
        let (buckets, mut is_complete) = searchable_buckets(self.client).await?;
        let overview = Overview::ask(self.client).await;
        let search = |name: String| async move { (self.bucket(&name).await, name) };
        let mut searches = stream::iter(buckets).map(search).buffer_unordered(SEARCHES_MAX);
        let mut searched = 0;
        while let Some((outcome, bucket)) = searches.next().await {
            match outcome {
                Ok(()) => searched += 1,
                Err(error)
                    if matches!(error.downcast_ref(), Some(FilesError::NoSuchBucket { .. })) => {}
                Err(error) if error.is::<std::io::Error>() => return Err(error),
                Err(error) if is_denied(&error) && overview.is_some() && !self.reads_bytes => {}
                Err(error) => {
                    eprintln!("warning: /{bucket} was not searched: {error:#}");
                    is_complete = false;
                }
            }
        }
        let skipped = overview.as_ref().map_or(0, |all| all.buckets.saturating_sub(searched));
        if !is_complete {
            self.found().gap = Some("the files of the buckets named above may be unreadable");
        } else if overview.is_some_and(|all| all.has_losses && skipped > 0) {
            self.found().gap = Some(
                "the cluster has unreadable files; they are named only in the buckets that you may list",
            );
        } else if skipped > 0 {
            eprintln!(
                "note: skipped {} that you may not list; the check in the background has found no unreadable file there",
                counted(skipped, "bucket")
            );
        }
        Ok(())
    }

    async fn bucket(&self, bucket: &str) -> anyhow::Result<()> {
        if self.detail == Detail::Reason || self.reads_bytes {
            return self.check(FilePath::existing(bucket, "")).await;
        }
        // Older nodes know this call too.
        let mut from = None;
        loop {
            let page = self.client.unavailable_files(bucket, from).await??;
            self.found().unreadable += page.paths.len() as u64;
            for name in page.paths {
                self.add_name(&mut self.found(), name)?;
            }
            let Some(next) = page.next else { return Ok(()) };
            from = Some(next);
        }
    }

    async fn check(&self, path: FilePath) -> anyhow::Result<()> {
        let mut request = CheckRequest::new(path);
        request.reads_bytes = self.reads_bytes;
        check_pages(self.client, request, |page| self.add(page)).await
    }

    fn add(&self, page: CheckPage) -> anyhow::Result<()> {
        let mut found = self.found();
        found.checked = found.checked + page.checked;
        found.unreadable += page.unreadable.len() as u64;
        for file in page.unreadable {
            match (self.detail, self.format) {
                (Detail::Name, _) => self.add_name(&mut found, file.name())?,
                (Detail::Reason, Format::Table) => {
                    self.print(format!("{}: {}", file.name(), file.reason))?
                }
                (Detail::Reason, Format::Json) => found.kept.push(file),
            }
        }
        Ok(())
    }

    fn add_name(&self, found: &mut Found, name: String) -> anyhow::Result<()> {
        if !self.prints_array {
            return self.print(name);
        }
        found.names.push(name);
        Ok(())
    }

    fn print(&self, line: String) -> anyhow::Result<()> {
        print_outcome(self.format, &line, &plain(line.clone()))
    }
}

/// What an operator, who may not list buckets, learns of all of them.
pub struct Overview {
    buckets: u64,
    pub has_losses: bool,
}

impl Overview {
    pub async fn ask(client: &Client) -> Option<Self> {
        let usage = client.files().usage().await.ok()?;
        let report = client.report(ReportParts::for_doctor()).await.ok();
        let check = report.and_then(|report| report.file_check());
        let losses = check.map_or(usage.chunks_unavailable, |check| check.unreadable_files);
        Some(Self { buckets: usage.buckets, has_losses: losses > 0 })
    }
}

fn is_denied(error: &anyhow::Error) -> bool {
    matches!(
        error.downcast_ref(),
        Some(ClientError::Call(call)) if call.remote_code() == Some(RemoteCode::Denied)
    )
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
