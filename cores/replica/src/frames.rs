//! What hosts send each other unasked: beats, summaries of logs, and one frame of Raft messages a round and destination.

use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec;
use alloc::vec::Vec;

use bytes::Bytes;
use onefold_raft::{Body, Message};
use onefold_types::{GroupId, serialize_after};
use serde::{Deserialize, Serialize};

use crate::history::LogSummary;
use crate::liveness::{Beat, BeatKind};

/// What a frame carries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FrameKind {
    /// Raft [`messages`] of any groups, or the summary of a log that has to come before them.
    Messages,
    /// A [`beat`].
    Beat,
    /// [Checkpoints](crate::checkpoints) of any groups.
    Checkpoints,
}

/// The format of a beat: this byte, then the beat, the time, and one of the next two bytes unless it is for a
/// neighbour.
const BEAT_FORMAT: u8 = 1;
const BEAT_REQUEST: u8 = 1;
const BEAT_REPLY: u8 = 2;

/// The payload of a beat, and of what the sender's clock shows, in microseconds since 1970.
pub(crate) fn encode_beat(beat: Beat, wall_micros: u64) -> Bytes {
    let encoded = serialize_after(vec![BEAT_FORMAT], &(beat, wall_micros));
    let mut encoded = encoded.expect("a beat serializes into memory");
    match beat.kind {
        BeatKind::Neighbour => {}
        BeatKind::Request => encoded.push(BEAT_REQUEST),
        BeatKind::Reply => encoded.push(BEAT_REPLY),
    }
    encoded.into()
}

/// A beat and the time from their payload, if it is one.
pub fn beat(payload: &[u8]) -> Option<(Beat, u64)> {
    let ((beat, wall_micros), rest): ((Beat, u64), _) =
        postcard::take_from_bytes(payload.strip_prefix(&[BEAT_FORMAT])?).ok()?;
    let kind = match rest.first() {
        Some(&BEAT_REQUEST) => BeatKind::Request,
        Some(&BEAT_REPLY) => BeatKind::Reply,
        _ => BeatKind::Neighbour,
    };
    Some((Beat { kind, ..beat }, wall_micros))
}

/// The format of a frame with a comparison: this byte, then the comparison. From level 5 on.
const COMPARISON_FORMAT: u8 = 4;

/// One replica's side of a comparison of histories. The order of variants and fields is a format.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Comparison {
    pub(crate) group: GroupId,
    pub(crate) kind: ComparisonKind,
    pub(crate) summary: LogSummary,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum ComparisonKind {
    /// The sender knows nothing of the receiver's log, as after a start.
    FirstRequest,
    Request,
    Answer,
}

impl Comparison {
    pub(crate) fn encode(&self) -> Bytes {
        let encoded = serialize_after(vec![COMPARISON_FORMAT], self);
        encoded.expect("a summary serializes into memory").into()
    }

    /// The comparison in a frame, if the frame is one.
    pub(crate) fn decode(frame: &[u8]) -> Option<Self> {
        let decoded: Self = postcard::from_bytes(frame.strip_prefix(&[COMPARISON_FORMAT])?).ok()?;
        decoded.summary.is_bounded().then_some(decoded)
    }
}

/// The frame with which a replica answers a request for its summary.
pub fn encode_summary(group: GroupId, summary: LogSummary) -> Bytes {
    Comparison { group, kind: ComparisonKind::Answer, summary }.encode()
}

/// The format of a frame of messages: this byte, then pairs of group and message up to its end.
const FRAME_FORMAT: u8 = 3;

/// A frame is sent when it is this long; one message may make it longer.
const FRAME_BYTES_TARGET: usize = 4 << 20;

/// Deferred messages are sent when they are this long. More would save a follower little.
const DEFERRED_BYTES_TARGET: usize = 64 << 10;

/// How soon a frame has to leave.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Urgency {
    /// A majority is likely to answer without it.
    Deferred,
    /// It has appends without entries, which tell what is committed.
    Commit,
    Now,
}

/// Raft messages for one node.
#[derive(Default)]
pub struct Frame {
    bytes: Vec<u8>,
    urgency: Option<Urgency>,
}

impl Frame {
    /// Adds a message. A frame that is long enough is given back, to be sent.
    pub fn push(&mut self, group: GroupId, message: &Message) -> Option<Bytes> {
        let only_commits =
            matches!(&message.body, Body::Append { entries, .. } if entries.is_empty());
        self.add(group, message, if only_commits { Urgency::Commit } else { Urgency::Now });
        (self.bytes.len() >= FRAME_BYTES_TARGET).then(|| self.take())
    }

