//! Which map task reads what.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};

use onefold_types::NodeId;
use serde::{Deserialize, Serialize};

use super::decode::is_splittable;
use crate::api::limits::{MAP_TASKS_MAX, SPLIT_BYTES_MAX, SPLIT_FILES_MAX};
use crate::api::{Dialect, FileRange, JobDefinition, JobProgram, MapReduceError};

/// Most bytes that the description of one split takes where jobs are stored.
const INPUT_BYTES_MAX: usize = 256 << 10;

/// Bytes that a range's description takes besides its strings, at most.
const RANGE_OVERHEAD_BYTES: usize = 32;

/// What opening a range is taken to cost, in bytes of input.
const RANGE_COST_BYTES: u64 = 64 << 10;

/// Hosts of a range that are considered. Those beyond a chunk's replicas hold only parts of it.
const RANGE_HOSTS_MAX: usize = 3;

/// Times that each range may move to a host with less to read.
const BALANCE_PASSES_MAX: usize = 8;

/// Hosts of a split that are remembered.
const HOSTS_MAX: usize = 5;

/// Splits of word count grow up to this. Each of its map tasks emits about the whole vocabulary, which with 64 MiB
/// costs nearly as much as the counting. So do those of Python jobs that combine, or that import pyarrow.
const COUNTED_SPLIT_BYTES_MAX: u64 = 512 << 20;

/// What one map task reads.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct MapInput {
    /// Ranges, one after the other.
    pub(crate) ranges: Vec<FileRange>,
    /// Nodes that hold most of the bytes, the preferred one first; empty when any node is as good.
    pub(crate) hosts: Vec<NodeId>,
}

impl MapInput {
    /// Bytes of all ranges.
    pub(crate) fn bytes(&self) -> u64 {
        self.ranges.iter().map(|range| range.length).sum()
    }
}

/// Whether a job's file of this name makes one range. A delimiter such as an empty line can overlap itself, so
/// that its records are certain only from the beginning of the file.
pub(crate) fn is_read_whole(spec: &JobDefinition, name: &str) -> bool {
    let settings = &spec.settings;
    let is_read_from_beginning = settings.lines_per_map.is_some()
        || settings.record_delimiter.is_some()
        || settings.record_begin.is_some()
// Its line ends may be escaped.
|| settings.dialect == Dialect::Mysql;
    spec.wants_whole_files()
        || settings.whole_files
        || is_read_from_beginning
        || spec.is_whole_table(name)
        || !is_splittable(name)
}

/// Puts ranges of files together to splits. Each range is given to one of its hosts, so that all hosts
/// have about as much to read. Large ranges are splits of their own; the small ones of a host are gathered.
pub(crate) struct SplitPlanner {
    target_bytes: u64,
    /// Splits that can be worked on at once.
    slots: usize,
    ranges: Vec<Placed>,
    /// Of all ranges; none counts as more than a split.
    size: Size,
}

/// A range and the nodes that hold it, the preferred one first.
struct Placed {
    range: FileRange,
    hosts: Vec<NodeId>,
}

impl Placed {
    fn cost(&self) -> u64 {
        self.range.length + RANGE_COST_BYTES
    }
}

/// All that is bounded in a split.
#[derive(Clone, Copy, Default)]
struct Size {
    bytes: u64,
    ranges: usize,
    described_bytes: usize,
}

impl Size {
    fn plus(self, range: &FileRange, target_bytes: u64) -> Self {
        let described_bytes = range.file.len() + range.etag.len() + RANGE_OVERHEAD_BYTES;
        Self {
            bytes: self.bytes + range.length.min(target_bytes),
            ranges: self.ranges + 1,
            described_bytes: self.described_bytes + described_bytes,
        }
    }

    /// The fewest splits that can hold it.
    fn splits(self, target_bytes: u64) -> usize {
        let by_bytes = usize::try_from(self.bytes.div_ceil(target_bytes)).unwrap_or(usize::MAX);
        let by_ranges = self.ranges.div_ceil(SPLIT_FILES_MAX);
        by_bytes.max(by_ranges).max(self.described_bytes.div_ceil(INPUT_BYTES_MAX))
    }
}

