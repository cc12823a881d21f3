//! A cipher that hides nothing, and notices sectors that are cut or opened wrongly.

use bytes::Bytes;
use onefold_files_api::sectors::{SEAL_BYTES, SEALED_SECTOR_BYTES, SECTOR_BYTES, layout_header};
use onefold_mount_core::SealingKey;

#[derive(Clone, Copy)]
pub(super) struct Key(pub(super) u64);

impl Key {
    /// What follows a sector of this length.
    fn seal_of(self, length: usize) -> Vec<u8> {
        [self.0, length as u64, u64::MAX, u64::MAX].map(u64::to_le_bytes).concat()
    }

    pub(super) fn open(self, sealed: &[u8]) -> Bytes {
        let mut plain = Vec::new();
        for sector in sealed.chunks(SEALED_SECTOR_BYTES as usize) {
            let (bytes, seal) = sector.split_at(sector.len() - SEAL_BYTES as usize);
            let is_right = seal == self.seal_of(bytes.len()) || sector == vec![0; sector.len()];
            assert!(is_right, "a sector is a hole, or was sealed as a whole with its file's key");
            plain.extend_from_slice(bytes);
        }
        plain.into()
    }
}

impl SealingKey for Key {
    fn id(&self) -> u64 {
        self.0
    }

    fn headers(&self) -> Vec<(String, String)> {
        vec![layout_header(self.0), ("x-onefold-sse-key".into(), self.0.to_string())]
    }

    fn seal(&self, plain: &[u8]) -> Bytes {
        let mut sealed = Vec::new();
        for sector in plain.chunks(SECTOR_BYTES as usize) {
            sealed.extend_from_slice(sector);
            sealed.extend_from_slice(&self.seal_of(sector.len()));
        }
        sealed.into()
    }
}
