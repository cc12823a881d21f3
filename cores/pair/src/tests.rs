//! The members of a pair, wired by hand: the path that every service takes.

#![allow(clippy::unwrap_used)]

use alloc::vec;
use alloc::vec::Vec;

use bytes::Bytes;
use onefold_types::NodeId;

use crate::limits::{
    CONTACT_MS, GATHER_BYTES_MAX, GATHER_MS, LOG_BYTES_MAX, MESSAGE_BYTES_MAX, QUIET_MS,
    RELAY_WAIT_MS, RESEND_MS, SILENCE_MS, STUCK_MS,
};
use crate::{
    Backup, BackupOutput, Epoch, Held, Installed, Log, Mark, Message, Mode, Position, Primary,
    PrimaryOutput, Records, ReplicaId, View,
};

const FIRST: NodeId = NodeId(1);
const SECOND: NodeId = NodeId(2);
const REPLICA: ReplicaId = ReplicaId(77);
const ALONE: View = View { epoch: Epoch(1), primary: FIRST, backup: None };
const BOTH: View = View { epoch: Epoch(2), primary: FIRST, backup: Some(SECOND) };

fn alone() -> Primary {
    Primary::new(FIRST, Mode::Pair, ALONE, Log::default(), Position::ZERO, 0)
}

fn backup_of(primary: &Primary) -> Backup {
    Backup::new(SECOND, REPLICA, Mode::Pair, primary.view(), Log::after(primary.log().end_mark()))
}

const fn installed(replica: ReplicaId, mark: Mark) -> Installed {
    Installed { replica, mark }
}

fn append(primary: &mut Primary, entries: impl IntoIterator<Item = &'static str>) {
    for entry in entries {
        primary.append(Bytes::from_static(entry.as_bytes()));
    }
    primary.flush(0);
}

/// Messages for the other member; all else is left.
fn sent_by_primary(primary: &mut Primary) -> (Vec<Message>, Vec<PrimaryOutput>) {
    let (mut messages, mut rest) = (Vec::new(), Vec::new());
    for output in primary.take_outputs() {
        match output {
            PrimaryOutput::Send { message, .. } => messages.push(message),
            other => rest.push(other),
        }
    }
    (messages, rest)
}

fn sent_by_backup(backup: &mut Backup) -> (Vec<Message>, Vec<BackupOutput>) {
    let (mut messages, mut rest) = (Vec::new(), Vec::new());
    for output in backup.take_outputs() {
        match output {
            BackupOutput::Send { message, .. } => messages.push(message),
            other => rest.push(other),
        }
    }
    (messages, rest)
}

/// Lets both talk until neither says anything; the backup runs what it gets.
fn talk(primary: &mut Primary, backup: &mut Backup) -> (Vec<PrimaryOutput>, Vec<BackupOutput>) {
    let (mut of_primary, mut of_backup) = (Vec::new(), Vec::new());
    loop {
        let (to_backup, rest) = sent_by_primary(primary);
        of_primary.extend(rest);
        to_backup.iter().for_each(|message| backup.receive(FIRST, message.clone()));
        backup.ran(backup.log().end());
        let (to_primary, rest) = sent_by_backup(backup);
        of_backup.extend(rest);
        to_primary.iter().for_each(|message| primary.receive(SECOND, message.clone(), 0));
        if to_backup.is_empty() && to_primary.is_empty() {
            return (of_primary, of_backup);
        }
    }
}

/// A primary after three entries, and the backup that it has.
fn pair() -> (Primary, Backup) {
    let mut primary = alone();
    append(&mut primary, ["a", "b"]);
    let mut backup = backup_of(&primary);
    assert!(primary.invite(SECOND, backup.installed(), 0));
    append(&mut primary, ["c"]);
    let (wanted, _) = talk(&mut primary, &mut backup);
    assert_eq!(wanted, [PrimaryOutput::Propose { from: ALONE, to: BOTH }]);
    primary.stored(BOTH, 0);
    talk(&mut primary, &mut backup);
    assert_eq!((backup.view(), backup.log().end()), (BOTH, Position(3)));
    (primary, backup)
}

