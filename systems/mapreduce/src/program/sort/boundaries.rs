//! The keys at which the parts of a sort begin.
//!
//! When the job is planned, a sample of its input gives them. Any such keys give a right result; good ones give parts
//! of one size.

use std::collections::BTreeMap;

use serde::Serialize;
use serde::de::DeserializeOwned;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::records::{SortRecords, split_key};
use crate::api::limits::{MAP_TASKS_MAX, SPLIT_FILES_MAX};
use crate::api::{FileRange, JobDefinition};
use crate::attempt::{Attempt, TaskError, TaskFiles};
use crate::input::{MapInput, RecordSource, RowReader, TablePlan, is_read_whole};

/// The file with these keys, among those of the job's attempts.
const BOUNDARIES: &str = "_boundaries";

/// The file with the order of the input's ranges, which a stable sort has.
const RANGES: &str = "_ranges";
const RANGES_BYTES_MAX: u64 = 10 * (MAP_TASKS_MAX * SPLIT_FILES_MAX) as u64;

/// Places of the input that are sampled: so many for each reducer, within [`PLACES`].
const PLACES_PER_REDUCER: u64 = 10;
const PLACES: (u64, u64) = (100, 1000);

/// What is read at one place.
const PLACE_RECORDS: usize = 100;
const PLACE_BYTES: u64 = 64 << 10;

/// Bytes of a sampled key that are kept.
const KEY_BYTES_MAX: usize = 256;

pub(super) struct Boundaries {
    keys: Vec<Vec<u8>>,
    /// By the [`fingerprint`] of a range.
    ranks: BTreeMap<u64, u32>,
}

impl Boundaries {
    pub(super) fn load(attempt: &Attempt, files: &dyn TaskFiles) -> Result<Self, TaskError> {
        let bytes_max = 2 * KEY_BYTES_MAX as u64 * u64::from(attempt.reduces);
        let keys: Vec<Vec<u8>> = load(files, BOUNDARIES, bytes_max)?;
        if keys.len() >= attempt.reduces as usize {
            return Err(lost(files, BOUNDARIES));
        }
        let ranges: Vec<u64> = if attempt.spec.is_stable_sort() {
            load(files, RANGES, RANGES_BYTES_MAX)?
        } else {
            Vec::new()
        };
        Ok(Self { keys, ranks: ranges.into_iter().zip(0..).collect() })
    }

    pub(super) fn partition_of(&self, key: &[u8]) -> u32 {
        let is_passed =
            |boundary: &Vec<u8>| match (boundary.first_chunk::<8>(), key.first_chunk::<8>()) {
                // The first bytes decide most comparisons without a call.
                (Some(theirs), Some(ours)) if theirs != ours => {
                    u64::from_be_bytes(*theirs) < u64::from_be_bytes(*ours)
                }
                _ => boundary.as_slice() <= key,
            };
        self.keys.partition_point(is_passed) as u32
    }

    /// How many ranges of the input come before this one, if the sort is stable.
    pub(super) fn rank_of(&self, range: &FileRange) -> u32 {
        self.ranks.get(&fingerprint(range)).copied().unwrap_or(0)
    }
}

fn fingerprint(range: &FileRange) -> u64 {
    xxh3_64_with_seed(range.shown_name().as_bytes(), range.offset)
}

fn lost(files: &dyn TaskFiles, name: &str) -> TaskError {
    TaskError::input(format!("{} was removed or changed while the job ran", files.temporary(name)))
}

fn load<T: DeserializeOwned>(
    files: &dyn TaskFiles,
    name: &str,
    bytes_max: u64,
) -> Result<T, TaskError> {
    let file = files.open_path(&files.temporary(name))?.ok_or_else(|| lost(files, name))?;
    postcard::from_bytes(&file.read_all(0..bytes_max)?).map_err(|_| lost(files, name))
}

fn store(files: &dyn TaskFiles, name: &str, value: &impl Serialize) -> Result<(), TaskError> {
    let mut file = files.create(&files.temporary(name))?;
    file.write(postcard::to_allocvec(value).expect("plain data serializes").into())?;
    file.finish()
}

/// Samples the input, and stores the boundaries for the map tasks.
pub(crate) fn choose_boundaries(
    spec: &JobDefinition,
    splits: &[MapInput],
    reduces: u32,
    files: &dyn TaskFiles,
) -> Result<(), TaskError> {
    let mut sampler = Sampler::new(spec, files)?;
    if reduces > 1 {
        sampler.sample(spec, splits, reduces, files)?;
    }
    if spec.is_stable_sort() {
        store(files, RANGES, &in_order_of_input(spec, splits))?;
    }
    let mut sample = sampler.keys;
    sample.sort_unstable();
    let reduces = reduces as usize;
    let boundaries = (1..reduces).filter_map(|part| sample.get(part * sample.len() / reduces));
    store(files, BOUNDARIES, &Vec::from_iter(boundaries))
}

