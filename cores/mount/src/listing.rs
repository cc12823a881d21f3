//! Open directories, of which one page at a time is in memory.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::time::Duration;

use onefold_files_core::mount::{Ino, Named, Outcome, Question};

use crate::inode::{CACHE_TIME, Inode, Moment};
use crate::{Attr, Error, HandleId, Host, Mount, Mutex, Result, names};

/// The positions of `.` and `..` come first.
const DOTS: u64 = 2;

/// The kernel fails a whole listing for a longer name.
const SHOWN_BYTES_MAX: usize = 1024;

pub(crate) struct Listing<H: Host> {
    directory: Arc<Inode<H>>,
    page: Mutex<H, Option<Arc<Page>>>,
}

struct Page {
    /// The position of its first entry.
    first: u64,
    entries: Vec<(Vec<u8>, Named)>,
    /// The entry after which the next page begins.
    next: Option<alloc::string::String>,
    as_of: Moment,
}

impl Page {
    fn end(&self) -> u64 {
        self.first + self.entries.len() as u64
    }
}

impl<H: Host> Mount<H> {
    /// opendir(3).
    pub fn open_directory(&self, ino: Ino) -> Result<HandleId> {
        let listing = Listing { directory: self.inode(ino)?, page: Default::default() };
        let handle = HandleId(self.moment().number);
        self.listings.lock().insert(handle, Arc::new(listing));
        Ok(handle)
    }

    /// closedir(3).
    pub fn close_directory(&self, handle: HandleId) {
        self.listings.lock().remove(&handle);
    }

    async fn page_after(&self, directory: &Inode<H>, before: Option<&Page>) -> Result<Arc<Page>> {
        let (as_of, after) = (self.moment(), before.and_then(|it| it.next.as_ref()));
        let question = |directory| Question::List { directory, after: after.cloned() };
        let Outcome::Entries { entries, more } = self.ask_about(directory, question).await?.0
        else {
            return Err(Error::unexpected());
        };
        let next = entries.last().filter(|_| more).map(|it| it.name.clone());
        let shown = entries.into_iter().map(|it| (names::shown(&it.name, it.is_shadowed), it));
        let entries = shown.filter(|(name, _)| name.len() <= SHOWN_BYTES_MAX).collect();
        Ok(Arc::new(Page { first: before.map_or(DOTS, Page::end), entries, next, as_of }))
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
        let (directory, known) = (&listing.directory, listing.page.lock().clone());
        let mut page = match known.filter(|it| it.first <= position) {
            Some(page) => page,
            None => self.page_after(directory, None).await?,
        };
        while position >= page.end() && page.next.is_some() {
            page = self.page_after(directory, Some(&page)).await?;
        }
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
        let entries = page.entries.iter().zip(page.first + 1..);
        for ((shown, entry), next) in entries.skip(position.saturating_sub(page.first) as usize) {
            let attr = self.remember_found(directory, entry.name.clone(), entry.stat, page.as_of);
            let attr = Attr { valid_for: valid_until.saturating_sub(now), ..attr };
            if !take(shown, attr.for_entry(), next) {
                self.forget(entry.stat.ino, 1);
                break;
            }
        }
        Ok(())
    }
}
