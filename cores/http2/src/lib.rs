//! The server's side of an HTTP/2 connection ([RFC 9113](https://www.rfc-editor.org/rfc/rfc9113)), as a pure
//! state machine.
//!
//! ```text
//! socket ── bytes ──► Connection::receive ──► Event ──► whoever serves the request
//! socket ◄── Output ── Connection::send_head, send_data, end ◄──┘
//! ```
//!
//! It is made for many small calls: a request costs no task, lock or map of headers, and all answers that are
//! ready leave in one write. It neither pushes nor heeds priorities, which the protocol leaves to the server.
//!
//! # What a client can make it hold
//!
//! | what | bound |
//! | --- | --- |
//! | streams | [`Limits::streams_max`]; further ones are refused |
//! | bytes of requests that nobody has taken | the two windows of [`Limits`] |
//! | a block of headers, whatever the frames that carry it | four times [`Limits::head_bytes_max`] |
//! | what it decodes to | [`Limits::head_bytes_max`], and a table of 4 KiB |
//! | answers to pings, settings and errors | none is made while [`Connection::wants_input`] is false |
//!
//! Internal to Onefold: this crate has no stable API.

#![cfg_attr(not(test), no_std)]

extern crate alloc;

mod connection;
mod frame;
mod head;
mod hpack;
mod output;

pub use connection::{Connection, Event, Limits};
pub use frame::{PREFACE, Reason, StreamId, Violation};
pub use head::Head;
pub use hpack::{Block, Field};
pub use output::Output;
