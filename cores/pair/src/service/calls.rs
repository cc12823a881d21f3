//! The outgoing calls of a process, as far as all replicas know them. Only the primary makes them.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::backlog::Backlog;
use super::process::{CALLS_MAX, Call, CallError, CallId, CallProgress, Input};
use super::program::{Fault, Host, Number};
use super::turn::Turn;
use crate::Position;
use crate::limits::CALLS_BYTES_MAX;

const IDEMPOTENCY_KEY: &str = "idempotency-key";

/// The methods that a client may repeat by itself (RFC 9110, section 9.2.2).
const IDEMPOTENT_METHODS: [&str; 6] = ["GET", "HEAD", "OPTIONS", "TRACE", "PUT", "DELETE"];

/// A call whose response is not complete.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct OpenCall {
    pub(super) id: CallId,
    /// The entry that has to be safe before the request leaves.
    pub position: Position,
    /// The request, until the head of its response is logged.
    pub request: Option<Call>,
}

impl OpenCall {
    /// Whether a new primary may make it again.
    pub(super) fn is_repeatable(&self) -> bool {
        self.request.as_ref().is_some_and(|call| IDEMPOTENT_METHODS.contains(&&*call.method))
    }
}

/// The open calls by a number of the service, since each process counts its own from 1.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Calls {
    pub(super) open: BTreeMap<Number, OpenCall>,
}

impl Calls {
    pub(super) fn begin(
        &mut self,
        turn: &mut Turn<'_>,
        id: CallId,
        mut call: Call,
    ) -> Result<(), Fault> {
        if self.open.len() >= CALLS_MAX {
            return Err(Fault::new(format_args!("it has more than {CALLS_MAX} calls open")));
        }
        let requests = self.open.values().filter_map(|open| open.request.as_ref());
        let bytes: usize = requests.map(|request| request.body.len()).sum();
        if bytes + call.body.len() > CALLS_BYTES_MAX {
            let most = CALLS_BYTES_MAX >> 20;
            return Err(Fault::new(format_args!("its open calls send more than {most} MiB")));
        }
        if !call.headers.iter().any(|(name, _)| name == IDEMPOTENCY_KEY) {
            // The backup draws the same bytes, and a restored service has another seed.
            let mut drawn = [0; 16];
            turn.random(&mut drawn);
            let key = format!("{:032x}", u128::from_le_bytes(drawn));
            call.headers.push((IDEMPOTENCY_KEY.into(), key.into()));
        }
        let open = OpenCall { id, position: turn.state.mark.position, request: Some(call) };
        self.open.insert(turn.state.next_number(), open);
        Ok(())
    }

    pub(super) fn cancel(&mut self, id: CallId) {
        self.open.retain(|_, open| open.id != id);
    }

    /// Passes news of a call on to the process, unless the call is over.
    pub(super) fn advance(&mut self, call: Number, progress: CallProgress, backlog: &mut Backlog) {
        let Some(open) = self.open.get_mut(&call) else { return };
        open.request = None;
        let is_over = matches!(progress, CallProgress::End | CallProgress::Failed(_));
        backlog.push(Input::Call(open.id, progress));
        if is_over {
            self.open.remove(&call);
        }
    }

    /// The primary that made the calls is gone: fails those that do not go on.
    pub(super) fn terminate(&mut self, goes_on: impl Fn(&OpenCall) -> bool, backlog: &mut Backlog) {
        let lost = self.open.iter().filter(|(_, open)| !goes_on(open));
        let lost: Vec<Number> = lost.map(|(call, _)| *call).collect();
        for call in lost {
            self.advance(call, CallProgress::Failed(CallError::ConnectionTerminated), backlog);
        }
    }
}
