//! Limits on all processes of a command together, in cgroups below this process's own.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use super::processes::OWN_THREADS;
use crate::Limits;

pub(super) const MOUNT: &str = "/sys/fs/cgroup";
const PREFIX: &str = "onefold-job-";
/// How long killed processes get to leave their cgroup: so many pauses.
const REMOVALS_MAX: usize = 200;
const REMOVAL_PAUSE: Duration = Duration::from_millis(10);
/// An empty cgroup of this age was left by a node that was killed.
const ABANDONED: Duration = Duration::from_secs(60);

static PARENTS: LazyLock<Option<Folders>> = LazyLock::new(Folders::find);
static MADE: AtomicU64 = AtomicU64::new(0);

/// A cgroup's folder for each controller; in version 2 they are one.
struct Folders {
    memory: PathBuf,
    pids: PathBuf,
}

impl Folders {
    fn find() -> Option<Self> {
        let listed = fs::read_to_string("/proc/self/cgroup").ok()?;
        let own = |controller: &str| {
            let path = own_path(&listed, controller)?;
            let folder = Path::new(MOUNT).join(controller).join(path);
            rustix::fs::access(folder.join("cgroup.procs"), rustix::fs::Access::WRITE_OK)
                .ok()
                .map(|()| folder)
        };
        let found = match own("memory").zip(own("pids")) {
            Some((memory, pids)) => Self { memory, pids },
            None => own("")
                .filter(|it| take_delegated(it).is_ok())
                .map(|it| Self { memory: it.clone(), pids: it })?,
        };
        for entry in found.each().flat_map(fs::read_dir).flatten().flatten() {
            let age =
                entry.metadata().and_then(|it| it.modified()).ok().and_then(|it| it.elapsed().ok());
            if entry.file_name().to_string_lossy().starts_with(PREFIX) && age > Some(ABANDONED) {
                // Fails for one that is in use.
                drop(fs::remove_dir(entry.path()));
            }
        }
        Some(found)
    }

    fn is_unified(&self) -> bool {
        self.memory == self.pids
    }

    fn each(&self) -> impl Iterator<Item = &PathBuf> {
        [&self.memory, &self.pids].into_iter().skip(self.is_unified().into())
    }
}

/// This process's cgroup below a controller's root, from the text of `/proc/self/cgroup`.
pub(super) fn own_path<'a>(listed: &'a str, controller: &str) -> Option<&'a str> {
    let (_, path) = listed.lines().find_map(|line| line.split_once(&format!(":{controller}:/")))?;
    Some(path)
}

/// In version 2 only a cgroup that systemd has delegated is ours, and one with children holds no process.
fn take_delegated(own: &Path) -> io::Result<()> {
    rustix::fs::getxattr(own, "user.delegate", &mut [0_u8; 8])?;
    fs::create_dir_all(own.join("node"))?;
    fs::write(own.join("node/cgroup.procs"), "0")?;
    fs::write(own.join("cgroup.subtree_control"), "+memory +pids")
}

/// The cgroup of one command, where this process may make some. Removed when dropped.
#[derive(Default)]
pub struct Cgroup(Option<Folders>);

impl Cgroup {
    pub(super) fn new(limits: Limits) -> io::Result<Self> {
        let name =
            format!("{PREFIX}{}-{}", std::process::id(), MADE.fetch_add(1, Ordering::Relaxed));
        let cgroup = Self(
            PARENTS
                .as_ref()
                .map(|it| Folders { memory: it.memory.join(&name), pids: it.pids.join(&name) }),
        );
        let Some(folders) = &cgroup.0 else { return Ok(cgroup) };
        folders.each().try_for_each(fs::create_dir_all)?;
        let (memory, swap) = if folders.is_unified() {
            ("memory.max", "memory.swap.max")
        } else {
            ("memory.limit_in_bytes", "memory.swappiness")
        };
        fs::write(folders.memory.join(memory), limits.memory_bytes.to_string())?;
        // Absent where swap is not accounted for.
        drop(fs::write(folders.memory.join(swap), "0"));
        fs::write(
            folders.pids.join("pids.max"),
            limits.processes.saturating_add(OWN_THREADS).to_string(),
        )?;
        Ok(cgroup)
    }

    pub(super) fn procs_files(&self) -> Vec<PathBuf> {
        let Some(folders) = &self.0 else { return Vec::new() };
        folders
            .each()
            .map(|it| it.join(if folders.is_unified() { "cgroup.procs" } else { "tasks" }))
            .collect()
    }

    /// What the command wanted more of than it may have: `memory` or `processes`.
    pub fn limit_met(&self) -> Option<&'static str> {
        let Folders { memory, pids } = self.0.as_ref()?;
        let counts = |file: PathBuf, event: &str| {
            fs::read_to_string(file).is_ok_and(|text| {
                text.lines().any(|line| line.strip_prefix(event).is_some_and(|count| count != "0"))
            })
        };
        if ["memory.events", "memory.oom_control"]
            .iter()
            .any(|it| counts(memory.join(it), "oom_kill "))
        {
            return Some("memory");
        }
        counts(pids.join("pids.events"), "max ").then_some("processes")
    }
}

impl Drop for Cgroup {
    fn drop(&mut self) {
        for folder in self.0.iter().flat_map(Folders::each) {
            let is_busy = |_: &usize| {
                fs::remove_dir(folder).is_err_and(|it| it.kind() == io::ErrorKind::ResourceBusy)
            };
            (0..REMOVALS_MAX).take_while(is_busy).for_each(|_| std::thread::sleep(REMOVAL_PAUSE));
        }
    }
}
