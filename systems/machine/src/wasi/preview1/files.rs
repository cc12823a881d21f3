//! The calls on scratch files. Of a descriptor's rights, only those to read and to write count.

use std::io::SeekFrom;

use super::{Call, Errno, Failure, Function, Returned, open_descriptor};
use crate::limits::HANDLES_MAX;
use crate::scratch::{
    Access, FileError, FileKind, InodeId, LastLink, Metadata, NewTimes, OpenFile, OpenOptions,
    SCRATCH_PATH_BYTES_MAX,
};
use crate::wasi::resources::Descriptor;
use crate::wasi::system::{Handles, System};

/// Of `fdflags`. The others ask for syncs, or not to block.
const APPEND: u32 = 1;
const ALL_FLAGS: u32 = (1 << 5) - 1;

/// Of `oflags`.
const CREATE: u32 = 1;
const DIRECTORY: u32 = 1 << 1;
const EXCLUSIVE: u32 = 1 << 2;
const TRUNCATE: u32 = 1 << 3;

/// Of `lookupflags`.
const SYMLINK_FOLLOW: u32 = 1;

/// Of `rights`.
const RIGHT_READ: u64 = 1 << 1;
const RIGHT_SEEK: u64 = 1 << 2;
const RIGHT_WRITE: u64 = 1 << 6;
const RIGHT_READDIR: u64 = 1 << 14;
const ALL_RIGHTS: u64 = (1 << 28) - 1;

/// The cookies 0 and 1 of a listing are those of `.` and `..`.
const DOT_ENTRIES: u64 = 2;

const ROOT_NAME: &[u8] = b"/";

impl Errno {
    const EXIST: Self = Self(20);
    const FBIG: Self = Self(22);
    const ILSEQ: Self = Self(25);
    const ISDIR: Self = Self(31);
    const LOOP: Self = Self(32);
    const NAMETOOLONG: Self = Self(37);
    const NOENT: Self = Self(44);
    const NOSPC: Self = Self(51);
    const NOTDIR: Self = Self(54);
    const NOTEMPTY: Self = Self(55);
    const NOTSUP: Self = Self(58);
    const PERM: Self = Self(63);
    const SPIPE: Self = Self(70);
}

impl From<FileError> for Failure {
    fn from(error: FileError) -> Self {
        Self::Errno(match error {
            FileError::BadDescriptor => Errno::BADF,
            FileError::Exists => Errno::EXIST,
            FileError::TooLarge => Errno::FBIG,
            FileError::Invalid => Errno::INVAL,
            FileError::IsDirectory => Errno::ISDIR,
            FileError::Loop => Errno::LOOP,
            FileError::NameTooLong => Errno::NAMETOOLONG,
            FileError::NotFound => Errno::NOENT,
            FileError::NoSpace => Errno::NOSPC,
            FileError::NotDirectory => Errno::NOTDIR,
            FileError::NotEmpty => Errno::NOTEMPTY,
            FileError::NotPermitted => Errno::PERM,
        })
    }
}

/// A call that only files and directories have, with the letters of its parameters.
pub(super) fn find(name: &str) -> Option<(&'static str, Function)> {
    let found: (&str, Function) = match name {
        "fd_advise" => ("illi", check_descriptor),
        "fd_allocate" => ("ill", allocate),
        "fd_datasync" | "fd_sync" => ("i", check_descriptor),
        "fd_fdstat_set_rights" => ("ill", |_, _| Err(Errno::NOTSUP.into())),
        "fd_filestat_set_size" => ("il", set_size),
        "fd_filestat_set_times" => ("illi", |system, call| {
            let inode = file(&mut system.handles, call.u32(0), Errno::BADF)?.inode;
            set_times(system, call, inode, 1)
        }),
        "fd_pread" => ("iiili", read_at),
        "fd_prestat_dir_name" => ("iii", prestat_name),
        "fd_pwrite" => ("iiili", write_at),
        "fd_readdir" => ("iiili", read_directory),
        "fd_seek" => ("ilii", seek),
        "fd_tell" => ("ii", |system, call| seek_to(system, call, SeekFrom::Current(0), 1)),
        "path_create_directory" => ("iii", create_directory),
        "path_filestat_get" => ("iiiii", |system, call| {
            let inode = lookup(system, call)?;
            put_filestat(call, 4, system.files.metadata(inode)?)
        }),
        "path_filestat_set_times" => ("iiiilli", |system, call| {
            let inode = lookup(system, call)?;
            set_times(system, call, inode, 4)
        }),
        "path_link" => ("iiiiiii", link),
        "path_open" => ("iiiiillii", open),
        "path_readlink" => ("iiiiii", read_link),
        "path_remove_directory" => ("iii", remove_directory),
        "path_rename" => ("iiiiii", rename),
        "path_symlink" => ("iiiii", symlink),
        "path_unlink_file" => ("iii", unlink),
        _ => return None,
    };
    Some(found)
}

