//! The built-in job `sort`: one order over all part files (MapReduce paper, sections 2.3 and 5.3).
//!
//! When the job is planned, a sample of its input gives the keys at which the parts begin. Any such keys give a
//! right result; good ones give parts of one size.

use super::streaming::Order;
use crate::api::{FileRange, JobDefinition};
use crate::attempt::{Attempt, TaskError, TaskFiles};
use crate::input::{MapInput, RecordSource, is_read_whole};
use crate::shuffle::Collector;

/// The file with these keys, among those of the job's attempts.
const BOUNDARIES: &str = "_boundaries";

/// Places of the input that are sampled: so many for each reducer, within [`PLACES`].
const PLACES_PER_REDUCER: u64 = 10;
const PLACES: (u64, u64) = (100, 1000);

/// What is read at one place.
const PLACE_RECORDS: usize = 100;
const PLACE_BYTES: u64 = 64 << 10;

/// Bytes of a sampled key that are kept.
const KEY_BYTES_MAX: usize = 256;

/// Samples the input, and stores the boundaries for the map tasks.
pub(crate) fn choose_boundaries(
    spec: &JobDefinition,
    splits: &[MapInput],
    reduces: u32,
    files: &dyn TaskFiles,
) -> Result<(), TaskError> {
    let mut sample = if reduces > 1 { sample(spec, splits, reduces, files)? } else { Vec::new() };
    sample.sort_unstable();
    let reduces = reduces as usize;
    let boundaries: Vec<_> =
        (1..reduces).filter_map(|part| sample.get(part * sample.len() / reduces)).collect();
    let mut file = files.create(&files.temporary(BOUNDARIES))?;
    file.write(postcard::to_allocvec(&boundaries).expect("plain data serializes").into())?;
    file.finish()
}

fn sample(
    spec: &JobDefinition,
    splits: &[MapInput],
    reduces: u32,
    files: &dyn TaskFiles,
) -> Result<Vec<Vec<u8>>, TaskError> {
    let places = (PLACES_PER_REDUCER * u64::from(reduces)).clamp(PLACES.0, PLACES.1);
    let step = splits.iter().map(MapInput::bytes).sum::<u64>().div_ceil(places);
    let (mut sorter, mut sample, mut at) = (Sorter::unpartitioned(spec), Vec::new(), 0);
    for range in splits.iter().flat_map(|split| &split.ranges) {
        while at < range.length {
            // What cannot be split gives the share of all its places from its beginning.
            let (range, places) = if is_read_whole(spec, &range.file) {
                (range.clone(), (range.length - at).div_ceil(step))
            } else {
                (
                    FileRange {
                        offset: range.offset + at,
                        // A short range would own no row group.
                        length: if spec.reads_parquet() { step } else { step.min(PLACE_BYTES) },
                        ..range.clone()
                    },
                    1,
                )
            };
            at += places * step;
            let source =
                RecordSource { files, spec, range: &range, record_bytes_max: PLACE_BYTES as usize };
            match sorter.sample(source, places as usize * PLACE_RECORDS, &mut sample) {
                // Bad input is for the map task to report.
                Ok(()) | Err(TaskError::Input { .. } | TaskError::RecordTooLong { .. }) => {}
                Err(error) => return Err(error),
            }
        }
        at -= range.length;
    }
    Ok(sample)
}

/// What follows each record, in the input and the output.
pub(crate) fn terminator(spec: &JobDefinition) -> &'static [u8] {
    if spec.settings.record_bytes.is_some() { b"" } else { b"\n" }
}

/// The mapper: each record is all key.
pub(crate) struct Sorter {
    order: Order,
    terminator_bytes: usize,
    boundaries: Vec<Vec<u8>>,
}

impl Sorter {
    pub(crate) fn open(attempt: &Attempt, files: &dyn TaskFiles) -> Result<Self, TaskError> {
        let path = files.temporary(BOUNDARIES);
        let lost = || TaskError::input(format!("{path} was removed or changed while the job ran"));
        let bytes_max = 2 * KEY_BYTES_MAX as u64 * u64::from(attempt.reduces);
        let stored = files.open_path(&path)?.ok_or_else(lost)?.read_all(0..bytes_max)?;
        let boundaries = postcard::from_bytes::<Vec<Vec<u8>>>(&stored).ok();
        let boundaries =
            boundaries.filter(|it| it.len() < attempt.reduces as usize).ok_or_else(lost)?;
        Ok(Self { boundaries, ..Self::unpartitioned(&attempt.spec) })
    }

    fn unpartitioned(spec: &JobDefinition) -> Self {
        Self {
            order: Order::of(spec),
            terminator_bytes: terminator(spec).len(),
            boundaries: Vec::new(),
        }
    }

    pub(crate) fn map(&mut self, record: &[u8], out: &mut Collector<'_>) -> Result<(), TaskError> {
        let (key, value) = self.order.record(&record[..record.len() - self.terminator_bytes], b"");
        let partition = self.boundaries.partition_point(|boundary| boundary.as_slice() <= key);
        out.emit_to(partition as u32, key, value)
    }

    fn sample(
        &mut self,
        source: RecordSource<'_>,
        records: usize,
        keys: &mut Vec<Vec<u8>>,
    ) -> Result<(), TaskError> {
        let mut reader = source.records()?;
        for _ in 0..records {
            let mut record = Vec::new();
            if reader.next_record(&mut record)?.is_none() {
                break;
            }
            let (key, _) = self.order.record(&record[..record.len() - self.terminator_bytes], b"");
            keys.push(key[..key.len().min(KEY_BYTES_MAX)].to_vec());
        }
        Ok(())
    }
}
