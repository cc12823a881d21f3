//! Reads back what the nodes hold: history by watching the past, and the present of each node.

use std::time::Duration;

use anyhow::{Context, bail};
use onefold_checker::history::{Copy, Reading, Span, WatchUpdate};
use onefold_etcd::proto::etcdserverpb::kv_client::KvClient;
use onefold_etcd::proto::etcdserverpb::maintenance_client::MaintenanceClient;
use onefold_etcd::proto::etcdserverpb::{HashKvRequest, ResponseHeader};
use onefold_local::retry_for;
use onefold_types::Revision;
use tokio::time::timeout;
use tonic::Code;

use super::convert::{range_request, record, revision, signed, unsigned};
use super::recorder::Recorder;
use super::session::Address;
use super::watcher::{WatchSpec, WatchStream};

/// How long a node may be silent before reading from it is given up.
const SILENCE_MAX: Duration = Duration::from_secs(20);

/// Reads all events of a stretch of history from one node.
pub async fn read_history(
    address: &Address,
    recorder: &Recorder,
    from: Revision,
    until: Revision,
) -> anyhow::Result<Reading> {
    let mut reading = Reading { node: address.node, from, until, events: Vec::new() };
    if from > until {
        return Ok(reading);
    }
    let channel = address.connect().await?;
    let spec =
        WatchSpec { span: Span::everything(), start: Some(from), previous: false, fragment: true };
    let silent = || format!("node {} is silent about its history", address.node);
    let mut stream =
        timeout(SILENCE_MAX, WatchStream::open(channel, &spec)).await.with_context(silent)??;
    loop {
        let message = timeout(SILENCE_MAX, stream.next(recorder)).await.with_context(silent)??;
        let message = message.with_context(|| format!("node {} hung up", address.node))?;
        match message.news {
            WatchUpdate::Events { events, is_fragment } => {
                let last = events.iter().map(|event| event.revision).max().unwrap_or_default();
                let wanted = events.into_iter().filter(|event| event.revision <= until);
                reading.events.extend(wanted);
                // Each revision has events, so the last one that is wanted comes.
                if last > until || (last == until && !is_fragment) {
                    return Ok(reading);
                }
            }
            WatchUpdate::Compacted { oldest } => {
                bail!("history before {oldest} is gone and was wanted from {from} on")
            }
            WatchUpdate::Ended(reason) => bail!("node {} ended the watch: {reason}", address.node),
            WatchUpdate::Created | WatchUpdate::Progress => {}
        }
    }
}

/// The same, again and again for up to `timeout`: a node whose replica moves ends the watch.
pub async fn read_history_within(
    address: &Address,
    recorder: &Recorder,
    from: Revision,
    until: Revision,
    timeout: Duration,
) -> anyhow::Result<Reading> {
    retry_for(timeout, || read_history(address, recorder, from, until)).await
}

/// The present revision, by all nodes' account.
pub async fn present(address: &Address) -> anyhow::Result<Revision> {
    Ok(revision(Some(&present_header(address).await?)))
}

/// The header of a linearizable read.
pub async fn present_header(address: &Address) -> anyhow::Result<ResponseHeader> {
    let mut client = KvClient::new(address.connect().await?);
    let request = range_request(&Span::key("none"), None, false);
    let response = timeout(SILENCE_MAX, client.range(request)).await??.into_inner();
    response.header.context("an answer has no header")
}

/// How many keys lie in a span now.
pub async fn count(address: &Address, span: &Span) -> anyhow::Result<u64> {
    let mut client = KvClient::new(address.connect().await?);
    let mut request = range_request(span, None, false);
    request.count_only = true;
    let response = timeout(SILENCE_MAX, client.range(request)).await??.into_inner();
    Ok(unsigned(response.count))
}

/// What one node holds by its own account at a revision, and its hash of it. Waits for a node that is
/// not there yet.
pub async fn read_copy(address: &Address, at: Revision, timeout: Duration) -> anyhow::Result<Copy> {
    let copy = retry_for(timeout, || try_copy(address, at)).await;
    copy.map_err(|error| error.context(format!("node {} cannot be read", address.node)))
}

async fn try_copy(address: &Address, at: Revision) -> anyhow::Result<Copy> {
    let channel = address.connect().await?;
    let mut client = KvClient::new(channel.clone()).max_decoding_message_size(usize::MAX);
    let request = range_request(&Span::everything(), Some(at), true);
    let response = timeout(SILENCE_MAX, client.range(request)).await??.into_inner();
    let records = response.kvs.iter().map(record).collect();
    let request = HashKvRequest { revision: signed(at.get()) };
    let mut client = MaintenanceClient::new(channel);
    let hash = match timeout(SILENCE_MAX, client.hash_kv(request)).await? {
        Ok(response) => {
            let response = response.into_inner();
            Some((Revision(unsigned(response.compact_revision)), response.hash))
        }
        Err(status) if status.code() == Code::Unimplemented => None,
        Err(status) => return Err(status.into()),
    };
    Ok(Copy { node: address.node, revision: at, records, hash })
}