#[test]
fn entries_are_gathered_only_for_a_backup_that_no_answer_waits_for() {
    let of_mode = |mode| Primary::new(FIRST, mode, BOTH, Log::default(), Position::ZERO, 0);
    let messages_after = |primary: &mut Primary, bytes: u64| {
        primary.append(vec![0; bytes as usize].into());
        primary.feed(1);
        sent_by_primary(primary).0.len()
    };
    assert_eq!(messages_after(&mut of_mode(Mode::Pair), 1), 1);

    let mut primary = of_mode(Mode::Durable);
    assert_eq!(messages_after(&mut primary, 1), 0);
    assert_eq!(messages_after(&mut primary, GATHER_BYTES_MAX), 1);
    assert_eq!(messages_after(&mut primary, 1), 0);
    primary.tick(1 + GATHER_MS);
    assert_eq!(sent_by_primary(&mut primary).0.len(), 1, "the last entries wait for no others");
}

#[test]
fn a_primary_alone_releases_at_once_while_the_store_is_heard_of() {
    let mut primary = alone();
    append(&mut primary, ["a"]);
    assert_eq!(primary.released(CONTACT_MS), Position(1));
    assert_eq!(primary.released(CONTACT_MS + 1), Position::ZERO);
    primary.keep_contact(CONTACT_MS + 1);
    assert_eq!(primary.take_outputs(), [PrimaryOutput::Ask]);
    primary.stored(ALONE, CONTACT_MS + 1);
    assert_eq!(primary.released(2 * CONTACT_MS), Position(1));
}

#[test]
fn a_primary_without_a_backup_learns_that_it_was_deposed() {
    let mut primary = alone();
    primary.tick(QUIET_MS - 1);
    assert_eq!(primary.take_outputs(), []);
    primary.tick(QUIET_MS);
    assert_eq!(primary.take_outputs(), [PrimaryOutput::Ask]);
}

#[test]
fn answers_wait_for_the_backup() {
    let (mut primary, mut backup) = pair();
    append(&mut primary, ["d"]);
    assert_eq!(primary.released(0), Position(3));
    talk(&mut primary, &mut backup);
    assert_eq!(primary.released(0), Position(4));
    assert_eq!(backup.log().end_mark(), primary.log().end_mark());
}

#[test]
fn who_joins_first_gets_what_was_released_before() {
    let mut primary = alone();
    let mut backup = backup_of(&primary);
    append(&mut primary, ["a", "b"]);
    assert_eq!(primary.released(0), Position(2));
    assert!(primary.invite(SECOND, installed(REPLICA, Mark::default()), 0));
    let (records, rest) = sent_by_primary(&mut primary);
    assert_eq!(rest, []);
    // It has nothing yet, and from its first word on nothing leaves without it.
    let word = Held {
        view: ALONE,
        replica: REPLICA,
        held: Position::ZERO,
        run: Position::ZERO,
        lacks: false,
        call: 0,
    };
    primary.receive(SECOND, Message::Held(word), 0);
    assert_eq!(primary.released(0), Position::ZERO);
    assert_eq!(primary.take_outputs(), []);
    records.into_iter().for_each(|records| backup.receive(FIRST, records));
    let (wanted, _) = talk(&mut primary, &mut backup);
    assert_eq!(wanted, [PrimaryOutput::Propose { from: ALONE, to: BOTH }]);
    assert_eq!(primary.released(0), Position(2));
}