pub(super) fn root(_: &mut System) -> OpenFile {
    OpenFile::root()
}

pub(super) fn close(system: &mut System, file: OpenFile) {
    system.files.close(file);
}

/// The file of a descriptor. A socket or standard stream gives the error `otherwise`.
fn file(handles: &mut Handles, number: u32, otherwise: Errno) -> Result<&mut OpenFile, Errno> {
    match handles.descriptors.get_mut(&number) {
        Some(Descriptor::File(file)) => Ok(file),
        Some(_) => Err(otherwise),
        None => Err(Errno::BADF),
    }
}

/// The directory whose descriptor is this argument.
fn base(system: &mut System, call: &Call<'_>, argument: usize) -> Result<InodeId, Errno> {
    Ok(file(&mut system.handles, call.u32(argument), Errno::NOTDIR)?.inode)
}

/// The path whose address is this argument, and whose length is the next.
fn path(call: &mut Call<'_>, argument: usize) -> Result<String, Failure> {
    let length = call.usize(argument + 1);
    if length > SCRATCH_PATH_BYTES_MAX {
        return Err(Errno::NAMETOOLONG.into());
    }
    let bytes = call.at(argument, length)?.to_vec();
    String::from_utf8(bytes).map_err(|_| Errno::ILSEQ.into())
}

fn last_link(flags: u32) -> LastLink {
    if flags & SYMLINK_FOLLOW == 0 { LastLink::Keep } else { LastLink::Follow }
}

/// The inode that the first arguments name: a directory, `lookupflags` and a path.
fn lookup(system: &mut System, call: &mut Call<'_>) -> Result<InodeId, Failure> {
    let base = base(system, call, 0)?;
    Ok(system.files.lookup(base, &path(call, 2)?, last_link(call.u32(1)))?)
}

const fn filetype(kind: FileKind) -> u8 {
    match kind {
        FileKind::Directory => 3,
        FileKind::File => 4,
        FileKind::Symlink => 7,
    }
}

/// Advice means nothing in memory, and the output rule does what a sync would.
fn check_descriptor(system: &mut System, call: &mut Call<'_>) -> Returned {
    file(&mut system.handles, call.u32(0), Errno::INVAL)?;
    Ok(())
}

fn require_preopened(system: &mut System, call: &Call<'_>) -> Result<(), Errno> {
    let file = file(&mut system.handles, call.u32(0), Errno::BADF)?;
    if file.is_preopened { Ok(()) } else { Err(Errno::BADF) }
}

pub(super) fn prestat(system: &mut System, call: &mut Call<'_>) -> Returned {
    require_preopened(system, call)?;
    let tag_and_length = [0, ROOT_NAME.len() as u32];
    call.put(1, tag_and_length.map(u32::to_le_bytes).as_flattened())
}

fn prestat_name(system: &mut System, call: &mut Call<'_>) -> Returned {
    require_preopened(system, call)?;
    if call.usize(2) < ROOT_NAME.len() {
        return Err(Errno::NAMETOOLONG.into());
    }
    call.put(1, ROOT_NAME)
}

pub(super) fn fdstat(system: &mut System, call: &mut Call<'_>) -> Returned {
    let file = file(&mut system.handles, call.u32(0), Errno::BADF)?;
    let kind = system.files.metadata(file.inode)?.kind;
    let mut rights = ALL_RIGHTS;
    rights &= if kind == FileKind::Directory { !RIGHT_SEEK } else { !RIGHT_READDIR };
    if !file.access.read {
        rights &= !RIGHT_READ;
    }
    if !file.access.write {
        rights &= !RIGHT_WRITE;
    }
    let flags = file.inert_flags | u16::from(file.access.append);
    let mut status = [0; 24];
    status[0] = filetype(kind);
    status[2..4].copy_from_slice(&flags.to_le_bytes());
    status[8..16].copy_from_slice(&rights.to_le_bytes());
    status[16..].copy_from_slice(&ALL_RIGHTS.to_le_bytes());
    call.put(1, &status)
}

