//! A mount's tables, and how a request follows an inode that others have renamed.

use alloc::collections::{BTreeMap, VecDeque};
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use onefold_files_api::mount::{
    Ino, Mounted, Named, Operation, Outcome, Question, Refusal, Stat, Target,
};
use onefold_files_api::{Quota, Totals};

use crate::exclusive::Exclusive;
use crate::host::Answer;
use crate::inode::{Inode, Moment, Remover};
use crate::lease::Lease;
use crate::listing::Listing;
use crate::read::Handle;
use crate::retries::Retries;
use crate::sync::{Budget, Gate};
use crate::{Error, Host, Mutex, Result, names};

/// How often one request follows an inode that keeps moving.
const RELOCATIONS_MAX: usize = 32;

/// What is mounted, and how.
#[derive(Clone, Debug)]
pub struct Config {
    /// What the cluster is told.
    pub mounted: Mounted,
    /// Half of it is for gathered writes, and half for reading ahead.
    pub buffer_bytes: usize,
    /// The cluster refuses all other writers of the bucket, and the mount defers some changes of names.
    pub is_exclusive: bool,
}

/// An open file or directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct HandleId(pub u64);

/// An inode, and how often the kernel was given it.
type Counted<H> = (Arc<Inode<H>>, u64);

/// One folder of a bucket as a file system. Each method that answers an entry counts a reference to its inode, which
/// [`forget`](Self::forget) gives back.
pub struct Mount<H: Host> {
    pub(crate) host: H,
    pub(crate) mounted: Mounted,
    /// The kernel bounds these three: by its cache of inodes, and by its limit on open files.
    pub(crate) inodes: Mutex<H, BTreeMap<Ino, Counted<H>>>,
    pub(crate) handles: Mutex<H, BTreeMap<HandleId, Arc<Handle<H>>>>,
    pub(crate) listings: Mutex<H, BTreeMap<HandleId, Arc<Listing<H>>>>,
    /// The kernel's limit on threads bounds it.
    pub(crate) retries: Mutex<H, Retries>,
    /// The last process groups that have opened a file, each with the permissions that only the mask has shown of it.
    pub(crate) misled_groups: Mutex<H, VecDeque<(u32, u32)>>,
    pub(crate) lease: Mutex<H, Lease>,
    /// Held while a lease is begun.
    pub(crate) leasing: Gate<H>,
    pub(crate) exclusive: Option<Mutex<H, Exclusive<H>>>,
    /// Held while deferred removals are sent.
    pub(crate) removing: Gate<H>,
    pub(crate) write_budget: Budget,
    pub(crate) read_budget: Budget,
    /// The cluster is known to take sealed sectors.
    pub(crate) seals_sectors: AtomicBool,
    counter: AtomicU64,
}

pub(crate) fn unless_refused<S>(answer: Answer<S>) -> Answer<S> {
    match answer? {
        (Outcome::Refused(refusal), _) => Err(refusal.into()),
        answer => Ok(answer),
    }
}

impl<H: Host> Mount<H> {
    /// Finds the folder, begins a lease, and starts the work that goes on until [`stop`](Self::stop).
    pub async fn start(host: H, config: Config) -> Result<Arc<Self>> {
        let Config { mounted, buffer_bytes, is_exclusive } = config;
        let mount = Arc::new(Self {
            host,
            mounted,
            inodes: Default::default(),
            handles: Default::default(),
            listings: Default::default(),
            retries: Default::default(),
            misled_groups: Default::default(),
            lease: Default::default(),
            leasing: Gate::new(),
            exclusive: is_exclusive.then(Default::default),
            removing: Gate::new(),
            write_budget: Budget::new(buffer_bytes / 2),
            read_budget: Budget::new(buffer_bytes / 2),
            seals_sectors: AtomicBool::new(false),
            counter: AtomicU64::new(1),
        });
        let (as_of, stat) = (mount.moment(), mount.find_top().await?);
        mount.inodes.lock().insert(Ino::ROOT, (Inode::new(Ino::ROOT, stat, as_of), u64::MAX / 2));
        mount.start_lease().await?;
        if !mount.mounted.is_read_only {
            // A commit asks again.
            let _ = mount.may_seal_sectors().await;
        }
        Ok(mount)
    }

    /// What it runs on.
    pub fn host(&self) -> &H {
        &self.host
    }

