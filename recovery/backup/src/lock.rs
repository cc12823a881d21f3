//! Keeping the removal of packs apart from those who use them.
//!
//! Each writes its lock, then lists the others: of two that overlap, one at least sees the other.
//! Ages are measured by the store's clock alone, against the own lock.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use onefold_worker::spawn;
use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

use crate::repository::LOCKS;
use crate::{Error, Repository};

const RENEW_INTERVAL: Duration = Duration::from_secs(30);
/// A holder that could not renew for so long gives up,
const LAPSE: Duration = Duration::from_secs(150);
/// what it began before that has so long to end,
pub(crate) const GRACE: Duration = Duration::from_secs(60);
/// and after so long others take it for dead.
const STALE: Duration = Duration::from_secs(300);
const WAIT_INTERVAL: Duration = Duration::from_secs(1);
/// After so many intervals, a wait for a sweep is reported.
const SILENT_WAITS: u64 = 10;

/// What a lock is for.
#[derive(Clone, Copy)]
pub(crate) enum Purpose {
    /// Reading packs, or referring to them: any number at once.
    Use,
    /// Removing packs: alone.
    Sweep,
}

impl Purpose {
    fn prefix(self) -> &'static str {
        match self {
            Self::Use => "use-",
            Self::Sweep => "sweep-",
        }
    }
}

/// An empty object, so that a full target can still be pruned. It is removed when this is dropped.
pub(crate) struct Lock {
    repository: Repository,
    name: String,
    /// By the wall clock, which also runs while a machine sleeps.
    renewed: Arc<Mutex<SystemTime>>,
    stop: oneshot::Sender<()>,
    keeper: JoinHandle<()>,
}

impl Lock {
    pub(crate) async fn write(repository: &Repository, purpose: Purpose) -> Result<Self, Error> {
        let name = format!("{}{:032x}", purpose.prefix(), rand::random::<u128>());
        let object = format!("{LOCKS}/{name}");
        let renewed = Arc::new(Mutex::new(SystemTime::now()));
        repository.put(&object, Bytes::new()).await?;
        let (stop, stopped) = oneshot::channel();
        let (present, keeping) = (
            repository.locks.subscribe(),
            keep(repository.clone(), object, renewed.clone(), stopped),
        );
        let keeper = spawn(async move {
            keeping.await;
            drop(present);
        });
        Ok(Self { repository: repository.clone(), name, renewed, stop, keeper })
    }

    /// For those who only read: a target that cannot be written is read without one.
    pub(crate) async fn for_reading(repository: &Repository) -> Option<Self> {
        let lock = Self::write(repository, Purpose::Use).await;
        lock.inspect_err(|error| tracing::debug!("reading without a lock: {error}")).ok()
    }

    /// Its name within the repository.
    pub(crate) fn object(&self) -> String {
        format!("{LOCKS}/{}", self.name)
    }

    /// The purposes of the others that live. Removes the locks of the dead.
    pub(crate) async fn others(&self) -> Result<Vec<Purpose>, Error> {
        let listed = self.repository.list(LOCKS).await?;
        let own = listed.iter().find(|lock| lock.name == self.name).ok_or(Error::LockLost)?;
        let mut others = Vec::new();
        for lock in listed.iter().filter(|lock| lock.name != self.name) {
            let mut purposes = [Purpose::Use, Purpose::Sweep].into_iter();
            let Some(purpose) = purposes.find(|it| lock.name.starts_with(it.prefix())) else {
                continue;
            };
            if own.written_ms.saturating_sub(lock.written_ms) < STALE.as_millis() as i64 {
                others.push(purpose);
            } else if let Err(error) =
                self.repository.delete(&format!("{LOCKS}/{}", lock.name)).await
            {
                tracing::debug!("a stale lock stays: {error}");
            }
        }
        Ok(others)
    }

    /// Waits for a sweep that began earlier. None begins later.
    pub(crate) async fn wait_for_sweeps(&self) -> Result<(), Error> {
        let mut waits = 0;
        while self.others().await?.iter().any(|purpose| matches!(purpose, Purpose::Sweep)) {
            waits += 1;
            if waits == SILENT_WAITS {
                // This is logged as an error, since commands show no warnings.
                tracing::error!(
                    "the backup waits for a prune of its target; the lock of one that was killed ends after {} minutes",
                    STALE.as_secs() / 60
                );
            }
            tokio::time::sleep(WAIT_INTERVAL).await;
        }
        Ok(())
    }

    /// Fails if others may take the holder for dead within [`GRACE`].
    pub(crate) fn check(&self) -> Result<(), Error> {
        if has_lapsed(&self.renewed) { Err(Error::LockLost) } else { Ok(()) }
    }

    pub(crate) async fn release(self) {
        drop(self.stop);
        if self.keeper.await.is_err() {
            tracing::debug!("a lock stays until it is stale");
        }
    }
}

fn has_lapsed(renewed: &Mutex<SystemTime>) -> bool {
    renewed.lock().elapsed().is_ok_and(|age| age > LAPSE)
}

async fn keep(
    repository: Repository,
    object: String,
    renewed: Arc<Mutex<SystemTime>>,
    mut stopped: oneshot::Receiver<()>,
) {
    while tokio::time::timeout(RENEW_INTERVAL, &mut stopped).await.is_err() {
        let asked = SystemTime::now();
        match repository.put(&object, Bytes::new()).await {
            // What has lapsed stays so: somebody may have swept meanwhile.
            Ok(()) if has_lapsed(&renewed) => {}
            Ok(()) => *renewed.lock() = asked,
            Err(error) => tracing::warn!("renewing the lock of a backup: {error}"),
        }
    }
    if let Err(error) = repository.delete(&object).await {
        tracing::debug!("a lock stays until it is stale: {error}");
    }
}
