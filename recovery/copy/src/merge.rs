//! Two listings side by side.
//!
//! Some stores list in another order, or leave keys out. A name then comes twice or with a side missing, so a missing
//! side is only a reason to ask for that key.

use futures::stream::{self, BoxStream, Fuse, LocalBoxStream};
use futures::{Stream, StreamExt, TryStreamExt};
use onefold_files::{FileInfo, FilePath, FileSystem, FilesError, ListRequest};

/// What the two sides have under one name.
#[derive(Debug, PartialEq, Eq)]
pub struct Pair<S, T> {
    /// The name, below the folder of each side.
    pub name: String,
    /// What the source has.
    pub source: Option<S>,
    /// What the target has.
    pub target: Option<T>,
    /// Whether the target has listed nothing at all.
    pub is_target_empty: bool,
}

struct Listing<'a, I, E> {
    items: Fuse<LocalBoxStream<'a, Result<(String, I), E>>>,
    head: Option<(String, I)>,
}

impl<'a, I, E> Listing<'a, I, E> {
    fn new(items: impl Stream<Item = Result<(String, I), E>> + 'a) -> Self {
        Self { items: items.boxed_local().fuse(), head: None }
    }

    async fn peek(&mut self) -> Result<Option<&str>, E> {
        if self.head.is_none() {
            self.head = self.items.try_next().await?;
        }
        Ok(self.head.as_ref().map(|(name, _)| name.as_str()))
    }

    fn take(&mut self, name: &str) -> Option<I> {
        self.head.take_if(|(own, _)| own == name).map(|(_, item)| item)
    }
}

/// The names of two listings in ascending order.
///
/// The target's listing is always ahead of the last pair, so it never shows what was copied for the pairs so far.
pub struct Merge<'a, S, T, E> {
    source: Listing<'a, S, E>,
    target: Listing<'a, T, E>,
    is_target_empty: bool,
}

impl<'a, S: 'a, T: 'a, E: 'a> Merge<'a, S, T, E> {
    /// Merges two streams of names with their items.
    pub fn new(
        source: impl Stream<Item = Result<(String, S), E>> + 'a,
        target: impl Stream<Item = Result<(String, T), E>> + 'a,
    ) -> Self {
        Self { source: Listing::new(source), target: Listing::new(target), is_target_empty: true }
    }

    /// The next name.
    ///
    /// # Errors
    /// When a listing fails.
    pub async fn next_pair(&mut self) -> Result<Option<Pair<S, T>>, E> {
        let in_source = self.source.peek().await?;
        let in_target = self.target.peek().await?;
        self.is_target_empty &= in_target.is_none();
        let Some(name) = in_source.into_iter().chain(in_target).min() else { return Ok(None) };
        let name = name.to_owned();
        let source = self.source.take(&name);
        let target = self.target.take(&name);
        self.target.peek().await?;
        Ok(Some(Pair { name, source, target, is_target_empty: self.is_target_empty }))
    }

    /// All names as a stream.
    pub fn pairs(self) -> LocalBoxStream<'a, Result<Pair<S, T>, E>> {
        let next = async |mut merge: Self| Ok(merge.next_pair().await?.map(|pair| (pair, merge)));
        stream::try_unfold(self, next).boxed_local()
    }
}

/// The files of a cluster whose keys begin with that of a path, page by page.
pub fn files_below<'a>(
    files: &'a dyn FileSystem,
    path: &FilePath,
) -> BoxStream<'a, Result<(String, FileInfo), FilesError>> {
    let first = ListRequest {
        bucket: path.bucket().to_owned(),
        prefix: path.key().to_owned(),
        limit: usize::MAX,
        ..ListRequest::default()
    };
    let pages = stream::try_unfold(Some(first), move |request| async move {
        let Some(request) = request else { return Ok::<_, FilesError>(None) };
        let page = files.list(request.clone()).await?;
        let next = page.next.map(|last| ListRequest { start_after: Some(last), ..request });
        let entries = page.entries.into_iter().map(|entry| Ok((entry.key, entry.info)));
        Ok(Some((stream::iter(entries), next)))
    });
    pages.try_flatten().boxed()
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn merged(source: &[&str], target: &[&str]) -> Vec<String> {
        let listing = |names: &[&str]| {
            stream::iter(Vec::from_iter(
                names.iter().map(|name| Ok::<_, ()>(((*name).to_owned(), ()))),
            ))
        };
        let pairs: Vec<_> =
            Merge::new(listing(source), listing(target)).pairs().try_collect().await.unwrap();
        let sides = |pair: &Pair<(), ()>| match (pair.source, pair.target) {
            (Some(()), Some(())) => "both",
            (Some(()), None) => "source",
            (None, _) => "target",
        };
        pairs.iter().map(|pair| format!("{} {}", pair.name, sides(pair))).collect()
    }

    #[tokio::test]
    async fn every_name_comes_with_its_sides_even_if_a_listing_is_out_of_order() {
        assert_eq!(merged(&["a", "c"], &["b", "c"]).await, ["a source", "b target", "c both"]);
        assert_eq!(merged(&["b", "a"], &["a", "b"]).await, ["a target", "b both", "a source"]);
    }
}
