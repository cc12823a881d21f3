//! Machine code on this node's disk, encrypted if the node is.

use std::fs::{self, File};
use std::io;
use std::path::PathBuf;
use std::time::SystemTime;

use bytes::Bytes;
use onefold_cipher::Vault;

/// Most bytes of machine code that a node keeps.
const COMPILED_BYTES_MAX: u64 = 2 << 30;

/// A folder of files that may be deleted at any time. Each name has one writer.
pub(crate) struct Cache {
    folder: PathBuf,
    vault: Vault,
    bytes_max: u64,
}

impl Cache {
    pub(crate) const fn new(vault: Vault, folder: PathBuf) -> Self {
        Self { folder, vault, bytes_max: COMPILED_BYTES_MAX }
    }

    pub(super) fn has(&self, name: &str) -> bool {
        self.folder.join(name).exists()
    }

    /// Whether code that is not needed yet would push out none that is.
    pub(super) fn has_room(&self) -> bool {
        let files = self.files().unwrap_or_default();
        files.iter().map(|(_, bytes, _)| bytes).sum::<u64>() < self.bytes_max / 2
    }

    pub(super) fn read(&self, name: &str) -> Option<Bytes> {
        let path = self.folder.join(name);
        let code = self.vault.open(name.as_bytes(), fs::read(&path).ok()?.into())?;
        // Only the order of removal depends on it.
        let _ = File::open(path).and_then(|file| file.set_modified(SystemTime::now()));
        Some(code)
    }

    /// Writes a file durably, and removes those that were not used for longest if there is too much.
    pub(super) fn write(&self, name: &str, code: Bytes) -> io::Result<()> {
        onefold_disk::create_folders(&self.folder)?;
        onefold_disk::replace(&self.folder.join(name), &self.vault.seal(name.as_bytes(), code))?;
        let mut files = self.files()?;
        files.sort();
        let mut total: u64 = files.iter().map(|(_, bytes, _)| bytes).sum();
        for (_, bytes, path) in files {
            if total <= self.bytes_max {
                break;
            }
            onefold_disk::remove_file(&path)?;
            total -= bytes;
        }
        Ok(())
    }

    pub(super) fn remove(&self, name: &str) {
        if self.has(name)
            && let Err(error) = onefold_disk::remove_file(&self.folder.join(name))
        {
            tracing::warn!("the damaged machine code {name} stays: {error}");
        }
    }

    /// When each file was last used, its size, and its path.
    fn files(&self) -> io::Result<Vec<(SystemTime, u64, PathBuf)>> {
        // Another writer may rename or remove one meanwhile.
        let about = |entry: fs::DirEntry| {
            let metadata = entry.metadata().ok()?;
            Some((metadata.modified().ok()?, metadata.len(), entry.path()))
        };
        Ok(fs::read_dir(&self.folder)?.flatten().filter_map(about).collect())
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use std::path::Path;
    use std::time::Duration;

    use onefold_cipher::Key;
    use onefold_crash::{Recording, Violation, scratch_folder};

    use super::*;

    const CODE: Bytes = Bytes::from_static(b"0123456789");

    #[test]
    fn an_encrypted_node_keeps_code_that_nobody_else_can_read_or_swap() {
        let folder = tempfile::tempdir().unwrap();
        let (vault, path) = (Vault::new(Key::random()), folder.path().join("compiled"));
        Cache::new(vault.clone(), path.clone()).write("a", CODE).unwrap();
        let stored = fs::read(path.join("a")).unwrap();
        assert!(!stored.windows(CODE.len()).any(|bytes| *bytes == *CODE));
        let cache = Cache::new(vault, path.clone());
        assert_eq!(cache.read("a"), Some(CODE));
        fs::write(path.join("b"), stored).unwrap();
        assert_eq!(cache.read("b"), None);
    }

    #[test]
    fn what_was_not_used_for_longest_goes_first() {
        let folder = tempfile::tempdir().unwrap();
        let cache = Cache { bytes_max: 25, ..Cache::new(Vault::default(), folder.path().into()) };
        for (seconds, name) in [(1, "used"), (2, "unused")] {
            assert!(cache.has_room());
            cache.write(name, CODE).unwrap();
            let written_at = SystemTime::UNIX_EPOCH + Duration::from_secs(seconds);
            File::open(folder.path().join(name)).unwrap().set_modified(written_at).unwrap();
        }
        assert!(!cache.has_room());
        cache.read("used").unwrap();
        cache.write("new", CODE).unwrap();
        assert_eq!(["used", "unused", "new"].map(|name| cache.has(name)), [true, false, true]);
    }

    /// Writes, replaces, evicts and removes code. After a power loss each name has the whole code of the last
    /// acknowledged step or of the next.
    fn power_loss(vault: &Vault, is_ignored: fn(&Path) -> bool) -> Result<usize, Violation> {
        const NAMES: [&str; 3] = ["a", "b", "c"];
        let open = |root: &Path| Cache {
            bytes_max: 3000,
            ..Cache::new(vault.clone(), root.join("services/compiled"))
        };
        let code = |byte| Some(Bytes::from(vec![byte; 1200]));
        let root = scratch_folder();
        let (cache, recording) =
            (open(root.path()), Recording::start(root.path()).ignoring_syncs(is_ignored));
        for (name, byte) in [("a", 1), ("b", 2), ("b", 3), ("c", 4)] {
            cache.write(name, code(byte).unwrap()).unwrap();
            recording.acknowledge();
        }
        cache.remove("b");
        recording.acknowledge();
        let steps = [
            [None, None, None],
            [code(1), None, None],
            [code(1), code(2), None],
            [code(1), code(3), None],
            [None, code(3), code(4)],
            [None, None, code(4)],
        ];
        recording.finish().check(|crash| {
            let cache = open(crash.root);
            for (at, name) in NAMES.into_iter().enumerate() {
                let found = cache.read(name);
                let is_expected =
                    steps.iter().skip(crash.acknowledged).take(2).any(|step| step[at] == found);
                if !is_expected || cache.has(name) != found.is_some() {
                    return Err(format!("{name} is lost, torn or back again").into());
                }
            }
            Ok(cache.write("c", CODE)?)
        })
    }

    #[test]
    fn a_power_loss_leaves_whole_code_with_and_without_encryption() {
        for vault in [Vault::default(), Vault::new(Key::random())] {
            power_loss(&vault, |_| false).unwrap();
        }
    }

    #[test]
    fn code_that_is_renamed_without_a_sync_is_found() {
        power_loss(&Vault::default(), |path| path.extension().is_some_and(|it| it == "new"))
            .unwrap_err();
    }
}
