//! Makes the file calls of WASI through the standard libraries of Rust and C, for either preview, and panics at a
//! result that POSIX does not allow. With the argument `fill` it fills its file system instead.

use std::collections::BTreeSet;
use std::env;
use std::fs::{self, File, FileTimes};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::os::fd::AsRawFd;
use std::thread;
use std::time::{Duration, UNIX_EPOCH};

const EEXIST: i32 = 20;
const EINVAL: i32 = 28;
const EISDIR: i32 = 31;
const ELOOP: i32 = 32;
const ENAMETOOLONG: i32 = 37;
const ENOENT: i32 = 44;
const ENOSPC: i32 = 51;
const ENOTDIR: i32 = 54;
const ENOTEMPTY: i32 = 55;
const AT_FDCWD: i32 = -2;

unsafe extern "C" {
    fn pread(file: i32, buffer: *mut u8, length: usize, offset: i64) -> isize;
    fn pwrite(file: i32, bytes: *const u8, length: usize, offset: i64) -> isize;
    fn utimensat(base: i32, path: *const i8, times: &[[i64; 2]; 2], flags: i32) -> i32;
    safe fn posix_fallocate(file: i32, offset: i64, length: i64) -> i32;
    safe fn posix_fadvise(file: i32, offset: i64, length: i64, advice: i32) -> i32;
}

fn main() -> io::Result<()> {
    if env::args().any(|argument| argument == "fill") {
        fill()?;
    } else {
        contents()?;
        links()?;
        directories()?;
        times()?;
    }
    println!("passed");
    Ok(())
}

/// Lets a host move the program while its files are open.
fn pause() {
    thread::sleep(Duration::from_millis(2));
}

#[track_caller]
fn fails<T>(result: io::Result<T>, errno: i32) {
    assert_eq!(result.err().and_then(|error| error.raw_os_error()), Some(errno));
}

fn contents() -> io::Result<()> {
    fails(File::open("/data"), ENOENT);
    let mut file = File::create_new("/data")?;
    fails(File::create_new("/data"), EEXIST);
    file.write_all(b"one ")?;
    pause();
    file.write_all(b"two")?;
    File::options().append(true).open("/data")?.write_all(b" three")?;
    let mut piece = [0; 8];
    // SAFETY: both lengths are those of their buffers.
    unsafe {
        assert_eq!(pwrite(file.as_raw_fd(), b"ONE".as_ptr(), 3, 0), 3);
        assert_eq!(pread(file.as_raw_fd(), piece.as_mut_ptr(), 8, 8), 5);
    }
    assert_eq!(&piece[..5], b"three");
    assert_eq!(file.stream_position()?, 7);
    assert_eq!(file.seek(SeekFrom::End(-5))?, 8);
    assert_eq!(fs::read("/data")?, b"ONE two three");
    assert_eq!(posix_fadvise(file.as_raw_fd(), 0, 0, 0), 0);
    file.sync_all()?;
    file.sync_data()?;

    file.set_len(2)?;
    file.write_all(b"!")?;
    assert_eq!(fs::read("/data")?, b"ON\0\0\0\0\0\0!");
    assert!(File::open("/data")?.write_all(b"read only").is_err());
    assert!(File::create("/data")?.read(&mut piece).is_err());
    assert_eq!(file.metadata()?.len(), 0);

    let large = b"0123456".repeat(400_000);
    fs::write("/data", &large)?;
    pause();
    assert!(fs::read("/data")? == large);
    Ok(())
}

#[expect(deprecated, reason = "the successor of soft_link is unstable on WASI")]
fn links() -> io::Result<()> {
    fs::write("/tmp/first", "shared")?;
    fs::hard_link("/tmp/first", "/second")?;
    fs::soft_link("../second", "/tmp/link")?;
    fs::remove_file("/tmp/first")?;
    assert_eq!(fs::read_link("/tmp/link")?.to_str(), Some("../second"));
    assert!(fs::symlink_metadata("/tmp/link")?.is_symlink());
    assert!(fs::metadata("/tmp/link")?.is_file());

    let unlinked = File::open("/tmp/link")?;
    fs::write("/third", "new")?;
    fs::rename("/third", "/second")?;
    pause();
    assert_eq!(io::read_to_string(unlinked)?, "shared");
    assert_eq!(fs::read("/tmp/link")?, b"new");

    fs::soft_link("loop", "/loop")?;
    fails(File::open("/loop"), ELOOP);
    fails(fs::read_link("/second"), EINVAL);
    Ok(())
}

fn directories() -> io::Result<()> {
    fs::create_dir_all("/a/b")?;
    let mut names: BTreeSet<_> = (0..150).map(|number| format!("é{number:060}")).collect();
    for name in &names {
        File::create(format!("/a/b/{name}"))?;
    }
    fails(fs::create_dir("/a"), EEXIST);
    fails(fs::remove_dir("/a"), ENOTEMPTY);
    fails(fs::remove_dir("/data"), ENOTDIR);
    fails(fs::read_dir("/data"), ENOTDIR);
    fails(File::create("/a"), EISDIR);
    fails(File::create("n".repeat(256)), ENAMETOOLONG);
    fails(fs::rename("/a", "/a/b/c"), EINVAL);
    fs::rename("/a", "/tmp/a")?;
    for entry in fs::read_dir("/tmp/a/b")? {
        let entry = entry?;
        assert!(entry.file_type()?.is_file());
        assert!(names.remove(&*entry.file_name().to_string_lossy()));
        if names.len() == 100 {
            pause();
        }
    }
    assert!(names.is_empty());
    fs::create_dir("/tmp/empty")?;
    fs::remove_dir("/tmp/empty")?;
    assert!(!fs::exists("/tmp/empty")?);
    Ok(())
}

fn times() -> io::Result<()> {
    let mut file = File::create("/dated")?;
    // SAFETY: the path ends with a zero.
    assert_eq!(unsafe { utimensat(AT_FDCWD, c"/dated".as_ptr(), &[[5, 6], [7, 8]], 0) }, 0);
    assert_eq!(file.metadata()?.modified()?, UNIX_EPOCH + Duration::new(7, 8));
    let long_ago = UNIX_EPOCH + Duration::new(9, 10);
    file.set_times(FileTimes::new().set_modified(long_ago))?;
    assert_eq!(fs::metadata("/dated")?.modified()?, long_ago);
    assert_eq!(fs::metadata("/dated")?.accessed()?, UNIX_EPOCH + Duration::new(5, 6));
    file.write_all(b"now")?;
    assert!(file.metadata()?.modified()? > long_ago);
    Ok(())
}

/// The space of a file without a name comes back when it is closed.
fn fill() -> io::Result<()> {
    let mut sizes = Vec::new();
    for _ in 0..2 {
        let mut file = File::create("/tmp/full")?;
        fs::remove_file("/tmp/full")?;
        if cfg!(target_env = "p1") {
            assert_eq!(posix_fallocate(file.as_raw_fd(), 10, 90), 0);
            assert_eq!(file.metadata()?.len(), 100);
        }
        let error = io::copy(&mut io::repeat(1), &mut file).expect_err("the source has no end");
        println!("{error}");
        // SAFETY: the length is that of the buffer.
        assert_eq!(unsafe { pwrite(file.as_raw_fd(), b"x".as_ptr(), 1, 1 << 35) }, -1);
        assert_eq!(io::Error::last_os_error().raw_os_error(), Some(ENOSPC));
        sizes.push(file.metadata()?.len());
    }
    assert!(sizes[0] > 1 << 20 && sizes[0] == sizes[1], "{sizes:?}");
    Ok(())
}
