//! Which buckets are the busiest. A node of 0.2.0 neither counts that nor knows the call.

use onefold_transport::methods;
use serde::{Deserialize, Serialize};

methods! {
    /// The busiest buckets at the S3 gateways of the nodes that answer, the busiest first. None for a
    /// user who may not read all buckets.
    374 pub GetBusiestBuckets "cluster.busiest_buckets" () => Option<Vec<BucketLoad>>, Monitor on Cluster;
}

/// The S3 traffic of one bucket, on average over the last 30 to 60 seconds.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct BucketLoad {
    /// The bucket.
    pub name: String,
    /// Requests.
    pub requests_per_second: f64,
    /// Bytes in their bodies.
    pub received_bytes_per_second: f64,
    /// Bytes in those of the responses.
    pub sent_bytes_per_second: f64,
}