#[test]
fn the_backup_takes_over_with_all_that_it_acknowledged() {
    let (mut primary, mut backup) = pair();
    append(&mut primary, ["d"]);
    talk(&mut primary, &mut backup);
    append(&mut primary, ["lost"]);
    let (late, _) = sent_by_primary(&mut primary);

    backup.node_down(FIRST, 0);
    assert_eq!(sent_by_backup(&mut backup).1, [BackupOutput::Ask]);
    backup.stored(BOTH, 0);
    let next = BOTH.succeeded_by(SECOND, None);
    assert_eq!(backup.take_outputs(), [BackupOutput::Propose { from: BOTH, to: next }]);
    backup.stored(next, 0);
    assert_eq!(backup.take_outputs(), [BackupOutput::Lead(next)]);

    // What comes from now on is acknowledged no more, and its sender learns why.
    late.into_iter().for_each(|message| backup.receive(FIRST, message));
    let (words, _) = sent_by_backup(&mut backup);
    assert_eq!(words, [Message::Withdrawn { view: next, replica: REPLICA }]);
    let successor = backup.promote(Position::ZERO);
    assert_eq!(successor.released(0), Position(4));

    words.into_iter().for_each(|word| primary.receive(SECOND, word, 0));
    assert_eq!(primary.released(0), Position(4));
    assert!(primary.take_outputs().contains(&PrimaryOutput::Ask));
    primary.stored(next, 0);
    assert_eq!(primary.take_outputs(), [PrimaryOutput::Ended(next)]);
    assert_eq!(primary.released(0), Position::ZERO);
}

#[test]
fn a_primary_goes_on_alone_when_the_store_says_so() {
    let (mut primary, _) = pair();
    append(&mut primary, ["d"]);
    primary.node_down(SECOND);
    let next = BOTH.succeeded_by(FIRST, None);
    let (_, wanted) = sent_by_primary(&mut primary);
    assert_eq!(wanted, [PrimaryOutput::Propose { from: BOTH, to: next }]);
    // It may have taken over meanwhile.
    assert_eq!(primary.released(0), Position(3));
    primary.stored(BOTH, 0);
    assert_eq!(primary.released(0), Position(3));
    primary.stored(next, 0);
    assert_eq!(primary.take_outputs(), [PrimaryOutput::Lost(SECOND)]);
    assert_eq!(primary.released(0), Position(4));
    assert!(primary.wants_backup());
}

#[test]
fn a_planned_change_loses_nothing_and_keeps_both() {
    let (mut primary, mut backup) = pair();
    append(&mut primary, ["d"]);
    assert!(primary.hand_over());
    assert!(!primary.runs());
    let (wanted, _) = talk(&mut primary, &mut backup);
    primary.tick(0);
    let next = BOTH.succeeded_by(SECOND, Some(FIRST));
    assert_eq!(wanted, [PrimaryOutput::Propose { from: BOTH, to: next }]);
    primary.stored(next, 0);
    let (word, rest) = sent_by_primary(&mut primary);
    assert_eq!(rest, [PrimaryOutput::HandedOver(next)]);
    word.into_iter().for_each(|word| backup.receive(FIRST, word));
    assert_eq!(backup.take_outputs(), [BackupOutput::Ask]);
    backup.stored(next, 0);
    assert_eq!(backup.take_outputs(), [BackupOutput::Lead(next)]);

    let (mut former, mut leader) = (primary.demote(), backup.promote(Position::ZERO));
    leader.append(Bytes::from_static(b"e"));
    leader.flush(0);
    assert_eq!(leader.released(0), Position(4));
    let (records, _) = sent_by_primary(&mut leader);
    records.into_iter().for_each(|records| former.receive(SECOND, records));
    let (words, _) = sent_by_backup(&mut former);
    words.into_iter().for_each(|word| leader.receive(FIRST, word, 0));
    assert_eq!(leader.released(0), Position(5));
    assert_eq!(former.log().end_mark(), leader.log().end_mark());
}

#[test]
fn entries_that_were_lost_are_sent_again() {
    let (mut primary, mut backup) = pair();
    append(&mut primary, ["d"]);
    sent_by_primary(&mut primary);
    append(&mut primary, ["e"]);
    talk(&mut primary, &mut backup);
    assert_eq!(primary.released(0), Position(5));

    append(&mut primary, ["f"]);
    sent_by_primary(&mut primary);
    primary.tick(RESEND_MS);
    talk(&mut primary, &mut backup);
    assert_eq!(primary.released(0), Position(6));
}

#[test]
fn a_backup_that_gets_nowhere_is_given_up() {
    let (mut primary, _) = pair();
    append(&mut primary, ["d"]);
    primary.tick(50 * STUCK_MS);
    assert_eq!(sent_by_primary(&mut primary).1, [], "it has had no time yet");
    primary.tick(51 * STUCK_MS);
    let next = BOTH.succeeded_by(FIRST, None);
    assert_eq!(sent_by_primary(&mut primary).1, [PrimaryOutput::Propose { from: BOTH, to: next }]);
}

