//! Reading a piece, and getting it from its parity or its spare if it is damaged.

use std::ops::Range;

use bytes::Bytes;
use onefold_worker::blocking;

use crate::piece::Piece;
use crate::repository::IS_CUT_OFF;
use crate::{Error, Repository, parity};

const IS_CHANGED: &str = "does not match its checksum";

/// Where the parity of a piece lies in the pack, if it has one.
fn parity_range(piece: Piece) -> Option<Range<u64>> {
    let end = u64::from(piece.offset);
    Some(end.checked_sub(parity::bytes(piece.stored_bytes as usize) as u64)?..end)
}

impl Repository {
    /// The bytes of a piece, checked.
    pub(crate) async fn read(&self, piece: Piece) -> Result<Bytes, Error> {
        let error = match self.read_packed(piece).await {
            Err(error) if error.is_damage() && self.recovers => error,
            read => return read,
        };
        if let Some(plain) = self.read_repaired(piece).await? {
            tracing::error!("{error}; its parity makes up for that");
            return Ok(plain);
        }
        let Some(plain) = self.read_spare(piece).await? else { return Err(error) };
        tracing::warn!("{error}; a second copy is used");
        Ok(plain)
    }

    /// The bytes of a piece, if neither it nor its parity is damaged.
    pub(crate) async fn read_with_parity(&self, piece: Piece) -> Result<Bytes, Error> {
        let Some(range) = parity_range(piece) else { return self.read_packed(piece).await };
        let mut front = self.read_range(piece.pack, range.start..piece.end()).await?;
        let stored = front.split_off((range.end - range.start) as usize);
        let plain = self.decode(piece, stored.clone()).await?;
        if parity::is_present(&front, stored.len())
            && front != blocking(move || parity::encode(&stored)).await
        {
            return Err(Error::damaged(piece.pack.object(), IS_CHANGED));
        }
        Ok(plain)
    }

    async fn read_packed(&self, piece: Piece) -> Result<Bytes, Error> {
        let stored = self.read_range(piece.pack, piece.offset.into()..piece.end()).await?;
        self.decode(piece, stored).await
    }

    async fn decode(&self, piece: Piece, stored: Bytes) -> Result<Bytes, Error> {
        let codec = self.codec.clone();
        let plain = blocking(move || codec.decode(&piece.digest, piece.plain_bytes, stored)).await;
        plain.ok_or_else(|| Error::damaged(piece.pack.object(), IS_CHANGED))
    }

    async fn read_repaired(&self, piece: Piece) -> Result<Option<Bytes>, Error> {
        let Some(range) = parity_range(piece) else { return Ok(None) };
        let repaired = async {
            let front = self.read_range(piece.pack, range).await?;
            if !parity::is_present(&front, piece.stored_bytes as usize) {
                return Ok(None);
            }
            let stored = self.read_around_bad_sector(piece).await?;
            let stored = blocking(move || parity::repair(&front, stored)).await;
            self.decode(piece, stored).await.map(Some)
        };
        repaired.await.or_else(|error| if error.is_damage() { Ok(None) } else { Err(error) })
    }

    /// The stored bytes of a piece, with zeros for as many unreadable blocks as its parity can rebuild.
    async fn read_around_bad_sector(&self, piece: Piece) -> Result<Vec<u8>, Error> {
        let whole = u64::from(piece.offset)..piece.end();
        match self.read_range(piece.pack, whole.clone()).await {
            Err(Error::Damaged { problem, .. }) if problem != IS_CUT_OFF => {}
            read => return read.map(Vec::from),
        }
        let block_bytes = parity::block_bytes(piece.stored_bytes as usize);
        let mut stored = Vec::new();
        let mut unreadable = 0;
        for start in whole.step_by(block_bytes) {
            let end = piece.end().min(start + block_bytes as u64);
            match self.read_range(piece.pack, start..end).await {
                Err(error) if error.is_damage() && unreadable < parity::PARITY_BLOCKS => {
                    unreadable += 1;
                    stored.resize(stored.len() + (end - start) as usize, 0);
                }
                block => stored.extend_from_slice(&block?),
            }
        }
        Ok(stored)
    }
}
