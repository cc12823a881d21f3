//! The calls that a worker makes (256 and 257).

use onefold_transport::methods;

use super::serve::{FetchRequest, FetchResponse};
use crate::coordinator::HeartbeatReply;
use crate::job::Heartbeat;

methods! {
    /// From a worker to the coordinator.
    256 pub(crate) HeartbeatMethod "mapreduce.heartbeat" Heartbeat => HeartbeatReply, Peer on Cluster;
    /// From a reducer to the worker that has a map output; the bytes travel in the body.
    257 pub(crate) FetchMethod "mapreduce.fetch" FetchRequest => FetchResponse, Peer on Cluster;
}
