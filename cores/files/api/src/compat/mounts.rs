//! Operations of mounts as release 0.3.0 knows them.

use bytes::Bytes;

use crate::mount::Operation;

impl Operation {
    /// Whether it tells a journal that a file is open or closed.
    pub fn needs_journal(&self) -> bool {
        matches!(self, Self::CreateOpen { .. } | Self::WriteOpen { .. } | Self::Close(_))
    }

    /// What does the same to the file without that; nothing if it changes no file.
    pub fn into_former(self) -> Option<Self> {
        match self {
            Self::CreateOpen { place, posix } => {
                Some(Self::Create { place, posix, content: Bytes::new() })
            }
            Self::WriteOpen { file, update, edit } => Some(Self::Write { file, update, edit }),
            Self::Close(_) => None,
            other => Some(other),
        }
    }
}
