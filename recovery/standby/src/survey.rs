//! Looking, beside the rounds, for what no comparison of listings shows: files that the standby has lost, and files
//! that the primary can read again.

use std::time::Duration;

use futures::future::join_all;
use onefold_files::methods::ListUnavailable;
use onefold_image::{Blob, Cluster, Copier, ImageError, Keys, Manifest};
use onefold_worker::boxed;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

/// The shortest pause between two surveys.
const PAUSE_MIN: Duration = Duration::from_secs(3);

/// The pause is at least so many times as long as the last search for holes took.
const PAUSE_FACTOR: u32 = 50;

/// The unreadable blobs that one survey asks the primary for. The next one goes on with others.
const PROBES_MAX: usize = 16;

/// What a survey has found.
pub(crate) struct Findings {
    /// The files that the standby cannot read.
    pub(crate) holes: Keys,
    /// Whether the primary has read a blob that it could not read before.
    pub(crate) has_recovered: bool,
    search_time: Duration,
}

/// Runs one survey at a time. Dropping it ends that.
#[derive(Default)]
pub(crate) struct Surveyor {
    running: JoinSet<Findings>,
    pause: Duration,
    probed: usize,
}

impl Surveyor {
    /// Begins a survey of the buckets of an image, unless one is under way.
    pub(crate) fn start(
        &mut self,
        standby: &Cluster,
        primary: &Cluster,
        image: &Manifest,
        copier: &Copier,
    ) {
        if !self.running.is_empty() {
            return;
        }
        let mut blobs = copier.unreadable();
        let first = self.probed.checked_rem(blobs.len()).unwrap_or(0);
        blobs.rotate_left(first);
        blobs.truncate(PROBES_MAX);
        self.probed = first + blobs.len();
        let work = survey(standby.clone(), primary.clone(), bucket_names(image), blobs);
        let pause = self.pause;
        self.running.spawn(boxed(async move {
            sleep(pause).await;
            work.await
        }));
    }

    /// The findings of a survey that has ended since the last call.
    pub(crate) fn take_findings(&mut self) -> Option<Findings> {
        let findings = self.running.try_join_next()?.ok()?;
        self.pause = PAUSE_MIN.max(findings.search_time * PAUSE_FACTOR);
        Some(findings)
    }
}

async fn survey(
    standby: Cluster,
    primary: Cluster,
    buckets: Vec<String>,
    blobs: Vec<Blob>,
) -> Findings {
    let probes: Vec<_> = blobs.into_iter().map(|blob| primary.can_read(blob)).collect();
    let has_recovered = join_all(probes).await.contains(&true);
    let began = Instant::now();
    match holes(&standby, buckets).await {
        Ok(holes) => Findings { holes, has_recovered, search_time: began.elapsed() },
        Err(error) => {
            tracing::debug!("the standby's files are checked later: {error}");
            Findings { holes: Keys::default(), has_recovered, search_time: Duration::ZERO }
        }
    }
}

pub(crate) fn bucket_names(image: &Manifest) -> Vec<String> {
    let filled = image.buckets.iter().filter(|bucket| bucket.files > 0);
    filled.map(|bucket| bucket.name.clone()).collect()
}

/// The files in these buckets of which a cluster cannot read some version.
pub(crate) async fn holes(cluster: &Cluster, buckets: Vec<String>) -> Result<Keys, ImageError> {
    let mut holes = Keys::default();
    for bucket in buckets {
        let folder = format!("/{bucket}/");
        let mut from = None;
        while !holes.is_full() {
            let page = cluster.ask::<ListUnavailable>(&(bucket.clone(), from)).await?;
            let page = page.map_err(|error| ImageError::Cluster(error.to_string()))?;
            for key in page.paths.iter().filter_map(|path| path.strip_prefix(&folder)) {
                // A key may itself end as the path of an older version does, so both readings count.
                holes.insert(&bucket, key);
                if let Some((key, _)) = key.rsplit_once(" (version ") {
                    holes.insert(&bucket, key);
                }
            }
            from = page.next;
            if from.is_none() {
                break;
            }
        }
    }
    Ok(holes)
}
