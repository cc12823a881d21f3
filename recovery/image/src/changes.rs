//! Reading only what has changed in a bucket since an earlier image, by the bucket's journal.

use std::collections::BTreeMap;

use async_trait::async_trait;
use bytes::Bytes;
use futures::stream::BoxStream;
pub use onefold_files::Scope;
use onefold_files::journal::ChangeCursor;

use crate::{BucketImage, ImageError};

/// A bucket with fewer files is always read whole, which takes a single call.
pub const JOURNALED_FILES_MIN: u64 = 256;

/// Most [bytes](Scopes::bytes) of the changed keys that a reader holds.
pub const SCOPES_BYTES_MAX: u64 = 128 << 20;

/// Where the journals of an image's buckets end, by bucket.
pub type Positions = BTreeMap<String, ChangeCursor>;

/// An image that can tell how its buckets differ from those of an earlier one.
#[async_trait]
pub trait Journals: Send + Sync {
    /// Leaves out small buckets and those without a journal, and all if the cluster cannot tell.
    async fn positions(&self) -> Positions;

    /// Outside these scopes the bucket has the same versions as at that position, although their bytes may lie
    /// elsewhere. Nothing if the journal cannot tell, or the whole listing is cheaper.
    async fn changed_since(&self, bucket: &BucketImage, since: &ChangeCursor) -> Option<Scopes>;

    /// The bucket's settings, and its entries within the scopes.
    fn pages_within<'a>(
        &'a self,
        bucket: &'a str,
        scopes: &'a Scopes,
    ) -> BoxStream<'a, Result<Bytes, ImageError>>;
}

/// A set of keys, as single keys and prefixes that are ascending and disjoint.
///
/// It always has the empty key. A bucket that was made of a folder may have a marker there which no load takes, and
/// which a comparison has to see so that its totals add up.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Scopes(Vec<Scope>);

impl Scopes {
    /// The union of scopes in any order.
    pub fn new(mut scopes: Vec<Scope>) -> Self {
        scopes.push(Scope::Key(String::new()));
        scopes.retain(|scope| *scope != Scope::Settings);
        // A prefix comes before the key that equals it.
        scopes.sort_by(|a, b| a.start().cmp(b.start()).then_with(|| b.cmp(a)));
        scopes.dedup_by(|later, earlier| earlier.contains(later.start()));
        Self(scopes)
    }

    /// The keys that either has.
    #[must_use]
    pub fn union(mut self, other: Self) -> Self {
        self.0.extend(other.0);
        Self::new(self.0)
    }

    /// In their order; never empty.
    pub fn as_slice(&self) -> &[Scope] {
        &self.0
    }

    /// Whether one of the scopes has this key.
    pub fn contains(&self, key: &str) -> bool {
        let after = self.0.partition_point(|scope| scope.start() <= key);
        self.0[..after].last().is_some_and(|scope| scope.contains(key))
    }

    /// The memory that it takes.
    pub fn bytes(&self) -> u64 {
        bytes_of(&self.0)
    }
}

pub(crate) fn bytes_of(scopes: &[Scope]) -> u64 {
    scopes.iter().map(|scope| (size_of::<Scope>() + scope.start().len()) as u64).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_union_has_exactly_the_keys_of_its_scopes() {
        let keys = ["", "a", "a/", "a/b", "a/b/", "a0"];
        let mut all = Vec::from(keys.map(|key| Scope::Key(key.to_owned())));
        all.extend(["", "a/", "a/b/"].map(|key| Scope::Prefix(key.to_owned())));
        for choice in 0..1 << all.len() {
            let chosen = (0..all.len()).filter(|bit| choice >> bit & 1 == 1);
            let chosen: Vec<_> = chosen.map(|bit| all[bit].clone()).collect();
            let union = Scopes::new(chosen.clone());
            for key in keys.into_iter().chain(["a/b/c", "a/c", "b"]) {
                let is_in = key.is_empty() || chosen.iter().any(|scope| scope.contains(key));
                let holders = union.as_slice().iter().filter(|scope| scope.contains(key));
                assert_eq!(holders.count(), usize::from(is_in), "{key:?} in {chosen:?}");
                assert_eq!(union.contains(key), is_in, "{key:?} in {chosen:?}");
            }
        }
    }
}
