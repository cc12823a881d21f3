//! The envelope around each command in a group's log.
//!
//! ```text
//! format 1   flags 1   time 8   [clocks 8]   [session 8   sequence 8   acknowledged below 8]   command …
//! ```
//!
//! Numbers are little-endian; the flags say which of the optional fields follow.

use alloc::format;
use alloc::string::String;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use onefold_types::limits::COMMAND_BYTES_MAX;
use onefold_types::{ClusterTime, SessionId, Timestamp};

use super::records::wrong_format;
use crate::{ProposeError, SessionTag};

const FORMAT: u8 = 2;
const WITH_SESSION: u8 = 1;
/// The time may turn the group's time back. From level 4 on.
const REVERSIBLE: u8 = 2;
/// The clocks show another time. From level 4 on.
const WITH_CLOCKS: u8 = 4;
const CLOCKS_BYTES: usize = 8;
const PLAIN_BYTES: usize = 10;
const TAG_BYTES: usize = 24;

/// A command as it stands in the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Envelope {
    /// The stamp of the leader that proposed it.
    pub(crate) time: ClusterTime,
    /// Makes it exactly-once.
    pub(crate) session: Option<SessionTag>,
    /// What the state machine gets.
    pub(crate) command: Bytes,
}

/// Puts a command into the envelope in which it is replicated. `time` is the proposing leader's
/// stamp; with a session tag the command is executed at most once.
///
/// # Errors
/// [`ProposeError::TooLarge`] when it is larger than an entry of the log may be.
pub fn seal(
    time: impl Into<ClusterTime>,
    session: Option<SessionTag>,
    command: &[u8],
) -> Result<Bytes, ProposeError> {
    let time = time.into();
    let has_clocks = time.clocks != time.steady;
    let head_bytes = PLAIN_BYTES + if has_clocks { CLOCKS_BYTES } else { 0 };
    let bytes = head_bytes + session.map_or(0, |_| TAG_BYTES) + command.len();
    if bytes > COMMAND_BYTES_MAX {
        let bytes_max = COMMAND_BYTES_MAX - head_bytes - TAG_BYTES;
        return Err(ProposeError::TooLarge { bytes: command.len(), bytes_max });
    }
    let mut sealed = BytesMut::with_capacity(bytes);
    sealed.put_u8(FORMAT);
    let flag = |is_set: bool, bit: u8| if is_set { bit } else { 0 };
    sealed.put_u8(
        flag(session.is_some(), WITH_SESSION)
            | flag(time.is_reversible, REVERSIBLE)
            | flag(has_clocks, WITH_CLOCKS),
    );
    sealed.put_u64_le(time.steady.get());
    if has_clocks {
        sealed.put_u64_le(time.clocks.get());
    }
    if let Some(tag) = session {
        sealed.put_u64_le(tag.session.get());
        sealed.put_u64_le(tag.sequence);
        sealed.put_u64_le(tag.acknowledged_below);
    }
    sealed.put_slice(command);
    Ok(sealed.freeze())
}

/// The time that a leader stamped on a command in the log, if its envelope can be read.
pub fn time_of(sealed: &Bytes) -> Option<Timestamp> {
    Envelope::open(sealed).ok().map(|envelope| envelope.time.latest())
}

impl Envelope {
    /// Takes a command out of its envelope, without copying it.
    ///
    /// # Errors
    /// What is wrong with it; a log whose checksums are right holds such a thing only when a newer
    /// program wrote it.
    pub(crate) fn open(sealed: &Bytes) -> Result<Self, String> {
        let plain = sealed.first_chunk::<PLAIN_BYTES>();
        let [format, flags, time @ ..] = plain.ok_or("it is shorter than its envelope")?;
        if *format != FORMAT {
            return Err(wrong_format(*format, FORMAT));
        }
        if *flags & !(WITH_SESSION | REVERSIBLE | WITH_CLOCKS) != 0 {
            return Err(format!(
                "its flags are {flags:#04x}, of which this program knows bits 0 to 2"
            ));
        }
        let mut rest = sealed.slice(PLAIN_BYTES..);
        let mut number = || rest.try_get_u64_le().map_err(|_| "it ends within its envelope");
        let steady = Timestamp(u64::from_le_bytes(*time));
        let clocks = if flags & WITH_CLOCKS == 0 { steady } else { Timestamp(number()?) };
        let time = ClusterTime::new(steady, clocks, flags & REVERSIBLE != 0);
        let mut session = None;
        if flags & WITH_SESSION != 0 {
            session = Some(SessionTag {
                session: SessionId(number()?),
                sequence: number()?,
                acknowledged_below: number()?,
            });
        }
        Ok(Self { time, session, command: rest })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TAG: SessionTag =
        SessionTag { session: SessionId(u64::MAX), sequence: 7, acknowledged_below: 3 };

    #[test]
    fn an_envelope_gives_back_what_was_put_in() {
        let reversible = ClusterTime::new(Timestamp(9), Timestamp(9), true);
        let doubted = ClusterTime::new(Timestamp(9), Timestamp(4), true);
        for (time, flags) in [(Timestamp(9).into(), 0), (reversible, 2), (doubted, 6)] {
            for session in [None, Some(TAG)] {
                let sealed = seal(time, session, b"add").expect("a small command");
                assert_eq!(sealed[1], flags + u8::from(session.is_some()));
                let opened = Envelope::open(&sealed).expect("it was just sealed");
                assert_eq!(opened, Envelope { time, session, command: Bytes::from_static(b"add") });
            }
        }
    }

    #[test]
    fn every_cut_off_envelope_is_refused_or_has_a_shorter_command() {
        let sealed = seal(Timestamp(9), Some(TAG), b"").expect("a small command");
        for end in 0..sealed.len() {
            Envelope::open(&sealed.slice(..end)).expect_err("its tag is cut");
        }
    }

    #[test]
    fn unknown_formats_and_flags_are_refused() {
        let sealed = seal(Timestamp(9), None, b"add").expect("a small command");
        for at in [0, 1] {
            let mut other = sealed.to_vec();
            other[at] = 0x82;
            Envelope::open(&other.into()).expect_err("format or flags are unknown");
        }
    }

    #[test]
    fn the_largest_command_fits_with_a_session_and_no_larger_one() {
        let bytes_max = COMMAND_BYTES_MAX - PLAIN_BYTES - TAG_BYTES;
        let largest = vec![0; bytes_max];
        assert!(seal(Timestamp(1), Some(TAG), &largest).is_ok());
        let refused = seal(Timestamp(1), Some(TAG), &[&largest[..], b"."].concat());
        assert_eq!(refused, Err(ProposeError::TooLarge { bytes: bytes_max + 1, bytes_max }));
    }
}
