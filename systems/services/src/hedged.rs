//! A keyspace whose silent holders do not hold up a failover.
//!
//! A node without a replica sends all requests to one holder, and turns to the next only after seconds without an
//! answer. That holder may be the very node whose services fail over. So when a small read is slow, all holders
//! are asked, and the first that answers gets the node's requests and watches from then on.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use onefold_kv::{Keyspaces, Kv, KvError, RangeRequest, RangeResponse, RemoteKv, RoutedKv};
use onefold_transport::Peers;
use onefold_types::{GroupId, NodeId};
use tokio::sync::Mutex;

/// How long a read waits for one holder before all are asked.
const HEDGE_DELAY: Duration = Duration::from_millis(100);

/// A key that no keyspace of services has: reading it shows that a holder reaches a majority.
const PROBE_KEY: &str = "probe";

/// A keyspace from any node.
pub(crate) struct HedgedKv {
    group: GroupId,
    kv: RoutedKv,
    keyspaces: Keyspaces,
    peers: Peers,
    /// Held while the holders are asked: all slow reads share one search.
    search: Mutex<()>,
    /// How many searches have found a holder.
    found: AtomicU64,
}

impl HedgedKv {
    pub(crate) fn new(keyspaces: &Keyspaces, group: GroupId, peers: &Peers) -> Self {
        Self {
            group,
            kv: RoutedKv::new(keyspaces, group, peers.clone()),
            keyspaces: keyspaces.clone(),
            peers: peers.clone(),
            search: Mutex::default(),
            found: AtomicU64::new(0),
        }
    }

    pub(crate) const fn group(&self) -> GroupId {
        self.group
    }

    /// The keyspace without hedging, for writes and large reads: repeating those would add to the load that
    /// makes them slow.
    pub(crate) fn kv(&self) -> &dyn Kv {
        &self.kv
    }

    /// The nodes that are asked; none where this node's replica serves.
    pub(crate) fn holders(&self) -> Vec<NodeId> {
        self.keyspaces.holders(self.group)
    }

    /// Reads one key, linearizably.
    pub(crate) async fn get(&self, key: String) -> Result<RangeResponse, KvError> {
        let (request, found) = (RangeRequest::key(key), self.found.load(Ordering::Relaxed));
        let hedging = async {
            tokio::time::sleep(HEDGE_DELAY).await;
            let _search = self.search.lock().await;
            self.found.load(Ordering::Relaxed) > found || self.ask_holders().await
        };
        tokio::select! {
            biased;
            answer = self.kv.range(request.clone()) => answer,
            true = hedging => self.kv.range(request).await,
        }
    }

    /// Turns to a holder that answers, unless one is being looked for.
    pub(crate) async fn find_holder(&self) {
        if let Ok(_search) = self.search.try_lock() {
            self.ask_holders().await;
        }
    }

    /// Prefers the first holder that answers. False if none does.
    async fn ask_holders(&self) -> bool {
        let ask = |node| async move {
            let kv = RemoteKv::new(self.peers.clone(), self.group, vec![self.peers.address(node)?]);
            kv.range(RangeRequest::key(PROBE_KEY)).await.ok().map(|_| node)
        };
        let mut asked: FuturesUnordered<_> = self.holders().into_iter().map(ask).collect();
        while let Some(answered) = asked.next().await {
            if let Some(node) = answered {
                self.keyspaces.prefer(self.group, node);
                self.found.fetch_add(1, Ordering::Relaxed);
                return true;
            }
        }
        false
    }
}
