//! The output buffer of a stream: responses in gRPC's encoding that the connection has not taken yet.
//!
//! An event may be for thousands of watches. So it is encoded from where it lies: a copy for each of them would
//! have all threads of the node count references in the same place.

use bytes::Bytes;
use onefold_kv::limits::REQUEST_BYTES_MAX;
use onefold_kv::{EventKind, EventRef, Header, KeyValue};
use prost::Message;
use prost::length_delimiter_len;

use crate::codec::{MESSAGE_BYTES_MAX, PREFIX_BYTES, TooLarge, begin_message, end_message};
use crate::convert::number;
use crate::gateway::Gateway;
use crate::proto::etcdserverpb::{ResponseHeader, WatchResponse};

/// The id in answers about no watch.
pub(super) const NO_WATCH: i64 = -1;

/// Capacity with which answers of events begin, and their bytes beyond which no further ones are made.
const WAITING_BYTES_EXPECTED: usize = 4 << 10;
const WAITING_BYTES_FULL: usize = 32 << 10;

/// Most bytes of events in a fragment; an event that is larger travels alone.
const FRAGMENT_BYTES_MAX: usize = REQUEST_BYTES_MAX;

/// Answers in their order.
pub(super) struct Answers {
    /// The latest that the stream knows of the store. No answer names a later revision.
    latest: Header,
    /// What all headers have in common.
    member: ResponseHeader,
    /// The header of the last events, and its field.
    encoded: (Header, Vec<u8>),
    waiting: Vec<u8>,
}

impl Answers {
    pub(super) fn new(gateway: &Gateway) -> Self {
        let latest = Header::default();
        Self {
            latest,
            member: gateway.header(latest).unwrap_or_default(),
            encoded: Default::default(),
            waiting: Vec::new(),
        }
    }

    pub(super) fn latest(&self) -> Header {
        self.latest
    }

    /// Notes where a replica of the store stood; another one may have been further already.
    pub(super) fn note(&mut self, header: Header) {
        self.latest.revision = self.latest.revision.max(header.revision);
        self.latest.raft_term = self.latest.raft_term.max(header.raft_term);
    }

    /// Whether they are enough for one part of the body.
    pub(super) fn is_full(&self) -> bool {
        self.waiting.len() >= WAITING_BYTES_FULL
    }

    /// All of them, with their memory: a stream that rests has none.
    pub(super) fn take(&mut self) -> Option<Bytes> {
        (!self.waiting.is_empty()).then(|| std::mem::take(&mut self.waiting).into())
    }

    /// An answer about a watch that says no more than where the store stands.
    pub(super) fn about(&self, watch_id: i64) -> WatchResponse {
        self.at(self.latest, watch_id)
    }

    /// An answer about a watch that carries only this header.
    pub(super) fn at(&self, header: Header, watch_id: i64) -> WatchResponse {
        let (revision, raft_term) = (number(header.revision.get()), header.raft_term.get());
        let header = Some(ResponseHeader { revision, raft_term, ..self.member });
        WatchResponse { header, watch_id, ..WatchResponse::default() }
    }

    /// Adds an answer without events: a header, some numbers and at most a reason.
    pub(super) fn add(&mut self, response: &WatchResponse) {
        let start = begin_message(&mut self.waiting);
        response.encode(&mut self.waiting).expect("a vector has room");
        let ended = end_message(start, &mut self.waiting);
        debug_assert!(ended.is_ok(), "an answer without events is small");
    }

    /// Adds events of a watch, which may want large answers in fragments. Adds all of them or none.
    pub(super) fn add_events<'a>(
        &mut self,
        watch_id: i64,
        wants_fragments: bool,
        events: impl Iterator<Item = EventRef<'a>>,
    ) -> Result<(), TooLarge> {
        if self.encoded.0 != self.latest || self.encoded.1.is_empty() {
            self.encoded = (self.latest, self.about(0).encode_to_vec());
        }
        let out = &mut self.waiting;
        out.reserve(WAITING_BYTES_EXPECTED.saturating_sub(out.len()));
        let start = begin_message(out);
        out.extend_from_slice(&self.encoded.1);
        Value::Number(watch_id.cast_unsigned()).write(2, out);
        let bytes_max = if wants_fragments { FRAGMENT_BYTES_MAX } else { MESSAGE_BYTES_MAX };
        fill(start, events, bytes_max, wants_fragments, out)
    }
}

