//! A disk of its own for one folder, which can be made to stand still.

use std::path::{Path, PathBuf};
use std::process::Command;

/// A small file system in a file. Dropping it takes it away.
pub struct Disk {
    folder: PathBuf,
}

impl Disk {
    /// Mounts an empty disk at a folder, which takes root.
    pub fn mount(image: &Path, folder: &Path) -> Self {
        let file = std::fs::File::create(image).expect("writable");
        file.set_len(1 << 30).expect("a sparse file");
        std::fs::create_dir_all(folder).expect("writable");
        let (image, at) = (image.to_str().expect("plain"), folder.to_str().expect("plain"));
        assert!(run("mkfs.ext4", &["-q", "-F", image]), "mkfs.ext4 failed");
        assert!(run("mount", &["-o", "loop", image, at]), "mounting takes root");
        std::fs::remove_dir(folder.join("lost+found")).expect("it was just made");
        Self { folder: folder.to_owned() }
    }

    /// From now on nothing is written, and whoever writes waits.
    pub fn freeze(&self) {
        assert!(self.set_frozen("--freeze"), "fsfreeze comes with mount");
    }

    /// The disk goes on.
    pub fn thaw(&self) {
        assert!(self.set_frozen("--unfreeze"), "it was frozen");
    }

    fn set_frozen(&self, how: &str) -> bool {
        run("fsfreeze", &[how, self.folder.to_str().expect("plain")])
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        // Fails unless a test failed in between.
        self.set_frozen("--unfreeze");
        run("umount", &["--lazy", self.folder.to_str().expect("plain")]);
    }
}

fn run(program: &str, arguments: &[&str]) -> bool {
    Command::new(program).args(arguments).output().is_ok_and(|output| output.status.success())
}
