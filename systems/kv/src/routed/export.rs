//! The export of a keyspace at a node without a replica: a holder keeps one view of its table open, and the
//! node reads that page by page. Keys and events, which take several reads each, the holder puts together.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use bytes::Bytes;
use onefold_kv_core::store::{EventsPage, ExportPages, SettledPage};
use onefold_table::{KeyRange, Order, Scan, SpaceView, TableError, View};
use onefold_transport::{Class, Method, Peers, RemoteCode, RemoteError, Router, methods};
use onefold_types::{GroupId, NodeId, Revision, Term};
use onefold_worker::{boxed, spawn, try_blocking};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::runtime::Handle;
use tokio::task::JoinHandle;

use super::calls::{LONG_ATTEMPT_TIMEOUT, if_served};
use super::{Keyspaces, Relay, RelayKv};
use crate::limits::REQUEST_TIMEOUT;
use crate::local::unfinished;
use crate::remote::error_of_call;
use crate::{Caller, Export, KvError};

/// Views that a node keeps open for others.
const VIEWS_MAX: usize = 16;

/// A view that nobody has read for so long is closed: it holds old data in the table.
const VIEW_IDLE: Duration = Duration::from_secs(30);

/// How often a node shows that it still needs a view. It may sort for minutes between two pages.
const KEEP_OPEN_INTERVAL: Duration = Duration::from_secs(10);

/// Bytes after which a page takes no further pair or record.
const PAGE_BYTES: usize = 1 << 20;

/// Pairs in the first page of a scan; each further page has four times as many. Most scans need few.
const FIRST_PAGE_PAIRS: u32 = 16;

type Pair = (Bytes, Bytes);

/// The first pairs of a range in an open view.
#[derive(Serialize, Deserialize)]
struct PageRequest {
    view: u64,
    start: Bound<Bytes>,
    end: Bound<Bytes>,
    is_descending: bool,
    pairs_max: u32,
}

methods! {
    /// Opens a view of a keyspace's table, for a caller who may read all of it. Answers its number, and the term.
    85 OpenView "kv.export_open" (GroupId, Caller) => Result<(u64, Term), KvError>, Peer on Cluster;
    /// Reads a page, and tells whether the range has more.
    86 ReadView "kv.export_read" PageRequest => Result<(Vec<Pair>, bool), KvError>, Peer on Cluster;
    /// Closes a view.
    87 CloseView "kv.export_close" u64 => (), Peer on Cluster;
    /// Reads a page of what stood at the compacted revision in a view, from a key on.
    104 ReadSettled "kv.export_settled" (u64, Bytes) => Result<SettledPage, KvError>, Peer on Cluster;
    /// Reads a page of the events in a view, from a revision and an operation on.
    105 ReadEvents "kv.export_events" (u64, (Revision, u32)) => Result<EventsPage, KvError>, Peer on Cluster;
}

/// The open views by their numbers, and when each was read last.
type Views = Mutex<BTreeMap<u64, (SpaceView, Instant)>>;

/// Lets other nodes export the keyspaces that are served from this one.
pub(crate) fn register_exports(keyspaces: &Keyspaces, router: &mut Router) {
    let views = Arc::new(Views::default());
    let state = (keyspaces.clone(), views.clone());
    router.answer_node(OpenView, &state, async |(keyspaces, views), _, (group, caller)| {
        let absent = || RemoteError::new(RemoteCode::Unavailable, "the keyspace is not here");
        let kv = keyspaces.local(group).ok_or_else(absent)?.for_caller(caller, None);
        let view = kv.view_for_root().await;
        Ok(view.and_then(|view| Ok((open(&views, view)?, kv.term()))))
    });
    router.answer_node(ReadView, &views, async |views, _, request| {
        Ok(try_blocking(unfinished, move || read(&views, request)).await)
    });
    router.answer_node(ReadSettled, &views, async |views, _, (number, from)| {
        let page = move || export_of(&views, number)?.settled_page(from, PAGE_BYTES);
        Ok(try_blocking(unfinished, page).await)
    });
    router.answer_node(ReadEvents, &views, async |views, _, (number, from)| {
        let page = move || export_of(&views, number)?.events_page(from, PAGE_BYTES);
        Ok(try_blocking(unfinished, page).await)
    });
    router.answer_node(CloseView, &views, async |views, _, number| {
        views.lock().remove(&number);
        Ok(())
    });
}