    /// What the nearest folder with a quota holds and may hold, from an inode upwards; or else the bucket.
    pub async fn space(&self, ino: Ino) -> Result<(Totals, Quota)> {
        self.send_all_deferred().await?;
        let mut folder = self.target(&*self.inode(ino)?).key;
        folder.truncate(folder.rfind('/').map_or(0, |slash| slash + 1));
        match self.ask(Question::Space(folder)).await?.0 {
            Outcome::Space(used, quota) => Ok((used, quota)),
            _ => Err(Error::unexpected()),
        }
    }

    /// The path under which an inode was seen last, from a slash for the top of the mount.
    pub fn path_of(&self, ino: Ino) -> Result<Vec<u8>> {
        let mut path = Vec::from(b"/");
        for (entry, _) in self.inode(ino)?.path() {
            path.extend(names::shown(&entry, false));
            if entry.ends_with('/') {
                path.push(b'/');
            }
        }
        Ok(path)
    }

    /// By [path](Self::path_of), the targets of the symbolic links that the kernel has read. This looks at all inodes.
    pub fn known_links(&self) -> BTreeMap<Vec<u8>, Vec<u8>> {
        let inodes = Vec::from_iter(self.inodes.lock().values().map(|(inode, _)| inode.clone()));
        let mut links = BTreeMap::new();
        for inode in inodes {
            if let Some(target) = inode.with(|state| state.link_target.clone())
                && inode.with(|state| state.removed_by.is_none())
                && let Ok(path) = self.path_of(inode.ino)
            {
                links.insert(path, target.into());
            }
        }
        links
    }

    /// Whether an inode is a file that has a handle.
    pub fn is_open(&self, ino: Ino) -> bool {
        self.inode(ino).is_ok_and(|inode| inode.is_open())
    }

    /// Whether the kernel has an inode that was last seen under a name. This looks at all of them.
    pub fn knows_name(&self, parent: Ino, name: &[u8]) -> bool {
        let name = names::stored(name);
        self.inodes.lock().values().any(|(inode, _)| {
            let state = inode.state.lock();
            let Some((above, entry)) = &state.place else { return false };
            above.ino == parent && entry.trim_end_matches('/') == name
        })
    }

    /// Gives back references to an inode.
    pub fn forget(&self, ino: Ino, count: u64) {
        let mut inodes = self.inodes.lock();
        match inodes.get_mut(&ino) {
            Some((_, references)) if *references > count => *references -= count,
            _ => drop(inodes.remove(&ino)),
        }
    }

    /// Counts a reference of the mount's own, so that no second inode gets this number meanwhile.
    pub(crate) fn retain(&self, inode: &Arc<Inode<H>>) {
        self.inodes.lock().entry(inode.ino).or_insert_with(|| (inode.clone(), 0)).1 += 1;
    }

    pub(crate) fn moment(&self) -> Moment {
        Moment { number: self.counter.fetch_add(1, Ordering::Relaxed), time: self.host.now() }
    }

    pub(crate) fn inode(&self, ino: Ino) -> Result<Arc<Inode<H>>> {
        Ok(self.inodes.lock().get(&ino).ok_or(Refusal::Stale)?.0.clone())
    }

    pub(crate) fn handle(&self, handle: HandleId) -> Result<Arc<Handle<H>>> {
        self.handles.lock().get(&handle).cloned().ok_or(Error::BadHandle)
    }

    pub(crate) fn open_inodes(&self) -> Vec<Arc<Inode<H>>> {
        let handles = self.handles.lock();
        let by_number =
            BTreeMap::from_iter(handles.values().map(|it| (it.inode.ino, it.inode.clone())));
        by_number.into_values().collect()
    }

    /// As [`remember`](Self::remember), for an entry that may be just one more name of its inode.
    pub(crate) fn remember_found(
        &self,
        parent: &Arc<Inode<H>>,
        name: String,
        stat: Stat,
        as_of: Moment,
    ) -> Arc<Inode<H>> {
        let known = self.inode(stat.ino).ok();
        let kept = known.and_then(|inode| {
            inode.with(|state| state.place.clone().filter(|_| state.keeps_place()))
        });
        let (parent, name) = kept.unwrap_or_else(|| (parent.clone(), name));
        self.remember(&parent, name, stat, as_of)
    }

