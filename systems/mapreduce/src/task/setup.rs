//! The part of planning a job that has to read its input.

use crate::api::limits::RECORD_BYTES_MAX;
use crate::api::{FileRange, JobDefinition, MapReduceError};
use crate::attempt::{TaskError, TaskFiles};
use crate::input::{MapInput, RecordSource, check_load, check_splits, expect_columns};
use crate::program::sort;

/// Most bytes of input that are split by their lines. Other jobs are not planned meanwhile.
const COUNTED_BYTES_MAX: u64 = 1 << 30;

/// The splits that a job's map tasks get, after all else that they need is stored. Blocks.
///
/// `loaded` is the latest file of the table that the job loads.
pub(crate) fn set_up(
    spec: &JobDefinition,
    mut splits: Vec<MapInput>,
    reduces: u32,
    loaded: Option<&FileRange>,
    files: &dyn TaskFiles,
) -> Result<Vec<MapInput>, MapReduceError> {
    if let Some(lines) = spec.settings.lines_per_map {
        splits = split_by_lines(spec, &splits, lines, files)?;
    }
    expect_columns(spec, &splits, files).map_err(refusal)?;
    if let Some(latest) = loaded {
        check_load(spec, &splits, latest, files).map_err(refusal)?;
    }
    if spec.is_sort() {
        sort::choose_boundaries(spec, &splits, reduces, files).map_err(refusal)?;
    }
    Ok(splits)
}

/// Cuts whole files after every so many lines. Their work lies in the mapper, so they prefer no node.
fn split_by_lines(
    spec: &JobDefinition,
    whole: &[MapInput],
    lines: usize,
    files: &dyn TaskFiles,
) -> Result<Vec<MapInput>, MapReduceError> {
    if whole.iter().map(MapInput::bytes).sum::<u64>() > COUNTED_BYTES_MAX {
        return Err(MapReduceError::invalid(
            "at most 1 GiB of input is split by lines; give --maps",
        ));
    }
    let mut ranges: Vec<&FileRange> = whole.iter().flat_map(|split| &split.ranges).collect();
    ranges.sort_by_key(|range| range.shown_name());
    let mut splits = Vec::new();
    for range in ranges {
        let source = RecordSource { files, spec, range, record_bytes_max: RECORD_BYTES_MAX };
        let mut reader = source.records().map_err(refusal)?;
        if reader.lines.is_decoded() {
            return Err(MapReduceError::invalid(format!(
                "{} cannot be split by lines; store it uncompressed and in UTF-8",
                range.shown_name()
            )));
        }
        let (mut cuts, mut line, mut read) = (vec![0], Vec::new(), 0);
        while let Some(offset) = reader.next_record(&mut line).map_err(refusal)? {
            cuts.extend((read > 0 && read % lines == 0).then_some(offset));
            check_splits(splits.len() + cuts.len())?;
            line.clear();
            read += 1;
        }
        cuts.push(range.length);
        splits.extend(cuts.windows(2).map(|cut| MapInput {
            ranges: vec![FileRange { offset: cut[0], length: cut[1] - cut[0], ..range.clone() }],
            hosts: Vec::new(),
        }));
    }
    Ok(splits)
}

fn refusal(error: TaskError) -> MapReduceError {
    match error {
        TaskError::Files(error) => error.into(),
        other => MapReduceError::invalid(other.to_string()),
    }
}
