//! The bytes between a program and its peers: connections, requests and the responses to its calls.

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;

use bytes::Bytes;
use onefold_pair::Number;
use onefold_pair::process::{CallError, CallId, CallProgress, Input};
use serde::{Deserialize, Serialize};

use super::messages::Headers;

/// Writes to a client that is gone succeed for so many milliseconds from the first. With TCP, too, a program
/// learns of that only a round trip later, and many would trap if their answer failed at once.
const RESET_DELAY_MS: u64 = 10;

/// The other end of a channel.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Peer {
    Client(Number),
    Call(CallId),
}

/// What is known of a channel before its bytes.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Opening {
    Connection(SocketAddr),
    /// Request line and headers.
    Request(Bytes),
    /// The head of a response has not come.
    Awaited,
    Response {
        status: u16,
        headers: Headers,
    },
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Channel {
    pub(super) opening: Opening,
    inbox: VecDeque<u8>,
    /// How the input ended, behind what is in the inbox.
    pub(super) end: Option<Result<(), CallError>>,
    /// The program wants no more input.
    is_discarding: bool,
    /// The program has shut down its sending side.
    pub(super) is_half_closed: bool,
    /// Bytes that were sent and have not reached the client's front.
    pub(super) undelivered: usize,
    pub(super) is_gone: bool,
    /// When the program first wrote to the client after that was gone.
    first_lost_write_ms: Option<u64>,
}

impl Channel {
    pub(super) fn unread(&self) -> usize {
        self.inbox.len()
    }

    /// How many bytes may be written beside `pending` unsent ones. `None` if writing fails.
    pub(super) fn credit(&self, window: usize, pending: usize, time_ms: u64) -> Option<usize> {
        let credit = window.saturating_sub(self.undelivered + pending);
        let is_reset =
            self.first_lost_write_ms.is_some_and(|first| time_ms > first + RESET_DELAY_MS);
        let has_failed = self.is_half_closed || is_reset || (self.is_gone && credit == 0);
        (!has_failed).then_some(credit)
    }

    pub(super) fn count_sent(&mut self, bytes: usize, time_ms: u64) {
        self.undelivered += bytes;
        if self.is_gone {
            self.first_lost_write_ms.get_or_insert(time_ms);
        }
    }
}

/// What a read has found.
pub(super) enum Received {
    Bytes(Bytes),
    Nothing,
    End,
    Failed(CallError),
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Channels {
    open: BTreeMap<Peer, Channel>,
    /// The clients that the program has not accepted.
    pub(super) backlog: VecDeque<Number>,
    /// Bytes of all inboxes.
    pub(super) unread: usize,
    last_call: u64,
}

impl Channels {
    pub(super) fn get(&self, peer: Peer) -> Option<&Channel> {
        self.open.get(&peer)
    }

    pub(super) fn get_mut(&mut self, peer: Peer) -> Option<&mut Channel> {
        self.open.get_mut(&peer)
    }

    pub(super) fn peers(&self) -> Vec<Peer> {
        self.open.keys().copied().collect()
    }

    pub(super) fn calls(&self) -> Vec<Peer> {
        self.open.range(Peer::Call(CallId(0))..).map(|(peer, _)| *peer).collect()
    }

    pub(super) fn open_call(&mut self) -> CallId {
        self.last_call += 1;
        let call = CallId(self.last_call);
        self.insert(Peer::Call(call), Opening::Awaited);
        call
    }

    fn insert(&mut self, peer: Peer, opening: Opening) {
        let channel = Channel {
            opening,
            inbox: VecDeque::new(),
            end: None,
            is_discarding: false,
            is_half_closed: false,
            undelivered: 0,
            is_gone: false,
            first_lost_write_ms: None,
        };
        self.open.insert(peer, channel);
        if let Peer::Client(number) = peer {
            self.backlog.push_back(number);
        }
    }

    pub(super) fn remove(&mut self, peer: Peer) -> Option<Channel> {
        self.discard(peer);
        self.backlog.retain(|number| Peer::Client(*number) != peer);
        self.open.remove(&peer)
    }

    /// Drops the unread input of a channel, and all that still comes.
    pub(super) fn discard(&mut self, peer: Peer) {
        if let Some(channel) = self.open.get_mut(&peer) {
            self.unread -= std::mem::take(&mut channel.inbox).len();
            channel.is_discarding = true;
        }
    }

