//! The daily load within the workload of jobs. A listing of the table shows it as before a load or as after it, and as
//! after it once the job has succeeded.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, ensure};
use onefold_client::Client;
use onefold_files::{FilePath, ListRequest};
use onefold_mapreduce::{JobDefinition, JobId, JobProgram, Load};
use rand::{Rng, RngExt};

const DAYS: u32 = 4;

/// For each partition and each job with files there, the bytes of those files.
pub(super) type Table = BTreeMap<(String, u64), u64>;

/// A job that writes a row `x` to each of two days for every line of its input.
pub(super) struct DailyLoad {
    days: [u32; 2],
    load: Load,
    before: Table,
    /// What listings have shown while the job may have run.
    pub(super) meanwhile: BTreeSet<Table>,
    /// What one has shown after its end.
    pub(super) afterwards: Option<Table>,
}

impl DailyLoad {
    pub(super) fn draw(random: &mut impl Rng, before: Table) -> Self {
        let day = random.random_range(0..DAYS);
        let load = if random.random() { Load::Append } else { Load::OverwritePartitions };
        let days = [day, (day + 1) % DAYS];
        Self { days, load, before, meanwhile: BTreeSet::new(), afterwards: None }
    }

    pub(super) fn job(&self, input: String, table: &str) -> JobDefinition {
        let [first, second] = self.days;
        let mapper =
            format!(r"sleep 1; while read line; do printf '{first}\tx\n{second}\tx\n'; done");
        let program = JobProgram::Commands { mapper, combiner: None, reducer: None };
        let mut job = JobDefinition::new(program, vec![input], table);
        job.reducers = Some(0);
        job.settings.output_folders = Some("day".to_owned());
        job.settings.load = Some(self.load);
        job
    }

    /// What is wrong with the listings of a load over so many lines.
    pub(super) fn fault(&self, job: JobId, lines: u64, has_succeeded: bool) -> Option<String> {
        let mut after = self.before.clone();
        for day in self.days.iter().filter(|_| has_succeeded) {
            let folder = format!("day={day}");
            after.retain(|(other, _), _| self.load == Load::Append || *other != folder);
            after.insert((folder, job.0), lines * "x\n".len() as u64);
        }
        let changed = self.meanwhile.iter().filter(|table| **table != self.before);
        let wrong = changed.chain(&self.afterwards).find(|table| **table != after)?;
        Some(format!("{job} made {wrong:?} of the table {:?}, not {after:?}", self.before))
    }
}

/// Lists a table at one moment.
pub(super) async fn look_at(client: &Client, table: &str) -> anyhow::Result<Table> {
    let folder: FilePath = format!("{table}/").parse()?;
    let request = ListRequest {
        bucket: folder.bucket().to_owned(),
        prefix: format!("{}day=", folder.key()),
        limit: usize::MAX,
        ..ListRequest::default()
    };
    let page = client.files().list(request).await?;
    ensure!(page.next.is_none(), "{table} has more than a page of files");
    let mut found = Table::new();
    for entry in page.entries {
        let (day, name) =
            entry.key[folder.key().len()..].split_once('/').context("no partition")?;
        let job = name.rsplit('-').next().and_then(|number| number.parse().ok()).unwrap_or(0);
        *found.entry((day.to_owned(), job)).or_default() += entry.info.size;
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn half_a_load_is_a_fault_and_so_is_one_that_failed_and_shows() {
        let mut load = DailyLoad::draw(&mut rand::rng(), Table::new());
        let mut whole = Table::from(load.days.map(|day| ((format!("day={day}"), 7), 20)));
        load.meanwhile.insert(Table::new());
        load.afterwards = Some(whole.clone());
        assert_eq!(load.fault(JobId(7), 10, true), None);
        assert!(load.fault(JobId(7), 10, false).is_some());
        whole.pop_first();
        load.meanwhile.insert(whole);
        assert!(load.fault(JobId(7), 10, true).is_some());
    }
}
