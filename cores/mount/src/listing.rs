//! Open directories, of which one page at a time is in memory.
//!
//! A position stands for the name behind which the listing goes on, so it stays right while entries come and go.

use alloc::collections::{BTreeMap, VecDeque};
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::time::Duration;

use onefold_files_api::mount::{Ino, Named, Outcome, Question, Refusal};

use crate::inode::{CACHE_TIME, Inode, Moment, Remover};
use crate::{Attr, Error, HandleId, Host, Mount, Mutex, Result, names};

/// The positions of `.` and `..` come first.
const DOTS: u64 = 2;

/// The kernel fails a whole listing for a longer name.
const SHOWN_BYTES_MAX: usize = 1024;

/// The memory for the positions of one open directory, and what each counts beside its name.
const POSITIONS_BYTES_MAX: usize = 32 << 20;
const POSITION_BYTES: usize = 96;

pub(crate) struct Listing<H: Host> {
    directory: Arc<Inode<H>>,
    page: Mutex<H, Option<Arc<Page>>>,
    positions: Mutex<H, Positions>,
}

struct Page {
    /// The position before its first entry.
    start: u64,
    entries: Vec<Entry>,
    /// The name after which the next page begins.
    next: Option<String>,
    as_of: Moment,
}

struct Entry {
    shown: Vec<u8>,
    named: Named,
    /// The position behind it.
    position: u64,
}

impl Page {
    /// How many of its entries lie before a position, if it has that position.
    fn count_before(&self, position: u64) -> Option<usize> {
        if position == self.start {
            return Some(0);
        }
        self.entries.iter().position(|entry| entry.position == position).map(|index| index + 1)
    }

    fn end(&self) -> u64 {
        self.entries.last().map_or(self.start, |entry| entry.position)
    }
}

/// The names that a listing has met, numbered in that order from behind [`DOTS`] on.
#[derive(Default)]
struct Positions {
    /// How many of the oldest were dropped to stay within the bound.
    forgotten: u64,
    names: VecDeque<Arc<str>>,
    by_name: BTreeMap<Arc<str>, u64>,
    bytes: usize,
}

impl Positions {
    fn behind(&mut self, name: &str) -> u64 {
        if let Some(position) = self.by_name.get(name) {
            return *position;
        }
        let name = Arc::<str>::from(name);
        self.bytes += name.len() + POSITION_BYTES;
        self.names.push_back(name.clone());
        let position = DOTS + self.forgotten + self.names.len() as u64;
        self.by_name.insert(name, position);
        while self.bytes > POSITIONS_BYTES_MAX
            && let Some(oldest) = self.names.pop_front()
        {
            self.bytes -= oldest.len() + POSITION_BYTES;
            self.by_name.remove(&oldest);
            self.forgotten += 1;
        }
        position
    }

    /// Nothing for the start, and for a position that was not given out yet. One that is forgotten is refused, since
    /// a guess would skip or repeat entries.
    fn name_before(&self, position: u64) -> Result<Option<String>> {
        let Some(number) = position.checked_sub(DOTS + 1) else { return Ok(None) };
        let index = number.checked_sub(self.forgotten).ok_or(Refusal::Invalid)?;
        let name = usize::try_from(index).ok().and_then(|index| self.names.get(index));
        Ok(name.map(|name| String::from(&**name)))
    }
}

impl<H: Host> Mount<H> {
    /// Fails if others have removed a directory. The kernel looks its name up again when opening it fails, but not
    /// when reading it does.
    pub async fn check_not_removed(&self, ino: Ino) -> Result<()> {
        let directory = self.inode(ino)?;
        let is_removed_here = directory.with(|state| state.removed_by == Some(Remover::ThisMount));
        if self.exclusive.is_some() || is_removed_here {
            return Ok(());
        }
        self.revalidate(&[directory]).await
    }

    /// opendir(3).
    pub fn open_directory(&self, ino: Ino) -> Result<HandleId> {
        let listing = Listing {
            directory: self.inode(ino)?,
            page: Default::default(),
            positions: Default::default(),
        };
        let handle = HandleId(self.moment().number);
        self.listings.lock().insert(handle, Arc::new(listing));
        Ok(handle)
    }

    /// closedir(3).
    pub fn close_directory(&self, handle: HandleId) {
        self.listings.lock().remove(&handle);
    }

