//! A folder of chunks, and the marker that names its cluster, node and disk. Blocks the calling thread.

use std::fs::{self, File, Permissions};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

use onefold_disk::Room;
use onefold_types::{ChunkId, ClusterId, NodeId};
use rustix::fs::{Access, access};

use super::error::StoreError;
use super::keys::WrappedKeys;
use super::queue::Progress;

/// The file that says whose folder it is.
pub(super) const MARKER: &str = "chunks.format";

/// The file that says how far the replicas are verified.
pub(super) const SCRUB: &str = "scrub";

/// The file that says how far the namespace was.
pub(super) const WATERMARKS: &str = "watermarks";

/// The file that is written to see whether the disk still works.
const PROBE: &str = "probe";

/// Where the replicas go that a node had before it was renewed.
const ASIDE: &str = "set-aside";

/// The format of the folder.
pub(super) const FOLDER_FORMAT: u32 = 1;

/// Which disk a folder is, and whose. Releases up to 0.2.0 neither write nor read it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Label {
    pub(super) disk: u64,
    pub(super) node: NodeId,
    /// Of the node's data directory.
    pub(super) incarnation: u64,
}

/// A folder whose disk was recognized.
pub(super) struct Folder {
    path: PathBuf,
    cluster: ClusterId,
    label: Label,
    /// Device and inode. Open files stay on that file system, whatever is mounted there later.
    place: (u64, u64),
}

