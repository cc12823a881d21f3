use alloc::vec;

use onefold_files_api::journal::ChangeKind;
use onefold_types::tagged;
use proptest::prelude::*;

use super::*;
use crate::Rule;

const PAGE_ROWS: usize = 4;
const NOW: Timestamp = Timestamp(1);

fn cursor(row: usize) -> ChangeCursor {
    ChangeCursor::new(1, row as u64)
}

/// A journal, a delivery and a receiver that checks what it gets.
struct World {
    rules: Rules,
    journal: Vec<FileChange>,
    trimmed: usize,
    is_open: bool,
    delivery: Delivery,
    stored: Checkpoint,
    /// The receiver has had an event or a gap for each wanted row before this one.
    covered: usize,
    gaps: usize,
}

impl World {
    fn new() -> Self {
        let mut rule = Rule::for_arn("arn:aws:sqs:::w").unwrap();
        rule.filter.events.push("s3:ObjectCreated:*".into());
        let stored = Checkpoint { cursor: cursor(0), gaps: Gaps::default() };
        Self {
            rules: Rules::new(vec![rule]).unwrap(),
            journal: Vec::new(),
            trimmed: 0,
            is_open: true,
            delivery: Delivery::resume(stored.clone()),
            stored,
            covered: 0,
            gaps: 0,
        }
    }

    fn write(&mut self, kind: ChangeKind, cause: ChangeCause) {
        let mut change = FileChange::new(cursor(self.journal.len() + 1), kind, "key".into());
        change.cause = cause;
        self.journal.push(change);
    }

    fn page(&self, from: usize) -> ChangePage {
        let mut page = ChangePage::new(cursor(self.trimmed));
        if from < self.trimmed {
            page.gap = Some(Gap::Trimmed(1));
        } else {
            page.changes = self.journal[from..].iter().take(PAGE_ROWS).cloned().collect();
            page.next = cursor(from + page.changes.len());
        }
        page.rows_behind = self.journal.len() as u64 - page.next.row;
        page
    }

    fn assert_nothing_missed_before(&self, row: usize) {
        if self.delivery.checkpoint().gaps.deferred.is_some() {
            return;
        }
        for change in self.journal.iter().take(row).skip(self.covered) {
            assert_ne!(change.kind, ChangeKind::Created, "{change:?} was passed in silence");
        }
    }

    fn step(&mut self, is_accepted: bool) {
        let step = self.delivery.next(&self.rules, 3, self.is_open);
        match &step {
            Step::Read(from) => return self.delivery.receive(self.page(from.row as usize)),
            _ if !is_accepted => {
                assert!(self.delivery.fail() <= RETRIES.longest());
                assert!(self.delivery.changes.len() <= 1);
                return;
            }
            Step::Announce(_) => self.hear_of_gap(),
            Step::Send(events) => {
                for Event { change, .. } in events {
                    assert_eq!(
                        (change.kind, change.cause),
                        (ChangeKind::Created, ChangeCause::Put)
                    );
                    self.assert_nothing_missed_before(change.cursor.row as usize - 1);
                    // An event that passes a deferred gap does not make up for it.
                    if self.delivery.checkpoint().gaps.deferred.is_none() {
                        self.covered = self.covered.max(change.cursor.row as usize);
                    }
                }
            }
        }
        self.delivery.acknowledge(&step, NOW);
    }

    fn hear_of_gap(&mut self) {
        self.gaps += 1;
        self.covered = self.covered.max(self.delivery.checkpoint().cursor.row as usize);
    }

    fn accept_deferred_gap(&mut self) {
        if self.delivery.checkpoint().gaps.deferred.is_some() {
            self.hear_of_gap();
            self.delivery.acknowledge_deferred(NOW);
        }
    }

    fn settle(&mut self) {
        for _ in 0..3 * self.journal.len() + 5 {
            self.step(true);
        }
        self.accept_deferred_gap();
    }
}

proptest! {
    #[test]
    fn every_event_arrives_in_order_or_its_gap_is_announced(
        actions in prop::collection::vec(0..20_u8, 0..200),
        may_lose: bool,
    ) {
        let mut world = World::new();
        for action in actions {
            match action {
                0..4 => world.write(ChangeKind::Created, ChangeCause::Put),
                4 => world.write(ChangeKind::Deleted, ChangeCause::Delete),
                5 | 6 => world.stored = world.delivery.checkpoint().clone(),
                7 => world.delivery = Delivery::resume(world.stored.clone()),
                8 | 9 => world.step(false),
                10 if may_lose => world.write(ChangeKind::Created, ChangeCause::Load),
                11 if may_lose => world.trimmed = world.journal.len().saturating_sub(2),
                12 if may_lose => {
                    world.delivery.skip_to(cursor(world.journal.len()));
                }
                13 if may_lose => {
                    world.delivery.skip_failed(NOW);
                }
                14 => world.accept_deferred_gap(),
                _ => world.step(true),
            }
        }
        world.settle();
        world.assert_nothing_missed_before(world.journal.len());
        assert!(may_lose || world.gaps == 0);
    }
}

#[test]
fn a_standby_is_silent_and_announces_one_gap_when_it_is_promoted() {
    let mut world = World::new();
    for (is_open, gaps) in [(false, 0), (true, 1)] {
        for _ in 0..5 * PAGE_ROWS {
            world.write(ChangeKind::Created, ChangeCause::Load);
        }
        world.step(true);
        world.is_open = is_open;
        world.settle();
        assert_eq!(world.gaps, gaps);
    }
}

#[test]
fn a_refused_announcement_can_be_skipped_too_and_stays_due() {
    let mut world = World::new();
    world.write(ChangeKind::Created, ChangeCause::Put);
    world.step(true);
    for _ in 0..2 {
        assert!(!world.delivery.skip_failed(NOW));
        for _ in 0..100 {
            world.step(false);
        }
        assert!(world.delivery.skip_failed(NOW));
    }
    assert_eq!(world.delivery.checkpoint().gaps.deferred, Some(GapCause::Skipped));
    world.accept_deferred_gap();
    let stored = b"\xd9\xd9\xf7\x80\xa2dowed\xf6dlast\x82gSkipped\x01";
    assert_eq!(tagged::encode(&world.delivery.checkpoint().gaps), stored[..]);
}

#[test]
fn a_folder_whose_files_have_no_events_counts_as_a_gap() {
    let mut rule = Rule::for_arn("arn:aws:sqs:::w").unwrap();
    rule.filter.events.push("s3:ObjectRemoved:*".into());
    let rules = Rules::new(vec![rule]).unwrap();
    for (has_unnamed_files, last) in [(false, None), (true, Some((GapCause::Folder, NOW)))] {
        let mut world = World::new();
        world.write(ChangeKind::FolderDeleted, ChangeCause::Delete);
        world.journal[0].has_unnamed_files = has_unnamed_files;
        world.delivery.receive(world.page(0));
        let step = world.delivery.next(&rules, 1, true);
        world.delivery.acknowledge(&step, NOW);
        assert_eq!(world.delivery.checkpoint().gaps, Gaps { last, ..Gaps::default() });
    }
}
