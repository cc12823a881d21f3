//! The export of a keyspace at a node without a replica: a holder keeps one view of its table open, and the
//! node reads that page by page.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use bytes::Bytes;
use onefold_table::{KeyRange, Order, Scan, SpaceView, TableError, View};
use onefold_transport::{Class, Peers, RemoteCode, RemoteError, Router, methods};
use onefold_types::{GroupId, NodeId, Term};
use onefold_worker::{boxed, spawn, try_blocking};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::runtime::Handle;

use super::{Holders, Keyspaces};
use crate::limits::REQUEST_TIMEOUT;
use crate::local::unfinished;
use crate::remote::error_of_call;
use crate::{Caller, Export, KvError};

/// Views that a node keeps open for others.
const VIEWS_MAX: usize = 16;

/// A view that nobody has read for so long is closed: it holds old data in the table.
const VIEW_IDLE: Duration = Duration::from_secs(30);

/// Bytes after which a page takes no further pair.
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

fn read(views: &Views, request: PageRequest) -> Result<(Vec<Pair>, bool), KvError> {
    let PageRequest { view, start, end, is_descending, pairs_max } = request;
    let view = views.lock().get_mut(&view).map(|(view, read)| {
        *read = Instant::now();
        view.clone()
    });
    let closed = || KvError::Unavailable { reason: "the node has closed the view".to_owned() };
    let (view, mut pairs, mut bytes) = (view.ok_or_else(closed)?, Vec::new(), 0);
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

/// The keyspace as the first of its holders that answers has it.
pub(super) async fn from_holder(
    peers: &Peers,
    holders: &Holders,
    group: GroupId,
    caller: &Caller,
) -> Result<Export, KvError> {
    let mut last = KvError::Unavailable { reason: "no node holds the keyspace".to_owned() };
    for node in holders.in_turn() {
        match peers.ask::<OpenView>(node, &(group, caller.clone()), REQUEST_TIMEOUT).await {
            Ok(Err(error)) if error.is_worth_another_try() => last = error,
            Ok(opened) => {
                let (number, term) = opened?;
                let view =
                    RemoteView { peers: peers.clone(), node, number, runtime: Handle::current() };
                let export = move || Export::new(SpaceView::whole(Arc::new(view)), term);
                return try_blocking(unfinished, export).await;
            }
            Err(error) => last = error_of_call(error),
        }
    }
    Err(last)
}

/// A view that is open on another node. Reading it blocks.
struct RemoteView {
    peers: Peers,
    node: NodeId,
    number: u64,
    runtime: Handle,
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
        let (peers, node, number) = (self.peers.clone(), self.node, self.number);
        // If this is lost, the view is closed as idle.
        self.runtime.spawn(boxed(async move {
            peers.ask::<CloseView>(node, &number, REQUEST_TIMEOUT).await
        }));
    }
}
