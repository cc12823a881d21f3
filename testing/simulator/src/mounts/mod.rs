//! Two mounts and an S3 client on one bucket.
//!
//! ```text
//! programs ──▶ a kernel's page cache ──▶ onefold_mount_core::Mount ──▶ namespace::apply ◀── S3, `onefold fs`
//! ```
//!
//! Mounts and namespace are the code that serves users. Modelled are the log (which [`crate::cluster`] runs), chunks
//! (which [`crate::files`] runs), the network, the kernel, and the cipher. In half of the seeds the bucket encrypts.
//!
//! | promise | checked by |
//! | --- | --- |
//! | who opens a file sees all that was closed; an open file outlives renames and its name; inode numbers stay, and differ | [`sessions`] |
//! | what several mounts append at once is all in the file | [`appenders`] |
//! | no update is lost under a lock while mounts freeze, die and lose answers; a lock ends with its mount | [`counter`] |
//! | an exclusive mount shows what its programs did; what is closed or synced is in the bucket; nothing deferred outlasts its lease | [`exclusive`] |
//! | ranges, budgets, handles and locks agree with a recount after each step | [`onefold_mount_core::Mount::check_invariants`] |

mod appenders;
mod counter;
mod exclusive;
mod keys;
mod sessions;
mod world;

use onefold_files_namespace::check_invariants;

use self::world::Shared;
use crate::counted::{counted, listed};
use crate::seeded::{Report, Simulation};
use crate::totals::totals;
use crate::trace::Trace;
use crate::violation::Violation;

/// This world.
pub const SIMULATION: Simulation<Totals, Sabotage> =
    Simulation { name: "mounts", bugs: &Sabotage::ALL, unguarded: run_unguarded };

totals! {
    seeds: u64 = "seeds",
    simulated_seconds: u64 = "simulated seconds",
    commands: u64 = "commands",
}

listed! {
    /// One deliberate bug. It changes what goes into the real cores and comes out of them.
    pub enum Sabotage {
        /// The kernel keeps the pages of a file that another mount has written and closed.
        StaleCacheAfterClose,
        /// The lease of a dead mount is renewed.
        LockKeptByDeadMount,
        /// A write is carried out although its lease has ended.
        WriteAfterLease,
        /// The kernel gives back all references to an inode that is open.
        OpenInodeForgotten,
        /// Deferred removals are carried out although their lease has ended.
        RemovalAfterLease,
    }
}

counted! {
    /// Something rare that the seeds must reach.
    Branch counted by
    /// How often each branch was taken.
    Coverage;

    /// Bytes were uploaded before their commit.
    Uploaded,
    /// A mount found an inode under another name.
    Followed,
    /// A mount found that an open file has no name.
    Orphaned,
    /// A file with several names was written.
    LinksWritten,
    /// A mount waited for another one's delegation.
    Recalled,
    /// A write was refused since its lease had ended.
    Fenced,
    /// A deferred creation came with the file's first bytes.
    CreatedWritten,
    /// One came without them.
    CreatedEmpty,
    /// One command removed several files.
    RemovedTogether,
    /// Deferred removals were refused since their lease had ended.
    RemovalFenced,
    /// Some sectors of an encrypted file were replaced.
    SectorsReplaced,
    /// Sectors were refused since another mount had changed their file.
    SectorsOutdated,
}

counted! {
    /// What goes wrong.
    FaultKind counted by
    /// How often each fault was injected.
    Faults;

    /// A mount was cut off for up to three leases.
    Freeze,
    /// A mount died.
    Kill,
    /// A command was given up, and arrived later.
    LateCommand,
}

fn run_unguarded(
    seed: u64,
    sabotage: Option<Sabotage>,
    trace: Trace,
) -> Result<Report<Totals>, Violation> {
    let shared = Shared::new(seed, sabotage, trace);
    shared.drive(sessions::play(shared.clone()))?;
    shared.drive(appenders::play(shared.clone()))?;
    shared.drive(counter::play(shared.clone()))?;
    shared.drive(exclusive::play(shared.clone()))?;
    let world = shared.lock();
    check_invariants(&world.table);
    let totals =
        Totals { seeds: 1, simulated_seconds: world.now.as_secs(), ..world.totals.clone() };
    Ok(Report { trace_hash: world.trace.hash(), totals })
}