impl SplitPlanner {
    /// A planner of splits of about `target_bytes`, and never more unless one range has more; of at
    /// least `slots` splits, if there are as many ranges.
    pub(crate) fn new(target_bytes: u64, slots: usize) -> Self {
        Self { target_bytes: target_bytes.max(1), slots, ranges: Vec::new(), size: Size::default() }
    }

    /// Adds a range. `hosts` are the nodes that hold its bytes, best first.
    pub(crate) fn add(&mut self, range: FileRange, hosts: &[NodeId]) {
        if range.length > 0 {
            self.size = self.size.plus(&range, self.target_bytes);
            let hosts = hosts.iter().copied().take(RANGE_HOSTS_MAX).collect();
            self.ranges.push(Placed { range, hosts });
        }
    }

    /// Fails if the ranges so far are certain to make too many splits.
    pub(crate) fn check(&self) -> Result<(), MapReduceError> {
        check_splits(self.size.splits(self.target_bytes))
    }

    /// All the splits, and about as many as the job asks for.
    pub(crate) fn finish_for(
        mut self,
        spec: &JobDefinition,
    ) -> Result<Vec<MapInput>, MapReduceError> {
        let Some(maps) = spec.settings.maps else {
            let has_costly_tasks = spec.program == JobProgram::WordCount
                || spec.python_step().is_some_and(|step| step.has_combine || step.has_batches);
            if has_costly_tasks && self.target_bytes == SPLIT_BYTES_MAX {
                self.target_bytes = COUNTED_SPLIT_BYTES_MAX;
                // Few long tasks have to fill their last wave.
                self.slots =
                    self.size.splits(self.target_bytes).next_multiple_of(self.slots.max(1));
            }
            return self.finish();
        };
        let total: u64 = self.ranges.iter().map(|placed| placed.range.length).sum();
        let share = (total / maps as u64).clamp(1, self.target_bytes);
        self.slots = maps;
        for Placed { range, hosts } in std::mem::take(&mut self.ranges) {
            let pieces = if is_read_whole(spec, &range.file) {
                1
            } else {
                ((range.length + share / 2) / share).max(1)
            };
            let cut = |piece| range.offset + range.length * piece / pieces;
            for piece in 0..pieces {
                let (offset, length) = (cut(piece), cut(piece + 1) - cut(piece));
                // Ranges of different hosts never share a split.
                self.add(
                    FileRange { offset, length, ..range.clone() },
                    if maps == 1 { &[] } else { &hosts },
                );
            }
        }
        self.finish()
    }

    /// All the splits; the largest first, so that the last tasks to run are short.
    pub(super) fn finish(mut self) -> Result<Vec<MapInput>, MapReduceError> {
        self.balance();
        let mut splits = Vec::new();
        let mut small: BTreeMap<Option<NodeId>, Vec<Placed>> = BTreeMap::new();
        for placed in std::mem::take(&mut self.ranges) {
            if placed.range.length >= self.target_bytes {
                splits.push(MapInput { ranges: vec![placed.range], hosts: placed.hosts });
            } else {
                small.entry(placed.hosts.first().copied()).or_default().push(placed);
            }
        }
        let groups: Vec<Vec<Placed>> = small.into_values().collect();
        let parts = self.parts(&groups, self.slots.saturating_sub(splits.len()));
        for (group, parts) in groups.into_iter().zip(parts) {
            let lengths = self.cut(&group, parts);
            let mut ranges = group.into_iter();
            splits.extend(lengths.into_iter().map(|length| gather(ranges.by_ref().take(length))));
        }
        check_splits(splits.len())?;
        splits.sort_by_key(|input| Reverse(input.bytes()));
        Ok(splits)
    }

    /// Puts that host of each range first which has least to read. The first pass does not know what
    /// is still to come, so further ones correct it.
    fn balance(&mut self) {
        let mut loads: BTreeMap<NodeId, u64> = BTreeMap::new();
        for pass in 0..BALANCE_PASSES_MAX {
            let mut has_moved = pass == 0;
            for placed in self.ranges.iter_mut().filter(|placed| !placed.hosts.is_empty()) {
                if pass > 0 {
                    *loads.entry(placed.hosts[0]).or_default() -= placed.cost();
                }
                let load = |&place: &usize| loads.get(&placed.hosts[place]).copied().unwrap_or(0);
                let least = (0..placed.hosts.len()).min_by_key(load).unwrap_or(0);
                placed.hosts.swap(0, least);
                has_moved |= least > 0;
                *loads.entry(placed.hosts[0]).or_default() += placed.cost();
            }
            if !has_moved {
                return;
            }
        }
    }

