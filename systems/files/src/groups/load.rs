//! How many requests each bucket gets. A node that had some tells the root's leader; an idle one says nothing.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use onefold_files_client::router::Rates;
use onefold_transport::{Router, methods};
use parking_lot::Mutex;

use super::NamespaceGroups;

/// Time between two reports of a node.
const INTERVAL: Duration = Duration::from_secs(5);

/// The part of a rate that each interval replaces is one in so many.
const SMOOTHING: u64 = 4;

/// Buckets that are counted: as many as there may be.
const COUNTED_MAX: usize = 10_000;

/// The busiest ones, which a node reports.
const REPORTED_MAX: usize = 256;

type Counts = BTreeMap<String, u64>;

methods! {
    /// Tells the root's leader the requests of the last interval, by bucket.
    151 ReportLoad "files.report_load" Vec<(String, u64)> => (), Peer on Cluster;
}

#[derive(Default)]
pub(crate) struct Load {
    /// This node's requests since its last report.
    own: Mutex<Counts>,
    /// What all nodes have reported in this interval.
    reported: Mutex<Counts>,
    rates: Mutex<Rates>,
}

fn add(counts: &mut Counts, bucket: &str, more: u64) {
    if let Some(count) = counts.get_mut(bucket) {
        *count += more;
    } else if counts.len() < COUNTED_MAX {
        counts.insert(bucket.to_owned(), more);
    }
}

impl Load {
    pub(crate) fn count(&self, bucket: &str) {
        // Longer ones are no buckets' names.
        if bucket.len() < 64 {
            add(&mut self.own.lock(), bucket, 1);
        }
    }

    /// Requests a second in the whole cluster; only the root's leader knows them.
    pub(crate) fn rates(&self) -> Rates {
        self.rates.lock().clone()
    }

    fn take_busiest(&self) -> Vec<(String, u64)> {
        let mut counts = Vec::from_iter(std::mem::take(&mut *self.own.lock()));
        counts.sort_by_key(|(_, count)| std::cmp::Reverse(*count));
        counts.truncate(REPORTED_MAX);
        counts
    }

    fn end_interval(&self) {
        let mut rates = self.rates.lock();
        rates.values_mut().for_each(|rate| *rate -= rate.div_ceil(SMOOTHING));
        for (bucket, count) in std::mem::take(&mut *self.reported.lock()) {
            add(&mut rates, &bucket, count / (INTERVAL.as_secs() * SMOOTHING));
        }
        rates.retain(|_, rate| *rate > 0);
    }
}

pub(super) fn register(groups: &Arc<NamespaceGroups>, router: &mut Router) {
    router.answer_node(ReportLoad, groups, async |groups, _, counts| {
        let reported = &mut *groups.load.reported.lock();
        counts.iter().for_each(|(bucket, count)| add(reported, bucket, *count));
        Ok(())
    });
}

/// Reports this node's requests. Never ends.
pub(super) async fn report(groups: &NamespaceGroups) {
    loop {
        tokio::time::sleep(INTERVAL).await;
        groups.load.end_interval();
        let (counts, leader) =
            (groups.load.take_busiest(), groups.routed.leadership().borrow().leader);
        if let Some(leader) = leader.filter(|_| !counts.is_empty())
            && let Err(error) = groups.peers.ask::<ReportLoad>(leader, &counts, INTERVAL).await
        {
            tracing::debug!(%error, "the load of buckets was not reported");
        }
    }
}
