//! The keys of an encrypted disk. They lie in its marker, wrapped, so that the disk outlives the data directory of
//! its node. Blocks the calling thread.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Read};
use std::path::Path;

use onefold_cipher::{Key, Vault};

use super::error::StoreError;
use super::folder::MARKER;

/// The file of a data directory that has its key, wrapped in the operator's.
const DATA_KEY_FILE: &str = "data.key";

/// How the marker's lines begin.
const NODE_KEY_LINE: &str = "node-key ";
const DISK_KEY_LINE: &str = "disk-key ";

/// More than a key takes in any encoding.
const KEY_FILE_BYTES_MAX: u64 = 4096;

/// What a marker says of keys; nothing on a plain disk.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct WrappedKeys {
    /// The node's key, wrapped in the operator's.
    node: Option<String>,
    /// The key of the files, wrapped in the node's. Only a disk that was taken over has one of its own.
    disk: Option<String>,
}

impl WrappedKeys {
    /// Those of a folder; none if it has no marker.
    pub(super) fn read(folder: &Path) -> Result<Self, StoreError> {
        let bytes = match fs::read(folder.join(MARKER)) {
            Ok(bytes) => bytes,
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Self::default()),
            Err(error) => return Err(StoreError::io(folder)(error)),
        };
        let text = String::from_utf8_lossy(&bytes);
        let field =
            |name: &str| text.lines().find_map(|line| line.strip_prefix(name)).map(str::to_owned);
        Ok(Self { node: field(NODE_KEY_LINE), disk: field(DISK_KEY_LINE) })
    }

    /// As the marker has them.
    pub(super) fn lines(&self) -> String {
        let mut lines = String::new();
        for (name, key) in [(NODE_KEY_LINE, &self.node), (DISK_KEY_LINE, &self.disk)] {
            if let Some(key) = key {
                lines.extend([name, key.as_str(), "\n"]);
            }
        }
        lines
    }

    /// The same with the node's key as its data directory has it now. That changes with the operator's key.
    pub(super) fn with_key_of(self, data_dir: &Path) -> Self {
        let current = fs::read_to_string(data_dir.join(DATA_KEY_FILE)).ok();
        let node = current.map(|text| text.trim().to_owned()).or(self.node);
        Self { node, disk: self.disk }
    }

    /// Whether the node's key is not that of this data directory. An earlier key of the operator looks the same.
    pub(super) fn names_other_node(&self, data_dir: &Path) -> bool {
        self.node.is_some() && self.node != Self::default().with_key_of(data_dir).node
    }

    /// Only the key of the files, and only if this node can unwrap it.
    pub(super) fn opened_by(self, node_vault: &Vault) -> Self {
        let opens = |wrapped: &String| {
            node_vault.key().is_some_and(|node_key| node_key.unwrap_key(wrapped).is_some())
        };
        Self { node: None, disk: self.disk.filter(opens) }
    }

    /// What opens the files for the disk's own node.
    pub(super) fn vault(&self, folder: &Path, node_vault: &Vault) -> Result<Vault, StoreError> {
        let Some(wrapped) = &self.disk else { return Ok(node_vault.clone()) };
        let reason = "has a key in chunks.format that this node cannot open; if you have a copy of that file, put it \
                      back. Otherwise give the disk up with `onefold disk remove --force`, and keep its files \
                      until `onefold fs unavailable` names none";
        let key = node_vault.key().and_then(|node_key| node_key.unwrap_key(wrapped));
        key.map(Vault::new).ok_or_else(|| StoreError::Refused(folder.to_owned(), reason))
    }

    /// The keys of the same files at another node. `key_file` has the operator's key of the former one.
    pub(super) fn handed_over(
        &self,
        folder: &Path,
        key_file: &Path,
        node_vault: &Vault,
    ) -> Result<Self, StoreError> {
        let refused = |reason: &'static str| StoreError::Refused(folder.to_owned(), reason);
        let Some(wrapped) = &self.node else {
            return Err(refused("has no key in chunks.format; leave out --former-key-file"));
        };
        let Some(node_key) = node_vault.key() else {
            return Err(refused("is encrypted, and this node is not; add it to one that is"));
        };
        let operator_key =
            read_key(key_file).map_err(|error| StoreError::KeyFile(key_file.to_owned(), error))?;
        let Some(former_key) = operator_key.unwrap_key(wrapped) else {
            return Err(refused(
                "does not open with this key; give the one with which its former node last ran",
            ));
        };
        let files_vault = self.vault(folder, &Vault::new(former_key))?;
        let disk = files_vault.key().map(|files_key| node_key.wrap(files_key));
        Ok(Self { node: None, disk })
    }
}

fn read_key(path: &Path) -> io::Result<Key> {
    // Opening a pipe would hold up one of the disk's threads for ever.
    if !path.is_absolute() || !fs::metadata(path)?.is_file() {
        return Err(io::Error::other("it is not the absolute path of a regular file"));
    }
    let mut content = Vec::new();
    File::open(path)?.take(KEY_FILE_BYTES_MAX).read_to_end(&mut content)?;
    Key::parse(&content).ok_or_else(|| io::Error::other("it holds no key of 32 bytes"))
}