    /// The page that follows a name, behind which lies the position `start`.
    async fn page_after(
        &self,
        listing: &Listing<H>,
        after: Option<String>,
        start: u64,
    ) -> Result<Arc<Page>> {
        let as_of = self.moment();
        let question = |directory| Question::List { directory, after: after.clone() };
        let (outcome, _) = self.ask_about(&listing.directory, question).await?;
        let Outcome::Entries { entries: found, more } = outcome else {
            return Err(Error::unexpected());
        };
        let are_all = after.is_none() && !more;
        self.if_exclusive(|state| {
            state.entries.note_listed(listing.directory.ino, &found, are_all, as_of, self.moment())
        });
        let next = found.last().filter(|_| more).map(|named| named.name.clone());
        let mut positions = listing.positions.lock();
        let mut entries = Vec::with_capacity(found.len());
        for named in found {
            let shown = names::shown(&named.name, named.is_shadowed);
            if shown.len() <= SHOWN_BYTES_MAX {
                entries.push(Entry { shown, position: positions.behind(&named.name), named });
            }
        }
        Ok(Arc::new(Page { start, entries, next, as_of }))
    }

    /// The page with the entries that follow a position, and how many of its entries come before those.
    async fn page_at(&self, listing: &Listing<H>, position: u64) -> Result<(Arc<Page>, usize)> {
        // rewinddir(3) shows the directory as it is now.
        let known = listing.page.lock().clone().filter(|_| position > 0);
        let position = position.max(DOTS);
        let mut page = match known.filter(|page| page.count_before(position).is_some()) {
            Some(page) => page,
            None => {
                let after = listing.positions.lock().name_before(position)?;
                let start = if after.is_some() { position } else { DOTS };
                self.page_after(listing, after, start).await?
            }
        };
        loop {
            // A position from another descriptor is reached by counting.
            let before = page.count_before(position).unwrap_or(page.entries.len());
            if before < page.entries.len() || page.next.is_none() {
                return Ok((page, before));
            }
            page = self.page_after(listing, page.next.clone(), page.end()).await?;
        }
    }

    /// Offers the entries from a position on, each with the position behind it, until `take` declines one. None
    /// means the end. All that are taken but `.` and `..` count a reference.
    pub async fn read_directory(
        &self,
        handle: HandleId,
        position: u64,
        mut take: impl FnMut(&[u8], Attr, u64) -> bool,
    ) -> Result<()> {
        let listing = self.listings.lock().get(&handle).cloned().ok_or(Error::BadHandle)?;
        let directory = &listing.directory;
        let (page, before) = self.page_at(&listing, position).await?;
        *listing.page.lock() = Some(page.clone());

        let now = self.host.now();
        let (above, entered_at) = directory.with(|it| (it.place.clone(), it.entered_at));
        let dots =
            [(".", directory, 1), ("..", above.as_ref().map_or(directory, |it| &it.0), DOTS)];
        if !dots
            .iter()
            .skip(position as usize)
            .all(|(name, it, next)| take(name.as_bytes(), it.attr(now), *next))
        {
            return Ok(());
        }
        // The kernel must not get a name back that it has removed since.
        let valid_until =
            if entered_at > page.as_of { Duration::ZERO } else { page.as_of.time + CACHE_TIME };
        let mut open = Vec::new();
        for Entry { shown, named, position } in &page.entries[before..] {
            let inode = self.remember_found(directory, named.name.clone(), named.stat, page.as_of);
            let attr = Attr { valid_for: valid_until.saturating_sub(now), ..inode.attr(now) };
            if !take(shown, inode.entry(attr), *position) {
                self.forget(named.stat.ino, 1);
                break;
            }
            if inode.is_open() {
                open.push(inode);
            }
        }
        for inode in open {
            self.tell_kernel(&inode).await;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_position_keeps_its_name_until_it_is_forgotten() {
        let mut positions = Positions::default();
        let first = positions.behind("b");
        let second = positions.behind("a");
        assert_eq!(positions.behind("b"), first);
        assert_eq!(positions.name_before(second), Ok(Some("a".into())));
        assert_eq!(positions.name_before(second + 1), Ok(None));

        let last = positions.behind(&"c".repeat(POSITIONS_BYTES_MAX - 2 * POSITION_BYTES - 1));
        assert_eq!(last, second + 1);
        assert_eq!(positions.name_before(first), Err(Refusal::Invalid.into()));
        assert_eq!(positions.name_before(second), Ok(Some("a".into())));
    }
}