    /// Into how many splits to cut each group: as many as the bounds ask for, and more until there is
    /// work for `slots`, however small it is. A mapper may ask a slow service about each line.
    fn parts(&self, groups: &[Vec<Placed>], slots: usize) -> Vec<usize> {
        let mut parts: Vec<usize> = groups.iter().map(|group| self.cut(group, 1).len()).collect();
        let costs: Vec<u64> =
            groups.iter().map(|group| group.iter().map(Placed::cost).sum()).collect();
        let divisible = |group: usize, parts: usize| {
            (parts < groups[group].len()).then(|| (costs[group] / parts as u64, group))
        };
        let mut largest: BinaryHeap<(u64, usize)> =
            (0..groups.len()).filter_map(|group| divisible(group, parts[group])).collect();
        for _ in parts.iter().sum::<usize>()..slots {
            let Some((_, group)) = largest.pop() else { break };
            parts[group] += 1;
            largest.extend(divisible(group, parts[group]));
        }
        parts
    }

    /// How many ranges go into each split, to make `parts` of equal cost; more where the bounds of a
    /// split ask for it.
    fn cut(&self, mut ranges: &[Placed], parts: usize) -> Vec<usize> {
        let mut cost_left: u64 = ranges.iter().map(Placed::cost).sum();
        let mut lengths = Vec::new();
        while !ranges.is_empty() {
            let parts_left = parts.saturating_sub(lengths.len()).max(1);
            let cost_wanted = cost_left / parts_left as u64;
            let (mut size, mut cost) = (Size::default(), 0);
            // Each later part needs a range too.
            for placed in &ranges[..=ranges.len().saturating_sub(parts_left)] {
                let larger = size.plus(&placed.range, self.target_bytes);
                let is_full =
                    larger.splits(self.target_bytes) > 1 || cost + placed.cost() / 2 > cost_wanted;
                if is_full && size.ranges > 0 {
                    break;
                }
                (size, cost) = (larger, cost + placed.cost());
            }
            lengths.push(size.ranges);
            (ranges, cost_left) = (&ranges[size.ranges..], cost_left - cost);
        }
        lengths
    }
}

/// One split of ranges that prefer the same node. Its other hosts are those with half of its bytes.
fn gather(placed: impl Iterator<Item = Placed>) -> MapInput {
    let (mut input, mut held) = (MapInput::default(), BTreeMap::<NodeId, u64>::new());
    let mut preferred = None;
    for Placed { range, hosts } in placed {
        preferred = hosts.first().copied();
        for &host in hosts.iter().skip(1) {
            *held.entry(host).or_default() += range.length;
        }
        input.ranges.push(range);
    }
    let half = input.bytes().div_ceil(2);
    let others = held.into_iter().filter(|&(_, bytes)| bytes >= half).map(|(host, _)| host);
    input.hosts = preferred.into_iter().chain(others).take(HOSTS_MAX).collect();
    input
}

