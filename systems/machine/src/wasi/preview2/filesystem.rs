//! `wasi:filesystem` on the scratch files. Streams hold their file open, also after its descriptor is dropped.

use bytes::Bytes;
use onefold_pair::Fault;

use super::cli::datetime;
use super::{Function, Returned, StreamError, create, invalid_handle};
use crate::abi::{Arguments, Value};
use crate::limits::TRANSFER_BYTES_MAX;
use crate::scratch::{
    Access, FileError, FileKind, InodeId, LastLink, NewTimes, OpenFile, OpenOptions,
};
use crate::wasi::resources::{FileResource, Resource};
use crate::wasi::system::System;

/// Of `descriptor-flags`.
const READ: u64 = 1;
const WRITE: u64 = 1 << 1;
const SYNC_FLAGS: u64 = 0b111 << 2;
const MUTATE_DIRECTORY: u64 = 1 << 5;

/// Of `open-flags`.
const CREATE: u64 = 1;
const DIRECTORY: u64 = 1 << 1;
const EXCLUSIVE: u64 = 1 << 2;
const TRUNCATE: u64 = 1 << 3;

/// Of `path-flags`.
const SYMLINK_FOLLOW: u64 = 1;

/// Why a method has not succeeded.
enum Failure {
    /// The program gets an `error-code`.
    File(FileError),
    Fault(Fault),
}

impl From<FileError> for Failure {
    fn from(error: FileError) -> Self {
        Self::File(error)
    }
}

impl From<Fault> for Failure {
    fn from(fault: Fault) -> Self {
        Self::Fault(fault)
    }
}

type Outcome<T = Value> = Result<T, Failure>;

/// A method of `descriptor` that returns a `result<_, error-code>`.
type Method<T> = fn(&mut System, &OpenFile, &Arguments) -> Outcome<T>;

/// The [`Function`] of a [`Method`].
macro_rules! method {
    ($method:expr) => {
        |system, arguments| call(system, arguments, $method)
    };
}

pub(super) fn find(name: &str) -> Option<Function> {
    Some(match name.trim_start_matches("[method]descriptor.") {
        "get-directories" => preopens,
        "filesystem-error-code" => code_of_error,
        "[method]directory-entry-stream.read-directory-entry" => next_entry,
        "is-same-object" => |system, arguments| {
            let own = descriptor(system, &arguments[0])?;
            let other = descriptor(system, &arguments[1])?;
            Ok((own.inode == other.inode).into())
        },
        // Advice means nothing in memory, and the output rule does what a sync would.
        "advise" | "sync" | "sync-data" => method!(|_, _, _| Ok(())),
        "read-via-stream" => method!(read_via_stream),
        "write-via-stream" => method!(write_via_stream),
        "append-via-stream" => method!(append_via_stream),
        "read" => method!(read),
        "write" => method!(write),
        "set-size" => method!(set_size),
        "get-flags" => method!(flags),
        "get-type" => method!(|system, file, _| Ok(kind(system.files.metadata(file.inode)?.kind))),
        "stat" => method!(|system, file, _| stat(system, file.inode)),
        "stat-at" => {
            method!(|system, base, arguments| stat(system, lookup(system, base, arguments)?))
        }
        "metadata-hash" => method!(|_, file, _| Ok(hash(file.inode))),
        "metadata-hash-at" => {
            method!(|system, base, arguments| lookup(system, base, arguments).map(hash))
        }
        "set-times" => {
            method!(|system, file, arguments| set_times(system, file.inode, arguments, 1))
        }
        "set-times-at" => method!(|system, base, arguments| {
            let inode = lookup(system, base, arguments)?;
            set_times(system, inode, arguments, 3)
        }),
        "read-directory" => method!(read_directory),
        "open-at" => method!(open),
        "create-directory-at" => method!(create_directory),
        "remove-directory-at" => method!(remove_directory),
        "unlink-file-at" => method!(unlink),
        "rename-at" => method!(rename),
        "link-at" => method!(link),
        "symlink-at" => method!(symlink),
        "readlink-at" => method!(read_link),
        _ => return None,
    })
}

