//! No byte that nobody wrote, nothing synced lost, no lock without a living holder, no process that cannot be killed.
//!
//! A mount shows its own writes before they are durable, so its files are not linearizable. What it promises is that
//! `open` sees all that was synced before: a regular register (Lamport, *On interprocess communication*, 1986).

use std::collections::{BTreeMap, BTreeSet};

use onefold_checker::history::Nanos;
use onefold_checker::{Guarantee, Violation};

use super::history::{Counter, EMPTY, History, Log, NEVER, Register, Write, digest};
use crate::findings::Findings;
use crate::workloads::payload;

pub fn judge(history: &History) -> Vec<Violation> {
    let mut found = Findings::default();
    for (name, register) in &history.registers {
        judge_register(name, register, &mut found);
    }
    for (name, log) in &history.logs {
        judge_log(name, log, &mut found);
    }
    for (name, counter) in &history.counters {
        judge_counter(name, counter, &mut found);
    }
    for (promise, breaches) in [
        (Guarantee::RefusedRightly, &history.refusals),
        (Guarantee::Killable, &history.survivors),
        (Guarantee::Live, &history.outages),
    ] {
        for breach in breaches {
            found.add(promise, || breach.clone());
        }
    }
    found.into_violations()
}

/// When another write has surely taken the place of one that was `synced` then.
fn overwritten_at(mut synced: Nanos, writes: &[Write]) -> Nanos {
    loop {
        let later = writes.iter().filter(|write| write.called > synced);
        let overwritten = later.map(|write| write.synced).min().unwrap_or(NEVER);
        // A mapping that was made before that may write the value once more, until it is synced itself.
        let carriers = writes.iter().filter(|write| write.is_mapped && write.called < overwritten);
        match carriers.map(|write| write.synced).max() {
            Some(carried) if carried > overwritten => synced = carried,
            _ => return overwritten,
        }
    }
}

fn judge_register(name: &str, register: &Register, found: &mut Findings) {
    let Register { writes, reads } = register;
    let mut lives = BTreeMap::from([(EMPTY, Vec::from([(0, overwritten_at(0, writes))]))]);
    for write in writes {
        let life = (write.called, overwritten_at(write.synced, writes));
        lives.entry(write.value).or_default().push(life);
    }
    for read in reads {
        let of_value = lives.get(&read.value).into_iter().flatten();
        let begun = of_value.filter(|(called, _)| *called <= read.during.end);
        let Some(overwritten) = begun.map(|(_, overwritten)| *overwritten).max() else {
            found.add(Guarantee::Caused, || format!("{name} has what nobody wrote: {read:?}"));
            continue;
        };
        found.check(Guarantee::Durable, read.during.start <= overwritten, || {
            format!("{name} lacks the write that was synced at {overwritten}: {read:?}")
        });
    }
}

fn judge_log(name: &str, log: &Log, found: &mut Findings) {
    let written: BTreeSet<u64> = log.writes.iter().map(|write| write.value).collect();
    let mut ends = BTreeMap::new();
    let mut offset = 0;
    while offset < log.content.len() {
        let record = payload::at_start(&log.content[offset..]);
        let Some(record) = record.filter(|record| written.contains(record)) else {
            return found
                .add(Guarantee::Caused, || format!("{name} has what nobody wrote at {offset}"));
        };
        offset += payload::length(record);
        let is_first = ends.insert(record, offset).is_none();
        found.check(Guarantee::ExecutedOnce, is_first, || format!("{name} has {record} twice"));
    }
    for write in log.writes.iter().filter(|write| write.synced != NEVER) {
        let Some(&end) = ends.get(&write.value) else {
            found.add(Guarantee::Durable, || format!("{name} lacks {write:?}"));
            continue;
        };
        for tail in log.tails.iter().filter(|tail| tail.opened > write.synced) {
            found.check(Guarantee::Durable, tail.range.end >= end, || {
                format!("a reader of {name} misses {write:?}: {tail:?}")
            });
        }
    }
    for tail in &log.tails {
        let stored = log.content.get(tail.range.clone()).map(digest);
        found.check(Guarantee::Caused, stored == Some(tail.digest), || {
            format!("a reader got bytes that {name} does not have there: {tail:?}")
        });
        found.check(Guarantee::RealTime, tail.size >= tail.range.end, || {
            format!("{name} has shrunk: {tail:?}")
        });
    }
}

fn judge_counter(name: &str, counter: &Counter, found: &mut Findings) {
    let mut values = BTreeSet::new();
    for &value in &counter.raised_to {
        found.check(Guarantee::Exclusive, values.insert(value), || {
            format!("two holders of the lock of {name} have raised it to {value}")
        });
    }
    let highest = values.last().copied().unwrap_or(EMPTY);
    for &last in &counter.last {
        let Some(last) = last else {
            found.add(Guarantee::LockFreed, || format!("{name} stays locked without any caller"));
            continue;
        };
        found.check(Guarantee::Durable, last >= highest, || {
            format!("{name} was raised to {highest}, and has {last}")
        });
    }
}

