//! The calls that a worker makes (256, 257, 260 and 261).

use onefold_transport::methods;

use super::serve::{FetchRequest, FetchResponse};
use crate::coordinator::{HeartbeatReply, SentHeartbeat};

methods! {
    /// From a worker to the coordinator.
    256 pub(crate) HeartbeatMethod "mapreduce.heartbeat" SentHeartbeat => HeartbeatReply, Peer on Cluster;
    /// From a reducer to the worker that has a map output; the bytes travel in the body.
    257 pub(crate) FetchMethod "mapreduce.fetch" FetchRequest => FetchResponse, Peer on Cluster;
    /// A heartbeat whose answer may wait until there is something to say. Since 0.3.0.
    260 pub(crate) PollMethod "mapreduce.poll" SentHeartbeat => HeartbeatReply, Peer on Cluster;
    /// Several fetches from one worker. The answer is for the first few, as many as fill a piece. Since 0.3.0.
    261 pub(crate) FetchManyMethod "mapreduce.fetch_many" Vec<FetchRequest> => Vec<FetchResponse>, Peer on Cluster;
}