    /// Takes in that a directory has an entry, and counts a reference to its inode.
    pub(crate) fn remember(
        &self,
        parent: &Arc<Inode<H>>,
        name: String,
        stat: Stat,
        as_of: Moment,
    ) -> Arc<Inode<H>> {
        let mut inodes = self.inodes.lock();
        let (inode, references) =
            inodes.entry(stat.ino).or_insert_with(|| (Inode::new(stat.ino, stat, as_of), 0));
        *references += 1;
        // Old and new places together may form a circle. The table's lock keeps two tasks from closing one.
        let is_above = name.ends_with('/') && parent.path().iter().any(|(_, ino)| *ino == stat.ino);
        inode.with(|state| {
            if state.place.is_none() || !is_above && as_of >= state.as_of {
                state.place = Some((parent.clone(), name));
            }
            state.learn(stat, as_of);
        });
        inode.clone()
    }

    pub(crate) fn target(&self, inode: &Inode<H>) -> Target {
        let mut key = self.mounted.folder.clone();
        key.extend(inode.path().into_iter().map(|(name, _)| name));
        Target { key, ino: inode.with(|it| it.stat.ino) }
    }

    pub(crate) async fn ask(&self, question: Question) -> Answer<H::Source> {
        self.lease.lock().check_not_evicted()?;
        unless_refused(self.host.ask(question).await)
    }

    async fn find_top(&self) -> Result<Stat> {
        self.find_folder(self.mounted.folder.clone()).await
    }

    pub(crate) async fn find_folder(&self, key: String) -> Result<Stat> {
        match self.ask(Question::Folder(key)).await?.0 {
            Outcome::Stats(stats) => {
                stats.into_iter().flatten().next().ok_or_else(Error::unexpected)
            }
            _ => Err(Error::unexpected()),
        }
    }

    /// Finds out where an inode is now. The top of the mount is whichever folder has its key.
    pub(crate) async fn relocate(&self, inode: &Inode<H>) -> Result<()> {
        let (as_of, mut above) = (self.moment(), self.inode(Ino::ROOT)?);
        if inode.ino == Ino::ROOT {
            let stat = self.find_top().await?;
            above.with(|it| it.learn(stat, as_of));
            return Ok(());
        }
        let (folder, salt) = (self.mounted.folder.clone(), inode.with(|it| it.stat.salt));
        let entries = match self.ask(Question::Locate { folder, path: inode.path(), salt }).await {
            Ok((Outcome::Entries { entries, .. }, _)) => entries,
            Err(Error::Refused(Refusal::NotFound)) => {
                inode.with(|it| it.note_removal(Remover::Other, self.moment()));
                return Err(Error::Removed);
            }
            other => return Err(other.err().unwrap_or_else(Error::unexpected)),
        };
        for Named { name, stat, .. } in entries.into_iter().skip(1) {
            above = self.remember(&above, name, stat, as_of);
            self.forget(stat.ino, 1);
        }
        Ok(())
    }

    /// Makes a request on some inodes, and again while one of them turns out to be elsewhere.
    pub(crate) async fn following<const N: usize, T, F: Future<Output = Result<T>>>(
        &self,
        inodes: [&Inode<H>; N],
        request: impl Fn([Target; N]) -> F,
    ) -> Result<T> {
        for inode in inodes {
            self.send_deferred(inode).await?;
        }
        self.following_at_once(inodes, request).await
    }

    /// The same for a request that may overtake what is deferred.
    pub(crate) async fn following_at_once<const N: usize, T, F: Future<Output = Result<T>>>(
        &self,
        inodes: [&Inode<H>; N],
        request: impl Fn([Target; N]) -> F,
    ) -> Result<T> {
        for _ in 0..RELOCATIONS_MAX {
            if inodes.iter().any(|inode| inode.with(|it| it.removed_by.is_some())) {
                return Err(Error::Removed);
            }
            match request(inodes.map(|inode| self.target(inode))).await {
                Err(Error::Refused(Refusal::Stale)) => {}
                answer => return answer,
            }
            for inode in inodes {
                self.relocate(inode).await?;
            }
        }
        Err(Refusal::Stale.into())
    }

    pub(crate) async fn ask_about(
        &self,
        inode: &Inode<H>,
        question: impl Fn(Target) -> Question,
    ) -> Answer<H::Source> {
        self.following([inode], |[target]| self.ask(question(target))).await
    }

    /// Carries out an operation that belongs to no handle.
    pub(crate) async fn change_at<const N: usize>(
        &self,
        inodes: [&Inode<H>; N],
        operation: impl Fn([Target; N]) -> Operation,
    ) -> Result<Outcome> {
        Ok(self.following(inodes, |targets| self.change_anew(operation(targets))).await?.0)
    }
}
