//! Following a folder from one crash point to the next.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use onefold_disk::{Observation, Observer, observe};
use parking_lot::Mutex;

use crate::history::{History, Point};
use crate::scan::{Scan, scan};
use crate::state::{Disk, Name, NameChange, NodeId, ROOT};

/// Records what happens in a folder. What is in it at the start counts as durable.
///
/// All methods panic when the folder cannot be read.
pub struct Recording {
    recorder: Arc<Recorder>,
    _observation: Observation,
}

struct Recorder {
    root: PathBuf,
    log: Mutex<Log>,
}

#[derive(Default)]
struct Log {
    /// The last scan, which keeps the inode numbers in `nodes` from being used again.
    scan: Scan,
    nodes: BTreeMap<u64, NodeId>,
    /// The names that the last scan found.
    names: BTreeMap<Name, NodeId>,
    next_node: NodeId,
    disk: Disk,
    points: Vec<Point>,
    acknowledged: usize,
    syncs: usize,
    failing_sync: Option<usize>,
    is_trusted: Option<fn(&Path) -> bool>,
    is_ignored: Option<fn(&Path) -> bool>,
}

impl Recording {
    /// Starts to record the folder at an absolute path.
    pub fn start(root: &Path) -> Self {
        let inode = root.metadata().expect("the folder exists").ino();
        let mut log = Log { nodes: [(inode, ROOT)].into(), next_node: ROOT + 1, ..Log::default() };
        log.look(root);
        log.nodes.values().for_each(|node| log.disk.sync(*node));
        let recorder = Arc::new(Recorder { root: root.to_owned(), log: Mutex::new(log) });
        Self { _observation: observe(recorder.clone()), recorder }
    }

    /// Takes the files and folders for which `is_trusted` holds as synced at every point: a library
    /// syncs them by itself. Paths are relative to the root.
    #[must_use]
    pub fn trusting(self, is_trusted: fn(&Path) -> bool) -> Self {
        self.recorder.log.lock().is_trusted = Some(is_trusted);
        self
    }

    /// Plants a bug: syncs of the files and folders for which `is_ignored` holds make nothing durable.
    #[must_use]
    pub fn ignoring_syncs(self, is_ignored: fn(&Path) -> bool) -> Self {
        self.recorder.log.lock().is_ignored = Some(is_ignored);
        self
    }

    /// Lets the sync of this number (from 0) fail. A workload that then starts again finds what a process
    /// leaves that was killed there: changes that are visible, but not durable.
    #[must_use]
    pub fn failing_sync(self, number: usize) -> Self {
        self.recorder.log.lock().failing_sync = Some(number);
        self
    }

    /// How many syncs were asked for.
    pub fn syncs(&self) -> usize {
        self.recorder.log.lock().syncs
    }

    /// Notes that one more step of the workload was acknowledged: every later crash must keep it.
    pub fn acknowledge(&self) {
        let mut log = self.recorder.log.lock();
        log.acknowledged += 1;
        log.look(&self.recorder.root);
        let event = format!("after acknowledgement {}", log.acknowledged);
        log.add_point(event);
    }

    /// Ends the recording with a last crash point.
    pub fn finish(self) -> History {
        let mut log = self.recorder.log.lock();
        log.look(&self.recorder.root);
        log.add_point("at the end".to_owned());
        History::new(std::mem::take(&mut log.points))
    }
}

impl Observer for Recorder {
    fn before_sync(&self, file: &File, path: &Path) -> io::Result<()> {
        if !path.starts_with(&self.root) {
            return Ok(());
        }
        let (mut log, inode) = (self.log.lock(), file.metadata()?.ino());
        log.look(&self.root);
        // The parent of the root, or a file that has no name any more.
        let Some(path) = log.scan.get(&inode).map(|found| found.path.clone()) else {
            return Ok(());
        };
        let number = log.syncs;
        log.syncs += 1;
        log.add_point(format!("before sync {number}, of ./{}", path.display()));
        if log.failing_sync == Some(number) {
            return Err(io::Error::other("the test lets this sync fail"));
        }
        if !log.is_ignored.is_some_and(|is_ignored| is_ignored(&path)) {
            let node = log.nodes[&inode];
            log.disk.sync(node);
        }
        Ok(())
    }
}

impl Log {
    /// Adds to what is pending all that changed since the last look.
    fn look(&mut self, root: &Path) {
        let scan = scan(root).expect("the recorded folder is readable");
        self.nodes.retain(|inode, _| scan.contains_key(inode));
        for (inode, found) in &scan {
            let node = *self.nodes.entry(*inode).or_insert_with(|| {
                self.next_node += 1;
                self.next_node - 1
            });
            if let Some(content) = &found.content {
                self.disk.write(node, content);
            }
        }
        let mut names = BTreeMap::new();
        for (folder, found) in &scan {
            for (name, inode) in &found.entries {
                names.insert((self.nodes[folder], name.clone()), self.nodes[inode]);
            }
        }
        for change in name_changes(&self.names, &names) {
            self.disk.change_names(change);
        }
        for (inode, found) in &scan {
            if self.is_trusted.is_some_and(|is_trusted| is_trusted(&found.path)) {
                self.disk.sync(self.nodes[inode]);
            }
        }
        (self.scan, self.names) = (scan, names);
    }

    fn add_point(&mut self, event: String) {
        self.points.push(Point { event, acknowledged: self.acknowledged, disk: self.disk.clone() });
    }
}

/// The operations that lead from one set of names to another. A node that lost a name and gained
/// another was renamed.
fn name_changes(
    before: &BTreeMap<Name, NodeId>,
    after: &BTreeMap<Name, NodeId>,
) -> Vec<NameChange> {
    let mut gone: BTreeSet<&Name> =
        before.keys().filter(|name| !after.contains_key(name)).collect();
    let mut changes = Vec::new();
    for (name, node) in after.iter().filter(|(name, node)| before.get(name) != Some(node)) {
        let removed = gone.iter().copied().find(|former| before[*former] == *node);
        gone.retain(|former| Some(*former) != removed);
        changes.push(NameChange::new(removed.cloned(), Some((name.clone(), *node))));
    }
    changes.extend(gone.into_iter().map(|name| NameChange::new(Some(name.clone()), None)));
    changes
}
