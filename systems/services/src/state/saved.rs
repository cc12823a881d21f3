//! The states that replicas save to this node's disk at a graceful shutdown.
//!
//! A member of a view holds everything that was answered in that view. A member that saved its state, and finds
//! the same view after a restart, therefore loses nothing, even if all nodes were stopped at once. A crash saves
//! no state: the service then recovers from its other member, its log or a snapshot.

use std::fs;
use std::io::{self, Read, Write};
use std::path::PathBuf;

use onefold_cipher::{Vault, VaultFile};
use onefold_disk::Staged;
use onefold_pair::{Base, Epoch};

use crate::state::format::{Decoder, encode};
use crate::store::Deployment;

const READ_BYTES: usize = 1 << 20;

/// The folder of the states.
#[derive(Clone, Debug)]
pub(crate) struct SavedStates {
    folder: PathBuf,
    vault: Vault,
}

impl SavedStates {
    pub(crate) fn new(vault: Vault, folder: PathBuf) -> Self {
        Self { folder, vault }
    }

    fn path(&self, deployment: &Deployment, epoch: Epoch) -> PathBuf {
        let Deployment { name, token, .. } = deployment;
        self.folder.join(format!("{name}.{token:016x}.{epoch}.state"))
    }

    /// Saves the state of a member of the view of this epoch.
    pub(crate) fn save(
        &self,
        deployment: &Deployment,
        epoch: Epoch,
        base: &Base,
    ) -> io::Result<()> {
        onefold_disk::create_folders(&self.folder)?;
        let staged = Staged::beside(&self.path(deployment, epoch))?;
        let mut file = VaultFile::begin(&self.vault, staged.file().try_clone()?)?;
        for piece in encode(base) {
            file.write_all(&piece)?;
        }
        staged.commit().map(drop)
    }

    /// The state of a member of the view of this epoch, if it was kept whole.
    pub(crate) fn read(&self, deployment: &Deployment, epoch: Epoch) -> Option<Base> {
        let path = self.path(deployment, epoch);
        match self.vault.open_file(&path).and_then(read) {
            Ok(base) => Some(base),
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            Err(error) => {
                tracing::warn!("{} cannot be used: {error}", path.display());
                None
            }
        }
    }

    /// Files a state under another epoch, durably. It may be the same one, which makes an earlier attempt durable.
    pub(crate) fn renumber(
        &self,
        deployment: &Deployment,
        from: Epoch,
        to: Epoch,
    ) -> io::Result<()> {
        onefold_disk::rename(&self.path(deployment, from), &self.path(deployment, to))
    }

    /// Durably removes the states with which a member could resume in this epoch: its own, and that of the one before.
    pub(crate) fn remove(&self, deployment: &Deployment, epoch: Epoch) -> io::Result<()> {
        onefold_disk::remove_file(&self.path(deployment, epoch.before()))?;
        onefold_disk::remove_file(&self.path(deployment, epoch))
    }

    /// Removes the files whose names `is_present` does not accept.
    pub(crate) fn retain(&self, is_present: impl Fn(&str) -> bool) {
        let Ok(entries) = fs::read_dir(&self.folder) else { return };
        for entry in entries.flatten() {
            // A stop that was cut short leaves an unfinished one.
            let is_useless = |name: &str| !is_present(name.strip_suffix(".new").unwrap_or(name));
            if entry.file_name().to_str().is_some_and(is_useless)
                && let Err(error) = fs::remove_file(entry.path())
            {
                tracing::debug!("{} stays: {error}", entry.path().display());
            }
        }
    }

    /// The name of the file of a member's state.
    pub(crate) fn name(&self, deployment: &Deployment, epoch: Epoch) -> String {
        let path = self.path(deployment, epoch);
        path.file_name().map(|name| name.to_string_lossy().into_owned()).unwrap_or_default()
    }
}

fn read(mut file: VaultFile) -> io::Result<Base> {
    let (mut decoder, mut buffer) = (Decoder::default(), vec![0; READ_BYTES]);
    loop {
        let count = file.read(&mut buffer)?;
        if count == 0 {
            return decoder.finish().map_err(io::Error::other);
        }
        decoder.push(&buffer[..count]).map_err(io::Error::other)?;
    }
}

#[cfg(test)]
mod tests {

    use std::path::Path;