fn open(views: &Arc<Views>, view: SpaceView) -> Result<u64, KvError> {
    let mut open = views.lock();
    if open.len() >= VIEWS_MAX {
        let reason = format!("{VIEWS_MAX} snapshots are being made from this replica");
        return Err(KvError::Overloaded { reason });
    }
    let number = rand::random();
    open.insert(number, (view, Instant::now()));
    spawn(close_when_idle(Arc::downgrade(views), number));
    Ok(number)
}

async fn close_when_idle(views: Weak<Views>, number: u64) {
    loop {
        tokio::time::sleep(VIEW_IDLE).await;
        let Some(views) = views.upgrade() else { return };
        let mut views = views.lock();
        if views.get(&number).is_none_or(|(_, read)| read.elapsed() >= VIEW_IDLE) {
            views.remove(&number);
            return;
        }
    }
}

/// An open view, which counts as read now.
fn view_of(views: &Views, number: u64) -> Result<SpaceView, KvError> {
    let closed = || KvError::Unavailable { reason: "the node has closed the view".to_owned() };
    let mut views = views.lock();
    let (view, read) = views.get_mut(&number).ok_or_else(closed)?;
    *read = Instant::now();
    Ok(view.clone())
}

fn export_of(views: &Views, number: u64) -> Result<Export, KvError> {
    Export::new(view_of(views, number)?, Term::ZERO)
}

fn read(views: &Views, request: PageRequest) -> Result<(Vec<Pair>, bool), KvError> {
    let PageRequest { view, start, end, is_descending, pairs_max } = request;
    let view = view_of(views, view)?;
    let mut pairs = Vec::new();
    let mut bytes = 0;
    let order = if is_descending { Order::Descending } else { Order::Ascending };
    for pair in view.scan(KeyRange { start, end }, order) {
        if bytes >= PAGE_BYTES || pairs.len() >= pairs_max as usize {
            return Ok((pairs, true));
        }
        let (key, value) = pair?;
        bytes += key.len() + value.len();
        pairs.push((key, value));
    }
    Ok((pairs, false))
}

/// The keyspace as one of its holders has it.
pub(super) async fn from_holder(
    peers: &Peers,
    relay: &Arc<Relay>,
    group: GroupId,
    caller: &Caller,
) -> Result<Export, KvError> {
    let kv = RelayKv::new(relay.clone(), caller.clone());
    let request = (group, caller.clone());
    let (node, (number, term)) = kv.read_at_any::<OpenView, _>(&request).await?;
    let keeping = spawn(keep_open(peers.clone(), node, number));
    let runtime = Handle::current();
    let view = Arc::new(RemoteView { peers: peers.clone(), node, number, runtime, keeping });
    try_blocking(unfinished, move || {
        let export = Export::new(SpaceView::whole(view.clone()), term)?;
        Ok(export.with_pages(Box::new(RemotePages(view))))
    })
    .await
}

/// Runs until it is aborted.
async fn keep_open(peers: Peers, node: NodeId, view: u64) {
    let nothing = PageRequest {
        view,
        start: Bound::Unbounded,
        end: Bound::Unbounded,
        is_descending: false,
        pairs_max: 0,
    };
    loop {
        tokio::time::sleep(KEEP_OPEN_INTERVAL).await;
        // If the view is gone, its next page says so.
        let _ = peers.ask::<ReadView>(node, &nothing, REQUEST_TIMEOUT).await;
    }
}

