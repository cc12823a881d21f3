//! Following the source by one pass after another, and telling the cluster how far the import is.

use std::convert::Infallible;
use std::time::Duration;

use onefold_admin::{IMPORT_NOTE_INTERVAL, ImportProgress, NoteImport, words};
use onefold_copy::{Depth, Direction, Phase, Report};
use onefold_types::tagged::Tagged;
use tokio::time::{sleep, timeout};

use crate::{Error, Importer};

/// The longest pause after the source has failed as a whole.
const OUTAGE_PAUSE_MAX: Duration = Duration::from_secs(10);

/// Why the guard has kept so many versions, and what to do.
pub fn describe_stop(missing: u64) -> String {
    format!(
        "the source lacks {missing} of the versions here, so many that it may have lost them, and nothing is removed; \
         check the source, and give --force-delete if they were deleted on purpose"
    )
}

impl Importer {
    /// A source that has never answered is not waited for: its address is more likely wrong.
    pub(crate) async fn pass_despite_outages(
        &self,
        phase: Phase,
        interval: Duration,
    ) -> Result<(), Error> {
        let job = &self.0;
        loop {
            let passed = tokio::select! {
                passed = self.pass(phase, Depth::Listing) => passed,
                never = self.notice_recovery() => match never {},
            };
            match passed {
                Err(Error::Source(error))
                    if job.has_reached_source()
                        && (error.may_pass() || !matches!(error.refusal().0, 400..429)) =>
                {
                    let problem = format!("the source failed, and is tried again: {error}");
                    job.run.observer.notice(&problem);
                    *job.problem.lock() = Some(problem);
                    sleep(interval.min(OUTAGE_PAUSE_MAX)).await;
                }
                passed => {
                    *job.problem.lock() = None;
                    return passed;
                }
            }
        }
    }

    /// A pass may take days, so an outage is over as soon as the source lists something.
    async fn notice_recovery(&self) -> Infallible {
        loop {
            sleep(IMPORT_NOTE_INTERVAL).await;
            if self.0.run.report().listed > 0 {
                *self.0.problem.lock() = None;
            }
        }
    }

    pub(crate) async fn repeat_passes(&self, interval: Duration) -> Result<Infallible, Error> {
        let run = &self.0.run;
        let mut last = None;
        let mut was_stopped = false;
        loop {
            sleep(interval).await;
            self.pass_despite_outages(Phase::Following, interval).await?;
            let Report { differences, failed, listed, surplus, is_removal_stopped, .. } =
                *run.report();
            if is_removal_stopped && !was_stopped {
                run.observer.notice(&describe_stop(surplus));
            }
            was_stopped = is_removal_stopped;
            if last.replace((differences, failed)) != Some((0, failed)) || differences > 0 {
                let changes = words::counted(differences, "change");
                let versions = words::counted(listed, "version");
                run.observer.notice(&format!("{changes} among {versions}; {failed} not imported"));
            }
        }
    }

    /// Tells the cluster how the import stands, again and again, for `onefold status`.
    pub async fn keep_telling(&self) -> Infallible {
        loop {
            sleep(IMPORT_NOTE_INTERVAL).await;
            self.tell(self.progress()).await;
        }
    }

    /// Tells the cluster that the import has ended, and why if it has failed.
    pub async fn tell_end(&self, problem: Option<String>) {
        let mut progress = self.progress();
        progress.has_ended = true;
        progress.phase = if problem.is_none() { "finished" } else { "stopped" }.to_owned();
        progress.problem = problem;
        self.tell(progress).await;
    }

    fn progress(&self) -> ImportProgress {
        let job = &self.0;
        let Report { listed, done, copied, read_bytes, failed, .. } = *job.run.report();
        let mut progress = ImportProgress::default();
        progress.bucket.clone_from(&job.bucket);
        progress.source.clone_from(&job.source_url);
        progress.phase = job.run.phase().name().to_owned();
        progress.problem.clone_from(&job.problem.lock());
        progress.versions = listed;
        progress.versions_done = done;
        progress.copied = copied;
        progress.read_bytes = read_bytes;
        progress.failed = failed;
        progress
    }

    /// The import does not depend on being heard.
    async fn tell(&self, progress: ImportProgress) {
        let job = &self.0;
        if !job.has_reached_source() || job.run.options.is_dry_run {
            return;
        }
        let note = Tagged::new(&progress);
        if let Ok(Err(error)) =
            timeout(IMPORT_NOTE_INTERVAL, job.cluster.ask::<NoteImport>(&note)).await
        {
            tracing::debug!("the cluster is not told how the import stands: {error}");
        }
    }
}