/// Completes the answer that began at `start` with events. If they have more than `bytes_max`, that takes several
/// parts, each but the last marked as a fragment; an answer that may not be split is taken back.
fn fill<'a>(
    mut start: usize,
    events: impl Iterator<Item = EventRef<'a>>,
    bytes_max: usize,
    may_split: bool,
    out: &mut Vec<u8>,
) -> Result<(), TooLarge> {
    let head = start..out.len();
    for event in events {
        let (first, before) = (start + head.len(), out.len());
        append(event, out);
        if before > first && out.len() - first > bytes_max {
            if !may_split {
                out.truncate(start - PREFIX_BYTES);
                out.shrink_to_fit();
                return Err(TooLarge);
            }
            out.truncate(before);
            Value::Number(1).write(7, out);
            end_message(start, out)?;
            start = begin_message(out);
            out.extend_from_within(head.clone());
            append(event, out);
        }
    }
    end_message(start, out)
}

/// The value of a field whose number is below 16, so that its key takes one byte.
#[derive(Clone, Copy)]
enum Value<'a> {
    Number(u64),
    Bytes(&'a [u8]),
}

impl Value<'_> {
    /// Bytes of the field; none if it is left out.
    fn bytes(self) -> usize {
        match self {
            Self::Number(0) | Self::Bytes([]) => 0,
            Self::Number(number) => 1 + (number.ilog2() / 7 + 1) as usize,
            Self::Bytes(bytes) => nested_bytes(bytes.len()),
        }
    }

    fn write(self, field: u8, out: &mut Vec<u8>) {
        match self {
            Self::Number(0) | Self::Bytes([]) => {}
            Self::Number(number) => {
                out.push(field << 3);
                varint(number, out);
            }
            Self::Bytes(bytes) => {
                begin_nested(field, bytes.len(), out);
                out.extend_from_slice(bytes);
            }
        }
    }
}

fn nested_bytes(length: usize) -> usize {
    1 + length_delimiter_len(length) + length
}

fn begin_nested(field: u8, length: usize, out: &mut Vec<u8>) {
    out.push(field << 3 | 2);
    varint(length as u64, out);
}

fn varint(mut number: u64, out: &mut Vec<u8>) {
    while number >= 0x80 {
        out.push(number as u8 | 0x80);
        number >>= 7;
    }
    out.push(number as u8);
}

