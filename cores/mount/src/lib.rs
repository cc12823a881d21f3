//! What a mount decides, without a kernel, a clock or a network. `onefold-mount` drives it through FUSE, and the
//! simulator under faults.
//!
//! ```text
//! tree      look up, create, link, remove, rename; attributes       names    escapes between names and keys
//! listing   open directories                                        inode    what is cached of one, and where it is
//! read      open, read, read ahead                                  file     its clean and its dirty ranges
//! write     gather, upload, encrypt, commit                         lease    the mount's lease, and background work
//! locks     `flock` and `fcntl`, here and in the cluster            pages    what the kernel has to forget
//! retries   calls on a name that others replace meanwhile           owners   the owners and modes that are shown
//! access    what a squashed root may do                             cache    which blocks the local disk keeps
//! copy      ranges that files share                                 truncation  files that the kernel takes for longer
//! scans     files that are read past the kernel's pages             exclusive   what a bucket's only writer defers:
//! room      quotas that stop a writer before its commit                         `entries`, `creations`, `removals`
//! holes     where a file has data                                   resumption  locks that outlast an outage
//! ancestors directories that others have just closed
//! ```
//!
//! It must never acknowledge a `close` or an `fsync` whose bytes are not durable, nor write for a program whose lock
//! another mount may have by now. Its futures have to be run to their end. [`Mount::check_invariants`] states what holds
//! between two steps.
//!
//! Internal to Onefold: this crate has no stable API.

#![cfg_attr(not(test), no_std)]

extern crate alloc;

mod access;
mod ancestors;
mod cache;
mod copy;
mod creations;
mod entries;
mod exclusive;
mod file;
mod holes;
mod host;
mod inode;
mod invariants;
mod lease;
mod listing;
mod locks;
mod mount;
mod names;
mod owners;
mod pages;
mod ranges;
mod read;
mod removals;
mod resumption;
mod retries;
mod room;
mod scans;
mod sync;
mod tree;
mod truncation;
mod write;
mod writeback;

pub use access::{Access, Times, right};
pub use cache::{BlockId, CACHE_BLOCK_BYTES, CacheIndex, block_around};
pub use copy::Position;
pub use holes::Sought;
pub use host::{Cipher, Error, Host, Original, SealingKey, Source};
pub use inode::Attr;
pub use locks::{Locker, OwnedLock};
pub use mount::{Config, HandleId, Mount};
pub use names::NAME_BYTES_MAX;
pub use owners::{Owners, User};
pub use pages::{End, Placement};
pub use retries::{Caller, Existing};
pub use scans::Scans;

type Result<T> = core::result::Result<T, Error>;
type Mutex<H, T> = lock_api::Mutex<<H as Host>::Lock, T>;
