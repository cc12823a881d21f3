//! What a blocked thread may wait for in this mount. `/proc` names no lock, only the thread's files and its call.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::fs::{self, File};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::FileExt;
use std::path::{Component, Path, PathBuf};

use onefold_files::mount::Ino;

use crate::callers::{numbers_in, read_of_thread, waits_for_answer};
use crate::mountpoint::{Device, unescaped};
use crate::outer_links::outer_link;

const MKDIR_CALLS: &[libc::c_long] = &[
    libc::SYS_mkdirat,
    #[cfg(target_arch = "x86_64")]
    libc::SYS_mkdir,
];

/// As many as the kernel follows in one path.
const LINKS_MAX: usize = 40;

/// The targets of the mount's symbolic links, by their paths as in a [`Subject`].
pub(crate) type Links = BTreeMap<Vec<u8>, Vec<u8>>;

/// The inode of a request, whose lock the kernel may hold.
pub(crate) struct Subject {
    pub(crate) ino: Ino,
    /// From the top of the mount, with a slash at its start.
    pub(crate) path: PathBuf,
    pub(crate) is_open: bool,
}

/// What one thread has to do with the mount.
#[derive(Default)]
pub(crate) struct Uses {
    /// Those that it has open or mapped. Its limits on both bound them.
    files: BTreeSet<Ino>,
    /// Those that its call passes, as in a [`Subject`].
    paths: Vec<PathBuf>,
    /// It closes a file of some FUSE mount, which `/proc` lists no more.
    is_closing: bool,
}

/// One line of proc_pid_mountinfo(5).
struct Binding {
    /// The directory of the file system that is shown.
    root: PathBuf,
    at: PathBuf,
}

impl Uses {
    /// Waits for no other file system, since any may hang.
    pub(crate) fn of(thread: u32, device: Device, links: &Links) -> Self {
        let read = |name: &str| read_of_thread(thread, name).unwrap_or_default();
        let bindings = bindings(&read("mountinfo"), device);
        let mut files = mapped_files(&read("maps"), device);
        for descriptor in numbers_in(&format!("/proc/{thread}/fdinfo")) {
            files.extend(open_file(&read(&format!("fdinfo/{descriptor}")), &bindings));
        }
        let target_of = |path: &Path| match within(path, &bindings) {
            Some(inner) => Some(OsStr::from_bytes(links.get(inner.as_os_str().as_bytes())?).into()),
            None => outer_link(thread, path),
        };
        let passed = walk(named_path(thread).unwrap_or_default(), target_of);
        let paths = passed.iter().filter_map(|path| within(path, &bindings)).collect();
        Self { files, paths, is_closing: read("wchan") == "fuse_flush" }
    }

    pub(crate) fn includes(&self, subject: &Subject) -> bool {
        let is_on_path = self.paths.iter().any(|path| path.starts_with(&subject.path));
        is_on_path || self.files.contains(&subject.ino) || self.is_closing && subject.is_open
    }
}

/// The path in the mount, as in a [`Subject`], of a thread that waits for an answer in mkdir(2).
pub(crate) fn directory_made_by(thread: u32, device: Device) -> Option<PathBuf> {
    if !waits_for_answer(thread) {
        return None;
    }
    let call = read_of_thread(thread, "syscall")?;
    if !MKDIR_CALLS.contains(&call.split(' ').next()?.parse().ok()?) {
        return None;
    }
    let path = named_path(thread)?;
    // In `new/../new` the lookup would be that of the first name.
    if path.components().any(|component| component == Component::ParentDir) {
        return None;
    }
    let path = walk(path, |path| outer_link(thread, path)).pop()?;
    within(&path, &bindings(&read_of_thread(thread, "mountinfo")?, device))
}

/// Where a thread sees the mount, by the mount ID of each place.
fn bindings(table: &str, (major, minor): Device) -> BTreeMap<String, Binding> {
    let wanted = format!("{major}:{minor}");
    let mut found = BTreeMap::new();
    for line in table.lines() {
        if let [id, _, device, root, at, ..] = Vec::from_iter(line.split(' '))[..]
            && device == wanted
        {
            found.insert(id.to_owned(), Binding { root: unescaped(root), at: unescaped(at) });
        }
    }
    found
}

/// From proc_pid_maps(5).
fn mapped_files(maps: &str, (major, minor): Device) -> BTreeSet<Ino> {
    let wanted = format!("{major:02x}:{minor:02x}");
    let mut files = BTreeSet::new();
    for line in maps.lines() {
        if let [_, _, _, device, ino, ..] = Vec::from_iter(line.split_whitespace())[..]
            && device == wanted
        {
            files.extend(ino.parse().map(Ino));
        }
    }
    files
}

/// From proc_pid_fdinfo(5).
fn open_file(info: &str, bindings: &BTreeMap<String, Binding>) -> Option<Ino> {
    let field = |name: &str| info.lines().find_map(|line| line.strip_prefix(name));
    bindings.get(field("mnt_id:\t")?)?;
    field("ino:\t")?.parse().ok().map(Ino)
}

