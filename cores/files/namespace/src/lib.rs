//! The namespace: which files there are, and where their bytes lie. A deterministic state machine,
//! replicated by the Raft group `files`, whose leader is what GFS calls the master, and by further groups.
//!
//! ```text
//! Request ─▶ work               a Command, or a question for query
//! Command ─▶ envelope           who has asked, and on which conditions; `description` says what the operation needs
//! Command ─▶ apply ─┬─ tree     directories and their entries; `folder_quotas` bounds their totals
//!                   ├─ files    put, remove, rename, copy
//!                   ├─ replace  a folder in the place of another one
//!                   ├─ append   records at the end of files, ranges written anew; `sectors` and `turns` in encrypted ones
//!                   ├─ removed  what can be brought back
//!                   ├─ snapshot second directories with the same content, by layers
//!                   ├─ versions what was replaced and removed, settings of buckets
//!                   ├─ journal  each bucket's changes in order, for those who follow it
//!                   ├─ uploads  multipart
//!                   ├─ accounts quotas over all buckets of an owner; `allowances` divides them
//!                   ├─ load     copies of another cluster's buckets
//!                   ├─ groups   routes, pins and transfers between the groups
//!                   ├─ posix    what mounts need: inodes, links, leases, locks; `header` has modes and owners
//!                   ├─ pages    long lists of extents; `join` shortens them
//!                   ├─ packing  cold small files leave their rows for chunks
//!                   ├─ storage  copies or fragments: what buckets want, and what chunks have
//!                   └─ chunks   allocate, seal, references, garbage
//! Lookup ─▶ query, walk         stat, list, splits: reads, never through the log
//! ```
//!
//! A directory is a stack of layers, nearly always one; entries are keyed `(layer, name)`, a file's name
//! as it is, a sub-directory's with a `/` at its end. So a file `a` and a folder `a/` live beside each other as in
//! S3, walking the tree in key order gives keys in byte order, and renaming a folder moves one entry.
//! A directory exists exactly as long as it has entries; `mkdir` makes an entry with an empty name.
//!
//! This crate never reads a clock, a disk or a random number: time comes with the command. It never speaks to a
//! chunkserver either: the master does that, and enters the outcome with a command.
//!
//! Internal to Onefold: this crate has no stable API.

#![cfg_attr(not(test), no_std)]

extern crate alloc;

mod accounts;
mod allowances;
mod append;
mod chores;
mod chunks;
mod command;
mod compat;
mod description;
mod duplicates;
mod envelope;
mod extents;
mod files;
mod folder_quotas;
mod groups;
mod guards;
mod header;
mod image;
mod imported;
mod invariants;
mod join;
mod journal;
mod journal_notes;
mod journal_pages;
mod journal_readers;
mod keys;
mod layers;
mod load;
mod lookup;
mod packed;
mod packing;
mod pages;
mod pin;
mod posix;
mod publish;
mod query;
mod records;
mod redate;
mod relocate;
mod removed;
mod replace;
mod sectors;
mod snapshot;
mod splice;
mod splits;
mod state;
mod storage;
mod target;
#[cfg(test)]
mod tests;
mod tombstones;
mod tree;
mod turns;
mod uploads;
mod version_list;
mod versions;
mod walk;
mod webhook_readers;
mod work;

pub use accounts::{FIRST_ACCOUNT, Ledger, LedgerStep, Ledgers};
pub use allowances::{AllLedgers, LedgerPlan};
pub use chores::Chore;
pub use command::{COMMAND_CHUNKS_MAX, Command, Reply, decode_answer};
pub use compat::not_yet;
pub use description::{Description, Destroys, Need, NewContent, Overwrite, SEALED_SECTORS};
pub use envelope::{Origin, Presumption, UserAction};
pub use extents::{ExtentsPage, FileExtents, KeyVersion};
pub use groups::{
    Arrival, Arrived, BucketSummary, Cursor, Declined, Enrolled, Export, FORMER_MS, GroupCommand,
    GroupState, Intent, IntentKind, Item, Located, Page, Prepare, ROOT, Route, Scope, Selection,
    SessionSummary, TransferId, finished, unfinished,
};
pub use guards::GuardSwap;
pub use invariants::check_invariants;
pub use join::{Joined, RUN_EXTENTS_MIN, scattered};
pub use journal::JournalPart;
pub use journal_pages::Changed;
pub use lookup::{Directory, Found, Lookup};
pub use packed::{PackedFile, PassProgress};
pub use packing::{PACKED_BYTES, PackBatch};
pub use pin::Pin;
pub use posix::OtherName;
pub use query::Query;
pub use records::{Counters, FileRecord};
pub use relocate::Users;
pub use sectors::{NewRecords, SectorWrite};
pub use splits::SplitFiles;
pub use state::{Namespace, NamespaceGroup, apply, apply_in, is_final};
pub use storage::{Adoption, CensusMark, DigestState, Holders, Numbering, StorageCommand};
pub use target::WriteTargetExt;
pub use tombstones::Tombstone;
pub use work::{Question, Work};