/// The keys and events of a view on another node, as that node puts them together.
struct RemotePages(Arc<RemoteView>);

impl RemotePages {
    /// None from a holder of release 0.3.0.
    fn ask<M: Method>(&self, request: &M::Request) -> Result<Option<M::Response>, KvError> {
        let RemoteView { peers, node, runtime, .. } = &*self.0;
        let call = peers.call::<M>(*node, Class::Bulk, request, Bytes::new(), LONG_ATTEMPT_TIMEOUT);
        let answer = if_served(runtime.block_on(call))?;
        Ok(answer.map(|(page, _)| page))
    }

    /// The export that such a holder allows, with calls for each record.
    fn by_records(&self) -> Result<Export, KvError> {
        Export::new(SpaceView::whole(self.0.clone()), Term::ZERO)
    }
}

impl ExportPages for RemotePages {
    fn settled(&self, from: Bytes) -> Result<SettledPage, KvError> {
        let page = self.ask::<ReadSettled>(&(self.0.number, from.clone()))?;
        page.unwrap_or_else(|| self.by_records()?.settled_page(from, PAGE_BYTES))
    }

    fn events(&self, from: (Revision, u32)) -> Result<EventsPage, KvError> {
        let page = self.ask::<ReadEvents>(&(self.0.number, from))?;
        page.unwrap_or_else(|| self.by_records()?.events_page(from, PAGE_BYTES))
    }
}

/// A view that is open on another node. Reading it blocks.
struct RemoteView {
    peers: Peers,
    node: NodeId,
    number: u64,
    runtime: Handle,
    keeping: JoinHandle<()>,
}

impl RemoteView {
    fn page(
        &self,
        range: KeyRange,
        order: Order,
        pairs_max: u32,
    ) -> Result<(Vec<Pair>, bool), TableError> {
        let (KeyRange { start, end }, is_descending) = (range, order == Order::Descending);
        let request = PageRequest { view: self.number, start, end, is_descending, pairs_max };
        let call = self.peers.call::<ReadView>(
            self.node,
            Class::Bulk,
            &request,
            Bytes::new(),
            REQUEST_TIMEOUT,
        );
        let page = self.runtime.block_on(call).map_err(error_of_call).and_then(|(page, _)| page);
        page.map_err(|error| TableError::Remote(error.to_string()))
    }
}

impl View for RemoteView {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, TableError> {
        let key = Bound::Included(Bytes::copy_from_slice(key));
        let (mut pairs, _) =
            self.page(KeyRange { start: key.clone(), end: key }, Order::Ascending, 1)?;
        Ok(pairs.pop().map(|(_, value)| value))
    }

    fn scan(&self, range: KeyRange, order: Order) -> Scan<'_> {
        let (mut rest, mut pairs_max) = (Some(range), FIRST_PAGE_PAIRS);
        let pages = std::iter::from_fn(move || {
            let range = rest.take()?;
            let (pairs, has_more) = match self.page(range.clone(), order, pairs_max) {
                Ok(page) => page,
                Err(error) => return Some(vec![Err(error)]),
            };
            pairs_max = pairs_max.saturating_mul(4);
            rest = pairs.last().filter(|_| has_more).map(|(last, _)| match order {
                Order::Ascending => range.rest_after(last.clone()),
                Order::Descending => range.rest_before(last.clone()),
            });
            Some(pairs.into_iter().map(Ok).collect())
        });
        Box::new(pages.flatten())
    }
}

impl Drop for RemoteView {
    fn drop(&mut self) {
        self.keeping.abort();
        let (peers, node, number) = (self.peers.clone(), self.node, self.number);
        // If this is lost, the view is closed as idle.
        self.runtime.spawn(boxed(async move {
            peers.ask::<CloseView>(node, &number, REQUEST_TIMEOUT).await
        }));
    }
}
