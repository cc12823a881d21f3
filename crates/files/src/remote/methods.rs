//! The calls of a client of the file system. Numbers 160 to 175.

use onefold_transport::methods;
use serde::{Deserialize, Serialize};

use crate::api::{
    AppendRequest, Appended, FileInfo, FilePath, FilesError, FinishOptions, Request, Response,
    WriteTarget,
};
use crate::content::Extent;
use crate::sessions::Once;

/// Most bytes of a piece that travels between client and node.
pub(super) const TRANSFER_BYTES_MAX: usize = 4 << 20;

/// One piece of a file being written; its bytes are the body.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Piece {
    /// Which file, as the node named it.
    pub(super) writer: u64,
    /// 0, 1, 2, …: a repeated piece is recognised by it.
    pub(super) sequence: u64,
}

/// What a node answers to a call.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Answer {
    /// What the namespace said.
    pub answer: Result<Response, FilesError>,
    /// Whether the node leads the namespace: calls need no further node then.
    pub(crate) is_leader: bool,
}

/// Records to be appended; their bytes are the body.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct AppendCall {
    /// Where they go.
    pub request: AppendRequest,
    pub(crate) once: Once,
    /// A node sends it to the one where appends to the file meet.
    pub(crate) is_forwarded: bool,
}

/// Bytes to be written into a file; they are the body.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct WriteAtCall {
    /// Into which.
    pub file: FilePath,
    pub(crate) offset: u64,
    pub(crate) once: Once,
}

methods! {
    /// Everything that carries no file content.
    160 pub Call "files.call" (Request, Once) => Answer;
    /// Starts a file, to become visible by the command of this name; answers the writer's number.
    161 pub OpenWriter "files.open_writer" (WriteTarget, Once) => Result<u64, FilesError>;
    /// Appends the body to a file being written.
    162 pub WritePiece "files.write" Piece => Result<(), FilesError>;
    /// Makes the file visible.
    163 pub FinishWriter "files.finish" (u64, FinishOptions) => Result<FileInfo, FilesError>;
    /// Gives a file up.
    164 pub AbortWriter "files.abort" u64 => ();
    /// The bytes of these extents, at most `TRANSFER_BYTES_MAX`, as the body.
    165 pub ReadExtents "files.read" Vec<Extent> => Result<(), FilesError>;
    /// Appends the body to a file, once.
    166 pub Append "files.append" AppendCall => Result<Appended, FilesError>;
    /// What became of the command of this name; after `None` it is never carried out.
    168 pub Settle "files.settle" Once => Result<Option<FileInfo>, FilesError>;
    /// Writes the body into a file.
    167 pub WriteAt "files.write_at" WriteAtCall => Result<FileInfo, FilesError>;
}