const fn apply_flags(file: &mut OpenFile, flags: u32) {
    file.access.append = flags & APPEND != 0;
    file.inert_flags = (flags & ALL_FLAGS & !APPEND) as u16;
}

pub(super) fn set_flags(system: &mut System, call: &mut Call<'_>) -> Returned {
    apply_flags(file(&mut system.handles, call.u32(0), Errno::BADF)?, call.u32(1));
    Ok(())
}

pub(super) fn filestat(system: &mut System, call: &mut Call<'_>) -> Returned {
    let file = file(&mut system.handles, call.u32(0), Errno::BADF)?;
    put_filestat(call, 1, system.files.metadata(file.inode)?)
}

fn put_filestat(call: &mut Call<'_>, argument: usize, metadata: Metadata) -> Returned {
    let device = 1;
    let fields = [
        device,
        metadata.inode.number(),
        filetype(metadata.kind).into(),
        metadata.links.into(),
        metadata.size,
        metadata.accessed_ns,
        metadata.modified_ns,
        metadata.changed_ns,
    ];
    call.put(argument, fields.map(u64::to_le_bytes).as_flattened())
}

/// The arguments from `first` on are two times and `fstflags`, which has two bits for each.
fn set_times(system: &mut System, call: &Call<'_>, inode: InodeId, first: usize) -> Returned {
    let now_ns = system.now_ns();
    let choose = |bits: u32, given_ns: u64| match bits {
        0 => Ok(None),
        1 => Ok(Some(given_ns)),
        2 => Ok(Some(now_ns)),
        _ => Err(Errno::INVAL),
    };
    let flags = call.u32(first + 2);
    let accessed_ns = choose(flags & 0b11, call.u64(first))?;
    let modified_ns = choose(flags >> 2, call.u64(first + 1))?;
    Ok(system.files.set_times(inode, NewTimes { accessed_ns, modified_ns }, now_ns)?)
}

pub(super) fn read(system: &mut System, call: &mut Call<'_>) -> Returned {
    let file = file(&mut system.handles, call.u32(0), Errno::BADF)?;
    let buffers = call.buffers(1)?;
    let bytes = system.files.read(file, buffers.capacity())?;
    call.scatter(&buffers, &bytes)?;
    call.put_size(3, bytes.len())
}

fn read_at(system: &mut System, call: &mut Call<'_>) -> Returned {
    let file = file(&mut system.handles, call.u32(0), Errno::SPIPE)?;
    let buffers = call.buffers(1)?;
    let bytes = system.files.read_at(file, call.u64(3), buffers.capacity())?;
    call.scatter(&buffers, &bytes)?;
    call.put_size(4, bytes.len())
}

pub(super) fn write(system: &mut System, call: &mut Call<'_>) -> Returned {
    let now_ns = system.now_ns();
    let file = file(&mut system.handles, call.u32(0), Errno::BADF)?;
    let buffers = call.buffers(1)?;
    system.files.write(file, &call.gather(&buffers)?, now_ns)?;
    call.put_size(3, buffers.capacity())
}

fn write_at(system: &mut System, call: &mut Call<'_>) -> Returned {
    let now_ns = system.now_ns();
    let file = file(&mut system.handles, call.u32(0), Errno::SPIPE)?;
    let buffers = call.buffers(1)?;
    system.files.write_at(file, call.u64(3), &call.gather(&buffers)?, now_ns)?;
    call.put_size(4, buffers.capacity())
}

fn seek(system: &mut System, call: &mut Call<'_>) -> Returned {
    let offset = call.u64(1);
    let to = match call.u32(2) {
        0 => SeekFrom::Start(offset),
        1 => SeekFrom::Current(offset.cast_signed()),
        2 => SeekFrom::End(offset.cast_signed()),
        _ => return Err(Errno::INVAL.into()),
    };
    seek_to(system, call, to, 3)
}

fn seek_to(system: &mut System, call: &mut Call<'_>, to: SeekFrom, result: usize) -> Returned {
    let file = file(&mut system.handles, call.u32(0), Errno::SPIPE)?;
    call.put(result, &system.files.seek(file, to)?.to_le_bytes())
}

fn set_size(system: &mut System, call: &mut Call<'_>) -> Returned {
    let now_ns = system.now_ns();
    let file = file(&mut system.handles, call.u32(0), Errno::INVAL)?;
    Ok(system.files.set_size(file, call.u64(1), now_ns)?)
}

