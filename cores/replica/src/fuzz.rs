//! Whatever bytes reach the parsers of this crate, from the network or from a log whose checksums are
//! right: they decode or they are refused, and what decodes leaves the core running.

use bytes::Bytes;
use onefold_fuzz::Target;
use onefold_raft::{
    Body, Config, Entry, HardState, Input, Membership, Message, Payload, Raft, Restored,
    SnapshotMark, StepError,
};
use onefold_types::{GroupId, LogIndex, NodeId, Term, Timestamp};
use proptest::prelude::*;

use crate::frames::{Frame, beat, encode_beat, messages};
use crate::state::command::Envelope;
use crate::state::{pairs, records};

/// A core of three voters that has a few entries.
fn core() -> Raft {
    let voters = [1, 2, 3].map(NodeId);
    let entry = |index: u64| Entry {
        term: Term(2),
        index: LogIndex(index),
        payload: Payload::Command(Bytes::from_static(b"command")),
    };
    let restored = Restored {
        hard_state: HardState { term: Term(2), ..HardState::default() },
        snapshot: SnapshotMark::initial(Membership::of_voters(voters)),
        entries: (1..=5).map(entry).collect(),
        ..Restored::default()
    };
    Raft::new(Config::new(NodeId(1), GroupId::KV, 7), restored).expect("a plain configuration")
}

/// Steps the messages of a frame into cores, as they come from a member and from a stranger.
fn step(frame: &[u8]) -> bool {
    if let Some(crate::frames::Comparison { summary, .. }) =
        crate::frames::Comparison::decode(frame)
    {
        return !summary.has_forked_from(&summary);
    }
    let mut is_whole = !frame.is_empty();
    for (from, campaigns) in [(NodeId(2), false), (NodeId(9), false), (NodeId(2), true)] {
        let mut core = core();
        if campaigns {
            core.step(Input::Campaign).expect("it may stand");
        }
        for message in messages(frame) {
            let Ok((_, message)) = message else {
                is_whole = false;
                break;
            };
            match core.step(Input::Message { from, message }) {
                // What the driver does about it: the replica stops.
                Err(
                    StepError::AcknowledgedEntriesLost { .. }
                    | StepError::CommittedEntryReplaced { .. },
                ) => break,
                Err(StepError::Contract { what }) => panic!("a message is no contract: {what}"),
                Err(_) | Ok(_) => {}
            }
            let _ = core.take_output();
        }
    }
    is_whole
}

fn number() -> impl Strategy<Value = u64> {
    prop_oneof![6 => 0..8_u64, 1 => Just(u64::MAX), 1 => Just(u64::MAX - 1), 1 => any::<u64>()]
}

fn entry() -> impl Strategy<Value = Entry> {
    let payload = prop_oneof![
        Just(Payload::Empty),
        Just(Payload::Command(Bytes::from_static(b"add"))),
        prop::collection::vec(0..5_u64, 0..4).prop_map(|voters| {
            Payload::Membership(Box::new(Membership::of_voters(voters.into_iter().map(NodeId))))
        }),
    ];
    (number(), number(), payload).prop_map(|(term, index, payload)| Entry {
        term: Term(term),
        index: LogIndex(index),
        payload,
    })
}

