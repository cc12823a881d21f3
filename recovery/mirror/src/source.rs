//! The etcd that is mirrored.

use bytes::{BufMut, Bytes, BytesMut};
use futures::StreamExt;
use onefold_etcd::proto::etcdserverpb::kv_client::KvClient;
use onefold_etcd::proto::etcdserverpb::watch_client::WatchClient;
use onefold_etcd::proto::etcdserverpb::watch_request::RequestUnion;
use onefold_etcd::proto::etcdserverpb::{
    RangeRequest, RangeResponse, ResponseHeader, WatchCreateRequest, WatchRequest, WatchResponse,
};
use onefold_etcd::proto::mvccpb::KeyValue;
use onefold_kv::KeySpan;
use onefold_tls::Connector;
use tonic::{Code, Status, Streaming};

use crate::endpoint::{EtcdEndpoint, MESSAGE_BYTES_MAX, describe_status};
use crate::{Error, Result};

/// Keys in one page of a copy. A page of keys with the largest values fits a message.
const PAGE_KEYS: i64 = 256;

impl From<Status> for Error {
    fn from(status: Status) -> Self {
        Self::Source(describe_status("source", &status))
    }
}

/// A prefix of keys in a running etcd.
pub(crate) struct Source {
    endpoint: EtcdEndpoint,
    key: Bytes,
    range_end: Bytes,
    /// What it said of itself when it was connected.
    header: ResponseHeader,
}

/// Pages of keys at one revision.
pub(crate) struct Pages<'s> {
    source: &'s Source,
    revision: i64,
    /// Where the next page begins; none after the last.
    next: Option<Bytes>,
    page: std::vec::IntoIter<KeyValue>,
}

impl Source {
    pub(crate) async fn connect(
        addresses: &[String],
        tls: Option<Connector>,
        user: Option<&str>,
        prefix: Bytes,
    ) -> Result<Self> {
        let endpoint = EtcdEndpoint::connect(addresses, tls).await?.login(user).await?;
        let all = Bytes::from_static(&[0]);
        let range_end = if prefix.is_empty() { all.clone() } else { KeySpan::prefix_end(&prefix) };
        let key = if prefix.is_empty() { all } else { prefix };
        let mut source = Self { endpoint, key, range_end, header: ResponseHeader::default() };
        source.header = source.ask().await?;
        Ok(source)
    }

    /// Its revision now.
    pub(crate) async fn current_revision(&self) -> Result<i64> {
        Ok(self.ask().await?.revision)
    }

    async fn ask(&self) -> Result<ResponseHeader> {
        let count = RangeRequest {
            key: self.key.clone(),
            range_end: self.range_end.clone(),
            count_only: true,
            ..RangeRequest::default()
        };
        Ok(self.range(count).await?.header.unwrap_or_default())
    }

    /// Its cluster, revision and term when it was connected.
    pub(crate) fn header(&self) -> &ResponseHeader {
        &self.header
    }

    /// The keys in order as they stand at a revision.
    pub(crate) fn pages(&self, revision: i64) -> Pages<'_> {
        let next = Some(self.key.clone());
        Pages { source: self, revision, next, page: Vec::new().into_iter() }
    }

    /// The events from a revision on.
    pub(crate) async fn watch(&self, from: i64) -> Result<Streaming<WatchResponse>> {
        let create = WatchCreateRequest {
            key: self.key.clone(),
            range_end: self.range_end.clone(),
            start_revision: from,
            progress_notify: true,
            ..WatchCreateRequest::default()
        };
        let create = WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
        // The watch lasts for as long as the stream of requests is open.
        let requests = futures::stream::iter([create]).chain(futures::stream::pending());
        let mut client = WatchClient::new(self.endpoint.channel.clone())
            .max_decoding_message_size(MESSAGE_BYTES_MAX);
        Ok(client.watch(self.endpoint.request(requests)).await?.into_inner())
    }

    async fn range(&self, request: RangeRequest) -> std::result::Result<RangeResponse, Status> {
        let mut client = KvClient::new(self.endpoint.channel.clone())
            .max_decoding_message_size(MESSAGE_BYTES_MAX);
        Ok(client.range(self.endpoint.request(request)).await?.into_inner())
    }
}

/// What a page can be instead of keys.
pub(crate) enum PageError {
    /// The revision is compacted: begin anew with another one.
    Compacted,
    /// The source failed.
    Source(Error),
}

impl Pages<'_> {
    /// The next key.
    pub(crate) async fn next(&mut self) -> std::result::Result<Option<KeyValue>, PageError> {
        loop {
            if let Some(kv) = self.page.next() {
                return Ok(Some(kv));
            }
            let Some(key) = self.next.take() else { return Ok(None) };
            let request = RangeRequest {
                key,
                range_end: self.source.range_end.clone(),
                limit: PAGE_KEYS,
                revision: self.revision,
                ..RangeRequest::default()
            };
            let answer = match self.source.range(request).await {
                Ok(answer) => answer,
                Err(status) if status.code() == Code::OutOfRange => {
                    return Err(PageError::Compacted);
                }
                Err(status) => return Err(PageError::Source(status.into())),
            };
            if answer.more {
                self.next = answer.kvs.last().map(|last| after(&last.key));
            }
            self.page = answer.kvs.into_iter();
        }
    }
}

/// The smallest key after this one.
pub(crate) fn after(key: &[u8]) -> Bytes {
    let mut next = BytesMut::with_capacity(key.len() + 1);
    next.put_slice(key);
    next.put_u8(0);
    next.freeze()
}
