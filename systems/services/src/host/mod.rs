//! A replica of a service on this node: its core, its clients, and the thread that runs its program.
//!
//! ```text
//! fronts ─ ask ─▶ queue ─▶ runner (a thread: Service) ─ append ─▶ core (Primary) ─▶ the backup
//!   ▲                                                               │ released
//!   └──────────────────────────── desk ◀────────────────────────────┘
//! ```
//!
//! Messages of the other member step the core at once, on the task that reads them: an acknowledgement
//! lets replies go while the program is at its next event.

mod desk;
mod letter;
mod member;
mod orders;
mod outside;
mod provenance;
mod queue;
mod runner;
mod step;
mod writer;

pub(crate) use desk::{Answer, Refusal, Replies};
pub(crate) use letter::{Letter, MESSAGES};
pub(crate) use member::{Member, MemberEnd, Start, StartRole, Wish};
pub(crate) use orders::forget as forget_orders;
pub(crate) use outside::cluster;
