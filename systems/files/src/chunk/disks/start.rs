//! The disks with which a node starts: those that it remembers, and those that are named for the first time.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use onefold_worker::blocking;
use parking_lot::Mutex;
use tokio::time::{Instant, timeout_at};

use super::list::{DiskList, Entry, data_dir};
use super::{Disks, DisksConfig, SlotId, State, check_path};
use crate::chunk::queue::Queue;
use crate::chunk::{ChunkStore, StoreError, folder};

/// How long a start waits for its known disks to be listed, and then for its new ones. Slower ones come
/// into service while the node runs.
const START_WAIT: Duration = Duration::from_secs(4);

impl Disks {
    /// Checks the `named` disks of a data directory without a log, whose own folder of chunks is `default`. Changes
    /// nothing, and blocks.
    ///
    /// # Errors
    /// When one of them is a node's disk, so that the data directory is probably an empty mount point.
    #[doc(hidden)]
    pub fn check_unused(default: &Path, named: &[PathBuf]) -> Result<(), StoreError> {
        // `node repair` leaves a renewed directory its disks.
        if DiskList::read(default)?.is_some() {
            return Ok(());
        }
        for disk in named {
            if let Some(node) = folder::owner(disk) {
                let data_dir = data_dir(default).to_owned();
                return Err(StoreError::WithoutDataDir { data_dir, disk: disk.clone(), node });
            }
        }
        Ok(())
    }

    /// Brings the disks into service, and watches them until shutdown. Only an operator's mistake is an
    /// error, or a default folder that cannot be used by a node which never had another.
    pub(crate) async fn start(
        config: DisksConfig,
        named: Vec<PathBuf>,
    ) -> Result<Arc<Self>, StoreError> {
        let disks = Arc::new(blocking(move || Self::read(config, &named)).await?);
        let stop_on_error = disks.config.shutdown.clone().drop_guard();
        let (known, new): (Vec<_>, Vec<_>) = {
            let state = disks.state.lock();
            state.slots.keys().partition(|id| state.slots[*id].entry.id.is_some())
        };
        // The known ones first, so that a second path to one of them is the one that is refused.
        disks.watch_all(&known).await;
        disks.watch_all(&new).await;
        new.into_iter().try_for_each(|id| disks.check_new(id))?;
        stop_on_error.disarm();
        Ok(disks)
    }

    async fn watch_all(self: &Arc<Self>, slots: &[SlotId]) {
        let until = Instant::now() + START_WAIT;
        for tried in slots.iter().map(|id| self.watch(*id)).collect::<Vec<_>>() {
            let _ = timeout_at(until, tried.cancelled()).await;
        }
    }

    fn check_new(&self, id: SlotId) -> Result<(), StoreError> {
        let state = &mut *self.state.lock();
        let is_fatal = |problem: &mut StoreError| {
            let may_return = state.is_listed && matches!(problem, StoreError::Io { .. });
            !may_return && !problem.is_read_only()
        };
        state.slots.get_mut(&id).and_then(|slot| slot.problem.take_if(is_fatal)).map_or(Ok(()), Err)
    }

    fn read(mut config: DisksConfig, named: &[PathBuf]) -> Result<Self, StoreError> {
        config.default = absolute(&config.default)?;
        let named = named.iter().map(|path| absolute(path)).collect::<Result<Vec<_>, _>>()?;
        for (at, path) in named.iter().enumerate() {
            check_path(path, &config.default, named[..at].iter())?;
        }
        let saved = DiskList::read(&config.default)?;
        let is_listed = saved.is_some() || !named.is_empty();
        let mut list = saved.clone().unwrap_or_default();
        if is_listed {
            merge(&mut list, &config, &named)?;
        } else {
            list.disks.push(Entry::new(config.default.clone()));
        }
        list.incarnations.insert(config.incarnation);
        let DiskList { incarnations, disks, removed, other_clusters } = list;
        let device = folder::place_of(data_dir(&config.default)).ok().map(|(device, _)| device);
        let mut state =
            State { device, is_listed, incarnations, other_clusters, removed, ..State::default() };
        for entry in disks {
            state.insert(entry, &config.shutdown);
        }
        Ok(Self {
            store: ChunkStore::new(config.node),
            log_probe: Arc::default(),
            log_queue: Queue::new(),
            config,
            state: Mutex::new(state),
            saved: Mutex::new(saved),
            changing: Default::default(),
        })
    }
}

fn absolute(path: &Path) -> Result<PathBuf, StoreError> {
    Ok(std::path::absolute(path).map_err(StoreError::io(path))?.components().collect())
}

/// Adds the named folders to the remembered ones. No disk is dropped because a flag is missing.
fn merge(list: &mut DiskList, config: &DisksConfig, named: &[PathBuf]) -> Result<(), StoreError> {
    let DiskList { incarnations, disks, removed, .. } = list;
    let default = &config.default;
    if !incarnations.contains(&config.incarnation) {
        // `node repair` has moved it away.
        disks.iter_mut().filter(|disk| disk.path == *default).for_each(|disk| disk.id = None);
    }
    removed.retain(|path| path == default || named.contains(path));
    for path in named {
        if removed.contains(path) {
            tracing::warn!(
                "--chunk-dir {} was removed, and is not used; drop the flag, or run `onefold disk add`",
                path.display()
            );
        } else if disks.iter().all(|disk| disk.path != *path) {
            check_path(path, default, disks.iter().map(|disk| &disk.path))?;
            disks.push(Entry::new(path.clone()));
        }
    }
    let is_known = removed.contains(default) || disks.iter().any(|disk| disk.path == *default);
    if !is_known && may_hold_replicas(default) {
        tracing::info!("the replicas in {} move to the disks of --chunk-dir", default.display());
        disks.push(Entry { is_draining: true, ..Entry::new(default.clone()) });
    }
    if let [only] = &mut disks[..] {
        // The start that began its drain may have been refused.
        only.is_draining &= only.path != *default;
    }
    Ok(())
}

fn may_hold_replicas(path: &Path) -> bool {
    match folder::names(path) {
        Ok(mut names) => names.any(|name| name.map_or(true, |name| folder::named(&name).is_some())),
        Err(error) => error.kind() != ErrorKind::NotFound,
    }
}
