//! The messages on the channel of a process: a byte that says what it is, then the payload.

use alloc::string::ToString;
use core::net::SocketAddr;

use bytes::Bytes;

/// About the memory that a payload takes in a queue, beside its bytes.
const OVERHEAD_BYTES: usize = 128;

const REQUEST: u8 = 0;
const HEAD: u8 = 1;
const CONNECT: u8 = 2;
const DATA: u8 = 3;
const END: u8 = 4;
const CLOSE: u8 = 5;

/// What a front says to a process.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Frame {
    /// A whole request for a handler.
    Request(Bytes),
    /// The beginning of a request whose body goes on as [`Data`](Self::Data).
    Head(Bytes),
    /// A connection for a command, from this address.
    Connect(SocketAddr),
    /// The next bytes, within the [window](crate::limits::INPUT_WINDOW_BYTES).
    Data(Bytes),
    /// The body is complete, or the client has half-closed.
    End,
    /// The client is gone. This may overtake messages that the front has given up.
    Close,
}

impl Frame {
    /// What a payload takes of a window. It is more than its length, so that tiny ones are bounded, too.
    pub const fn cost(payload: &[u8]) -> usize {
        payload.len() + OVERHEAD_BYTES
    }

    /// The frame as the bytes of a message.
    pub fn encode(&self) -> Bytes {
        let tagged = |tag: u8, payload: &[u8]| Bytes::from([&[tag], payload].concat());
        match self {
            Self::Request(message) => tagged(REQUEST, message),
            Self::Head(message) => tagged(HEAD, message),
            Self::Connect(address) => tagged(CONNECT, address.to_string().as_bytes()),
            Self::Data(bytes) => tagged(DATA, bytes),
            Self::End => tagged(END, &[]),
            Self::Close => tagged(CLOSE, &[]),
        }
    }

    /// The frame in a message, if it has one.
    pub fn decode(message: &Bytes) -> Option<Self> {
        let tag = *message.first()?;
        let payload = message.slice(1..);
        match tag {
            REQUEST => Some(Self::Request(payload)),
            HEAD => Some(Self::Head(payload)),
            CONNECT => str::from_utf8(&payload).ok()?.parse().ok().map(Self::Connect),
            DATA => Some(Self::Data(payload)),
            END => Some(Self::End),
            CLOSE => Some(Self::Close),
            _ => None,
        }
    }
}
