//! Answers by the key that a client gave its request: whoever sends it again, by whatever way, gets the
//! first answer.
//!
//! A front may put a zero byte and a fingerprint of the request behind the key, which itself never has that byte. A
//! request with the same key and another fingerprint is refused.

use alloc::collections::BTreeMap;
use alloc::vec;
use alloc::vec::Vec;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::aging::Aging;
use super::channels::Reply;
use super::digest::{Digested, fold};
use super::program::Number;
use crate::limits::{FINGERPRINT_BYTES, KEYED_BYTES_MAX, KEYED_MAX, KEYED_MS};

/// The reason of the [`Reply::Failed`] for a request with a key that was refused for lack of room.
pub const KEYS_EXHAUSTED: &str =
    "too many answers are kept for requests with keys; try again later";

/// The reason of the [`Reply::Failed`] for a request whose key another request has.
pub const KEY_REUSED: &str = "another request has this Idempotency-Key; give each request its own, and repeat one \
    with the same host name, target, credentials and body";

/// A key with the fingerprint of its request.
pub fn fingerprinted(key: &[u8], fingerprint: &[u8; FINGERPRINT_BYTES]) -> Bytes {
    [key, &[0], fingerprint].concat().into()
}

/// The key as the client gave it.
pub(super) fn without_fingerprint(key: &[u8]) -> &[u8] {
    match key.split_last_chunk::<{ FINGERPRINT_BYTES + 1 }>() {
        Some((given, [0, ..])) => given,
        _ => key,
    }
}

/// What became of a request with a key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Keyed {
    /// It waits for its answer. The program knows the first of these, the others repeat it.
    Open(Vec<Number>),
    /// This was the answer.
    Answered(Reply),
}

impl Digested for Keyed {
    fn digest(&self) -> u64 {
        match self {
            Self::Open(asked) => fold(asked.iter().map(|number| number.0)),
            Self::Answered(reply) => reply.digest(),
        }
    }
}

