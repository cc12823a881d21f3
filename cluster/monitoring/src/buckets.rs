//! The busiest buckets of the cluster, from those of each node's S3 gateway.

use std::collections::BTreeMap;
use std::sync::Arc;

use onefold_admin::{BucketLoad, GetBusiestBuckets};
use onefold_membership::fan_out::ask_each;
use onefold_membership::{Membership, STATUS_TIMEOUT};
use onefold_part::Part;
use onefold_s3::{BucketRates, Traffic};
use onefold_transport::{Router, methods};

use crate::recent::{Recent, age_max};

/// Buckets that the cluster's answer names.
const BUCKETS_NAMED_MAX: usize = 20;

/// Buckets that a node reports. They are more, since one that is busy everywhere may lead nowhere.
const BUCKETS_REPORTED_MAX: usize = 64;

methods! {
    /// The busiest buckets of one node.
    375 GetBucketRates "node.bucket_rates" () => Vec<(String, BucketRates)>, Peer on Cluster;
}

/// The S3 traffic of all nodes.
pub struct Buckets {
    member: Arc<Membership>,
    traffic: Arc<Traffic>,
    recent: Recent<(), Vec<BucketLoad>>,
}

impl Buckets {
    /// `traffic` is that of this node.
    pub fn new(member: Arc<Membership>, traffic: Arc<Traffic>) -> Self {
        Self { member, traffic, recent: Recent::default() }
    }

    /// The busiest first. Callers share a recent answer.
    pub(crate) async fn busiest(&self) -> Vec<BucketLoad> {
        self.recent.get((), age_max(&self.member), Box::pin(self.gather())).await
    }

    async fn gather(&self) -> Vec<BucketLoad> {
        let ask = |id, left| self.member.peers.ask::<GetBucketRates>(id, &(), left);
        let others = ask_each(self.member.others(), STATUS_TIMEOUT, ask).await;
        let others = others.into_iter().flat_map(|(_, rates)| rates.unwrap_or_default());
        let mut sums = BTreeMap::<String, BucketRates>::new();
        for (name, rates) in others.chain(self.traffic.buckets.busiest(BUCKETS_REPORTED_MAX)) {
            *sums.entry(name).or_default() += rates;
        }
        BucketRates::busiest(sums, BUCKETS_NAMED_MAX).into_iter().map(load).collect()
    }
}

impl Part for Buckets {
    fn register(self: Arc<Self>, router: &mut Router) {
        router.answer_node(GetBucketRates, &self.traffic, async |traffic, _, ()| {
            Ok(traffic.buckets.busiest(BUCKETS_REPORTED_MAX))
        });
        router.answer(GetBusiestBuckets, &self, async |buckets, ()| {
            Ok(Some(buckets.busiest().await))
        });
    }
}

fn load((name, rates): (String, BucketRates)) -> BucketLoad {
    let mut load = BucketLoad::default();
    load.name = name;
    load.requests_per_second = rates.requests;
    load.received_bytes_per_second = rates.received_bytes;
    load.sent_bytes_per_second = rates.sent_bytes;
    load
}
