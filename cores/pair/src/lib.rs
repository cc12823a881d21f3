//! A program that runs on two machines and survives one: primary and backup as VM-FT has them
//! (Scales, Nelson, Venkitachalam: *The Design of a Practical System for Fault-Tolerant Virtual
//! Machines*, 2010), for a whole program, as a pure state machine.
//!
//! ```text
//!             requests, timers                             the same entries, in the same order
//!                   │                                                      │
//!  ┌────────────────▼───────────────┐    entries       ┌───────────────────▼──────────────┐
//!  │ Primary     Service<Program>   ├─────────────────▶│ Backup         Service<Program>  │
//!  │             runs, then logs    │◀─────────────────┤                logs, then runs   │
//!  └──────┬─────────────────┬───────┘  what it holds   └─────────────────┬────────────────┘
//!         │ answers, when   │ test-and-set on the View       test-and-set│ when the primary
//!         ▼ they may leave  └───────────────▶ the store ◀────────────────┘ is silent
//! ```
//!
//! [`Service`] is what both run: a [`Program`] and beside it all that makes it exactly-once
//! (channels, answers by key, timers, orders). [`Primary`] and [`Backup`] decide nothing about the
//! program; they decide what may leave, who goes on alone, and who ends itself.
//!
//! # Rules
//!
//! 1. **Output rule.** An answer leaves when whoever could take over holds the log up to the entry
//!    that caused it ([`Primary::released`]). The backup's word is also the check of the epoch: it goes
//!    into the next epoch with all that it acknowledged, and acknowledges nothing from then on.
//! 2. **Test-and-set.** Who serves is one [`View`] in the store, and each change raises its epoch. A change
//!    that was tried is tried until its fate is known; meanwhile both the view that was and the one that may
//!    be bind: who may be a member is waited for, and who may lead is not contradicted. A node joins when it
//!    holds all that left before its word was waited for.
//! 3. **Replicas, not nodes.** A view names nodes, which restart and forget. So each replica has a number of
//!    its own ([`ReplicaId`]), and what one says counts for no other. It takes a view for its own only if it
//!    made that itself, or the primary did that invited it.
//! 4. **Contact.** Only members make the next view, except when all are gone: then any node may begin the
//!    service anew from a snapshot, and what came after that is lost. Nobody can know that they are gone, so
//!    a primary that has not heard from the store for [`limits::CONTACT_MS`] releases nothing, and the new
//!    one waits for longer before its first answer, and before it has a backup
//!    ([`Primary::await_silence`]).
//!
//! A process may stand still between the look at [`Primary::released`] and the sending. An answer that is
//! late by that was true when it was released, and whoever leads since knows the entry that caused it: it
//! contradicts nobody. Only after a new beginning from a snapshot may it tell of what was lost, like any
//! answer since that snapshot.
//!
//! In [`Mode::Durable`] the log in the store takes the place of rules 1 and 4: who leads first fences it
//! against writes of older epochs, then reads what it lacks, and answers leave when a majority has on disk
//! what caused them. So even a new beginning loses nothing.
//!
//! # What the driver owes
//!
//! - A node has one replica of a service at a time. A state that arrives takes the place of one only if that
//!   [gives way](Backup::may_be_replaced_by), and a node without a replica [declines](Message::declined).
//! - The store answers with what it has. `asked_at` is when it was asked first: after several tries nobody
//!   knows which was answered.
//! - A snapshot is written once [`Primary::released`] covers it, and the store takes it only from the primary
//!   of the present view, and not in the place of a newer one. What comes late would otherwise bring back a
//!   history that was lost, or leave a gap before the durable log.
//! - The durable log refuses writes of older epochs than its fence has, and such a fence too.
//! - Who begins a service anew changes the view first, then reads the snapshot and the durable log. Without
//!   the log it calls [`Primary::await_silence`], and [`Cause::Anew`] is the first entry. With the log or a saved
//!   state, [`Cause::Reseed`] is.
//! - Orders are carried out in their order, each by a compare-and-swap of its [`Guard`]. A primary relies on a value
//!   that it has not written only after it has seen that it is still the primary.
//! - An outgoing call leaves once [`Primary::released`] covers it, and once from each primary. A backup that is
//!   promoted while calls are open makes [`Cause::TakeOver`] its first entry.
//!
//! No clock, disk, network, thread or random source: the compiler sees to it.
//!
//! Internal to Onefold: this crate has no stable API.

#![no_std]

extern crate alloc;

mod backup;
mod guard;
pub mod limits;
mod log;
mod message;
mod pace;
mod partner;
mod primary;
mod service;
mod view;

#[cfg(test)]
mod tests;

pub use backup::{Backup, BackupOutput};
pub use guard::{Guard, Tried};
pub use log::{Log, Mark};
pub use message::{Held, Installed, Message, Records, ReplicaId};
pub use onefold_types::service::{Epoch, Mode, Position};
pub use primary::{Primary, PrimaryOutput};
pub use service::process;
pub use service::{
    Base, Budget, Cause, ChannelId, ChannelKind, Chunk, Delivery, Digest, DivergenceError, Entry,
    EntryError, Environment, Event, Fault, Finding, Frame, Host, INTERRUPTED, Image, Inbound,
    KEY_REUSED, KEYS_EXHAUSTED, ModuleId, Modules, Number, OpenCall, Order, Ordered, Orders,
    ProcessReport, ProcessState, Program, Question, Reply, Service, ServiceState, Step, Timing,
    fingerprinted,
};
pub use view::View;
