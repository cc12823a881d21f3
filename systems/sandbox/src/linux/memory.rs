//! How much memory this process can use.

use std::fs;
use std::path::Path;

use super::cgroup::{MOUNT, own_path};

/// The controller and the file with the limit, for cgroups of version 2 and 1.
const LIMIT_FILES: [(&str, &str); 2] = [("", "memory.max"), ("memory", "memory.limit_in_bytes")];

/// All memory of this machine.
pub fn machine_memory_bytes() -> u64 {
    let system = rustix::system::sysinfo();
    (system.totalram as u64).saturating_mul(system.mem_unit.into())
}

/// The memory of this machine, or the limit of this process's cgroup if that is less.
pub fn usable_memory_bytes() -> u64 {
    memory_bytes_within(&fs::read_to_string("/proc/self/cgroup").unwrap_or_default())
}

/// The same for a process whose `/proc/PID/cgroup` has this text.
pub fn memory_bytes_within(cgroups: &str) -> u64 {
    cgroup_limit(Path::new(MOUNT), cgroups).min(machine_memory_bytes())
}

/// The lowest limit from the own cgroup up to the root. A container may see its own cgroup only as the root.
fn cgroup_limit(mount: &Path, listed: &str) -> u64 {
    let mut lowest = u64::MAX;
    for (controller, file) in LIMIT_FILES {
        let own = Path::new(own_path(listed, controller).unwrap_or_default());
        for cgroup in own.ancestors() {
            let path = mount.join(controller).join(cgroup).join(file);
            let text = fs::read_to_string(path).unwrap_or_default();
            lowest = lowest.min(text.trim().parse().unwrap_or(u64::MAX));
        }
    }
    lowest
}

#[cfg(test)]
mod tests {
    use super::*;

    fn limit(listed: &str, files: &[(&str, &str)]) -> u64 {
        let mount = tempfile::tempdir().unwrap();
        for (name, text) in files {
            let path = mount.path().join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }
        cgroup_limit(mount.path(), listed)
    }

    #[test]
    fn the_lowest_limit_above_the_process_counts() {
        let nested =
            [("a/b/memory.max", "max\n"), ("a/memory.max", "7\n"), ("c/memory.max", "1\n")];
        assert_eq!(limit("0::/a/b\n", &nested), 7);
        assert_eq!(limit("0::/\n", &nested), u64::MAX);
        assert_eq!(limit("0::/\n", &[("memory.max", "5\n")]), 5);
        assert_eq!(
            limit("4:memory:/docker/1\n0::/\n", &[("memory/memory.limit_in_bytes", "3\n")]),
            3
        );
    }
}
