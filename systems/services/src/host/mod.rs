//! A replica of a service on this node: its core, its clients, and the thread that runs its program.
//!
//! ```text
//! fronts ─ ask ─▶ queue ─▶ runner (a thread: Service) ─ append ─▶ core (Primary) ─▶ the backup
//!   ▲                                                               │ released
//!   └──────────────────────── output buffer ◀───────────────────────┘
//! ```
//!
//! Messages of the other member step the core at once, on the task that reads them: an acknowledgement
//! lets replies go while the program is at its next event.

mod budget;
mod calls;
mod effect;
mod envelope;
mod environment;
mod exports;
mod halted;
mod lines;
mod member;
mod orders;
mod output_buffer;
mod provenance;
mod queue;
mod runner;
mod step;
mod writer;

pub(crate) use effect::forget as forget_orders;
pub(crate) use envelope::{Envelope, MESSAGES};
pub(crate) use environment::cluster;
pub(crate) use member::{LATENESS, Member, MemberEnd, Start, StartRole, SupervisorRequest};
pub(crate) use output_buffer::{Refusal, Replies};