/// A message of any kind with any numbers, most of them close to those of the core.
fn message() -> impl Strategy<Value = Message> {
    let entries = prop::collection::vec(entry(), 0..4);
    let numbers = (number(), number(), number(), number());
    (0..18_u8, numbers, any::<bool>(), entries, any::<bool>()).prop_map(
        |(kind, (term, first, second, third), flag, mut entries, in_order)| {
            let (first, second, third) = (LogIndex(first), Term(second), LogIndex(third));
            if in_order {
                for (entry, step) in entries.iter_mut().zip(1..) {
                    entry.index = LogIndex(first.get().saturating_add(step));
                }
            }
            let voters = entries.iter().map(|entry| NodeId(entry.index.get() % 5));
            let mark = SnapshotMark {
                index: first,
                term: second,
                membership: Membership::of_voters(voters.collect::<Vec<_>>()),
            };
            let (last_index, last_term, round) = (first, second, third.get());
            let body = match kind {
                0 => Body::RequestPreVote { last_index, last_term },
                1 => Body::PreVoteResponse { granted: flag },
                2 => Body::RequestVote { last_index, last_term, transfer: flag },
                3 => Body::VoteResponse { granted: flag },
                4..=6 => {
                    Body::Append { prev_index: first, prev_term: second, entries, commit: third }
                }
                7 => Body::AppendAccepted { matched: first },
                8 => {
                    Body::AppendRejected { prev_index: first, hint_index: third, hint_term: second }
                }
                9 => Body::Heartbeat { commit: first, read_round: round },
                10 => Body::HeartbeatResponse { read_round: round, promised_micros: second.get() },
                11 => Body::InstallSnapshot { mark },
                12 => Body::SnapshotMissing { index: first },
                13 => Body::SnapshotInstalled { index: first },
                14 => Body::TimeoutNow,
                15 => Body::Quiesce { last: first },
                16 => Body::SnapshotWanted { least: first },
                _ if flag => Body::Awake,
                _ => Body::TermOver,
            };
            Message { term: Term(term), body }
        },
    )
}

fn sealed_frame(messages: &[Message]) -> Vec<u8> {
    let mut frame = Frame::default();
    for message in messages {
        assert!(frame.push(GroupId::KV, message).is_none(), "they are small");
    }
    frame.take().to_vec()
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn messages_that_no_correct_server_sends_are_refused_or_taken_but_never_panic(
        messages in prop::collection::vec(message(), 1..6),
    ) {
        step(&sealed_frame(&messages));
    }
}

#[test]
fn fuzz_frame() {
    let (index, term) = (LogIndex(5), Term(2));
    let membership = Membership::of_voters([1, 2, 4].map(NodeId));
    let payload = Payload::Membership(Box::new(membership.clone()));
    let entries = vec![Entry { term, index: LogIndex(6), payload }];
    let bodies = [
        vec![Body::TimeoutNow, Body::Heartbeat { commit: LogIndex(3), read_round: 1 }, Body::Awake],
        vec![Body::Append { prev_index: index, prev_term: term, entries, commit: index }],
        vec![Body::InstallSnapshot { mark: SnapshotMark { index: LogIndex(9), term, membership } }],
        vec![Body::RequestVote { last_index: index, last_term: term, transfer: false }],
    ];
    let seeds = bodies.map(|bodies| {
        sealed_frame(&bodies.into_iter().map(|body| Message { term, body }).collect::<Vec<_>>())
    });
    Target::new("frame", seeds).run(|frame| step(frame).then_some(()).ok_or("refused"));
}

#[test]
fn fuzz_beat() {
    let seed = encode_beat(crate::liveness::Beat::new(7, 300), 1 << 50);
    Target::new("beat", [seed]).run(|bytes| beat(bytes).ok_or("refused"));
}

#[test]
fn fuzz_envelope() {
    let session = onefold_types::SessionId(9);
    let tag = crate::SessionTag { session, sequence: 3, acknowledged_below: 1 };
    let seed = crate::state::command::seal(Timestamp(5), Some(tag), b"command");
    Target::new("envelope", [seed.expect("it is small")]).run(|bytes| {
        let envelope = Envelope::open(&Bytes::copy_from_slice(bytes));
        envelope.map(|it| assert!(it.command.len() < bytes.len(), "the command is a part of it"))
    });
}

#[test]
fn fuzz_piece_of_a_snapshot() {
    let pair = [&[3, 0, 0, 0, 5, 0, 0, 0][..], b"keyvalue"].concat();
    Target::new("piece", [pair.repeat(2)]).run(|bytes| {
        let pairs = pairs::parse(&Bytes::copy_from_slice(bytes)).ok_or("refused");
        pairs.map(|pairs| {
            let taken: usize = pairs.iter().map(|(key, value)| key.len() + value.len()).sum();
            assert!(taken <= bytes.len(), "the pairs are a part of it");
        })
    });
}

#[test]
fn fuzz_record() {
    let seed = records::encode(&Membership::of_voters([1, 2, 3].map(NodeId)));
    Target::new("record", [seed])
        .run(|bytes| records::decode::<Membership>(GroupId::KV, "a record", bytes));
}
