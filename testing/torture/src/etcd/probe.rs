//! Requests that go the whole way through a node and change nothing, so that no judge has to know of them.

use anyhow::Context;
use onefold_checker::history::{Action, Compare};
use onefold_etcd::proto::etcdserverpb::kv_client::KvClient;
use onefold_etcd::proto::etcdserverpb::watch_client::WatchClient;
use onefold_etcd::proto::etcdserverpb::watch_request::RequestUnion;
use onefold_etcd::proto::etcdserverpb::{WatchCreateRequest, WatchProgressRequest, WatchRequest};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;

use super::convert::txn_request;
use super::session::Address;

/// A key that no client writes.
const ABSENT: &str = "none";

/// Sends a transaction of so many bytes through the Raft log. Its comparison fails.
pub async fn write_nothing(address: &Address, bytes: usize) -> anyhow::Result<()> {
    let compare = Compare::Value { key: ABSENT.to_owned(), value: "0".to_owned() };
    let value = format!("0+{bytes}");
    let put = Action::Put { key: ABSENT.to_owned(), value, lease: 0, previous: false };
    KvClient::new(address.connect().await?).txn(txn_request(&[compare], &[put], &[])).await?;
    Ok(())
}

/// Creates a watch, and waits until it tells its progress.
pub async fn watch_nothing(address: &Address) -> anyhow::Result<()> {
    let (requests, queue) = mpsc::channel(1);
    let send = |request| requests.send(WatchRequest { request_union: Some(request) });
    let create = WatchCreateRequest { key: ABSENT.into(), ..Default::default() };
    send(RequestUnion::CreateRequest(create)).await?;
    let mut client = WatchClient::new(address.connect().await?);
    let mut answers = client.watch(ReceiverStream::new(queue)).await?.into_inner();
    answers.message().await?.filter(|it| !it.canceled).context("the watch is not created")?;
    send(RequestUnion::ProgressRequest(WatchProgressRequest {})).await?;
    answers.message().await?.filter(|it| !it.canceled).context("the watch has ended")?;
    Ok(())
}