    /// The same for a message that may wait.
    pub(crate) fn defer(&mut self, group: GroupId, message: &Message) -> Option<Bytes> {
        self.add(group, message, Urgency::Deferred);
        (self.bytes.len() >= DEFERRED_BYTES_TARGET).then(|| self.take())
    }

    fn add(&mut self, group: GroupId, message: &Message, urgency: Urgency) {
        self.urgency = self.urgency.max(Some(urgency));
        let mut bytes = core::mem::take(&mut self.bytes);
        if bytes.is_empty() {
            bytes.push(FRAME_FORMAT);
        }
        let encoded = serialize_after(bytes, &(group, message));
        self.bytes = encoded.expect("messages serialize into memory");
    }

    /// That of its most urgent message.
    pub(crate) fn urgency(&self) -> Option<Urgency> {
        self.urgency
    }

    /// What is left to be sent; empty if there is nothing.
    pub fn take(&mut self) -> Bytes {
        core::mem::take(self).bytes.into()
    }
}

/// The messages of a frame, up to the first that does not decode: that one is an `Err`.
pub fn messages(frame: &[u8]) -> impl Iterator<Item = Result<(GroupId, Message), String>> {
    let (mut rest, mut wrong) = match frame.split_first() {
        Some((&FRAME_FORMAT, rest)) => (rest, None),
        Some((format, _)) => (&[][..], Some(format!("format {format}, not {FRAME_FORMAT}"))),
        None => (&[][..], None),
    };
    core::iter::from_fn(move || {
        if let Some(wrong) = wrong.take() {
            return Some(Err(wrong));
        }
        if rest.is_empty() {
            return None;
        }
        match postcard::take_from_bytes(rest) {
            Ok((message, left)) => {
                rest = left;
                Some(Ok(message))
            }
            Err(error) => {
                rest = &[];
                Some(Err(error.to_string()))
            }
        }
    })
}

#[cfg(test)]
mod tests {
    use onefold_types::Term;

    use super::*;

    fn message(term: u64) -> Message {
        Message { term: Term(term), body: Body::TimeoutNow }
    }

    #[test]
    fn a_frame_carries_the_messages_of_many_groups_in_order() {
        let mut frame = Frame::default();
        for number in 0..5 {
            assert_eq!(frame.push(GroupId(number), &message(number)), None);
        }
        let bytes = frame.take();
        let read: Result<Vec<_>, _> = messages(&bytes).collect();
        let expected: Vec<_> = (0..5).map(|number| (GroupId(number), message(number))).collect();
        assert_eq!(read, Ok(expected));
        assert!(frame.take().is_empty(), "nothing is sent twice");
    }

    #[test]
    fn deferred_messages_are_bounded_and_hold_no_other_up() {
        let mut frame = Frame::default();
        assert!((0..DEFERRED_BYTES_TARGET).any(|_| frame.defer(GroupId(1), &message(1)).is_some()));
        frame.defer(GroupId(1), &message(1));
        assert_eq!(frame.urgency(), Some(Urgency::Deferred));
        frame.push(GroupId(2), &message(1));
        frame.defer(GroupId(1), &message(1));
        assert_eq!(frame.urgency(), Some(Urgency::Now));
    }

    #[test]
    fn a_beat_travels_and_anything_else_is_none() {
        let sent = Beat::new(u64::MAX, 1);
        let payload = encode_beat(sent, 1 << 50);
        assert_eq!(beat(&payload), Some((sent, 1 << 50)));
        assert_eq!(beat(&payload[..payload.len() - 1]), None);
        assert_eq!(beat(&[9, 1, 1]), None);
        assert_eq!(beat(&[]), None);
    }

    #[test]
    fn the_kind_of_a_beat_travels_behind_all_that_older_nodes_read() {
        for kind in [BeatKind::Neighbour, BeatKind::Request, BeatKind::Reply] {
            let sent = Beat { kind, ..Beat::new(7, 3) };
            let payload = encode_beat(sent, 9);
            assert_eq!(beat(&payload), Some((sent, 9)));
            assert_eq!(postcard::from_bytes(&payload), Ok((BEAT_FORMAT, 7_u64, 3_u64, 9_u64)));
        }
    }

    #[test]
    fn a_damaged_frame_yields_its_good_beginning_and_one_error() {
        let mut frame = Frame::default();
        frame.push(GroupId(1), &message(1));
        frame.push(GroupId(2), &message(2));
        let bytes = frame.take();
        let read: Vec<_> = messages(&bytes[..bytes.len() - 1]).collect();
        assert_eq!(read.len(), 2);
        assert_eq!(read[0], Ok((GroupId(1), message(1))));
        read[1].as_ref().expect_err("it is cut off");
        assert!(messages(&[9, 1, 2]).next().is_some_and(|first| first.is_err()));
        assert!(messages(&[]).next().is_none());
    }
}