/// Whether a request is new.
pub(super) enum Known {
    /// It is: the program handles it.
    No,
    /// It is asked already: the repetition waits for the same answer.
    Open,
    /// This was the answer.
    Answered(Reply),
    /// It is not done, for this reason.
    Refused(&'static str),
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Answers {
    by_key: Aging<Bytes, Keyed>,
    /// The keys of the requests that wait, repetitions included.
    keys: BTreeMap<Number, Bytes>,
    /// Of the answers and their keys.
    bytes: usize,
    /// What is asked in the present event, if nobody asked it before. Most such requests are answered
    /// before it ends.
    present: Option<(Number, Bytes)>,
}

impl Answers {
    /// A request with a key came.
    pub(super) fn ask(&mut self, key: &Bytes, request: Number, now_ms: u64) -> Known {
        self.forget(now_ms);
        let Some(key) = &self.stored_form(key) else { return Known::Refused(KEY_REUSED) };
        match self.by_key.get(key) {
            Some(Keyed::Answered(reply)) => return Known::Answered(reply.clone()),
            Some(Keyed::Open(asked)) => {
                let asked = asked.iter().copied().chain([request]).collect();
                self.by_key.put(key.clone(), Keyed::Open(asked), now_ms);
                self.keys.insert(request, key.clone());
                return Known::Open;
            }
            None => {}
        }
        if self.by_key.len() >= KEYED_MAX || self.bytes >= KEYED_BYTES_MAX {
            return Known::Refused(KEYS_EXHAUSTED);
        }
        self.present = Some((request, key.clone()));
        Known::No
    }

    /// The key under which a request is kept, or is to be; nothing if another request has it. Around an upgrade, one
    /// of two attempts may lack the fingerprint.
    fn stored_form(&self, key: &Bytes) -> Option<Bytes> {
        let given = without_fingerprint(key);
        let next = self.by_key.first_from(key.slice(..given.len()));
        let Some(stored) = next.filter(|stored| without_fingerprint(stored) == given) else {
            return Some(key.clone());
        };
        (stored == key || stored == given || key == given).then(|| stored.clone())
    }

    /// The same as [`ask`](Self::ask) for a process. It ends every request, so the key of one that takes long is not forgotten.
    pub(super) fn ask_process(&mut self, key: &Bytes, request: Number, now_ms: u64) -> Known {
        while let Some((key, asked)) = self.next_overdue(now_ms) {
            self.by_key.put(key, Keyed::Open(asked), now_ms);
        }
        let known = self.ask(key, request, now_ms);
        self.end_event(now_ms);
        known
    }

    /// Whether a request has a key that waits for its answer.
    pub(super) fn is_open(&self, request: Number) -> bool {
        self.keys.contains_key(&request)
    }

    /// A request has changed nothing, so its key may be used again. Says who else waits for it.
    pub(super) fn free(&mut self, request: Number) -> Vec<Number> {
        let former = self.keys.remove(&request).and_then(|key| self.by_key.remove(&key));
        self.repetitions(former, request)
    }

    /// Frees the keys of all requests that wait.
    pub(super) fn free_all(&mut self) {
        for key in core::mem::take(&mut self.keys).values() {
            self.by_key.remove(key);
        }
    }

    /// The event is over that asked.
    pub(super) fn end_event(&mut self, now_ms: u64) {
        if let Some((request, key)) = self.present.take() {
            self.by_key.put(key.clone(), Keyed::Open(vec![request]), now_ms);
            self.keys.insert(request, key);
        }
    }

    /// A request was answered. Says who else waits for the answer.
    pub(super) fn answer(&mut self, request: Number, reply: &Reply, now_ms: u64) -> Vec<Number> {
        let present = self.present.take_if(|(number, _)| *number == request).map(|(_, key)| key);
        let Some(key) = present.or_else(|| self.keys.remove(&request)) else { return Vec::new() };
        self.bytes += key.len() + reply.len();
        let former = self.by_key.put(key, Keyed::Answered(reply.clone()), now_ms);
        self.repetitions(former, request)
    }

    /// Takes the requests that waited together with one whose key is no longer open.
    fn repetitions(&mut self, former: Option<Keyed>, request: Number) -> Vec<Number> {
        let Some(Keyed::Open(mut asked)) = former else { return Vec::new() };
        asked.retain(|other| *other != request);
        for other in &asked {
            self.keys.remove(other);
        }
        asked
    }

    /// Nobody waits for a request any more. Whether its answer is kept for whoever repeats it.
    pub(super) fn leave(&mut self, request: Number, now_ms: u64) -> bool {
        let Some(key) = self.keys.get(&request).cloned() else { return false };
        if let Some(Keyed::Open(asked)) = self.by_key.get(&key)
            && asked.first() != Some(&request)
        {
            let asked = asked.iter().copied().filter(|other| *other != request).collect();
            self.by_key.put(key, Keyed::Open(asked), now_ms);
            self.keys.remove(&request);
        }
        true
    }

    fn forget(&mut self, now_ms: u64) {
        while let Some((_, asked)) = self.next_overdue(now_ms) {
            // The program may still answer it; nobody would hear that.
            for request in &asked {
                self.keys.remove(request);
            }
        }
    }

    /// Removes old keys up to the first that is still open, and returns that one with its requests.
    fn next_overdue(&mut self, now_ms: u64) -> Option<(Bytes, Vec<Number>)> {
        let is_due = |at_ms| now_ms.saturating_sub(at_ms) >= KEYED_MS;
        while let Some((key, keyed)) = self.by_key.remove_oldest(is_due) {
            match keyed {
                Keyed::Answered(reply) => self.bytes -= key.len() + reply.len(),
                Keyed::Open(asked) => return Some((key, asked)),
            }
        }
        None
    }
}

impl Digested for Answers {
    fn digest(&self) -> u64 {
        fold([self.by_key.digest(), self.keys.len() as u64, self.bytes as u64])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_same_request_gets_the_answer_that_its_key_has() {
        let bare = Bytes::from_static(b"order");
        let [own, other] = [1, 2].map(|byte| fingerprinted(&bare, &[byte; FINGERPRINT_BYTES]));
        let longer = fingerprinted(b"order-2", &[2; FINGERPRINT_BYTES]);
        let second_after = |first: &Bytes, second: &Bytes| {
            let mut answers = Answers::default();
            answers.ask(first, Number(1), 0);
            answers.answer(Number(1), &Reply::End, 0);
            answers.ask(second, Number(2), 0)
        };
        for (first, second) in [(&own, &own), (&bare, &own), (&own, &bare)] {
            assert!(matches!(second_after(first, second), Known::Answered(Reply::End)));
        }
        assert!(matches!(second_after(&own, &other), Known::Refused(KEY_REUSED)));
        assert!(matches!(second_after(&longer, &own), Known::No));
    }
}