fn call<T: Into<Value>>(system: &mut System, arguments: &Arguments, method: Method<T>) -> Returned {
    let file = descriptor(system, &arguments[0])?;
    match method(system, &file, arguments) {
        Ok(value) => Ok(Value::ok(value)),
        Err(Failure::File(error)) => Ok(Value::error(error_code(error))),
        Err(Failure::Fault(fault)) => Err(fault.into()),
    }
}

/// A descriptor has no position here and never changes, so a copy serves.
fn descriptor(system: &System, handle: &Value) -> Result<OpenFile, Fault> {
    match system.handles.resources.get(&handle.handle()?) {
        Some(Resource::File(FileResource::Descriptor(file))) => Ok(file.clone()),
        _ => Err(invalid_handle()),
    }
}

pub(super) fn close(system: &mut System, resource: FileResource) {
    match resource {
        FileResource::Descriptor(file)
        | FileResource::Stream(file)
        | FileResource::Listing(file) => {
            system.files.close(file);
        }
        FileResource::Error(_) => {}
    }
}

fn preopens(system: &mut System, _: &Arguments) -> Returned {
    let root = create(system, Resource::File(FileResource::Descriptor(OpenFile::root())))?;
    Ok(Value::list([Value::list([root, "/".into()])]))
}

fn error_code(error: FileError) -> Value {
    Value::named(match error {
        FileError::BadDescriptor => "bad-descriptor",
        FileError::Exists => "exist",
        FileError::TooLarge => "file-too-large",
        FileError::Invalid => "invalid",
        FileError::IsDirectory => "is-directory",
        FileError::Loop => "loop",
        FileError::NameTooLong => "name-too-long",
        FileError::NotFound => "no-entry",
        FileError::NoSpace => "insufficient-space",
        FileError::NotDirectory => "not-directory",
        FileError::NotEmpty => "not-empty",
        FileError::NotPermitted => "not-permitted",
    })
}

fn code_of_error(system: &mut System, arguments: &Arguments) -> Returned {
    Ok(match resource!(system, arguments[0], error => error) {
        Resource::File(FileResource::Error(error)) => Value::some(error_code(*error)),
        _ => Value::none(),
    })
}

fn read_via_stream(system: &mut System, file: &OpenFile, arguments: &Arguments) -> Outcome<u32> {
    system.files.readable_size(file)?;
    let access = Access { read: true, ..Access::default() };
    open_stream(system, file, access, arguments[1].integer()?)
}

fn write_via_stream(system: &mut System, file: &OpenFile, arguments: &Arguments) -> Outcome<u32> {
    system.files.writable_size(file)?;
    let access = Access { write: true, ..Access::default() };
    open_stream(system, file, access, arguments[1].integer()?)
}

fn append_via_stream(system: &mut System, file: &OpenFile, _: &Arguments) -> Outcome<u32> {
    let size = system.files.writable_size(file)?;
    open_stream(system, file, Access { read: false, write: true, append: true }, size)
}

fn open_stream(
    system: &mut System,
    file: &OpenFile,
    access: Access,
    position: u64,
) -> Outcome<u32> {
    let stream = OpenFile { access, position, ..system.files.duplicate(file)? };
    Ok(system.insert(Resource::File(FileResource::Stream(stream)))?)
}

const fn stream_error(error: FileError) -> StreamError {
    StreamError::Failed(Resource::File(FileResource::Error(error)))
}

pub(super) fn read_stream(
    system: &mut System,
    handle: u32,
    most: usize,
) -> Result<Result<Bytes, StreamError>, Fault> {
    let Some(Resource::File(FileResource::Stream(file))) =
        system.handles.resources.get_mut(&handle)
    else {
        return Err(invalid_handle());
    };
    Ok(match system.files.read(file, most) {
        Ok(bytes) if bytes.is_empty() && most > 0 => Err(StreamError::Closed),
        Ok(bytes) => Ok(bytes.into()),
        Err(error) => Err(stream_error(error)),
    })
}