impl Folder {
    /// The folder that has this label.
    pub(super) fn open(path: &Path, cluster: ClusterId, label: Label) -> Result<Self, StoreError> {
        let place = place_of(path).map_err(StoreError::io(path))?;
        let folder = Self { path: path.to_owned(), cluster, label, place };
        folder.check_present().map(|()| folder)
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    pub(super) fn place(&self) -> (u64, u64) {
        self.place
    }

    pub(super) fn device(&self) -> u64 {
        self.place.0
    }

    /// Checks that the path still leads to the disk, and not to the empty mount point below it.
    pub(super) fn check_present(&self) -> Result<(), StoreError> {
        match read_label(&self.path, self.cluster) {
            Ok(Some(label))
                if label == self.label && place_of(&self.path).ok() == Some(self.place) =>
            {
                Ok(())
            }
            Err(error @ StoreError::Io { .. }) => Err(error),
            _ => Err(StoreError::Missing(self.path.clone())),
        }
    }

    /// Checks that the disk takes a write. One that is merely full passes.
    pub(super) fn probe(&self) -> Result<(), StoreError> {
        self.check_present()?;
        let path = self.path.join(PROBE);
        let written = File::create(&path).and_then(|mut file| {
            file.write_all(PROBE.as_bytes())?;
            onefold_disk::sync_data(&file, &path)?;
            fs::remove_file(&path)
        });
        written.or_else(|error| match error.kind() {
            ErrorKind::StorageFull | ErrorKind::QuotaExceeded => Ok(()),
            _ => Err(StoreError::io(&self.path)(error)),
        })
    }

    /// Whether the system says that writes would fail. It answers without touching the disk.
    pub(super) fn refuses_writes(&self) -> bool {
        access(&self.path, Access::WRITE_OK).is_err()
    }

    pub(super) fn room(&self) -> Result<Room, StoreError> {
        self.check_present()?;
        Room::of(&self.path).map_err(StoreError::io(&self.path))
    }

    /// The chunks that have a file, in order, by the names alone. Removes what a crash left half made.
    pub(super) fn list(&self, progress: Progress<'_>) -> Result<Vec<ChunkId>, StoreError> {
        let io = StoreError::io(&self.path);
        // The last process may have died between naming a replica and the sync of that name.
        onefold_disk::sync_folder(&self.path).map_err(io)?;
        let mut chunks = Vec::new();
        for name in names(&self.path).map_err(io)? {
            let name = name.map_err(io)?;
            match named(&name) {
                Some((chunk, "chunk" | "damaged")) => chunks.push(chunk),
                // Never acknowledged to anybody.
                Some((_, "new" | "copy")) => fs::remove_file(self.path.join(name)).map_err(io)?,
                _ => {}
            }
            progress();
        }
        chunks.sort_unstable();
        chunks.dedup();
        Ok(chunks)
    }

    /// The chunks that have a replica, in order. Changes nothing.
    pub(super) fn list_read_only(
        &self,
        progress: Progress<'_>,
    ) -> Result<Vec<ChunkId>, StoreError> {
        let io = StoreError::io(&self.path);
        let mut chunks = Vec::new();
        for name in names(&self.path).map_err(io)? {
            if let Some((chunk, "chunk")) = named(&name.map_err(io)?) {
                chunks.push(chunk);
            }
            progress();
        }
        chunks.sort_unstable();
        Ok(chunks)
    }

    /// Makes an empty disk nobody's.
    pub(super) fn erase_label(&self) -> Result<(), StoreError> {
        self.check_present()?;
        let remove = |name| onefold_disk::remove_file(&self.path.join(name));
        [SCRUB, WATERMARKS, MARKER]
            .into_iter()
            .try_for_each(remove)
            .map_err(StoreError::io(&self.path))
    }
}

pub(super) fn place_of(path: &Path) -> io::Result<(u64, u64)> {
    fs::metadata(path).map(|it| (it.dev(), it.ino()))
}

/// The file of a chunk with this extension.
pub(super) fn path_of(folder: &Path, chunk: ChunkId, extension: &str) -> PathBuf {
    folder.join(format!("{:016x}.{extension}", chunk.0))
}

/// The chunk that a file's name says, and the extension, which says what the file is to it.
pub(super) fn named(name: &str) -> Option<(ChunkId, &str)> {
    let (stem, extension) = name.split_once('.').filter(|(stem, _)| stem.len() == 16)?;
    Some((ChunkId(u64::from_str_radix(stem, 16).ok()?), extension))
}

/// The names in a folder, but for those of its own bookkeeping and what formatting leaves.
pub(super) fn names(folder: &Path) -> io::Result<impl Iterator<Item = io::Result<String>>> {
    let is_bookkeeping = |name: &String| {
        [MARKER, SCRUB, WATERMARKS, PROBE, ASIDE, "lost+found"]
            .contains(&name.strip_suffix(".new").unwrap_or(name))
    };
    let all =
        fs::read_dir(folder)?.map(|it| it.map(|it| it.file_name().to_string_lossy().into_owned()));
    Ok(all.filter(move |name| !name.as_ref().is_ok_and(is_bookkeeping)))
}

/// Moves all replicas to where nobody uses them; they may be under another key.
pub(super) fn set_aside(folder: &Path, owner: NodeId, progress: Progress<'_>) -> io::Result<()> {
    let aside = folder.join(ASIDE).join(format!("node-{owner}"));
    onefold_disk::create_folders(&aside)?;
    // The marker may have the only copy of their key.
    onefold_disk::replace(&aside.join(MARKER), &fs::read(folder.join(MARKER))?)?;
    for name in names(folder)? {
        let name = name?;
        if named(&name).is_some() {
            fs::rename(folder.join(&name), aside.join(&name))?;
        }
        progress();
    }
    tracing::warn!(
        "the replicas of the former node {owner} are in {}; delete that when `onefold status` finds \
         nothing wrong",
        aside.display()
    );
    onefold_disk::sync_folder(&aside)?;
    onefold_disk::sync_folder(folder)
}

/// Makes the folder a disk of a node, and keeps the machine's other users out of it.
pub(super) fn write_label(
    folder: &Path,
    cluster: ClusterId,
    label: Label,
    keys: &WrappedKeys,
) -> io::Result<()> {
    if fs::metadata(folder)?.mode() & 0o007 != 0
        && let Err(error) = fs::set_permissions(folder, Permissions::from_mode(0o700))
    {
        tracing::warn!("run `chmod 700` on {}, which others may read: {error}", folder.display());
    }
    let Label { disk, node, incarnation } = label;
    let text = format!(
        "onefold chunks {FOLDER_FORMAT}\ncluster {cluster}\ndisk {disk:016x}\nnode {node}\n\
         incarnation {incarnation:016x}\n{}",
        keys.lines()
    );
    onefold_disk::replace(&folder.join(MARKER), text.as_bytes())
}

/// The node that the label of a folder names, whatever its cluster.
pub(super) fn owner(folder: &Path) -> Option<NodeId> {
    marker_field(folder, "node ")?.parse().ok().map(NodeId)
}

/// The cluster that the marker of a folder names.
pub(super) fn cluster(folder: &Path) -> Option<ClusterId> {
    u64::from_str_radix(&marker_field(folder, "cluster ")?, 16).ok().map(ClusterId)
}

fn marker_field(folder: &Path, name: &str) -> Option<String> {
    let text = fs::read_to_string(folder.join(MARKER)).ok()?;
    text.lines().find_map(|line| line.strip_prefix(name)).map(str::to_owned)
}

/// The label of a folder of this cluster; none if an earlier release made it.
pub(super) fn read_label(folder: &Path, cluster: ClusterId) -> Result<Option<Label>, StoreError> {
    let foreign =
        |reason: &str| StoreError::Foreign { path: folder.to_owned(), reason: reason.to_owned() };
    let text = fs::read_to_string(folder.join(MARKER)).map_err(|error| match error.kind() {
        ErrorKind::NotFound => foreign("chunks.format does not exist"),
        ErrorKind::InvalidData => foreign("chunks.format is not text"),
        _ => StoreError::io(folder)(error),
    })?;
    let mut lines = text.lines();
    let has_label = lines.clone().nth(2).is_some();
    let mut field = |name: &str| lines.next()?.strip_prefix(name)?.strip_prefix(' ');
    let format = field("onefold chunks");
    let format = format.ok_or_else(|| foreign("its first line is not that of Onefold"))?;
    if format != FOLDER_FORMAT.to_string() {
        return Err(StoreError::Newer { path: folder.to_owned(), found: format.to_owned() });
    }
    let found = field("cluster").ok_or_else(|| foreign("it names no cluster"))?;
    if found != cluster.to_string() {
        let (path, found) = (folder.to_owned(), found.to_owned());
        return Err(StoreError::OtherCluster { path, found, expected: cluster });
    }
    if !has_label {
        return Ok(None);
    }
    let mut number = |name, radix| u64::from_str_radix(field(name)?, radix).ok();
    match (number("disk", 16), number("node", 10).map(NodeId), number("incarnation", 16)) {
        (Some(disk), Some(node), Some(incarnation)) => Ok(Some(Label { disk, node, incarnation })),
        // A folder without a label is taken unseen. This one may be another node's, under another key.
        _ => Err(foreign("its label is damaged")),
    }
}
