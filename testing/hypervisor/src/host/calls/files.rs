//! Writes to regular files, syncs, the page cache, and the size of the disk.

use std::os::fd::OwnedFd;

use rand::RngExt;
use rustix::fs::{FileType, OFlags, Timespec, Timestamps};
use rustix::io::Errno;

use super::caller::{Answer, Caller, Step, errno_of, wait};
use crate::host::scheduler::{Event, ThreadId};
use crate::host::world::World;
use crate::order::Machine;

const BLOCK_BYTES: u64 = 4096;

/// Every disk has this size and is half full, whatever the real one has.
const DISK_BYTES: u64 = 256 << 30;
const DISK_INODES: u64 = 16 << 20;

/// One read in so many finds that its bytes have left the page cache.
const READS_PER_CACHE_MISS: u32 = 8;

/// Answers a read that must not wait for the disk. The seed decides whether its bytes are cached, since the real
/// kernel evicts other pages in each run.
pub(super) fn read_if_cached(caller: &mut Caller<'_>) -> Answer {
    let [_, slices, count, offset, ..] = caller.call.arguments;
    let is_positioned = offset.cast_signed() >= 0;
    if !is_positioned || caller.call.int(5) & libc::RWF_NOWAIT == 0 {
        return Ok(Step::Pass);
    }
    if caller.world.random.random_ratio(1, READS_PER_CACHE_MISS) {
        return Err(Errno::AGAIN);
    }
    let file = caller.file()?;
    let mut total = 0;
    for [address, length] in caller.read_slices(slices, count)? {
        let mut bytes = vec![0; length as usize];
        let read = rustix::io::pread(&file, &mut bytes, offset + total)?;
        caller.guest().write(address, &bytes[..read])?;
        total += read as u64;
    }
    Ok(Step::Return(total.cast_signed()))
}

pub(super) fn write_at(caller: &mut Caller<'_>) -> Answer {
    let [_, _, length, offset, ..] = caller.call.arguments;
    pass_write(caller, caller.file()?, Some(offset), length)
}

pub(super) fn write_vectored_at(caller: &mut Caller<'_>) -> Answer {
    let [_, slices, count, offset, ..] = caller.call.arguments;
    let length = caller.read_slices(slices, count)?.iter().map(|[_, length]| length).sum();
    pass_write(caller, caller.file()?, Some(offset), length)
}

/// Lets a write through that a power loss may undo. Without an offset it goes to the descriptor's position.
pub(super) fn pass_write(
    caller: &mut Caller<'_>,
    file: OwnedFd,
    offset: Option<u64>,
    length: u64,
) -> Answer {
    let about = rustix::fs::fstat(&file)?;
    if FileType::from_raw_mode(about.st_mode) != FileType::RegularFile {
        return Ok(Step::Pass);
    }
    // What a program has printed before a power loss is evidence, and stays.
    let is_output = caller.call.int(0) <= libc::STDERR_FILENO;
    if caller.machine != Machine::default() && !is_output {
        let appends = rustix::fs::fcntl_getfl(&file)?.contains(OFlags::APPEND);
        let offset = match offset {
            _ if appends => about.st_size as u64,
            Some(offset) => offset,
            None => rustix::fs::tell(&file)?,
        };
        let now = caller.world.now;
        let disk = caller.world.disks.entry(caller.machine).or_default();
        disk.note_write(now, &file, &about, offset..offset + length).map_err(errno_of)?;
    }
    caller.world.written_file = Some(file);
    Ok(Step::Pass)
}

/// Gives the file that a thread has just written the virtual time.
pub(in crate::host) fn stamp_written_file(world: &mut World, thread: ThreadId) {
    let Some(file) = world.written_file.take() else { return };
    let Some(thread) = world.threads.get(&thread) else { return };
    let time = world.wall_clock(world.processes[&thread.process].machine);
    let time = Timespec { tv_sec: time.as_secs() as i64, tv_nsec: time.subsec_nanos().into() };
    // A file of another user keeps the real time.
    let _ = rustix::fs::futimens(file, &Timestamps { last_access: time, last_modification: time });
}

pub(super) fn sync(caller: &mut Caller<'_>) -> Answer {
    let inode = rustix::fs::fstat(caller.file()?)?.st_ino;
    let world = &mut *caller.world;
    let disk = world.disks.entry(caller.machine).or_default();
    if !caller.has_waited {
        let percent = world.random.random_range(100..200);
        return wait(Event::Deadline, Some(world.now + disk.sync_time * percent / 100));
    }
    if std::mem::take(&mut disk.fails_next_sync) {
        return Err(Errno::IO);
    }
    disk.note_sync(inode, caller.began);
    Ok(Step::Return(0))
}

pub(super) fn statfs(caller: &mut Caller<'_>) -> Answer {
    let mut path = Vec::new();
    for address in caller.call.arguments[0].. {
        match caller.guest().read(address, 1)?[0] {
            0 => break,
            byte => path.push(byte),
        }
    }
    let working_folder = format!("/proc/{}/cwd", caller.guest().pid);
    let working_folder = std::fs::File::open(working_folder).map_err(errno_of)?;
    rustix::fs::statat(working_folder, path.as_slice(), rustix::fs::AtFlags::empty())?;
    fstatfs(caller)
}

pub(super) fn fstatfs(caller: &mut Caller<'_>) -> Answer {
    const NAME_BYTES_MAX: u64 = 255;
    let blocks = DISK_BYTES / BLOCK_BYTES;
    let mut fields = [0; 15];
    fields[..10].copy_from_slice(&[
        libc::EXT4_SUPER_MAGIC as u64,
        BLOCK_BYTES,
        blocks,
        blocks / 2,
        blocks / 2,
        DISK_INODES,
        DISK_INODES / 2,
        caller.machine.0.into(),
        NAME_BYTES_MAX,
        BLOCK_BYTES,
    ]);
    caller.guest().write_words(caller.call.arguments[1], fields)?;
    Ok(Step::Return(0))
}