pub(super) fn write_stream(
    system: &mut System,
    handle: u32,
    bytes: &[u8],
) -> Result<Result<(), StreamError>, Fault> {
    let now_ns = system.now_ns();
    let Some(Resource::File(FileResource::Stream(file))) =
        system.handles.resources.get_mut(&handle)
    else {
        return Err(invalid_handle());
    };
    Ok(system.files.write(file, bytes, now_ns).map_err(stream_error))
}

fn read(system: &mut System, file: &OpenFile, arguments: &Arguments) -> Outcome {
    let most = arguments[1].integer()?.min(TRANSFER_BYTES_MAX as u64) as usize;
    let bytes = system.files.read_at(file, arguments[2].integer()?, most)?;
    let is_at_end = bytes.len() < most;
    Ok(Value::list([Value::Bytes(bytes.into()), is_at_end.into()]))
}

fn write(system: &mut System, file: &OpenFile, arguments: &Arguments) -> Outcome<u64> {
    let now_ns = system.now_ns();
    let bytes = arguments[1].bytes()?;
    system.files.write_at(file, arguments[2].integer()?, bytes, now_ns)?;
    Ok(bytes.len() as u64)
}

fn set_size(system: &mut System, file: &OpenFile, arguments: &Arguments) -> Outcome<()> {
    let now_ns = system.now_ns();
    Ok(system.files.set_size(file, arguments[1].integer()?, now_ns)?)
}

/// Every directory can be changed: C libraries never ask for that when they open one.
fn flags(system: &mut System, file: &OpenFile, _: &Arguments) -> Outcome<u64> {
    let mut flags = u64::from(file.inert_flags);
    if file.access.read {
        flags |= READ;
    }
    if file.access.write {
        flags |= WRITE;
    }
    if system.files.metadata(file.inode)?.kind == FileKind::Directory {
        flags |= MUTATE_DIRECTORY;
    }
    Ok(flags)
}

fn kind(kind: FileKind) -> Value {
    Value::named(match kind {
        FileKind::File => "regular-file",
        FileKind::Directory => "directory",
        FileKind::Symlink => "symbolic-link",
    })
}

fn last_link(flags: &Value) -> Result<LastLink, Fault> {
    Ok(if flags.integer()? & SYMLINK_FOLLOW == 0 { LastLink::Keep } else { LastLink::Follow })
}

/// The inode that a method's first arguments name: `path-flags` and a path.
fn lookup(system: &System, base: &OpenFile, arguments: &Arguments) -> Outcome<InodeId> {
    Ok(system.files.lookup(base.inode, arguments[2].text()?, last_link(&arguments[1])?)?)
}

fn stat(system: &System, inode: InodeId) -> Outcome {
    let metadata = system.files.metadata(inode)?;
    Ok(Value::list([
        kind(metadata.kind),
        metadata.links.into(),
        metadata.size.into(),
        Value::some(datetime(metadata.accessed_ns)),
        Value::some(datetime(metadata.modified_ns)),
        Value::some(datetime(metadata.changed_ns)),
    ]))
}

/// C libraries take the lower half for the inode's number, so it must not change with the file.
fn hash(inode: InodeId) -> Value {
    Value::list([inode.number(), 0])
}

fn set_times(
    system: &mut System,
    inode: InodeId,
    arguments: &Arguments,
    first: usize,
) -> Outcome<()> {
    let now_ns = system.now_ns();
    let accessed_ns = new_timestamp(&arguments[first], now_ns)?;
    let modified_ns = new_timestamp(&arguments[first + 1], now_ns)?;
    Ok(system.files.set_times(inode, NewTimes { accessed_ns, modified_ns }, now_ns)?)
}

/// Its cases are `no-change`, `now` and `timestamp`.
fn new_timestamp(timestamp: &Value, now_ns: u64) -> Outcome<Option<u64>> {
    match timestamp.case()? {
        (0, _) => Ok(None),
        (1, _) => Ok(Some(now_ns)),
        (_, time) => {
            let seconds = std::time::Duration::from_secs(time.field(0)?.integer()?);
            let time_ns = seconds.as_nanos() + u128::from(time.field(1)?.integer()?);
            Ok(Some(u64::try_from(time_ns).map_err(|_| FileError::Invalid)?))
        }
    }
}

