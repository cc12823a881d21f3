//! A disk that can lose power: an ext4 file system on a loop device, for a node's data directory or its chunks.
//!
//! The file behind the device holds what the file system has written to its disk. What was not synced
//! is still in the page cache above it. So a copy of that file, taken when the node is dead and mounted
//! in place of the original, is the disk after a power cut.

use std::fs::File;
use std::os::unix::process::CommandExt;
use std::path::Path;

use anyhow::{Context, ensure};
use rustix::fs::{AtFlags, FallocateFlags, FileType, Mode, fallocate, mknodat, syncfs, unlinkat};
use rustix::io::Errno;
use tokio::process::Command;

/// The file is sparse.
const DISK_BYTES: u64 = 8 << 30;
/// Many more than a node needs, and few enough that all can be taken in a moment.
const DISK_INODES: u32 = 32_768;

/// `commit` keeps the journal from being written while the file is copied, `noauto_da_alloc` keeps ext4
/// from making up for a missing sync before a rename, and `discard` keeps the file small.
const MOUNT_OPTIONS: &str = "loop,commit=600,noauto_da_alloc,noinit_itable,discard";

/// Set in the process that has its own mounts.
const OWN_MOUNTS: &str = "ONEFOLD_TORTURE_HAS_OWN_MOUNTS";

/// Whether this process may have mounts of its own, and finds all that disks need.
pub fn can_mount() -> bool {
    let mut trial = std::process::Command::new("unshare");
    trial.args(["--mount", "--", "mkfs.ext4", "-V"]);
    rustix::process::geteuid().is_root()
        && Path::new("/dev/loop-control").exists()
        && trial.output().is_ok_and(|output| output.status.success())
}

/// Starts this program anew in a mount namespace of its own, unless it is in one. The kernel then frees
/// mounts and loop devices, however the program ends.
pub fn enter_own_mounts() -> anyhow::Result<()> {
    ensure!(
        rustix::process::geteuid().is_root(),
        "power cuts, full nodes and --disks mount file systems, which only root may; run this as \
         root, or leave them out"
    );
    if std::env::var_os(OWN_MOUNTS).is_some() {
        return Ok(());
    }
    let error = std::process::Command::new("unshare")
        .args(["--mount", "--propagation", "private", "--"])
        .arg(std::env::current_exe().context("cannot find this program's own file")?)
        .args(std::env::args_os().skip(1))
        .env(OWN_MOUNTS, "1")
        .exec();
    Err(error).context("the nodes' disks need the program unshare; install util-linux")
}

/// Mounts an empty disk at a folder. Its file lies beside that, and ends in `.img`.
pub async fn create(folder: &Path) -> anyhow::Result<()> {
    let image = folder.with_extension("img");
    let prepare = || {
        std::fs::create_dir_all(folder)?;
        File::create_new(&image)?.set_len(DISK_BYTES)
    };
    prepare().with_context(|| format!("cannot create {}", image.display()))?;
    let options = ["-q", "-F", "-J", "size=16", "-E", "lazy_itable_init=1,lazy_journal_init=1"];
    let mut format = Command::new("mkfs.ext4");
    format.args(options).args(["-N", &DISK_INODES.to_string()]);
    // Nodes run as root here, and must not have more room than they are told of.
    run(format.args(["-m", "0"]).arg(&image)).await?;
    mount(folder).await?;
    // Older releases take no folder that has anything in it.
    std::fs::remove_dir(folder.join("lost+found"))?;
    Ok(onefold_disk::sync_folder(folder)?)
}

/// Takes from the disk what was not synced. No process may be writing there.
pub async fn cut_power(folder: &Path) -> anyhow::Result<()> {
    let (image, copy) = (folder.with_extension("img"), folder.with_extension("cut"));
    run(Command::new("cp").arg("--sparse=always").args([&image, &copy])).await?;
    unmount(folder).await?;
    std::fs::rename(&copy, &image)?;
    mount(folder).await
}

/// Takes all room on the disk but so many bytes, until the file that it returns is dropped.
pub fn fill(folder: &Path, left_bytes: u64) -> anyhow::Result<File> {
    let spacer = tempfile::tempfile_in(folder)?;
    if left_bytes > 0 {
        fallocate(&spacer, FallocateFlags::empty(), 0, left_bytes)?;
    }
    let ballast = tempfile::tempfile_in(folder)?;
    // It keeps what it got, which takes no room in the file behind the disk.
    let filled = fallocate(&ballast, FallocateFlags::empty(), 0, DISK_BYTES);
    ensure!(filled == Err(Errno::NOSPC), "the disk is not full: {filled:?}");
    Ok(ballast)
}

/// Empty files that take all free inodes of a disk.
pub struct InodeBallast {
    /// Stays valid if the node is removed meanwhile, and its disk unmounted.
    folder: File,
    files: u32,
}

impl InodeBallast {
    /// Blocks until the disk takes no further file.
    pub fn take(disk: &Path) -> anyhow::Result<Self> {
        let path = disk.join("ballast");
        std::fs::create_dir_all(&path)?;
        let folder = File::open(path)?;
        for files in 0..DISK_INODES {
            match mknodat(&folder, files.to_string(), FileType::RegularFile, Mode::RUSR, 0) {
                Ok(()) => {}
                Err(Errno::NOSPC) => return Ok(Self { folder, files }),
                Err(error) => return Err(error).context("cannot take an inode"),
            }
        }
        anyhow::bail!("the disk still has inodes after {DISK_INODES} files")
    }

    /// Blocks until the inodes are free.
    pub fn release(self) -> anyhow::Result<()> {
        for file in 0..self.files {
            unlinkat(&self.folder, file.to_string(), AtFlags::empty())?;
        }
        // A power cut would bring the files back.
        Ok(syncfs(&self.folder)?)
    }
}

/// Mounts the disk at another folder instead.
pub async fn move_mount(from: &Path, to: &Path) -> anyhow::Result<()> {
    run(Command::new("mount").arg("--move").args([from, to])).await
}

/// Unmounts the disk; its file stays.
pub async fn unmount(folder: &Path) -> anyhow::Result<()> {
    // Lazily, since the command of a job may outlive its node for a moment.
    run(Command::new("umount").arg("--lazy").arg(folder)).await
}

/// Unmounts the disk and deletes it.
pub async fn remove(folder: &Path) -> anyhow::Result<()> {
    unmount(folder).await?;
    Ok(std::fs::remove_file(folder.with_extension("img"))?)
}

async fn mount(folder: &Path) -> anyhow::Result<()> {
    let image = folder.with_extension("img");
    run(Command::new("mount").args(["-o", MOUNT_OPTIONS]).arg(image).arg(folder)).await
}

async fn run(command: &mut Command) -> anyhow::Result<()> {
    let program = command.as_std().get_program().display().to_string();
    let output = command.output().await.with_context(|| {
        format!("the nodes' disks need the program {program}; install e2fsprogs and util-linux")
    })?;
    let said = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{program} failed at a node's disk: {}", said.trim());
    Ok(())
}