    pub(super) fn take(&mut self, input: &Input, is_version2: bool) {
        match input {
            Input::Wake => {}
            Input::Opened(number, address) => {
                self.insert(Peer::Client(*number), Opening::Connection(*address));
            }
            Input::Request { number, message, is_complete } => {
                let peer = Peer::Client(*number);
                let empty_line = message.windows(4).position(|bytes| bytes == b"\r\n\r\n");
                let (head, body) = message.split_at(empty_line.map_or(message.len(), |at| at + 4));
                self.insert(peer, Opening::Request(Bytes::copy_from_slice(head)));
                self.append(peer, body);
                if *is_complete {
                    self.end(peer, Ok(()));
                }
            }
            Input::Data(number, bytes) => self.append(Peer::Client(*number), bytes),
            Input::End(number) => self.end(Peer::Client(*number), Ok(())),
            Input::Closed(number) => self.lose(*number, is_version2),
            Input::Delivered(number, bytes) => {
                if let Some(channel) = self.get_mut(Peer::Client(*number)) {
                    channel.undelivered = channel.undelivered.saturating_sub(*bytes);
                }
            }
            Input::Call(call, progress) => self.advance(Peer::Call(*call), progress),
        }
    }

    fn advance(&mut self, call: Peer, progress: &CallProgress) {
        match progress {
            CallProgress::Head { status, headers } => {
                if let Some(channel) = self.get_mut(call) {
                    channel.opening = Opening::Response {
                        status: *status,
                        headers: Headers::new(headers.clone()),
                    };
                }
            }
            CallProgress::Piece(bytes) => self.append(call, bytes),
            CallProgress::End => self.end(call, Ok(())),
            CallProgress::Failed(error) => self.end(call, Err(*error)),
        }
    }

    fn append(&mut self, peer: Peer, bytes: &[u8]) {
        let Some(channel) = self.open.get_mut(&peer) else { return };
        if channel.end.is_none() && !channel.is_discarding {
            channel.inbox.extend(bytes);
            self.unread += bytes.len();
        }
    }

    pub(super) fn end(&mut self, peer: Peer, end: Result<(), CallError>) {
        if let Some(channel) = self.get_mut(peer) {
            channel.end.get_or_insert(end);
        }
    }

    /// A client is gone. What it sent on a connection is still read; a request that has not begun never does.
    pub(super) fn lose(&mut self, number: Number, is_version2: bool) {
        let peer = Peer::Client(number);
        let Some(channel) = self.open.get_mut(&peer) else { return };
        let is_request = matches!(channel.opening, Opening::Request(_));
        channel.is_gone = true;
        // Input that was cut off must not look complete. That of a connection does in version 1.
        channel.end.get_or_insert(if is_request || is_version2 {
            Err(CallError::ConnectionTerminated)
        } else {
            Ok(())
        });
        if (is_request || channel.inbox.is_empty()) && self.backlog.contains(&number) {
            self.remove(peer);
        }
    }

    /// Whether so many bytes can be read, or no more will come.
    pub(super) fn has_buffered(&self, peer: Peer, bytes: usize) -> bool {
        self.get(peer).is_none_or(|channel| {
            channel.unread() >= bytes || channel.end.is_some() || channel.is_discarding
        })
    }

    /// Copies the first bytes of a channel's input.
    pub(super) fn peek(&self, peer: Peer, most: usize) -> Received {
        let Some(channel) = self.get(peer) else {
            return match peer {
                Peer::Client(_) => Received::End,
                Peer::Call(_) => Received::Failed(CallError::ConnectionTerminated),
            };
        };
        if channel.inbox.is_empty() {
            return match channel.end {
                Some(Err(error)) => Received::Failed(error),
                None if !channel.is_discarding => Received::Nothing,
                _ => Received::End,
            };
        }
        // Where the ring wraps differs between replicas, so the length must not depend on it.
        let (first, second) = channel.inbox.as_slices();
        let first = &first[..most.min(first.len())];
        let second = &second[..(most - first.len()).min(second.len())];
        Received::Bytes([first, second].concat().into())
    }

    /// Drops bytes that [`Self::peek`] has returned.
    pub(super) fn consume(&mut self, peer: Peer, bytes: usize) {
        let Some(channel) = self.open.get_mut(&peer) else { return };
        channel.inbox.drain(..bytes);
        self.unread -= bytes;
        if channel.inbox.len() <= channel.inbox.capacity() / 4 {
            channel.inbox.shrink_to_fit();
        }
    }
}