/// The fingerprints of all ranges: by the input path that leads to them, then by name and offset.
fn in_order_of_input(spec: &JobDefinition, splits: &[MapInput]) -> Vec<u64> {
    let mut ranges = Vec::from_iter(splits.iter().flat_map(|split| &split.ranges));
    ranges.sort_by_cached_key(|range| {
        let name = range.shown_name();
        (
            spec.input.iter().position(|path| crate::input::pattern::leads_to(path, name)),
            name,
            range.offset,
        )
    });
    ranges.into_iter().map(fingerprint).collect()
}

struct Sampler {
    records: SortRecords,
    plan: Option<TablePlan>,
    /// Whether records with equal sort keys stay in one part.
    keeps_ties: bool,
    keys: Vec<Vec<u8>>,
}

impl Sampler {
    fn new(spec: &JobDefinition, files: &dyn TaskFiles) -> Result<Self, TaskError> {
        let mut plan = spec.reads_typed_rows().then(|| TablePlan::load(files)).transpose()?;
        let records = SortRecords::new(spec, plan.as_ref())?;
        // A first page of every column at every place can be most of a file.
        if spec.reads_parquet() {
            plan = plan.map(|plan| plan.reading_only(|column| !records.row_keys.ignores(column)));
        }
        Ok(Self { records, plan, keeps_ties: spec.is_stable_sort(), keys: Vec::new() })
    }

    fn sample(
        &mut self,
        spec: &JobDefinition,
        splits: &[MapInput],
        reduces: u32,
        files: &dyn TaskFiles,
    ) -> Result<(), TaskError> {
        // Each place of Parquet costs a footer and a page.
        let places_min = if spec.reads_parquet() { PLACES_PER_REDUCER } else { PLACES.0 };
        let places = (PLACES_PER_REDUCER * u64::from(reduces)).clamp(places_min, PLACES.1);
        let step = splits.iter().map(MapInput::bytes).sum::<u64>().div_ceil(places);
        let mut at = 0;
        for range in splits.iter().flat_map(|split| &split.ranges) {
            while at < range.length {
                let mut place = range.clone();
                let mut places = 1;
                if is_read_whole(spec, &range.file) {
                    // What cannot be split gives the share of all its places from its beginning.
                    places = (range.length - at).div_ceil(step);
                } else {
                    place.offset += at;
                    // A short range would own no row group.
                    place.length = if spec.reads_parquet() { step } else { step.min(PLACE_BYTES) };
                }
                at += places * step;
                let source = RecordSource {
                    files,
                    spec,
                    range: &place,
                    record_bytes_max: PLACE_BYTES as usize,
                };
                match self.sample_place(source, places as usize * PLACE_RECORDS) {
                    // Bad input is for the map task to report.
                    Ok(()) | Err(TaskError::Input { .. } | TaskError::RecordTooLong { .. }) => {}
                    Err(error) => return Err(error),
                }
            }
            at -= range.length;
        }
        Ok(())
    }

    fn sample_place(&mut self, source: RecordSource<'_>, count: usize) -> Result<(), TaskError> {
        let mut keep = |(key, value): (&[u8], &[u8])| {
            let key = if self.keeps_ties { split_key(key, value).0 } else { key };
            self.keys.push(key[..key.len().min(KEY_BYTES_MAX)].to_vec());
        };
        if let Some(plan) = &self.plan {
            let mut reader = RowReader::open(source, plan)?;
            if let Some(records) = reader.records() {
                records.skip_bad_rows();
            }
            let Some(batch) = reader.next_batch()? else { return Ok(()) };
            let buffer = batch.to_rows(&plan.columns).map_err(TaskError::input)?;
            let rows = buffer.rows();
            for row in (0..rows).step_by(rows.div_ceil(count).max(1)) {
                self.records.encode_rows(&buffer, row..row + 1);
                keep(self.records.of_row(&buffer, row)?);
            }
            return Ok(());
        }
        let mut reader = source.records()?;
        for _ in 0..count {
            let mut record = Vec::new();
            if reader.next_record(&mut record)?.is_none() {
                break;
            }
            keep(self.records.of_record(&record));
        }
        Ok(())
    }
}