    use onefold_cipher::Key;
    use onefold_crash::{Recording, Violation, scratch_folder};

    use super::*;
    use crate::testing::{base, deployment};

    #[test]
    fn a_state_is_found_by_its_epoch_and_goes_when_that_is_over() {
        let folder = tempfile::tempdir().unwrap();
        let states = SavedStates::new(Vault::default(), folder.path().join("states"));
        let (bank, base) = (deployment("bank"), base());
        assert!(states.read(&bank, Epoch(3)).is_none());
        states.save(&bank, Epoch(3), &base).unwrap();
        assert!(states.read(&bank, Epoch(4)).is_none());
        assert_eq!(states.read(&bank, Epoch(3)).unwrap().digest, base.digest);
        let present = states.name(&bank, Epoch(3));
        states.retain(|name| name == present);
        assert!(states.read(&bank, Epoch(3)).is_some());
        states.retain(|_| false);
        assert!(states.read(&bank, Epoch(3)).is_none());
    }

    #[test]
    fn a_damaged_state_is_none() {
        let folder = tempfile::tempdir().unwrap();
        let states = SavedStates::new(Vault::default(), folder.path().to_owned());
        let bank = deployment("bank");
        states.save(&bank, Epoch(1), &base()).unwrap();
        let path = folder.path().join(states.name(&bank, Epoch(1)));
        let bytes = fs::read(&path).unwrap();
        fs::write(&path, &bytes[..bytes.len() - 3]).unwrap();
        assert!(states.read(&bank, Epoch(1)).is_none());
    }

    /// A shutdown in epoch 2, an activation in epoch 3, and a shutdown in epoch 4; a step that fails is run again, as by
    /// the next process. A power loss leaves whole states, of the epochs of the last acknowledged step or of the next.
    fn power_loss(vault: &Vault, root: &Path, recording: Recording) -> Result<usize, Violation> {
        const EPOCHS: [&[u64]; 5] = [&[], &[2], &[3], &[], &[4]];
        let open = |root: &Path| SavedStates::new(vault.clone(), root.join("services/states"));
        let (states, bank, base) = (open(root), deployment("bank"), base());
        let saved_epoch = || Epoch(if states.path(&bank, Epoch(3)).exists() { 3 } else { 2 });
        let steps: [&dyn Fn() -> io::Result<()>; 4] = [
            &|| states.save(&bank, Epoch(2), &base),
            &|| states.renumber(&bank, saved_epoch(), Epoch(3)),
            &|| states.remove(&bank, Epoch(3)),
            &|| states.save(&bank, Epoch(4), &base),
        ];
        for step in steps {
            step().or_else(|_| step()).unwrap();
            recording.acknowledge();
        }
        recording.finish().check(|crash| {
            let states = open(crash.root);
            let found: Vec<u64> =
                (2..=4).filter(|&it| states.path(&bank, Epoch(it)).exists()).collect();
            let is_whole = |&epoch: &u64| {
                states.read(&bank, Epoch(epoch)).is_some_and(|it| it.digest == base.digest)
            };
            let is_expected =
                EPOCHS.iter().skip(crash.acknowledged).take(2).any(|step| *step == found);
            match is_expected && found.iter().all(is_whole) {
                true => Ok(()),
                false => {
                    Err(format!("the states of epochs {found:?} are torn or unexpected").into())
                }
            }
        })
    }

    #[test]
    fn a_power_loss_keeps_saved_states_with_and_without_encryption() {
        for vault in [Vault::default(), Vault::new(Key::random())] {
            let root = scratch_folder();
            power_loss(&vault, root.path(), Recording::start(root.path())).unwrap();
        }
    }

    #[test]
    fn a_step_that_is_repeated_after_any_failed_sync_is_durable() {
        // More than the workload has.
        for sync in 0..12 {
            let root = scratch_folder();
            power_loss(
                &Vault::default(),
                root.path(),
                Recording::start(root.path()).failing_sync(sync),
            )
            .unwrap();
        }
    }

    #[test]
    fn a_missing_sync_of_the_folder_of_states_is_found() {
        let root = scratch_folder();
        let recording =
            Recording::start(root.path()).ignoring_syncs(|path| path.ends_with("states"));
        power_loss(&Vault::default(), root.path(), recording).unwrap_err();
    }
}