#[cfg(test)]
mod tests {
    use super::super::history::{Read, Tail};
    use super::*;

    fn broken(history: &History) -> Vec<Guarantee> {
        judge(history).iter().map(|violation| violation.promise).collect()
    }

    fn write(value: u64, called: Nanos, synced: Nanos) -> Write {
        Write { value, by: String::new(), is_mapped: false, called, synced }
    }

    fn after_read(writes: &[Write], value: u64, at: Nanos) -> Vec<Guarantee> {
        let mut history = History::default();
        let reads = vec![Read { value, by: String::new(), during: at..at + 1 }];
        *history.register("page") = Register { writes: writes.to_vec(), reads };
        broken(&history)
    }

    #[test]
    fn a_page_has_only_what_was_written_before() {
        let writes = [write(1, 10, 20)];
        assert_eq!(after_read(&writes, 1, 15), []);
        assert_eq!(after_read(&writes, 1, 5), [Guarantee::Caused]);
        assert_eq!(after_read(&writes, 2, 25), [Guarantee::Caused]);
    }

    #[test]
    fn a_truncation_erases_no_later_write_unless_its_outcome_is_unknown() {
        let writes = [write(EMPTY, 10, 20), write(1, 30, 40)];
        assert_eq!(after_read(&writes, EMPTY, 35), []);
        assert_eq!(after_read(&writes, EMPTY, 45), [Guarantee::Durable]);
        assert_eq!(after_read(&[write(EMPTY, 10, NEVER), write(1, 30, 40)], EMPTY, 45), []);
    }

    #[test]
    fn a_mapping_brings_back_only_what_it_may_have_seen() {
        let mapped = |called, synced| Write { is_mapped: true, ..write(3, called, synced) };
        let beside = |mapped| after_read(&[write(1, 10, 20), write(2, 30, 40), mapped], 1, 60);
        assert_eq!(beside(mapped(35, NEVER)), []);
        assert_eq!(beside(mapped(45, NEVER)), [Guarantee::Durable]);
        assert_eq!(after_read(&[write(1, 10, 20), mapped(30, 40)], 1, 60), [Guarantee::Durable]);
    }

    /// Two records of 16 bytes, of which the second was synced at 40, and a reader that saw the first.
    fn after_change(change: fn(&mut Log)) -> Vec<Guarantee> {
        let records = [1, 2].map(|number| payload::numbered(number, 16));
        let content = records.map(payload::bytes).concat();
        let digest = digest(&content[..16]);
        let mut history = History::default();
        *history.log("log") = Log {
            writes: vec![write(records[0], 10, NEVER), write(records[1], 30, 40)],
            tails: vec![Tail { by: String::new(), opened: 35, range: 0..16, digest, size: 16 }],
            content,
        };
        change(history.log("log"));
        broken(&history)
    }

    #[test]
    fn a_log_has_each_synced_record_once_and_nothing_else() {
        assert_eq!(after_change(|_| {}), []);
        assert_eq!(after_change(|log| log.content.truncate(16)), [Guarantee::Durable]);
        assert_eq!(after_change(|log| log.content[28..].fill(0)), [Guarantee::Caused]);
        assert_eq!(after_change(|log| log.writes.truncate(1)), [Guarantee::Caused]);
        let doubled = after_change(|log| log.content.extend_from_within(..16));
        assert_eq!(doubled, [Guarantee::ExecutedOnce]);
    }

    #[test]
    fn a_follower_sees_the_log_as_it_stays() {
        assert_eq!(after_change(|log| log.content.rotate_left(16)), [Guarantee::Caused]);
        assert_eq!(after_change(|log| log.tails[0].opened = 45), [Guarantee::Durable]);
        assert_eq!(after_change(|log| log.tails[0].size = 8), [Guarantee::RealTime]);
    }

    #[test]
    fn a_lock_has_one_holder_and_ends_with_it() {
        let after = |raised_to: &[u64], last| {
            let mut history = History::default();
            *history.counter("lock") = Counter { raised_to: raised_to.to_vec(), last: vec![last] };
            broken(&history)
        };
        assert_eq!(after(&[1, 3], Some(4)), []);
        assert_eq!(after(&[1, 1], Some(1)), [Guarantee::Exclusive]);
        assert_eq!(after(&[1, 2], Some(1)), [Guarantee::Durable]);
        assert_eq!(after(&[1, 2], None), [Guarantee::LockFreed]);
    }

    #[test]
    fn a_killed_process_has_to_end() {
        let mut history = History::default();
        history.note_kill(Ok(()));
        assert_eq!(broken(&history), []);
        history.note_kill(Err(anyhow::anyhow!("it still waits")));
        assert_eq!(broken(&history), [Guarantee::Killable]);
    }
}
