//! The files that a command sees.

use std::fs;
use std::io;
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use rustix::fs::{Mode, OFlags};
use rustix::io::Errno;
use rustix::mount::{
    MountFlags, MountPropagationFlags, UnmountFlags, mount, mount_bind_recursive, mount_change,
    unmount,
};
use rustix::process::{pivot_root, umask};

use super::{During, sys};
use crate::Plan;

const PROGRAMS: [&str; 9] = [
    "/usr",
    "/bin",
    "/sbin",
    "/lib",
    "/lib32",
    "/lib64",
    "/opt",
    "/nix/store",
    "/sys/devices/system/cpu",
];
/// What programs need of `/etc`, where secrets lie too.
const SETTINGS: [&str; 21] = [
    "R",
    "alternatives",
    "crypto-policies",
    "fonts",
    "group",
    "hosts",
    "ld.so.cache",
    "locale.alias",
    "localtime",
    "mime.types",
    "nsswitch.conf",
    "os-release",
    "passwd",
    "perl",
    "pki/ca-trust",
    "pki/tls/certs",
    "protocols",
    "resolv.conf",
    "services",
    "ssl/certs",
    "ssl/openssl.cnf",
];
/// Prefixes of such settings whose names continue with a version.
const VERSIONED_SETTINGS: [&str; 2] = ["java", "python"];
const DEVICES: [&str; 5] = ["/dev/null", "/dev/zero", "/dev/full", "/dev/random", "/dev/urandom"];
/// Where the new root is put together: every machine has it, and nothing below it is shown.
const STAGE: &str = "/dev/shm";

/// Builds the tree in this process's namespace, and goes to the command's folder.
pub(super) fn enter(plan: &Plan) -> Result<(), String> {
    mount_change("/", MountPropagationFlags::PRIVATE | MountPropagationFlags::REC)
        .during("making mounts private")?;
    umask(Mode::WGRP | Mode::WOTH);
    // Before anything covers them.
    let (folder, shared) =
        (Source::open(&plan.folder).during(plan.folder.display())?, Source::open(&plan.shared));
    let tree = Tree {
        root: Path::new(if plan.strict { STAGE } else { "/" }),
        bytes_max: plan.limits.memory_bytes,
    };
    if plan.strict {
        tree.populate(&plan.shown).during("showing installed programs")?;
    }
    tree.empty_folder(Path::new("/dev/shm")).during("making /dev/shm")?;
    for path in plan.disks.iter().flat_map(|it| aliases(it, &plan.shown)) {
        tree.hide_disk(&path).during(format_args!("hiding {}", path.display()))?;
    }
    for path in plan.hidden.iter().flat_map(|it| aliases(it, &plan.shown)) {
        tree.hide(&path).during(format_args!("hiding {}", path.display()))?;
    }
    tree.bind(&folder).during(plan.folder.display())?;
    shared.map_or(Ok(()), |it| tree.show(&it)).during(plan.shared.display())?;
    let flags = MountFlags::NOSUID | MountFlags::NODEV | MountFlags::NOEXEC | MountFlags::RDONLY;
    mount("proc", tree.place(Path::new("/proc")), "proc", flags, None).during("mounting /proc")?;
    if plan.strict {
        std::env::set_current_dir(STAGE).during(STAGE)?;
        pivot_root(".", ".")
            .and_then(|()| unmount(".", UnmountFlags::DETACH))
            .during("changing the root")?;
    }
    std::env::set_current_dir(&plan.folder).during(plan.folder.display())
}

/// A path, and where else it is seen because something shown is a link to above it.
fn aliases(path: &Path, shown: &[PathBuf]) -> Vec<PathBuf> {
    let shown = PROGRAMS.iter().map(Path::new).chain(shown.iter().map(PathBuf::as_path));
    let others =
        shown.filter_map(|it| Some(it.join(path.strip_prefix(it.canonicalize().ok()?).ok()?)));
    others.filter(|it| it != path).chain([path.to_owned()]).collect()
}