fn read_directory(system: &mut System, directory: &OpenFile, _: &Arguments) -> Outcome<u32> {
    if system.files.metadata(directory.inode)?.kind != FileKind::Directory {
        return Err(FileError::NotDirectory.into());
    }
    let listing = system.files.duplicate(directory)?;
    Ok(system.insert(Resource::File(FileResource::Listing(listing)))?)
}

fn next_entry(system: &mut System, arguments: &Arguments) -> Returned {
    let listing =
        resource!(system, arguments[0], Resource::File(FileResource::Listing(file)) => file);
    let mut entries = match system.files.list(listing.inode, listing.position) {
        Ok(entries) => entries,
        Err(error) => return Ok(Value::error(error_code(error))),
    };
    let Some(entry) = entries.next() else { return Ok(Value::ok(Value::none())) };
    listing.position = entry.next;
    Ok(Value::ok(Value::some(Value::list([kind(entry.kind), entry.name.into()]))))
}

fn open(system: &mut System, base: &OpenFile, arguments: &Arguments) -> Outcome<u32> {
    let now_ns = system.now_ns();
    let open_flags = arguments[3].integer()?;
    let flags = arguments[4].integer()?;
    let options = OpenOptions {
        access: Access { read: flags & READ != 0, write: flags & WRITE != 0, append: false },
        last_link: last_link(&arguments[1])?,
        create: open_flags & CREATE != 0,
        directory: open_flags & DIRECTORY != 0,
        exclusive: open_flags & EXCLUSIVE != 0,
        truncate: open_flags & TRUNCATE != 0,
    };
    let mut file = system.files.open(base.inode, arguments[2].text()?, options, now_ns)?;
    file.inert_flags = (flags & SYNC_FLAGS) as u16;
    Ok(system.insert(Resource::File(FileResource::Descriptor(file)))?)
}

fn create_directory(system: &mut System, base: &OpenFile, arguments: &Arguments) -> Outcome<()> {
    let now_ns = system.now_ns();
    Ok(system.files.create_directory(base.inode, arguments[1].text()?, now_ns)?)
}

fn remove_directory(system: &mut System, base: &OpenFile, arguments: &Arguments) -> Outcome<()> {
    let now_ns = system.now_ns();
    Ok(system.files.remove_directory(base.inode, arguments[1].text()?, now_ns)?)
}

fn unlink(system: &mut System, base: &OpenFile, arguments: &Arguments) -> Outcome<()> {
    let now_ns = system.now_ns();
    Ok(system.files.unlink(base.inode, arguments[1].text()?, now_ns)?)
}

fn rename(system: &mut System, base: &OpenFile, arguments: &Arguments) -> Outcome<()> {
    let now_ns = system.now_ns();
    let old_path = arguments[1].text()?;
    let new_base = descriptor(system, &arguments[2])?;
    Ok(system.files.rename(base.inode, old_path, new_base.inode, arguments[3].text()?, now_ns)?)
}

fn link(system: &mut System, base: &OpenFile, arguments: &Arguments) -> Outcome<()> {
    let now_ns = system.now_ns();
    let inode = lookup(system, base, arguments)?;
    let new_base = descriptor(system, &arguments[3])?;
    Ok(system.files.link(inode, new_base.inode, arguments[4].text()?, now_ns)?)
}

fn symlink(system: &mut System, base: &OpenFile, arguments: &Arguments) -> Outcome<()> {
    let now_ns = system.now_ns();
    Ok(system.files.symlink(arguments[1].text()?, base.inode, arguments[2].text()?, now_ns)?)
}

fn read_link(system: &mut System, base: &OpenFile, arguments: &Arguments) -> Outcome {
    Ok(system.files.read_link(base.inode, arguments[1].text()?)?.as_str().into())
}
