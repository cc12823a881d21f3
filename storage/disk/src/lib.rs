//! Making files and their names durable. Every sync of Onefold's own code goes through here.
//!
//! A power loss keeps only what POSIX promises: the bytes of a file once the file was synced, and a
//! name (created, renamed or removed) once the folder that holds it was synced. Of everything else
//! it may keep any part, in any order.
//!
//! | to | use |
//! | --- | --- |
//! | replace a file as a whole | [`replace`], or [`Staged`] to write it in pieces |
//! | change a file in place | the file's own methods, then [`sync_data`] |
//! | bypass the page cache | [`reopen_direct`] and a [`DirectBuffer`], then [`sync_data`] |
//! | create, move and remove names | [`create_folders`], [`rename`], [`remove_file`] |
//! | rely on what an earlier process left | [`sync_folder`] first: it may have died before its own |
//! | write megabytes without delaying the log | [`Device::write_bulk`], or a [`ScratchPacer`] |
//! | write although the disk is full | [`Reserve::make_room`] first |
//!
//! A sync that failed is never retried: the kernel may have dropped what it could not write.
//!
//! Tests [`observe`] the syncs to learn what a power loss could leave; see `onefold-crash`.
//!
//! Internal to Onefold: this crate has no stable API.

mod device;
mod direct;
mod folder;
mod huge_page;
mod observer;
mod reserve;
mod room;
mod scratch;
mod staged;

use std::fs::File;
use std::io::{self, Write};
use std::path::Path;

pub use device::{Device, paced_writes};
pub use direct::{
    BufferPool, DIRECT_ALIGNMENT_BYTES, DirectBuffer, INCOMING_BUFFERS, reopen_direct,
};
pub use folder::{
    create_folders, create_private_folder, remove_file, rename, sync_folder, sync_folder_tree,
};
pub use huge_page::HUGE_PAGE_BYTES;
pub use observer::{Observation, Observer, observe};
pub use reserve::Reserve;
pub use room::Room;
pub use scratch::ScratchPacer;
pub use staged::{Staged, replace};

/// Makes the bytes and the length of the file at `path` durable (`fdatasync`), but not its name.
///
/// # Errors
/// The system's.
pub fn sync_data(file: &File, path: &Path) -> io::Result<()> {
    observer::before_sync(file, path)?;
    file.sync_data()
}

/// As [`sync_data`], and the file's other metadata too (`fsync`).
///
/// # Errors
/// The system's.
pub fn sync_all(file: &File, path: &Path) -> io::Result<()> {
    observer::before_sync(file, path)?;
    file.sync_all()
}

/// Creates a file and makes its bytes durable, but not its name: for a folder that is synced once it
/// is complete.
///
/// # Errors
/// The system's, also when the file exists.
pub fn write_new(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let mut file = File::create_new(path)?;
    file.write_all(bytes)?;
    sync_all(&file, path)
}