#[test]
fn the_word_of_an_earlier_replica_counts_for_nothing() {
    let (mut primary, mut backup) = pair();
    append(&mut primary, ["d", "e"]);
    let (records, _) = sent_by_primary(&mut primary);
    records.into_iter().for_each(|records| backup.receive(FIRST, records));
    let (late, _) = sent_by_backup(&mut backup);
    // The node restarts, and gets an older state as another replica.
    primary.node_down(SECOND);
    primary.stored(BOTH.succeeded_by(FIRST, None), 0);
    let older = primary.log().mark(Position(3)).unwrap();
    assert!(primary.invite(SECOND, installed(ReplicaId(78), older), 0));
    late.into_iter().for_each(|word| primary.receive(SECOND, word, 0));
    append(&mut primary, ["f"]);
    primary.tick(0);
    let is_proposed = |output: &PrimaryOutput| matches!(output, PrimaryOutput::Propose { to, .. } if to.backup.is_some());
    assert!(!primary.take_outputs().iter().any(is_proposed));
}

#[test]
fn a_primary_without_the_store_gives_way_later_if_a_relay_may_come() {
    let gives_way = |expects_relay, silence_ms| {
        let (mut primary, _) = pair();
        primary.expect_relay(expects_relay);
        primary.keep_contact(CONTACT_MS);
        primary.keep_contact(CONTACT_MS + silence_ms);
        let (messages, _) = sent_by_primary(&mut primary);
        messages.iter().any(|message| matches!(message, Message::Withdrawn { .. }))
    };
    assert!(gives_way(false, CONTACT_MS));
    assert!(!gives_way(true, RELAY_WAIT_MS - 1));
    assert!(gives_way(true, RELAY_WAIT_MS));
}

#[test]
fn a_primary_that_answers_is_trusted_again() {
    let (mut primary, mut backup) = pair();
    backup.node_down(FIRST, 0);
    talk(&mut primary, &mut backup);
    backup.stored(BOTH, 0);
    assert_eq!(backup.take_outputs(), [], "it was a false alarm");

    // Who cannot reach the store does not answer, and asks for help.
    append(&mut primary, ["d"]);
    primary.keep_contact(2 * CONTACT_MS);
    let late = 3 * CONTACT_MS;
    primary.keep_contact(late);
    let (calls, rest) = sent_by_primary(&mut primary);
    assert_eq!(rest, [PrimaryOutput::Ask, PrimaryOutput::Ask]);
    calls.into_iter().for_each(|call| backup.receive(FIRST, call));
    let (words, _) = sent_by_backup(&mut backup);
    words.into_iter().for_each(|word| primary.receive(SECOND, word, late));
    let (words, _) = sent_by_primary(&mut primary);
    words.into_iter().for_each(|word| backup.receive(FIRST, word));
    backup.tick(late);
    backup.stored(BOTH, late);
    let next = BOTH.succeeded_by(SECOND, None);
    let (_, wanted) = sent_by_backup(&mut backup);
    assert!(wanted.contains(&BackupOutput::Propose { from: BOTH, to: next }));
}

#[test]
fn a_replica_that_nobody_invited_takes_nothing_over() {
    let mut backup = backup_of(&alone());
    backup.node_down(FIRST, 0);
    backup.stored(BOTH, 0);
    assert_eq!(sent_by_backup(&mut backup).1, [BackupOutput::Ask, BackupOutput::Ended(BOTH)]);
}

#[test]
fn a_node_without_the_replica_says_so() {
    let (mut primary, _) = pair();
    append(&mut primary, ["d"]);
    let (records, _) = sent_by_primary(&mut primary);
    let declined = records[0].declined().unwrap();
    primary.receive(SECOND, declined, 0);
    let next = BOTH.succeeded_by(FIRST, None);
    assert_eq!(primary.take_outputs(), [PrimaryOutput::Propose { from: BOTH, to: next }]);
}