fn allocate(system: &mut System, call: &mut Call<'_>) -> Returned {
    let now_ns = system.now_ns();
    let file = file(&mut system.handles, call.u32(0), Errno::SPIPE)?;
    Ok(system.files.allocate(file, call.u64(1), call.u64(2), now_ns)?)
}

/// The last entry is cut off where the buffer ends: a full buffer tells the program that more may follow.
fn read_directory(system: &mut System, call: &mut Call<'_>) -> Returned {
    let directory = base(system, call, 0)?;
    let capacity = call.usize(2);
    let cookie = call.u64(3);
    let mut bytes = Vec::new();
    for (next, name, inode) in [(1, ".", directory), (2, "..", system.files.parent(directory)?)] {
        if cookie < next {
            push_dirent(&mut bytes, next, name, inode, FileKind::Directory);
        }
    }
    for entry in system.files.list(directory, cookie.saturating_sub(DOT_ENTRIES))? {
        if bytes.len() >= capacity {
            break;
        }
        push_dirent(&mut bytes, entry.next + DOT_ENTRIES, entry.name, entry.inode, entry.kind);
    }
    bytes.truncate(capacity);
    call.put(1, &bytes)?;
    call.put_size(4, bytes.len())
}

fn push_dirent(bytes: &mut Vec<u8>, next: u64, name: &str, inode: InodeId, kind: FileKind) {
    bytes.extend(next.to_le_bytes());
    bytes.extend(inode.number().to_le_bytes());
    bytes.extend((name.len() as u32).to_le_bytes());
    bytes.extend([filetype(kind), 0, 0, 0]);
    bytes.extend(name.bytes());
}

fn open(system: &mut System, call: &mut Call<'_>) -> Returned {
    let now_ns = system.now_ns();
    let base = base(system, call, 0)?;
    if system.handles.descriptors.len() >= HANDLES_MAX {
        return Err(Errno::MFILE.into());
    }
    let flags = call.u32(4);
    let read = call.u64(5) & RIGHT_READ != 0;
    let write = call.u64(5) & RIGHT_WRITE != 0;
    let options = OpenOptions {
        access: Access { read, write, append: false },
        last_link: last_link(call.u32(1)),
        create: flags & CREATE != 0,
        directory: flags & DIRECTORY != 0,
        exclusive: flags & EXCLUSIVE != 0,
        truncate: flags & TRUNCATE != 0,
    };
    let mut file = system.files.open(base, &path(call, 2)?, options, now_ns)?;
    apply_flags(&mut file, call.u32(7));
    call.put(8, &open_descriptor(system, Descriptor::File(file)).to_le_bytes())
}

fn create_directory(system: &mut System, call: &mut Call<'_>) -> Returned {
    let now_ns = system.now_ns();
    let base = base(system, call, 0)?;
    Ok(system.files.create_directory(base, &path(call, 1)?, now_ns)?)
}

fn remove_directory(system: &mut System, call: &mut Call<'_>) -> Returned {
    let now_ns = system.now_ns();
    let base = base(system, call, 0)?;
    Ok(system.files.remove_directory(base, &path(call, 1)?, now_ns)?)
}

fn unlink(system: &mut System, call: &mut Call<'_>) -> Returned {
    let now_ns = system.now_ns();
    let base = base(system, call, 0)?;
    Ok(system.files.unlink(base, &path(call, 1)?, now_ns)?)
}

fn rename(system: &mut System, call: &mut Call<'_>) -> Returned {
    let now_ns = system.now_ns();
    let old_base = base(system, call, 0)?;
    let new_base = base(system, call, 3)?;
    Ok(system.files.rename(old_base, &path(call, 1)?, new_base, &path(call, 4)?, now_ns)?)
}

fn link(system: &mut System, call: &mut Call<'_>) -> Returned {
    let now_ns = system.now_ns();
    let inode = lookup(system, call)?;
    let base = base(system, call, 4)?;
    Ok(system.files.link(inode, base, &path(call, 5)?, now_ns)?)
}

fn symlink(system: &mut System, call: &mut Call<'_>) -> Returned {
    let now_ns = system.now_ns();
    let base = base(system, call, 2)?;
    Ok(system.files.symlink(&path(call, 0)?, base, &path(call, 3)?, now_ns)?)
}

fn read_link(system: &mut System, call: &mut Call<'_>) -> Returned {
    let base = base(system, call, 0)?;
    let mut target = system.files.read_link(base, &path(call, 1)?)?.into_bytes();
    target.truncate(call.usize(4));
    call.put(3, &target)?;
    call.put_size(5, target.len())
}
