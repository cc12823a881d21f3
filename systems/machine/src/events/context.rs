//! What a program is given while it handles one event.

use bytes::Bytes;
use onefold_pair::{Fault, Finding, Host, Question};

use crate::limits::{FOUND_BYTES_MAX, OUTPUT_BYTES_MAX, SAVED_BYTES_MAX};
use crate::lines::Lines;
use crate::trusted::loan::{Borrower, Lent, Loan};

/// Where a program's store has the context of the present event.
pub(crate) type EventLoan = Loan<EventContext<'static>>;

pub(super) type Data = crate::instance::Data<EventLoan>;

impl Lent for EventContext<'static> {
    type Context<'a> = EventContext<'a>;
}

impl Borrower<EventContext<'static>> for wasmtime::Store<Data> {
    fn loan(&mut self) -> &mut EventLoan {
        &mut self.data_mut().context
    }
}

/// One event's payload, and everything that is forgotten after it.
pub(crate) struct EventContext<'a> {
    pub(crate) host: &'a mut dyn Host,
    /// What comes with the event.
    pub(crate) payload: &'a [u8],
    /// What was found last, or why it could not be read.
    pub(crate) found: Bytes,
    /// What the next program has to know.
    pub(crate) saved: Vec<u8>,
    pub(crate) lines: Lines,
    output_bytes: usize,
    found_bytes: usize,
}

impl<'a> EventContext<'a> {
    pub(crate) fn new(host: &'a mut dyn Host, payload: &'a [u8]) -> Self {
        Self {
            host,
            payload,
            found: Bytes::new(),
            saved: Vec::new(),
            lines: Lines::default(),
            output_bytes: 0,
            found_bytes: 0,
        }
    }

    /// Copies something that leaves the program.
    pub(crate) fn output(&mut self, bytes: &[u8]) -> Result<Bytes, Fault> {
        self.output_bytes += bytes.len();
        if self.output_bytes > OUTPUT_BYTES_MAX {
            return Err(Fault::new(format_args!(
                "it sends, orders and logs more than {} MiB during one event; divide it",
                OUTPUT_BYTES_MAX >> 20
            )));
        }
        Ok(Bytes::copy_from_slice(bytes))
    }

    /// Takes more of what the next program has to know.
    pub(crate) fn save(&mut self, bytes: &[u8]) -> Result<(), Fault> {
        if self.saved.len() + bytes.len() > SAVED_BYTES_MAX {
            return Err(Fault::new("it passes on more than 2 GiB to the next program"));
        }
        self.saved.extend_from_slice(bytes);
        Ok(())
    }

    /// Reads something of the cluster: says its length, -1 if it is absent, and -2 less the length of the
    /// reason if it cannot be read.
    pub(crate) fn find(&mut self, question: Question) -> Result<i64, Fault> {
        let (found, result) = match self.host.find(question) {
            Finding::Found(bytes) => {
                let length = bytes.len() as i64;
                (bytes, length)
            }
            Finding::Absent => (Bytes::new(), -1),
            Finding::Failed(reason) => {
                let length = reason.len() as i64;
                (reason.into(), -2 - length)
            }
        };
        self.found_bytes += found.len();
        if self.found_bytes > FOUND_BYTES_MAX {
            return Err(Fault::new(format_args!(
                "it reads more than {} MiB of the cluster during one event; divide it",
                FOUND_BYTES_MAX >> 20
            )));
        }
        self.found = found;
        Ok(result)
    }

    pub(crate) fn log(&mut self, text: &[u8]) {
        self.lines.log(text, &mut |line| self.host.log(line));
    }

    pub(crate) fn print(&mut self, text: &[u8]) {
        self.lines.print(text, &mut |line| self.host.log(line));
    }

    pub(crate) fn end_line(&mut self) {
        self.lines.end_line(&mut |line| self.host.log(line));
    }
}
