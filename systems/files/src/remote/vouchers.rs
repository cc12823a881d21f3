//! How a client shows any node that it may read some extents.
//!
//! A read names chunks, and no rights are written in those. So whoever opens a file without being allowed
//! everything gets a voucher for each extent, as the body of the answer, and sends it with each piece.
//! A writer gets them likewise for what it has stored, and shows them to the node where it resumes.

use std::collections::BTreeMap;

use bytes::Bytes;
use onefold_cipher::Key;

use crate::content::{Content, Extent};

pub(super) const VOUCHER_BYTES: usize = 16;
type Voucher = [u8; VOUCHER_BYTES];

/// Makes and checks the vouchers of one user.
pub struct Issuer(Key);

impl Issuer {
    /// `secret` is known to all nodes and no client.
    pub fn new(secret: &Key, user: &str) -> Self {
        Self(Key::new(secret.derive("reader", user.as_bytes())))
    }

    fn voucher(&self, Extent { chunk, offset, length }: &Extent) -> Voucher {
        let packed = u128::from(chunk.0) << 64 | u128::from(*offset) << 32 | u128::from(*length);
        *self.0.derive("extent", &packed.to_be_bytes()).first_chunk().expect("it is longer")
    }

    /// The body of the answer that opens a file.
    pub fn issue(&self, content: &Content) -> Bytes {
        content.extents.iter().flat_map(|it| self.voucher(it)).collect()
    }

    /// Whether the body of a read vouches for all its pieces.
    pub fn accepts(&self, pieces: &[Extent], body: &[u8]) -> bool {
        let shown: Vec<(Extent, Voucher)> = postcard::from_bytes(body).unwrap_or_default();
        let mut shown = shown.into_iter();
        pieces.iter().filter(|it| !it.is_zeros()).all(|piece| {
            // As numbers, so that the time tells nothing of how much was right.
            shown.next().is_some_and(|(whole, voucher)| {
                holds(&whole, piece)
                    && u128::from_ne_bytes(voucher) == u128::from_ne_bytes(self.voucher(&whole))
            })
        })
    }
}

fn holds(whole: &Extent, piece: &Extent) -> bool {
    whole.chunk == piece.chunk && whole.offset <= piece.offset && piece.end() <= whole.end()
}

/// The vouchers of an open file.
#[derive(Default)]
pub(super) struct Wallet(BTreeMap<Extent, Voucher>);

impl Wallet {
    pub(super) fn new(content: &Content, body: &[u8]) -> Self {
        Self(content.extents.iter().copied().zip(body.as_chunks().0.iter().copied()).collect())
    }

    /// The vouchers of several.
    pub(super) fn joined<'a>(wallets: impl Iterator<Item = &'a Self>) -> Self {
        Self(wallets.flat_map(|it| it.0.clone()).collect())
    }

    /// The body of a read.
    pub(super) fn show(&self, pieces: &[Extent]) -> Bytes {
        let find = |piece: &Extent| {
            self.0
                .range(..=Extent { length: u32::MAX, ..*piece })
                .rfind(|(whole, _)| holds(whole, piece))
        };
        let shown: Vec<_> = pieces.iter().filter(|it| !it.is_zeros()).filter_map(find).collect();
        postcard::to_allocvec(&shown).expect("plain data always serializes").into()
    }
}

#[cfg(test)]
mod tests {
    use onefold_types::ChunkId;

    use super::*;

    #[test]
    fn a_voucher_is_for_its_user_and_its_bytes() {
        let at = |offset, length| Extent { chunk: ChunkId(7), offset, length };
        let (secret, content) =
            (Key::random(), Content::in_chunks(vec![at(100, 50), Extent::zeros(9), at(0, 10)]));
        let (ann, pieces) =
            (Issuer::new(&secret, "ann"), [at(120, 30), Extent::zeros(9), at(0, 1)]);
        let shown = Wallet::new(&content, &ann.issue(&content)).show(&pieces);
        assert!(ann.accepts(&pieces, &shown));
        assert!(!Issuer::new(&secret, "bob").accepts(&pieces, &shown));
        assert!(!ann.accepts(&pieces, b""));
        assert!(!ann.accepts(&[at(120, 31)], &shown) && !ann.accepts(&[at(99, 2)], &shown));
        let wider = Content::in_chunks(vec![at(100, 60)]);
        assert!(!ann.accepts(
            &wider.extents,
            &Wallet::new(&wider, &ann.issue(&content)).show(&wider.extents)
        ));
    }
}
