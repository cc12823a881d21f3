//! Making one folder like another: what is new or changed is copied, and on request what is gone is removed.
//!
//! Both sides are listed in the order of their names and taken in batches, so no whole listing is in memory.

mod aside;
mod batch;
mod difference;
mod listing;
mod mass_removal;
mod obstacles;
mod side;
mod surplus;

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::io;

use futures::future::LocalBoxFuture;
use onefold_copy::{Action, Census, Deletions, Run};
use onefold_files::FilePath;

use self::aside::Aside;
use self::batch::Batch;
use self::difference::Difference;
use self::listing::Item;
use self::obstacles::Obstacles;
pub use self::side::Side;
use self::surplus::Surplus;
use crate::{Error, Failures, Files, Result};

/// Names that are compared and copied together.
const BATCH_NAMES: usize = 5000;

/// Says whether a file of this name below the folder takes part.
pub type Filter<'a> = &'a dyn Fn(&str) -> bool;

/// Knows which files of a cluster have lost their bytes, which no listing shows.
pub trait FileCheck {
    /// Their names below a folder; nothing if the cluster cannot tell.
    fn unreadable_below<'a>(
        &'a self,
        folder: &'a FilePath,
    ) -> LocalBoxFuture<'a, Option<BTreeSet<String>>>;
}

/// One sync.
pub struct FolderSync<'a> {
    /// The files of the cluster.
    pub files: &'a Files,
    /// Finds the files of the target that have to be copied although they look unchanged.
    pub check: &'a dyn FileCheck,
    /// The folder that is copied, which has to exist.
    pub source: &'a Side,
    /// The folder that becomes like it.
    pub target: &'a Side,
    /// Which files take part.
    pub filter: Filter<'a>,
    /// Whether checksums are compared also where size and time are the same.
    pub compares_checksums: bool,
    /// Its options and its report. Where the guard would ask a person, a sync warns: released scripts rely on that.
    pub run: &'a Run,
}

fn no_room(error: io::Error) -> Error {
    Error::Stream("keep the names that are to be removed; set TMPDIR to a folder with room", error)
}