#[test]
fn who_begins_anew_lets_the_former_primary_fall_silent() {
    let mut primary = alone();
    primary.await_silence(100);
    append(&mut primary, ["a"]);
    primary.stored(ALONE, 100 + SILENCE_MS);
    assert_eq!(primary.released(99 + SILENCE_MS), Position::ZERO);
    assert_eq!(primary.released(100 + SILENCE_MS), Position(1));

    // Nobody may take over meanwhile who does not know of that.
    let mut backup = backup_of(&primary);
    assert!(primary.invite(SECOND, backup.installed(), 0));
    assert_eq!(talk(&mut primary, &mut backup).0, []);
    primary.tick(100 + SILENCE_MS);
    assert_eq!(primary.take_outputs(), [PrimaryOutput::Propose { from: ALONE, to: BOTH }]);
}

#[test]
fn in_durable_mode_disks_decide() {
    let mut primary = Primary::new(FIRST, Mode::Durable, ALONE, Log::default(), Position::ZERO, 0);
    append(&mut primary, ["a", "b"]);
    assert_eq!(primary.released(0), Position::ZERO);
    primary.persisted(Position(1));
    assert_eq!(primary.released(10 * CONTACT_MS), Position(1));
    primary.forget(Position(2));
    assert_eq!(primary.log().forgotten(), Position(1), "the rest is on no disk yet");
}

#[test]
fn what_follows_a_transfer_is_kept() {
    let mut primary = alone();
    append(&mut primary, ["a"]);
    let taken = primary.log().end_mark();
    primary.promise(Some(taken.position));
    append(&mut primary, ["b", "c"]);
    primary.forget(Position(3));
    assert!(primary.invite(SECOND, installed(REPLICA, taken), 0));
    primary.forget(Position(3));
    assert_eq!(primary.log().forgotten(), Position(1));
}

#[test]
fn who_cannot_keep_up_slows_the_service_and_is_given_up_at_last() {
    let mut primary = alone();
    assert!(primary.invite(SECOND, installed(REPLICA, Mark::default()), 0));
    let entry = Bytes::from(vec![7; 8 << 20]);
    while primary.accepts() {
        primary.append(entry.clone());
    }
    assert_eq!(primary.log().bytes(), LOG_BYTES_MAX / 2);
    primary.forget(primary.log().end());
    assert!(!primary.wants_backup(), "it gets its time");
    while primary.log().bytes() < LOG_BYTES_MAX {
        primary.append(entry.clone());
    }
    primary.take_outputs();
    primary.forget(primary.log().end());
    assert_eq!(primary.take_outputs(), [PrimaryOutput::Lost(SECOND)]);
    assert_eq!(primary.log().bytes(), 0);
}

#[test]
fn who_handed_over_says_so_until_it_is_heard() {
    let (mut primary, mut backup) = pair();
    assert!(primary.hand_over());
    let next = BOTH.succeeded_by(SECOND, Some(FIRST));
    primary.stored(next, 0);
    sent_by_primary(&mut primary);
    let mut former = primary.demote();
    assert_eq!(sent_by_backup(&mut former).0.len(), 1);
    former.tick(RESEND_MS);
    let (again, _) = sent_by_backup(&mut former);
    again.into_iter().for_each(|word| backup.receive(FIRST, word));
    assert_eq!(backup.take_outputs(), [BackupOutput::Ask]);
    backup.tick(RESEND_MS);
    assert_eq!(backup.take_outputs(), [BackupOutput::Ask], "the store did not answer");
    backup.stored(next, 0);
    assert_eq!(backup.take_outputs(), [BackupOutput::Lead(next)]);
}

#[test]
fn long_logs_go_in_parts() {
    let mut primary = alone();
    let entry = Bytes::from(vec![7; MESSAGE_BYTES_MAX as usize / 2]);
    for _ in 0..5 {
        primary.append(entry.clone());
    }
    assert!(primary.invite(SECOND, installed(REPLICA, Mark::default()), 0));
    let (messages, _) = sent_by_primary(&mut primary);
    let counts = messages.iter().map(|message| match message {
        Message::Records(Records { entries, .. }) => entries.len(),
        _ => usize::MAX,
    });
    assert_eq!(counts.collect::<Vec<_>>(), [2, 2, 1, 0]);
}