pub(crate) fn check_splits(splits: usize) -> Result<(), MapReduceError> {
    if splits <= MAP_TASKS_MAX {
        return Ok(());
    }
    Err(MapReduceError::invalid(format!(
        "its input makes more than {MAP_TASKS_MAX} splits; use larger ones, or less input"
    )))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn range(file: &str, length: u64) -> FileRange {
        FileRange { file: file.to_owned(), etag: String::new(), offset: 0, length }
    }

    #[test]
    fn word_count_gets_larger_splits_in_full_waves() {
        let splits = |program, ranges| {
            let mut planner = SplitPlanner::new(SPLIT_BYTES_MAX, 2);
            (0..ranges).for_each(|_| planner.add(range("f", SPLIT_BYTES_MAX), &[]));
            let splits = planner
                .finish_for(&JobDefinition::new(program, Vec::new(), "out"))
                .expect("few splits");
            Vec::from_iter(splits.iter().map(|it| it.ranges.len()))
        };
        assert_eq!(splits(JobProgram::WordCount, 2), [1, 1]);
        assert_eq!(splits(JobProgram::WordCount, 20), [5; 4]);
        assert_eq!(splits(JobProgram::Grep { pattern: "a".to_owned() }, 20), [1; 20]);
    }

    fn plan(target: u64, ranges: &[(&str, u64, &[u64])]) -> Vec<(Vec<String>, Vec<u64>)> {
        let mut planner = SplitPlanner::new(target, 1);
        for (file, length, hosts) in ranges {
            let hosts: Vec<NodeId> = hosts.iter().map(|&host| NodeId(host)).collect();
            planner.add(range(file, *length), &hosts);
        }
        let splits = planner.finish().expect("few splits").into_iter();
        splits
            .map(|split| {
                let files = split.ranges.into_iter().map(|range| range.file).collect();
                (files, split.hosts.into_iter().map(NodeId::get).collect())
            })
            .collect()
    }

    fn files(names: &[&str]) -> Vec<String> {
        names.iter().map(|&name| name.to_owned()).collect()
    }

    #[test]
    fn large_ranges_stay_alone_and_small_ones_are_gathered_by_host() {
        let splits = plan(
            100,
            &[
                ("a", 100, &[3, 2]),
                ("b", 30, &[1]),
                ("c", 40, &[2]),
                ("d", 20, &[1]),
                ("e", 50, &[2]),
            ],
        );
        assert_eq!(splits[0], (files(&["a"]), vec![3, 2]));
        assert!(splits.contains(&(files(&["b", "d"]), vec![1])));
        assert!(splits.contains(&(files(&["c", "e"]), vec![2])));
        assert_eq!(splits.len(), 3);
    }

    #[test]
    fn a_split_never_exceeds_the_target_by_gathering() {
        let splits = plan(100, &[("a", 60, &[]), ("b", 60, &[]), ("c", 300, &[]), ("d", 0, &[])]);
        let mut names: Vec<_> = splits.into_iter().map(|(files, _)| files).collect();
        names.sort();
        assert_eq!(names, [files(&["a"]), files(&["b"]), files(&["c"])]);
    }

    #[test]
    fn there_is_work_for_every_slot() {
        for (files, slots, expected) in [(8, 6, 6), (3, 6, 3), (100, 1, 1)] {
            let mut planner = SplitPlanner::new(100, slots);
            for number in 0..files {
                planner.add(range(&number.to_string(), 1), &[NodeId(1)]);
            }
            let splits = planner.finish().expect("few splits");
            assert_eq!(splits.len(), expected);
            assert_eq!(splits.iter().map(|split| split.ranges.len()).sum::<usize>(), files);
            assert!(splits.iter().all(|split| split.ranges.len() <= files.div_ceil(expected) + 1));
        }
    }

    #[test]
    fn too_many_splits_are_refused_also_where_the_bytes_would_fit() {
        let mut planner = SplitPlanner::new(100, 1);
        (0..=MAP_TASKS_MAX).for_each(|_| planner.add(range("", 51), &[]));
        assert_eq!(planner.check(), Ok(()));
        assert!(planner.finish().is_err_and(|error| error.to_string().contains("larger ones")));
    }

    #[test]
    fn many_small_files_are_bounded_by_number_and_by_description() {
        let mut planner = SplitPlanner::new(u64::MAX, 1);
        let long = "x".repeat(1000);
        for _ in 0..600 {
            planner.add(range(&long, 1), &[]);
        }
        for number in 0..2500 {
            planner.add(range(&number.to_string(), 1), &[]);
        }
        let splits = planner.finish().expect("few splits");
        assert_eq!(splits.iter().map(|split| split.ranges.len()).sum::<usize>(), 3100);
        for split in splits {
            assert!(split.ranges.len() <= SPLIT_FILES_MAX);
            let bytes: usize = split.ranges.iter().map(|range| range.file.len()).sum();
            assert!(bytes <= INPUT_BYTES_MAX);
        }
    }
}