impl FolderSync<'_> {
    /// Carries it out.
    ///
    /// # Errors
    /// When a file could not be copied. The others were, and nothing is removed.
    pub async fn run(&self) -> Result<()> {
        let options = self.run.options;
        let removes = options.deletions != Deletions::Keep && !options.is_dry_run;
        if !removes {
            return self.pass(None).await;
        }
        let Side::Local(folder) = self.target else { return self.replace(None).await };
        let aside = Aside::new(folder);
        let filter = |name: &str| !aside.contains(name) && (self.filter)(name);
        let synced = FolderSync { filter: &filter, ..*self }.replace(Some(&aside)).await;
        if synced.is_ok() {
            return aside.discard();
        }
        if let Some(notice) = aside.notice() {
            self.run.observer.notice(&notice);
        }
        synced
    }

    /// Syncs with removals. Files of the cluster can be undeleted, so only local obstacles are set aside.
    async fn replace(&self, aside: Option<&Aside>) -> Result<()> {
        let mut obstacles = Obstacles::new(aside);
        self.pass(Some(&mut obstacles)).await?;
        if obstacles.is_empty() {
            return Ok(());
        }
        self.run.report().begin_pass();
        self.pass(None).await
    }

    /// Copies what differs, and then removes the surplus. If it meets obstacles, it removes only those.
    async fn pass(&self, mut obstacles: Option<&mut Obstacles<'_>>) -> Result<()> {
        let Self { files, run, target, .. } = *self;
        let mut surplus = Surplus::new(target, self.filter);
        let (census, failures) = self.copy_all(&mut surplus, obstacles.as_deref_mut()).await?;
        let is_surprising = run.options.deletions.need_confirmation(census);
        if is_surprising {
            run.observer.notice(&mass_removal::warning(self.source, target, census));
        }
        if let Some(link) = &surplus.spared_link {
            let link = target.show(link);
            run.observer.notice(&format!(
                "warning: nothing is removed behind symbolic links such as {link}; sync what they lead to by itself"
            ));
        }
        if run.options.is_dry_run {
            for entry in surplus.read().map_err(no_room)? {
                let (name, bytes) = entry.map_err(no_room)?;
                run.may_change(Action::Remove, bytes, || target.show(&name));
            }
            return failures.end();
        }
        // Nothing is removed unless all else went well: what looks surplus may only have been unreadable.
        failures.end()?;
        if is_surprising
            && let Some(way_back) = mass_removal::keep(files, target, census, &mut surplus).await
        {
            run.observer.notice(&way_back);
        }
        let obstacles = obstacles.as_deref().filter(|found| !found.is_empty());
        let removed = surplus.remove(files, self.source, census.source == 0, obstacles).await?;
        run.report().removed += removed;
        Ok(())
    }

    /// Copies what differs, and notes what only the target has if that is to go.
    async fn copy_all(
        &self,
        surplus: &mut Surplus<'_>,
        mut obstacles: Option<&mut Obstacles<'_>>,
    ) -> Result<(Census, Failures)> {
        let failures = RefCell::new(Failures::new(self.run.observer.clone()));
        let mut census = Census::default();
        // The names that the target cannot read, once a file has looked unchanged.
        let mut lost = None;
        let mut pairs =
            listing::side_by_side(self.files, self.source, self.target, self.filter, &failures);
        let mut batch = Batch::default();
        let mut names: usize = 0;
        while let Some(pair) = pairs.next_pair().await? {
            let takes_part = |item: &Option<Item>| {
                matches!(item, Some(Item::File(_))) && (self.filter)(&pair.name)
            };
            census.source += u64::from(takes_part(&pair.source));
            census.target += u64::from(takes_part(&pair.target));
            census.surplus += u64::from(takes_part(&pair.target) && !takes_part(&pair.source));
            if self.run.options.deletions != Deletions::Keep {
                surplus.add(&pair).map_err(no_room)?;
            }
            names += 1;
            let last = names.is_multiple_of(BATCH_NAMES).then(|| pair.name.clone());
            let free = match &mut obstacles {
                Some(obstacles) => obstacles.add(pair),
                None => vec![pair],
            };
            for pair in free {
                batch.add(pair, self.filter);
            }
            if let Some(last) = last {
                self.copy(&mut batch, &mut lost, &failures).await?;
                batch.clear(&last);
            }
        }
        drop(pairs);
        for pair in obstacles.into_iter().flat_map(Obstacles::finish) {
            batch.add(pair, self.filter);
        }
        self.copy(&mut batch, &mut lost, &failures).await?;
        surplus.finish().map_err(no_room)?;
        Ok((census, failures.into_inner()))
    }

    async fn copy(
        &self,
        batch: &mut Batch,
        lost: &mut Option<BTreeSet<String>>,
        failures: &RefCell<Failures>,
    ) -> Result<()> {
        let Self { files, run, .. } = *self;
        let differences = batch.compare(files, self.compares_checksums).await;
        for (file, difference) in std::mem::take(&mut batch.files).into_iter().zip(differences) {
            let bytes = file.source.bytes();
            run.report().list(bytes);
            let differs = matches!(difference, Difference::Content);
            if !differs && lost.is_none() {
                *lost = Some(self.find_lost().await.unwrap_or_default());
            }
            if !differs && lost.as_ref().is_none_or(|lost| !lost.contains(&file.name)) {
                if !run.options.is_dry_run {
                    difference.settle_time();
                }
            } else if run.may_change(Action::Copy, bytes, || self.target.show(&file.name)) {
                let mut report = run.report();
                report.count(Action::Copy);
                report.read_bytes += bytes;
                batch.files.push(file);
            }
        }
        if !run.options.is_dry_run
            && let Err(error) = batch.copy(files, self.source, self.target, &run.observer).await
        {
            failures.borrow_mut().note(error)?;
        }
        Ok(())
    }

    /// The names of files that the target cannot read, and the source can.
    async fn find_lost(&self) -> Option<BTreeSet<String>> {
        let Side::Remote(target) = self.target else { return None };
        let lost = self.check.unreadable_below(target).await?;
        match self.source {
            Side::Remote(source) if !lost.is_empty() => {
                Some(&lost - &self.check.unreadable_below(source).await?)
            }
            _ => Some(lost),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::Path;
    use std::sync::Arc;

    use onefold_copy::{Options, Silent};

    use super::*;
    use crate::links::tests::{FILE, bucket_of};

    struct NothingLost;

    impl FileCheck for NothingLost {
        fn unreadable_below<'a>(
            &'a self,
            _: &'a FilePath,
        ) -> LocalBoxFuture<'a, Option<BTreeSet<String>>> {
            Box::pin(async { None })
        }
    }

    async fn sync_down(files: &Files, target: &Path) -> Result<()> {
        let options = Options {
            parallel: 1,
            bytes_per_second: 0,
            deletions: Deletions::UnlessMany,
            is_dry_run: false,
        };
        let sync = FolderSync {
            files,
            check: &NothingLost,
            source: &Side::Remote("/bucket/".parse().unwrap()),
            target: &Side::Local(target.into()),
            filter: &|_| true,
            compares_checksums: false,
            run: &Run::new(options, Arc::new(Silent)),
        };
        sync.run().await
    }

    fn names_in(folder: &Path) -> BTreeSet<String> {
        let entries = fs::read_dir(folder).unwrap();
        entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect()
    }

    #[tokio::test]
    async fn a_local_file_in_the_way_outlasts_a_failed_copy_of_its_successor() {
        let here = tempfile::tempdir().unwrap();
        fs::write(here.path().join("notes"), "only here").unwrap();
        let too_long = format!("notes/{}", "n".repeat(300));
        let failing = bucket_of(&[(&too_long, FILE, "")]).await;
        sync_down(&failing, here.path()).await.unwrap_err();
        let aside = names_in(here.path()).pop_first().unwrap();
        let kept = fs::read_to_string(here.path().join(aside).join("notes")).unwrap();
        assert_eq!(kept, "only here");

        fs::create_dir_all(here.path().join("plan/old")).unwrap();
        fs::write(here.path().join("plan/old/draft"), "").unwrap();
        let sound = bucket_of(&[("notes/monday", FILE, ""), ("plan", FILE, "new")]).await;
        sync_down(&sound, here.path()).await.unwrap();
        assert_eq!(Vec::from_iter(names_in(here.path())), ["notes", "plan"]);
        assert_eq!(fs::read_to_string(here.path().join("plan")).unwrap(), "new");
    }
}