/// The fields of `mvccpb.KeyValue` from the first on, and their bytes.
fn fields(kv: &KeyValue) -> ([Value<'_>; 6], usize) {
    let count = |count| Value::Number(number(count).cast_unsigned());
    let fields = [
        Value::Bytes(&kv.key),
        count(kv.create_revision.get()),
        count(kv.mod_revision.get()),
        count(kv.version),
        Value::Bytes(&kv.value),
        Value::Number(kv.lease.0.cast_unsigned()),
    ];
    (fields, fields.iter().map(|field| field.bytes()).sum())
}

/// Appends one of the `events` of a `WatchResponse`.
fn append(event: EventRef<'_>, out: &mut Vec<u8>) {
    let kind = Value::Number(u64::from(event.kind == EventKind::Delete));
    let records = [Some(fields(event.kv)), event.prev_kv.map(fields)];
    let records = || (2..).zip(records.iter().flatten());
    let length =
        kind.bytes() + records().map(|(_, (_, bytes))| nested_bytes(*bytes)).sum::<usize>();
    out.reserve(nested_bytes(length));
    begin_nested(11, length, out);
    kind.write(1, out);
    for (field, (values, length)) in records() {
        begin_nested(field, *length, out);
        (1..).zip(values).for_each(|(field, value)| value.write(field, out));
    }
}

#[cfg(test)]
mod tests {
    use bytes::Buf;
    use onefold_kv::{Event, LeaseId};
    use onefold_types::Revision;
    use proptest::prelude::*;

    use super::*;
    use crate::convert::key_value;
    use crate::proto::mvccpb::{self, event::EventType};

    fn event(Event { kind, kv, prev_kv }: Event) -> mvccpb::Event {
        let kind = if kind == EventKind::Put { EventType::Put } else { EventType::Delete };
        let (kv, prev_kv) = (Some(key_value(kv)), prev_kv.map(key_value));
        mvccpb::Event { r#type: kind.into(), kv, prev_kv }
    }

    /// Adds an answer with values of these lengths, of which 100 bytes fit into a message.
    fn add(lengths: &[usize], may_split: bool, out: &mut Vec<u8>) -> Result<(), TooLarge> {
        let put = |&length: &usize| {
            let kv = KeyValue { value: vec![7; length].into(), ..KeyValue::default() };
            Event { kind: EventKind::Put, kv, prev_kv: None }
        };
        let events: Vec<_> = lengths.iter().map(put).collect();
        let start = begin_message(out);
        WatchResponse { watch_id: 3, ..WatchResponse::default() }.encode(out).unwrap();
        fill(start, events.iter().map(Into::into), 100, may_split, out)
    }

    /// Of each part of an answer with values of these lengths: the lengths, and whether it is a fragment.
    fn parts(lengths: &[usize]) -> Vec<(Vec<usize>, bool)> {
        let mut out = Vec::new();
        add(lengths, true, &mut out).unwrap();
        let (mut rest, mut parts) = (&out[..], Vec::new());
        while rest.try_get_u8().is_ok() {
            let length = rest.get_u32() as usize;
            let part = WatchResponse::decode(rest.copy_to_bytes(length)).expect("a message");
            assert_eq!(part.watch_id, 3);
            let records = part.events.into_iter().filter_map(|event| event.kv);
            parts.push((records.map(|kv| kv.value.len()).collect(), part.fragment));
        }
        parts
    }

    #[test]
    fn a_small_answer_stays_whole() {
        assert_eq!(parts(&[10, 10]), [(vec![10, 10], false)]);
        assert_eq!(parts(&[]), [(vec![], false)]);
    }

    #[test]
    fn parts_keep_order_and_id_and_all_but_the_last_are_marked() {
        let wanted = [(vec![40, 41], true), (vec![42], true), (vec![200], true), (vec![1], false)];
        assert_eq!(parts(&[40, 41, 42, 200, 1]), wanted);
    }

    #[test]
    fn an_answer_that_is_too_large_and_may_not_be_split_leaves_the_others_whole() {
        let mut out = Vec::new();
        assert_eq!(add(&[40, 41], false, &mut out), Ok(()));
        let before = out.clone();
        assert_eq!(add(&[40, 41, 42], false, &mut out), Err(TooLarge));
        assert_eq!(out, before);
    }

    fn record() -> impl Strategy<Value = KeyValue> {
        let count = || prop_oneof![Just(0), 0..300_u64, any::<u64>()];
        let bytes = || prop_oneof![Just(0), 0..300_usize].prop_map(|length| vec![7; length].into());
        let parts = (bytes(), count(), count(), count(), bytes(), count());
        parts.prop_map(|(key, created, changed, version, value, lease)| KeyValue {
            key,
            create_revision: Revision(created),
            mod_revision: Revision(changed),
            version,
            value,
            lease: LeaseId(lease.cast_signed()),
        })
    }

    proptest! {
        #[test]
        fn an_event_has_the_bytes_that_prost_gives_it(
            kind in prop_oneof![Just(EventKind::Put), Just(EventKind::Delete)],
            kv in record(),
            prev_kv in proptest::option::of(record()),
        ) {
            let (given, mut bytes) = (Event { kind, kv, prev_kv }, Vec::new());
            append((&given).into(), &mut bytes);
            let whole = WatchResponse { events: vec![event(given)], ..WatchResponse::default() };
            prop_assert_eq!(bytes, whole.encode_to_vec());
        }
    }
}