/// A file or folder of the machine.
struct Source {
    path: PathBuf,
    handle: OwnedFd,
}

impl Source {
    fn open(path: &Path) -> io::Result<Self> {
        Ok(Self {
            path: path.to_owned(),
            handle: rustix::fs::open(path, OFlags::PATH | OFlags::CLOEXEC, Mode::empty())?,
        })
    }
}

struct Tree {
    root: &'static Path,
    /// Of each file system in memory.
    bytes_max: u64,
}

impl Tree {
    fn place(&self, path: &Path) -> PathBuf {
        self.root.join(path.strip_prefix("/").unwrap_or(path))
    }

    fn populate(&self, shown: &[PathBuf]) -> io::Result<()> {
        self.empty_folder(Path::new("/"))?;
        ["/tmp", "/proc"].iter().try_for_each(|it| fs::create_dir(self.place(Path::new(it))))?;
        rustix::fs::chmod(self.place(Path::new("/tmp")), Mode::from_raw_mode(0o1777))?;
        let is_versioned = |name: &str| VERSIONED_SETTINGS.iter().any(|it| name.starts_with(it));
        let versioned = fs::read_dir("/etc")?
            .flatten()
            .filter(|it| it.file_name().to_str().is_some_and(is_versioned));
        let paths = PROGRAMS
            .iter()
            .chain(&DEVICES)
            .map(PathBuf::from)
            .chain(SETTINGS.map(|it| Path::new("/etc").join(it)));
        let paths = paths.chain(versioned.map(|it| it.path())).chain(shown.iter().cloned());
        paths.filter_map(|it| Source::open(&it).ok()).try_for_each(|it| self.show(&it))?;
        for (name, target) in [("fd", ""), ("stdin", "0"), ("stdout", "1"), ("stderr", "2")] {
            symlink(Path::new("/proc/self/fd").join(target), self.root.join("dev").join(name))?;
        }
        Ok(())
    }

    fn empty_folder(&self, path: &Path) -> io::Result<()> {
        let (place, options) =
            (self.place(path), std::ffi::CString::new(format!("size={}", self.bytes_max))?);
        fs::create_dir_all(&place)?;
        Ok(mount("tmpfs", place, "tmpfs", MountFlags::NOSUID | MountFlags::NODEV, &*options)?)
    }

    fn hide(&self, path: &Path) -> io::Result<()> {
        match self.place(path) {
            place if place.is_dir() => self.empty_folder(path),
            place if place.exists() => Ok(mount_bind_recursive("/dev/null", place)?),
            _ => Ok(()),
        }
    }

    /// Covers a folder without asking its file system anything about it.
    fn hide_disk(&self, path: &Path) -> io::Result<()> {
        match mount("tmpfs", self.place(path), "tmpfs", MountFlags::RDONLY, None) {
            // The command cannot get there either.
            Err(Errno::NOENT | Errno::NOTDIR | Errno::ACCESS) => Ok(()),
            // The disk has failed.
            Err(Errno::IO | Errno::UCLEAN | Errno::NOTCONN | Errno::STALE) => Ok(()),
            mounted => Ok(mounted?),
        }
    }

    fn bind(&self, source: &Source) -> io::Result<()> {
        let (from, place) =
            (format!("/proc/self/fd/{}", source.handle.as_raw_fd()), self.place(&source.path));
        if Path::new(&from).is_dir() {
            fs::create_dir_all(&place)?;
        } else if !place.exists() {
            place.parent().map_or(Ok(()), fs::create_dir_all)?;
            fs::File::create(&place)?;
        }
        Ok(mount_bind_recursive(from, place)?)
    }

    /// Binds it for reading.
    fn show(&self, source: &Source) -> io::Result<()> {
        self.bind(source)?;
        sys::make_read_only(&self.place(&source.path))
    }
}