/// Calls on names begin with a path, or with a directory's descriptor and a path. For a thread that the mount may not
/// trace, its working directory has to do.
fn named_path(thread: u32) -> Option<PathBuf> {
    let link = |name: &str| fs::read_link(format!("/proc/{thread}/{name}")).ok();
    let Some(call) = read_of_thread(thread, "syscall") else { return link("cwd") };
    let argument = |index: usize| {
        let digits = call.split_whitespace().nth(index)?.strip_prefix("0x")?;
        u64::from_str_radix(digits, 16).ok()
    };
    let first = argument(1)?;
    if let Some(path) = path_at(thread, first) {
        return Some(link("cwd")?.join(path));
    }
    let directory = match first as i32 {
        libc::AT_FDCWD => link("cwd")?,
        descriptor if is_directory(thread, descriptor) => link(&format!("fd/{descriptor}"))?,
        _ => return None,
    };
    Some(directory.join(path_at(thread, argument(2)?)?))
}

/// By the flags with which it was opened. The second argument of a call on a file is the user's data.
fn is_directory(thread: u32, descriptor: i32) -> bool {
    let info = read_of_thread(thread, &format!("fdinfo/{descriptor}")).unwrap_or_default();
    let digits = info.lines().find_map(|line| line.strip_prefix("flags:\t"));
    let flags = digits.and_then(|digits| i32::from_str_radix(digits, 8).ok());
    flags.is_some_and(|flags| flags & (libc::O_DIRECTORY | libc::O_PATH) != 0)
}

/// Reads byte by byte: a page behind the path's end may be that of a file which hangs.
fn path_at(thread: u32, address: u64) -> Option<PathBuf> {
    let memory = File::open(format!("/proc/{thread}/mem")).ok()?;
    let mut path = Vec::new();
    for offset in address..address.checked_add(libc::PATH_MAX as u64)? {
        let mut byte = [0];
        memory.read_exact_at(&mut byte, offset).ok()?;
        if byte == [0] {
            return Some(OsStr::from_bytes(&path).into());
        }
        path.extend(byte);
    }
    None
}

/// The symbolic links that an absolute path passes, and last where it leads. None of these has a link above it.
fn walk(mut rest: PathBuf, target_of: impl Fn(&Path) -> Option<PathBuf>) -> Vec<PathBuf> {
    let mut passed = Vec::new();
    let mut reached = PathBuf::new();
    while passed.len() < LINKS_MAX {
        let mut components = rest.components();
        match components.next() {
            None => break,
            Some(Component::CurDir) => {}
            Some(Component::ParentDir) => _ = reached.pop(),
            Some(component) => reached.push(component),
        }
        rest = components.as_path().to_owned();
        if let Some(target) = target_of(&reached) {
            passed.push(reached.clone());
            reached.pop();
            rest = target.join(rest);
        }
    }
    passed.push(reached);
    passed
}

/// Where an absolute path without `..` and symbolic links leads in the mount.
fn within(path: &Path, bindings: &BTreeMap<String, Binding>) -> Option<PathBuf> {
    bindings.values().find_map(|Binding { root, at }| Some(root.join(path.strip_prefix(at).ok()?)))
}

#[cfg(test)]
mod tests {
    use super::*;

    const TABLE: &str = "20 1 8:1 / / rw - ext4\n31 20 0:47 /sub /my\\040data rw - fuse.onefold\n";

    #[test]
    fn a_path_leads_through_a_bind_mount() {
        let bindings = bindings(TABLE, (0, 47));
        assert_eq!(within(Path::new("/my data/f"), &bindings), Some("/sub/f".into()));
        assert_eq!(within(Path::new("/f"), &bindings), None);
    }

    #[test]
    fn a_walk_follows_links_as_the_kernel_does() {
        let links = BTreeMap::from([("/a/near", "./../far"), ("/far", "/b/c"), ("/loop", "loop")]);
        let target_of = |path: &Path| links.get(path.to_str()?).map(PathBuf::from);
        let passed = walk("/a/near/../f".into(), target_of);
        assert_eq!(passed, ["/a/near", "/far", "/b/f"].map(PathBuf::from));
        assert_eq!(walk("/loop".into(), target_of).len(), LINKS_MAX + 1);
    }

    #[test]
    fn files_of_other_mounts_do_not_count() {
        let bindings = bindings(TABLE, (0, 47));
        assert_eq!(open_file("mnt_id:\t31\nino:\t7\n", &bindings), Some(Ino(7)));
        assert_eq!(open_file("mnt_id:\t20\nino:\t7\n", &bindings), None);
        let maps = "1000-2000 rw-s 0 00:2f 7   /a\n2000-3000 r--p 0 08:01 8   /b\n";
        assert_eq!(mapped_files(maps, (0, 47)), BTreeSet::from([Ino(7)]));
    }
}
